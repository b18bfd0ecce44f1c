//! The identity provider that the options name now, and the tasks that belong to it.

use std::sync::Arc;

use raft::Cluster;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use world::World;

use super::{offboarding, provider::Provider};
use crate::options::Options;

pub type CurrentProvider = watch::Receiver<Option<Arc<Provider>>>;

/// Also returns the task, which ends after `stop`. `first` is the provider of the file, which may be discovered already.
pub fn follow(
    cluster: Cluster,
    world: World,
    mut options: watch::Receiver<Arc<Options>>,
    first: Option<Arc<Provider>>,
    stop: CancellationToken,
) -> (CurrentProvider, impl Future<Output = ()>) {
    let name = options.borrow().name.clone();
    let create = {
        let (cluster, world) = (cluster.clone(), world.clone());
        move |options: &Options, known: Option<Arc<Provider>>| {
            let oidc = options.oidc.as_ref()?;
            let provider = known.filter(|known| known.options == *oidc);
            let provider = provider.unwrap_or_else(|| Arc::new(Provider::new(oidc.clone(), world.clone())));
            provider.report_to(cluster.clone());
            Some(provider)
        }
    };
    let (current, receiver) = watch::channel(create(&options.borrow_and_update(), first));
    let task = async move {
        while !stop.is_cancelled() {
            let (provider, replaced) = (current.borrow().clone(), stop.child_token());
            let watch_options = async {
                let seen = provider.as_ref().map(|provider| &provider.options);
                let changed =
                    async { options.wait_for(|now| now.oidc.as_ref() != seen).await.map(|now| now.clone()).ok() };
                let discover = async {
                    match provider.clone() {
                        Some(provider) => provider.discover_for_ever().await,
                        None => std::future::pending().await,
                    }
                };
                tokio::select! { biased;
                    Some(now) = changed => {
                        provider.iter().for_each(|old| old.withdraw_findings());
                        current.send_replace(create(&now, None));
                    }
                    () = stop.cancelled() => {}
                    () = discover => {}
                }
                replaced.cancel();
            };
            // It finishes the checks that have begun. A rehearsal would use up production's refresh tokens.
            let check_users = async {
                if let Some(provider) = provider.clone().filter(|_| !cluster.is_rehearsal()) {
                    offboarding::run(cluster.clone(), world.clone(), name.clone(), provider, replaced.clone()).await;
                }
            };
            futures::future::join(watch_options, check_users).await;
        }
    };
    (receiver, task)
}
