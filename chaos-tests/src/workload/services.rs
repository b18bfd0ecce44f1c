//! Services, posture attributes and federated identities: who may use what, and the commands of operators.

use std::time::Duration;

use state_machine::{
    ApiKey, ApiKeyRole, AttributeValue, Command, CustomAttribute, Federation, NodeId, ServiceSpec, State,
};
use world::Entropy;

use super::{SimulationContext, owner_of};

/// Their labels occur in no other text of a map.
pub const NAMES: [&str; 2] = [SHOP, VAULT];
const SHOP: &str = "svc:shop";
const VAULT: &str = "svc:vault";

/// The attribute that the posture for `svc:vault` requires.
pub const ON_CALL: &str = "custom:oncall";

/// The tag of the devices that offer both services.
pub const HOST_TAG: &str = "tag:host";

/// Every policy has it.
pub const TAG_OWNERS: &str = r#""tagOwners":{"tag:host":[],"tag:store":[]}"#;

/// Most policies have them. `svc:shop` is reached by its tag, and its hosts are approved by the policy.
pub const GRANTS: &str = r#""autoApprovers":{"services":{"svc:shop":["tag:host"]}},
    "postures":{"posture:oncall":["node:os == 'linux'","custom:oncall == true"]},
    "grants":[{"src":["east@","west@"],"dst":["tag:store"],"ip":["80"]},
              {"src":["east@"],"dst":["svc:vault"],"ip":["80"],"srcPosture":["posture:oncall"]}]"#;

/// What a device may have to do with a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServiceAccess {
    Never,
    /// Under a policy with [`GRANTS`].
    Viewer,
    /// The same, while it has the attribute [`ON_CALL`].
    OnCall,
    /// It is approved as a host at times.
    Host,
}

/// Of the two hosts, only the odd one is ever approved for `svc:vault`.
pub fn access(device: u64, service: &str) -> ServiceAccess {
    match (owner_of(device), service) {
        (Some("east" | "west"), SHOP) => ServiceAccess::Viewer,
        (Some("east"), VAULT) => ServiceAccess::OnCall,
        (None, _) if service == SHOP || device % 2 == 1 => ServiceAccess::Host,
        _ => ServiceAccess::Never,
    }
}

pub fn has_grants(policy: &str) -> bool {
    policy.contains(GRANTS)
}

/// What a host answers to c2n `/vip-services`, as `tailscaled` spells it.
pub fn offers(drained: bool) -> serde_json::Value {
    let offer = |name| serde_json::json!({"Name": name, "Ports": ["tcp:80"], "Active": !drained});
    serde_json::json!({"VIPServices": NAMES.map(offer), "ServicesHash": offers_hash(drained)})
}

pub fn offers_hash(drained: bool) -> &'static str {
    if drained { "d0" } else { "a1" }
}

/// Creates a service, or changes its comment.
pub fn define(name: &str, entropy: &Entropy) -> (ServiceSpec, u64) {
    let service = ServiceSpec {
        name: name.into(),
        ports: vec!["tcp:80".into()],
        tags: (name == SHOP).then(|| "tag:store".to_owned()).into_iter().collect(),
        comment: entropy.below(4).to_string(),
        ..ServiceSpec::default()
    };
    (service, entropy.u64())
}

/// An operator's next command; none while the device that it is about has not registered.
pub fn command(state: &State, shared: &SimulationContext, entropy: &Entropy) -> Option<Command> {
    let name = NAMES[entropy.below(2) as usize];
    let device_where = |is_wanted: &dyn Fn(u64) -> bool| -> Option<NodeId> {
        let devices = shared.devices.borrow();
        let wanted: Vec<_> = devices.iter().filter(|(number, _)| is_wanted(**number)).collect();
        wanted.get(entropy.below(wanted.len().max(1) as u64) as usize)?.1.node
    };
    let (mut service, seed) = define(name, entropy);
    Some(match entropy.below(20) {
        0..4 => Command::PutService { service, seed },
        // Always refused: devices are never deleted.
        4 => {
            service.ipv4 = state.node(device_where(&|_| true)?)?.ipv4;
            Command::PutService { service, seed }
        }
        5 => Command::DeleteService { name: name.into() },
        6..10 => {
            let node = device_where(&|device| access(device, name) == ServiceAccess::Host)?;
            Command::SetServiceApproval { name: name.into(), node, approved: entropy.below(4) > 0 }
        }
        10 => Command::RebalanceService { name: name.into() },
        // Of the two devices of "east" only one gets it, and one of "west", which gains nothing by it.
        11..15 => {
            let node = device_where(&|device| device % 6 <= 1)?;
            let expiry = state.now().after(Duration::from_millis(200 + entropy.below(4_000)));
            let attribute =
                CustomAttribute { value: AttributeValue::Bool(true), expiry: Some(expiry), comment: String::new() };
            Command::SetNodeAttribute { node, name: ON_CALL.into(), attribute }
        }
        15..17 => Command::DeleteNodeAttribute { node: device_where(&|device| device % 6 <= 1)?, name: ON_CALL.into() },
        _ => federated_identity(state, entropy),
    })
}

fn federated_identity(state: &State, entropy: &Entropy) -> Command {
    let (prefix, scopes) = ("federated".to_owned(), ["auth_keys".to_owned()].into());
    let federation = Some(Federation {
        issuer: "https://ci.example".into(),
        subject: format!("repo:example/app{}:*", entropy.below(4)),
        audience: "hsraft".into(),
        ..Federation::default()
    });
    if state.api_key_by_prefix(&prefix).is_none() {
        return Command::CreateApiKey { key: ApiKey { prefix, scopes, federation, ..ApiKey::default() } };
    }
    if entropy.below(3) == 0 {
        return Command::DeleteApiKey { prefix };
    }
    let (role, tags, description) = (ApiKeyRole::Admin, [HOST_TAG.to_owned()].into(), String::new());
    Command::UpdateApiKey { prefix, role, scopes, tags, description, federation }
}
