//! Watches the file of `dns.extra_records_path`: programs edit it and send no signal.
//!
//! The file is polled by its path, which also finds a renamed file and a swapped symbolic link. As with the other
//! settings only an edit counts (`settings.rs`), so members whose files differ do not take turns.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use raft::Cluster;
use state_machine::findings;
use tokio::sync::watch;
use world::Disk;

use crate::{
    config::records::{self, ExtraRecords},
    settings::SettingsSync,
};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The bytes of the file, or why there are none.
type Content = Result<Vec<u8>, String>;

pub struct RecordsWatcher {
    pub cluster: Cluster,
    pub disk: Arc<dyn Disk>,
    pub settings: Arc<SettingsSync>,
    /// Set at each reload.
    pub path: watch::Receiver<Option<PathBuf>>,
}

impl RecordsWatcher {
    pub async fn run(self) {
        let mut reloads = self.path.clone();
        loop {
            let path = reloads.borrow_and_update().clone();
            self.cluster.report_findings(findings::extra_records_failing::CODE, None);
            let watching = async {
                match &path {
                    Some(path) => self.watch(path).await,
                    None => std::future::pending().await,
                }
            };
            // A reload may have read an older content, so the file is judged anew.
            tokio::select! { biased;
                changed = reloads.changed() => if changed.is_err() { return },
                () = watching => {}
            }
        }
    }

    async fn watch(&self, path: &Path) {
        let (mut last, mut handled) = (None, false);
        loop {
            let content = self.read(path);
            // A writer may be halfway through, so a content counts when it is seen twice.
            if last.as_ref() != Some(&content) {
                (last, handled) = (Some(content), false);
            } else if !handled {
                self.take_over(path, &content).await;
                handled = true;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn read(&self, path: &Path) -> Content {
        let bytes = self.disk.read(path).map_err(|error| error.to_string());
        bytes.and_then(|bytes| bytes.ok_or_else(|| "no such file".to_owned()))
    }

    async fn take_over(&self, path: &Path, content: &Content) {
        let failure = match self.parse(path, content) {
            Ok(None) => None,
            Ok(Some(records)) => {
                self.settings.apply_records(records).await;
                None
            }
            Err(why) => Some(why),
        };
        let failure = failure.map(|why| format!("{why}; the cluster keeps its current records"));
        if let Some(why) = &failure {
            tracing::warn!(why, "cannot apply the extra records file");
        }
        self.cluster.report_findings(
            findings::extra_records_failing::CODE,
            failure.as_deref().map(findings::extra_records_failing),
        );
    }

    /// None: an empty file, and no records that it could be mistaken to remove.
    fn parse(&self, path: &Path, content: &Content) -> Result<Option<ExtraRecords>, String> {
        let (place, state) = (path.display().to_string(), self.cluster.latest());
        let bytes = content.as_ref().map_err(|why| format!("{place}: {why}"))?;
        let text = policy::saved_text::decode(bytes).map_err(|error| format!("{place}: {error}"))?;
        let settings = state.settings();
        let (records, warnings) =
            records::read_file(&text, &place, &settings.base_domain).map_err(|error| error.to_string())?;
        warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        // `program > file` empties it for as long as the program runs, and one that fails may print `null`.
        if records == ExtraRecords::default() && warnings.is_empty() && !text.contains('[') {
            return match settings.extra_records.is_empty() && settings.dns_aliases.is_empty() {
                true => Ok(None),
                false => Err(format!("{place} is empty; to remove all records, write [] to it")),
            };
        }
        Ok(Some(records))
    }
}
