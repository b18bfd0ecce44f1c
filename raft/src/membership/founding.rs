//! Founds a cluster of one member: CA, keys, and the first command of the log.

use std::{collections::BTreeMap, sync::Arc};

use sha2::{Digest, Sha256};
use state_machine::{Command, Member, MemberId, Outcome, Refusal, RequestId};
use world::World;

use crate::{
    encoding::{Blob, types::RaftNode},
    interface::{
        error::StartError,
        options::{Options, StartMode},
    },
    membership::MembershipManager,
    pki::{self, PkiError},
    sealing::{CA_SECRET, DataKey, RECOVERY_SECRET},
    storage::identity::Identity,
};

/// The founder's id. Entry 1 is the first one any leader writes, so no later member can get this id.
const FOUNDER: MemberId = MemberId(1);

/// Creates the founder's identity before its first start.
pub fn prepare(options: &Options, own_row: &Member, world: &World) -> Result<Identity, StartError> {
    let (identity, authority_key) = first_identity(FOUNDER, &options.name, world).map_err(StartError::engine)?;
    Ok(Identity {
        listen: options.peer_listen.to_string(),
        address: own_row.peer_address.clone(),
        address_is_learned: options.address_is_learned,
        authority_key: Some(Blob(authority_key.to_vec().into())),
        ..identity
    })
}

/// The identity of a new cluster's first member, and the private key of the cluster's CA.
pub fn first_identity(member: MemberId, name: &str, world: &World) -> Result<(Identity, pki::Key), PkiError> {
    let cluster_id = crate::membership::token::base32(&world.entropy.bytes::<5>());
    let authority_key = pki::new_key(&world.entropy);
    let authority = pki::new_authority(&authority_key, &cluster_id, 0, world)?;
    let key = pki::new_key(&world.entropy);
    let certificate =
        pki::sign_member(&authority, &authority_key, &pki::public_key(&key)?, member, &cluster_id, world)?;
    let identity = Identity {
        cluster_id,
        member: member.0,
        name: name.into(),
        certificate: Blob(certificate.into()),
        key: Blob(key.to_vec().into()),
        authority: Blob(authority.into()),
        ..Identity::default()
    };
    Ok((identity, authority_key))
}

/// Proposes the first command of a new cluster; continues after an interrupted start.
pub async fn finish(
    manager: &Arc<MembershipManager>,
    options: &Options,
    own_row: &Member,
    identity: &mut Identity,
) -> Result<(), StartError> {
    let Some(authority_key) = identity.authority_key.clone() else { return Ok(()) };
    if !manager
        .replica
        .raft
        .call(|raft| async move { raft.is_initialized().await })
        .await
        .map_err(StartError::engine)?
    {
        world::failpoint!("founding.initialize.before", |error| Err(StartError::engine(error)));
        let node = RaftNode { address: own_row.peer_address.clone(), learner_only: false };
        let voters = BTreeMap::from([(manager.replica.me.0, node)]);
        manager
            .replica
            .raft
            .call(|raft| async move { raft.initialize(voters).await })
            .await
            .map_err(StartError::engine)?;
    }
    world::failpoint!("founding.initialize.after", |error| Err(StartError::engine(error)));
    if !manager.replica.latest.borrow().is_founded() {
        let StartMode::FoundIfEmpty { settings, secrets } = &options.start else {
            return Err(StartError::NoMember(options.data_dir.display().to_string()));
        };
        let (entropy, data_key) = (&manager.replica.world.entropy, DataKey::after(0, &manager.replica.world.entropy));
        let seal = |name: &str, secret: &[u8]| (name.to_string(), data_key.seal(name, secret, entropy));
        let mut sealed = vec![data_key.row(&manager.keys.sealing.both().0, entropy), seal(CA_SECRET, &authority_key.0)];
        sealed.extend(secrets.iter().filter(|(name, _)| name != CA_SECRET).map(|(name, secret)| seal(name, secret)));
        sealed.extend(identity.recovery_secret.clone().map(|secret| (RECOVERY_SECRET.to_owned(), secret)));
        let command = Command::Found {
            cluster_id: manager.replica.cluster_id.to_string(),
            member: Member { id: manager.replica.me, ..own_row.clone() },
            settings: (**settings).clone(),
            secrets: sealed,
        };
        let hash: [u8; 32] = Sha256::digest(format!("hsraft found {}", manager.replica.cluster_id)).into();
        let request = RequestId(u128::from_be_bytes(*hash.first_chunk().expect("32 bytes have a first 16")));
        let applied = manager.requests.propose(request, "founder", command).await.map_err(StartError::engine)?;
        world::failpoint!("founding.found.after", |error| Err(StartError::engine(error)));
        match applied.answer {
            Ok(Outcome::Member(_)) | Err(Refusal::AlreadyFounded) => {}
            Ok(other) => return Err(StartError::Engine(format!("unexpected response {other:?}"))),
            Err(refusal) => return Err(StartError::Refused { why: refusal.to_string(), code: refusal.code() }),
        }
        tracing::info!(cluster = %manager.replica.cluster_id, "founded");
    }
    (identity.authority_key, identity.recovery_secret) = (None, None);
    Ok(())
}
