//! The `log:` section.

use tracing_subscriber::EnvFilter;

use super::document::Document;
use crate::observe::LogFormat;

/// How the server writes its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogOptions {
    /// `info`, or a filter as `RUST_LOG` takes it.
    pub level: String,
    pub format: LogFormat,
}

impl LogOptions {
    /// What tracing is told: a level, or a filter as it stands in the file (`info,openraft=debug`).
    pub fn filter(&self) -> String {
        match self.level.as_str() {
            level @ ("debug" | "trace") => format!("{level},openraft=info,h2=info,hyper=info"),
            filter => filter.to_owned(),
        }
    }
}

pub fn read(d: &mut Document) -> LogOptions {
    const KEY: &str = "log.level";
    let level = log_filter(&d.text(KEY).unwrap_or_default()).unwrap_or_else(|why| {
        d.odd(KEY, &format!("{why}; info is used"));
        "info".to_owned()
    });
    LogOptions { level, format: format(d) }
}

/// A level or a filter in tracing's words. Tracing takes any other word for the name of a module, and then logs nothing
/// else, not even errors.
pub fn log_filter(text: &str) -> Result<String, String> {
    let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
    let mut has_level = false;
    let mut directives = Vec::new();
    for part in parts {
        has_level |= level(part).is_some();
        directives.push(match part.rsplit_once('=') {
            Some((module, word)) => format!("{module}={}", level(word).unwrap_or(word)),
            None => level(part).unwrap_or(part).to_owned(),
        });
    }
    let filter = directives.join(",");
    let is_filter = (has_level || filter.contains(['=', ':'])) && EnvFilter::try_new(&filter).is_ok();
    match (is_filter, has_level) {
        (true, true) => Ok(filter),
        (true, false) => Ok(format!("warn,{filter}")),
        (false, _) => Err(format!(
            "{text:?} is neither a level (error, warn, info, debug, trace) nor a filter such as info,raft=debug"
        )),
    }
}

/// With Headscale's words and numbers (zerolog).
fn level(word: &str) -> Option<&'static str> {
    Some(match word.trim().to_lowercase().as_str() {
        "trace" | "-1" => "trace",
        "debug" | "0" => "debug",
        "info" | "information" | "notice" | "1" => "info",
        "warn" | "warning" | "2" => "warn",
        "error" | "err" | "critical" | "fatal" | "panic" | "3" | "4" | "5" => "error",
        "off" | "disabled" => "off",
        _ => return None,
    })
}

/// A format that does not exist has never stopped a start.
fn format(d: &mut Document) -> LogFormat {
    const KEY: &str = "log.format";
    const STYLE: &str = "log.json_style";
    let format = d.text(KEY).unwrap_or_default().to_lowercase();
    if !matches!(format.as_str(), "text" | "json") {
        d.odd(KEY, &format!("{format:?} is neither text nor json; the log is written as text"));
    }
    let json = match d.is_empty(STYLE) {
        // No earlier version has logged with such a file, so what reads the log was written for Headscale.
        true if d.has_old_timeout => d.noted(STYLE, LogFormat::HeadscaleJson),
        true => {
            if d.names_database && format == "json" {
                let why = "log levels are written in uppercase; set log.json_style: headscale for Headscale's \
                           lowercase levels, or log.json_style: hsraft to silence this warning";
                d.odd(KEY, why);
            }
            d.noted(STYLE, LogFormat::Json)
        }
        false => {
            let style = d.choice(STYLE, [LogFormat::Json, LogFormat::HeadscaleJson]);
            d.noted(STYLE, style)
        }
    };
    if d.noted(KEY, format == "json") { json } else { LogFormat::Text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_spelling_of_a_level_silences_errors() {
        for (text, filter) in [
            ("WARNING", Some("warn")),
            ("fatal", Some("error")),
            ("0", Some("debug")),
            ("Warning, raft=Debug", Some("warn,raft=debug")),
            ("node::control=debug", Some("warn,node::control=debug")),
            ("verbose", None),
            ("raft=loud", None),
            ("", None),
        ] {
            assert_eq!(log_filter(text).ok().as_deref(), filter, "{text}");
        }
    }
}
