//! The sealing key of a member, and the next one during a rotation.
//!
//! The key is in the member's folder, or outside of it, so that a copy of the folder opens nothing. The next key is
//! stored beside it (`sealing.key.next`) until State is sealed with it: at every moment, also after a crash, a member
//! has the key of its State, and finds out which of the two it is by trying (rotation.rs).

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use serde::{Deserialize, Serialize};
use state_machine::{State, mutants};
use world::Disk;
use zeroize::Zeroizing;

use crate::{
    encoding::{self, Blob},
    interface::{error::StartError, options::Options},
    sealing::SealingKey,
    storage::identity::{SEALING_KEY_FILE, SEALING_KEY_NEXT_FILE},
};

/// The next sealing key; it becomes active when State is sealed with it.
#[derive(Clone, Serialize, Deserialize)]
pub struct SealingKeySuccessor {
    /// Revision of the State it was created for.
    pub revision: u64,
    /// That State's [`State::secrets_fingerprint`]. The key can only become active from that State: once the
    /// fingerprint differs, it either has, or never will.
    pub seen: Blob,
    key: Blob,
}

impl SealingKeySuccessor {
    pub fn new(key: &SealingKey, state: &State) -> SealingKeySuccessor {
        SealingKeySuccessor {
            revision: state.revision().0,
            seen: Blob(state.secrets_fingerprint().to_vec().into()),
            key: Blob(key.bytes().to_vec().into()),
        }
    }

    fn key(&self) -> Option<SealingKey> {
        SealingKey::from_bytes(&self.key.0)
    }

    fn is_of(&self, state: &State) -> bool {
        *self.seen.0 == state.secrets_fingerprint()
    }
}

/// Why a member did not accept the next key.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SuccessorRejection {
    /// The secrets have changed since it was created.
    Changed,
    /// This member has not applied that revision yet.
    Behind,
    /// It cannot store the key.
    Place(String),
    /// Its current key does not open its secrets.
    Locked,
}

/// Where a member's sealing key is stored.
#[derive(Clone, Debug)]
pub struct KeyLocation {
    folder: PathBuf,
    elsewhere: Option<PathBuf>,
}

impl KeyLocation {
    pub fn new(folder: &Path, elsewhere: Option<&Path>) -> KeyLocation {
        KeyLocation { folder: folder.to_path_buf(), elsewhere: elsewhere.map(Path::to_path_buf) }
    }

    pub fn of(options: &Options) -> KeyLocation {
        KeyLocation::new(&options.data_dir, options.sealing_key.as_deref())
    }

    /// The same for a member that is written to another folder and then moved to this one.
    pub fn for_folder(&self, folder: &Path) -> KeyLocation {
        let is_in_folder = |path: &&Path| std::path::absolute(path).ok() == std::path::absolute(self.in_folder()).ok();
        KeyLocation::new(folder, self.elsewhere.as_deref().filter(|path| !is_in_folder(path)))
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The configured file.
    fn file(&self) -> PathBuf {
        self.elsewhere.clone().unwrap_or_else(|| self.in_folder())
    }

    fn in_folder(&self) -> PathBuf {
        self.folder.join(SEALING_KEY_FILE)
    }

    /// File of the next key: never in the folder when the key is kept outside.
    fn next_file(&self) -> PathBuf {
        match &self.elsewhere {
            Some(path) => {
                let mut name = path.clone().into_os_string();
                name.push(".next");
                name.into()
            }
            None => self.folder.join(SEALING_KEY_NEXT_FILE),
        }
    }

    fn locked(&self, why: &'static str) -> StartError {
        StartError::SealingKeyMissing { why, file: self.file().display().to_string() }
    }

    /// The key that opens this State's secrets.
    pub fn find(&self, disk: &dyn Disk, state: &State) -> Result<SealingKey, StartError> {
        Ok(self.held(disk, state)?.of(state))
    }

    /// Reads both keys. A key in the folder is used while the configured file is missing or belongs to another cluster.
    fn held(&self, disk: &dyn Disk, state: &State) -> Result<HeldKeys, StartError> {
        let next = self.next(disk)?;
        let here = read(disk, &self.in_folder())?;
        let Some(path) = &self.elsewhere else {
            let key = here.as_deref().and_then(|bytes| SealingKey::from_bytes(bytes)).ok_or_else(|| {
                StartError::Integrity(format!("{} is missing or damaged", self.in_folder().display()))
            })?;
            // People copy this file, and older versions read it, so it stays 32 bytes. The secrets are its checksum.
            let held = HeldKeys { key, next };
            return match held.of(state).opens(state) {
                Some(false) => Err(StartError::Integrity(format!(
                    "{} is damaged, or belongs to another cluster: it does not decrypt the secrets",
                    self.in_folder().display()
                ))),
                _ => Ok(held),
            };
        };
        let there = read(disk, path)?;
        let opens = |bytes: &Option<Zeroizing<Vec<u8>>>| {
            let held = HeldKeys { key: SealingKey::from_bytes(bytes.as_deref()?)?, next: next.clone() };
            (held.of(state).opens(state) != Some(false)).then_some(held)
        };
        match (opens(&there), opens(&here)) {
            (Some(held), _) => {
                if here.is_some() {
                    tracing::warn!(
                        file = %self.in_folder().display(),
                        "the data directory also contains a sealing key; delete that copy"
                    );
                }
                Ok(held)
            }
            (None, Some(held)) => {
                tracing::warn!(to = %path.display(), "the sealing key is still in the data directory; move it");
                Ok(held)
            }
            (None, None) => Err(self.locked(match there {
                None => "the file does not exist",
                Some(bytes) if SealingKey::from_bytes(&bytes).is_none() => "the file is not a sealing key (32 bytes)",
                Some(_) => "it is damaged, or it belongs to another cluster",
            })),
        }
    }

    fn next(&self, disk: &dyn Disk) -> Result<Option<SealingKeySuccessor>, StartError> {
        let path = self.next_file();
        let Some(bytes) = read(disk, &path)? else { return Ok(None) };
        let next: SealingKeySuccessor = encoding::decode_file(&bytes)
            .map_err(|error| StartError::Integrity(format!("{} is damaged: {error}", path.display())))?;
        match next.key() {
            Some(_) => Ok(Some(next)),
            None => Err(StartError::Integrity(format!("{} contains no sealing key", path.display()))),
        }
    }

    /// The key an operator provided for a cluster that is about to be founded.
    pub fn given(&self, disk: &dyn Disk) -> Result<Option<SealingKey>, StartError> {
        let Some(path) = &self.elsewhere else { return Ok(None) };
        match read(disk, path)? {
            None => Ok(None),
            Some(bytes) => match SealingKey::from_bytes(&bytes) {
                Some(key) => Ok(Some(key)),
                None => Err(self.locked("the file is not a sealing key (32 bytes)")),
            },
        }
    }

    /// Stores the key after a join or founding.
    pub fn put(&self, disk: &dyn Disk, key: &SealingKey) -> Result<(), StartError> {
        if let Some(given) = self.given(disk)? {
            return match given.bytes() == key.bytes() {
                true => Ok(()),
                false => Err(self
                    .locked("it belongs to another cluster; delete it so that this cluster's key can be stored there")),
            };
        }
        let file = self.file();
        if let Some(folder) = file.parent() {
            disk.create_dir_all(folder).map_err(|error| StartError::disk(folder, error))?;
        }
        disk.write(&file, key.bytes()).map_err(|error| StartError::disk(&file, error))
    }

    /// The same for a member that keeps its key outside the folder; otherwise nothing.
    pub fn put_elsewhere(&self, disk: &dyn Disk, key: &SealingKey) -> Result<(), StartError> {
        match self.elsewhere {
            Some(_) => self.put(disk, key),
            None => Ok(()),
        }
    }

    /// Stores the next key, or deletes it.
    pub fn put_next(&self, disk: &dyn Disk, next: Option<&SealingKeySuccessor>) -> Result<(), StartError> {
        let path = self.next_file();
        let done = match next {
            Some(next) => disk.write(&path, &Zeroizing::new(encoding::encode_file(next))),
            None => disk.remove(&path),
        };
        done.map_err(|error| StartError::disk(&path, error))
    }
}

/// Whether a new member could use the file that is configured for its sealing key. One that this user may not read passes.
pub fn check_sealing_key(disk: &dyn Disk, folder: &Path, elsewhere: Option<&Path>) -> Result<(), StartError> {
    match KeyLocation::new(folder, elsewhere).given(disk) {
        Err(StartError::Disk { source, .. }) if source.kind() == std::io::ErrorKind::PermissionDenied => Ok(()),
        given => given.map(drop),
    }
}

fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Zeroizing<Vec<u8>>>, StartError> {
    Ok(disk.read(path).map_err(|error| StartError::disk(path, error))?.map(Zeroizing::new))
}

#[derive(Clone)]
struct HeldKeys {
    key: SealingKey,
    next: Option<SealingKeySuccessor>,
}

impl HeldKeys {
    fn of(&self, state: &State) -> SealingKey {
        match self.next.as_ref().and_then(SealingKeySuccessor::key) {
            Some(next) if self.key.opens(state) == Some(false) && next.opens(state) == Some(true) => next,
            _ => self.key.clone(),
        }
    }
}

/// What to do with the next key.
#[derive(Debug, PartialEq, Eq)]
pub enum SuccessorAction {
    Nothing,
    /// State is sealed with it: activate it.
    Replace,
    /// The secrets changed without it: delete it.
    Forget,
}

/// The keys of a running member.
pub struct Keyring {
    location: KeyLocation,
    disk: Arc<dyn Disk>,
    held: Mutex<HeldKeys>,
}

impl Keyring {
    /// Reads them from disk.
    pub fn open(location: KeyLocation, disk: Arc<dyn Disk>, state: &State) -> Result<Keyring, StartError> {
        let held = Mutex::new(location.held(&*disk, state)?);
        Ok(Keyring { location, disk, held })
    }

    fn held(&self) -> MutexGuard<'_, HeldKeys> {
        // Nothing is left half done in it: each change is one assignment.
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The key that opens this State.
    pub fn of(&self, state: &State) -> SealingKey {
        self.held().of(state)
    }

    /// Both keys, for a joining member: one of them opens its State.
    pub fn both(&self) -> (SealingKey, Option<SealingKeySuccessor>) {
        let held = self.held();
        (held.key.clone(), held.next.clone())
    }

    /// Whether a next key is stored.
    pub fn is_waiting(&self) -> bool {
        self.held().next.is_some()
    }

    /// Stores the next key durably before it can be used. `state` must be at least at its revision.
    pub fn take(&self, successor: SealingKeySuccessor, state: &State) -> Result<(), SuccessorRejection> {
        let mut held = self.held();
        if state.revision().0 < successor.revision {
            return Err(SuccessorRejection::Behind);
        }
        if !successor.is_of(state) || held.next.as_ref().is_some_and(|next| next.revision > successor.revision) {
            return Err(SuccessorRejection::Changed);
        }
        if held.key.opens(state) != Some(true) || successor.key().is_none() {
            return Err(SuccessorRejection::Locked);
        }
        world::failpoint!("sealing.take.before", |error: std::io::Error| Err(SuccessorRejection::Place(
            error.to_string()
        )));
        if !mutants::is_active("sealing-key-in-memory") {
            self.location
                .put_next(&*self.disk, Some(&successor))
                .map_err(|error| SuccessorRejection::Place(error.to_string()))?;
        }
        held.next = Some(successor);
        drop(held);
        world::failpoint!("sealing.take.after", |error: std::io::Error| Err(SuccessorRejection::Place(
            error.to_string()
        )));
        Ok(())
    }

    pub fn due(&self, state: &State) -> SuccessorAction {
        let held = self.held();
        let Some(next) = held.next.as_ref().filter(|next| state.revision().0 >= next.revision) else {
            return SuccessorAction::Nothing;
        };
        match next.key() {
            Some(_) if mutants::is_active("sealing-key-too-early") => SuccessorAction::Replace,
            _ if next.is_of(state) => SuccessorAction::Nothing,
            Some(key) if key.opens(state) == Some(true) => SuccessorAction::Replace,
            _ if held.key.opens(state) == Some(true) => SuccessorAction::Forget,
            _ => SuccessorAction::Nothing,
        }
    }

    /// Activates the next key. The old key is deleted: no State that a start could find needs it.
    pub fn replace(&self) -> Result<(), StartError> {
        let mut held = self.held();
        let Some(key) = held.next.as_ref().and_then(SealingKeySuccessor::key) else { return Ok(()) };
        let file = self.location.file();
        world::failpoint!("sealing.replace.before", |error| Err(StartError::disk(&file, error)));
        self.disk.write(&file, key.bytes()).map_err(|error| StartError::disk(&file, error))?;
        held.key = key;
        world::failpoint!("sealing.replace.after", |error| Err(StartError::disk(&file, error)));
        self.location.put_next(&*self.disk, None)?;
        held.next = None;
        tracing::info!(file = %file.display(), "sealing key replaced");
        Ok(())
    }

    pub fn forget(&self) -> Result<(), StartError> {
        let mut held = self.held();
        self.location.put_next(&*self.disk, None)?;
        held.next = None;
        tracing::info!("unused sealing key deleted");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use state_machine::{ApplyContext, Command, Member, MemberId, Revision, Settings, Timestamp};
    use world::World;

    use super::*;
    use crate::sealing::DataKey;

    fn apply(state: &State, command: Command) -> State {
        let mut state = state.clone();
        let revision = Revision(state.revision().0 + 1);
        state.apply(ApplyContext { at: Timestamp(1), revision }, command).unwrap();
        state
    }

    fn founded(key: &SealingKey, world: &World) -> State {
        let member = Member {
            id: MemberId(1),
            name: "hs1".into(),
            feature_level: state_machine::FEATURE_LEVEL,
            ..Member::default()
        };
        let data = DataKey::after(0, &world.entropy);
        let noise = data.seal("noise", b"noise", &world.entropy);
        let secrets = vec![data.row(key, &world.entropy), ("noise".to_owned(), noise)];
        apply(
            &State::default(),
            Command::Found { cluster_id: "c".into(), member, settings: Settings::default(), secrets },
        )
    }

    fn resealed(state: &State, from: &SealingKey, under: &SealingKey, world: &World) -> State {
        let (secrets, dropped) = from.reseal_under(under, state, &world.entropy).unwrap();
        apply(state, Command::ResealSecrets { seen: state.secrets_fingerprint(), secrets, dropped })
    }

    fn opens(location: &KeyLocation, world: &World, state: &State) -> bool {
        let key = location.find(&*world.disk, state).unwrap();
        crate::sealing::unseal(&key, state, "noise").is_some_and(|noise| **noise == *b"noise")
    }

    #[test]
    fn state_opens_with_either_key() {
        let (world, folder) = (world::real::world(), tempfile::tempdir().unwrap());
        let (old, new) = (SealingKey::new(&world.entropy), SealingKey::new(&world.entropy));
        let location = KeyLocation::new(folder.path(), None);
        location.put(&*world.disk, &old).unwrap();
        let before = founded(&old, &world);
        let keyring = || Keyring::open(location.clone(), world.disk.clone(), &before).unwrap();
        let ring = keyring();
        let successor = SealingKeySuccessor::new(&new, &before);

        // Made for a State this member has not, or has no more.
        let ahead = SealingKeySuccessor { revision: before.revision().0 + 1, ..successor.clone() };
        assert_eq!(ring.take(ahead, &before), Err(SuccessorRejection::Behind));
        let other = resealed(&before, &old, &old, &world);
        assert_eq!(ring.take(successor.clone(), &other), Err(SuccessorRejection::Changed));
        assert!(!ring.is_waiting());

        ring.take(successor.clone(), &before).unwrap();
        let after = resealed(&before, &old, &new, &world);
        // Dead here, or later: both States are opened, by what is in memory and by what a start finds.
        for state in [&before, &after] {
            assert!(opens(&location, &world, state));
            assert!(crate::sealing::unseal(&ring.of(state), state, "noise").is_some());
            assert!(crate::sealing::unseal(&keyring().of(state), state, "noise").is_some());
        }
        assert_eq!((ring.due(&before), ring.due(&after)), (SuccessorAction::Nothing, SuccessorAction::Replace));
        // A State from before it was made says nothing about it.
        let young = SealingKeySuccessor { revision: after.revision().0 + 9, ..successor.clone() };
        ring.held().next = Some(young);
        assert_eq!(ring.due(&after), SuccessorAction::Nothing);
        ring.held().next = Some(successor.clone());

        // Dead between the two steps: the successor lies there twice.
        world.disk.write(&location.file(), new.bytes()).unwrap();
        assert!(opens(&location, &world, &after));
        // The rows were synced before the first step.
        let ring = Keyring::open(location.clone(), world.disk.clone(), &after).unwrap();
        assert_eq!(ring.due(&after), SuccessorAction::Replace);
        ring.replace().unwrap();
        assert!(opens(&location, &world, &after) && !ring.is_waiting());
        assert_eq!(world.disk.list(folder.path()).unwrap(), [SEALING_KEY_FILE], "the old one is gone");

        let mut damaged = new.bytes().to_vec();
        damaged[7] ^= 1;
        world.disk.write(&location.file(), &damaged).unwrap();
        assert!(
            matches!(location.find(&*world.disk, &after), Err(StartError::Integrity(why)) if why.contains("damaged"))
        );
    }

    #[test]
    fn unused_next_key_is_deleted() {
        let (world, folder) = (world::real::world(), tempfile::tempdir().unwrap());
        let (old, new) = (SealingKey::new(&world.entropy), SealingKey::new(&world.entropy));
        let elsewhere = folder.path().join("memory/key");
        let location = KeyLocation::new(&folder.path().join("data"), Some(&elsewhere));
        location.put(&*world.disk, &old).unwrap();
        let state = founded(&old, &world);
        let ring = Keyring::open(location.clone(), world.disk.clone(), &state).unwrap();
        ring.take(SealingKeySuccessor::new(&new, &state), &state).unwrap();
        assert!(world.disk.read(&folder.path().join("memory/key.next")).unwrap().is_some(), "not in the folder");
        let went_on = resealed(&state, &old, &old, &world);
        assert_eq!(ring.due(&went_on), SuccessorAction::Forget);
        // A younger one takes its place; an older one that was late does not.
        let younger = SealingKeySuccessor::new(&SealingKey::new(&world.entropy), &went_on);
        ring.take(younger, &went_on).unwrap();
        assert_eq!(
            ring.take(SealingKeySuccessor { revision: 1, ..SealingKeySuccessor::new(&new, &went_on) }, &went_on),
            Err(SuccessorRejection::Changed)
        );
        let further = resealed(&went_on, &old, &old, &world);
        assert_eq!(ring.due(&further), SuccessorAction::Forget);
        ring.forget().unwrap();
        assert_eq!(world.disk.list(&folder.path().join("memory")).unwrap(), ["key"]);
        assert!(opens(&location, &world, &further));

        world.disk.write(&location.next_file(), b"\x01nonsense").unwrap();
        assert!(matches!(Keyring::open(location, world.disk.clone(), &state), Err(StartError::Integrity(_))));
    }
}
