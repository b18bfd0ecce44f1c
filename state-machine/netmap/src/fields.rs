//! The table of the fields of a map. Full maps and deltas are both written from it.
//!
//! A field is computed in two steps. [`Field::of`] takes what it needs from the atlas, once for a class of viewers.
//! [`Field::value`] combines that with the viewer's own node, and is all that [`Field::write`] gets. So a field cannot
//! depend on anything that is not compared: a delta has the fields whose values differ.
//!
//! Peers and profiles are lists with deltas of their own: see `delta.rs`.

use std::sync::Arc;

use crate::{
    atlas::Viewer,
    client_messages::{ClientVersionField, MessagesField},
    field_inputs::FieldInputs,
    filter::FiltersField,
    node::RenderedNode,
    self_node::SelfNodeField,
    simple_fields::{
        AutoUpdateField, CollectServicesField, DebugField, DerpMapField, DialPlanField, DomainField, LockField,
        SshPolicyField,
    },
    viewer_dns::DnsField,
    wire::FrameBuilder,
};

/// The inputs of one field that a class of viewers shares.
pub(crate) trait Field: PartialEq + 'static {
    /// What one viewer gets. It is compared for each viewer whose inputs changed, so it refers to large parts.
    type Value<'a>: PartialEq;

    fn of(inputs: &FieldInputs, class: &Viewer) -> Self;

    fn value<'a>(&'a self, viewer: &'a RenderedNode) -> Self::Value<'a>;

    /// Writes the field for a client that has no map yet.
    fn write(value: Self::Value<'_>, frame: &mut FrameBuilder);

    /// Writes the field for a client that has another value.
    fn write_change(_known: Self::Value<'_>, value: Self::Value<'_>, frame: &mut FrameBuilder) {
        Self::write(value, frame);
    }
}

macro_rules! fields {
    ($($name:ident: $field:ty,)*) => {
        /// All fields of a class of viewers in one atlas.
        pub(crate) struct ClassFields {
            $(pub $name: $field,)*
        }

        /// Some of the fields.
        #[derive(Default)]
        pub(crate) struct FieldSet {
            $(pub $name: bool,)*
        }

        impl ClassFields {
            pub fn of(inputs: &FieldInputs, class: &Viewer) -> ClassFields {
                ClassFields { $($name: Field::of(inputs, class),)* }
            }

            /// Writes all fields of a full map.
            pub fn write(&self, viewer: &RenderedNode, frame: &mut FrameBuilder) {
                $(<$field>::write(self.$name.value(viewer), frame);)*
            }
        }

        impl FieldChanges {
            pub fn between(before: Arc<ClassFields>, after: Arc<ClassFields>) -> FieldChanges {
                let differing = match Arc::ptr_eq(&before, &after) {
                    true => FieldSet::default(),
                    false => FieldSet { $($name: before.$name != after.$name,)* },
                };
                FieldChanges { before, after, differing }
            }

            /// Writes the fields that changed for one viewer, and returns them.
            pub fn write(&self, viewers: [&RenderedNode; 2], frame: &mut FrameBuilder) -> FieldSet {
                let (before, after) = (&*self.before, &*self.after);
                FieldSet {
                    $($name: write_if_changed(self.differing.$name.then_some(&before.$name), &after.$name, viewers, frame),)*
                }
            }
        }
    };
}

fields! {
    node: SelfNodeField,
    derp_map: DerpMapField,
    dns: DnsField,
    domain: DomainField,
    collect_services: CollectServicesField,
    filters: FiltersField,
    ssh_policy: SshPolicyField,
    dial_plan: DialPlanField,
    debug: DebugField,
    messages: MessagesField,
    client_version: ClientVersionField,
    auto_update: AutoUpdateField,
    lock: LockField,
}

/// The fields of a class in two atlases, compared once for all its viewers.
pub(crate) struct FieldChanges {
    pub before: Arc<ClassFields>,
    pub after: Arc<ClassFields>,
    differing: FieldSet,
}

/// `before` is absent if it equals `after`; then both values refer to the same parts.
fn write_if_changed<F: Field>(
    before: Option<&F>,
    after: &F,
    [old, new]: [&RenderedNode; 2],
    frame: &mut FrameBuilder,
) -> bool {
    if before.is_none() && std::ptr::eq(old, new) {
        return false;
    }
    let (known, value) = (before.unwrap_or(after).value(old), after.value(new));
    let is_changed = value != known;
    if is_changed {
        F::write_change(known, value, frame);
    }
    is_changed
}

/// A cache, or a choice of encoding: it does not make the value that contains it differ.
#[derive(Debug, Default)]
pub(crate) struct NotCompared<T>(pub T);

impl<T> PartialEq for NotCompared<T> {
    fn eq(&self, _: &NotCompared<T>) -> bool {
        true
    }
}

impl<T> Eq for NotCompared<T> {}

/// Compared by its address alone. Two [`Field`]s have different addresses exactly if they differ.
pub(crate) struct ByAddress<'a, T>(pub &'a T);

impl<T> PartialEq for ByAddress<'_, T> {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.0, other.0)
    }
}
