//! Tries the storage of backups for real, with the credentials and the user of this process.

use std::{fmt, path::PathBuf, sync::Arc};

use raft::{
    World,
    backup::{ObjectStorage, StorageProbe, probe_storage},
};

use super::findings::{CheckResult, CheckVerdict, line};

/// Where this member writes backups.
#[derive(Clone)]
pub struct BackupTarget {
    pub storage: Arc<dyn ObjectStorage>,
    /// When it is a folder.
    pub folder: Option<PathBuf>,
}

impl fmt::Debug for BackupTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("BackupTarget").field(&self.storage.name()).finish()
    }
}

const WHY: &str = "backups require a target that can be written, read and listed";

impl BackupTarget {
    pub async fn check(&self, world: &World) -> CheckResult {
        let name = self.storage.name();
        // Made here, the folder would belong to whoever runs this.
        if let Some(folder) = self.folder.as_ref().filter(|folder| !api::files::exists(folder)) {
            let folder = folder.display();
            let next = format!("install -d -m 750 -o hsraft -g hsraft {folder}");
            return line("backup", CheckVerdict::Fail, format!("{folder} does not exist"), WHY, next);
        }
        let next = match self.folder {
            Some(_) => "make the user that hsraft runs as the owner of the directory, and run this check as that user",
            None => "correct cluster.backup_url or cluster.backup_s3, or grant the access key the missing permission",
        };
        judge(name, &probe_storage(&*self.storage, &*world.clock, "").await, next)
    }
}

fn judge(name: &str, probe: &StorageProbe, next: &str) -> CheckResult {
    let StorageProbe { write, read, list, delete } = probe;
    for (action, error) in [("written to", write), ("read from", read), ("listed in", list)] {
        if let Some(error) = error {
            return line("backup", CheckVerdict::Fail, format!("nothing can be {action} {name}: {error}"), WHY, next);
        }
    }
    match delete {
        Some(error) => {
            let what = format!("nothing can be deleted in {name}: {error}");
            let next = "allow deletion, or configure the storage to delete backups that are older than 35 days";
            line(
                "backup",
                CheckVerdict::Warn,
                what,
                "old backups are never deleted, so storage use grows without limit",
                next,
            )
        }
        None => {
            let what = format!("an object was written to {name}, read, listed and deleted");
            line("backup", CheckVerdict::Ok, what, WHY, "")
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn what_is_missing_is_named() {
        let denied = || Some(io::Error::new(io::ErrorKind::PermissionDenied, "the access key needs s3:…"));
        let judged = |probe| judge("s3://backups", &probe, "allow it");
        assert_eq!(judged(StorageProbe::default()).verdict, CheckVerdict::Ok);
        let kept = judged(StorageProbe { delete: denied(), ..StorageProbe::default() });
        assert!(kept.verdict == CheckVerdict::Warn && kept.what.starts_with("nothing can be deleted in s3://backups"));
        let closed = judged(StorageProbe { list: denied(), delete: denied(), ..StorageProbe::default() });
        assert!(closed.verdict == CheckVerdict::Fail && closed.what.contains("listed in s3://backups: the access key"));
    }
}
