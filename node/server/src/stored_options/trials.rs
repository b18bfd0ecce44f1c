//! Every member tries a new bucket or identity provider before the cluster stores it: they are in different networks.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use api::settings::SettingsTrial;
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use state_machine::{Settings, StoredOption};

use super::StoredOptions;
use crate::{
    config::{keys::Group, overlay::group_of},
    login::provider::Provider,
};

/// Within the time that the command line waits.
const TIMEOUT: Duration = Duration::from_secs(12);
/// For the way to the member and back.
const MARGIN: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Serialize, Deserialize)]
enum Subject {
    Backup,
    Provider,
}

#[derive(Serialize, Deserialize)]
struct Request {
    subject: Subject,
    options: BTreeMap<String, StoredOption>,
}

pub fn serve(stored: &Arc<StoredOptions>) {
    let weak = Arc::downgrade(stored);
    stored.cluster.serve_settings_trials(move |request| {
        let stored = weak.upgrade();
        Box::pin(async move {
            let result = tokio::time::timeout(TIMEOUT, run(&*stored?, request)).await;
            let result = result.unwrap_or_else(|_| Err(format!("no response within {} s", TIMEOUT.as_secs())));
            Some(result.err().unwrap_or_default())
        })
    });
}

/// The trials, and warnings about the members that could not be asked. A dead member must not block a repair.
pub async fn on_members(
    stored: &StoredOptions,
    before: &Settings,
    after: &Settings,
) -> (Vec<SettingsTrial>, Vec<String>) {
    let of = |settings: &Settings, group| {
        Vec::from_iter(settings.options.clone().into_iter().filter(|(key, _)| group_of(key) == Some(group)))
    };
    let subjects = [(Subject::Backup, Group::Bucket, "backup"), (Subject::Provider, Group::Provider, "oidc")];
    let changed =
        subjects.into_iter().filter(|(_, it, _)| of(before, *it) != of(after, *it) && !of(after, *it).is_empty());
    let state = stored.cluster.latest();
    let asked = Vec::from_iter(changed.flat_map(|it| state.active_members().map(move |member| (it, member.clone()))));
    let results = join_all(asked.into_iter().map(|((subject, _, name), member)| async move {
        let request = Request { subject, options: after.options.clone() };
        let answer = stored.cluster.try_settings_at::<Answer>(member.id, &request, TIMEOUT + MARGIN).await;
        (name, member.name.clone(), answer)
    }));
    let (mut trials, mut warnings) = (Vec::new(), Vec::new());
    for (subject, member, answer) in results.await {
        match answer.flatten() {
            Some(error) => trials.push(SettingsTrial { member, subject: subject.into(), error }),
            None => warnings.push(format!("{member} did not respond, so it has not tried the {subject} settings")),
        }
    }
    (trials, warnings)
}

/// The error, which is empty after a success. None: the member is stopping.
type Answer = Option<String>;

async fn run(stored: &StoredOptions, Request { subject, options }: Request) -> Result<(), String> {
    let overlaid = stored.overlay(&Settings { options, ..Settings::clone(stored.cluster.latest().settings()) });
    match subject {
        Subject::Backup => {
            let storage =
                bucket::open(&overlaid.bucket.ok_or("no bucket is set")?).map_err(|error| error.to_string())?;
            let by = format!("-{}", stored.file.name);
            let probe = raft::backup::probe_storage(&*storage, &*stored.world.clock, &by).await;
            // Buckets with a retention lock refuse to delete, and are good for backups.
            let failed = [("write", probe.write), ("read", probe.read), ("list", probe.list)];
            let failed = failed.into_iter().find_map(|(action, error)| Some(format!("cannot {action}: {}", error?)));
            failed.map_or(Ok(()), Err)
        }
        Subject::Provider => {
            let provider = Provider::new(overlaid.options.oidc.ok_or("no provider is set")?, stored.world.clone());
            provider.discover().await?;
            provider.check_client(&stored.cluster.latest().settings().server_url).await
        }
    }
}
