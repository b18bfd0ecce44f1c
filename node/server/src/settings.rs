//! Applies the edits in a member's files to the cluster: settings, sign-in rules, DNS records, policy and DERP regions.
//!
//! A file that merely differs from the cluster changes nothing, or three members with three files would take turns. An
//! *edit* is a difference from what the same files last said. A start and a reload apply exactly the edits, except those
//! that collide with a change made elsewhere; these are listed in `hsraft status`.

mod baseline;
mod edits;
pub mod extra_records;
mod files;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::Arc,
};

use admin::settings::{
    effects,
    values::{DERP_PATHS, RECORDS, key_of},
};
use api::settings::{ReloadRequest, SettingChange, SettingsReport};
use futures::future::BoxFuture;
use raft::{Cluster, ProposeError, data_dir::CONFIG_BASELINE_FILE};
use serde_json::json;
use state_machine::{Command, Refusal, Settings, State, findings};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use world::Disk;

use self::{
    baseline::Baseline,
    edits::Edits,
    files::{Files, POLICY},
};
use crate::{
    config::{self, fallback::Fallback, records::ExtraRecords, replicated::FILE_OF},
    observe::metrics::Metrics,
    options::{Options, PendingReload},
};

/// How often one turn plans again because the settings changed at the same moment.
const ATTEMPTS: usize = 16;

pub struct SettingsSync {
    cluster: Cluster,
    disk: Arc<dyn Disk>,
    path: PathBuf,
    author: String,
    metrics: Metrics,
    edits: watch::Sender<Edits>,
    /// Held from reading `edits` until storing them.
    turn: Semaphore,
    /// Whether the last turn found no quorum, or could not write the baseline.
    must_retry: watch::Sender<bool>,
    reloads: Option<mpsc::Sender<PendingReload>>,
}

impl SettingsSync {
    pub fn new(cluster: &Cluster, options: &Options, disk: Arc<dyn Disk>, metrics: &Metrics) -> Arc<SettingsSync> {
        let (state, files, path) = (cluster.latest(), Files::of(options), options.data_dir.join(CONFIG_BASELINE_FILE));
        let stored = disk.read(&path).unwrap_or(Some(Vec::new()));
        let baseline = Baseline::load(stored.as_deref(), cluster.me(), &files, &state);
        Arc::new(SettingsSync {
            cluster: cluster.clone(),
            author: format!("{FILE_OF}{}", options.name),
            metrics: metrics.clone(),
            edits: watch::Sender::new(Edits::new(files, baseline)),
            turn: Semaphore::new(1),
            must_retry: watch::Sender::new(false),
            reloads: options.reloads.clone(),
            disk,
            path,
        })
    }

    /// Whether this member has never got as far as serving.
    pub fn is_first_start(&self) -> bool {
        self.edits.borrow().baseline.fallback.is_none()
    }

    pub async fn apply_at_start(&self) {
        // Before waiting for a quorum: an edit after a start that was interrupted must count.
        self.store(&mut self.edits.borrow().baseline.clone());
        let report = self.update(true, |_| ()).await;
        report.not_applied.iter().for_each(|why| tracing::warn!(why, "an edit is not applied"));
        report.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    }

    /// Applies the edits that wait for a quorum or a feature level, and keeps the list of the others current.
    pub async fn follow(&self) {
        let (mut states, mut must_retry) = (self.cluster.watch(), self.must_retry.subscribe());
        let inputs = |it: &State| (it.settings().clone(), baseline::versions(it), it.derp_regions().clone());
        loop {
            let seen = inputs(&states.borrow());
            self.update(false, |_| ()).await;
            let retry = async {
                drop(must_retry.wait_for(|must| *must).await);
                tokio::time::sleep(crate::process::task::RETRY).await;
            };
            tokio::select! {
                biased;
                has_ended = async { states.wait_for(|state| inputs(state) != seen).await.is_err() } => if has_ended { return },
                () = retry => {}
            }
        }
    }

    pub async fn reload(&self, options: &Options, request: &ReloadRequest) -> Result<SettingsReport, String> {
        let choices = request.overwrite.iter().map(|key| (key.clone(), true));
        let choices = Vec::from_iter(choices.chain(request.discard.iter().map(|key| (key.clone(), false))));
        let state = match request.dry_run || !choices.is_empty() {
            true => self.cluster.confirm().await.map_err(|error| error.to_string())?,
            false => self.cluster.latest(),
        };
        let mut unmatched = Vec::new();
        let mut read = |edits: &mut Edits| {
            *edits = edits.reloaded(Files::of(options));
            for (key, file_counts) in &choices {
                if !edits.resolve(&state, key, *file_counts) {
                    unmatched
                        .push(format!("{key:?} is ignored: no such setting differs between the files and the cluster"));
                }
            }
        };
        let mut report = if request.dry_run {
            let mut edits = self.edits.borrow().clone();
            read(&mut edits);
            self.preview(edits, &state).await
        } else {
            self.update(true, read).await
        };
        report.warnings.extend(unmatched);
        Ok(report)
    }

    /// The files could not be read again.
    pub async fn report_invalid(&self, errors: Vec<String>) {
        self.update(false, |edits| edits.files.errors = errors).await;
    }

    /// The file of extra records was read again.
    pub async fn apply_records(&self, read: ExtraRecords) {
        let replace = |Edits { files, refused, .. }: &mut Edits| {
            (files.settings.extra_records, files.settings.dns_aliases) = (read.records, read.aliases);
            files.knows_records = true;
            refused.retain(|name, _| key_of(name) != RECORDS);
        };
        self.update(true, replace).await;
    }

    async fn preview(&self, mut edits: Edits, state: &State) -> SettingsReport {
        let plan = edits.plan(state, &self.author);
        let mut report = SettingsReport {
            cut_off_nodes: Some(0),
            not_applied: lines(&edits.files, &plan.listed),
            ..SettingsReport::default()
        };
        for (command, _) in &plan.commands {
            describe(state, command, &mut report);
            if let Command::ReplacePolicy { text, .. } = command {
                match admin::check_policy_file(state, text).await {
                    Some(why) => report.not_applied.push(format!("{POLICY}: {why}")),
                    None => report.cut_off_nodes = admin::nodes_losing_access(state, text).await,
                }
            }
        }
        report
    }

    /// One turn. `has_read`: `change` brings what was read from the files just now.
    async fn update(&self, has_read: bool, change: impl FnOnce(&mut Edits)) -> SettingsReport {
        let _turn = self.turn.acquire().await;
        let (mut edits, mut report) = (self.edits.borrow().clone(), SettingsReport::default());
        change(&mut edits);
        let listed = self.apply(&mut edits, &mut report).await;
        let state = self.cluster.latest();
        if listed.is_some() && (has_read || !report.changes.is_empty()) {
            edits.baseline.versions = baseline::versions(&state);
        }
        self.must_retry.send_replace(!self.store(&mut edits.baseline) || listed.is_none());
        let waiting = |name| (name, "it is applied as soon as there is a quorum".to_owned());
        let listed = listed.unwrap_or_else(|| edits.names(&state).into_iter().map(waiting).collect());
        report.not_applied = lines(&edits.files, &listed);

        let differences = edits.files.differences(&state);
        self.metrics.policy_file_differs.set(differences.contains(POLICY).into());
        self.metrics.unapplied_edits.set(report.not_applied.len() as i64);
        let unedited = &differences - &edits.names(&state);
        report.warnings.extend(
            BTreeSet::from_iter(unedited.iter().map(|name| key_of(name)))
                .into_iter()
                .map(|key| findings::file_differs(key).to_string()),
        );
        let invalid = edits.files.errors.iter().map(findings::file_invalid);
        let unapplied = listed.iter().map(|(name, why)| findings::edit_not_applied(edits.files.locate(name), why));
        let shown = invalid.chain(unapplied).take(findings::FINDINGS_PER_CODE_MAX);
        let more = report.not_applied.len().saturating_sub(findings::FINDINGS_PER_CODE_MAX);
        let more = (more > 0).then(|| findings::more_edits_not_applied(more));
        // An operator who reads that file would draw wrong conclusions about who has access.
        let all = shown.chain(more).chain(unedited.contains(POLICY).then(|| findings::file_differs(POLICY)));
        self.cluster.report_findings(findings::edit_not_applied::CODE, all);
        self.edits.send_replace(edits);
        report
    }

    /// Returns the edits that remain; none if it must be tried again.
    async fn apply(&self, edits: &mut Edits, report: &mut SettingsReport) -> Option<BTreeMap<String, String>> {
        if !edits.names(&self.cluster.latest()).is_empty() {
            self.cluster.confirm().await.ok()?;
        }
        for _ in 0..ATTEMPTS {
            let state = self.cluster.latest();
            let plan = edits.plan(&state, &self.author);
            if plan.commands.is_empty() {
                return Some(plan.listed);
            }
            for (command, names) in plan.commands {
                if let Command::ReplacePolicy { text, .. } = &command
                    && let Some(why) = admin::check_policy_file(&state, text).await
                {
                    edits.refuse(&names, &why);
                    continue;
                }
                match self.cluster.propose(&self.author, command.clone()).await.map(|applied| applied.answer) {
                    Ok(Ok(_)) => {
                        let keys = Vec::from_iter(BTreeSet::from_iter(names.iter().map(|name| key_of(name))));
                        tracing::info!(keys = keys.join(", "), "applied edits from the configuration files");
                        describe(&state, &command, report);
                    }
                    Ok(Err(Refusal::Changed { .. })) => {}
                    Ok(Err(refusal)) => _ = edits.refuse(&names, &refusal.to_string()),
                    Err(error @ ProposeError::TooLarge(..)) => _ = edits.refuse(&names, &error.to_string()),
                    Err(_) => return None,
                }
            }
        }
        None
    }

    fn store(&self, baseline: &mut Baseline) -> bool {
        baseline.fallback = Some(Fallback::of(self.cluster.latest().settings()));
        let bytes = serde_json::to_vec(baseline).expect("its keys are texts");
        self.disk.read(&self.path).is_ok_and(|stored| stored.as_ref() == Some(&bytes))
            || (self.disk.write(&self.path, &bytes))
                .inspect_err(|error| tracing::warn!(%error, "cannot store what the configuration files say; retrying"))
                .is_ok()
    }
}

impl admin::settings::ConfigFiles for SettingsSync {
    fn parse(&self, current: &Settings, values: &BTreeMap<String, String>) -> Result<(Settings, Vec<String>), String> {
        config::stored::with_values(current, values)
    }

    fn differences(&self, state: &State) -> BTreeSet<String> {
        self.edits.borrow().files.differences(state)
    }

    fn reload(&self, request: ReloadRequest) -> BoxFuture<'_, Result<SettingsReport, String>> {
        Box::pin(async {
            let (reloads, (done, result)) =
                (self.reloads.as_ref().ok_or("this member has no files")?, oneshot::channel());
            drop(reloads.send((request, done)).await);
            result.await.map_err(|_| "this member is stopping; it reads its files when it starts")?
        })
    }
}

fn lines(files: &Files, listed: &BTreeMap<String, String>) -> Vec<String> {
    let errors = files.errors.iter().map(|error| format!("{error}; correct that, then run: hsraft settings reload"));
    errors.chain(listed.iter().map(|(name, why)| format!("{}: {why}", files.locate(name)))).collect()
}

fn describe(state: &State, command: &Command, report: &mut SettingsReport) {
    let mut add = |key: &str, before, after| report.changes.push(SettingChange { key: key.into(), before, after });
    match command {
        Command::ReplacePolicy { over, .. } => {
            add(POLICY, json!(format!("version {over}")), json!(format!("version {}", over + 1)))
        }
        Command::SetDerpRegions { regions } => {
            add(DERP_PATHS, state.derp_regions().keys().copied().collect(), regions.iter().map(|it| it.id).collect());
        }
        Command::ReplaceSettings { settings, .. } => {
            let effects = effects::of(state, settings);
            report.changes.extend(effects.changes);
            report.warnings.extend(effects.warnings);
            report.renamed_nodes = effects.renamed_nodes;
        }
        _ => {}
    }
}
