//! A new program on one member after the other: what each runs, and the moment the cluster begins to rely on it.

use api::cluster::{MemberVersion, UpgradeStatus};
use axum::{Extension, Json as Reply, extract::State as Shared};
use serde::Deserialize;
use state_machine::{Command, FEATURE_LEVEL, MemberState, State};

use super::view::RaftView;
use crate::{Api, auth::Caller, request::Json, status::ApiError};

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
        members: programs.collect(),
    }
}

/// `GET /cluster/upgrade`.
pub(crate) async fn status(Shared(api): Shared<Api>) -> Reply<UpgradeStatus> {
    Reply(view(&api.backend.latest(), &api.backend.raft_view()))
}

/// How a level shall be raised.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct FinalizeRequest {
    /// Without waiting until all programs have run for five minutes.
    now: bool,
}

/// `POST /cluster/upgrade/finalize`: enables the features that every member supports. The leader asks all members
/// first.
pub(crate) async fn finalize(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): Json<FinalizeRequest>,
) -> Result<Reply<UpgradeStatus>, ApiError> {
    let state = api.current().await?;
    let raft_view = api.backend.raft_view();
    let level = raft_view.able.map_or(FEATURE_LEVEL, |(common, _)| common).max(state.feature_level());
    if level > state.feature_level() || raft_view.able.is_none() {
        tracing::info!(by = caller.by, level, now = request.now, "raising the feature level");
        api.propose(&caller, Command::RaiseFeatureLevel { level, at_once: request.now }).await?;
    }
    Ok(Reply(view(&api.backend.latest(), &api.backend.raft_view())))
}
