//! The keys of health probes. A bad value only warns: files with one have always started.

use std::time::Duration;

use super::{document::Document, keys, values::parse_duration};
use crate::options::RouterProbes;

const SHORTEST: Duration = Duration::from_secs(1);
const LONGEST: Duration = Duration::from_secs(24 * 3600);

pub fn router_probes(d: &mut Document) -> RouterProbes {
    let timeout = span(d, "node.routes.ha.probe_timeout", false);
    RouterProbes { interval: interval(d, "node.routes.ha.probe_interval"), timeout }
}

/// Zero turns the probes off.
pub fn interval(d: &mut Document, key: &str) -> Duration {
    span(d, key, true)
}

fn span(d: &mut Document, key: &str, may_be_zero: bool) -> Duration {
    let text = d.text(key).unwrap_or_default();
    let is_valid = |span: &Duration| (SHORTEST..=LONGEST).contains(span) || (may_be_zero && span.is_zero());
    let span = parse_duration(&text).filter(is_valid).unwrap_or_else(|| {
        let default = keys::key(key).default;
        d.odd(key, &format!("{text:?} is not a duration between 1s and 24h; {default} is used"));
        parse_duration(default).unwrap_or_default()
    });
    d.noted(key, span)
}
