//! A new program on one member after the other: what each runs, and the moment the cluster begins to rely on it.

use api::cluster::{MemberVersion, UpgradeStatus};
use axum::{Extension, Json as Reply};
use health::RaftView;
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, FEATURE_LEVEL, MemberState, State, UserId};

use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Shared, StrictJson},
    status::ApiError,
    users,
};

/// What is known of all programs.
pub fn view(state: &State, raft_view: &RaftView) -> UpgradeStatus {
    let level = state.feature_level();
    let active = state.members().values().filter(|member| member.state == MemberState::Active);
    let programs = active.map(|member| {
        let reported = raft_view.last_report_of(member.id).map(|report| report.feature_level);
        let reported = if raft_view.seen.is_fresh() { reported } else { None };
        MemberVersion {
            name: member.name.clone(),
            version: member.version.clone(),
            feature_level: if member.id == raft_view.me { Some(FEATURE_LEVEL) } else { reported },
            leads: raft_view.leader == Some(member.id),
        }
    });
    let able = raft_view.seen.able.filter(|_| raft_view.seen.is_fresh());
    let common = able.map(|(common, _)| common);
    UpgradeStatus {
        feature_level: level,
        answered_by_level: FEATURE_LEVEL,
        common_level: common,
        common_for_secs: able.map_or(0, |(_, since)| since.as_secs()),
        can_finalize: common.is_some_and(|common| common > level),
        losses: state.policy_in_force().map(|policy| state.describe_upgrade_losses(policy)).unwrap_or_default(),
        members: programs.collect(),
        waiting_for: None,
    }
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

impl FinalizeRequest {
    /// Fails for an unknown user, so it is asked before the level is raised.
    pub(super) fn admins_in(&self, state: &State) -> Result<Vec<UserId>, ApiError> {
        self.admins.iter().map(|name| Ok(users::find(state, name)?.id)).collect()
    }
}

/// `POST /cluster/upgrade/finalize`: enables the features that every member supports. The leader asks all members
/// first.
pub(crate) async fn finalize(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<FinalizeRequest>,
) -> Result<Reply<UpgradeStatus>, ApiError> {
    let state = api.current().await?;
    let admins = request.admins_in(&state)?;
    let raft_view = api.backend.raft_view();
    let level = raft_view.seen.able.map_or(FEATURE_LEVEL, |(common, _)| common).max(state.feature_level());
    if level > state.feature_level() || raft_view.seen.able.is_none() {
        tracing::info!(by = caller.by, level, now = request.now, "raising the feature level");
        api.propose(&caller, Command::RaiseFeatureLevel { level, at_once: request.now }).await?;
    }
    for command in api.backend.latest().commands_to_appoint(&admins) {
        api.propose(&caller, command).await?;
    }
    Ok(Reply(view(&api.backend.latest(), &api.backend.raft_view())))
}
