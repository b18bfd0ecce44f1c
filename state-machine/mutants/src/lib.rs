//! Mutants: deliberate errors, one at a time, that the simulation must find (`cargo sim mutants`).
//!
//! They exist only in builds with the feature `enabled`. In all other builds [`is_active`] is the constant `false`, so
//! the compiler removes them. Each mutant is at the place where the real error would be.

/// All mutants, with a description.
pub const ALL: &[(&str, &str)] = &[
    ("sub-quorum-commit", "the leader counts a follower that did not answer"),
    ("ack-before-fsync", "entries are acknowledged before they are on disk"),
    ("vote-not-persisted", "a vote is answered and not written"),
    ("apply-index-outside-batch", "the applied index is written before the rows that belong to it"),
    ("purged-not-persisted", "the log is purged, but its new start is not stored"),
    ("read-without-quorum", "a leader answers reads without asking whether it still leads"),
    ("leader-restore", "a restarted leader continues in its old term"),
    ("answer-before-applied", "a member answers before it has applied what it answers"),
    ("retry-without-request-id", "a member forwards a request again with a new id"),
    ("snapshot-misses-a-table", "snapshots leave the pre-auth keys out"),
    ("snapshot-keeps-old-rows", "an installed snapshot leaves rows behind that it does not have"),
    ("rollback-not-noticed", "a member starts with an old copy of its folder"),
    ("wall-clock-on-members", "apply takes the time from its own member's clock"),
    ("node-id-reuse", "the id of a deleted node is given again"),
    ("key-used-twice", "apply does not check whether a one-time key was used"),
    ("token-used-twice", "apply does not check whether a join token was used"),
    ("hash-order", "an address is chosen in the order of a hash map"),
    ("address-given-twice", "the address of a living node is given again"),
    ("service-address-given-twice", "the address of a service is given again"),
    ("service-takes-node-address", "a service may choose the address of a node"),
    ("host-needs-no-approval", "every tagged node that offers a service is its host"),
    ("placement-not-updated", "viewers stay with a host that no longer serves"),
    ("late-goodbye", "the end of an old stream ends a newer one"),
    ("goodbye-lost", "the end of a stream is not reported"),
    ("delta-dropped", "a session skips the delta after a jump of its member"),
    ("connections-reused", "connections of clients get no GOAWAY, so they poll again on a dead one"),
    ("isolated-keeps-clients", "a member without a quorum keeps its clients"),
    ("authority-settles-early", "the old CA is removed before every member uses the new one"),
    ("backup-skips-an-entry", "a log segment is archived without its last entry"),
    ("policy-not-told", "maps are not updated when the policy changes"),
    ("no-second-attempt", "a member does not retry when the leader it asked has lost leadership"),
    ("sealing-key-too-early", "the sealing key is replaced before the secrets are encrypted with the new one"),
    ("sealing-key-in-memory", "a member reports that it has the next sealing key, but has not written it to disk"),
    ("fixed-timing", "the timing does not follow the network"),
    ("late-heartbeat-dropped", "the answer to a heartbeat is dropped after one heartbeat interval"),
    ("vote-dials-anew", "each vote opens a connection, within the election timeout"),
    ("append-deadline", "an append must be answered within the election timeout, whatever its size"),
    ("stall-reported-healthy", "the same, and entries that do not commit leave the status \"healthy\""),
    ("heartbeat-waits-for-disk", "a heartbeat is answered only when earlier entries are synced"),
    ("lone-leader-sends-heartbeats", "a leader without a quorum keeps its last follower from voting"),
    ("private-address-advertised", "a member behind NAT joins with the address of its interface"),
    ("relay-without-address", "a relay behind NAT is in the DERP map under the name that all members share"),
];

#[cfg(feature = "enabled")]
static ACTIVE: std::sync::OnceLock<&'static str> = std::sync::OnceLock::new();

/// Activates a mutant until the process ends. False if the name is unknown or another one is active.
#[cfg(feature = "enabled")]
pub fn activate(name: &str) -> bool {
    ALL.iter().find(|(known, _)| *known == name).is_some_and(|(known, _)| ACTIVE.set(known).is_ok())
}

/// Whether this mutant is active.
#[cfg(feature = "enabled")]
#[inline]
pub fn is_active(name: &str) -> bool {
    ACTIVE.get().is_some_and(|chosen| *chosen == name)
}

/// Whether this mutant is active: never, in this build.
#[cfg(not(feature = "enabled"))]
#[inline]
pub const fn is_active(_name: &str) -> bool {
    false
}

/// A number below `bound` that differs on every call, like the iteration order of hash maps.
pub fn hash_order(bound: u128) -> u128 {
    static MAPS: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(0);
    u128::from(MAPS.fetch_add(1, std::sync::atomic::Ordering::Relaxed)) % bound
}
