//! DNS for certificate authorities that validate the names of nodes (RFC 8555, section 8.4).
//!
//! The TXT records are rows of the state ([`state_machine::TextRecord`]). Either every member serves them (`zone.rs`:
//! the answers, `serve.rs`: the sockets), or the leader sends them to an external DNS server (`update.rs`;
//! `propagation.rs`: until its secondaries have them; `certificates/text_records.rs`: when).

pub mod propagation;
pub mod serve;
pub mod update;
pub mod zone;

use std::panic::{AssertUnwindSafe, catch_unwind};

/// Untrusted messages are parsed by a library. If it panics, the message counts as malformed; otherwise the panic would
/// end the member.
fn catch_panic<T>(read: impl FnOnce() -> T) -> Option<T> {
    // What it was given is not used again.
    let read = catch_unwind(AssertUnwindSafe(read));
    if read.is_err() {
        tracing::error!("a DNS message was dropped after a panic, which is a bug; please report it");
    }
    read.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_over_a_message_is_the_end_of_that_message_only() {
        assert_eq!(catch_panic(|| 7), Some(7));
        assert_eq!(catch_panic(|| -> u8 { panic!("a fault of a library") }), None);
    }
}
