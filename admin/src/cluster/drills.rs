//! `/api/v1/cluster/drill`: injects faults into this member for a limited time.
//!
//! Only where `cluster.drills` is set, only for the local socket or an API key of role admin, only within a session that
//! the driver keeps renewing. The member ends faults and sessions by itself when their time is over.

pub(crate) mod token;
pub(crate) mod writes;

use std::{collections::BTreeSet, time::Duration};

use api::{
    Empty,
    cluster::{ActiveFault, DrillStatus},
};
use axum::{Extension, Json as Reply};
use raft::{DrillError, Fault};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{MemberId, codes};

use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Path, Query, Shared},
    status::ApiError,
};

/// Options for the drill status.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct DrillQuery {
    /// Compute the hash of the state.
    hash: bool,
    /// Return a token for the routes of drills on all members. Only on the Unix socket.
    token: bool,
}

/// `GET /cluster/drill`.
pub(crate) async fn look(Shared(api): Shared<Api>, query: Query<DrillQuery>) -> Result<Reply<DrillStatus>, ApiError> {
    if query.token && !api.options.trusted {
        return Err(ApiError::forbidden("only the Unix socket gives out a token; use your API key at every member"));
    }
    let (view, raft_view, state) = (api.backend.drills().look(), api.backend.raft_view(), api.backend.latest());
    let name = |id: MemberId| state.member(id).map_or_else(|| format!("member {id}"), |member| member.name.clone());
    let millis = |span: Duration| span.as_millis() as u64;
    let (drill, by, lasts_ms) = match view.session {
        Some((id, by, lasts)) => (Some(id), Some(by), Some(millis(lasts))),
        None => (None, None, None),
    };
    let state_hash = match view.allowed && query.hash {
        true => hash(state.clone()).await,
        false => None,
    };
    Ok(Reply(DrillStatus {
        allowed: view.allowed,
        member: name(raft_view.me),
        leader: raft_view.leader.map(name),
        term: raft_view.term,
        applied: raft_view.applied,
        drill,
        by,
        lasts_ms,
        faults: view
            .faults
            .iter()
            .map(|(fault, lasts)| ActiveFault { kind: fault.name().into(), lasts_ms: millis(*lasts) })
            .collect(),
        frozen_until: frozen_until(&api),
        revision: state.revision().0,
        state_hash,
        test_writes: true,
        token: query.token.then(|| token::issue(&api)),
    }))
}

/// Away from the tasks that serve clients: a large state takes a while.
async fn hash(state: std::sync::Arc<state_machine::State>) -> Option<String> {
    let (done, wait) = tokio::sync::oneshot::channel();
    let work = move || drop(done.send(hex::encode(state.hash())));
    std::thread::Builder::new().name("state-hash".into()).spawn(work).ok()?;
    wait.await.ok()
}

fn frozen_until(api: &Api) -> Option<String> {
    let now = (api.options.now)();
    let span = api
        .options
        .member_options
        .current()
        .drills_freeze
        .into_iter()
        .find(|(from, until)| *from <= now && now < *until);
    span.map(|(_, until)| until.to_string())
}

/// Starts or extends a drill.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct BeginDrillRequest {
    id: String,
    /// How long the drill lasts unless it is renewed, in seconds.
    for_secs: u64,
    /// Start the drill even during a freeze window.
    despite_freeze: bool,
}

/// Longer names say nothing more.
const ID_LEN_MAX: usize = 64;

fn check_id(id: &str) -> Result<(), ApiError> {
    match (1..=ID_LEN_MAX).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        true => Ok(()),
        false => {
            Err(ApiError::invalid(format!("a drill id must consist of 1 to {ID_LEN_MAX} letters, digits and hyphens")))
        }
    }
}

/// `POST /cluster/drill`: opens the session, or renews it.
pub(crate) async fn begin(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): Json<BeginDrillRequest>,
) -> Result<Reply<Empty>, ApiError> {
    check_id(&request.id)?;
    let drills = api.backend.drills();
    let goes_on = drills.look().session.is_some_and(|(id, ..)| id == request.id);
    if let Some(until) = frozen_until(&api).filter(|_| !request.despite_freeze && !goes_on) {
        let why = format!(
            "this member is in a freeze window until {until} (cluster.drills_freeze), so no drill can \
                           start"
        );
        return Err(refused(&DrillError::Unfit(why)));
    }
    drills.begin(&request.id, &caller.by, Duration::from_secs(request.for_secs)).map_err(|why| refused(&why))?;
    Ok(Reply(Empty {}))
}

/// The fault to inject and its duration.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct InjectFaultRequest {
    #[schemars(extend("enum" = ["crash", "cut", "vanish", "slow-disk", "full-disk"]))]
    kind: String,
    for_ms: u64,
    /// For `cut`: the names or ids of the members to disconnect from. Empty means all members.
    members: Vec<String>,
    /// For `slow-disk`: the delay added to each sync, in milliseconds.
    delay_ms: u64,
}

/// `POST /cluster/drill/{id}/faults`: injects a fault.
pub(crate) async fn inject(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Json(request): Json<InjectFaultRequest>,
) -> Result<Reply<Empty>, ApiError> {
    let fault = match request.kind.as_str() {
        "crash" => Fault::Crash,
        "cut" => {
            let state = api.backend.latest();
            let named = request.members.iter().map(|name| super::members::find(&state, name));
            Fault::Cut(named.collect::<Result<BTreeSet<MemberId>, ApiError>>()?)
        }
        "vanish" => Fault::Vanish,
        "slow-disk" => Fault::SlowDisk(Duration::from_millis(request.delay_ms)),
        "full-disk" => Fault::FullDisk,
        other => {
            return Err(ApiError::invalid(format!(
                "kind is {other:?}; it must be crash, cut, vanish, slow-disk or full-disk"
            )));
        }
    };
    tracing::warn!(by = caller.by, drill = id, fault = fault.name(), "injecting a fault");
    api.backend.inject(&id, fault, Duration::from_millis(request.for_ms)).map_err(|why| refused(&why))?;
    Ok(Reply(Empty {}))
}

/// `DELETE /cluster/drill/{id}/faults`: heals all faults; the drill continues.
pub(crate) async fn heal(Shared(api): Shared<Api>, Path(id): Path<String>) -> Result<Reply<Empty>, ApiError> {
    api.backend.drills().heal(&id).map_err(|why| refused(&why))?;
    Ok(Reply(Empty {}))
}

/// `DELETE /cluster/drill/{id}`: the drill is over here.
pub(crate) async fn end(Shared(api): Shared<Api>, Path(id): Path<String>) -> Result<Reply<Empty>, ApiError> {
    api.backend.drills().end(&id).map_err(|why| refused(&why))?;
    Ok(Reply(Empty {}))
}

/// `DELETE /cluster/drill`: ends any drill on this member.
pub(crate) async fn stop(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
) -> Result<Reply<Empty>, ApiError> {
    tracing::warn!(by = caller.by, "stopping the drill");
    api.backend.drills().end("").map_err(|why| refused(&why))?;
    Ok(Reply(Empty {}))
}

fn refused(why: &DrillError) -> ApiError {
    ApiError::unfit(&codes::DRILL_REFUSED, why.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::fake_cluster::FakeCluster;

    #[tokio::test]
    async fn a_member_takes_no_part_unless_told_so() {
        let client = FakeCluster::new().client();
        let look: DrillStatus = client.get("/api/v1/cluster/drill?hash=true").await.unwrap();
        assert!(!look.allowed && look.state_hash.is_none() && look.drill.is_none());
        let begun = client.post::<Value>("/api/v1/cluster/drill", json!({ "id": "d1", "forSecs": 10 })).await;
        let problem = begun.unwrap_err();
        assert_eq!(problem.code(), &codes::DRILL_REFUSED);
        assert!(problem.to_string().contains("cluster.drills: true"), "{problem}");
        let fault = json!({ "kind": "crash", "forMs": 1000 });
        assert!(client.post::<Value>("/api/v1/cluster/drill/d1/faults", fault).await.is_err());
        for id in ["", "a b", "../x", &"x".repeat(65)] {
            let problem = client.post::<Value>("/api/v1/cluster/drill", json!({ "id": id })).await.unwrap_err();
            assert_eq!(problem.code(), &codes::INVALID, "{id}");
        }
    }
}
