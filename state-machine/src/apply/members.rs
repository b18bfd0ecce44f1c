//! Adding and removing members. Raft's own membership is changed in the crate `raft`.

use std::net::IpAddr;

use super::{changed, check_text, feature_levels::BASE_LEVEL, invalid, not_found};
use crate::{
    model::*,
    mutants, names,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// The maximum number of members that one join token admits.
const JOIN_TOKEN_USES_MAX: u32 = 7;
const NETWORKS_MAX: usize = 16;

/// Clients try the addresses of all members; more addresses of one member would only delay the others.
const ADDRESSES_MAX: usize = 8;

impl State {
    pub(super) fn create_join_token(&mut self, token: JoinToken) -> CommandResult {
        if token.id.is_empty() {
            return Err(invalid(ObjectKind::JoinToken, reason::token_id_missing()));
        }
        check_text(ObjectKind::JoinToken, "id", &token.id, 64)?;
        check_text(ObjectKind::JoinToken, "member name", &token.name, names::LABEL_BYTES_MAX)?;
        if self.join_token(&token.id).is_some() {
            return Err(Refusal::Taken { what: ObjectKind::JoinToken, name: token.id });
        }
        if token.expires_at <= self.now() {
            return Err(invalid(ObjectKind::JoinToken, reason::token_expired()));
        }
        // A single use is stored as 0, as in tokens of earlier versions.
        let uses = if token.uses <= 1 { 0 } else { token.uses };
        if uses > JOIN_TOKEN_USES_MAX {
            return Err(invalid(ObjectKind::JoinToken, reason::too_many_token_uses(JOIN_TOKEN_USES_MAX)));
        }
        if uses > 0 && !token.name.is_empty() {
            return Err(invalid(ObjectKind::JoinToken, reason::named_token_reused()));
        }
        if token.from.len() > NETWORKS_MAX {
            return Err(invalid(ObjectKind::JoinToken, reason::too_many_networks(NETWORKS_MAX)));
        }
        let generation = self.authority_generation();
        self.put_join_token(JoinToken { created_at: self.now(), used_by: None, used: 0, uses, generation, ..token });
        Ok(Outcome::Done)
    }

    pub(super) fn revoke_join_token(&mut self, id: &str) -> CommandResult {
        self.join_token(id).ok_or_else(|| not_found(ObjectKind::JoinToken, id))?;
        self.drop_join_token(id);
        Ok(Outcome::Done)
    }

    pub(super) fn admit_member(&mut self, id: MemberId, token: &str, member: Member, replaces: &str) -> CommandResult {
        let token = self.join_token(token).cloned().ok_or(Refusal::TokenUnknown)?;
        if token.is_spent() && !mutants::is_active("token-used-twice") {
            return Err(Refusal::TokenUsed);
        }
        if token.expires_at <= self.now() {
            return Err(Refusal::TokenExpired);
        }
        if token.generation < self.authority_generation() {
            return Err(Refusal::TokenOutdated);
        }
        if !token.name.is_empty() && token.name != member.name {
            let why = reason::token_for_other_member(&token.name, &member.name);
            return Err(invalid(ObjectKind::Member, why));
        }
        let (addresses, feature_level) = (Vec::new(), member.feature_level.max(BASE_LEVEL));
        let member =
            Member { id, role: token.role, draining: false, insist: false, addresses, feature_level, ..member };
        let before = self.predecessor(&token, &member, replaces)?;
        self.check_new_member(&member, before)?;
        self.check_feature_level(&member)?;

        if let Some(before) = before.and_then(|before| self.member(before).cloned()) {
            self.put_member(Member { state: MemberState::Removed, ..(*before).clone() });
            self.forget_sessions(before.id);
        }
        let used = if token.uses > 1 { token.used + 1 } else { 0 };
        self.put_join_token(JoinToken { used_by: Some(id), used, ..(*token).clone() });
        self.insert_member(member);
        self.members_left();
        Ok(Outcome::Member(id))
    }

    /// The member that a new one replaces: the one it names, or one with the same name that was admitted but has never
    /// started.
    fn predecessor(&self, token: &JoinToken, member: &Member, replaces: &str) -> Result<Option<MemberId>, Refusal> {
        let mut active = self.members().values().filter(|known| known.state == MemberState::Active);
        if replaces.is_empty() {
            let never_came = active.find(|known| known.name == member.name && known.incarnation == 0);
            return Ok(never_came.map(|known| known.id));
        }
        if token.name != replaces || member.name != replaces {
            let why = reason::token_cannot_replace(replaces);
            return Err(invalid(ObjectKind::Member, why));
        }
        let known =
            active.find(|known| known.name == replaces).ok_or_else(|| not_found(ObjectKind::Member, replaces))?;
        Ok(Some(known.id))
    }

    pub(super) fn set_member_role(&mut self, id: MemberId, role: MemberRole, insist: bool) -> CommandResult {
        let known = self.active_member(id)?.clone();
        let insist = insist && role == MemberRole::Voter;
        if known.role == role && known.insist == insist {
            return Ok(Outcome::Unchanged);
        }
        let other_voters = self.members().values().filter(|member| {
            member.id != id && member.state == MemberState::Active && member.role == MemberRole::Voter
        });
        if role == MemberRole::Learner && other_voters.count() == 0 {
            return Err(invalid(ObjectKind::Member, reason::last_voter()));
        }
        self.put_member(Member { role, insist, ..known });
        Ok(Outcome::Member(id))
    }

    pub(super) fn set_member_draining(&mut self, id: MemberId, draining: bool) -> CommandResult {
        let known = self.active_member(id)?.clone();
        if known.draining == draining {
            return Ok(Outcome::Unchanged);
        }
        self.put_member(Member { draining, ..known });
        Ok(Outcome::Member(id))
    }

    pub(super) fn set_member_addresses(&mut self, id: MemberId, addresses: Vec<IpAddr>) -> CommandResult {
        let known = self.active_member(id)?.clone();
        if addresses.len() > ADDRESSES_MAX {
            let why = reason::too_many_member_addresses(addresses.len(), ADDRESSES_MAX);
            return Err(invalid(ObjectKind::Member, why));
        }
        if let Some(address) = addresses.iter().find(|address| address.is_unspecified() || address.is_multicast()) {
            return Err(invalid(ObjectKind::Member, reason::address_not_dialable(address)));
        }
        if known.addresses == addresses {
            return Ok(Outcome::Unchanged);
        }
        self.put_member(Member { addresses, ..known });
        Ok(Outcome::Member(id))
    }

    pub(super) fn announce_member(&mut self, member: Member) -> CommandResult {
        let known = self.active_member(member.id)?.clone();
        check_member_fields(&member)?;
        self.check_feature_level(&member)?;
        let next = Member {
            peer_address: member.peer_address,
            client_url: member.client_url,
            version: member.version,
            feature_level: member.feature_level,
            relay: member.relay,
            incarnation: member.incarnation.max(known.incarnation),
            ..known.clone()
        };
        if next == known {
            return Ok(Outcome::Unchanged);
        }
        self.put_member(next);
        Ok(Outcome::Member(member.id))
    }

    pub(super) fn remove_member(&mut self, id: MemberId) -> CommandResult {
        let known = self.member(id).cloned().ok_or_else(|| not_found(ObjectKind::Member, id))?;
        if known.state == MemberState::Removed {
            return Ok(Outcome::Unchanged);
        }
        let active = self.members().values().filter(|member| member.state == MemberState::Active);
        if active.count() == 1 {
            return Err(invalid(ObjectKind::Member, reason::last_member()));
        }
        self.put_member(Member { state: MemberState::Removed, ..(*known).clone() });
        self.forget_sessions(id);
        self.members_left();
        Ok(Outcome::Member(id))
    }

    pub(super) fn member_silence(&mut self, id: MemberId, silent: bool) -> CommandResult {
        let known = self.active_member(id)?.clone();
        let forgotten = if silent { self.forget_sessions(id) } else { 0 };
        let news = known.silent != silent;
        if news {
            self.put_member(Member { silent, ..known });
        }
        changed(forgotten + u64::from(news))
    }

    pub(super) fn set_relay_health(&mut self, id: MemberId, responds: bool) -> CommandResult {
        let known = self.active_member(id)?.clone();
        if known.relay_down != responds {
            return Ok(Outcome::Unchanged);
        }
        self.put_member(Member { relay_down: !responds, ..known });
        changed(1)
    }

    /// The member, if it is not removed.
    pub(super) fn active_member(&self, id: MemberId) -> Result<&Member, Refusal> {
        let member = self.member(id).ok_or_else(|| not_found(ObjectKind::Member, id))?;
        match member.state {
            MemberState::Active => Ok(member),
            MemberState::Removed => Err(invalid(ObjectKind::Member, reason::member_removed(id))),
        }
    }

    /// `but`: a member that is removed by the same entry.
    pub(super) fn check_new_member(&self, member: &Member, but: Option<MemberId>) -> Result<(), Refusal> {
        self.check_facts_of_new(member)?;
        let mut active = self.members().values().filter(|known| known.state == MemberState::Active);
        if active.any(|known| known.name == member.name && Some(known.id) != but) {
            return Err(Refusal::Taken { what: ObjectKind::Member, name: member.name.clone() });
        }
        Ok(())
    }

    /// Checks everything except whether the name is taken.
    pub(super) fn check_facts_of_new(&self, member: &Member) -> Result<(), Refusal> {
        names::check_label(&member.name).map_err(|why| invalid(ObjectKind::Member, why))?;
        check_member_fields(member)?;
        if self.member(member.id).is_some() {
            return Err(Refusal::Taken { what: ObjectKind::Member, name: member.id.to_string() });
        }
        Ok(())
    }

    pub(super) fn next_region_id(&mut self) -> u32 {
        let mut region_id = self.tables.cluster.last_region + 1;
        while self.derp_regions().contains_key(&region_id) {
            region_id += 1;
        }
        self.cluster_mut().last_region = region_id;
        region_id
    }

    /// Stores a checked member, with a new region id.
    pub(super) fn insert_member(&mut self, member: Member) {
        let region_id = self.next_region_id();
        self.put_member(Member {
            region_id,
            joined_at: self.now(),
            state: MemberState::Active,
            relay_down: false,
            ..member
        });
    }
}

fn check_member_fields(member: &Member) -> Result<(), Refusal> {
    check_text(ObjectKind::Member, "peer address", &member.peer_address, 512)?;
    check_text(ObjectKind::Member, "client URL", &member.client_url, 512)?;
    check_text(ObjectKind::Member, "version", &member.version, 128)?;
    let Some(relay) = &member.relay else { return Ok(()) };
    for text in [&relay.region_code, &relay.region_name, &relay.host_name, &relay.ipv4, &relay.ipv6] {
        check_text(ObjectKind::Member, "description of its relay", text, 255)?;
    }
    Ok(())
}
