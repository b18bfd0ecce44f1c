//! `/api/v1/cluster/users`: linking, merging and offboarding users. Each has a dry run with the same reply.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::identities::{UserChange, UserChanges};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, Node, State, User, UserId, access, provider_id};

use super::find;
use crate::{
    caller::Caller,
    context::Api,
    policy_warnings::new_policy_warnings,
    request::{Json, Path, Shared, StrictJson},
    status::ApiError,
};

type Changes = Result<Reply<UserChanges>, ApiError>;

/// An identity at the provider.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct LinkRequest {
    /// As in `oidc.issuer`.
    issuer: String,
    /// The `sub` claim.
    subject: String,
    /// Remove the user's identity instead.
    unlink: bool,
    dry_run: bool,
}

pub(crate) async fn link(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    Json(request): StrictJson<LinkRequest>,
) -> Changes {
    let provider_id = match (request.unlink, request.subject.trim_matches([' ', '/'])) {
        (true, "") if request.issuer.is_empty() => String::new(),
        (true, _) | (_, "") => return Err(ApiError::invalid("specify either an issuer and a subject, or unlink")),
        (false, subject) => provider_id(checked_issuer(&request.issuer)?, subject),
    };
    change(&api, &caller, request.dry_run, |state| Ok(Command::LinkUser { user: find(state, &name)?.id, provider_id }))
        .await
}

/// The user who stays.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct MergeRequest {
    /// Name or id.
    into: String,
    dry_run: bool,
}

pub(crate) async fn merge(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    Json(request): StrictJson<MergeRequest>,
) -> Changes {
    change(&api, &caller, request.dry_run, |state| {
        Ok(Command::MergeUsers { duplicate: find(state, &name)?.id, into: find(state, &request.into)?.id })
    })
    .await
}

/// The old and the new value of `oidc.issuer`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ChangeIssuerRequest {
    from: String,
    to: String,
    dry_run: bool,
}

pub(crate) async fn change_issuer(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<ChangeIssuerRequest>,
) -> Changes {
    let (from, to) = (checked_issuer(&request.from)?.to_owned(), checked_issuer(&request.to)?.to_owned());
    let mut reply = change(&api, &caller, request.dry_run, |_| Ok(Command::ChangeIssuer { from, to })).await?;
    if reply.users.is_empty() {
        reply
            .warnings
            .push("no user has an identity at the old issuer; see provider_id in: hsraft users list -o json".into());
    }
    Ok(reply)
}

/// The users whose access ends.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct OffboardRequest {
    /// Names or ids.
    users: BTreeSet<String>,
    /// Apply only the provider's answers that are held for these users, which may just remove a group or a role.
    held: bool,
    dry_run: bool,
}

pub(crate) async fn offboard(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<OffboardRequest>,
) -> Changes {
    change(&api, &caller, request.dry_run, |state| {
        let users = request.users.iter().map(|name| find(state, name).map(|user| user.id)).collect::<Result<_, _>>()?;
        Ok(Command::OffboardUsers { users, held_answers: request.held })
    })
    .await
}

fn checked_issuer(text: &str) -> Result<&str, ApiError> {
    let is_url = url::Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"));
    match is_url && text.contains("://") && !text.contains(['@', '?', '#', ' ']) {
        true => Ok(text),
        false => Err(ApiError::invalid("the issuer must be a URL as in oidc.issuer, such as https://idp.example.com")),
    }
}

async fn change(
    api: &Api,
    caller: &Caller,
    is_dry_run: bool,
    command: impl FnOnce(&State) -> Result<Command, ApiError>,
) -> Changes {
    let before = api.current().await?;
    let command = command(&before)?;
    access::authorize(&before, &caller.rights, api.now(), &command)?;
    let after = before.preview(command.clone())?;
    if !is_dry_run {
        api.propose(caller, command).await?;
    }
    let mut ended_keys = BTreeMap::new();
    let ended = after.api_keys().values().filter(|key| key.expiration != before.api_keys()[&key.id].expiration);
    ended.filter_map(|key| key.user).for_each(|user| *ended_keys.entry(user).or_default() += 1);
    let users = before.users().values().map(|user| UserChange {
        id: user.id.0,
        name: user.name.clone(),
        changes: differences(&before, &after, user, &ended_keys),
    });
    let mut warnings = new_policy_warnings(&before, &after);
    warnings.extend(moved_nodes(&before, &after));
    warnings.extend(crate::lock::trusted_keys_of(&after, &losing_access(&before, &after)));
    Ok(Reply(UserChanges { users: users.filter(|user| !user.changes.is_empty()).collect(), warnings }))
}

fn differences(before: &State, after: &State, old: &User, ended_keys: &BTreeMap<UserId, usize>) -> Vec<String> {
    let Some(new) = after.user(old.id) else { return vec!["is deleted, with its sessions and API keys".into()] };
    let facts = |state: &State, user: &User| {
        let nodes = state.nodes_of_user(user.id).filter(|node| !node.is_tagged() && !state.is_expired(node.id));
        let keys = state.pre_auth_keys_of(user.id).filter(|key| key.is_usable(state.now()));
        [
            ("identity", user.provider_id.clone()),
            ("email", user.email.clone()),
            ("role", user.role.to_string()),
            ("suspended", user.suspended.to_string()),
            ("valid nodes", nodes.count().to_string()),
            ("valid pre-auth keys", keys.count().to_string()),
            ("check", state.check_state(user, state.now()).map_or("", |it| it.name()).to_owned()),
        ]
    };
    let shown = |text: String| if text.is_empty() { "none".into() } else { text };
    let changed = facts(before, old).into_iter().zip(facts(after, new)).filter(|(old, new)| old != new);
    let mut lines =
        Vec::from_iter(changed.map(|((name, old), (_, new))| format!("{name}: {} → {}", shown(old), shown(new))));
    lines.extend(old.groups.difference(&new.groups).map(|group| format!("leaves oidc:{group}")));
    lines.extend(new.groups.difference(&old.groups).map(|group| format!("joins oidc:{group}")));
    lines.extend(ended_keys.get(&old.id).map(|count| format!("sessions and API keys that end: {count}")));
    lines
}

/// The users who lose a role, a group, their identity, or the use of a node.
fn losing_access(before: &State, after: &State) -> BTreeSet<UserId> {
    let loses = |old: &User, new: &User| {
        let has_lost_node = |node: &Arc<Node>| after.active_node(node.id).is_err();
        (old.role != new.role && !old.role.is_member())
            || !old.groups.is_subset(&new.groups)
            || (new.provider_id.is_empty() && !old.provider_id.is_empty())
            || before.nodes_of_user(old.id).filter(|node| before.active_node(node.id).is_ok()).any(has_lost_node)
    };
    before
        .users()
        .values()
        .filter(|old| after.user(old.id).is_some_and(|new| loses(old, new)))
        .map(|it| it.id)
        .collect()
}

fn moved_nodes(before: &State, after: &State) -> Vec<String> {
    let moved = || {
        before.nodes().values().filter_map(|old| Some((old, after.node(old.id).filter(|new| new.user != old.user)?)))
    };
    let twins = moved().filter_map(|(_, node)| {
        let twin = after
            .nodes_of_machine(&node.machine_key)
            .into_iter()
            .find(|it| it.id != node.id && it.user == node.user)?;
        Some(format!(
            "{} and {} are the same machine; delete the node that it no longer uses",
            twin.given_name, node.given_name
        ))
    });
    let reset =
        moved().filter(|(old, new)| old.approved_routes != new.approved_routes || old.attributes != new.attributes);
    let reset = reset
        .map(|(node, _)| format!("{} loses its approved routes and posture attributes with its user", node.given_name));
    [first_few(twins), first_few(reset)].concat()
}

fn first_few(mut warnings: impl Iterator<Item = String>) -> Vec<String> {
    let mut shown: Vec<String> = warnings.by_ref().take(state_machine::findings::FINDINGS_PER_CODE_MAX).collect();
    if let (Some(last), more @ 1..) = (shown.last_mut(), warnings.count()) {
        *last += &format!(" (and {more} more like this)");
    }
    shown
}
