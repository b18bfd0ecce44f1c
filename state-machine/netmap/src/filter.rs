//! The packet filters of a viewer, as clients read them (`tailcfg.FilterRule`).
//!
//! Written by hand, because lists of sources are long and shared: they are copied as serialised bytes.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use ::policy::{Capabilities, FilterRule, FilterTemplate, PolicyNode, PolicyPorts, SourceList};
use tailcfg::{NetPortRange, PortRange};

use crate::{
    SharedChunk,
    atlas::Viewer,
    field_inputs::FieldInputs,
    fields::{Field, NotCompared},
    node::RenderedNode,
    wire::{FrameBuilder, to_bytes},
};

/// Shorter lists of sources are copied into each frame.
const SHARED_BYTES_MIN: usize = 2048;

/// `PacketFilters`: named filters. Clients replace each by its name, and deny what no rule allows.
#[derive(PartialEq)]
pub(crate) struct FiltersField {
    template: Arc<FilterTemplate>,
    chunks: NotCompared<Arc<SourceChunks>>,
}

pub(crate) struct Filters<'a> {
    field: &'a FiltersField,
    node: Option<&'a Arc<PolicyNode>>,
}

impl Field for FiltersField {
    type Value<'a> = Filters<'a>;

    fn of(inputs: &FieldInputs, class: &Viewer) -> Self {
        let template = inputs.rules.compiled.template(class.class);
        FiltersField { template, chunks: NotCompared(inputs.sources.0.clone()) }
    }

    fn value<'a>(&'a self, viewer: &'a RenderedNode) -> Filters<'a> {
        Filters { field: self, node: viewer.facts.in_policy.as_ref() }
    }

    fn write(filters: Filters<'_>, frame: &mut FrameBuilder) {
        frame.page("PacketFilters", b"");
        write_value(frame, &filters.rules(), &filters.field.chunks.0);
    }
}

impl Filters<'_> {
    fn rules(&self) -> Vec<FilterRule> {
        self.node.map_or_else(Vec::new, |node| self.field.template.filter(node))
    }
}

/// Different templates count as different filters: their lists of sources are too long to compare for each viewer.
impl PartialEq for Filters<'_> {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.field, other.field) && (self.node == other.node || self.rules() == other.rules())
    }
}

/// The long lists of sources as chunks, by their address in memory.
#[derive(Default)]
pub(crate) struct SourceChunks(Mutex<BTreeMap<usize, SourceChunk>>);

struct SourceChunk {
    /// Keeps the address from being used for another list.
    list: Weak<SourceList>,
    chunk: Arc<SharedChunk>,
}

impl SourceChunks {
    fn chunk_of(&self, list: &Arc<SourceList>) -> Arc<SharedChunk> {
        let mut chunks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let address = Arc::as_ptr(list).addr();
        if let Some(known) = chunks.get(&address) {
            return known.chunk.clone();
        }
        chunks.retain(|_, known| known.list.strong_count() > 0);
        let chunk = SharedChunk::new(vec![list.json().as_bytes().into()]);
        chunks.insert(address, SourceChunk { list: Arc::downgrade(list), chunk: chunk.clone() });
        chunk
    }
}

/// The value of the field alone.
pub(crate) fn page(rules: &[FilterRule]) -> Vec<u8> {
    let mut frame = FrameBuilder::new(1024);
    write_value(&mut frame, rules, &SourceChunks::default());
    frame.into_body().items().concat()
}

fn write_value(frame: &mut FrameBuilder, rules: &[FilterRule], chunks: &SourceChunks) {
    frame.text(b"{\"base\":[");
    for (at, rule) in rules.iter().enumerate() {
        if at > 0 {
            frame.text(b",");
        }
        write_rule(frame, rule, chunks);
    }
    frame.text(b"]}");
}

/// A rule has exactly one kind. The Rust client ends its stream over a rule with both kinds or with none.
fn write_rule(frame: &mut FrameBuilder, rule: &FilterRule, chunks: &SourceChunks) {
    let (FilterRule::Network { sources, .. } | FilterRule::Application { sources, .. }) = rule;
    frame.text(b"{\"SrcIPs\":");
    match sources.json().len() < SHARED_BYTES_MIN {
        true => frame.text(sources.json().as_bytes()),
        false => frame.chunk(&chunks.chunk_of(sources)),
    }
    match rule {
        FilterRule::Network { destinations, protocol, .. } => {
            let ports = |ports: PolicyPorts| PortRange { first: ports.first, last: ports.last };
            let destinations =
                destinations.iter().map(|(ip, range)| NetPortRange { ip: ip.clone(), ports: ports(*range) });
            frame.text(b",\"DstPorts\":");
            frame.text(&to_bytes(&destinations.collect::<Vec<_>>()));
            if let Some(protocol) = protocol {
                frame.text(format!(",\"IPProto\":[{protocol}]").as_bytes());
            }
        }
        FilterRule::Application { destinations, capabilities, .. } => {
            frame.text(b",\"CapGrant\":[{\"Dsts\":");
            frame.text(&to_bytes(destinations));
            frame.text(b",\"CapMap\":");
            frame.text(&to_bytes::<Capabilities>(capabilities));
            frame.text(b"}]");
        }
    }
    frame.text(b"}");
}
