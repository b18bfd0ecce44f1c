use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use world::{SyncMode, World};

use super::*;
use crate::storage::identity::{Identity, MemberDir};

/// A folder with `lost+found` and an operator's files.
fn volume(disk: &dyn Disk) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for name in ["lost+found", "backups"] {
        disk.create_dir_all(&folder.path().join(name)).unwrap();
    }
    for name in ["backups/full", "config.yaml"] {
        disk.write(&folder.path().join(name), b"x").unwrap();
    }
    folder
}

const DATA: [&str; 4] = ["sealing.key", "db/000004.log", "snapshots/1", "synced"];

/// Each file contains the id of the cluster.
fn put_member(disk: &dyn Disk, folder: &Path, cluster: &str) {
    for name in DATA {
        disk.create_dir_all(folder.join(name).parent().unwrap()).unwrap();
        disk.write(&folder.join(name), cluster.as_bytes()).unwrap();
    }
    let identity = Identity { cluster_id: cluster.into(), member: 17, name: "hs1".into(), ..Default::default() };
    MemberDir { disk, folder }.put_identity(&identity).unwrap();
}

fn assert_member(disk: &dyn Disk, folder: &Path, cluster: &str) {
    assert_eq!(contents(disk, folder).unwrap().to_string(), format!("member hs1 of cluster {cluster}"));
    for name in DATA {
        assert_eq!(disk.read(&folder.join(name)).unwrap().as_deref(), Some(cluster.as_bytes()), "{name}");
    }
}

#[test]
fn only_files_of_a_member_count() {
    let world = world::real::world();
    let disk = &*world.disk;
    for (files, has_no_member, text) in [
        (&[][..], true, "no member"),
        (&["db/CURRENT", "sealing.key"], true, "no member"),
        (&["db/CURRENT", "joining.key"], true, "a join was started"),
        (&["left"], true, "it left its cluster"),
        (&["db/CURRENT", "synced"], false, "identity file is missing"),
        (&["snapshots/1"], false, "identity file is missing"),
        (&["identity"], false, "identity file cannot be decoded"),
        (&["quarantine.txt"], false, "a quarantined member"),
        (&["hsraft.moving"], false, "interrupted"),
    ] {
        let folder = volume(disk);
        for path in files.iter().map(|name| folder.path().join(name)) {
            disk.create_dir_all(path.parent().unwrap()).unwrap();
            disk.write(&path, b"x").unwrap();
        }
        let found = contents(disk, folder.path()).unwrap();
        assert!(found.to_string().contains(text), "{files:?}: {found}");
        assert_eq!(require_no_member(disk, folder.path()).is_ok(), has_no_member, "{files:?}");
        assert_eq!(is_untouched(disk, folder.path()).unwrap(), matches!(files, [] | ["hsraft.moving"]));
        assert_eq!(other_files(disk, folder.path()).unwrap(), ["backups", "config.yaml"]);
    }
}

#[test]
fn only_files_of_the_member_are_deleted() {
    let world = world::real::world();
    let disk = &*world.disk;
    let volume = volume(disk);
    let folder = volume.path();
    put_member(disk, folder, "abc");

    let lock = disk.lock(folder).unwrap();
    assert_eq!(wipe(disk, folder).unwrap_err().kind(), io::ErrorKind::AddrInUse);
    assert_member(disk, folder, "abc");
    drop(lock);

    put_member(disk, &folder.join(replace::STAGING), "staged");
    assert_eq!(wipe(disk, folder).unwrap(), ["backups", "config.yaml"]);
    assert!(disk.list(&folder.join(replace::STAGING)).unwrap().is_empty());
    assert_eq!(contents(disk, folder).unwrap(), Contents::Left);
    assert_eq!(member_files(disk, folder).unwrap(), ["left"]);
    discard_new_member(disk, folder).unwrap();
    assert!(is_untouched(disk, folder).unwrap());
    assert_eq!(disk.list(&folder.join("backups")).unwrap(), ["full"]);
}

#[test]
fn data_is_set_aside_inside_the_folder_and_never_overwritten() {
    let world = world::real::world();
    let disk = &*world.disk;
    let volume = volume(disk);
    let folder = volume.path();
    assert_eq!(set_aside(folder, &world).unwrap(), None);

    put_member(disk, folder, "first");
    let lock = disk.lock(folder).unwrap();
    assert!(set_aside(folder, &world).unwrap_err().to_string().contains("stop it first"));
    drop(lock);
    let first = set_aside(folder, &world).unwrap().unwrap();
    put_member(disk, folder, "second");
    let second = set_aside(folder, &world).unwrap().unwrap();

    assert_eq!(first.parent().unwrap(), folder.join(SET_ASIDE));
    assert_member(disk, &first, "first");
    assert_member(disk, &second, "second");
    assert!(is_untouched(disk, folder).unwrap());
    assert_eq!(other_files(disk, folder).unwrap(), ["backups", "config.yaml"]);
}

/// Refuses every change after the first so many.
struct FailingDisk {
    disk: Arc<dyn Disk>,
    changes_left: AtomicUsize,
}

impl FailingDisk {
    fn change(&self) -> io::Result<&dyn Disk> {
        let left = self.changes_left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
        left.map(|_| &*self.disk).map_err(|_| io::Error::other("the disk failed"))
    }
}

impl Disk for FailingDisk {
    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        self.disk.read(path)
    }
    fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        self.change()?.write(path, bytes)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        self.change()?.remove(path)
    }
    fn remove_folder(&self, folder: &Path) -> io::Result<()> {
        self.change()?.remove_folder(folder)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change()?.rename(from, to)
    }
    fn list(&self, folder: &Path) -> io::Result<Vec<String>> {
        self.disk.list(folder)
    }
    fn create_dir_all(&self, folder: &Path) -> io::Result<()> {
        self.change()?.create_dir_all(folder)
    }
    fn lock(&self, folder: &Path) -> io::Result<Box<dyn Send + Sync>> {
        self.disk.lock(folder)
    }
    fn database_env(&self) -> Option<rocksdb::Env> {
        None
    }
    fn syncing(&self) -> SyncMode {
        self.disk.syncing()
    }
}

#[test]
fn a_replacement_that_ends_at_any_step_keeps_the_old_member_or_can_be_completed() {
    let real = world::real::world();
    let disk = &*real.disk;
    let mut interrupted = 0;
    for changes in 0.. {
        let volume = volume(disk);
        let folder = volume.path();
        put_member(disk, folder, "old");
        let failing = FailingDisk { disk: real.disk.clone(), changes_left: changes.into() };
        let world = World { disk: Arc::new(failing), ..real.clone() };
        let result: Result<Option<PathBuf>, StartError> = Replacement::begin(folder, &world).and_then(|replacement| {
            put_member(disk, &replacement.staging(), "new");
            replacement.commit()
        });
        let aside = match &result {
            Ok(aside) => aside.clone(),
            Err(_) if contents(disk, folder).unwrap() == Contents::Interrupted => {
                interrupted += 1;
                assert!(require_complete(disk, folder).is_err() && set_aside(folder, &real).is_err());
                resume(disk, folder).unwrap()
            }
            Err(_) => {
                assert_member(disk, folder, "old");
                continue;
            }
        };
        assert_member(disk, folder, "new");
        assert_member(disk, &aside.unwrap(), "old");
        if result.is_ok() {
            break;
        }
    }
    assert!(interrupted > 2 * DATA.len(), "{interrupted}");
}
