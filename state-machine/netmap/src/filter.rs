//! The packet filters of a viewer, as clients read them (`tailcfg.FilterRule`).
//!
//! Written by hand, because lists of sources are long and shared: they are copied as serialised bytes. Rules with few
//! sources are in the filter `base`. Any other rule has one named filter for each piece of its sources, so that a node
//! that joins or leaves does not make every client download its whole filter again.

use std::{collections::BTreeMap, sync::Arc};

use ::policy::{Capabilities, FilterRule, FilterTemplate, PolicyNode, PolicyPorts, SourceList};
use tailcfg::{NetPortRange, PortRange};

use crate::{
    atlas::Viewer,
    field_inputs::FieldInputs,
    fields::{Field, NotCompared},
    node::RenderedNode,
    source_pieces::{SourcePiece, SourcePieces, without_common_ends},
    wire::{FrameBuilder, to_bytes},
};

/// Shorter lists of sources are copied into each frame.
const SHARED_BYTES_MIN: usize = 2048;

/// `PacketFilters`: named filters. Clients replace each by its name, and deny what no rule allows.
#[derive(PartialEq)]
pub(crate) struct FiltersField {
    template: Arc<FilterTemplate>,
    pieces: NotCompared<Arc<SourcePieces>>,
}

pub(crate) struct Filters<'a> {
    field: &'a FiltersField,
    node: Option<&'a Arc<PolicyNode>>,
}

/// The filters of a viewer, as the client stores them.
struct NamedFilters {
    base: Vec<FilterRule>,
    /// By the number of the rule.
    long: BTreeMap<usize, LongRule>,
}

/// Each piece is a filter, named after the number of the rule and its first source.
struct LongRule {
    rule: FilterRule,
    pieces: Arc<[SourcePiece]>,
}

impl Field for FiltersField {
    type Value<'a> = Filters<'a>;

    fn of(inputs: &FieldInputs, class: &Viewer) -> Self {
        let template = inputs.rules.compiled.template(class.class);
        FiltersField { template, pieces: NotCompared(inputs.sources.0.clone()) }
    }

    fn value<'a>(&'a self, viewer: &'a RenderedNode) -> Filters<'a> {
        Filters { field: self, node: viewer.facts.in_policy.as_ref() }
    }

    fn write(filters: Filters<'_>, frame: &mut FrameBuilder) {
        filters.named().write(None, frame);
    }

    fn write_change(known: Filters<'_>, filters: Filters<'_>, frame: &mut FrameBuilder) {
        filters.named().write(Some(&known.named()), frame);
    }
}

impl Filters<'_> {
    fn rules(&self) -> Vec<FilterRule> {
        self.node.map_or_else(Vec::new, |node| self.field.template.filter(node))
    }

    fn named(&self) -> NamedFilters {
        let mut named = NamedFilters { base: Vec::new(), long: BTreeMap::new() };
        for (number, rule) in self.rules().into_iter().enumerate() {
            if sources(&rule).json().len() < SHARED_BYTES_MIN {
                named.base.push(rule);
            } else {
                named.long.insert(number, LongRule { pieces: self.field.pieces.0.of(sources(&rule)), rule });
            }
        }
        named
    }
}

/// Different templates count as different filters: their lists of sources are too long to compare for each viewer.
impl PartialEq for Filters<'_> {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.field, other.field) && (self.node == other.node || self.rules() == other.rules())
    }
}

impl NamedFilters {
    /// Writes the filters that differ from those that the client has.
    fn write(&self, known: Option<&NamedFilters>, frame: &mut FrameBuilder) {
        let mut is_first = true;
        let mut begin = |frame: &mut FrameBuilder, name: std::fmt::Arguments| {
            match std::mem::take(&mut is_first) {
                true => frame.page("PacketFilters", b"{\""),
                false => frame.text(b",\""),
            }
            frame.format(name);
            frame.text(b"\":");
        };
        if known.is_none_or(|known| known.base != self.base) {
            begin(frame, format_args!("base"));
            write_rules(frame, &self.base);
        }
        let known = known.map(|known| &known.long);
        let dropped = known.into_iter().flat_map(BTreeMap::keys).filter(|number| !self.long.contains_key(number));
        for number in self.long.keys().chain(dropped) {
            let (old, new) = (known.and_then(|known| known.get(number)), self.long.get(number));
            let has_same_targets = old.zip(new).is_some_and(|(old, new)| same_targets(&old.rule, &new.rule));
            let pieces = [old, new].map(|rule| rule.map_or(&[][..], |rule| &rule.pieces));
            let [before, now] = if has_same_targets { without_common_ends(pieces) } else { pieces };
            let mut left = BTreeMap::from_iter(before.iter().map(|piece| (&piece.first, &piece.json)));
            let targets = new.filter(|_| !now.is_empty()).map(|new| targets(&new.rule)).unwrap_or_default();
            for piece in now {
                if left.remove(&piece.first) != Some(&piece.json) || !has_same_targets {
                    begin(frame, format_args!("{number}/{}", piece.first));
                    frame.text(b"[{\"SrcIPs\":");
                    frame.chunk(&piece.json);
                    frame.text(&targets);
                    frame.text(b"}]");
                }
            }
            for first in left.keys() {
                begin(frame, format_args!("{number}/{first}"));
                frame.text(b"null");
            }
        }
        if !is_first {
            frame.text(b"}");
        }
    }
}

/// The value of the field alone, with all rules in `base`.
pub(crate) fn page(rules: &[FilterRule]) -> Vec<u8> {
    let mut frame = FrameBuilder::new(1024);
    frame.text(b"{\"base\":");
    write_rules(&mut frame, rules);
    frame.text(b"}");
    frame.into_body().items().concat()
}

fn write_rules(frame: &mut FrameBuilder, rules: &[FilterRule]) {
    frame.text(b"[");
    for (at, rule) in rules.iter().enumerate() {
        frame.text(if at > 0 { b",{\"SrcIPs\":" } else { b"{\"SrcIPs\":" });
        frame.text(sources(rule).json().as_bytes());
        frame.text(&targets(rule));
        frame.text(b"}");
    }
    frame.text(b"]");
}

fn sources(rule: &FilterRule) -> &Arc<SourceList> {
    let (FilterRule::Network { sources, .. } | FilterRule::Application { sources, .. }) = rule;
    sources
}

/// Whether [`targets`] is the same for both.
fn same_targets(one: &FilterRule, other: &FilterRule) -> bool {
    use FilterRule::{Application, Network};
    match (one, other) {
        (Network { destinations, protocol, sources: _ }, Network { destinations: to, protocol: with, .. }) => {
            (destinations, protocol) == (to, with)
        }
        (
            Application { destinations, capabilities, sources: _ },
            Application { destinations: to, capabilities: with, .. },
        ) => (destinations, capabilities) == (to, with),
        _ => false,
    }
}

/// The fields after the sources. A rule has exactly one kind: the Rust client ends its stream over a rule with both kinds
/// or with none.
fn targets(rule: &FilterRule) -> Vec<u8> {
    let mut json = Vec::with_capacity(256);
    match rule {
        FilterRule::Network { destinations, protocol, .. } => {
            let ports = |ports: PolicyPorts| PortRange { first: ports.first, last: ports.last };
            let destinations =
                destinations.iter().map(|(ip, range)| NetPortRange { ip: ip.clone(), ports: ports(*range) });
            json.extend_from_slice(b",\"DstPorts\":");
            json.extend_from_slice(&to_bytes(&destinations.collect::<Vec<_>>()));
            if let Some(protocol) = protocol {
                json.extend_from_slice(format!(",\"IPProto\":[{protocol}]").as_bytes());
            }
        }
        FilterRule::Application { destinations, capabilities, .. } => {
            json.extend_from_slice(b",\"CapGrant\":[{\"Dsts\":");
            json.extend_from_slice(&to_bytes(destinations));
            json.extend_from_slice(b",\"CapMap\":");
            json.extend_from_slice(&to_bytes::<Capabilities>(capabilities));
            json.extend_from_slice(b"}]");
        }
    }
    json
}
