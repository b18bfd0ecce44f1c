//! Scrubs the member's disk once a week, slowly, and on request: reads everything, so that damage is found before the
//! data is needed.
//!
//! The database is read from disk with every checksum (integrity/scrub/database.rs), a State is rebuilt from its rows and compared
//! with the one in memory, and the snapshot files are read. Damage quarantines the member (integrity/damage.rs); a damaged
//! snapshot file is only reported, because it is rebuilt from the rows.

pub mod database;
pub mod schedule;

use std::{path::Path, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use state_machine::State;
use tokio::time::{Instant, sleep_until};
use world::{Disk, World};

use crate::{
    integrity::scrub::database::Scrubber,
    interface::error::StartError,
    storage::{database::OpenError, quarantine::QuarantineReport, run_blocking, snapshot},
};

/// Read at once, then a pause.
const PIECE: usize = 1 << 20;

/// Result of a scrub.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ScrubReport {
    /// When it ended, in milliseconds since 1970.
    pub at_ms: u64,
    pub took_ms: u64,
    pub entries: u64,
    pub rows: u64,
    pub bytes: u64,
    /// Of the State its rows say.
    pub revision: u64,
    pub state_hash: String,
    /// The State in memory was at the same revision, and equal.
    pub compared: bool,
    /// Snapshot files that are damaged; they are built again.
    pub bad_snapshots: Vec<String>,
}

/// Scrubs a folder. `rate`: bytes per second, none: unlimited. `memory`: the State in memory, if a member runs there.
pub async fn scrub_folder(
    folder: &Path,
    disk: &Arc<dyn Disk>,
    rate: Option<u64>,
    memory: Option<Arc<State>>,
) -> Result<ScrubReport, OpenError> {
    let start = Instant::now();
    let (at, opener) = (folder.to_path_buf(), disk.clone());
    let mut scrubber = run_blocking(disk, move || Scrubber::open(&at, &opener)).await??;
    let mut read = 0u64;
    loop {
        let (back, piece) = run_blocking(disk, move || {
            let piece = scrubber.read(PIECE);
            (scrubber, piece)
        })
        .await?;
        scrubber = back;
        let Some(piece) = piece? else { break };
        read += piece as u64;
        if let Some(rate) = rate {
            sleep_until(start + Duration::from_millis(read * 1000 / rate.max(1))).await;
        }
    }
    let counts = scrubber.counts();
    let state = run_blocking(disk, move || scrubber.state().map(|state| (state.hash(), state.revision().0))).await??;
    let (hash, revision) = state;
    let mut compared = false;
    if let Some(memory) = memory.filter(|memory| memory.revision().0 == revision) {
        if run_blocking(disk, move || memory.hash()).await? != hash {
            return Err(OpenError::Integrity(format!(
                "the rows on disk and the state in memory differ at log index {revision}"
            )));
        }
        compared = true;
    }
    let bad_snapshots = snapshot::damaged_files(&folder.join("snapshots"), disk).await?;
    Ok(ScrubReport {
        at_ms: 0,
        took_ms: start.elapsed().as_millis() as u64,
        entries: counts.entries,
        rows: counts.rows,
        bytes: counts.bytes,
        revision,
        state_hash: hash.iter().map(|byte| format!("{byte:02x}")).collect(),
        compared,
        bad_snapshots,
    })
}

/// Scrubs the folder of a stopped member. Damage is recorded there, so that the member does not start again.
pub async fn verify_folder(folder: &Path, world: &World) -> Result<ScrubReport, StartError> {
    let disk = &world.disk;
    let (name, version) = match (crate::storage::identity::MemberDir { disk: &**disk, folder }).identity()? {
        Some(identity) => (identity.name.clone(), env!("CARGO_PKG_VERSION")),
        None => return Err(StartError::NoMember(folder.display().to_string())),
    };
    let _lock = disk.lock(folder).map_err(|error| StartError::disk(folder, error))?;
    let mut done = scrub_folder(folder, disk, None, None).await.map_err(StartError::from).inspect_err(|error| {
        if let StartError::Integrity(_) = error {
            QuarantineReport::of(folder, &name, version, world).report(&error.to_string());
        }
    })?;
    done.at_ms = world.clock.now_ms();
    Ok(done)
}

/// State of the running or last scrub.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ScrubStatus {
    pub running: bool,
    /// The last time that ended well since this member started.
    pub last: Option<ScrubReport>,
    /// Why the last time did not.
    pub error: Option<String>,
}
