//! The options that the cluster stores in place of the members' files: the identity provider, the bucket for backups, and
//! others. Each member lays them over its file, and whatever uses them follows without a restart.

mod trials;

use std::{collections::BTreeMap, sync::Arc};

use admin::settings::{ApiOptions, MemberOptions};
use api::settings::{SettingValue, SettingsTrial, TestSignIn};
use futures::future::BoxFuture;
use raft::Cluster;
use state_machine::{Finding, Settings, State, StoredOption, findings};
use tokio::sync::watch;
use world::World;

use crate::{
    config::{
        keys::{KEYS, Scope},
        overlay::{Overlaid, group_of, overlay},
    },
    options::{BackupStore, CurrentOptions, Options},
    process::derived_key::Purpose,
};

const PURPOSE: Purpose = Purpose { label: "hsraft stored options 1", name: "options-key" };

pub struct StoredOptions {
    cluster: Cluster,
    world: World,
    /// As this member was started.
    file: Options,
    current: watch::Sender<Arc<Options>>,
}

impl StoredOptions {
    /// Also returns the task that follows the settings.
    pub fn start(
        cluster: &Cluster,
        world: &World,
        file: Options,
    ) -> (Arc<StoredOptions>, impl Future<Output = ()> + use<>) {
        let current = watch::Sender::new(Arc::new(file.clone()));
        let stored = Arc::new(StoredOptions { cluster: cluster.clone(), world: world.clone(), file, current });
        trials::serve(&stored);
        let (follower, mut states) = (stored.clone(), cluster.watch());
        let (mut seen, mut bucket) = (cluster.latest().settings().clone(), None);
        stored.take(&seen, &mut bucket);
        let follow = async move {
            let differs =
                |old: &Settings, new: &Settings| old.options != new.options || old.base_domain != new.base_domain;
            loop {
                let changed = states.wait_for(|state| differs(&seen, state.settings())).await;
                let Ok(settings) = changed.map(|state| state.settings().clone()) else { return };
                follower.take(&settings, &mut bucket);
                seen = settings;
            }
        };
        (stored, follow)
    }

    pub fn watch(&self) -> CurrentOptions {
        self.current.subscribe()
    }

    /// `bucket` stays open as long as its keys are the same, so that the backups go on.
    fn take(&self, settings: &Settings, bucket: &mut Option<(bucket::BucketConfig, BackupStore)>) {
        let Overlaid { mut options, bucket: wanted, mut errors, .. } = self.overlay(settings);
        let had_bucket = bucket.is_some();
        bucket.take_if(|(config, _)| Some(&*config) != wanted.as_ref());
        if let Some(config) = wanted.filter(|_| bucket.is_none()) {
            match bucket::open(&config) {
                Ok(storage) => *bucket = Some((config, BackupStore(storage))),
                Err(error) => errors.push(format!("cluster.backup_url: {error}")),
            }
        }
        options.backup_bucket = bucket.as_ref().map(|(_, store)| store.clone()).or(options.backup_bucket);
        if had_bucket || bucket.is_some() {
            self.cluster.set_backup_storage(options.backup_place(&self.world));
        }
        self.cluster.set_auto_remove_after(options.auto_remove_after);
        let found = errors.iter().map(findings::stored_setting_unusable).chain(self.overridden(settings));
        self.cluster.report_findings(findings::stored_setting_unusable::CODE, found);
        self.current.send_replace(Arc::new(options));
    }

    /// Whoever edits such a key would wonder why nothing happens.
    fn overridden(&self, settings: &Settings) -> Option<Finding> {
        let has_provider = !settings.provider_options().is_empty();
        let is_overridden = |key: &&str| match group_of(key) {
            _ if settings.options.contains_key(*key) => true,
            Some(crate::config::keys::Group::Bucket) => false,
            Some(group) => settings.options.keys().any(|stored| group_of(stored) == Some(group)),
            None if *key == "cluster.backup_dir" => settings.options.contains_key("cluster.backup_url"),
            None => has_provider && *key == "oidc.client_secret_path",
        };
        let keys = Vec::from_iter(self.file.places.keys().copied().filter(is_overridden));
        (!keys.is_empty()).then(|| findings::file_overridden(keys.join(", ")))
    }

    fn overlay(&self, settings: &Settings) -> Overlaid {
        let (mut values, mut errors) = (BTreeMap::new(), Vec::new());
        for (key, value) in &settings.options {
            let text = match value {
                StoredOption::Text(text) => Some(text.clone()),
                StoredOption::Sealed(sealed) => {
                    PURPOSE.open(&self.cluster, sealed, key).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
                }
            };
            errors.extend(text.is_none().then(|| format!("{key}: the secret cannot be decrypted")));
            values.extend(text.map(|text| (key.clone(), text)));
        }
        let mut overlaid = overlay(&self.file, settings, &values);
        overlaid.errors.extend(errors);
        overlaid
    }
}

impl MemberOptions for StoredOptions {
    fn current(&self) -> ApiOptions {
        let options = self.current.borrow();
        ApiOptions {
            allowed_origins: options.allowed_origins.clone(),
            drills_freeze: options.drills_freeze.clone(),
            console_provider: options.oidc.as_ref().map(|oidc| !oidc.console.is_empty()),
        }
    }

    fn list(&self, state: &State) -> Vec<SettingValue> {
        let keys = KEYS.iter().filter(|key| matches!(key.scope, Scope::Stored(_)));
        let row = |key: &str, value: Option<String>, origin: &str| SettingValue {
            key: key.into(),
            value: value.into(),
            origin: origin.into(),
            secret: api::secrets::SETTINGS.contains(&key),
            group: group_of(key).map(|group| format!("{group:?}")).unwrap_or_default(),
            ..SettingValue::default()
        };
        let of_file = |key: &str| match key {
            "oidc.issuer" => self.file.oidc.as_ref().map(|oidc| oidc.issuer.clone()),
            "oidc.client_id" => self.file.oidc.as_ref().map(|oidc| oidc.client_id.clone()),
            "cluster.backup_url" => Some(self.file.bucket_config.url.clone()),
            _ => None,
        };
        keys.map(|key| match state.settings().options.get(key.path) {
            Some(value) => row(key.path, Some(value.to_string()), "initial"),
            None if self.file.places.contains_key(key.path) => row(key.path, of_file(key.path), "file"),
            None => row(key.path, key.literal().map(str::to_owned), "default"),
        })
        .collect()
    }

    fn value(&self, key: &str, text: &str) -> Option<StoredOption> {
        group_of(key)?;
        match api::secrets::SETTINGS.contains(&key) {
            true => {
                PURPOSE.current_key(&self.cluster).seal(text.into(), key, &self.world.entropy).map(StoredOption::Sealed)
            }
            false => Some(StoredOption::Text(text.to_owned())),
        }
    }

    fn store_key(&self) -> BoxFuture<'_, Option<()>> {
        Box::pin(async { PURPOSE.current_key(&self.cluster).store(&self.cluster, &self.file.name).await })
    }

    fn check(&self, before: &Settings, after: &Settings) -> Result<Vec<String>, String> {
        let (old, new) = (self.overlay(before), self.overlay(after));
        if let Some(error) = new.errors.into_iter().find(|error| !old.errors.contains(error)) {
            return Err(error);
        }
        // A file starts with these, for Headscale's sake. A stored value must mean what it says.
        let warnings = Vec::from_iter(new.warnings.into_iter().filter(|warning| !old.warnings.contains(warning)));
        match warnings.iter().find(|warning| warning.ends_with("ignored") || warning.ends_with(" is used")) {
            Some(warning) => Err(warning.rsplit_once("; ").map_or(warning.as_str(), |(why, _)| why).to_owned()),
            None => Ok(warnings),
        }
    }

    fn try_on_members<'a>(
        &'a self,
        before: &'a Settings,
        after: &'a Settings,
    ) -> BoxFuture<'a, (Vec<SettingsTrial>, Vec<String>)> {
        Box::pin(trials::on_members(self, before, after))
    }

    fn test_sign_in<'a>(
        &'a self,
        settings: &'a Settings,
        callback: &'a str,
    ) -> BoxFuture<'a, Result<TestSignIn, String>> {
        Box::pin(async move {
            let oidc = self.overlay(settings).options.oidc.ok_or("set oidc.issuer and oidc.client_id")?;
            crate::login::test_sign_in::run(&self.cluster, &self.world, oidc, settings, callback).await
        })
    }
}

/// Runs a task, and begins it anew when the part of the options that it uses has changed.
pub async fn restart_on_change<T: PartialEq, F: Future<Output = ()>>(
    mut options: CurrentOptions,
    used: impl Fn(&Options) -> T,
    begin: impl Fn(Arc<Options>) -> F,
) {
    loop {
        let current = options.borrow_and_update().clone();
        let seen = used(&current);
        let mut task = std::pin::pin!(async {
            begin(current).await;
            std::future::pending::<()>().await;
        });
        tokio::select! { biased;
            has_ended = async { options.wait_for(|options| used(options) != seen).await.is_err() } => if has_ended {
                return task.await;
            },
            () = &mut task => {}
        }
    }
}
