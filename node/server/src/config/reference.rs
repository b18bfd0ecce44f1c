//! The sample file and the reference page, made from the table of keys.

use std::fmt::Write;

use super::keys::{Change, KEYS, Key, Kind, RETIRED, Sample, Scope};

const SAMPLE_HEAD: &str = "\
# Sample hsraft configuration with the commonly used settings. `hsraft init` writes a much shorter file, which is the
# same on every member. To check a file without starting a member, run:
#   hsraft configtest --config /etc/hsraft/config.yaml
#
# Settings marked (shared) are stored in the cluster. They are taken from this file when the cluster is created, and
# after an edit by a restart or by hsraft settings reload, which also lists the changes that require a restart.
# For all settings, with their types and defaults, see docs/reference/configuration.md.

";

/// `deploy/config/config.yaml`.
pub fn sample() -> String {
    let keys: Vec<&Key> = KEYS.iter().filter(|key| key.sample != Sample::Absent).collect();
    lines(&keys, 0, false).iter().fold(SAMPLE_HEAD.to_owned(), |text, line| text + line.trim_end() + "\n")
}

/// The keys of one section. `is_off`: the section is commented out as a whole.
fn lines(keys: &[&Key], depth: usize, is_off: bool) -> Vec<String> {
    let part = |key: &Key| key.path.split('.').nth(depth).unwrap_or_default();
    let mut lines = Vec::new();
    let mut after_section = false;
    for group in keys.chunk_by(|one, other| part(one) == part(other)) {
        let name = part(group[0]);
        let is_commented = group.iter().all(|key| matches!(key.sample, Sample::Commented(_)));
        let off = if is_commented && !is_off { "# " } else { "" };
        let is_section = group[0].path.split('.').count() > depth + 1;
        if depth == 0 && !lines.is_empty() && (is_section || after_section) {
            lines.push(String::new());
        }
        after_section = is_section;
        if is_section {
            lines.push(format!("{off}{name}:"));
            let inner = self::lines(group, depth + 1, is_off || is_commented);
            lines.extend(inner.into_iter().map(|line| format!("{off}  {line}")));
        } else {
            let shared = if group[0].scope == Scope::Cluster { " (shared)" } else { "" };
            lines.extend(comment(&format!("{}{shared}", group[0].help), 116 - 4 * depth));
            lines.push(format!("{off}{name}: {}", group[0].example()));
        }
    }
    lines
}

fn comment(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec!["#".to_owned()];
    for word in text.split(' ') {
        if lines.last().is_some_and(|line| line.chars().count() + word.chars().count() >= width) {
            lines.push("#".to_owned());
        }
        if let Some(line) = lines.last_mut() {
            *line += &format!(" {word}");
        }
    }
    lines
}

const PAGE_HEAD: &str = "\
# Configuration reference

This page lists every configuration key and environment variable. To change a setting on a running cluster, see
[Configure a cluster](../cluster/configuration.md).

A member reads `/etc/hsraft/config.yaml`, or the file passed with `--config`. `hsraft init` writes this file, and
`hsraft join` copies it from the cluster. The keys are the same as Headscale's, except for the `cluster` section, which
is specific to hsraft. The [sample configuration](../../deploy/config/config.yaml) has values that you can copy. To
convert a file written for Headscale 0.22 to 0.28, run `hsraft migrate config FILE`.

## Validation

`hsraft configtest --config FILE` performs the same checks as `hsraft serve` and exits with the same code. It resolves
host names in listen addresses, but it does not open the configured ports, write files or contact other servers. It
therefore does not detect a port that is in use, a missing write permission, or an identity provider that is down.

A value that a running cluster would reject on reload, such as an invalid policy file, is an error for a new cluster and
a warning otherwise. An empty data directory counts as a new cluster unless you pass `--joining`.

An unknown key causes a warning. An unknown key in the `oidc` section may be a misspelled restriction, so
`hsraft configtest` reports it as an error. A member still starts with such a key, but it refuses sign-ins through the
identity provider and reports the key in `hsraft status` until you remove the key and restart the member.

## File format

The following rules also apply to DERP map files and to the extra records file. Problems are reported with the file,
line and key.

| Subject | Rule |
|---|---|
| Format | YAML or JSON, in UTF-8, or in UTF-16 with a byte order mark, up to 8 MiB. Anchors and `<<` merges are supported. Only the first document is read. |
| Keys | Keys are case-insensitive. In the configuration file, `dns.magic_dns: false` is equivalent to the nested form. |
| Booleans | `true`, `yes`, `on` and `1` are true; `false`, `no`, `off` and `0` are false. `yes` and `on` cause a warning, because Headscale treats them as false. |
| Durations | A number with a unit, such as `90s`, `1h30m` or `180d`. |
| Empty values | Null, `\"\"`, `[]` and `{}` select the default. |
| Lists | A list can also be a single string that contains JSON, or items separated by spaces or commas. |
| Listen addresses | `:port`, `0.0.0.0:port` and `[::]:port` listen on IPv4 and IPv6, or only on IPv4 if the host has no IPv6. A host name is resolved at startup. |
| Names and URLs | They are sent to clients in lowercase ASCII (IDNA), without a trailing dot or default port. If `oidc.issuer` is set, `server_url` is kept as written, because identity providers compare the callback URL exactly. |
| Values that clients cannot use | These cause a warning: DNS over TLS, DNS over HTTPS with a provider that clients do not know, wildcards, unsupported record types, a relay without a host name, and no relay at all. A prefix outside the range that clients accept is replaced by that range. |
| Relay names | A missing or duplicate name is replaced. |
| `derp.urls` | Up to 10 redirects are followed, but never from HTTPS to HTTP. Credentials in a URL are sent only to that URL's server. |

Each member checks the file in `dns.extra_records_path` twice a second, so you can edit it, rename another file over it,
or update it as a Kubernetes volume. An edit changes only the names that it touches, even if it was made while the member was
down. A file that merely differs from another member's file changes nothing. If the file is missing, empty or invalid,
the cluster keeps its records and `hsraft status` reports the problem. To remove all records, write `[]` to the file.

## Environment variables

Every key, including a deprecated one, can be set in the environment, which takes precedence over the file. The name of
the variable is `HSRAFT_` or `HEADSCALE_` followed by the key in uppercase, with underscores instead of dots, such as
`HSRAFT_CLUSTER_NAME`. Write a section as JSON:
`HEADSCALE_DNS_NAMESERVERS_SPLIT='{\"corp.example.com\": [\"10.0.0.53\"]}'`.

An empty `HEADSCALE_` variable is treated as unset, whereas an empty `HSRAFT_` variable clears the key. If `server_url`
is set in the environment, no file is required. An unknown variable with either prefix causes a warning, except for the
variables of the CLI and those that Kubernetes sets for a Service.

A member also reads these variables:

| Variable | Description |
|---|---|
| `HSRAFT_CONFIG`, `HEADSCALE_CONFIG` | Path of the configuration file, if `--config` is not passed. |
| `HOSTNAME` | Default for `cluster.name`. |
| `RUST_LOG` | Log filter. It takes precedence over `log.level`. |
| `SSL_CERT_FILE` | CA bundle for ACME, OIDC, `derp.urls` and webhooks. |
| `AWS_…` | Defaults for the keys in `cluster.backup_s3`. |

## How to read the tables

The Scope column shows where a value is kept:

* **cluster**: The value is stored in the cluster. It is taken from the file when the cluster is created, and after an edit.
* **cluster or member**: If `hsraft settings set` or the console has stored a value, all members use it at once. Otherwise, as for **member**.
* **all members**: Each member reads the value from its own file, and you must [keep it the same](#keys-to-keep-the-same).
* **member**: Each member reads the value from its own file. The values may differ.
* **host**: The value differs between hosts, and `hsraft join` does not copy it.

The Applied on column shows when a changed value takes effect:

* **reload**: After you run `hsraft settings reload` on each member, or restart it.
* **restart**: After you restart the member. A reload logs the changed keys that require a restart.
* **creation**: Only when a member or a cluster is created.
";

/// `docs/reference/configuration.md`.
pub fn page() -> String {
    let section = |key: &Key| key.path.split_once('.').map_or("General", |(section, _)| section);
    let mut names: Vec<&str> = Vec::new();
    for key in KEYS {
        if !names.contains(&section(key)) {
            names.push(section(key));
        }
    }
    let mut page = PAGE_HEAD.to_owned();
    for name in names {
        page += &format!(
            "\n## {name}\n\n| Key | Type | Default | Scope | Applied on | Description |\n|---|---|---|---|---|---|\n"
        );
        KEYS.iter().filter(|key| section(key) == name).for_each(|key| page += &row(key));
    }
    page += &equal_keys();
    page += "\n## Deprecated and ignored keys\n\nEach of these keys, except those of Headscale 0.30 that are used, causes a warning.\nA current key takes precedence over \
             the key that it replaced, and\n`dns_config` is ignored if `dns.base_domain` or `dns.magic_dns` is set.\n\n\
             | Key | Value is | Advice |\n|---|---|---|\n";
    for (key, retired) in RETIRED {
        let start = if retired.successor().is_some() { "used" } else { "ignored" };
        writeln!(page, "| `{key}` | {start} | {} |", retired.advice()).expect("a string grows");
    }
    page
}

fn equal_keys() -> String {
    let mut by_reason: Vec<(&str, Vec<String>)> = Vec::new();
    for key in KEYS {
        let (Scope::Equal(why), name) = (key.scope, format!("`{}`", key.path)) else { continue };
        match by_reason.iter_mut().find(|(known, _)| *known == why) {
            Some((_, names)) => names.push(name),
            None => by_reason.push((why, vec![name])),
        }
    }
    let head = "\n## Keys to keep the same\n\n`hsraft join` copies these keys. To change one, edit the file of every member.\n\n\
                | Keys | Why the cluster does not store them |\n|---|---|\n";
    by_reason
        .iter()
        .fold(head.to_owned(), |text, (why, names)| text + &format!("| {} | {} |\n", names.join(", "), described(why)))
}

fn row(key: &Key) -> String {
    let value = match key.kind {
        Kind::Text => "string".to_owned(),
        Kind::Url => "URL".to_owned(),
        Kind::Flag => "boolean".to_owned(),
        Kind::Number => "number".to_owned(),
        Kind::Duration => "duration".to_owned(),
        Kind::Address => "`host:port`, `:port`".to_owned(),
        Kind::Path => "path".to_owned(),
        Kind::File => "file path".to_owned(),
        Kind::Prefix => "prefix".to_owned(),
        Kind::Mode => "octal mode".to_owned(),
        Kind::List => "list".to_owned(),
        Kind::Section => "section".to_owned(),
        Kind::Choice(names) => names.join(", "),
    };
    let default = match key.literal() {
        Some(text) => format!("`{text}`"),
        None => key.default.trim_matches(['(', ')']).to_owned(),
    };
    let scope = match key.scope {
        Scope::Cluster => "cluster",
        Scope::Stored(_) => "cluster or member",
        Scope::Equal(_) => "all members",
        Scope::Member => "member",
        Scope::Machine => "host",
    };
    let change = match key.change {
        Change::Reload => "reload",
        Change::Restart => "restart",
        Change::RestartWhenAddedOrRemoved => "reload (restart to add or remove)",
        Change::OnlyWhenCreated => "creation",
    };
    format!("| `{}` | {value} | {default} | {scope} | {change} | {} |\n", key.path, described(key.help))
}

/// A description with its keys as code, and the page of the manual that it names as a link.
fn described(help: &str) -> String {
    let word = |word: &str| {
        let (name, end) = word.split_at(word.trim_end_matches(['.', ',']).len());
        match name.strip_prefix("docs/") {
            Some(path) => format!("[{path}](../{path}){end}"),
            None if KEYS.iter().any(|key| key.path == name) => format!("`{name}`{end}"),
            None => word.replace('*', "\\*"),
        }
    };
    help.split(' ').map(word).collect::<Vec<_>>().join(" ")
}
