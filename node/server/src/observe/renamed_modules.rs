//! Log filters name modules, so the names that a release had keep selecting the same messages.

/// Each module that logs, with its name up to 0.2.0 and its name now.
const RENAMED: &[(&str, &str)] = &[
    ("node::acme", "node::certificates::acme"),
    ("node::atlas", "node::control::atlas"),
    ("node::cert_dns", "node::certificates::cert_dns"),
    ("node::cert_dns::serve", "node::certificates::cert_dns::serve"),
    ("node::journal", "node::process::journal"),
    ("node::listen", "node::net"),
    ("node::listen::api_server", "node::net::api_server"),
    ("node::listen::connection_limit", "node::net::connection_limit"),
    ("node::listen::forwarded", "node::net::forwarded"),
    ("node::machine", "node::host::machine"),
    ("node::preflight", "node::host::preflight"),
    ("node::presence", "node::control::presence"),
    ("node::proxy", "node::net::proxy"),
    ("node::public_address", "node::host::public_address"),
    ("node::quarantine_notice", "node::listen::quarantine_notice"),
    ("node::service_manager", "node::process::service_manager"),
    ("node::tasks", "node::process::task"),
    ("node::tasks::activity_log", "node::observe::activity_log"),
    ("node::tasks::addresses", "node::host::addresses"),
    ("node::tasks::certificate_orders", "node::certificates::orders"),
    ("node::tasks::client_certificate", "node::certificates::client_certificate"),
    ("node::tasks::derp_map", "node::config::replicated"),
    ("node::tasks::derp_map", "node::relay::derp_map"),
    ("node::tasks::draining", "node::control::draining"),
    ("node::tasks::duplicated_nodes", "node::control::duplicated_nodes"),
    ("node::tasks::elapse", "node::control::elapse"),
    ("node::tasks::extra_records", "node::settings::extra_records"),
    ("node::tasks::member_loss", "node::control::member_loss"),
    ("node::tasks::policy_drift", "node::settings"),
    ("node::tasks::rebalance", "node::control::placement"),
    ("node::tasks::relay_probes", "node::relay::probes"),
    ("node::tasks::restart", "node::server::restart"),
    ("node::tasks::router_probes", "node::control::router_probes"),
    ("node::tasks::settings_drift", "node::settings"),
    ("node::tasks::text_records", "node::certificates::text_records"),
    ("node::tasks::webhooks", "node::webhooks"),
    ("node::tasks::webhooks::batch", "node::webhooks::batch"),
    ("raft::apply", "raft::engine::apply"),
    ("raft::cluster", "raft::member::cluster"),
    ("raft::data_dir::replace", "raft::storage::data_dir::replace"),
    ("raft::disk_space", "raft::storage::disk_space"),
    ("raft::drills", "raft::runtime::drills"),
    ("raft::engine", "raft::engine::leadership"),
    ("raft::forward", "raft::requests::forward"),
    ("raft::founding", "raft::membership::founding"),
    ("raft::join::address", "raft::membership::join::address"),
    ("raft::join::client", "raft::membership::join::client"),
    ("raft::join::server", "raft::membership::join::server"),
    ("raft::keyring", "raft::sealing::keyring"),
    ("raft::log", "raft::engine::log"),
    ("raft::peers::dial", "raft::transport::dial"),
    ("raft::peers::listen", "raft::transport::listen"),
    ("raft::peers::server", "raft::transport::server"),
    ("raft::propose", "raft::requests::propose"),
    ("raft::quarantine", "raft::integrity::quarantine"),
    ("raft::renewal", "raft::pki::renewal"),
    ("raft::rotation", "raft::sealing::rotation"),
    ("raft::seal", "raft::sealing"),
    ("raft::snapshot", "raft::storage::snapshot"),
    ("raft::start::open", "raft::member::start::open"),
    ("raft::store::writer", "raft::storage::writer"),
    ("raft::task_group", "raft::runtime::task_group"),
    ("raft::tasks::announce", "raft::membership::announce"),
    ("raft::tasks::certificate", "raft::pki::renewal_task"),
    ("raft::tasks::disk_space", "raft::storage::space_monitor"),
    ("raft::tasks::integrity", "raft::integrity::damage"),
    ("raft::tasks::links", "raft::transport::probes"),
    ("raft::tasks::membership", "raft::membership::voters"),
    ("raft::tasks::scrub", "raft::integrity::scrub::schedule"),
    ("raft::tasks::sealing_key", "raft::sealing::completion"),
    ("raft::tasks::slow_disk", "raft::storage::slow_disk"),
    ("raft::tasks::timing", "raft::engine::timing"),
];

/// Adds a directive for each renamed module that `filter` selects only by its old name.
pub fn with_current_names(filter: &str) -> String {
    let directives =
        filter.split(',').map(|directive| directive.split_at(directive.find(['=', '[']).unwrap_or(directive.len())));
    let added = RENAMED.iter().filter_map(|(old, new)| {
        // As in tracing, the longest prefix decides.
        let matching = directives.clone().filter(|(target, _)| old.starts_with(target));
        let (target, level) = matching.max_by_key(|(target, _)| target.len())?;
        (!new.starts_with(target)).then(|| format!("{new}{level},"))
    });
    // Of two directives for one module the later one counts, and that is the operator's.
    added.collect::<String>() + filter
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::*;

    fn logs_details(filter: &str, module: &str) -> bool {
        with_current_names(filter).parse::<Targets>().unwrap().would_enable(module, &Level::DEBUG)
    }

    #[test]
    fn old_names_select_the_same_modules() {
        assert!(logs_details("info,raft::peers=debug", "raft::transport::listen"));
        assert!(logs_details("info,node::tasks", "node::webhooks"));
        assert!(!logs_details("info,node::tasks=debug", "node::control::session"));
        assert!(!logs_details("node::tasks::webhooks=off,node::tasks=debug", "node::webhooks"));
        assert!(!logs_details("node::webhooks=off,node::tasks=debug", "node::webhooks"));
    }

    #[test]
    fn other_filters_are_unchanged() {
        for filter in ["", "info", "warn,raft=debug", "node::control=debug,info", "[span{a=1,b=2}]=debug"] {
            assert_eq!(with_current_names(filter), filter);
        }
    }
}
