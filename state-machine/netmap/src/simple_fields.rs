//! The fields of a map that are one piece of JSON each.

use std::sync::{Arc, OnceLock};

use ::policy::SshRule;
use state_machine::LockInfo;

use crate::{
    SharedChunk,
    atlas::Viewer,
    capability,
    derp_variants::DerpMaps,
    dial_plan,
    field_inputs::FieldInputs,
    fields::{ByAddress, Field, NotCompared},
    node::RenderedNode,
    ssh,
    wire::{FrameBuilder, SharedBytes, to_bytes},
};

/// `DERPMap`.
#[derive(PartialEq)]
pub(crate) struct DerpMapField(Arc<DerpMaps>);

impl Field for DerpMapField {
    type Value<'a> = &'a [u8];

    fn of(inputs: &FieldInputs, _: &Viewer) -> Self {
        DerpMapField(inputs.shared.derp_maps.clone())
    }

    fn value(&self, viewer: &RenderedNode) -> &[u8] {
        self.0.json(&viewer.row)
    }

    fn write(json: &[u8], frame: &mut FrameBuilder) {
        frame.page("DERPMap", json);
    }
}

/// `Domain`.
#[derive(PartialEq)]
pub(crate) struct DomainField(Option<SharedBytes>);

impl Field for DomainField {
    type Value<'a> = Option<&'a [u8]>;

    fn of(inputs: &FieldInputs, _: &Viewer) -> Self {
        DomainField(inputs.shared.domain.clone())
    }

    fn value(&self, _: &RenderedNode) -> Option<&[u8]> {
        self.0.as_deref()
    }

    fn write(json: Option<&[u8]>, frame: &mut FrameBuilder) {
        json.into_iter().for_each(|json| frame.page("Domain", json));
    }
}

/// `CollectServices`: clients do not report the ports that they listen on.
#[derive(PartialEq)]
pub(crate) struct CollectServicesField;

impl Field for CollectServicesField {
    type Value<'a> = ();

    fn of(_: &FieldInputs, _: &Viewer) -> Self {
        CollectServicesField
    }

    fn value(&self, _: &RenderedNode) {}

    fn write((): (), frame: &mut FrameBuilder) {
        frame.page("CollectServices", b"false");
    }
}

/// `SSHPolicy`.
#[derive(PartialEq)]
pub(crate) struct SshPolicyField {
    rules: Arc<[SshRule]>,
    json: NotCompared<OnceLock<Arc<SharedChunk>>>,
}

impl Field for SshPolicyField {
    type Value<'a> = ByAddress<'a, Self>;

    fn of(inputs: &FieldInputs, class: &Viewer) -> Self {
        SshPolicyField { rules: inputs.rules.compiled.ssh_of_class(class.class), json: NotCompared::default() }
    }

    fn value(&self, _: &RenderedNode) -> ByAddress<'_, Self> {
        ByAddress(self)
    }

    fn write(ByAddress(field): ByAddress<'_, Self>, frame: &mut FrameBuilder) {
        frame.page("SSHPolicy", b"");
        frame.chunk(field.json.0.get_or_init(|| SharedChunk::new(vec![ssh::page(&field.rules)])));
    }
}

/// `ControlDialPlan`.
#[derive(PartialEq)]
pub(crate) struct DialPlanField(Arc<dial_plan::DialPlans>);

impl Field for DialPlanField {
    type Value<'a> = &'a [u8];

    fn of(inputs: &FieldInputs, _: &Viewer) -> Self {
        DialPlanField(inputs.shared.dial_plans.clone())
    }

    fn value(&self, viewer: &RenderedNode) -> &[u8] {
        self.0.json(&viewer.row)
    }

    fn write(json: &[u8], frame: &mut FrameBuilder) {
        frame.page("ControlDialPlan", json);
    }
}

/// `Debug`. Clients keep it until their process ends; it cannot be taken back.
#[derive(PartialEq)]
pub(crate) struct DebugField {
    disable_log_tail: bool,
}

impl Field for DebugField {
    type Value<'a> = bool;

    fn of(inputs: &FieldInputs, _: &Viewer) -> Self {
        DebugField { disable_log_tail: !inputs.shared.settings.logtail }
    }

    fn value(&self, _: &RenderedNode) -> bool {
        self.disable_log_tail
    }

    fn write(disable_log_tail: bool, frame: &mut FrameBuilder) {
        if disable_log_tail {
            frame.page("Debug", &to_bytes(&tailcfg::Debug { disable_log_tail, ..tailcfg::Debug::default() }));
        }
    }
}

/// `DefaultAutoUpdate`, for clients that do not read the capability.
#[derive(PartialEq)]
pub(crate) struct AutoUpdateField(Option<bool>);

impl Field for AutoUpdateField {
    type Value<'a> = Option<bool>;

    fn of(inputs: &FieldInputs, _: &Viewer) -> Self {
        AutoUpdateField(inputs.shared.settings.auto_update)
    }

    fn value(&self, viewer: &RenderedNode) -> Option<bool> {
        self.0.filter(|_| viewer.row.capability_version < capability::READS_AUTO_UPDATE_CAPABILITY)
    }

    fn write(auto_update: Option<bool>, frame: &mut FrameBuilder) {
        auto_update.into_iter().for_each(|is_on| frame.page("DefaultAutoUpdate", &to_bytes(&is_on)));
    }

    /// It is the default for new clients only.
    fn write_change(_: Option<bool>, _: Option<bool>, _: &mut FrameBuilder) {}
}

/// `TKAInfo`. It makes a client verify all peers again, so it is not repeated.
#[derive(PartialEq)]
pub(crate) struct LockField;

impl Field for LockField {
    type Value<'a> = Option<LockInfo>;

    fn of(_: &FieldInputs, _: &Viewer) -> Self {
        LockField
    }

    fn value(&self, viewer: &RenderedNode) -> Option<LockInfo> {
        viewer.facts.lock
    }

    fn write(info: Option<LockInfo>, frame: &mut FrameBuilder) {
        match info {
            Some(LockInfo::Head(head)) => frame.page("TKAInfo", format!(r#"{{"Head":"{head}"}}"#).as_bytes()),
            Some(LockInfo::Disabled) => frame.page("TKAInfo", br#"{"Disabled":true}"#),
            None => {}
        }
    }

    /// Only in a first frame does its absence mean that the lock is off.
    fn write_change(known: Option<LockInfo>, info: Option<LockInfo>, frame: &mut FrameBuilder) {
        Self::write(info.or(Some(LockInfo::Disabled)).filter(|info| Some(*info) != known), frame);
    }
}
