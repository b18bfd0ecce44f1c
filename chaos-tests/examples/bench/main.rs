//! Benchmarks with real members. They need the `hsraft` program: the development build, or the one that HSRAFT_BIN names.
//!
//! `make bench` runs `compare`, which runs the others. Method and figures: `docs/reference/performance.md`.

mod abuse;
mod access;
mod ageing;
mod background;
mod compare;
mod failures;
mod handover;
mod load;
mod nodes;
mod placement;
mod relay;
mod shape;
mod table;
mod tls;
mod uplink;
mod usage;

use anyhow::Result;
use clap::{Parser, Subcommand};
use table::ResultTable;

/// Measures hsraft on this machine.
#[derive(Parser)]
struct Arguments {
    /// Prints the results as JSON.
    #[arg(long)]
    json: bool,
    #[command(subcommand)]
    what: Benchmark,
}

#[derive(Subcommand)]
enum Benchmark {
    /// Runs benchmarks with this and another program, and fails if this one is worse.
    Compare(compare::Arguments),
    /// What three members without clients use: memory, CPU time and bytes.
    Idle,
    /// What three members send to their clients: at rest, for each change, and in a month.
    Traffic(uplink::TrafficArguments),
    /// A member dies: how soon its clients have a map again over limited uplinks, and what others notice.
    Failover(uplink::FailoverArguments),
    /// All clients connect over limited uplinks, without and with learners.
    Capacity(uplink::CapacityArguments),
    /// What connected clients cost on one core: storms, changes, rest, memory.
    Load(load::Arguments),
    /// What packets and connections cost the relay on one core. Beside derper, if DERPER names it.
    Relay(relay::Arguments),
    /// Access reviews and policy impact with 1,000 rules, and what they do to writes and maps.
    Access(access::Arguments),
    /// What writers and clients notice when members are stopped, drained, or hand their lead over.
    Handover(handover::Arguments),
    /// Memory, backup size and audit log after a year of CI jobs and DNS edits. Needs libfaketime.
    Ageing(ageing::Arguments),
    /// How often idle clients are moved in an hour.
    Placement(placement::Arguments),
    /// Clients and CI jobs for the network scenarios.
    #[command(hide = true)]
    Background(background::Arguments),
    /// Strangers and nodes that misbehave, for the network scenarios.
    #[command(hide = true)]
    Abuse(abuse::Arguments),
}

fn main() -> Result<()> {
    let Arguments { json, what } = Arguments::parse();
    let runtime = || tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let one_thread = || tokio::runtime::Builder::new_current_thread().enable_all().build();
    let table = match what {
        Benchmark::Idle | Benchmark::Traffic(_) | Benchmark::Failover(_) | Benchmark::Capacity(_)
            if !uplink::has_own_network() =>
        {
            return uplink::run_in_own_network(std::env::args_os().skip(1));
        }
        Benchmark::Compare(arguments) => return one_thread()?.block_on(compare::run(arguments)),
        Benchmark::Placement(arguments) => return one_thread()?.block_on(placement::run(arguments)),
        Benchmark::Background(arguments) => return one_thread()?.block_on(background::run(arguments)),
        Benchmark::Abuse(arguments) => return one_thread()?.block_on(abuse::run(arguments)),
        Benchmark::Idle => one_thread()?.block_on(uplink::run_idle()),
        Benchmark::Traffic(arguments) => one_thread()?.block_on(uplink::run_traffic(arguments)),
        Benchmark::Failover(arguments) => one_thread()?.block_on(uplink::run_failover(arguments)),
        Benchmark::Capacity(arguments) => one_thread()?.block_on(uplink::run_capacity(arguments)),
        Benchmark::Load(arguments) => one_thread()?.block_on(load::run(arguments)),
        Benchmark::Relay(arguments) => one_thread()?.block_on(relay::run(arguments)),
        Benchmark::Access(arguments) => runtime()?.block_on(access::run(arguments)),
        Benchmark::Ageing(arguments) => one_thread()?.block_on(ageing::run(arguments)),
        Benchmark::Handover(arguments) => runtime()?.block_on(handover::run(arguments)),
    }?;
    println!("{}", if json { serde_json::to_string(&table)? } else { table.markdown(&ResultTable::default()) });
    Ok(())
}
