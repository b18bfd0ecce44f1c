//! Warns about a `check` rule that a node escapes by failing its posture, because an `accept` rule then applies.

use std::collections::BTreeSet;

use super::{
    alias::Alias,
    document::{Document, SshRule, SshUser},
    read::PolicyReader,
};

/// Each costs one pass over the other SSH rules; further ones are not examined.
const CHECK_RULES_MAX: usize = 256;

pub(crate) fn warn(reader: &mut PolicyReader, document: &Document) {
    let postures = &document.names.postures;
    for check in
        document.ssh.iter().filter(|rule| rule.check && postures.restrict(&rule.postures)).take(CHECK_RULES_MAX)
    {
        let is_weaker = |rule: &SshRule| rule.postures.is_empty() || !rule.postures.is_subset(&check.postures);
        let (sources, targets) = (Owners::of(&check.sources), Owners::of(&check.targets));
        let accounts = BTreeSet::from_iter(check.users.iter().map(is_root));
        let overlaps = |rule: &SshRule| {
            sources.may_overlap(&rule.sources)
                && targets.may_overlap(&rule.targets)
                && rule.users.iter().any(|user| accounts.contains(&is_root(user)))
        };
        if document.ssh.iter().any(|rule| !rule.check && is_weaker(rule) && overlaps(rule)) {
            let text = "a node that fails the posture of this rule may log in without a check, through an accept rule with \
                        another posture: give this rule a srcPosture without conditions";
            reader.warn(check.at, text.to_owned());
        }
    }
}

/// Whose nodes some aliases match, as far as the text alone tells.
struct Owners<'a> {
    aliases: BTreeSet<&'a Alias>,
    has_tags: bool,
    has_people: bool,
}

impl<'a> Owners<'a> {
    fn of(aliases: &'a [Alias]) -> Owners<'a> {
        let is_tag = |alias: &Alias| matches!(alias, Alias::Tag(_) | Alias::Tagged);
        Owners {
            aliases: aliases.iter().collect(),
            has_tags: aliases.iter().any(is_tag),
            has_people: !aliases.iter().all(is_tag),
        }
    }

    fn may_overlap(&self, others: &[Alias]) -> bool {
        others.iter().any(|other| match other {
            Alias::Tagged => self.has_tags,
            Alias::Tag(_) => self.aliases.contains(other) || self.aliases.contains(&Alias::Tagged),
            _ => self.has_people,
        })
    }
}

/// All other accounts are assumed to overlap.
fn is_root(user: &SshUser) -> bool {
    matches!(user, SshUser::Name(name) if name == "root")
}
