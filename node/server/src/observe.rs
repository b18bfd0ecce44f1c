//! Logs and metrics of a member, and whether it is well.

pub(crate) mod activity_log;
mod log_lines;
pub(crate) mod metrics;

use std::io::IsTerminal;

use tracing_subscriber::{EnvFilter, layer::SubscriberExt, reload, util::SubscriberInitExt};

use crate::process::journal::{self, JournalWriter};
pub use log_lines::LogFormat;
use log_lines::LogLines;
pub use metrics::{Metrics, Register, render};

/// Changes what the log tells while it runs. Cheap to clone.
#[derive(Clone)]
pub struct LogFilter(Option<reload::Handle<EnvFilter, tracing_subscriber::Registry>>);

impl LogFilter {
    /// Replaces the filter. On an error the old one stays.
    pub fn set(&self, filter: &str) -> Result<(), String> {
        let filter = EnvFilter::try_new(with_quiet_engine(filter)).map_err(|error| error.to_string())?;
        match &self.0 {
            Some(handle) => handle.reload(filter).map_err(|error| error.to_string()),
            None => Err("logging was initialized elsewhere".to_owned()),
        }
    }
}

/// Starts writing the log to standard error. `filter` is a level or a filter as `RUST_LOG` takes it; a second call does
/// nothing.
pub fn start_logging(filter: &str, format: LogFormat) -> LogFilter {
    // Where a line comes from matters to those who ask for details.
    let detailed = ["debug", "trace"].iter().any(|level| filter.contains(level));
    let filter =
        EnvFilter::try_new(with_quiet_engine(filter)).unwrap_or_else(|_| EnvFilter::new(with_quiet_engine("info")));
    let (filter, handle) = reload::Layer::new(filter);
    let registry = tracing_subscriber::registry().with(filter);
    let layer = tracing_subscriber::fmt::layer();
    let json = format != LogFormat::Text;
    let started = match (journal::is_listening(), json) {
        (true, true) => registry.with(layer.json().with_writer(LogLines(format, JournalWriter))).try_init(),
        (true, false) => {
            let layer = layer.without_time().with_level(false).with_target(detailed).with_ansi(false);
            registry.with(layer.with_writer(LogLines(format, JournalWriter))).try_init()
        }
        (false, true) => registry.with(layer.json().with_writer(LogLines(format, std::io::stderr))).try_init(),
        (false, false) => {
            let layer = layer.with_ansi(std::io::stderr().is_terminal());
            registry.with(layer.with_writer(LogLines(format, std::io::stderr))).try_init()
        }
    };
    if json && started.is_ok() {
        journal::write_lines_as_events();
    }
    if json || journal::is_listening() {
        journal::log_panics();
    }
    match started {
        Ok(()) => LogFilter(Some(handle)),
        Err(_) => {
            tracing::debug!("logging is already initialized");
            LogFilter(None)
        }
    }
}

/// The engine tells at `info` what it does with every message, and at `warn` each heartbeat a silent member did not
/// answer, which we tell once (leader/member_loss.rs). Who wants that names it in the filter.
fn with_quiet_engine(filter: &str) -> String {
    // That it stopped is no error of whoever appends to it; why it did is told elsewhere.
    const QUIET: &str = ",openraft=error,openraft::raft::stream_append=off";
    let quiet = if filter.contains("openraft") { "" } else { QUIET };
    // The S3 client logs each retry; the backup agent reports the failure once an hour.
    let bucket = if filter.contains("object_store") { "" } else { ",object_store=error" };
    format!("{filter}{quiet}{bucket}")
}
