//! The log as systemd's journal wants it: a priority before each line, so that `journalctl -p warning` finds it
//! (sd-daemon(3)). The journal knows the time itself.

use std::{
    fs::File,
    io::{self, Write},
    os::{fd::AsFd, unix::fs::MetadataExt},
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

/// Whether standard error leads to the journal. systemd says which file that is (systemd.exec(5), `JOURNAL_STREAM`), and a
/// process whose errors were sent elsewhere has inherited what it says.
pub fn is_listening() -> bool {
    static LISTENS: OnceLock<bool> = OnceLock::new();
    *LISTENS.get_or_init(|| {
        let Ok(stream) = std::env::var("JOURNAL_STREAM") else { return false };
        let errors = io::stderr().as_fd().try_clone_to_owned().and_then(|errors| File::from(errors).metadata());
        errors.is_ok_and(|facts| stream == format!("{}:{}", facts.dev(), facts.ino()))
    })
}

static AS_EVENTS: AtomicBool = AtomicBool::new(false);

/// From now on [`write_line`] goes through the log: in a JSON log, one line of plain text stops `jq`.
pub(crate) fn write_lines_as_events() {
    AS_EVENTS.store(true, Ordering::Relaxed);
}

/// Writes a line beside the log, with a priority if standard error is the journal.
pub fn write_line(level: Level, text: &str) {
    // The last words of a process are written whatever the filter says.
    if AS_EVENTS.load(Ordering::Relaxed) && tracing::enabled!(Level::ERROR) {
        return match level {
            Level::ERROR => tracing::error!("{text}"),
            Level::WARN => tracing::warn!("{text}"),
            _ => tracing::info!("{text}"),
        };
    }
    let text = format!("{text}\n");
    let message = match is_listening() {
        true => PriorityWriter(priority(level)).write_all(text.as_bytes()),
        false => io::stderr().write_all(text.as_bytes()),
    };
    // Standard error may be closed; there is nowhere to report that.
    let _ = message;
}

/// Logs panics as errors, all lines of them.
pub fn log_panics() {
    std::panic::set_hook(Box::new(|panic| {
        let trace = std::backtrace::Backtrace::capture();
        let thread = std::thread::current().name().unwrap_or("unnamed").to_owned();
        let trace = match trace.status() {
            std::backtrace::BacktraceStatus::Captured => format!("\n{trace}"),
            _ => String::new(),
        };
        write_line(Level::ERROR, &format!("thread {thread} {panic}{trace}"));
    }));
}

/// Standard error with priorities.
#[derive(Clone, Copy)]
pub struct JournalWriter;

impl<'a> MakeWriter<'a> for JournalWriter {
    type Writer = PriorityWriter;

    fn make_writer(&'a self) -> PriorityWriter {
        PriorityWriter(priority(Level::INFO))
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> PriorityWriter {
        PriorityWriter(priority(*event.level()))
    }
}

/// syslog(3).
fn priority(level: Level) -> u8 {
    match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        Level::DEBUG | Level::TRACE => 7,
    }
}

/// Writes whole events, each line of them with its priority.
pub struct PriorityWriter(u8);

impl Write for PriorityWriter {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        io::stderr().write_all(&marked(self.0, event))?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

/// The journal takes each line for an entry of its own.
fn marked(priority: u8, event: &[u8]) -> Vec<u8> {
    let mut marked = Vec::with_capacity(event.len() + 8);
    for line in event.split_inclusive(|byte| *byte == b'\n') {
        marked.extend_from_slice(format!("<{priority}>").as_bytes());
        marked.extend_from_slice(line);
    }
    marked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_of_a_text_has_the_priority() {
        assert_eq!(marked(priority(Level::WARN), b"one\n<2>two\n"), b"<4>one\n<4><2>two\n");
        assert_eq!(marked(priority(Level::ERROR), b"no end"), b"<3>no end");
    }
}
