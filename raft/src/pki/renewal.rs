//! Renewal of a member's certificate: long before it expires, and when the cluster's CA is rotated, while the member
//! runs.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use state_machine::{State, mutants};
use tokio::sync::oneshot;
use world::{Clock, World};

use crate::{
    encoding::Blob,
    interface::error::StartError,
    pki::{self, TlsCredentials},
    runtime::cluster_clock::{ClockTrust, ClusterTime},
    sealing::{CA_SECRET, SealingKey, unseal},
    storage::identity::Identity,
};

/// Remaining validity at which a certificate is renewed: a third of its life.
const RENEW_BEFORE_MS: u64 = pki::LEAF_DAYS * 24 * 3600 * 1000 / 3;

/// A request for a new certificate now, with a channel for the result.
pub type RenewalRequest = oneshot::Sender<Result<RenewedCertificate, String>>;

/// A new certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RenewedCertificate {
    /// Hexadecimal.
    pub serial: String,
    /// In milliseconds since 1970.
    pub not_after_ms: u64,
}

/// Trusted CAs, and the one that signs new certificates.
#[derive(Clone)]
pub struct CaTrust {
    pub generation: u64,
    pub issuer: Blob,
    /// Sent after the issuer.
    pub chain: Vec<Blob>,
    pub trusted: Vec<Blob>,
}

impl CaTrust {
    /// From State, or from the identity when State has none or an older one.
    pub fn of(state: &State, identity: &Identity) -> CaTrust {
        match CaTrust::stated(state) {
            Some(stated) if stated.generation >= identity.generation => stated,
            _ => identity.trust(),
        }
    }

    fn stated(state: &State) -> Option<CaTrust> {
        let blob = |der: &state_machine::DerBytes| Blob(der.0.clone().into());
        let (generation, newest) = state.authorities().get_max()?;
        let issuer = blob(&newest.certificate);
        let (mut chain, mut trusted) = (Vec::new(), vec![issuer.clone()]);
        if let Some((_, before)) =
            state.authorities().get_prev(&generation.saturating_sub(1)).filter(|_| newest.settled_at.is_none())
        {
            chain = vec![blob(&newest.cross), blob(&before.certificate)];
            trusted.push(blob(&before.certificate));
        }
        Some(CaTrust { generation: *generation, issuer, chain, trusted })
    }
}

impl Identity {
    /// The last known CAs.
    fn trust(&self) -> CaTrust {
        let trusted = if self.trusted.is_empty() { vec![self.authority.clone()] } else { self.trusted.clone() };
        CaTrust { generation: self.generation, issuer: self.authority.clone(), chain: self.chain.clone(), trusted }
    }

    /// Passes its credentials to `take`.
    pub fn with_credentials<T>(&self, take: impl FnOnce(TlsCredentials<'_>) -> T) -> T {
        let trust = self.trust();
        let chain: Vec<&[u8]> = std::iter::once(&trust.issuer).chain(&trust.chain).map(|blob| &*blob.0).collect();
        let trusted: Vec<&[u8]> = trust.trusted.iter().map(|blob| &*blob.0).collect();
        take(TlsCredentials { certificate: &self.certificate.0, key: &self.key.0, chain: &chain, trusted: &trusted })
    }
}

/// The time for which a member needs a certificate. Without a majority that is its host's time: the others may be
/// rejecting its certificate because it has missed a step of all clocks, or a pause of its own.
pub fn certificate_time_ms(time: ClusterTime) -> u64 {
    if time.trust == ClockTrust::Confirmed { time.now_ms } else { time.host_ms }
}

struct FixedTime(u64);

impl Clock for FixedTime {
    fn now_ms(&self) -> u64 {
        self.0
    }
}

/// Updates certificate and trust anchors: signs a new certificate when the old one is about to expire or not valid
/// yet, when the CA is being rotated, or on request. Every member can sign: it has the sealing key. Returns whether anything
/// changed.
pub fn renew_if_due(
    identity: &mut Identity,
    state: &State,
    sealing: &SealingKey,
    world: &World,
    time: ClusterTime,
    asked: bool,
) -> Result<bool, StartError> {
    let trust = CaTrust::of(state, identity);
    let now = certificate_time_ms(time);
    // A clock that is behind the log is wrong itself, and the certificate is not.
    let is_plausible = time.trust == ClockTrust::Confirmed || now >= state.now().0;
    let due = pki::PeerCertificateInfo::of(&identity.certificate.0).is_none_or(|info| {
        info.not_after_ms < now + RENEW_BEFORE_MS
            || (info.not_before_ms > now && is_plausible && !mutants::is_active("future-certificate-kept"))
    });
    let world = &World { clock: Arc::new(FixedTime(now)), ..world.clone() };
    let mut changed = false;
    if (due || asked || trust.generation != identity.generation)
        && state.authority_generation() == trust.generation
        && let Some(authority_key) = unseal(sealing, state, CA_SECRET)
    {
        let key = pki::new_key(&world.entropy);
        let public_key = pki::public_key(&key).map_err(StartError::engine)?;
        let member = identity.member();
        let certificate =
            pki::sign_member(&trust.issuer.0, &authority_key, &public_key, member, &identity.cluster_id, world)
                .map_err(StartError::engine)?;
        identity.certificate = Blob(certificate.into());
        identity.key = Blob(key.to_vec().into());
        identity.authority = trust.issuer.clone();
        identity.generation = trust.generation;
        tracing::info!(authority = trust.generation, "certificate renewed");
        changed = true;
    }
    if identity.generation == trust.generation {
        let same =
            |ours: &[Blob], theirs: &[Blob]| ours.iter().map(|blob| &blob.0).eq(theirs.iter().map(|blob| &blob.0));
        // Programs of before remembered the authority their token named, and showed that one to whoever came to join.
        if identity.authority.0 != trust.issuer.0 {
            identity.authority = trust.issuer;
            changed = true;
        }
        if !same(&identity.trust().trusted, &trust.trusted) || !same(&identity.chain, &trust.chain) {
            (identity.chain, identity.trusted) = (trust.chain, trust.trusted);
            changed = true;
        }
    }
    Ok(changed)
}

#[cfg(test)]
mod tests {
    use state_machine::{ApplyContext, Command, DerBytes, Member, MemberId, Revision, Settings, Timestamp};

    use super::*;

    #[test]
    fn member_that_joined_during_ca_rotation_uses_the_newest_chain() {
        let (world, sealing) = (world::real::world(), SealingKey::new(&world::real::world().entropy));
        let authority = |generation| {
            let key = pki::new_key(&world.entropy);
            (pki::new_authority(&key, "abcd2345", generation, &world).unwrap(), key)
        };
        let ((old, _), (new, key)) = (authority(0), authority(1));
        let mut state = State::default();
        let mut apply = |command| {
            let stamp = ApplyContext { at: Timestamp(1_767_225_600_000), revision: Revision(state.revision().0 + 1) };
            state.apply(stamp, command).unwrap();
            state.clone()
        };
        let me = Member {
            id: MemberId(1),
            name: "hs1".into(),
            feature_level: state_machine::FEATURE_LEVEL,
            ..Member::default()
        };
        let founded = apply(Command::Found {
            cluster_id: "abcd2345".into(),
            member: me,
            settings: Settings::default(),
            secrets: Vec::new(),
        });
        let sealed = sealing.seal_in(&founded, CA_SECRET, &key, &world.entropy);
        let der = |bytes: &[u8]| DerBytes(bytes.to_vec());
        let state = apply(Command::RotateAuthority {
            before: der(&old),
            certificate: der(&new),
            cross: der(&new),
            key: sealed,
        });
        let own = pki::new_key(&world.entropy);
        let public = pki::public_key(&own).unwrap();
        let leaf = pki::sign_member(&new, &key, &public, MemberId(1), "abcd2345", &world).unwrap();
        // What a token of before named, with a certificate of now.
        let mut identity = Identity {
            cluster_id: "abcd2345".into(),
            member: 1,
            certificate: Blob(leaf.clone().into()),
            authority: Blob(old.into()),
            generation: 1,
            ..Identity::default()
        };
        let time = crate::ClusterClock::new(world.clock.clone()).read();
        assert!(renew_if_due(&mut identity, &state, &sealing, &world, time, false).unwrap());
        assert_eq!((&*identity.authority.0, &*identity.certificate.0), (&*new, &*leaf));
        assert!(!renew_if_due(&mut identity, &state, &sealing, &world, time, false).unwrap(), "once is enough");
    }
}
