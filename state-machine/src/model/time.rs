//! Timestamps of the log.

use std::{fmt, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Milliseconds since 1970-01-01T00:00:00Z. `Display` writes RFC 3339.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
#[schemars(description = "Milliseconds since 1970.")]
pub struct Timestamp(pub u64);

/// 9999-12-30T22:00:00Z: the last time whose year has four digits in every time zone.
const TIMESTAMP_MAX: u64 = 253_402_207_200_000;

impl Timestamp {
    /// A stored time that is further ahead of the clocks was written by a wrong one.
    pub const FUTURE_LIMIT: Duration = Duration::from_secs(60);

    /// The time after a duration; at most the year 9999.
    pub fn after(self, span: Duration) -> Timestamp {
        Timestamp(self.0.saturating_add(u64::try_from(span.as_millis()).unwrap_or(u64::MAX)).min(TIMESTAMP_MAX))
    }

    /// The duration since an earlier time; zero if it is not earlier.
    pub fn since(self, earlier: Timestamp) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }

    /// Parses RFC 3339; `None` if it is invalid or before 1970.
    pub fn parse(text: &str) -> Option<Timestamp> {
        let moment: jiff::Timestamp = text.parse().ok()?;
        u64::try_from(moment.as_millisecond()).ok().map(Timestamp)
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let moment = jiff::Timestamp::from_millisecond(self.0.min(TIMESTAMP_MAX) as i64).expect("clamped into range");
        moment.fmt(f)
    }
}
