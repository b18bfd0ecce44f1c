//! Requests and answers: the history that the checks are run against.
//!
//! An answer is a promise. A request without an answer promises nothing: it may have been applied, or still be.

use std::collections::{BTreeMap, BTreeSet};

use state_machine::{NodeId, Revision, UserId};
use tailcfg::NodeKey;

use crate::sim::trace;

/// Everything that was promised in a run.
#[derive(Default)]
pub struct History {
    pub users: BTreeMap<UserId, ExpectedUser>,
    /// Registrations that were answered, by the key the device brought.
    pub nodes: BTreeMap<NodeKey, NodeId>,
    /// Nodes whose deletion was requested.
    pub deleted_nodes: BTreeSet<NodeId>,
    /// Nodes that each one-use key was reported to have admitted, by prefix.
    pub one_use: BTreeMap<String, BTreeSet<NodeId>>,
    /// Machines whose member joined with a join token, by the token.
    pub tickets: BTreeMap<String, BTreeSet<u64>>,
    /// Users that were reported to have won a contested name.
    pub races: BTreeMap<String, BTreeSet<UserId>>,
    /// How many hosts joined with each relay token.
    pub relay_tokens: BTreeMap<[u8; 32], u64>,
    /// API keys whose revocation was requested, by prefix; once it was acknowledged, with a revision that includes it.
    pub revoked_keys: BTreeMap<String, Option<Revision>>,
    /// API keys that were refused as invalid.
    pub refused_keys: BTreeSet<String>,
    /// Nodes of users whose offboarding was acknowledged.
    pub offboarded_nodes: BTreeSet<NodeId>,
    /// Without those that were refused.
    pub writes: BTreeMap<Subject, Vec<Write>>,
    /// Reads and writes of registers, in the order of their requests.
    pub operations: Vec<Operation>,
    /// The highest acknowledged revision.
    pub floor: Revision,
    pub counts: Counts,
    pub acknowledged_by: BTreeMap<u64, u64>,
    /// Counts questions and answers: what was asked after something was answered has a higher number.
    moments: u64,
    breaches: BTreeMap<Violation, String>,
    /// While all members are restarted as planned.
    restarts: Vec<PlannedRestart>,
    /// Writes asked after this moment must succeed.
    only_slow_since: Option<u64>,
}

/// One member that is restarted as planned, until the next one is.
#[derive(Clone, Copy)]
struct PlannedRestart {
    machine: u64,
    since: u64,
}

/// A value that any operator may replace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    Identity(UserId),
    Routes(NodeId),
    RelayHost(String),
}

/// Of a [`Subject`], between two moments.
pub struct Write {
    pub value: String,
    pub begin: u64,
    /// None: never answered.
    pub end: Option<u64>,
}

/// A read or write of a register: the number in a user's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    pub register: u64,
    pub kind: OperationKind,
    pub begin: u64,
    /// None: never answered.
    pub end: Option<u64>,
}

/// What an operation does. Every value is written once; zero is what a register begins with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationKind {
    Read(u64),
    Write(u64),
}

/// What is promised about one user.
pub struct ExpectedUser {
    /// More than one while a renaming is unanswered.
    pub names: BTreeSet<String>,
    pub fate: Existence,
}

/// Whether something must be there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existence {
    Here,
    Gone,
    /// A deletion went unanswered.
    Unknown,
}

/// An invariant that was broken at the moment of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Violation {
    StaleRead,
    IdChanged,
    AppliedTwice,
    DeltaGap,
    Rollback,
    PlannedRestart,
    FailedWhileSlow,
}

/// How much happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub acknowledged: u64,
    pub refused: u64,
    pub unanswered: u64,
    pub reads: u64,
    pub registrations: u64,
    pub frames: u64,
    pub policies: u64,
    pub logins: u64,
}

impl History {
    /// The number of this moment.
    pub fn moment(&mut self) -> u64 {
        self.moments += 1;
        self.moments
    }

    /// The message of a violation, if there is one.
    pub fn breach(&self, breach: Violation) -> Result<(), String> {
        self.breaches.get(&breach).map_or(Ok(()), |what| Err(what.clone()))
    }

    fn note(&mut self, breach: Violation, what: String) {
        self.breaches.entry(breach).or_insert(what);
    }

    /// A write was answered with this revision; `seen` is where the answering member stands.
    pub fn acknowledge(&mut self, member: u64, revision: Revision, seen: Revision) {
        trace::event("acknowledged", member, &revision.0.to_le_bytes());
        self.counts.acknowledged += 1;
        *self.acknowledged_by.entry(member).or_default() += 1;
        self.floor = self.floor.max(revision);
        if seen < revision {
            let what = format!("member {member} answered revision {revision} but stands at {seen}");
            self.note(Violation::StaleRead, what);
        }
    }

    /// A write that was asked at the moment `begun` went unanswered.
    pub fn give_up(&mut self, member: u64, begun: u64) {
        trace::event("unanswered", member, b"");
        self.counts.unanswered += 1;
        if self.only_slow_since.is_some_and(|since| begun > since) {
            let what = format!("a write at hs{member} failed, although the cluster is intact and only slow");
            self.note(Violation::FailedWhileSlow, what);
        }
        if let Some(restart) = self.restart_elsewhere(member, begun) {
            let what = format!("a write at hs{member} went unanswered while hs{} was restarted", restart.machine);
            self.note(Violation::PlannedRestart, what);
        }
    }

    /// Whether writes must succeed from now on.
    pub fn forbid_failed_writes(&mut self, forbidden: bool) {
        self.only_slow_since = forbidden.then(|| self.moment());
    }

    /// From now on this member is restarted as planned, and nothing else goes wrong.
    pub fn watch_restart_of(&mut self, machine: u64) {
        if self.restarts.last().is_none_or(|restart| restart.machine != machine) {
            let since = self.moment();
            self.restarts.push(PlannedRestart { machine, since });
        }
    }

    /// All were restarted.
    pub fn restarts_are_over(&mut self) {
        self.restarts.clear();
    }

    /// The current planned restart, if a request made then at `member` concerns none of the restarted members.
    fn restart_elsewhere(&self, member: u64, begun: u64) -> Option<&PlannedRestart> {
        let since = self.restarts.first()?.since;
        // Each restart lasts until the next one begins.
        let ends = self.restarts.iter().skip(1).map(|next| next.since).chain([u64::MAX]);
        let mut concerned = self.restarts.iter().zip(ends).filter(|(_, end)| *end > begun);
        match begun > since && !concerned.any(|(restart, _)| restart.machine == member) {
            true => self.restarts.last(),
            false => None,
        }
    }

    /// A certain read that began when `floor` was promised saw revision `seen`.
    pub fn read(&mut self, member: u64, floor: Revision, seen: Revision) {
        trace::event("read", member, &seen.0.to_le_bytes());
        self.counts.reads += 1;
        if seen < floor {
            let what = format!("member {member} read revision {seen} after {floor} was answered");
            self.note(Violation::StaleRead, what);
        }
    }

    /// A name that only one operator uses, and only once, was refused as taken.
    pub fn record_name_taken(&mut self, name: &str) {
        self.note(Violation::AppliedTwice, format!("{name:?} was asked for once and refused as taken"));
    }

    /// A device could not make sense of a frame.
    pub fn gap(&mut self, device: u64, why: &str) {
        self.note(Violation::DeltaGap, format!("device {device} was sent a frame that makes no sense: {why}"));
    }

    /// An old copy of a member's folder was started and took part.
    pub fn rolled_back(&mut self, member: u64) {
        self.note(Violation::Rollback, format!("hs{member} started from a rolled back folder, and was not refused"));
    }

    /// A registration was answered.
    pub fn register(&mut self, key: NodeKey, node: NodeId, one_use_prefix: Option<&str>) {
        trace::event("registered", node.0, &key.0);
        self.counts.registrations += 1;
        if let Some(before) = self.nodes.insert(key, node)
            && before != node
        {
            self.note(
                Violation::IdChanged,
                format!("a node keeps its id: {key} was node {before} and is now node {node}"),
            );
        }
        if let Some(prefix) = one_use_prefix {
            self.one_use.entry(prefix.to_string()).or_default().insert(node);
        }
    }

    /// An operation begins; returns its index.
    pub fn begin(&mut self, register: u64, kind: OperationKind) -> usize {
        let begin = self.moment();
        self.operations.push(Operation { register, kind, begin, end: None });
        self.operations.len() - 1
    }

    /// It was answered; `value`: what a read saw.
    pub fn end(&mut self, operation: usize, value: Option<u64>) {
        let end = self.moment();
        let operation = &mut self.operations[operation];
        operation.end = Some(end);
        if let Some(value) = value {
            operation.kind = OperationKind::Read(value);
        }
    }
}
