//! Opens a member's folder; founds or joins when it is empty.

use futures::FutureExt;
use state_machine::{Member, MemberId, State};
use world::World;

use crate::{
    encoding::Blob,
    interface::{
        error::StartError,
        metrics::Metrics,
        options::{Options, StartMode},
    },
    membership::{founding, join::client, token::JoinCredential},
    pki,
    runtime::drills::DrillController,
    sealing::{
        SealingKey,
        keyring::{KeyLocation, Keyring, SealingKeySuccessor},
    },
    storage::{
        DatabaseClosed, DatabaseOwner, RecoveredStore, Store, StoreOptions, data_dir, disk_space,
        identity::{Identity, MemberDir},
        quarantine::QuarantineReport,
    },
};

/// An opened member folder: identity, database and keys.
pub struct OpenedMember {
    pub store: Store,
    pub recovered: RecoveredStore,
    pub identity: Identity,
    pub sealing: Keyring,
    /// Joined in this start.
    pub is_new: bool,
}

/// `opened` receives a handle that resolves when the database is closed.
pub async fn open_member_dir(
    options: &Options,
    world: &World,
    metrics: &Metrics,
    own_row: &Member,
    drills: &DrillController,
    opened: &mut Option<DatabaseClosed>,
) -> Result<OpenedMember, StartError> {
    let disk = &world.disk;
    let files = MemberDir { disk: &**disk, folder: &options.data_dir };
    let keys = KeyLocation::of(options);
    let (store, mut recovered, identity) = open_store(options, world, metrics, drills, &files)?;
    *opened = Some(store.closed());
    check_owner(identity.as_ref(), &recovered)?;
    if let Some(identity) = identity {
        // A new member that was stopped while catching up has the newest key and an older State.
        let caught_up = recovered.state.0.member(identity.member()).is_some();
        let state = if caught_up { recovered.state.0.clone() } else { State::default() };
        let sealing = Keyring::open(keys, disk.clone(), &state)?;
        return Ok(OpenedMember { store, recovered, identity, sealing, is_new: false });
    }

    data_dir::require_no_member(&**disk, &options.data_dir)?;
    let (identity, sealing, successor) = create_identity(options, world, own_row, &files, &keys).await?;
    world::failpoint!("start.marker.before");
    // Database first: an identity without its database is refused from then on.
    let marker = DatabaseOwner { cluster_id: identity.cluster_id.clone(), member: identity.member };
    store.write_marker(&marker).await.map_err(|error| StartError::disk(files.folder, error))?;
    recovered.marker = Some(marker);
    world::failpoint!("start.marker.after");
    keys.put(&**disk, &sealing)?;
    keys.put_next(&**disk, successor.as_ref())?;
    world::failpoint!("start.sealing_key.after");
    files.put_identity(&identity)?;
    world::failpoint!("start.identity.after");
    files.remove_left_marker()?;
    let is_new = identity.authority_key.is_none();
    let sealing = Keyring::open(keys, disk.clone(), &recovered.state.0)?;
    Ok(OpenedMember { store, recovered, identity, sealing, is_new })
}

/// Locks the folder and opens its database, unless the member was quarantined.
fn open_store(
    options: &Options,
    world: &World,
    metrics: &Metrics,
    drills: &DrillController,
    files: &MemberDir<'_>,
) -> Result<(Store, RecoveredStore, Option<Identity>), StartError> {
    let (disk, folder) = (&world.disk, files.folder);
    disk.create_dir_all(folder).map_err(|error| StartError::disk(folder, error))?;
    let lock = disk.lock(folder).map_err(|error| StartError::disk(folder, error))?;
    data_dir::require_complete(&**disk, folder)?;
    QuarantineReport::new(options, world).check()?;
    disk_space::free_reserve_if_low(&**disk, folder, options.space);
    let identity = files.identity()?;
    if let (Some(identity), StartMode::Join { token, .. }) = (&identity, &options.start) {
        refuse_another_cluster(identity, token)?;
    }
    let (store, recovered) = Store::open(StoreOptions {
        folder: folder.to_path_buf(),
        disk: disk.clone(),
        entropy: world.entropy.clone(),
        lock,
        metrics: metrics.store.clone(),
        drills: drills.clone(),
    })?;
    Ok((store, recovered, identity))
}

/// Whether identity and database belong together.
fn check_owner(identity: Option<&Identity>, recovered: &RecoveredStore) -> Result<(), StartError> {
    match (identity, &recovered.marker) {
        (Some(identity), Some(marker))
            if identity.cluster_id == marker.cluster_id && identity.member == marker.member =>
        {
            Ok(())
        }
        (Some(identity), Some(marker)) => Err(StartError::OtherMember(format!(
            "the identity file belongs to member {} of {}, but the database belongs to member {} of {}",
            identity.member, identity.cluster_id, marker.member, marker.cluster_id
        ))),
        (Some(identity), None) => Err(StartError::Integrity(format!(
            "this directory belongs to member {} of {}, but its database is missing",
            identity.member, identity.cluster_id
        ))),
        (None, _) if !recovered.is_empty() => {
            Err(StartError::OtherMember("the directory has a database but no identity file".into()))
        }
        // An empty folder, or a founding or join that was interrupted.
        (None, _) => Ok(()),
    }
}

type NewMember = (Identity, SealingKey, Option<SealingKeySuccessor>);

/// Founds or joins a cluster.
async fn create_identity(
    options: &Options,
    world: &World,
    own_row: &Member,
    files: &MemberDir<'_>,
    keys: &KeyLocation,
) -> Result<NewMember, StartError> {
    match &options.start {
        StartMode::FoundIfEmpty { .. } => {
            files.check_founding_allowed()?;
            let identity = founding::prepare(options, own_row, world)?;
            let fresh = SealingKey::new(&world.entropy);
            Ok((identity, keys.given(files.disk)?.unwrap_or(fresh), None))
        }
        StartMode::Join { address, token, replaces } => {
            let key = files.joining_key(|| pki::new_key(&world.entropy).to_vec())?;
            world::failpoint!("join.ask.before");
            let asked = ask_to_join(options, world, own_row, address, token, replaces, key).await;
            if let Err(StartError::Refused { .. }) = asked {
                files.renew_joining_key(&pki::new_key(&world.entropy))?;
            }
            asked
        }
        StartMode::Continue => Err(StartError::NoMember(files.folder.display().to_string())),
    }
}

/// Joining again continues where it was interrupted, but not with a token for another cluster.
fn refuse_another_cluster(identity: &Identity, token: &str) -> Result<(), StartError> {
    match JoinCredential::parse(token) {
        Some(token) if token.cluster_id != identity.cluster_id => Err(StartError::OtherMember(format!(
            "it contains member {} ({}) of cluster {}, but the token is for cluster {}",
            identity.member, identity.name, identity.cluster_id, token.cluster_id
        ))),
        _ => Ok(()),
    }
}

async fn ask_to_join(
    options: &Options,
    world: &World,
    own_row: &Member,
    addresses: &[String],
    token: &str,
    replaces: &str,
    key: Vec<u8>,
) -> Result<NewMember, StartError> {
    let token = JoinCredential::read(token)?;
    let asked = client::ask(addresses, &token, &key, own_row, replaces, options.join_within, world);
    let (joined, authority) = asked.boxed().await?;
    let sealing = SealingKey::from_bytes(&joined.sealing_key.0)
        .ok_or_else(|| StartError::Engine("invalid sealing key received from the cluster".into()))?;
    world::failpoint!("join.admitted");
    tracing::info!(member = %MemberId(joined.member), cluster = token.cluster_id, "admitted");
    // The token may pin a CA that is being replaced; the certificate is signed by the newest, which comes first.
    let authority = joined.trusted.first().cloned().unwrap_or_else(|| Blob(authority.into()));
    let identity = Identity {
        cluster_id: token.cluster_id.clone(),
        member: joined.member,
        name: options.name.clone(),
        listen: options.peer_listen.to_string(),
        address: own_row.peer_address.clone(),
        address_is_learned: options.address_is_learned,
        incarnation: 0,
        certificate: joined.certificate,
        key: Blob(key.into()),
        authority,
        generation: joined.generation,
        chain: joined.chain,
        trusted: joined.trusted,
        peers: joined.peers,
        authority_key: None,
        recovery_secret: None,
    };
    Ok((identity, sealing, joined.successor))
}
