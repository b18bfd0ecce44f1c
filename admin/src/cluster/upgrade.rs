//! A new program on one member after the other: what each runs, and the moment the cluster begins to rely on it.

use api::cluster::{MemberVersion, UpgradeStatus};
use axum::{Extension, Json as Reply};
use policy::Policy;
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, Delegation, FEATURE_LEVEL, MemberState, Role, State, UpgradeLoss};

use super::view::RaftView;
use crate::{
    Api,
    auth::Caller,
    request::{Json, Shared, StrictJson},
    status::ApiError,
    users,
};

/// What is known of all programs.
pub fn view(state: &State, raft_view: &RaftView) -> UpgradeStatus {
    let level = state.feature_level();
    let active = state.members().values().filter(|member| member.state == MemberState::Active);
    let programs = active.map(|member| {
        let reported = raft_view.contacts.get(&member.id).and_then(|contact| contact.feature_level);
        let reported = if raft_view.is_fresh() { reported } else { None };
        MemberVersion {
            name: member.name.clone(),
            version: member.version.clone(),
            feature_level: if member.id == raft_view.me { Some(FEATURE_LEVEL) } else { reported },
            leads: raft_view.leader == Some(member.id),
        }
    });
    let able = raft_view.able.filter(|_| raft_view.is_fresh());
    let common = able.map(|(common, _)| common);
    UpgradeStatus {
        feature_level: level,
        answered_by_level: FEATURE_LEVEL,
        common_level: common,
        common_for_secs: able.map_or(0, |(_, since)| since.as_secs()),
        can_finalize: common.is_some_and(|common| common > level),
        losses: state.policy_in_force().map(|policy| losses(state, policy)).unwrap_or_default(),
        members: programs.collect(),
    }
}

/// Who loses which access under this policy when the upgrade is finalized, a sentence each.
fn losses(state: &State, policy: &Policy) -> Vec<String> {
    let name = |id| state.user(id).map_or("", |user| user.name.as_str());
    let sentence = |loss| match loss {
        UpgradeLoss::Admin { user } => format!("{} loses the rules for autogroup:admin", name(user)),
        UpgradeLoss::Name { user, name: shared, oldest } => {
            format!("{} loses the rules for {shared}, which will match only {}", name(user), name(oldest))
        }
        UpgradeLoss::KeyTags { key, tags } => format!("pre-auth key {key} can no longer assign {}", tags.join(", ")),
        UpgradeLoss::NodeTags { node, tags } => {
            format!(
                "node {node} keeps {} only until its next login, because its user is not a tag owner",
                tags.join(", ")
            )
        }
    };
    state.upgrade_losses(policy).into_iter().map(sentence).collect()
}

/// The same in one line, for the status and for checks of a policy.
pub(crate) fn loss_warning(state: &State, policy: &Policy) -> Option<String> {
    const SHOWN: usize = 3;
    let mut losses = losses(state, policy);
    if losses.len() > SHOWN {
        losses[SHOWN] = format!("and {} more", losses.len() - SHOWN);
        losses.truncate(SHOWN + 1);
    }
    let what = "until you run hsraft upgrade finalize, the policy grants more access than it specifies. After that,";
    (!losses.is_empty()).then(|| format!("{what} {}; see: hsraft upgrade status", losses.join("; ")))
}

/// `GET /cluster/upgrade`.
pub(crate) async fn status(Shared(api): Shared<Api>) -> Reply<UpgradeStatus> {
    Reply(view(&api.backend.latest(), &api.backend.raft_view()))
}

/// Options for finalizing an upgrade.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct FinalizeRequest {
    /// Do not wait until all members have run the new version for five minutes.
    now: bool,
    /// The names or ids of users who get the `admin` role immediately after finalizing.
    admins: Vec<String>,
}

/// `POST /cluster/upgrade/finalize`: enables the features that every member supports. The leader asks all members
/// first.
pub(crate) async fn finalize(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<FinalizeRequest>,
) -> Result<Reply<UpgradeStatus>, ApiError> {
    let state = api.current().await?;
    let admins = request.admins.iter().map(|name| Ok(users::find(&state, name)?.id));
    let admins = admins.collect::<Result<Vec<_>, ApiError>>()?;
    let raft_view = api.backend.raft_view();
    let level = raft_view.able.map_or(FEATURE_LEVEL, |(common, _)| common).max(state.feature_level());
    if level > state.feature_level() || raft_view.able.is_none() {
        tracing::info!(by = caller.by, level, now = request.now, "raising the feature level");
        api.propose(&caller, Command::RaiseFeatureLevel { level, at_once: request.now }).await?;
    }
    for user in admins {
        if api.backend.latest().user(user).is_some_and(|user| user.role != Role::Owner) {
            api.propose(&caller, Command::SetUserRole { user, role: Role::Admin, delegation: Delegation::default() })
                .await?;
        }
    }
    Ok(Reply(view(&api.backend.latest(), &api.backend.raft_view())))
}
