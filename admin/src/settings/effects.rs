//! What a change of the settings does to the nodes.

use api::settings::SettingsReport;
use state_machine::{Settings, State, StoredOption, counted};

use super::values::{all_entries, changes};

/// The report for replacing the settings of this state.
pub fn of(state: &State, new: &Settings) -> SettingsReport {
    let (old, nodes) = (state.settings(), state.nodes());
    let is_renaming = old.base_domain != new.base_domain || (old.magic_dns && !new.magic_dns);
    let outside = |it: &Settings| {
        let is_outside = |node: &&std::sync::Arc<state_machine::Node>| {
            node.ipv4.is_some_and(|ip| it.prefix_v4.is_none_or(|prefix| !prefix.contains(&ip)))
                || node.ipv6.is_some_and(|ip| it.prefix_v6.is_none_or(|prefix| !prefix.contains(&ip)))
        };
        nodes.values().filter(is_outside).count()
    };
    let mut warnings = Vec::new();
    if outside(new) > outside(old) {
        warnings.push(format!(
            "addresses outside the prefixes stay in use by {}; see hsraft nodes set-ip and hsraft nodes backfillips",
            counted(outside(new), "node")
        ));
    }
    if old.server_url != new.server_url {
        warnings.extend(api::urls::UrlList::counts(state).unserved(std::slice::from_ref(&new.server_url)).map(|it| {
            format!(
                "keep {} working: it is the login server of {}; see cluster.extra_urls",
                it.url,
                counted(it.nodes, "node")
            )
        }));
    }
    if state.offboarding_interval().is_some() && !new.oidc.iter().any(|rules| rules.offboarding) {
        warnings
            .push("turning offboarding off deletes all refresh tokens; to be checked again, users must sign in".into());
    }
    let [old_issuer, issuer] = [old, new].map(|it| it.options.get(StoredOption::ISSUER).map(ToString::to_string));
    if let Some(issuer) = issuer.filter(|issuer| Some(issuer) != old_issuer.as_ref()) {
        let start = state_machine::provider_id(&issuer, "") + "/";
        let others =
            state.users().values().filter(|it| !it.provider_id.is_empty() && !it.provider_id.starts_with(&start));
        warnings.extend(Some(others.count()).filter(|count| *count > 0).map(|count| {
            format!(
                "the identities of {} have another issuer; see: hsraft users change-issuer --help",
                counted(count, "user")
            )
        }));
    }
    SettingsReport {
        changes: changes(&all_entries(old), &all_entries(new)),
        renamed_nodes: if is_renaming { nodes.len() } else { 0 },
        cut_off_nodes: Some(0),
        warnings,
        ..SettingsReport::default()
    }
}
