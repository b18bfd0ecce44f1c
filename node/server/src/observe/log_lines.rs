//! The last step of a log event: it becomes exactly one line, in the chosen format.

use std::{
    borrow::Cow,
    io::{self, Write},
};

use serde_json::Value;
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

/// The journal begins a new entry after 48 KiB of a line (journald.conf(5), `LineMax`).
const TEXT_BYTES_MAX: usize = 32 << 10;

/// The format of the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogFormat {
    #[default]
    Text,
    /// `timestamp`, `level` in upper case, `fields` and `target`.
    Json,
    /// For what reads Headscale's log: `level` in lower case, and its `time` and `message` beside the fields of `Json`.
    HeadscaleJson,
}

/// Makes writers that take whole events, as tracing's formatter writes them.
pub(super) struct LogLines<W>(pub LogFormat, pub W);

impl<'a, W: MakeWriter<'a>> MakeWriter<'a> for LogLines<W> {
    type Writer = LogLines<W::Writer>;

    fn make_writer(&'a self) -> Self::Writer {
        LogLines(self.0, self.1.make_writer())
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> Self::Writer {
        LogLines(self.0, self.1.make_writer_for(event))
    }
}

impl<W: Write> Write for LogLines<W> {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event);
        let line: Cow<'_, str> = match self.0 {
            LogFormat::Text => one_line(&text).into(),
            LogFormat::Json => text,
            LogFormat::HeadscaleJson => as_headscale(&text).map_or(text, Cow::Owned),
        };
        self.1.write_all(line.as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.1.flush()
    }
}

/// Text of a client inside a message must not begin a line: fail2ban would take it for ours.
fn one_line(event: &str) -> String {
    let event = event.strip_suffix('\n').unwrap_or(event);
    let mut line = String::with_capacity(event.len() + 1);
    for c in event.chars() {
        match c {
            _ if line.len() >= TEXT_BYTES_MAX => {
                line.push('…');
                break;
            }
            '\n' | '\r' | '\0' => line.extend(c.escape_debug()),
            c => line.push(c),
        }
    }
    line + "\n"
}

/// Edits the text, because parsing and writing it again would change the order of the fields.
fn as_headscale(event: &str) -> Option<String> {
    let parsed: Value = serde_json::from_str(event).ok()?;
    let level = parsed["level"].as_str()?.parse::<Level>().ok()?.as_str();
    let time = chrono::DateTime::parse_from_rfc3339(parsed["timestamp"].as_str()?).ok()?.timestamp();
    let message = Value::from(parsed["fields"]["message"].as_str().unwrap_or_default());
    let field = |level: &str| format!("\"level\":\"{level}\"");
    let start = event.trim_end().strip_suffix('}')?.replacen(&field(level), &field(&level.to_lowercase()), 1);
    Some(format!("{start},\"time\":{time},\"message\":{message}}}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(format: LogFormat, event: &str) -> String {
        let mut lines = LogLines(format, Vec::new());
        lines.write_all(event.as_bytes()).unwrap();
        String::from_utf8(lines.1).unwrap()
    }

    #[test]
    fn an_event_is_one_line_of_text() {
        assert_eq!(written(LogFormat::Text, "node a\nAPI key\r\0 left\n"), "node a\\nAPI key\\r\\0 left\n");
        let long = written(LogFormat::Text, &"é".repeat(TEXT_BYTES_MAX));
        assert!(long.len() < TEXT_BYTES_MAX + 8 && long.ends_with("é…\n"));
    }

    #[test]
    fn headscale_style_adds_to_the_same_fields() {
        let event = |level: &str, more: &str| {
            format!(
                r#"{{"timestamp":"2026-01-01T00:00:07.250000Z","level":"{level}","fields":{{"message":"a \"b\"","level":"ERROR"}},"target":"node"{more}}}"#
            ) + "\n"
        };
        assert_eq!(written(LogFormat::Json, &event("ERROR", "")), event("ERROR", ""));
        assert_eq!(
            written(LogFormat::HeadscaleJson, &event("ERROR", "")),
            event("error", r#","time":1767225607,"message":"a \"b\"""#)
        );
    }
}
