//! What a batch of seeds has exercised.

use std::collections::{BTreeMap, BTreeSet};

/// What not every seed does, but ten together.
const EXPECTED_OF_TEN_SEEDS: [&str; 10] = [
    "change with a key",
    "request with a revoked key",
    "offboard user",
    "link user",
    "merge users",
    "approve routes",
    "route in a map",
    "join relay host",
    "delete relay host",
    "relay host in a map",
];

/// Sums of [`chaos_tests::sim::SimulationReport::coverage`].
#[derive(Default)]
pub struct Coverage(BTreeMap<String, u64>);

impl Coverage {
    pub fn add(&mut self, of_seed: &BTreeMap<String, u64>) {
        of_seed.iter().for_each(|(cell, count)| *self.0.entry(cell.clone()).or_default() += count);
    }

    pub fn missing_in_ten_seeds(&self) -> Vec<&'static str> {
        EXPECTED_OF_TEN_SEEDS.into_iter().filter(|what| !self.0.contains_key(&format!("upkeep / {what}"))).collect()
    }

    pub fn print(&self) {
        let cells = self.0.iter().filter_map(|(cell, count)| Some((cell.split_once(" / ")?, *count)));
        // What operators do belongs to no phase.
        let (work, cells): (BTreeMap<_, _>, BTreeMap<_, _>) = cells.partition(|((fault, _), _)| *fault == "upkeep");
        let phases = BTreeSet::from_iter(cells.keys().map(|(_, phase)| *phase));
        println!("\nFaults by the state of the cluster when they were injected:\n");
        println!("| fault | {} |", Vec::from_iter(phases.iter().copied()).join(" | "));
        println!("|---|{}", "---|".repeat(phases.len()));
        for fault in BTreeSet::from_iter(cells.keys().map(|(fault, _)| *fault)) {
            let row = phases.iter().map(|phase| cells.get(&(fault, *phase)).copied().unwrap_or(0).to_string());
            println!("| {fault} | {} |", Vec::from_iter(row).join(" | "));
        }
        let done = work.iter().map(|((_, what), count)| format!("{what} {count}"));
        println!("\nMaintenance and features: {}.\n", Vec::from_iter(done).join(", "));
    }
}
