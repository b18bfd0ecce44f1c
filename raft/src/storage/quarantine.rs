//! The report in the folder of a quarantined member.

use std::path::{Path, PathBuf};

use state_machine::{State, codes, codes::ErrorCode, mutants};
use world::World;

use crate::{
    interface::{error::StartError, fatal::Fatal, options::Options},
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
        if matches!(self.world.disk.read(&self.folder.join(QUARANTINE_FILE)), Ok(Some(_))) {
            return;
        }
        let (name, folder) = (&self.name, self.folder.display());
        let advice = format!(
            "The cluster keeps working if a majority is healthy. To replace this member, run on a healthy \
             member:\n\n  hsraft member token create --name {name}\n\n\
             Then run on this host:\n\n  hsraft member data set-aside --data-dir {folder}\n  hsraft join HOST:PORT --token \
             hsr1.… --replace {name}\n"
        );
        self.write(why, &codes::START_INTEGRITY, &advice);
    }

    /// For a member without whose log the tailnet continues: says what to do, and lists the changes that are lost.
    pub fn report_abandoned(&self, fatal: &Fatal, state: &State) {
        let (abandoned, code, first_step) = match fatal {
            Fatal::Forked(abandoned) => (
                abandoned,
                &codes::START_FORKED,
                "If the other members have a quorum, replace this one: hsraft member token create, and hsraft join \
                 --replace.\nOtherwise stop a member that is not a copy, or choose any if all are, and run there:\n\n  \
                 hsraft cluster recover plan --survivor DIR\n\nTo join the cluster that continues,",
            ),
            Fatal::Superseded(abandoned) => (abandoned, &codes::START_SUPERSEDED, "To join the new cluster,"),
            _ => return,
        };
        let lost = abandoned.lost_from.filter(|_| !mutants::is_active("lost-writes-not-listed"));
        let lost = lost.map(|index| state.audit_entries_from(index)).unwrap_or_default();
        let mut advice = format!(
            "{first_step} create a token there, and run on this host:\n\n  hsraft member data set-aside --data-dir {}\n  \
             hsraft join HOST:PORT --token hsr1.…\n\n\
             Lost changes: {}. Repeat those that are still needed, revocations first. The reports of other members may \
             list later ones.\n\n",
            self.folder.display(),
            lost.len()
        );
        advice.extend(lost.iter().map(|row| format!("  {}\n", state.summarize(row))));
        if !lost.is_empty() {
            advice += "\nThe same, as entries of the audit log:\n\n";
            advice.extend(lost.iter().map(|row| state.audit_line(row)));
        }
        self.write(&fatal.to_string(), code, &advice);
    }

    fn write(&self, why: &str, code: &ErrorCode, advice: &str) {
        let QuarantineReport { folder, name, version, world } = self;
        let text = format!(
            "{why}\n\n\
             member name   {name}\n\
             directory     {}\n\
             version       {version}\n\
             unix time ms  {}\n\
             {}\n\n\
             Nothing in this directory was changed. Keep it for analysis, and do not start a member from it on any \
             host.\n\
             hsraft refuses to start while this file exists.\n\
             {advice}",
            folder.display(),
            world.clock.now_ms(),
            code_line(code),
        );
        if let Err(error) = world.disk.write(&folder.join(QUARANTINE_FILE), text.as_bytes()) {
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
        let has = |code| report.lines().any(|line| line == code_line(code));
        Err(match () {
            () if has(&codes::START_FORKED) => StartError::Forked(first.to_owned()),
            () if has(&codes::START_SUPERSEDED) => StartError::Superseded(first.to_owned()),
            () => StartError::Integrity(format!("it was quarantined earlier, see {}: {first}", path.display())),
        })
    }
}

fn code_line(code: &ErrorCode) -> String {
    format!("code          {code}")
}
