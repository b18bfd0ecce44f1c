//! Founding a cluster, and external DERP regions.

use std::{collections::BTreeSet, sync::Arc};

use super::{
    Feature, check_text, feature_levels::BASE_LEVEL, invalid, secrets::check_secret, settings::check_settings,
};
use crate::{
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::{OTHER_REGIONS_MAX, State},
};

const REGIONS_MAX: usize = 1_000;
const NODES_PER_REGION_MAX: usize = 64;

impl State {
    /// Unlike the id of the cluster, it outlasts a restore.
    pub fn tailnet_id(&self) -> &str {
        self.tables.cluster.first_id.as_ref().unwrap_or(&self.tables.cluster.id)
    }

    pub(super) fn found(
        &mut self,
        cluster_id: String,
        member: Member,
        settings: Settings,
        secrets: Vec<(String, SealedSecret)>,
    ) -> CommandResult {
        if self.is_founded() {
            return Err(Refusal::AlreadyFounded);
        }
        if cluster_id.is_empty() {
            return Err(invalid(ObjectKind::Member, reason::cluster_id_missing()));
        }
        check_text(ObjectKind::Member, "cluster id", &cluster_id, 64)?;
        self.check_new_member(&member, None)?;
        check_settings(&settings, member.feature_level)?;
        for (name, secret) in &secrets {
            check_secret(name, secret)?;
        }

        let member = Member { feature_level: member.feature_level.max(BASE_LEVEL), ..member };
        let id = member.id;
        let cluster = self.cluster_mut();
        cluster.id = cluster_id;
        cluster.feature_level = member.feature_level;
        self.put_settings(settings);
        for (name, secret) in secrets {
            self.put_secret(name, secret);
        }
        self.insert_member(member);
        Ok(Outcome::Member(id))
    }

    pub(super) fn refound(
        &mut self,
        cluster_id: String,
        member: Member,
        secrets: Vec<(String, SealedSecret)>,
    ) -> CommandResult {
        if cluster_id.is_empty() || *self.cluster_id() == cluster_id {
            return Err(invalid(ObjectKind::Member, reason::cluster_id_reused()));
        }
        check_text(ObjectKind::Member, "cluster id", &cluster_id, 64)?;
        self.check_facts_of_new(&member)?;
        for (name, secret) in &secrets {
            check_secret(name, secret)?;
        }

        let known: Vec<Arc<Member>> = self.members().values().cloned().collect();
        for old in known.into_iter().filter(|old| old.state == MemberState::Active) {
            self.put_member(Member { state: MemberState::Removed, ..(*old).clone() });
            self.forget_sessions(old.id);
        }
        let tokens: Vec<String> = self.join_tokens().keys().cloned().collect();
        for token in tokens {
            self.drop_join_token(&token);
        }
        self.tables.relay_hosts =
            self.relay_hosts().clone().into_iter().filter(|(_, it)| it.joined.is_some()).collect();
        self.cluster_mut().first_id = self.has(Feature::StableTailnetId).then(|| self.tailnet_id().to_owned());
        self.forget_authorities();
        self.doubt_all_tokens();
        let member = Member { feature_level: member.feature_level.max(BASE_LEVEL), ..member };
        let id = member.id;
        self.cluster_mut().id = cluster_id;
        self.cluster_mut().restored_at = self.has(Feature::LastingAudit).then(|| self.now());
        for (name, secret) in secrets {
            self.put_secret(name, secret);
        }
        self.insert_member(member);
        Ok(Outcome::Member(id))
    }

    pub(super) fn set_derp_regions(&mut self, regions: Vec<DerpRegion>) -> CommandResult {
        if regions.len() > REGIONS_MAX {
            return Err(invalid(ObjectKind::Region, reason::too_many_regions(REGIONS_MAX)));
        }
        let (mut ids, mut names) = (BTreeSet::new(), BTreeSet::new());
        for region in &regions {
            self.check_region(region)?;
            if !ids.insert(region.id) {
                return Err(Refusal::Taken { what: ObjectKind::Region, name: region.id.to_string() });
            }
            for node in &region.nodes {
                if !names.insert(node.name.clone()) {
                    return Err(Refusal::Taken { what: ObjectKind::Region, name: node.name.clone() });
                }
            }
        }

        let with_health = |region: DerpRegion| {
            let down = self.derp_regions().get(&region.id).is_some_and(|old| old.down && old.nodes == region.nodes);
            (region.id, Arc::new(DerpRegion { down, ..region }))
        };
        let new: imbl::OrdMap<u32, Arc<DerpRegion>> = regions.into_iter().map(with_health).collect();
        if *self.derp_regions() == new {
            return Ok(Outcome::Unchanged);
        }
        self.tables.derp_regions = new;
        Ok(Outcome::Done)
    }

    pub(super) fn set_region_health(&mut self, id: u32, responds: bool) -> CommandResult {
        let Some(region) = self.derp_regions().get(&id).filter(|region| region.down == responds) else {
            return self.set_relay_host_health(id, responds);
        };
        let region = DerpRegion { down: !responds, ..(**region).clone() };
        self.tables.derp_regions.insert(id, Arc::new(region));
        Ok(Outcome::Done)
    }

    fn check_region(&self, region: &DerpRegion) -> Result<(), Refusal> {
        let id = region.id;
        if id == 0 || id > 65_535 {
            return Err(invalid(ObjectKind::Region, reason::region_id_range(id)));
        }
        let is_of_member = match self.has(Feature::RegionIdsBetweenMembers) {
            true => self.assigned_region_ids().any(|assigned| assigned == id),
            false => id > OTHER_REGIONS_MAX && id <= self.tables.cluster.last_region,
        };
        if is_of_member {
            return Err(invalid(ObjectKind::Region, reason::region_id_of_member(id)));
        }
        if region.nodes.len() > NODES_PER_REGION_MAX {
            return Err(invalid(ObjectKind::Region, reason::too_many_relays(id, NODES_PER_REGION_MAX)));
        }
        for (field, text) in [("code", &region.code), ("name", &region.name)] {
            check_text(ObjectKind::Region, field, text, 255)?;
        }
        for node in &region.nodes {
            if node.name.is_empty() {
                return Err(invalid(ObjectKind::Region, reason::relay_name_missing(id)));
            }
            for text in [&node.name, &node.host_name, &node.cert_name, &node.ipv4, &node.ipv6] {
                check_text(ObjectKind::Region, "description of a relay", text, 255)?;
            }
        }
        Ok(())
    }
}
