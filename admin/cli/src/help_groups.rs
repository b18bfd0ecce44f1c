//! Groups the subcommands of `hsraft --help` by task; clap has one heading for all of them.

use std::fmt::Write;

use clap::Command;

const GROUPS: [(&str, &[&str]); 4] = [
    ("Set up", &["init", "join", "serve", "migrate", "lab"]),
    ("Manage the tailnet", &["users", "nodes", "preauthkeys", "auth", "policy", "dns", "services"]),
    ("Connect other programs", &["apikeys", "oauth-clients"]),
    ("Operate the cluster", &["status", "member", "cluster", "settings", "backup", "key", "explain"]),
];

/// Rarely needed, so only their names are listed.
const TOOLS: [&str; 7] = ["completion", "configtest", "debug", "generate", "health", "mockoidc", "version"];

/// Replaces the list of subcommands in the help of the top level.
pub fn apply(command: Command) -> Command {
    let (header, literal) = (*command.get_styles().get_header(), *command.get_styles().get_literal());
    let width = GROUPS.iter().flat_map(|(_, names)| *names).map(|name| name.len()).max().unwrap_or_default();
    let mut text = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (title, names) in GROUPS {
        let _ = writeln!(text, "\n{header}{title}:{header:#}");
        for name in names {
            let about = command.find_subcommand(name).and_then(Command::get_about).cloned().unwrap_or_default();
            let _ = writeln!(text, "  {literal}{name:width$}{literal:#}  {about}");
        }
    }
    let _ = writeln!(text, "\n{header}Tools, as in Headscale:{header:#}\n  {literal}{}{literal:#}", TOOLS.join(", "));
    let _ = write!(text, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    command.help_template(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_visible_command_is_in_exactly_one_group() {
        let command = crate::command();
        let mut visible: Vec<&str> =
            command.get_subcommands().filter(|below| !below.is_hide_set()).map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).chain(TOOLS).collect();
        visible.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, visible);
    }

    #[test]
    fn the_help_has_the_groups_and_all_options() {
        let help = crate::command().render_help().to_string();
        for text in ["\nOperate the cluster:\n  status         Show cluster", "--config", "--socket", "Start here:"] {
            assert!(help.contains(text), "{text:?} is not in {help}");
        }
        assert!(!help.contains("Commands:"), "{help}");
    }
}
