//! Device postures: conditions that the source of a rule must meet.

use std::{collections::BTreeMap, net::IpAddr, sync::LazyLock};

use crate::{
    compile::bit_set::BitSet, language::conditions::Condition, posture_attributes::PostureAttributes, ranges::Ranges,
};

/// A posture that a node does not meet.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PostureFailure {
    /// `posture:managed`.
    pub posture: String,
    /// The conditions that fail, as written; very long ones are cut.
    pub conditions: Vec<String>,
    /// `onFailure.endUserMessage`.
    pub message: Option<String>,
}

/// The postures of a policy. A set of postures holds their indexes in `list`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Postures {
    /// In the order of the text.
    pub list: Vec<Posture>,
    /// Name → index.
    pub numbers: BTreeMap<String, usize>,
    /// `defaultSrcPosture`.
    pub default: BitSet,
}

#[derive(Clone, Debug)]
pub(crate) struct Posture {
    /// Byte position.
    pub at: u32,
    pub name: String,
    /// All must hold.
    pub conditions: Vec<Condition>,
    pub message: Option<String>,
    /// Whether a node is told that it fails.
    pub warns_client: bool,
}

impl Postures {
    /// The postures that the attributes do not meet.
    pub fn failed_by(&self, attributes: &PostureAttributes) -> BitSet {
        let fails = |posture: &Posture| !posture.conditions.iter().all(|condition| condition.holds(attributes));
        self.list.iter().enumerate().filter(|(_, posture)| fails(posture)).map(|(number, _)| number).collect()
    }

    /// How many conditions all postures have.
    pub fn conditions(&self) -> usize {
        self.list.iter().map(|posture| posture.conditions.len()).sum()
    }
}

impl Posture {
    /// `None` if the attributes meet it.
    pub fn failure(&self, attributes: &PostureAttributes) -> Option<PostureFailure> {
        let failed = self.conditions.iter().filter(|condition| !condition.holds(attributes));
        let conditions: Vec<String> = failed.map(|condition| condition.shown.clone()).collect();
        (!conditions.is_empty()).then(|| PostureFailure {
            posture: self.name.clone(),
            conditions,
            message: self.message.clone(),
        })
    }
}

/// Whether a rule with these postures admits a source that fails those. One posture of a rule is enough.
pub(crate) fn admits(required: &BitSet, failed: &BitSet) -> bool {
    required.is_empty() || !required.is_subset(failed)
}

/// The addresses that a posture applies to: those that nodes can have. Hosts behind a subnet router have no attributes
/// and are not restricted; that includes the addresses that 4via6 gives them (`tsaddr.TailscaleViaRange`).
pub(crate) static NODE_ADDRESSES: LazyLock<Ranges> = LazyLock::new(|| {
    let ranges =
        |words: &[&str]| Ranges::of(&words.iter().map(|word| word.parse().expect("a prefix")).collect::<Vec<_>>());
    ranges(&["100.64.0.0/10", "fd7a:115c:a1e0::/48"]).without(&ranges(&["fd7a:115c:a1e0:b1a::/64"]))
});

/// Whether postures apply to a source with this address.
pub(crate) fn applies_to(address: &IpAddr) -> bool {
    NODE_ADDRESSES.contains(*address)
}
