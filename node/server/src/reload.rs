//! What a member takes over from its files while it runs (SIGHUP), and what waits for a restart.

use std::fmt;

use state_machine::{Command, CommandResult, Feature, Outcome, State};

use crate::{
    certificates::{client_certificate, tls},
    config::replicated::{FILE_OF, regions_for, shared_settings},
    options::Options,
    relay::derp_map::has_regions,
    server::Server,
    settings::{differences, differing_keys},
};

/// The result of a reload, key by key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReloadReport {
    /// Differed, and is in force now.
    pub taken: Vec<String>,
    /// Differs and was not taken over, with the reason.
    pub refused: Vec<String>,
    /// Differs and needs a restart; filled in by who has read the file.
    pub restart: Vec<&'static str>,
}

impl ReloadReport {
    /// One line for the log.
    pub fn log(&self) {
        let list = |items: &[String]| if items.is_empty() { "nothing".to_owned() } else { items.join(", ") };
        let restart = if self.restart.is_empty() { "nothing".to_owned() } else { self.restart.join(", ") };
        match self.refused.is_empty() && self.restart.is_empty() {
            true => tracing::info!(taken = list(&self.taken), "reloaded"),
            false => tracing::warn!(
                taken = list(&self.taken),
                refused = list(&self.refused),
                needs_restart = restart,
                "reloaded in part"
            ),
        }
    }

    fn heard(&mut self, what: impl fmt::Display, answer: Result<CommandResult, raft::ProposeError>) {
        match answer {
            Ok(Ok(Outcome::Unchanged)) => {}
            Ok(Ok(_)) => self.taken.push(what.to_string()),
            Ok(Err(refusal)) => self.refused.push(format!("{what} ({refusal})")),
            Err(error) => self.refused.push(format!("{what} ({error})")),
        }
    }
}

impl Server {
    /// Takes over what a file says anew: settings all members share, the policy of `policy.path`, the regions of
    /// `derp.paths`, and certificates. For SIGHUP: somebody asked.
    pub async fn reload(&self, new: &Options) -> ReloadReport {
        let mut report = ReloadReport::default();
        self.reload_certificates(new, &mut report);
        let (cluster, by) = (self.cluster(), &self.options.name);
        let propose = async |command| cluster.propose(by, command).await.map(|applied| applied.answer);

        let turn = self.settings_file.take_turn().await;
        let state = cluster.confirm().await.unwrap_or_else(|_| cluster.latest());
        // What older members could not hold waits, and holds up nothing else.
        let level = state.feature_level();
        for key in new.oidc.iter().flat_map(|oidc| &oidc.misspelled) {
            report.refused.push(format!("the oidc rules ({key} is unknown; see: hsraft configtest)"));
        }
        let mut file = shared_settings(new);
        self.settings_file.replace(file.clone());
        let mut merged = self.settings_file.merged(&state);
        if new.extra_records_path.is_some() && file.extra_records.is_empty() && file.dns_aliases.is_empty() {
            // The file may be half written. Its watcher tells that from an empty list.
            for settings in [&mut merged, &mut file] {
                settings.extra_records.clone_from(&state.settings().extra_records);
                settings.dns_aliases.clone_from(&state.settings().dns_aliases);
            }
        }
        if !state.has(Feature::SharedSignInRules) && file.oidc == shared_settings(&self.options).oidc {
            // This member follows the rules that it was started with.
            (merged.oidc, file.oidc) = (None, None);
        }
        for kept in differences(&merged, &file) {
            report
                .refused
                .push(format!("{kept} (changed elsewhere, not in this file; copy the cluster's value into it)"));
        }
        let settings = merged.as_of(level);
        let later = differing_keys(&settings, &merged);
        if !later.is_empty() {
            report.refused.push(format!("settings: {} (run hsraft upgrade finalize first)", later.join(", ")));
        }
        let keys = differing_keys(state.settings(), &settings);
        if !keys.is_empty() {
            for difference in differences(state.settings(), &settings) {
                tracing::info!(difference, "applying a setting from the configuration file");
            }
            let command =
                Command::ReplaceSettings { seen: Box::new((**state.settings()).clone()), settings: Box::new(settings) };
            report.heard(format_args!("settings: {}", keys.join(", ")), propose(command).await);
        }
        if !self.settings_file.settle(by).await {
            report.refused.push("storing the file's settings (no quorum; reload again)".to_owned());
        }
        self.records_file.send_replace(new.extra_records_path.clone());
        drop(turn);
        if let Some(text) = &new.policy {
            self.policy_file.send_replace(Some(text.as_str().into()));
        }
        if let Some(text) = &new.policy
            && state.policy().is_none_or(|known| *known.text != **text)
        {
            let command = Command::SetPolicy { text: text.as_str().into(), author: format!("{FILE_OF}{by}") };
            // Until an upgrade is finished the log takes what the older program took.
            match policy::Policy::parse(text) {
                Ok(_) if was_replaced_by_api(&state, text) => {
                    report.refused.push("policy.path (changed through the API, not in this file; edit it)".to_owned());
                }
                Ok(_) => report.heard("policy.path", propose(command).await),
                Err(rejection) => report.refused.push(format!("policy.path ({rejection})")),
            }
        }
        // With URLs the chore merges; it has the lists it was started with.
        if new.derp.urls.is_empty() {
            let regions = regions_for(&state, &new.derp.fixed_regions());
            if !has_regions(&state, &regions) {
                report.heard("derp.paths", propose(Command::SetDerpRegions { regions }).await);
            }
        }
        report
    }

    fn reload_certificates(&self, new: &Options, report: &mut ReloadReport) {
        self.files.send_replace(client_certificate::CertificateFiles::of(new));
        let disk = &*self.world.disk;
        if let (Some(certificate), Some(files)) = (&self.certificate, &new.client_tls) {
            match certificate.reload(files, disk) {
                Ok(true) => report.taken.push("tls_cert_path".to_owned()),
                Ok(false) => {}
                Err(error) => report.refused.push(format!("tls_cert_path ({error})")),
            }
        }
        let relays = self.relay().zip(new.relay.as_ref().and_then(|relay| relay.tls.as_ref()));
        if let Some((relay, files)) = relays {
            let read = tls::files(files, disk)
                .map_err(|error| error.to_string())
                .and_then(|(chain, key)| derp::Certificate::from_pem(&chain, &key).map_err(|error| error.to_string()));
            match read {
                Ok(certificate) if relay.certificate_leaf().as_ref() != Some(certificate.leaf()) => {
                    relay.replace_certificate(certificate);
                    report.taken.push("the relay's certificate".to_owned());
                }
                Ok(_) => {}
                Err(error) => report.refused.push(format!("the relay's certificate ({error})")),
            }
        }
    }
}

/// Whether this is the last policy that came from a file, and a member without one has set another since.
fn was_replaced_by_api(state: &State, text: &str) -> bool {
    let last = state.policy_history().values().rev().find(|version| version.author.starts_with(FILE_OF));
    last.is_some_and(|version| *version.text == *text && state.policy().is_some_and(|now| now.number > version.number))
}
