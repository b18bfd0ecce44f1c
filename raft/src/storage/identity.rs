//! The identity of this member: a file beside the database, written at the join and at each certificate renewal. Ids
//! are never reused, so a folder that lost its database must not start under its old id: it could vote twice in one
//! term, and its short log would contradict what it acknowledged. `start` compares the two.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use state_machine::MemberId;
use world::Disk;

use crate::{
    encoding::{self, Blob},
    interface::error::StartError,
};

pub const FILE: &str = "identity";
pub const SEALING_KEY_FILE: &str = "sealing.key";
/// The next sealing key during a rotation (keyring.rs).
pub const SEALING_KEY_NEXT_FILE: &str = "sealing.key.next";
pub const JOINING_KEY_FILE: &str = "joining.key";
/// Left behind by a member that left its cluster (data_dir/wipe.rs).
pub const LEFT_FILE: &str = "left";

/// The identity file.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Identity {
    pub cluster_id: String,
    pub member: u64,
    pub name: String,
    /// Number of starts of this member.
    pub incarnation: u64,
    /// This member's certificate and its private key.
    pub certificate: Blob,
    pub key: Blob,
    /// The CA that signed it.
    pub authority: Blob,
    /// Number of CA rotations at that time.
    #[serde(default)]
    pub generation: u64,
    /// Sent after the CA during a rotation: the new CA's key signed by the previous CA, and the previous CA.
    #[serde(default)]
    pub chain: Vec<Blob>,
    /// Trusted CAs; empty: `authority` alone.
    #[serde(default)]
    pub trusted: Vec<Blob>,
    /// The founder keeps the CA's private key here until it is in the log, sealed.
    #[serde(default)]
    pub authority_key: Option<Blob>,
    /// And the sealing key, wrapped with the recovery key that `init` has shown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_secret: Option<state_machine::SealedSecret>,
    /// Listen address at the last start, and the advertised address; empty in folders written by 4bdd5f8.
    #[serde(default)]
    pub listen: String,
    #[serde(default)]
    pub address: String,
    /// The advertised address was found from outside, behind NAT.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub address_is_learned: bool,
    /// Where the other members were last reached; at first, their addresses at the time of the join.
    #[serde(default)]
    pub peers: Vec<(u64, String)>,
}

/// Whether the folder belongs to a member.
pub fn has_identity(disk: &dyn Disk, folder: &Path) -> bool {
    !matches!(disk.read(&folder.join(FILE)), Ok(None))
}

/// Whether a cluster was prepared there that has not been started yet.
pub fn is_founding_pending(disk: &dyn Disk, folder: &Path) -> bool {
    MemberDir { disk, folder }.identity().is_ok_and(|identity| identity.is_some_and(|it| it.authority_key.is_some()))
}

/// The member a folder belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberDirInfo {
    pub cluster_id: String,
    pub member: MemberId,
    pub name: String,
    /// Last listen address; none: the folder was written by 4bdd5f8.
    pub listen: Option<SocketAddr>,
    /// Address advertised to other members.
    pub address: String,
    /// It was found from outside, so the machine cannot find it again by itself.
    pub address_is_learned: bool,
}

/// The folder's member; `None` for an unused folder.
pub fn member_dir_info(disk: &dyn Disk, folder: &Path) -> Result<Option<MemberDirInfo>, StartError> {
    let identity = MemberDir { disk, folder }.identity()?;
    Ok(identity.map(|identity| MemberDirInfo {
        member: identity.member(),
        cluster_id: identity.cluster_id,
        name: identity.name,
        listen: identity.listen.parse().ok(),
        address: identity.address,
        address_is_learned: identity.address_is_learned,
    }))
}

/// The folder of one member.
pub struct MemberDir<'a> {
    pub disk: &'a dyn Disk,
    pub folder: &'a Path,
}

impl MemberDir<'_> {
    fn path(&self, file: &str) -> PathBuf {
        self.folder.join(file)
    }

    fn read(&self, file: &str) -> Result<Option<Vec<u8>>, StartError> {
        self.disk.read(&self.path(file)).map_err(|error| StartError::disk(&self.path(file), error))
    }

    fn write(&self, file: &str, bytes: &[u8]) -> Result<(), StartError> {
        self.disk.write(&self.path(file), bytes).map_err(|error| StartError::disk(&self.path(file), error))
    }

    pub fn identity(&self) -> Result<Option<Identity>, StartError> {
        let Some(bytes) = self.read(FILE)? else { return Ok(None) };
        let identity = encoding::decode_file(&bytes)
            .map_err(|error| StartError::Integrity(format!("{} is damaged: {error}", self.path(FILE).display())))?;
        Ok(Some(identity))
    }

    pub fn put_identity(&self, identity: &Identity) -> Result<(), StartError> {
        self.write(FILE, &encoding::encode_file(identity))
    }

    /// The key pair of the join request; kept across restarts so that a retry is recognised.
    pub fn joining_key(&self, make: impl FnOnce() -> Vec<u8>) -> Result<Vec<u8>, StartError> {
        if let Some(key) = self.read(JOINING_KEY_FILE)? {
            return Ok(key);
        }
        let key = make();
        self.write(JOINING_KEY_FILE, &key)?;
        Ok(key)
    }

    /// A new key: with the old one the cluster would repeat its refusal even if the cause was fixed.
    pub fn renew_joining_key(&self, key: &[u8]) -> Result<(), StartError> {
        self.write(JOINING_KEY_FILE, key)
    }

    /// A folder in which a join was started, or whose member left, belongs to an existing cluster. Founding another one
    /// there without a question would split the clients between two clusters.
    pub fn check_founding_allowed(&self) -> Result<(), StartError> {
        for (file, why) in [
            (JOINING_KEY_FILE, "a join was started there and has not been completed"),
            (LEFT_FILE, "its member left its cluster"),
        ] {
            if self.read(file)?.is_some() {
                return Err(StartError::FoundingForbidden { why, folder: self.folder.display().to_string() });
            }
        }
        Ok(())
    }

    /// The folder belongs to a member again.
    pub fn remove_left_marker(&self) -> Result<(), StartError> {
        self.disk.remove(&self.path(LEFT_FILE)).map_err(|error| StartError::disk(&self.path(LEFT_FILE), error))
    }
}

impl Identity {
    pub fn member(&self) -> MemberId {
        MemberId(self.member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flipped_bit_of_an_identity_is_noticed() {
        let peers = vec![(1, "192.0.2.1:7443".to_owned())];
        let identity = Identity { name: "hs2".into(), key: Blob(vec![7; 48].into()), peers, ..Identity::default() };
        let file = encoding::encode_file(&identity);
        assert_eq!(encoding::decode_file::<Identity>(&file).unwrap().name, "hs2");
        assert!(encoding::decode::<Identity>(&file).is_ok(), "an older version reads it");
        assert!(encoding::decode_file::<Identity>(&encoding::encode(&identity)).is_ok(), "and writes it like this");
        for bit in 0..file.len() * 8 {
            let mut damaged = file.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(encoding::decode_file::<Identity>(&damaged).is_err(), "bit {bit}");
        }
    }
}
