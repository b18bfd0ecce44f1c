//! The report in the folder of a quarantined member.

use std::path::{Path, PathBuf};

use state_machine::codes;
use world::World;

use crate::{
    interface::{error::StartError, options::Options},
    storage::data_dir::QUARANTINE_FILE,
};

/// Writes the quarantine report of a member.
#[derive(Clone)]
pub struct QuarantineReport {
    pub folder: PathBuf,
    pub name: String,
    version: String,
    world: World,
}

impl QuarantineReport {
    pub fn new(options: &Options, world: &World) -> QuarantineReport {
        let Options { data_dir: folder, name, version, .. } = options.clone();
        QuarantineReport { folder, name, version, world: world.clone() }
    }

    /// For the folder of a stopped member.
    pub fn of(folder: &Path, name: &str, version: &str, world: &World) -> QuarantineReport {
        let (folder, world) = (folder.to_path_buf(), world.clone());
        QuarantineReport { folder, name: name.to_owned(), version: version.to_owned(), world }
    }

    /// The member's folder.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Writes the report, unless there is one.
    pub fn report(&self, why: &str) {
        let QuarantineReport { folder, name, version, world } = self;
        let path = folder.join(QUARANTINE_FILE);
        if matches!(world.disk.read(&path), Ok(Some(_))) {
            return;
        }
        let text = format!(
            "{why}\n\n\
             member name   {name}\n\
             directory     {}\n\
             version       {version}\n\
             unix time ms  {}\n\
             code          {}\n\n\
             Nothing in this directory was changed. Keep it for analysis, and do not start a member from it on any \
             host.\n\
             hsraft refuses to start while this file exists.\n\
             The cluster keeps working if a majority is healthy. To replace this member, run on a healthy \
             member:\n\n  hsraft token create --name {name}\n\n\
             Then run on this host:\n\n  hsraft data set-aside --data-dir {0}\n  hsraft join HOST:PORT --token \
             hsr1.… --replace {name}\n",
            folder.display(),
            world.clock.now_ms(),
            codes::START_INTEGRITY,
        );
        if let Err(error) = world.disk.write(&path, text.as_bytes()) {
            tracing::error!(%error, "cannot write the quarantine report");
        }
    }

    /// Refuses a folder that was quarantined before.
    pub fn check(&self) -> Result<(), StartError> {
        let path = self.folder.join(QUARANTINE_FILE);
        let Ok(Some(report)) = self.world.disk.read(&path) else { return Ok(()) };
        let report = String::from_utf8_lossy(&report).into_owned();
        let first = report.lines().next().unwrap_or_default();
        let first = first.strip_prefix("storage integrity: ").unwrap_or(first);
        Err(StartError::Integrity(format!("it was quarantined earlier, see {}: {first}", path.display())))
    }
}
