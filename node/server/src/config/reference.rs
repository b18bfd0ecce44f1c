//! The sample file and the reference page, made from the table of keys.

use std::fmt::Write;

use super::keys::{Change, KEYS, Key, Kind, RETIRED, Sample, Scope};

const SAMPLE_HEAD: &str = "\
# Every key that people set, with a value to copy. `hsraft init` writes a file of some fifteen lines, the same for all members.
# Check a file without starting anything: hsraft configtest --config /etc/hsraft/config.yaml
#
# (shared): the value is part of the cluster. The file counts when the cluster is created, and after a reload:
# systemctl reload hsraft. The log then names the keys that need a restart.
# Types and defaults: runbook configuration.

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
# Configuration

A member reads `/etc/hsraft/config.yaml`, or the file named with `--config`. `hsraft init` writes it, and `hsraft join` copies it
from the cluster. The keys are Headscale's; the section `cluster` is hsraft's own. [config.yaml](../config/config.yaml) shows them
with values to copy.

| to | command |
|---|---|
| check a file without starting | `hsraft configtest --config FILE` |
| apply a changed file | `systemctl reload hsraft` on each member; the log names the keys that need a restart |
| convert a file of Headscale 0.22 to 0.28 | `hsraft config migrate FILE` |

`hsraft configtest` makes the checks of `hsraft serve` and exits with the same code. It opens no configured port, writes nothing
and contacts nobody, so it does not notice a port in use, a missing permission to write, or a login provider that is down. What a
running cluster would refuse at a reload, such as a broken policy file, is an error for a new cluster and a warning otherwise.
An empty data folder counts as a new cluster, unless you pass `--joining`.

An unknown key is a warning. Below `oidc` it may be a misspelled restriction, so it is an error for `hsraft configtest`. A member
still starts with it, refuses sign-in with the login provider, and names the key in `hsraft status` until it is restarted without it.

## How files are read

These rules also hold for DERP maps and the file of extra records. Problems are reported with file, line and key.

| subject | rule |
|---|---|
| format | YAML or JSON, in UTF-8 or UTF-16, up to 8 MiB. Anchors and `<<` work. Only the first document is read. |
| keys | In any case. In the configuration, `dns.magic_dns: false` is the same as the nested form. |
| flags | `true`, `yes`, `on`, `1`; `false`, `no`, `off`, `0`. Headscale's configuration reads `yes` and `on` as false, so these get a warning. |
| empty values | Null, `\"\"`, `[]` and `{}` mean the default. |
| lists | Also one text: words separated by blanks or commas, or JSON. |
| listen addresses | `:port`, `0.0.0.0:port` and `[::]:port` listen on IPv4 and IPv6, or on IPv4 where the machine has no IPv6. A host name is resolved at the start. |
| names and URLs | Sent in lower case and ASCII (IDNA), without final dot or default port. With `oidc.issuer`, `server_url` stays as written, because providers compare the callback URL exactly. |
| what clients cannot use | A warning: DNS over TLS, DNS over HTTPS of a provider that clients do not know, wildcards, other record types, a relay without a host name, no relay at all. A prefix outside the clients' range is replaced by that range. |
| relay names | A missing or repeated name is replaced. |
| `derp.urls` | Up to 10 redirects, but none from https to http. Credentials in a URL go only to its own server. |

Each member looks at the file of `dns.extra_records_path` twice a second, so it may be edited, renamed into place or swapped as a
Kubernetes volume. An edit, also one made while the member was down, replaces the cluster's records. A file that only differs
from another member's changes nothing. While the file is missing, empty or invalid the records stay, and `hsraft status` says
why; write `[]` to remove them all.

## Variables

Every key, also an old one, can come from the environment, which wins over the file: `HSRAFT_` or `HEADSCALE_`, then the key in
capitals with underscores for dots, such as `HSRAFT_CLUSTER_NAME`. A section is JSON:
`HEADSCALE_DNS_NAMESERVERS_SPLIT='{\"corp.example.com\": [\"10.0.0.53\"]}'`. An empty `HEADSCALE_` variable is not set; an empty
`HSRAFT_` variable empties the key. With `server_url` in the environment no file is needed. An unknown variable is a warning,
except those of the command line and those that Kubernetes sets for a Service.

| variable | meaning |
|---|---|
| `HSRAFT_CONFIG`, `HEADSCALE_CONFIG` | the file, without `--config` |
| `HOSTNAME` | `cluster.name`, where the file has none |
| `RUST_LOG` | wins over `log.level` |
| `SSL_CERT_FILE` | CA bundle for ACME, OIDC, `derp.urls` and webhooks |
| `AWS_…` | what `cluster.backup_s3` leaves out |

The tables use these words:

| word | meaning |
|---|---|
| cluster | Part of the cluster: the file counts when the cluster is created and after a reload. |
| member | Each member reads its own file; write the same everywhere. |
| machine | Differs between machines; `hsraft join` does not copy it. |
| reload, restart | What applies a changed value. |
| creation | Read only when a member or a cluster is created. |
";

/// `deploy/runbooks/configuration.md`.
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
            "\n## {name}\n\n| key | value | default | for | applied by | meaning |\n|---|---|---|---|---|---|\n"
        );
        KEYS.iter().filter(|key| section(key) == name).for_each(|key| page += &row(key));
    }
    page += "\n## Old keys\n\nEach causes a warning. A new key wins over its old one, and `dns_config` is not read beside \
             `dns.base_domain` or `dns.magic_dns`.\n\n| key | its value is | advice |\n|---|---|---|\n";
    for (key, retired) in RETIRED {
        let start = if retired.successor().is_some() { "used" } else { "ignored" };
        writeln!(page, "| `{key}` | {start} | {} |", retired.advice()).expect("a string grows");
    }
    page
}

fn row(key: &Key) -> String {
    let value = match key.kind {
        Kind::Text => "text".to_owned(),
        Kind::Url => "URL".to_owned(),
        Kind::Flag => "true, false".to_owned(),
        Kind::Number => "number".to_owned(),
        Kind::Duration => "duration: `90s`, `1h30m`, `180d`".to_owned(),
        Kind::Address => "`host:port`, `:port`".to_owned(),
        Kind::Path => "path".to_owned(),
        Kind::File => "path of a file".to_owned(),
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
        Scope::Member => "member",
        Scope::Machine => "machine",
    };
    let change = match key.change {
        Change::Reload => "reload",
        Change::Restart => "restart",
        Change::RestartWhenAddedOrRemoved => "reload; restart when added or removed",
        Change::OnlyWhenCreated => "creation",
    };
    format!("| `{}` | {value} | {default} | {scope} | {change} | {} |\n", key.path, key.help)
}
