//! The deliberate errors in the production code (`mutants::is_active`), and the script that finds each.

pub struct Mutant {
    pub name: &'static str,
    /// A name from [`super::scripts::all`].
    pub script: &'static str,
    pub error: &'static str,
}

const fn mutant(name: &'static str, script: &'static str, error: &'static str) -> Mutant {
    Mutant { name, script, error }
}

#[rustfmt::skip]
pub const ALL: &[Mutant] = &[
    mutant("sub-quorum-commit", "leader-isolated", "the leader counts a follower that did not answer"),
    mutant("ack-before-fsync", "leader-loses-unsynced-entries", "entries are acknowledged before they are on disk"),
    mutant("vote-not-persisted", "leader-loses-unsynced-entries", "a vote is answered and not written"),
    mutant("apply-index-outside-batch", "leader-killed", "the applied index is written before the rows that belong to it"),
    mutant("purged-not-persisted", "leader-killed", "the log is purged, but its new start is not stored"),
    mutant("read-without-quorum", "leader-isolated", "a leader answers reads without asking whether it still leads"),
    mutant("leader-restore", "leader-loses-unsynced-entries", "a restarted leader continues in its old term"),
    mutant("answer-before-applied", "no-faults", "a member answers before it has applied what it answers"),
    mutant("retry-without-request-id", "leader-killed", "a member forwards a request again with a new id"),
    mutant("snapshot-misses-a-table", "power-loss-after-snapshot", "snapshots leave the pre-auth keys out"),
    mutant("snapshot-keeps-old-rows", "power-loss-after-snapshot", "an installed snapshot leaves rows behind that it does not have"),
    mutant("rollback-not-noticed", "old-disk", "a member starts with an old copy of its folder"),
    mutant("wall-clock-on-members", "no-faults", "apply takes the time from its own member's clock"),
    mutant("node-id-reuse", "no-faults", "the id of a deleted node is given again"),
    mutant("key-used-twice", "no-faults", "apply does not check whether a one-time key was used"),
    mutant("token-used-twice", "members-join-and-leave", "apply does not check whether a join token was used"),
    mutant("hash-order", "no-faults", "an address is chosen in the order of a hash map"),
    mutant("address-given-twice", "no-faults", "the address of a living node is given again"),
    mutant("service-address-given-twice", "no-faults", "the address of a service is given again"),
    mutant("service-takes-node-address", "no-faults", "a service may choose the address of a node"),
    mutant("host-needs-no-approval", "no-faults", "every tagged node that offers a service is its host"),
    mutant("placement-not-updated", "no-faults", "viewers stay with a host that no longer serves"),
    mutant("late-goodbye", "device-loses-power", "the end of an old stream ends a newer one"),
    mutant("goodbye-lost", "no-faults", "the end of a stream is not reported"),
    mutant("delta-dropped", "clients-member-lags", "a session skips the delta after a jump of its member"),
    mutant("connections-reused", "host-vanishes", "connections of clients get no GOAWAY, so they poll again on a dead one"),
    mutant("isolated-keeps-clients", "member-isolated", "a member without a quorum keeps its clients"),
    mutant("authority-settles-early", "ca-rotation-with-member-down", "the old CA is removed before every member uses the new one"),
    mutant("backup-skips-an-entry", "backups", "a log segment is archived without its last entry"),
    mutant("policy-not-told", "no-faults", "maps are not updated when the policy changes"),
    mutant("no-second-attempt", "rolling-restart", "a member does not retry when the leader it asked has lost leadership"),
    mutant("sealing-key-too-early", "kill-during-key-rotation", "the sealing key is replaced before the secrets are encrypted with the new one"),
    mutant("sealing-key-in-memory", "kill-during-key-rotation", "a member reports that it has the next sealing key, but has not written it to disk"),
    mutant("fixed-timing", "election-after-round-trip-grew", "the timing does not follow the network"),
    mutant("late-heartbeat-dropped", "long-transfer-far-away", "the answer to a heartbeat is dropped after one heartbeat interval"),
    mutant("vote-dials-anew", "far-leader-killed", "each vote opens a connection, within the election timeout"),
    mutant("append-deadline", "large-write-on-slow-uplink", "an append must be answered within the election timeout, whatever its size"),
    mutant("stall-reported-healthy", "large-write-on-slow-uplink", "entries that do not commit leave the status \"healthy\""),
    mutant("heartbeat-waits-for-disk", "followers-have-slow-disks", "a heartbeat is answered only when earlier entries are synced"),
    mutant("lone-leader-sends-heartbeats", "partial-partition-without-successor", "a leader without a quorum keeps its last follower from voting"),
    mutant("private-address-advertised", "member-isolated", "a member behind NAT joins with the address of its interface"),
    mutant("relay-without-address", "member-isolated", "a relay behind NAT is in the DERP map under the name that all members share"),
    mutant("newer-ca-not-noticed", "removed-while-isolated-before-ca-rotation", "a member that missed a CA rotation waits for ever"),
    mutant("host-clock-trusted", "wrong-clock", "a member uses its host's clock, whatever the others say"),
    mutant("future-certificate-kept", "all-clocks-ahead", "a certificate that is not valid yet is not renewed"),
    mutant("retention-by-age", "long-pause", "backups are deleted by their age, however few remain"),
    mutant("stale-member-serves", "disk-fails", "a member that applies no entries keeps its clients"),
    mutant("tolerance-counts-heartbeats", "disk-fails", "every voter that answers heartbeats counts toward the tolerance"),
    mutant("unusable-leader-stays", "peer-port-closed", "a leader to which nobody can connect keeps leading"),
    mutant("client-port-not-probed", "client-port-closed", "members do not probe each other's client port"),
    mutant("only-advertised-address", "addresses-change", "a member is dialed only at the address in the state"),
    mutant("copy-checked-only-at-start", "copies", "a copy that reaches nobody at its start takes part"),
    mutant("second-process-accepted", "copies", "a second process of a running member is accepted"),
];
