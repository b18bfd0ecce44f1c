use std::fmt;

use serde::{Deserialize, Serialize};

use super::time::Timestamp;

/// The last request to a client to update itself. Whether that has worked shows in the version that it reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientUpdate {
    pub requested_at: Timestamp,
    /// What the client ran at that time.
    pub from_version: String,
    /// Absent until the request has ended.
    pub answer: Option<UpdateAnswer>,
}

/// What a client says to the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UpdateAnswer {
    Started,
    /// With the client's reason.
    Refused(String),
    /// It may have started all the same.
    Silent,
}

/// The three numbers at the start of a version of Tailscale: `1.80.3-t0123abcde-g0123abcde`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientVersion([u32; 3]);

impl ClientVersion {
    pub fn parse(version: &str) -> Option<ClientVersion> {
        let short = version.split(['-', '+']).next()?;
        let mut parts = short.split('.').map(|part| part.parse().ok());
        let numbers = [parts.next()??, parts.next()??, parts.next().unwrap_or(Some(0))?];
        parts.next().is_none().then_some(ClientVersion(numbers))
    }

    /// Tailscale's unstable track has the odd minor versions.
    pub(crate) fn is_stable(self) -> bool {
        self.0[1].is_multiple_of(2)
    }
}

impl fmt::Display for ClientVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.0;
        write!(f, "{major}.{minor}.{patch}")
    }
}
