//! Applies commands to a [`State`]: context → match → one function per command.
//!
//! Each function checks first and changes afterwards, so that a refusal changes nothing. One file per group.

mod addresses;
mod api_keys;
pub(crate) mod attributes;
mod audit;
mod callers;
mod certificates;
mod client_updates;
mod cluster;
mod deleted_nodes;
mod drills;
mod edits;
mod elapse;
mod feature_levels;
mod history;
mod identity_links;
mod import;
mod inherited_names;
mod invitations;
mod learned_routes;
mod lock;
mod login;
mod members;
mod nodes;
mod online_history;
mod origins;
mod people;
mod policy;
mod pre_auth_keys;
mod presence;
mod register;
mod relay_hosts;
mod report;
mod requests;
mod reset_clock;
mod roles;
mod routes;
mod secrets;
pub(crate) mod services;
mod settings;
mod sign_in;
mod ssh_checks;
pub(crate) mod text_records;
mod user_checks;
mod users;
mod webhooks;

pub use client_updates::UpdateState;
pub use drills::DrillWriter;
pub use feature_levels::{FEATURE_LEVEL, Feature, PREVIOUS_RELEASE, SERVING_LEVEL, steps_without_rolling_upgrade};
pub use identity_links::IssuerMove;
pub use reset_clock::ValidAgain;

use crate::{
    Reason,
    command::{Command, LogEntry},
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// The position in the log and the time at which a command is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApplyContext {
    /// The leader's clock. The state uses the later one of this and its own time.
    pub at: Timestamp,
    pub revision: Revision,
}

impl State {
    /// Applies one entry of the log. A repeated request gets the stored answer and changes only the revision.
    pub fn apply_entry(&mut self, revision: Revision, entry: &LogEntry) -> CommandResult {
        if let Some(answer) = entry.request.and_then(|id| self.answer_to(id).cloned()) {
            self.advance(revision);
            return answer;
        }
        // Such a refusal is not stored: its id is one of the key's.
        if let Some(id) = entry.request.filter(|_| entry.api.as_ref().is_some_and(|request| request.idempotent))
            && let Err(refusal) = self.check_idempotency_key(id, self.now().max(entry.at))
        {
            self.advance(revision);
            return Err(refusal);
        }
        let before = self.is_audited(&entry.command).then(|| self.clone());
        let stamp = ApplyContext { at: entry.at, revision };
        let answer = match &entry.api {
            Some(request) => self.apply_for_caller(stamp, entry, request),
            None => self.apply(stamp, entry.command.clone()),
        };
        if let (Some(before), Ok(_)) = (&before, &answer) {
            self.audit(before, entry);
            self.record_settings(before, audit::actor(&entry.by).0);
        }
        if let Some(id) = entry.request {
            self.remember(id, entry, &answer, before.as_ref());
        }
        answer
    }

    /// Skips an entry of the log without a command.
    pub fn advance(&mut self, revision: Revision) {
        self.tables.clock.revision = self.tables.clock.revision.max(revision);
    }

    /// Applies one command. It either succeeds or returns a [`Refusal`]; it never blocks, and reads only its arguments.
    pub fn apply(&mut self, stamp: ApplyContext, command: Command) -> CommandResult {
        self.apply_as(stamp, command, false)
    }

    /// `approves_routes`: the command sets the tags of a node, and its author may approve that node's routes.
    fn apply_as(&mut self, stamp: ApplyContext, command: Command, approves_routes: bool) -> CommandResult {
        self.advance(stamp.revision);
        self.advance_clock(stamp.at);
        if !self.is_founded() && !matches!(command, Command::Found { .. }) {
            return Err(Refusal::NotFounded);
        }
        // An old log has only commands that its leader admitted at the level of that time.
        if command.feature_level() > SERVING_LEVEL {
            self.admits(&command)?;
        }
        let before = self.may_learn_routes().then(|| self.clone());
        let outcome = self
            .execute(stamp, command, approves_routes)
            .map_err(|refusal| if self.has(Feature::ReasonCodes) { refusal } else { refusal.without_codes() })?;
        if let Some(before) = before {
            self.review_learned_routes(&before);
        }
        self.record_online_count();
        Ok(outcome)
    }

    /// The state that a command would lead to now.
    pub fn preview(&self, command: Command) -> Result<State, Refusal> {
        let mut after = self.clone();
        after.apply(ApplyContext { at: self.now(), revision: self.revision() }, command).map(|_| after)
    }

    fn execute(&mut self, stamp: ApplyContext, command: Command, approves_routes: bool) -> CommandResult {
        match command {
            Command::Found { cluster_id, member, settings, secrets } => {
                self.found(cluster_id, member, settings, secrets)
            }
            Command::Refound { cluster_id, member, secrets } => self.refound(cluster_id, member, secrets),
            Command::RaiseFeatureLevel { level, .. } => self.raise_feature_level_to(level),
            Command::ApplySettings { settings } => self.apply_settings(settings),
            Command::CreateJoinToken { token } => self.create_join_token(token),
            Command::RevokeJoinToken { id } => self.revoke_join_token(&id),
            Command::AdmitMember { token, member, replaces } => {
                self.admit_member(MemberId(stamp.revision.0), &token, member, &replaces)
            }
            Command::AnnounceMember { member } => self.announce_member(member),
            Command::RemoveMember { id } => self.remove_member(id),
            Command::SetMemberRole { id, role, insist } => self.set_member_role(id, role, insist),
            Command::SetMemberDraining { id, draining } => self.set_member_draining(id, draining),
            Command::SetMemberAddresses { id, addresses } => self.set_member_addresses(id, addresses),
            Command::RecordFileSettings { member, hashes } => self.record_file_settings(member, hashes),
            Command::PutSecret { name, secret } => self.replace_secret(name, secret),
            Command::ResealSecrets { seen, secrets, dropped } => self.reseal_secrets(seen, secrets, &dropped),
            Command::ConfirmRecoveryKey { key } => self.confirm_recovery_key(key),
            Command::RotateAuthority { before, certificate, cross, key } => {
                self.rotate_authority(before, certificate, cross, key)
            }
            Command::MoveCertificate { member, generation } => self.move_certificate(member, generation),
            Command::WantCertificate { member, request, extra } => {
                self.want_certificates(member, request.into_iter().chain(extra).collect())
            }
            Command::OrderCertificate { name, order, key } => self.order_certificate(&name, order, key),
            Command::IssueCertificate { name, chain, not_before, not_after, key } => {
                self.issue_certificate(&name, chain, not_before, not_after, key)
            }
            Command::FailCertificate { name, error, retry_at } => self.fail_certificate(&name, error, retry_at),
            Command::SetDerpRegions { regions } => self.set_derp_regions(regions),
            Command::RegionHealth { region, responds } => self.set_region_health(region, responds),
            Command::CreateRelayHost { name, token_sha256, token_expires_at } => {
                self.create_relay_host(name, token_sha256, token_expires_at)
            }
            Command::JoinRelayHost { token_sha256, endpoint } => self.join_relay_host(&token_sha256, endpoint),
            Command::ReportRelayHost { key, report } => self.report_relay_host(&key, report),
            Command::DeleteRelayHost { name } => self.delete_relay_host(&name),
            Command::DrillWrite { drill, writer, serial } => self.drill_write(drill, writer, serial),
            Command::DiagnoseConnection { source, destination, .. } => self.diagnose_connection(source, &destination),
            Command::RecordDrill { drill, verdict } => self.record_drill(&drill, &verdict),
            Command::RelayHealth { member, responds } => self.set_relay_health(member, responds),

            Command::CreateUser { name, display_name, email, profile_pic_url } => {
                self.create_user(name, display_name, email, profile_pic_url)
            }
            Command::RenameUser { user, name } => self.rename_user(user, name),
            Command::DeleteUser { user } => self.delete_user(user),
            Command::SetUserRanges { user, ranges } => self.set_user_ranges(user, ranges),
            Command::SetUserRole { user, role, delegation } => self.set_user_role(user, role, delegation),
            Command::SuspendUser { user } => self.set_suspended(user, true),
            Command::RestoreUser { user } => self.set_suspended(user, false),
            Command::LinkUser { user, provider_id } => self.link_user(user, provider_id),
            Command::MergeUsers { duplicate, into } => self.merge_users(duplicate, into),
            Command::ChangeIssuer { from, to } => self.change_issuer(&from, &to),
            Command::BeginClientUpdate { node, is_automatic } => self.begin_client_update(node, is_automatic),
            Command::FinishClientUpdate { node, requested_at, answer } => {
                self.finish_client_update(node, requested_at, answer)
            }
            Command::BeginUserCheck { user, version } => self.begin_user_check(user, version),
            Command::FinishUserCheck { user, version, result } => self.finish_user_check(user, version, result),
            Command::OffboardUsers { users, held_answers } => self.offboard_users(&users, held_answers),

            Command::CreatePreAuthKey { key } => self.create_pre_auth_key(key),
            Command::ExpirePreAuthKey { id } => self.expire_pre_auth_key(id),
            Command::DeletePreAuthKey { id } => self.delete_pre_auth_key(id),
            Command::PruneSpentKeys => self.prune_spent_keys(),
            Command::CreateApiKey { key } => self.create_api_key(key),
            Command::AcceptInvitation { prefix, secret_sha256, session_sha256 } => {
                self.accept_invitation(&prefix, secret_sha256, session_sha256)
            }
            Command::UpdateApiKey { prefix, role, scopes, tags, description, federation } => {
                self.update_api_key(&prefix, |key| ApiKey {
                    role,
                    scopes,
                    tags,
                    description,
                    federation: federation.or(key.federation),
                    ..key
                })
            }
            Command::ExpireApiKey { prefix } => self.expire_api_key(&prefix),
            Command::DeleteApiKey { prefix } => self.delete_api_key(&prefix),
            Command::TouchApiKey { prefix } => self.touch_api_key(&prefix),

            Command::LearnApiKey { prefix, secret_sha256 } => self.learn_api_key(&prefix, secret_sha256),
            Command::LearnPreAuthKey { prefix, secret_sha256 } => self.learn_pre_auth_key(&prefix, secret_sha256),
            Command::Import { batch } => self.import(batch),

            Command::RegisterWithKey { client, prefix, secret_sha256 } => {
                self.register_with_key(client, &prefix, secret_sha256)
            }
            Command::BeginLogin { client, id } => self.begin_login(client, id),
            Command::FinishLogin { id, user, method, expiry, seed } => {
                self.finish_login(&id, user, (method, method != RegisterMethod::Oidc), expiry, seed)
            }
            Command::FinishOwnLogin { id, user, seed } => {
                self.finish_login(&id, user, (RegisterMethod::Cli, false), None, seed)
            }
            Command::RejectLogin { id, reason } => self.reject_login(&id, reason),
            Command::Logout { machine_key, node_key } => self.log_out(&machine_key, &node_key),
            Command::ExpireSooner { machine_key, node_key, expiry } => {
                self.expire_sooner(&machine_key, &node_key, expiry)
            }
            Command::Report { reports } => self.take_reports(reports),
            Command::Presence { member, changes } => self.change_presence(member, &changes),
            Command::RouterHealth { node, session, responds } => self.set_router_health(node, session, responds),
            Command::ForgetSessions { member } => self.forget_sessions_of(member),
            Command::MemberSilence { member, silent } => self.member_silence(member, silent),
            Command::RecordIncidents { incidents } => self.record_incidents(incidents),

            Command::RenameNode { node, name } => self.rename_node(node, name),
            Command::SetNodeExpiry { node, expiry } => self.set_node_expiry(node, expiry),
            Command::DeleteNode { node } => self.delete_node(node),
            Command::UndeleteNode { node } => self.undelete_node(node),
            Command::PurgeNode { node } => self.purge_node(node),
            Command::SetNodeTags { node, tags } => self.set_node_tags(node, tags, approves_routes),
            Command::ApproveRoutes { node, routes } => self.approve_routes(node, &routes, &routes),
            Command::EditNodeTags { node, add, remove } => {
                self.set_node_tags(node, self.edited_tags(node, &add, &remove), approves_routes)
            }
            Command::EditRoutes { node, approve, withdraw } => self.edit_routes(node, approve, withdraw),
            Command::MoveNode { node, user } => self.move_node(node, user),
            Command::SetNodeAddresses { node, ipv4, ipv6 } => self.set_node_addresses(node, ipv4, ipv6),
            Command::SetNodeApproval { node, approved } => self.set_node_approval(node, approved),
            Command::SetNodeNote { node, note } => self.set_node_note(node, note),
            Command::SetNodeAttribute { node, name, attribute } => self.set_node_attribute(node, name, attribute),
            Command::DeleteNodeAttribute { node, name } => self.delete_node_attribute(node, &name),
            Command::BackfillAddresses { seed } => self.backfill_addresses(seed),

            Command::PutService { service, seed } => self.define_service(service, seed),
            Command::DeleteService { name } => self.delete_service(&name),
            Command::SetServiceApproval { name, node, approved } => self.set_service_approval(&name, node, approved),
            Command::RebalanceService { name } => self.rebalance_service(&name),

            Command::AllowLock { allowed } => self.allow_lock(allowed),
            Command::BeginLock { node, genesis } => self.begin_lock(node, genesis),
            Command::EnableLock { node, signatures } => self.enable_lock(node, signatures),
            Command::UpdateLock { node, updates, at_head } => self.update_lock(node, &updates, at_head),
            Command::SignNode { node, signature } => self.sign_node(node, signature),
            Command::DisableLock { node, head, secret, value } => self.disable_lock(node, head, secret, value),
            Command::ResetLock => self.reset_lock(),

            Command::SetPolicy { text, author } => self.set_policy(text, author),
            Command::ReplacePolicy { over, text, author } => self.replace_policy(over, text, author),
            Command::ReplaceSettings { seen, settings } => self.replace_settings(&seen, *settings),
            Command::RollBackPolicy { to, over, author } => self.roll_back_policy(to, over, author),
            Command::EditDnsRecords { add, remove } => self.apply_settings(self.edited_records(add, &remove)?),

            Command::CreateWebhook { webhook, secret } => self.create_webhook(webhook, secret),
            Command::UpdateWebhook { id, events, secret } => self.update_webhook(&id, events, secret),
            Command::DeleteWebhook { id } => self.delete_webhook(&id),
            Command::WebhookTold { id, through, node_event } => self.record_webhook_delivery(&id, through, node_event),

            Command::BeginSignIn { id, subject, provider } => self.begin_sign_in(id, subject, provider),
            Command::ProveSignIn { id, identity, confirm_sha256 } => self.prove_sign_in(&id, identity, confirm_sha256),
            Command::RefreshUser { identity } => self.refresh_user(&identity),
            Command::DenyUser { identity } => self.deny_user(&identity),
            Command::FinishSignIn { id, confirm_sha256, accept, seed } => {
                self.finish_sign_in(&id, confirm_sha256, accept, seed)
            }

            Command::BeginSshCheck { id, source, target, local_user } => {
                self.begin_ssh_check(id, source, target, local_user)
            }
            Command::ApproveSshCheck { id, by } => self.approve_ssh_check(&id, by),
            Command::RejectSshCheck { id, by } => self.reject_ssh_check(&id, by),

            Command::SetTextRecord { machine_key, node_key, name, value } => {
                self.set_text_record(&machine_key, &node_key, &name, &value)
            }
            Command::AcknowledgeTextRecord { name, value } => self.acknowledge_text_record(&name, &value),
            Command::ForgetTextRecord { name, value } => self.forget_text_record(&name, &value),

            Command::Elapse => self.elapse(),
            Command::ResetClock => self.reset_clock(stamp.at),
        }
    }
}

/// For `ok_or_else`.
fn not_found(what: ObjectKind, name: impl ToString) -> Refusal {
    Refusal::NotFound { what, name: name.to_string() }
}

fn invalid(what: ObjectKind, why: Reason) -> Refusal {
    Refusal::Rejected { what, reason: why }
}

/// How much changed, or `Unchanged`.
fn changed(count: u64) -> CommandResult {
    Ok(if count == 0 { Outcome::Unchanged } else { Outcome::Changed(count) })
}

/// Text from users and providers: limited in length, without control characters.
fn check_text(what: ObjectKind, field: &str, text: &str, bytes_max: usize) -> Result<(), Refusal> {
    if text.len() > bytes_max {
        return Err(invalid(what, reason::text_too_long(field, text.len(), bytes_max)));
    }
    if text.chars().any(char::is_control) {
        return Err(invalid(what, reason::control_characters(field)));
    }
    Ok(())
}
