//! What the cluster promises: the goals of the runbook `drills`, in milliseconds.

use crate::Limits;

/// The leader's process is killed: writes are back.
pub const R1: Limits = Limits::all("R1", 600, 1_000, 2_000);
/// A follower's process is killed: writes through the others are slower by this.
pub const R2: Limits = Limits::p99("R2", 50);
/// A device registers while one address of the server's name is dead.
pub const R3: Limits = Limits::typical("R3", 1_500, 3_000);
/// A process is killed: its clients have a map from another member.
pub const R4: Limits = Limits::typical("R4", 3_000, 10_000);
/// A host vanishes: its clients have a map elsewhere, which their own watchdog decides.
pub const R5: Limits = Limits::max("R5", 125_000);
/// A host vanishes: the other clients have a map without its relay.
pub const R5_RELAY: Limits = Limits::max("R5", 10_000);
/// The leader is restarted as planned: writes pause.
pub const R6: Limits = Limits::p99("R6", 250);
/// The leader is restarted as planned: its clients have moved.
pub const R6_CLIENTS: Limits = Limits::max("R6", 10_000);
/// The leader is cut off from the others: writes are back.
pub const R7: Limits = Limits::p99("R7", 2_000);
/// It refuses writes 0.6 s after its lease, which lasts 0.3 s since a majority last answered.
pub const R7_REFUSAL: Limits = Limits::max("R7", 900);
/// A member's database is damaged: it stops after its start.
pub const R8_QUARANTINE: Limits = Limits::max("R8", 1_000);
/// It is replaced by a voter.
pub const R8: Limits = Limits::max("R8", 120_000);
/// All processes are killed: from the last start to the first write.
pub const R9: Limits = Limits::max("R9", 15_000);
/// The quorum is lost: time of the recovery commands.
pub const R10_TOOLS: Limits = Limits::max("R10", 30_000);
/// The quorum is lost: until writes are accepted.
pub const R10: Limits = Limits::max("R10", 300_000);
/// All members are lost: until the cluster serves again from the backup.
pub const R11: Limits = Limits::max("R11", 300_000);
/// All members are lost: age of the oldest acknowledged write that is missing.
pub const R11_LOSS: Limits = Limits::max("R11", 15_000);
/// A wrong policy or a mass deletion is taken back.
pub const R12: Limits = Limits::max("R12", 120_000);
/// A member is cut off from the others: its clients have a map from another member.
pub const R13: Limits = Limits::max("R13", 15_000);
/// A disk is full: writes are back.
pub const FULL_DISK: Limits = Limits::max("drill goal", 5_000);
