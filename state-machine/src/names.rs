//! Creates DNS labels from host names, and checks the names of other objects.

use std::collections::BTreeSet;

use tailcfg::TAGS_MAX;

use crate::{Reason, apply::Feature, model::*, reason, retired_names::Claimant, state::State};

/// RFC 1035, 2.3.4.
pub(crate) const LABEL_BYTES_MAX: usize = 63;

/// The label for host names without a usable character.
const DEFAULT_LABEL: &str = "node";

/// How many numbers are tried in order before the search takes larger steps.
const NUMBERS_IN_ORDER: u64 = 16;

/// What iOS, and systems without a configured name, report as their host name.
const PLACEHOLDER: &str = "localhost";

/// Converts a host name to a DNS label as `dnsname.SanitizeHostname` does: separators become dashes, and other invalid
/// characters are dropped. Empty if nothing is left.
fn sanitize(hostname: &str) -> String {
    let name = LOCAL_SUFFIXES.iter().fold(hostname, |name, suffix| name.strip_suffix(suffix).unwrap_or(name));
    // The limit applies to the bytes of the host name, also to those that are dropped.
    let bytes = name.bytes().take(LABEL_BYTES_MAX).map(|byte| if b" .@_".contains(&byte) { b'-' } else { byte });
    let valid = bytes.filter(|byte| byte.is_ascii_alphanumeric() || *byte == b'-');
    let label: String = valid.map(|byte| char::from(byte.to_ascii_lowercase())).collect();
    label.trim_matches('-').to_owned()
}

fn label(hostname: &str) -> String {
    Some(sanitize(hostname)).filter(|label| !label.is_empty()).unwrap_or_else(|| DEFAULT_LABEL.to_owned())
}

/// The same at level 6: one dash for a run of invalid characters. Consecutive dashes of the name itself are kept.
fn label_at_level_6(hostname: &str) -> String {
    let mut dashed = String::new();
    let lower = hostname.trim().to_ascii_lowercase();
    let mut rest = strip_local_suffix(&lower);
    while let Some(first) = rest.chars().next() {
        let usual = first.is_ascii_alphanumeric();
        let end = rest.find(|c: char| c.is_ascii_alphanumeric() != usual).unwrap_or(rest.len());
        let (run, after) = rest.split_at(end);
        dashed += if usual || run.bytes().all(|byte| byte == b'-') { run } else { "-" };
        rest = after;
    }
    truncate_label(&dashed)
}

/// The same below level 6: one dash for each invalid character.
fn label_below_level_6(hostname: &str) -> String {
    let lower = hostname.trim().to_ascii_lowercase();
    truncate_label(
        &strip_local_suffix(&lower)
            .chars()
            .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' })
            .collect::<String>(),
    )
}

const LOCAL_SUFFIXES: [&str; 3] = [".local", ".localdomain", ".lan"];

fn strip_local_suffix(hostname: &str) -> &str {
    LOCAL_SUFFIXES.iter().find_map(|suffix| hostname.strip_suffix(suffix)).unwrap_or(hostname)
}

fn truncate_label(dashed: &str) -> String {
    let dashed = dashed.trim_matches('-');
    let cut = dashed[..dashed.len().min(LABEL_BYTES_MAX)].trim_end_matches('-');
    if cut.is_empty() { DEFAULT_LABEL.to_owned() } else { cut.to_owned() }
}

impl State {
    /// The label of a node with this host name, if no other node has it.
    pub(crate) fn label_of(&self, hostname: &str) -> String {
        if self.has(Feature::SanitizedHostnames) {
            label(hostname)
        } else if self.has(Feature::TailscaleLabels) {
            label_at_level_6(hostname)
        } else {
            label_below_level_6(hostname)
        }
    }

    /// Whether a label says nothing about the machine. Every resolver answers `localhost` itself.
    pub(crate) fn is_placeholder(&self, label: &str) -> bool {
        label == PLACEHOLDER && self.has(Feature::SanitizedHostnames)
    }

    /// A free name from the host name, or from the device's model if that is a placeholder.
    pub(crate) fn name_for_new_node(&self, hostname: &str, hostinfo: &Hostinfo, claimant: Claimant) -> String {
        let label = self.label_of(hostname);
        let model = self.is_placeholder(&label).then(|| sanitize(&tailcfg::device_model(&hostinfo.raw)));
        self.unique_name(&model.filter(|model| !model.is_empty()).unwrap_or(label), None, claimant)
    }

    /// Checks all tags, and their number.
    pub(crate) fn check_tags(&self, tags: &BTreeSet<String>) -> Result<(), Reason> {
        if tags.len() > TAGS_MAX {
            return Err(reason::too_many_tags(tags.len(), TAGS_MAX));
        }
        // Headscale's text for a missing prefix is kept.
        let is_current = |tag: &str| self.has(Feature::HeadscaleTags) && tag.starts_with("tag:");
        tags.iter().try_for_each(|tag| match is_current(tag) {
            true => policy::check_tag(tag).map_err(|why| reason::tag_syntax(tag, why)),
            false => check_tag_below_level_7(tag),
        })
    }

    /// The label itself if it is free (or this node's own), otherwise with a number: `laptop-1`, `laptop-2`, ….
    ///
    /// Small numbers are tried in order. A thousand containers with the same name must not cost a thousand look-ups for
    /// the next one, so the search then doubles its steps, and narrows down to a free number after a used one.
    pub(crate) fn unique_name(&self, label: &str, node: Option<NodeId>, claimant: Claimant) -> String {
        let reserved = match self.has(Feature::ReservedNames) {
            true => self.configured_names(claimant),
            false => Default::default(),
        };
        let free = |name: &str| {
            self.node_by_name(name).is_none_or(|other| Some(other.id) == node)
                && self.service_by_label(name).is_none()
                && !reserved.contains(name)
                && (self.node_by_name(name).is_some() || !self.is_name_retired(name, claimant))
        };
        if free(label) && !self.is_placeholder(label) {
            return label.to_owned();
        }
        let number_is_free = |number: u64| free(&numbered(label, number));
        if let Some(number) = (1..=NUMBERS_IN_ORDER).find(|number| number_is_free(*number)) {
            return numbered(label, number);
        }
        let (mut taken, mut next) = (NUMBERS_IN_ORDER, NUMBERS_IN_ORDER * 2);
        while !number_is_free(next) {
            (taken, next) = (next, next * 2);
        }
        while next - taken > 1 {
            let middle = taken + (next - taken) / 2;
            if number_is_free(middle) { next = middle } else { taken = middle }
        }
        numbered(label, next)
    }
}

/// The label, and the numbered names that are tried in order.
pub(crate) fn first_names(label: &str) -> impl Iterator<Item = String> {
    std::iter::once(label.to_owned()).chain((1..=NUMBERS_IN_ORDER).map(|number| numbered(label, number)))
}

fn numbered(label: &str, number: u64) -> String {
    let suffix = format!("-{number}");
    let kept = &label[..label.len().min(LABEL_BYTES_MAX - suffix.len())];
    format!("{}{suffix}", kept.trim_end_matches('-'))
}

/// A name for a node or a member that was entered by a user.
pub(crate) fn check_label(name: &str) -> Result<(), Reason> {
    if name.is_empty() || name.len() > LABEL_BYTES_MAX {
        return Err(reason::label_length(name, LABEL_BYTES_MAX));
    }
    if !name.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-') {
        return Err(reason::label_characters(name));
    }
    if name.starts_with('-') || name.ends_with('-') {
        return Err(reason::label_dash(name));
    }
    Ok(())
}

/// Labels joined by dots, without a dot at either end.
pub(crate) fn check_domain(domain: &str) -> Result<(), Reason> {
    domain.split('.').try_for_each(|part| check_label(part).map_err(|why| reason::in_domain(domain).because(why)))
}

/// User names: a letter first, at most one `@`.
pub(crate) fn check_user_name(name: &str) -> Result<(), Reason> {
    if name.is_empty() || name.len() > 63 {
        return Err(reason::user_name_length(name));
    }
    if !name.starts_with(|c: char| c.is_ascii_alphabetic()) {
        return Err(reason::user_name_start(name));
    }
    if !name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._@".contains(&b)) {
        return Err(reason::user_name_characters(name));
    }
    if name.bytes().filter(|b| *b == b'@').count() > 1 {
        return Err(reason::user_name_at_signs(name));
    }
    Ok(())
}

/// `tag:` and a letter, then letters, digits and dashes.
fn check_tag_below_level_7(tag: &str) -> Result<(), Reason> {
    let Some(name) = tag.strip_prefix("tag:") else {
        return Err(reason::tag_prefix(tag));
    };
    if !name.starts_with(|c: char| c.is_ascii_alphabetic()) {
        return Err(reason::tag_start(tag));
    }
    if name.len() > 50 || !name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-') {
        return Err(reason::tag_characters(tag));
    }
    Ok(())
}

/// The public part of a key. Imported keys have other lengths.
pub(crate) fn check_key_prefix(prefix: &str) -> Result<(), Reason> {
    let fits =
        (4..=64).contains(&prefix.len()) && prefix.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
    fits.then_some(()).ok_or_else(reason::key_prefix_syntax)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_names_become_labels() {
        let table = [
            ("laptop", "laptop"),
            ("Alice's MacBook Pro", "alices-macbook-pro"),
            ("Ann’s Mac mini (2)", "anns-mac-mini-2"),
            ("Jörgs iPad", "jrgs-ipad"),
            ("localhost.localdomain", "localhost"),
            ("nas.lan.local", "nas"),
            ("ann@DESKTOP_7", "ann-desktop-7"),
            ("Galaxy S24+", "galaxy-s24"),
            ("printer.local", "printer"),
            ("db.eu_west.example.com", "db-eu-west-example-com"),
            ("--x--", "x"),
            ("", "node"),
            ("...", "node"),
            ("日本", "node"),
            ("localhost", "localhost"),
            ("server-北京-01", "server--01"),
            ("a  b", "a--b"),
            ("a--b", "a--b"),
            ("xn--fiqs8s", "xn--fiqs8s"),
        ];
        for (hostname, expected) in table {
            assert_eq!(label(hostname), expected, "{hostname}");
        }
        assert_eq!(label(&format!("{}x", "名".repeat(21))), "node");
        assert_eq!(label_at_level_6("Ann's server-北京-01"), "ann-s-server-01");
        assert_eq!(label_below_level_6("server-北京-01"), "server----01");
        assert_eq!(label(&"x".repeat(80)).len(), 63);
        assert_eq!(label(&format!("{}-{}", "x".repeat(62), "y")), "x".repeat(62));
        for (hostname, _) in table {
            check_label(&label(hostname)).unwrap();
        }
    }

    #[test]
    fn numbers_fit_into_a_label() {
        assert_eq!(numbered("laptop", 1), "laptop-1");
        assert_eq!(numbered(&"x".repeat(63), 12).len(), 63);
        assert_eq!(numbered(&format!("{}-yy", "x".repeat(60)), 1), format!("{}-1", "x".repeat(60)));
    }

    #[test]
    fn tags_and_users() {
        for tag in ["tag:web", "tag:Web-1", "tag:a"] {
            check_tag_below_level_7(tag).unwrap();
        }
        for tag in ["web", "tag:", "tag:1", "tag:a b", "tag:-a", "tag:ä"] {
            assert!(check_tag_below_level_7(tag).is_err(), "{tag}");
        }
        for name in ["alice", "Alice.B", "a", "alice@example.com", "svc-1_x"] {
            check_user_name(name).unwrap();
        }
        for name in ["", "1a", "a@b@c", "al ice", "@a", "-a"] {
            assert!(check_user_name(name).is_err(), "{name}");
        }
    }
}
