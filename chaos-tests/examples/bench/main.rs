//! Benchmarks without thresholds: memory, first maps, registrations, fail-over.
//!
//! `make bench` runs `failover`, `capacity`, `load`, `services` and `relay`. They start real members, and need the `hsraft`
//! program (the development build, or the one that HSRAFT_BIN names).

mod abuse;
mod access;
mod ageing;
mod background;
mod failures;
mod handover;
mod load;
mod nodes;
mod placement;
mod product;
mod relay;
mod shape;
mod table;
mod tls;
mod uplink;
mod usage;

use anyhow::Result;
use clap::{Parser, Subcommand};

/// Measures hsraft on this machine.
#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    what: Benchmark,
}

#[derive(Subcommand)]
enum Benchmark {
    /// All of them, one after the other, as they are by default.
    All,
    /// A member dies: how soon its clients have a map again over limited uplinks, and what others notice.
    Failover(uplink::FailoverArguments),
    /// All clients connect over limited uplinks, without and with learners.
    Capacity(uplink::CapacityArguments),
    /// What connected clients cost on one core: storms, changes, rest, memory. Beside Headscale, if HEADSCALE names it.
    Load(load::Arguments),
    /// The same load without and with services and device postures, and the ratios of CPU time and memory.
    Services(load::ServicesArguments),
    /// What packets and connections cost the relay on one core. Beside derper, if DERPER names it.
    Relay(relay::Arguments),
    /// Memory of an idle member, registrations per second, the first map among many peers.
    Product(product::Arguments),
    /// Access reviews and policy impact with 1,000 rules, and what they do to writes and maps.
    Access(access::Arguments),
    /// What writers and clients notice when members are stopped, drained, or hand their lead over.
    Handover(handover::Arguments),
    /// Memory, backup size and audit log after a year of CI jobs and DNS edits. Needs libfaketime.
    Ageing(ageing::Arguments),
    /// How often idle clients are moved in an hour. Not part of `all`.
    Placement(placement::Arguments),
    /// Clients and CI jobs for the network scenarios.
    #[command(hide = true)]
    Background(background::Arguments),
    /// Strangers and nodes that misbehave, for the network scenarios.
    #[command(hide = true)]
    Abuse(abuse::Arguments),
}

fn main() -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    run(Arguments::parse().what, &runtime)
}

fn run(what: Benchmark, runtime: &tokio::runtime::Runtime) -> Result<()> {
    let one_thread = || tokio::runtime::Builder::new_current_thread().enable_all().build();
    match what {
        Benchmark::All => all(runtime),
        Benchmark::Failover(_) | Benchmark::Capacity(_) if !uplink::has_own_network() => {
            uplink::run_in_own_network(std::env::args_os().skip(1))
        }
        Benchmark::Failover(arguments) => one_thread()?.block_on(uplink::run_failover(arguments)),
        Benchmark::Capacity(arguments) => one_thread()?.block_on(uplink::run_capacity(arguments)),
        Benchmark::Load(arguments) => one_thread()?.block_on(load::run(arguments)),
        Benchmark::Services(arguments) => one_thread()?.block_on(load::run_services(arguments)),
        Benchmark::Relay(arguments) => one_thread()?.block_on(relay::run(arguments)),
        Benchmark::Product(arguments) => runtime.block_on(product::run(arguments)),
        Benchmark::Access(arguments) => runtime.block_on(access::run(arguments)),
        Benchmark::Ageing(arguments) => one_thread()?.block_on(ageing::run(arguments)),
        Benchmark::Placement(arguments) => one_thread()?.block_on(placement::run(arguments)),
        Benchmark::Background(arguments) => one_thread()?.block_on(background::run(arguments)),
        Benchmark::Abuse(arguments) => one_thread()?.block_on(abuse::run(arguments)),
        Benchmark::Handover(arguments) => runtime.block_on(handover::run(arguments)),
    }
}

fn all(runtime: &tokio::runtime::Runtime) -> Result<()> {
    for what in ["failover", "capacity"] {
        println!("\n== {what}");
        uplink::run_in_own_network([what.into()])?;
    }
    // The last three leave this process on one core.
    for what in ["product", "access", "handover", "ageing", "load", "services", "relay"] {
        println!("\n== {what}");
        run(Arguments::parse_from(["bench", what]).what, runtime)?;
    }
    Ok(())
}
