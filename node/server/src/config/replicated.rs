//! A member's options in the form in which the cluster stores them.

use std::collections::{BTreeMap, BTreeSet};

use state_machine::{DerpRegion, Settings, SignInRules, State};

use crate::options::{OidcOptions, Options};

/// What the author of a change from a file begins with.
pub const FILE_OF: &str = "file of ";

/// Members' regions are counted from here, as are those of many maps that were written for Headscale.
const FIRST_MEMBER_REGION: u32 = 901;
/// Added to the id of such a region: 901 becomes 10901.
const RENUMBER_BY: u32 = 10_000;

/// The shared settings of a file. With an unknown key below `oidc` its rules may lack a restriction, and do not count.
pub fn shared_settings(options: &Options) -> Settings {
    let oidc = options.oidc.as_ref().filter(|oidc| oidc.misspelled.is_empty());
    let derp_overrides = (!options.derp.urls.is_empty()).then(|| options.derp.fixed.clone());
    Settings { oidc: oidc.map(of_file), derp_overrides, ..options.settings.clone() }
}

/// The rules of one member's file.
pub fn of_file(options: &OidcOptions) -> SignInRules {
    let console = options.console.clone();
    SignInRules {
        allowed_domains: options.allowed_domains.clone(),
        allowed_groups: options.allowed_groups.clone(),
        allowed_users: options.allowed_users.clone(),
        email_verified_required: options.email_verified_required,
        scope: options.scope.clone(),
        username_claim: options.username_claim.clone(),
        groups_claim: options.groups_claim.clone(),
        use_expiry_from_token: options.use_expiry_from_token,
        offboarding: options.offboarding,
        offboarding_interval: options.offboarding_interval,
        owner: console.owner,
        admin: console.admin,
        network_admin: console.network_admin,
        it_admin: console.it_admin,
        auditor: console.read_only,
        member: console.user,
    }
}

/// Regions as this cluster can hold them: at its feature level, with ids that no member has or had, ordered by id,
/// and with a name of its own for each relay.
pub fn regions_for(state: &State, regions: &[DerpRegion]) -> Vec<DerpRegion> {
    let of_member = |id: u32| id == FIRST_MEMBER_REGION || state.assigned_region_ids().any(|it| it == id);
    // Clients know a region that was renumbered before by its new id.
    let is_renumbered = |id: u32| {
        id > FIRST_MEMBER_REGION
            && state.derp_regions().contains_key(&id.saturating_add(RENUMBER_BY))
            && regions.iter().all(|region| region.id != id.saturating_add(RENUMBER_BY))
    };
    let mut regions = regions.to_vec();
    let mut ids: BTreeSet<u32> = regions.iter().map(|region| region.id).collect();
    for region in regions.iter_mut().filter(|region| of_member(region.id) || is_renumbered(region.id)) {
        let (old, mut new) = (region.id, region.id + RENUMBER_BY);
        while !ids.insert(new) {
            new += RENUMBER_BY;
        }
        tracing::debug!(old, new, "DERP region renumbered: its ID is reserved for members");
        region.id = new;
        // Names are unique in the whole map, and by custom begin with the id.
        for node in &mut region.nodes {
            if let Some(rest) = node.name.strip_prefix(&old.to_string()) {
                node.name = format!("{new}{rest}");
            }
        }
    }
    regions.sort_by_key(|region| region.id);
    let of_members = state.assigned_region_ids().chain([FIRST_MEMBER_REGION]);
    name_relays(&mut regions, of_members.flat_map(|id| [format!("{id}a"), format!("{id}b")]).collect());
    regions
}

/// Clients find a relay by its name in the whole map. Of equal names the first stays.
fn name_relays(regions: &mut [DerpRegion], mut taken: BTreeSet<String>) {
    let relays = regions.iter_mut().flat_map(|DerpRegion { id, nodes, .. }| nodes.iter_mut().map(|node| (*id, node)));
    let unnamed: Vec<_> = relays.filter(|(_, node)| node.name.is_empty() || !taken.insert(node.name.clone())).collect();
    let mut counts = BTreeMap::<u32, u32>::new();
    for (id, node) in unnamed {
        let count = counts.entry(id).or_default();
        loop {
            *count += 1;
            node.name = format!("{id}-{count}");
            if taken.insert(node.name.clone()) {
                break;
            }
        }
    }
}
