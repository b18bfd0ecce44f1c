//! `/api/v1/cluster/nodes/change`: one change of many nodes, and the way back.
//!
//! Each node is a command of its own, so that one which is refused keeps no other from changing. It says what to add
//! and to remove, so that concurrent changes of one node all hold.

use std::collections::BTreeSet;

use api::types::{Moment, parse_moment};
use axum::{Extension, Json as Reply};
use futures::{FutureExt, StreamExt, future::BoxFuture, stream};
use ipnet::IpNet;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use state_machine::{
    Command, CommandResult, Node, NodeId, ObjectKind, Outcome, Refusal, RequestId, State, Timestamp, UserId, access,
};

use crate::{
    caller::Caller,
    context::Api,
    nodes::{self, parse_routes},
    policy_warnings::new_policy_warnings,
    request::{Json, Shared},
    status::ApiError,
    users,
};

const NODES_MAX: usize = 1_000;
/// Commands under way at a time; the log writes them together.
const AT_ONCE: usize = 128;

/// The nodes and the change to apply to them, or the previous values that an earlier change returned.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ChangeNodesRequest {
    nodes: Vec<String>,
    change: Option<NodesChange>,
    restore: Vec<NodeBefore>,
}

/// The change to apply. Specify exactly one.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum NodesChange {
    Tags(TagsChange),
    /// The new owner.
    User(String),
    Routes(RoutesChange),
    /// `now`, `never` or a time.
    Expiry(String),
    Approved(bool),
    Delete(bool),
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct TagsChange {
    set: Option<BTreeSet<String>>,
    add: BTreeSet<String>,
    remove: BTreeSet<String>,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct RoutesChange {
    /// The routes to approve, or `offered` for all advertised routes.
    approve: RouteSelection,
    /// The routes to withdraw, or `all`.
    withdraw: RouteSelection,
}

#[derive(Deserialize, JsonSchema)]
#[serde(untagged)]
enum RouteSelection {
    Word(String),
    Routes(Vec<String>),
}

impl Default for RouteSelection {
    fn default() -> RouteSelection {
        RouteSelection::Routes(Vec::new())
    }
}

/// The previous values of the fields that were changed on a node.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
struct NodeBefore {
    id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    tags: Option<BTreeSet<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    approved_routes: Option<BTreeSet<IpNet>>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "expiry_before")]
    expiry: Option<Expiry>,
    #[serde(skip_serializing_if = "Option::is_none")]
    approved: Option<bool>,
}

/// When a key expires. Null means never.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[schemars(inline)]
struct Expiry(#[serde(with = "Moment")] Option<Timestamp>);

/// Absent is not the same as `null`.
fn expiry_before<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Expiry>, D::Error> {
    Expiry::deserialize(deserializer).map(Some)
}

/// The result of the change.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodesChanged {
    changed: usize,
    refused: Vec<RefusedNode>,
    before: Vec<NodeBefore>,
    /// Names in the current policy that no longer match anything.
    warnings: Vec<String>,
}

/// A node that was not changed, and the reason.
#[derive(Debug, Serialize, JsonSchema)]
struct RefusedNode {
    id: String,
    name: String,
    message: String,
    hsr: String,
    why: &'static str,
    next: &'static str,
}

impl RefusedNode {
    fn new(id: &str, name: &str, error: &ApiError) -> RefusedNode {
        let hsr = error.hsr();
        let message = error.message().to_owned();
        RefusedNode {
            id: id.to_owned(),
            name: name.to_owned(),
            message,
            hsr: hsr.to_string(),
            why: hsr.why,
            next: hsr.next,
        }
    }
}

/// A change whose words were read, so that a wrong one is refused before anything changes.
enum PlannedChange {
    Tags(TagsChange),
    User(UserId),
    /// None: those that the node offers, and all that are approved.
    Routes {
        approve: Option<BTreeSet<IpNet>>,
        withdraw: Option<BTreeSet<IpNet>>,
    },
    Expiry(Option<Timestamp>),
    Approved(bool),
    Delete,
}

impl PlannedChange {
    fn of(api: &Api, state: &State, change: NodesChange) -> Result<PlannedChange, ApiError> {
        let routes = |selection: RouteSelection, all: &str| match selection {
            RouteSelection::Word(word) if word == all => Ok(None),
            RouteSelection::Word(word) => {
                Err(ApiError::invalid(format!("routes is {word:?}; it must be {all:?} or a list")))
            }
            RouteSelection::Routes(routes) => parse_routes(&routes).map(Some),
        };
        Ok(match change {
            NodesChange::Tags(tags) => PlannedChange::Tags(tags),
            NodesChange::User(user) => PlannedChange::User(users::find(state, &user)?.id),
            NodesChange::Routes(RoutesChange { approve, withdraw }) => {
                PlannedChange::Routes { approve: routes(approve, "offered")?, withdraw: routes(withdraw, "all")? }
            }
            NodesChange::Expiry(text) => PlannedChange::Expiry(match text.as_str() {
                "never" => None,
                "now" => Some(api.now()),
                text => {
                    let at = parse_moment(text).map_err(ApiError::invalid)?;
                    Some(at.ok_or_else(|| ApiError::invalid("expiry is empty; it must be now, never or a time"))?)
                }
            }),
            NodesChange::Approved(approved) => PlannedChange::Approved(approved),
            NodesChange::Delete(true) => PlannedChange::Delete,
            NodesChange::Delete(false) => return Err(ApiError::invalid("delete is false; omit it, or set it to true")),
        })
    }

    /// The command for a node, and how it was.
    fn command(&self, node: &Node) -> (Command, NodeBefore) {
        let (id, before) = (node.id, NodeBefore { id: node.id.to_string(), ..NodeBefore::default() });
        match self {
            PlannedChange::Tags(TagsChange { set, add, remove }) => {
                let command = match set {
                    Some(set) => {
                        Command::SetNodeTags { node: id, tags: set.difference(remove).chain(add).cloned().collect() }
                    }
                    None => Command::EditNodeTags { node: id, add: add.clone(), remove: remove.clone() },
                };
                (command, NodeBefore { tags: Some(node.tags.clone()), ..before })
            }
            PlannedChange::User(user) => {
                let was = node.user.map(|user| user.to_string());
                (Command::MoveNode { node: id, user: *user }, NodeBefore { user: was, ..before })
            }
            PlannedChange::Routes { approve, withdraw } => {
                let command = Command::EditRoutes { node: id, approve: approve.clone(), withdraw: withdraw.clone() };
                let was = Some(node.approved_routes.clone());
                (command, NodeBefore { approved_routes: was, ..before })
            }
            PlannedChange::Expiry(expiry) => {
                let was = Some(Expiry(node.expiry));
                (Command::SetNodeExpiry { node: id, expiry: *expiry }, NodeBefore { expiry: was, ..before })
            }
            PlannedChange::Approved(approved) => {
                let was = Some(!node.unapproved);
                (Command::SetNodeApproval { node: id, approved: *approved }, NodeBefore { approved: was, ..before })
            }
            PlannedChange::Delete => (Command::DeleteNode { node: id }, before),
        }
    }
}

impl NodeBefore {
    /// The commands that make a node so again.
    fn commands(&self, node: NodeId) -> Result<Vec<Command>, ApiError> {
        let tags = self.tags.clone().map(|tags| Command::SetNodeTags { node, tags });
        let user = self.user.as_ref().map(|user| user.parse().map(UserId)).transpose();
        let user = user.map_err(|_| ApiError::invalid(format!("{:?} is not the id of a user", self.user)))?;
        let user = user.map(|user| Command::MoveNode { node, user });
        let routes = self.approved_routes.clone().map(|routes| Command::ApproveRoutes { node, routes });
        let expiry = self.expiry.map(|Expiry(expiry)| Command::SetNodeExpiry { node, expiry });
        let approved = self.approved.map(|approved| Command::SetNodeApproval { node, approved });
        Ok([tags, user, routes, expiry, approved].into_iter().flatten().collect())
    }
}

/// What came of one node.
enum NodeResult {
    Changed(Option<NodeBefore>),
    Unchanged,
    Refused(RefusedNode),
}

/// `POST /cluster/nodes/change`.
pub(crate) async fn change(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): Json<ChangeNodesRequest>,
) -> Result<Reply<NodesChanged>, ApiError> {
    if request.nodes.len().max(request.restore.len()) > NODES_MAX {
        return Err(ApiError::invalid(format!("more than {NODES_MAX} nodes; change them in several requests")));
    }
    let before = api.current().await?;
    let results: Vec<Result<NodeResult, ApiError>> = match request.change {
        Some(change) if request.restore.is_empty() => {
            let change = PlannedChange::of(&api, &before, change)?;
            let known = request.nodes.iter().filter_map(|id| nodes::find(&before, id).ok());
            authorize_all(&api, &caller, known.map(|node| change.command(node).0))?;
            let (api, caller, change) = (&api, &caller, &change);
            let changes: Vec<BoxFuture<'_, _>> =
                request.nodes.iter().map(|id| change_one(api, caller, &before, id, change).boxed()).collect();
            stream::iter(changes).buffered(AT_ONCE).collect().await
        }
        None if !request.restore.is_empty() && request.nodes.is_empty() => {
            let known = request
                .restore
                .iter()
                .filter_map(|wanted| Some(wanted.commands(nodes::find(&before, &wanted.id).ok()?.id)));
            authorize_all(&api, &caller, known.collect::<Result<Vec<_>, _>>()?.into_iter().flatten())?;
            let changes: Vec<BoxFuture<'_, _>> =
                request.restore.iter().map(|node| restore_one(&api, &caller, &before, node).boxed()).collect();
            stream::iter(changes).buffered(AT_ONCE).collect().await
        }
        _ => return Err(ApiError::invalid("specify either nodes and one change, or only restore")),
    };
    let mut reply = NodesChanged { changed: 0, refused: Vec::new(), before: Vec::new(), warnings: Vec::new() };
    for result in results {
        match result? {
            NodeResult::Changed(was) => {
                reply.changed += 1;
                reply.before.extend(was);
            }
            NodeResult::Unchanged => {}
            NodeResult::Refused(node) => reply.refused.push(node),
        }
    }
    let after = api.written();
    reply.warnings = new_policy_warnings(&before, &after);
    let changed = reply.before.iter().filter_map(|was| was.id.parse().ok());
    reply.warnings.extend(changed.filter_map(|id| health::nodes::ended_approvals(&before, &after, NodeId(id))));
    Ok(Reply(reply))
}

/// A request that the caller may make only in part changes nothing.
fn authorize_all(api: &Api, caller: &Caller, commands: impl IntoIterator<Item = Command>) -> Result<(), ApiError> {
    let (state, now) = (api.backend.latest(), api.now());
    let rights = caller.rights_in(&state, now)?;
    let state =
        caller.request.as_ref().map_or_else(|| State::clone(&state), |request| state.before_request(request.first()));
    Ok(commands.into_iter().try_for_each(|command| access::authorize(&state, &rights, now, &command).map(drop))?)
}

async fn change_one(
    api: &Api,
    caller: &Caller,
    seen: &State,
    id: &str,
    change: &PlannedChange,
) -> Result<NodeResult, ApiError> {
    let node = match nodes::find(seen, id) {
        Ok(node) => node,
        // Somebody else was faster.
        Err(_) if matches!(change, PlannedChange::Delete) && !caller.rights.is_limited() => {
            return Ok(NodeResult::Unchanged);
        }
        Err(error) => return Ok(NodeResult::Refused(RefusedNode::new(id, "", &error))),
    };
    let command_id = api.command_id(caller, id);
    let answer = propose(api, caller, command_id, change.command(node).0).await?;
    let latest = api.backend.latest();
    let old = latest.node_before(command_id).unwrap_or(node);
    let (_, mut was) = change.command(old);
    // A change of owner ends approvals, and undoing it brings back only the automatic ones.
    let has_lost = |new: &Node| {
        old.approved_routes.difference(&new.approved_routes).any(|route| !old.auto_approved.contains_key(route))
    };
    if caller.rights.write.has(access::Scope::Routes)
        && latest.after_command(command_id).node(old.id).is_some_and(|new| has_lost(new))
    {
        was.approved_routes = Some(old.approved_routes.clone());
    }
    match answer {
        Ok(Outcome::Unchanged) => Ok(NodeResult::Unchanged),
        Ok(_) => Ok(NodeResult::Changed((!matches!(change, PlannedChange::Delete)).then_some(was))),
        Err(Refusal::NotFound { what: ObjectKind::Node, .. }) if matches!(change, PlannedChange::Delete) => {
            Ok(NodeResult::Unchanged)
        }
        Err(refusal) => Ok(NodeResult::Refused(RefusedNode::new(id, &node.given_name, &refusal.into()))),
    }
}

async fn restore_one(api: &Api, caller: &Caller, state: &State, wanted: &NodeBefore) -> Result<NodeResult, ApiError> {
    let node = match nodes::find(state, &wanted.id) {
        Ok(node) => node,
        Err(error) => return Ok(NodeResult::Refused(RefusedNode::new(&wanted.id, "", &error))),
    };
    let mut result = NodeResult::Unchanged;
    for (number, command) in wanted.commands(node.id)?.into_iter().enumerate() {
        match propose(api, caller, api.command_id(caller, &format!("{} {number}", wanted.id)), command).await? {
            Ok(Outcome::Unchanged) => {}
            Ok(_) => result = NodeResult::Changed(None),
            Err(refusal) => {
                return Ok(NodeResult::Refused(RefusedNode::new(&wanted.id, &node.given_name, &refusal.into())));
            }
        }
    }
    Ok(result)
}

/// A refusal that concerns the whole request is an error; any other concerns one node.
async fn propose(api: &Api, caller: &Caller, id: RequestId, command: Command) -> Result<CommandResult, ApiError> {
    match api.ask_as(caller, id, command, None).await? {
        Err(refusal @ (Refusal::Denied(_) | Refusal::IdempotencyKeyReused | Refusal::TooManyIdempotencyKeys)) => {
            Err(refusal.into())
        }
        answer => Ok(answer),
    }
}
