//! Groups the subcommands of `hsraft --help` by task; clap has one heading for all of them.

use std::fmt::Write;

use clap::Command;

const GROUPS: [(&str, &[&str]); 8] = [
    ("Set up a member", &["init", "join", "serve", "configtest", "check"]),
    ("Manage the tailnet", &["users", "nodes", "services", "preauthkeys", "auth", "ssh", "policy", "lock", "settings"]),
    ("Connect other programs", &["apikeys", "oauth-clients", "federated-identities", "webhooks"]),
    (
        "Monitor and troubleshoot",
        &["status", "history", "members", "health", "diagnose", "audit", "verify", "explain", "debug"],
    ),
    (
        "Maintain the cluster",
        &[
            "token",
            "member",
            "relays",
            "urls",
            "drain",
            "undrain",
            "restart",
            "transfer-leader",
            "leave",
            "upgrade",
            "clock",
            "cert",
            "key",
        ],
    ),
    ("Back up and recover", &["snapshot", "recovery-key", "recover", "data", "drill"]),
    ("Migrate from Headscale", &["config", "import", "export"]),
    ("Tools", &["lab", "mockoidc", "generate", "completion", "manual", "version", "help"]),
];

/// The description of clap's own subcommand, which exists only once the grammar is built.
const HELP: &str = "Print this message or the help of the given subcommand(s)";

/// Replaces the list of subcommands in the help of the top level.
pub fn apply(command: Command) -> Command {
    let (header, literal) = (*command.get_styles().get_header(), *command.get_styles().get_literal());
    let width = GROUPS.iter().flat_map(|(_, names)| *names).map(|name| name.len()).max().unwrap_or_default();
    let mut text = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (title, names) in GROUPS {
        let _ = writeln!(text, "\n{header}{title}:{header:#}");
        for name in names {
            let about = command.find_subcommand(name).and_then(Command::get_about).map(ToString::to_string);
            let _ = writeln!(text, "  {literal}{name:width$}{literal:#}  {}", about.as_deref().unwrap_or(HELP));
        }
    }
    let _ = write!(text, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    command.help_template(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_visible_command_is_in_exactly_one_group() {
        let mut command = crate::command();
        command.build();
        let mut visible: Vec<&str> =
            command.get_subcommands().filter(|below| !below.is_hide_set()).map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        visible.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, visible);
    }

    #[test]
    fn the_help_has_the_groups_and_all_options() {
        let help = crate::command().render_help().to_string();
        for text in
            ["\nBack up and recover:\n  snapshot              Save, list", "--config", "--socket", "Start here:"]
        {
            assert!(help.contains(text), "{text:?} is not in {help}");
        }
        assert!(!help.contains("Commands:"), "{help}");
    }
}
