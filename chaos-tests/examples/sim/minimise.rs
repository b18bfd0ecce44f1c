//! Removes faults from a schedule while the same invariant stays broken (Zeller's ddmin, over the numbers of faults).

use anyhow::{Result, bail};
use chaos_tests::sim::{SimulationPlan, SimulationReport};

use crate::{
    RunOptions,
    many::{SeedResult, run_in_child},
};

/// Prints the shortest schedule found; returns whether the seed keeps every invariant.
pub async fn minimise(run: &RunOptions, seed: u64) -> Result<bool> {
    let Some((verdict, law)) = broken(run, seed).await? else {
        println!("seed {seed} breaks no invariant; there is nothing to shorten");
        return Ok(true);
    };
    let mut kept: Vec<usize> = verdict.strikes.clone();
    println!("seed {seed} breaks \"{law}\" after {} faults", kept.len());
    let still_broken = async |strikes: &[usize]| -> Result<bool> {
        let shorter = RunOptions { only: Some(list(strikes)), ..run.clone() };
        Ok(broken(&shorter, seed).await?.is_some_and(|(_, other)| other == law))
    };
    if !still_broken(&kept).await? {
        bail!("the same faults alone do not reproduce the failure; the run cannot be shortened");
    }
    let mut pieces = 2;
    while !kept.is_empty() {
        let size = kept.len().div_ceil(pieces.min(kept.len()));
        let mut shorter = None;
        for begin in (0..kept.len()).step_by(size) {
            let rest: Vec<usize> = kept[..begin].iter().chain(kept.iter().skip(begin + size)).copied().collect();
            if still_broken(&rest).await? {
                shorter = Some(rest);
                break;
            }
        }
        match shorter {
            Some(rest) => {
                println!("  {} faults suffice: {}", rest.len(), list(&rest));
                kept = rest;
                pieces = 2.max(pieces - 1);
            }
            None if size == 1 => break,
            None => pieces *= 2,
        }
    }
    let shortest = RunOptions { only: Some(list(&kept)), ..run.clone() };
    println!("{} of {} faults break \"{law}\"", kept.len(), verdict.strikes.len());
    println!("  reproduce: {}", shortest.command_line(seed));
    println!("  for chaos-tests/src/sim/scripts.rs:\n{}", as_script(&shortest.plan(seed, false)?));
    Ok(false)
}

/// In Rust. The seed repeats its run only at this commit; a script provokes the same situation later.
fn as_script(plan: &SimulationPlan) -> String {
    let faults = plan.faults();
    let mut text = format!(
        "Script {{ members: {}, wide_area: {:?}, backups: {}, restarts: {}, ..Script::new(\"NAME\", SeedClass::{:?}, {}) }}",
        plan.founders(),
        plan.wide_area(),
        plan.backups(),
        plan.restarts(),
        plan.class,
        faults.iter().map(|fault| fault.at).fold(plan.fault_phase(), Ord::max).as_millis(),
    );
    for fault in faults {
        text += &format!("\n    .once({}, FaultTarget::{:?}, {:?})", fault.at.as_millis(), fault.whom, fault.fault);
    }
    for (at, task) in plan.maintenance() {
        text += &format!("\n    .maintain({}, MaintenanceTask::{task:?})", at.as_millis());
    }
    // `Debug` writes a duration as `1.5s` or `250ms`.
    let pieces = text.split_inclusive([' ', ',', '(', ')']).map(|piece| {
        let (word, end) = piece.split_at(piece.trim_end_matches([' ', ',', '(', ')']).len());
        let millis = [("ms", 1.0), ("µs", 1e-3), ("ns", 1e-6), ("s", 1e3)]
            .into_iter()
            .find_map(|(unit, factor)| Some(word.strip_suffix(unit)?.parse::<f64>().ok()? * factor));
        millis.map_or_else(|| piece.to_owned(), |millis| format!("ms({millis:.0}){end}"))
    });
    String::from_iter(pieces) + ","
}

/// The invariant a seed breaks: the part of the message before the first colon.
async fn broken(run: &RunOptions, seed: u64) -> Result<Option<(Box<SimulationReport>, String)>> {
    Ok(match run_in_child(run, seed).await? {
        SeedResult::Broken(verdict, what) => Some((verdict, law_of(&what))),
        SeedResult::Passed(_) | SeedResult::Void(..) => None,
        SeedResult::Died(why) => bail!("{why}"),
    })
}

pub fn law_of(what: &str) -> String {
    what.split(':').next().unwrap_or(what).to_string()
}

fn list(strikes: &[usize]) -> String {
    match strikes {
        [] => "none".into(),
        strikes => strikes.iter().map(usize::to_string).collect::<Vec<_>>().join(","),
    }
}
