//! Starts the background tasks of all subjects.
//!
//! Every member runs every task; those of the leader wait while another member leads. A task has no state of its own:
//! it reads the replicated state, proposes a command, and reads again. (Members announce themselves through the log.)
//! So a task that panics is restarted without harm.

use std::sync::Arc;

use futures::{FutureExt, future::BoxFuture};
use raft::Cluster;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use world::World;

use crate::{
    certificates::{orders, text_records},
    host::addresses,
    leader::{client_updates, elapse, member_loss},
    monitor,
    observe::{Metrics, activity_log},
    options::{CurrentOptions, MemberStart, Options, authorities},
    process::task::restart_on_panic,
    relay::{address, derp_map, member_probes, probes},
    server::restart,
    stored_options::restart_on_change,
    webhooks::{self, sender},
};

/// What every task is created from.
#[derive(Clone)]
struct Context {
    cluster: Cluster,
    world: World,
    name: String,
    options: Arc<Options>,
    metrics: Metrics,
}

type StartTask = fn(Context) -> BoxFuture<'static, ()>;

/// Starts all tasks; they end with `stop`.
pub fn start(
    cluster: &Cluster,
    world: &World,
    current: CurrentOptions,
    metrics: &Metrics,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) {
    let options = current.borrow().clone();
    let context = Context {
        cluster: cluster.clone(),
        world: world.clone(),
        name: options.name.clone(),
        options: options.clone(),
        metrics: metrics.clone(),
    };
    let has_urls = !options.derp.urls.is_empty();
    // A rehearsal has production's webhooks, DNS zone and certificates.
    let acts_outside = !cluster.is_rehearsal();
    // The names are labels of hsraft_task_panics_total.
    let all: [(&'static str, bool, StartTask); 18] = [
        ("elapse", true, |it| elapse::run(it.cluster, it.world.clock, it.name).boxed()),
        ("member loss", true, |it| member_loss::run(it.cluster, it.name).boxed()),
        ("news", true, |it| activity_log::run(it.cluster).boxed()),
        ("addresses", true, |it| addresses::run(it.cluster, (*it.options).clone(), it.world).boxed()),
        ("relay address", true, |it| address::run(it.cluster, it.options, it.world).boxed()),
        ("restart", true, |it| restart::run(it.cluster, it.world, it.options.data_dir.clone(), it.name).boxed()),
        ("webhooks", acts_outside, |it| {
            webhooks::run(sender(&it.cluster, &it.world, &it.options), it.metrics, it.name).boxed()
        }),
        ("client updates", acts_outside, |it| client_updates::run(it.cluster, it.world, it.name).boxed()),
        ("history", true, |it| monitor::record_findings(it.cluster, it.name).boxed()),
        ("policy tests", true, |it| monitor::run_policy_tests(it.cluster).boxed()),
        ("outages", true, |it| monitor::outages::run(sender(&it.cluster, &it.world, &it.options), it.name).boxed()),
        ("text records", acts_outside, |it| {
            let (server, failures) = (it.options.cert_dns.update.clone(), it.metrics.cert_dns_failures);
            text_records::run(it.cluster, it.world, server, it.name, failures).boxed()
        }),
        // Whoever leads orders for all, also for members whose files differ from its own.
        ("orders", acts_outside, |it| {
            let external_account = it.options.client_acme.as_ref().and_then(|acme| acme.external_account.clone());
            let http = crate::certificates::acme::AcmeHttp {
                world: it.world,
                authorities: authorities(&it.options),
                external_account,
                dns: it.options.acme_dns.clone(),
            };
            orders::run(it.cluster, http, it.name).boxed()
        }),
        ("relay probes", true, |it| {
            probes::run(it.cluster, it.options.derp.probe_interval, it.world, it.metrics, it.name).boxed()
        }),
        ("relay host probes", true, |it| probes::run_for_hosts(it.cluster, it.world, it.name).boxed()),
        ("member probes", true, |it| member_probes::probe(it.cluster, it.world).boxed()),
        ("relay withdrawal", true, |it| member_probes::withdraw_relays(it.cluster, it.name).boxed()),
        ("derp map", has_urls, |it| derp_map::run(it.cluster, it.options.derp.clone(), it.world, it.name).boxed()),
    ];
    for (what, _, run) in all.into_iter().filter(|(_, is_wanted, _)| *is_wanted) {
        let (context, panics) = (context.clone(), metrics.task_panics.clone());
        let begin = move |options| {
            let context = Context { options, ..context.clone() };
            restart_on_panic(what, panics.clone(), Box::new(move || run(context.clone())))
        };
        let task = restart_on_change(current.clone(), move |options| stored_part(what, options), begin);
        let stop = stop.clone();
        tasks.spawn(async move {
            stop.run_until_cancelled(task).await;
        });
    }
}

/// What a task uses of the options that the cluster can store.
fn stored_part(task: &str, options: &Options) -> impl PartialEq + Send + use<> {
    let Options { cert_dns, client_acme, acme_dns, derp, .. } = options;
    (
        (task == "text records").then(|| cert_dns.update.clone()),
        (task == "orders").then(|| (client_acme.clone(), acme_dns.clone())),
        (task == "relay probes").then_some(derp.probe_interval),
        (task == "derp map").then_some(derp.every),
    )
}

/// Options without what was for the start alone: tasks that live on keep no secrets.
pub fn without_secrets(options: &Options) -> Options {
    Options { noise_private: None, start: MemberStart::Continue, ..options.clone() }
}
