//! Results of commands.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Reason, access::Denial, model::*};

/// The result of a command. Stored with the request id, so that a retry gets the same.
pub type CommandResult = Result<Outcome, Refusal>;

/// The command was applied; the value is the result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Done,
    /// Nothing had to change.
    Unchanged,
    User(UserId),
    Node(NodeId),
    PreAuthKey(PreAuthKeyId),
    ApiKey(ApiKeyId),
    Member(MemberId),
    Login(LoginId),
    Policy(u64),
    SshCheck(String),
    Service(ServiceId),
    /// The client is registered as this node.
    Registered(NodeId),
    /// The node exists, but its key has expired: the client must create a new one.
    KeyExpired(NodeId),
    /// Logged out; `deleted` for ephemeral nodes.
    LoggedOut {
        node: NodeId,
        deleted: bool,
    },
    /// The number of changes (backfill, elapse, reports).
    Changed(u64),
}

/// The command was refused, and changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// There is no object of this kind with this name.
    NotFound {
        what: ObjectKind,
        name: String,
    },
    /// The name, prefix or key is already in use.
    Taken {
        what: ObjectKind,
        name: String,
    },
    /// A value is invalid.
    Rejected {
        what: ObjectKind,
        reason: Reason,
    },
    /// The same below feature level 8.
    Invalid {
        what: ObjectKind,
        why: String,
    },
    /// The user still has this many nodes.
    UserHasNodes {
        nodes: u64,
    },
    UserSuspended {
        name: String,
    },
    KeyUnknown,
    KeyExpired,
    KeyUsed,
    /// The node key belongs to another machine.
    WrongMachine,
    /// The client may not have the requested tags.
    TagsNotPermitted {
        tags: Vec<String>,
    },
    /// The prefix is full.
    AddressesExhausted {
        prefix: String,
    },
    /// The address belongs to another node.
    AddressTaken {
        address: String,
        node: NodeId,
    },
    /// The address belongs to a service.
    AddressOfService {
        address: String,
        service: String,
    },
    /// Nodes, services and extra records share the names below the base domain; `by` says which has this one.
    NameInUse {
        name: String,
        by: String,
    },
    /// The address or range cannot be used.
    AddressRejected {
        address: String,
        reason: Reason,
    },
    /// The same below feature level 8.
    AddressUnfit {
        address: String,
        why: String,
    },
    TokenUnknown,
    TokenExpired,
    TokenUsed,
    /// The token contains a CA that was replaced since.
    TokenOutdated,
    /// A node wants to set a record at another name than its own.
    NameNotOwn {
        own: String,
    },
    /// The node has reached the limit of records.
    TooManyRecords {
        most: u64,
    },
    /// A CA is being replaced; these members have not finished.
    RotationUnderWay {
        waiting: Vec<String>,
    },
    /// The secrets changed after they were read.
    SecretsChanged,
    AlreadyFounded,
    NotFounded,
    /// The login was finished or rejected, or has expired.
    LoginOver,
    PolicyRejected {
        why: String,
    },
    /// The object changed after the author read it.
    Changed {
        what: ObjectKind,
    },
    /// The cluster has not reached the feature level. Returned by the leader, before anything is written.
    LevelTooLow {
        needs: u32,
        at: u32,
    },
    /// The feature level cannot be raised now. Returned by the leader, before anything is written.
    UpgradeNotYet {
        why: String,
    },
    /// A member's program does not support the current or the requested feature level.
    ProgramTooOld {
        has: u32,
        needs: u32,
    },
    /// The caller may not make this change.
    Denied(Denial),
    IdempotencyKeyReused,
    TooManyIdempotencyKeys,
    /// An extra DNS record cannot have the name of an alias.
    NameIsAlias {
        name: String,
    },
    /// By a rule of tailnet lock.
    Lock(Reason),
}

impl Refusal {
    /// In the form that feature levels below 8 store, and that the releases of those levels can read in a backup.
    pub(crate) fn without_codes(&self) -> Refusal {
        match self.clone() {
            Refusal::Rejected { what, reason } => Refusal::Invalid { what, why: reason.to_string() },
            Refusal::AddressRejected { address, reason } => Refusal::AddressUnfit { address, why: reason.to_string() },
            other => other,
        }
    }
}

impl From<Denial> for Refusal {
    fn from(denial: Denial) -> Refusal {
        Refusal::Denied(denial)
    }
}

/// The kind of object that a refusal is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ObjectKind {
    User,
    Node,
    PreAuthKey,
    ApiKey,
    Login,
    Member,
    JoinToken,
    Settings,
    Policy,
    Route,
    Tag,
    Name,
    Region,
    SshCheck,
    Certificate,
    SignIn,
    Webhook,
    TextRecord,
    Service,
    Attribute,
    Drill,
    RelayHost,
}

impl fmt::Display for ObjectKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ObjectKind::User => "user",
            ObjectKind::Node => "node",
            ObjectKind::PreAuthKey => "pre-auth key",
            ObjectKind::ApiKey => "API key",
            ObjectKind::Login => "login",
            ObjectKind::Member => "member",
            ObjectKind::JoinToken => "join token",
            ObjectKind::Settings => "settings",
            ObjectKind::Policy => "policy",
            ObjectKind::Route => "route",
            ObjectKind::Tag => "tag",
            ObjectKind::Name => "name",
            ObjectKind::Region => "DERP region",
            ObjectKind::SshCheck => "SSH check",
            ObjectKind::Certificate => "certificate",
            ObjectKind::SignIn => "sign-in",
            ObjectKind::Webhook => "webhook",
            ObjectKind::Drill => "drill",
            ObjectKind::RelayHost => "relay host",
            ObjectKind::TextRecord => "TXT record",
            ObjectKind::Service => "service",
            ObjectKind::Attribute => "attribute",
        })
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::NotFound { what, name } => write!(f, "{what} {name:?} not found"),
            Refusal::Taken { what, name } => write!(f, "{what} {name:?} already exists"),
            Refusal::Invalid { what, why } => write!(f, "invalid {what}: {why}"),
            Refusal::UserHasNodes { nodes } => {
                write!(f, "the user still has {}; delete or move the nodes first", crate::counted(nodes, "node"))
            }
            Refusal::UserSuspended { name } => {
                write!(
                    f,
                    "user {name} is suspended; an administrator can restore the user with: hsraft users restore {}",
                    crate::shell_word(name)
                )
            }
            Refusal::KeyUnknown => f.write_str("invalid pre auth key"),
            Refusal::KeyExpired => f.write_str("AuthKey expired"),
            Refusal::KeyUsed => f.write_str("AuthKey has already been used"),
            Refusal::WrongMachine => f.write_str("the node key belongs to another machine"),
            Refusal::TagsNotPermitted { tags } => {
                write!(
                    f,
                    "requested tags [{}] are invalid or not permitted: they must be defined in tagOwners in the \
                     policy, and be set on the auth key or owned by the user",
                    tags.join(", ")
                )
            }
            Refusal::AddressesExhausted { prefix } => write!(f, "no address left in {prefix}; widen the prefix"),
            Refusal::AddressTaken { address, node } => write!(f, "{address} is the address of node {node}"),
            Refusal::AddressOfService { address, service } => write!(f, "{address} is the address of {service}"),
            Refusal::NameInUse { name, by } => {
                write!(f, "the DNS name {name:?} is already used by {by}; choose another name, or free this one first")
            }
            Refusal::AddressUnfit { address, why } => write!(f, "{address} cannot be used: {why}"),
            Refusal::NameNotOwn { own } => write!(f, "this node can set only the name {own}"),
            Refusal::TooManyRecords { most } => {
                write!(f, "the node already has {most} TXT records; the oldest expires within ten minutes")
            }
            Refusal::TokenUnknown => f.write_str("no such join token; create one with: hsraft member token create"),
            Refusal::TokenExpired => {
                f.write_str("the join token has expired; create a new one with: hsraft member token create")
            }
            Refusal::TokenUsed => {
                f.write_str("the join token has already been used; create a new one with: hsraft member token create")
            }
            Refusal::TokenOutdated => f.write_str(
                "the join token was created before the CA was rotated; create a new one with: hsraft member token create",
            ),
            Refusal::RotationUnderWay { waiting } => write!(
                f,
                "a CA rotation is in progress and is waiting for {}; start members that are down, or remove them: \
                 hsraft member remove",
                waiting.join(", ")
            ),
            Refusal::SecretsChanged => {
                f.write_str("a secret was modified concurrently; nothing was changed, try again")
            }
            Refusal::Changed { what } => {
                write!(f, "the {what} changed since you read it, invalid old hash; read it again and retry")
            }
            Refusal::Denied(denial) => denial.fmt(f),
            Refusal::Rejected { what, reason } => write!(f, "invalid {what}: {reason}"),
            Refusal::AddressRejected { address, reason } => write!(f, "{address} cannot be used: {reason}"),
            Refusal::IdempotencyKeyReused => f.write_str(
                "this Idempotency-Key was already used with a different request body, so nothing was changed",
            ),
            Refusal::TooManyIdempotencyKeys => {
                f.write_str("too many changes with an Idempotency-Key in the last ten minutes; try again later")
            }
            Refusal::NameIsAlias { name } => {
                write!(f, "{name} is an alias; remove its CNAME entry from the configuration first")
            }
            Refusal::Lock(reason) => write!(f, "tailnet lock: {reason}"),
            Refusal::AlreadyFounded => f.write_str("the cluster already exists"),
            Refusal::NotFounded => f.write_str("the cluster has not been created yet"),
            Refusal::LoginOver => f.write_str("the login is no longer valid"),
            Refusal::PolicyRejected { why } => write!(f, "policy rejected: {why}"),
            Refusal::LevelTooLow { needs, at } => write!(
                f,
                "this requires feature level {needs}, but the cluster is at level {at}; after upgrading all members, \
                 run: hsraft cluster upgrade finalize"
            ),
            Refusal::UpgradeNotYet { why } => write!(f, "the upgrade cannot be finalized yet: {why}"),
            Refusal::ProgramTooOld { has, needs } => {
                write!(
                    f,
                    "a member supports only feature level {has}, but level {needs} is required; run a newer version"
                )
            }
        }
    }
}

impl std::error::Error for Refusal {}
