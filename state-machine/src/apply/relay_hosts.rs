//! Hosts that run only a relay. A row begins as a token, with which one host can join.

use std::sync::Arc;

use imbl::OrdMap;
use tailcfg::MachineKey;

use super::{check_text, invalid, not_found};
use crate::{
    model::*,
    names,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

const WHAT: ObjectKind = ObjectKind::RelayHost;
/// Every member probes each of them, and every client measures them.
const HOSTS_MAX: usize = 256;

impl State {
    pub fn relay_hosts(&self) -> &OrdMap<String, Arc<RelayHost>> {
        &self.tables.relay_hosts
    }

    pub fn relay_host_by_key(&self, key: &MachineKey) -> Option<&Arc<RelayHost>> {
        self.relay_hosts().values().find(|host| host.joined.as_ref().is_some_and(|it| it.key == *key))
    }

    /// Whether a relay that verifies its clients accepts this key; the same for all kinds of relays.
    pub fn admits_to_relays(&self, key: &tailcfg::NodeKey) -> bool {
        self.node_by_key(key).is_some_and(|node| !node.is_excluded() && !self.is_expired(node.id))
    }

    /// The regions of the relay hosts that have joined.
    pub fn relay_host_regions(&self) -> impl Iterator<Item = Arc<DerpRegion>> {
        self.relay_hosts().values().filter_map(|host| host.region().map(Arc::new))
    }

    /// All regions but the members' own.
    pub fn other_regions(&self) -> impl Iterator<Item = Arc<DerpRegion>> {
        self.derp_regions().values().cloned().chain(self.relay_host_regions())
    }

    /// The ids that an external region cannot have.
    pub fn assigned_region_ids(&self) -> impl Iterator<Item = u32> {
        self.members().values().map(|it| it.region_id).chain(self.relay_hosts().values().map(|it| it.region_id))
    }

    /// For a host that has not joined, this replaces its token.
    pub(super) fn create_relay_host(
        &mut self,
        name: String,
        token_sha256: [u8; 32],
        token_expires_at: Timestamp,
    ) -> CommandResult {
        names::check_label(&name).map_err(|why| invalid(WHAT, why))?;
        let known = self.relay_hosts().get(&name).cloned();
        if known.as_ref().is_some_and(|it| it.joined.is_some()) || self.active_members().any(|it| it.name == name) {
            return Err(Refusal::Taken { what: ObjectKind::Region, name });
        }
        if token_expires_at <= self.now() {
            return Err(invalid(WHAT, reason::token_expired()));
        }
        if known.is_none() && self.relay_hosts().len() >= HOSTS_MAX {
            return Err(invalid(WHAT, reason::too_many_regions(HOSTS_MAX)));
        }
        let (region_id, created_at) = (known.map_or_else(|| self.next_region_id(), |it| it.region_id), self.now());
        self.put_relay_host(RelayHost {
            name,
            region_id,
            token_sha256,
            token_expires_at,
            created_at,
            joined: None,
            down: false,
        })
    }

    /// The host that a token admits with this key. A host may repeat its own request.
    pub fn relay_host_for(&self, token_sha256: &[u8; 32], key: &MachineKey) -> Result<&Arc<RelayHost>, Refusal> {
        let host = self.relay_hosts().values().find(|host| host.token_sha256 == *token_sha256);
        let host = host.ok_or_else(|| invalid(WHAT, reason::relay_token_unknown()))?;
        match self.relay_host_by_key(key) {
            Some(own) if own.name == host.name => Ok(host),
            Some(own) => Err(invalid(WHAT, reason::relay_host_joined(&own.name))),
            None if host.joined.is_some() => Err(invalid(WHAT, reason::relay_token_used())),
            None if host.token_expires_at <= self.now() => Err(invalid(WHAT, reason::relay_token_expired(&host.name))),
            None => Ok(host),
        }
    }

    /// The host is down until its service reports a version. Clients measure a new region at once, and if it does not
    /// respond yet, again only after 20 seconds or more.
    pub(super) fn join_relay_host(&mut self, token_sha256: &[u8; 32], mut endpoint: RelayEndpoint) -> CommandResult {
        let host = RelayHost::clone(self.relay_host_for(token_sha256, &endpoint.key)?);
        if crate::mutants::is_active("relay-token-used-twice") {
            return Ok(Outcome::Done);
        }
        endpoint.report.version.clear();
        let at_address = |it: &&Arc<RelayHost>| it.joined.as_ref().is_some_and(|it| it.address == endpoint.address);
        match (&host.joined, self.relay_hosts().values().find(at_address)) {
            (None, None) => self.put_relay_host(RelayHost { joined: Some(endpoint), down: true, ..host }),
            (None, Some(other)) => Err(invalid(WHAT, reason::relay_host_joined(&other.name))),
            (Some(known), _) if (known.address, known.stun_port) == (endpoint.address, endpoint.stun_port) => {
                Ok(Outcome::Unchanged)
            }
            (Some(_), _) => Err(invalid(WHAT, reason::relay_host_joined(&host.name))),
        }
    }

    pub(super) fn report_relay_host(&mut self, key: &MachineKey, report: RelayReport) -> CommandResult {
        let host = RelayHost::clone(self.relay_host_by_key(key).ok_or_else(|| not_found(WHAT, key))?);
        check_text(WHAT, "version", &report.version, 128)?;
        let down = host.down && host.joined.as_ref().is_some_and(|known| !known.report.version.is_empty());
        let joined = host.joined.map(|known| RelayEndpoint { report, ..known });
        self.put_relay_host(RelayHost { joined, down, ..host })
    }

    pub(super) fn delete_relay_host(&mut self, name: &str) -> CommandResult {
        self.relay_hosts().get(name).ok_or_else(|| not_found(WHAT, name))?;
        self.tables.relay_hosts.remove(name);
        Ok(Outcome::Done)
    }

    pub(super) fn set_relay_host_health(&mut self, region: u32, responds: bool) -> CommandResult {
        match self.relay_hosts().values().find(|host| host.region_id == region && host.joined.is_some()) {
            Some(host) => self.put_relay_host(RelayHost { down: !responds, ..RelayHost::clone(host) }),
            None => Ok(Outcome::Unchanged),
        }
    }

    fn put_relay_host(&mut self, host: RelayHost) -> CommandResult {
        if self.relay_hosts().get(&host.name).is_some_and(|known| **known == host) {
            return Ok(Outcome::Unchanged);
        }
        self.tables.relay_hosts.insert(host.name.clone(), Arc::new(host));
        Ok(Outcome::Done)
    }
}
