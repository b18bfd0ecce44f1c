//! Background tasks.
//!
//! Every member runs every task; those of the leader wait while another member leads. A task has no state of its own:
//! it reads the replicated state, proposes a command, and reads again. (Members announce themselves through the log.)
//! So a task that panics is restarted without harm.

mod activity_log;
mod addresses;
mod certificate_orders;
pub mod client_certificate;
mod derp_map;
pub mod draining;
pub mod duplicated_nodes;
mod elapse;
pub mod extra_records;
mod member_loss;
mod policy_drift;
pub mod rebalance;
mod relay_address;
mod relay_probes;
mod restart;
pub mod router_probes;
mod settings_drift;
mod text_records;
pub mod webhooks;

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use prometheus::IntCounterVec;
use raft::Cluster;
use state_machine::Timestamp;
use tokio::sync::watch;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use world::{Clock, World};

use crate::{
    observe::Metrics,
    options::{MemberStart, Options},
};

pub use derp_map::{has_regions, regions_for};
pub use settings_drift::{SettingsFile, differences, differing_keys, shared_settings};

/// After a proposal that failed: nobody leads, or the leader has just changed.
const RETRY: Duration = Duration::from_millis(500);
/// After a panic: the first delay, and the longest.
const RESTART_BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// What every task is created from.
#[derive(Clone)]
struct Context {
    cluster: Cluster,
    world: World,
    name: String,
    options: Arc<Options>,
    policy_file: watch::Receiver<Option<Arc<str>>>,
    metrics: Metrics,
}

type StartTask = fn(Context) -> BoxFuture<'static, ()>;

/// Starts all tasks; they end with `stop`.
pub fn start(
    cluster: &Cluster,
    world: &World,
    options: &Options,
    policy_file: watch::Receiver<Option<Arc<str>>>,
    metrics: &Metrics,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) {
    let context = Context {
        cluster: cluster.clone(),
        world: world.clone(),
        name: options.name.clone(),
        options: Arc::new(without_secrets(options)),
        policy_file,
        metrics: metrics.clone(),
    };
    let (has_policy, has_urls) = (options.policy.is_some(), !options.derp.urls.is_empty());
    // The names are labels of hsraft_task_panics_total.
    let all: [(&'static str, bool, StartTask); 12] = [
        ("elapse", true, |it| elapse::run(it.cluster, it.world.clock, it.name).boxed()),
        ("member loss", true, |it| member_loss::run(it.cluster, it.name).boxed()),
        ("news", true, |it| activity_log::run(it.cluster).boxed()),
        ("addresses", true, |it| addresses::run(it.cluster, (*it.options).clone(), it.world).boxed()),
        ("relay address", true, |it| relay_address::run(it.cluster, it.options, it.world).boxed()),
        ("restart", true, |it| restart::run(it.cluster, it.world, it.options.data_dir.clone(), it.name).boxed()),
        ("policy drift", has_policy, |it| policy_drift::run(it.cluster, it.policy_file, it.metrics).boxed()),
        ("webhooks", true, |it| {
            webhooks::run(sender(&it.cluster, &it.world, &it.options), it.metrics, it.name).boxed()
        }),
        ("text records", true, |it| {
            let (server, failures) = (it.options.cert_dns.update.clone(), it.metrics.cert_dns_failures);
            text_records::run(it.cluster, it.world, server, it.name, failures).boxed()
        }),
        // Whoever leads orders for all, also for members whose files differ from its own.
        ("orders", true, |it| {
            let external_account = it.options.client_acme.as_ref().and_then(|acme| acme.external_account.clone());
            let http =
                crate::acme::AcmeHttp { world: it.world, authorities: authorities(&it.options), external_account };
            certificate_orders::run(it.cluster, http, it.name).boxed()
        }),
        ("relay probes", true, |it| {
            relay_probes::run(it.cluster, it.options.derp.probe_interval, it.world, it.metrics, it.name).boxed()
        }),
        ("derp map", has_urls, |it| derp_map::run(it.cluster, it.options.derp.clone(), it.world, it.name).boxed()),
    ];
    for (what, _, run) in all.into_iter().filter(|(_, is_wanted, _)| *is_wanted) {
        let context = context.clone();
        let task = restart_on_panic(what, metrics.task_panics.clone(), Box::new(move || run(context.clone())));
        let stop = stop.clone();
        tasks.spawn(async move {
            stop.run_until_cancelled(task).await;
        });
    }
}

/// Creates the task's future, at the start and after each panic.
type TaskFactory = Box<dyn Fn() -> BoxFuture<'static, ()> + Send>;

/// Runs a task. If it panics, it is restarted after a delay, and the member keeps running: the cause is usually in the
/// replicated state, so that otherwise all members would exit, again and again.
async fn restart_on_panic(what: &'static str, panics: IntCounterVec, begin: TaskFactory) {
    // Registered at zero, so that the first panic is an increase.
    let panics = panics.with_label_values(&[what]);
    let mut pause = RESTART_BACKOFF.0;
    loop {
        let begun = tokio::time::Instant::now();
        if AssertUnwindSafe(begin()).catch_unwind().await.is_ok() {
            return;
        }
        panics.inc();
        if begun.elapsed() > RESTART_BACKOFF.1 {
            // It ran well for a while: this panic is unrelated.
            pause = RESTART_BACKOFF.0;
        }
        tracing::error!(
            task = what,
            again_in_secs = pause.as_secs(),
            "a background task panicked and is being restarted; this is a bug, please report the preceding log lines"
        );
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(RESTART_BACKOFF.1);
    }
}

/// A PEM file to trust instead of the system's.
pub fn authorities(options: &Options) -> Option<std::path::PathBuf> {
    let named = options.client_acme.as_ref().and_then(|acme| acme.authorities.clone());
    named.or_else(|| options.derp.authorities.clone())
}

/// Delivers webhook events.
pub fn sender(cluster: &Cluster, world: &World, options: &Options) -> webhooks::WebhookSender {
    webhooks::WebhookSender { cluster: cluster.clone(), world: world.clone(), authorities: authorities(options) }
}

/// Options without what was for the start alone: tasks that live on keep no secrets.
fn without_secrets(options: &Options) -> Options {
    Options { noise_private: None, start: MemberStart::Continue, ..options.clone() }
}

fn now(clock: &dyn Clock) -> Timestamp {
    Timestamp(clock.now_ms())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use prometheus::Opts;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_chore_that_panics_begins_anew() {
        let panics = IntCounterVec::new(Opts::new("panics", "panics"), &["task"]).unwrap();
        let begun = Arc::new(AtomicU32::new(0));
        let counted = begun.clone();
        let task: TaskFactory = Box::new(move || {
            let before = counted.fetch_add(1, Ordering::Relaxed);
            async move {
                if before == 3 {
                    tokio::time::sleep(2 * RESTART_BACKOFF.1).await;
                }
                assert!(before > 3, "on purpose");
            }
            .boxed()
        });
        let since = tokio::time::Instant::now();
        restart_on_panic("loud", panics.clone(), task).await;
        assert_eq!((begun.load(Ordering::Relaxed), panics.with_label_values(&["loud"]).get()), (5, 4));
        let (in_a_row, good, after_it) = (1 + 2 + 4, 2 * RESTART_BACKOFF.1.as_secs(), 1);
        assert_eq!(since.elapsed().as_secs(), in_a_row + good + after_it);
    }
}
