use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{ApiKeyId, NodeId, PreAuthKeyId};

/// An entry of the audit log: who changed what, before, after, from where, and at which position of the log.
///
/// The text is one line of JSON that never changes, so that its hash can be checked with any tool:
/// `sha256(hash of the row before, as 64 hexadecimal digits, then the text)`. The first row follows 64 zeros.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRow {
    /// Starts at 1. A restore skips numbers, and old entries are discarded.
    pub number: u64,
    pub text: Arc<str>,
    pub hash: [u8; 32],
    /// The hash of the entry before it, once that has been discarded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<[u8; 32]>,
    /// Written by a node or a job; such entries are discarded first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub routine: bool,
    /// The node or credential that caused a routine entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<AuditSource>,
}

/// Who can cause any number of audit entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AuditSource {
    Node(NodeId),
    PreAuthKey(PreAuthKeyId),
    ApiKey(ApiKeyId),
}

impl AuditRow {
    /// When it was written. Only numbers precede that field.
    pub fn at(&self) -> Option<super::Timestamp> {
        super::Timestamp::parse(self.text.split_once("\"at\":\"")?.1.split_once('"')?.0)
    }

    /// The hash of a row with this text that follows a row with that hash.
    pub fn chain(before: &[u8; 32], text: &str) -> [u8; 32] {
        let mut digits = [0u8; 64];
        for (pair, byte) in digits.chunks_exact_mut(2).zip(before) {
            pair[0] = b"0123456789abcdef"[usize::from(byte >> 4)];
            pair[1] = b"0123456789abcdef"[usize::from(byte & 15)];
        }
        Sha256::new().chain_update(digits).chain_update(text).finalize().into()
    }
}
