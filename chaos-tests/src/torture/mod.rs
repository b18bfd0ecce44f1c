//! Torture tests: real members, real faults, and a report of what they cost.
//!
//! | module | holds |
//! |---|---|
//! | [`process_cluster`] | members as children of this process |
//! | [`cluster_network`] | the members' addresses |
//! | [`canaries`] | test clients that write, read and register all the time; their engine is the crate `resilience` |
//! | [`emulated_clients`] | devices with a stream and the timers of the real client |
//! | [`consistency`] | what every member holds afterwards, against what was answered |
//! | [`kills`] | rounds of kill, freeze, and all at once, in an order a seed decides |
//! | [`failpoints`] | members stopped at every named point of the code, one after the other |
//! | [`corruption`] | damaged, emptied and rolled back folders |
//! | [`goals`] | the recovery objectives that no drill measures |
//! | [`report`] | measurements, goals, verdicts |
//!
//! A run in which too little was written proves nothing: it is VOID and fails. What is not possible on a machine is
//! skipped with its reason.

pub mod canaries;
pub mod cluster_network;
pub mod consistency;
pub mod corruption;
pub mod emulated_clients;
pub mod failpoints;
pub mod goals;
pub mod kills;
pub mod process_cluster;
pub mod report;

/// SplitMix64: the same order of faults for the same seed.
pub struct SplitMix64(pub u64);

impl SplitMix64 {
    /// A number below `bound`.
    pub fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ (z >> 31)) % bound as u64) as usize
    }

    /// The same things in another order.
    pub fn shuffled<T>(&mut self, mut things: Vec<T>) -> Vec<T> {
        for last in (1..things.len()).rev() {
            things.swap(last, self.below(last + 1));
        }
        things
    }
}
