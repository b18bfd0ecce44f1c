//! Warnings about SSH rules whose sessions cannot be recorded.
//!
//! No packet filter follows from an SSH rule: the same port serves the recordings, so the policy has to open it.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    alias::Alias,
    document::{Document, Rule, SshRule},
    read::PolicyReader,
};
use crate::tailnet::TAILNET_RANGES;

/// Session recorders listen here (`ssh/tailssh`, `dialTo recorder`).
pub(crate) const RECORDER_PORT: u16 = 80;
const TCP: u8 = 6;
/// Each tag costs one pass over all rules; further tags are not checked.
const RECORDER_TAGS_MAX: usize = 16;

/// These are never errors: which texts are accepted is decided in the replicated state machine.
pub(crate) fn warn(reader: &mut PolicyReader, document: &Document) {
    let mut senders = BTreeMap::new();
    for tag in document.ssh.iter().flat_map(|rule| &rule.recorders) {
        if senders.len() < RECORDER_TAGS_MAX {
            senders.entry(tag).or_insert_with(|| [false, true].map(|always| Senders::to(document, tag, always)));
        }
    }
    for rule in &document.ssh {
        let Some(first) = rule.recorders.first() else {
            if rule.enforce_recorder {
                let text = "enforceRecorder without a recorder rejects every session: add \"recorder\": [\"tag:…\"]";
                reader.warn(rule.at, text.to_owned());
            }
            continue;
        };
        let tags: BTreeSet<&String> = rule.recorders.iter().collect();
        let reaches = |server: &Alias, always: bool| {
            tags.iter().any(|tag| senders.get(tag).is_none_or(|known| known[usize::from(always)].may_include(server)))
        };
        let effect = if rule.enforce_recorder { "rejected" } else { "not recorded" };
        if let Some(server) = servers(rule).find(|server| !reaches(server, false)) {
            reader.warn(
                rule.at,
                format!(
                    "no rule allows {server} to reach the recorder {first}, so its SSH sessions are {effect}: add the \
                     grant {{\"src\": [\"{server}\"], \"dst\": [\"{first}\"], \"ip\": [\"tcp:{RECORDER_PORT}\"]}}"
                ),
            );
        } else if let Some(server) = servers(rule).find(|server| !reaches(server, true)) {
            let text = format!(
                "{server} reaches the recorder {first} only while it meets a posture, and otherwise its SSH sessions \
                 are {effect}: give that rule a srcPosture without conditions"
            );
            reader.warn(rule.at, text);
        }
    }
}

/// The nodes that a rule lets people log in to. `autogroup:self` stands for those of the people among its sources.
fn servers(rule: &SshRule) -> impl Iterator<Item = &Alias> {
    let has_own = rule.targets.contains(&Alias::SelfNodes);
    let people = rule.sources.iter().filter(move |alias| has_own && !matches!(alias, Alias::Tag(_) | Alias::Tagged));
    rule.targets.iter().filter(|alias| **alias != Alias::SelfNodes).chain(people)
}

/// Who may reach a recorder, as far as the text alone tells. What depends on the tailnet counts as allowed.
#[derive(Default)]
struct Senders<'a> {
    anybody: bool,
    all_tags: bool,
    tags: BTreeSet<&'a str>,
    some_people: bool,
}

impl<'a> Senders<'a> {
    /// `always`: whatever their postures.
    fn to(document: &'a Document, recorder: &'a str, always: bool) -> Senders<'a> {
        // A recorder reaches itself.
        let mut senders = Senders { anybody: !document.restricts, tags: [recorder].into(), ..Senders::default() };
        let rules = document.rules.iter().filter(|rule| !always || !document.names.postures.restrict(&rule.postures));
        for source in rules.filter(|rule| opens(rule, recorder)).flat_map(|rule| &rule.sources) {
            match source {
                Alias::Wildcard | Alias::AnyAddress | Alias::Nets(_) => senders.anybody = true,
                Alias::Tagged => senders.all_tags = true,
                Alias::Tag(tag) => _ = senders.tags.insert(tag),
                _ => senders.some_people = true,
            }
        }
        senders
    }

    fn may_include(&self, server: &Alias) -> bool {
        match server {
            _ if self.anybody => true,
            Alias::Tag(tag) => self.all_tags || self.tags.contains(tag.as_str()),
            Alias::Tagged => self.all_tags || self.tags.len() > 1,
            _ => self.some_people,
        }
    }
}

/// Whether a rule may open the recorder's port.
fn opens(rule: &Rule, recorder: &str) -> bool {
    let mut tcp =
        rule.traffic.iter().filter(|traffic| traffic.protocol.is_none_or(|protocol| protocol == TCP)).peekable();
    let has_tcp = tcp.peek().is_some();
    let is_granted = tcp.flat_map(|traffic| &traffic.ports).any(|ports| ports.contains(RECORDER_PORT));
    rule.targets.iter().any(|target| {
        let is_recorder = match &target.alias {
            Alias::Tag(tag) => tag == recorder,
            Alias::Nets(set) => set.nets.intersects(&TAILNET_RANGES),
            alias => matches!(alias, Alias::Wildcard | Alias::AnyAddress | Alias::Tagged),
        };
        is_recorder && (is_granted || has_tcp && target.ports.iter().any(|ports| ports.contains(RECORDER_PORT)))
    })
}
