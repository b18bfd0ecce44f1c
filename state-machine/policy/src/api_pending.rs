//! Signatures.
use std::sync::Arc;

use ipnet::IpNet;

use crate::{CompiledPolicy, Policy, PolicyNode, PolicyService, PostureAttributes};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConnectorApp {
    pub name: String,
    pub connectors: Vec<String>,
    pub domains: Vec<String>,
    pub routes: Vec<IpNet>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PostureFailure {
    pub posture: String,
    pub conditions: Vec<String>,
    pub message: Option<String>,
}

impl Policy {
    pub fn approves_service_host(&self, _service: &PolicyService, _node: &PolicyNode) -> bool {
        false
    }
    pub fn connector_apps(&self) -> &[ConnectorApp] {
        &[]
    }
    pub fn is_connector(&self, _node: &PolicyNode) -> bool {
        false
    }
    pub fn postures_of(&self, _attributes: &PostureAttributes) -> Vec<(String, Option<PostureFailure>)> {
        Vec::new()
    }
}

/// The apps that a class may use, each with the connectors that accept its queries.
pub type PermittedApps = Arc<[(Arc<ConnectorApp>, Vec<u64>)]>;

impl CompiledPolicy {
    pub fn services_of_class(&self, _viewer: u32) -> Arc<[Arc<PolicyService>]> {
        Arc::from([])
    }
    pub fn apps_of_class(&self, _viewer: u32) -> PermittedApps {
        Arc::from([])
    }
    pub fn is_connector_class(&self, _class: u32) -> bool {
        false
    }
    pub fn posture_failures(&self, _node: u64) -> Vec<PostureFailure> {
        Vec::new()
    }
}
