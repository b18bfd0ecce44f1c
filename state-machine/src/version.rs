//! Versions of the objects that are replaced as a whole, so that a write can depend on what its author has read.

use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{Command, ObjectKind, Refusal, State, codec};

/// A hash of the fields that a write replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Version(pub u64);

impl Version {
    /// Of an object that does not exist.
    pub const ABSENT: Version = Version(0);

    pub(crate) fn of(value: &impl Serialize) -> Version {
        let hash = Sha256::digest(codec::encode(value));
        Version(u64::from_be_bytes(*hash.first_chunk().expect("32 bytes have a first 8")))
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl State {
    pub fn service_version(&self, name: &str) -> Version {
        self.service(name).map_or(Version::ABSENT, |service| Version::of(&service.spec()))
    }

    pub fn api_key_version(&self, prefix: &str) -> Version {
        let key = self.api_key_by_prefix(prefix);
        key.map_or(Version::ABSENT, |key| Version::of(&(&key.scopes, &key.tags, &key.description, &key.federation)))
    }

    /// Refuses a command whose object no longer has this version, or has no versions.
    pub fn check_version(&self, command: &Command, seen: Version) -> Result<(), Refusal> {
        let (what, current) = match command {
            Command::PutService { service, .. } => (ObjectKind::Service, Some(self.service_version(&service.name))),
            Command::UpdateApiKey { prefix, .. } => (ObjectKind::ApiKey, Some(self.api_key_version(prefix))),
            _ => (ObjectKind::Name, None),
        };
        if current == Some(seen) { Ok(()) } else { Err(Refusal::Changed { what }) }
    }
}
