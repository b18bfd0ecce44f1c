//! The last phase of a run with backups: members return from old copies, or the cluster is recovered or restored while
//! old members live on. There is more than one history then, so this phase has invariants of its own:
//!
//! * **one cluster remains**: a copy or a replaced member stops within a minute of reaching the other side or the backups;
//! * **the cluster goes on**: nothing else stops a member;
//! * **a backup has one history**;
//! * **lost writes are announced**: every acknowledged write is in the cluster that remains, or in a report.

mod operator;

use std::{collections::BTreeSet, path::Path, sync::Arc, time::Duration};

use raft::backup::{
    BackupRepository, NOTE_FILE, Predecessors, ReplayStart, SealingKey, Succession, TailnetKey, find_repositories,
    replay,
};
use state_machine::{Command, LogEntry, Member, MemberId, Revision, Settings, State, Timestamp};
use world::{Disk, ObjectStorage};

use super::{
    edge::{self, Direction},
    maintenance::block_on,
    member::{MemberCommand, PEER_PORT},
    object_store::SimObjectStore,
    run::Simulation,
    trace,
};
pub use operator::{Procedure, RecoveryLog, create_users, run_procedure};

const STOPS_WITHIN: Duration = Duration::from_secs(60);
/// For what must only end some time.
const TIMEOUT: Duration = Duration::from_secs(240);
const WRITE_EVERY: Duration = Duration::from_millis(500);
/// Longer than two periods of the backup agent, and of the search for a successor.
const APART: Duration = Duration::from_secs(25);
const FOREVER: Duration = Duration::from_secs(1 << 19);

/// How the two sides can learn of each other in the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contact {
    Peers,
    Backups,
    /// The same without the file `head`, as in a bucket that refuses to replace objects; later also by peers.
    BackupsWithoutHead,
    /// All members restart together, so that none remembers the others, and the connections are older than the fork.
    PeersFromTheStart,
    /// The same, and no connection is opened after the fork.
    OpenConnections,
    /// The successor reaches one old member, and none reaches it.
    OnePeer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disaster {
    /// So many members return from disk snapshots.
    Copies(usize, Contact),
    /// One member is cut off and recovered, or replaced by a restore, while the others go on.
    Replaced(Procedure, Contact),
    /// The same while the others are off; they return later.
    OldMembersReturn(Procedure),
    /// The leader is cut off with writes in flight. The others archive a write of their own, and are lost.
    LongerLogInOldTerm,
    /// The replaced cluster has changed last when all members of both are lost.
    SecondRestore,
    Rehearsal,
    ForgedNote,
}

impl Disaster {
    pub fn choose(number: u64, members: usize) -> Disaster {
        let (kind, variant) = (number % 12, (number / 12) as usize);
        let procedure = [Procedure::FollowPlan, Procedure::Restore][variant % 2];
        let copies = [members / 2 + 1, variant / 2 % members + 1][variant % 2];
        match kind {
            0 => Disaster::Copies(copies, Contact::Peers),
            1 => Disaster::Copies(copies, Contact::Backups),
            2 => Disaster::Copies(copies, Contact::BackupsWithoutHead),
            3 => Disaster::Copies(copies, Contact::PeersFromTheStart),
            4 => Disaster::Replaced(procedure, Contact::Peers),
            5 => Disaster::Replaced(procedure, Contact::Backups),
            6 => Disaster::Replaced(procedure, Contact::OnePeer),
            7 => Disaster::OldMembersReturn(procedure),
            8 => Disaster::LongerLogInOldTerm,
            9 => Disaster::SecondRestore,
            10 => Disaster::Rehearsal,
            _ => Disaster::ForgedNote,
        }
    }
}

impl Simulation<'_> {
    pub fn run_disaster(&mut self) -> Result<(), String> {
        let mut machines = self.running();
        let Some(disaster) = self.plan.disaster(machines.len()) else { return Ok(()) };
        trace::event("disaster", 0, format!("{disaster:?}").as_bytes());
        let kind = format!("{disaster:?}");
        *self
            .coverage
            .entry(format!("upkeep / disaster {}", kind.split('(').next().unwrap_or_default()))
            .or_default() += 1;
        self.shared.recovery.borrow_mut().has_begun = true;
        let sealing_key = self.machines[&machines[0]].disk.read(Path::new("/data/sealing.key"));
        self.shared.recovery.borrow_mut().sealing_key = sealing_key.ok().flatten().unwrap_or_default();
        let turn = self.random() as usize % machines.len();
        machines.rotate_left(turn);
        match disaster {
            Disaster::Copies(count, contact) => self.start_copies(&machines, count, contact),
            Disaster::Replaced(procedure, contact) => self.replace_running_cluster(&machines, procedure, contact),
            Disaster::OldMembersReturn(procedure) => self.let_old_members_return(&machines, procedure),
            Disaster::LongerLogInOldTerm => self.lose_all_but_former_leader(&machines),
            Disaster::SecondRestore => self.restore_twice(&machines),
            Disaster::Rehearsal => self.rehearse(&machines),
            Disaster::ForgedNote => self.forge_note(&machines),
        }
        .and_then(|()| self.check_recovery())
        .map_err(|broken| format!("{broken} ({disaster:?})"))
    }

    fn start_copies(&mut self, machines: &[u64], count: usize, contact: Contact) -> Result<(), String> {
        let (copies, originals) = machines.split_at(count);
        let images = Vec::from_iter(copies.iter().map(|machine| self.machines[machine].disk.snapshot()));
        self.write_for(Duration::from_secs(2))?;
        self.wait_for_backups()?;
        let original = self.newest_state();
        self.switch_off_all(copies);
        copies.iter().zip(&images).for_each(|(machine, image)| self.machines[machine].disk.put_back(Some(image)));
        // Without an original, only the backups can tell.
        let contact = if originals.is_empty() { Contact::Backups } else { contact };
        self.store().set_unavailable(contact != Contact::BackupsWithoutHead);
        match contact {
            Contact::PeersFromTheStart | Contact::OpenConnections => {
                self.switch_off_all(originals);
                originals.iter().for_each(|machine| self.bring_back(*machine));
            }
            _ => self.separate(copies, originals),
        }
        if contact == Contact::BackupsWithoutHead {
            self.store().tamper(&format!("{}/head", original.cluster_id()), None);
        }
        copies.iter().for_each(|machine| self.bring_back(*machine));
        let is_copy = |state: &State| state.log_history().fork_from(&original.log_history()).is_some();
        let has_forked = |this: &Self| this.states().values().any(|state| is_copy(state));
        // An original may win the election instead.
        if contact == Contact::OpenConnections
            && self.wait_for("a copy leads", Duration::from_secs(3), has_forked).is_ok()
        {
            edge::drop_new_connections();
        }
        self.write_for(if contact == Contact::BackupsWithoutHead { APART } else { Duration::from_secs(8) })?;
        match contact {
            Contact::Backups => self.store().set_unavailable(false),
            _ => self.repair_due(true),
        }
        self.require_stopped(is_copy)?;
        edge::open_all_ports();
        self.require_running(originals)?;
        self.store().set_unavailable(false);
        self.repair_due(true);
        self.run_for(Duration::from_secs(5))?;
        if self.running().len() > machines.len() / 2 {
            return Ok(());
        }
        let survivor = *originals.first().unwrap_or(&copies[0]);
        self.switch_off_all(&self.running());
        self.begin_procedure(survivor, Procedure::FollowPlan)
    }

    fn replace_running_cluster(
        &mut self,
        machines: &[u64],
        procedure: Procedure,
        contact: Contact,
    ) -> Result<(), String> {
        let (survivor, old) = (machines[0], &machines[1..]);
        let cluster_id = self.newest_state().cluster_id().to_owned();
        self.separate(&[survivor], old);
        self.write_for(Duration::from_secs(3))?;
        self.shared.recovery.borrow_mut().leaves_no_note = contact != Contact::Backups;
        self.switch_off_all(&[survivor]);
        self.begin_procedure(survivor, procedure)?;
        self.store().set_unavailable(true);
        self.write_for(Duration::from_secs(5))?;
        match contact {
            Contact::Backups => self.store().set_unavailable(false),
            Contact::OnePeer => {
                edge::close_port(survivor, PEER_PORT, Direction::Inbound);
                self.repair_due(true);
                self.separate(&[survivor], &old[1..]);
            }
            _ => self.repair_due(true),
        }
        self.require_stopped(|state| state.cluster_id() == cluster_id)?;
        edge::open_all_ports();
        self.store().set_unavailable(false);
        self.require_running(&[survivor])
    }

    fn let_old_members_return(&mut self, machines: &[u64], procedure: Procedure) -> Result<(), String> {
        let cluster_id = self.newest_state().cluster_id().to_owned();
        self.write_for(Duration::from_secs(2))?;
        self.switch_off_all(machines);
        self.begin_procedure(machines[0], procedure)?;
        self.write_for(Duration::from_secs(2))?;
        machines[1..].iter().for_each(|machine| self.bring_back(*machine));
        self.write_for(Duration::from_secs(3))?;
        self.require_stopped(|state| state.cluster_id() == cluster_id)?;
        self.require_running(&machines[..1])
    }

    fn lose_all_but_former_leader(&mut self, machines: &[u64]) -> Result<(), String> {
        self.wait_for("there is a leader", TIMEOUT, |this| this.leader().is_some())?;
        let leader = self.leader().expect("it was awaited");
        let others = Vec::from_iter(machines.iter().copied().filter(|machine| *machine != leader));
        self.separate(&[leader], &others);
        self.send(leader, MemberCommand::CreateUsers(200));
        self.run_for(Duration::from_millis(400))?;
        self.switch_off_all(&[leader]);
        self.wait_for("the others elect a leader", TIMEOUT, |this| this.leader().is_some())?;
        self.write_for(Duration::from_secs(1))?;
        self.wait_for_backups()?;
        self.switch_off_all(&others);
        self.begin_procedure(leader, Procedure::FollowPlan)
    }

    fn restore_twice(&mut self, machines: &[u64]) -> Result<(), String> {
        let (survivor, old) = (machines[0], &machines[1..]);
        self.switch_off_all(machines);
        self.begin_procedure(survivor, Procedure::FollowPlan)?;
        self.write_for(Duration::from_secs(2))?;
        self.wait_for_backups()?;
        self.switch_off_all(&[survivor]);
        let image = self.store().image();
        let notes = block_on(image.list("")).unwrap_or_default().into_iter().filter(|name| name.ends_with(NOTE_FILE));
        notes.for_each(|name| self.store().tamper(&name, None));
        old.iter().for_each(|machine| self.bring_back(*machine));
        self.wait_for("the old members elect a leader", TIMEOUT, |this| this.leader().is_some())?;
        self.write_for(Duration::from_secs(2))?;
        self.wait_for_backups()?;
        let abandoned = self.newest_state();
        self.switch_off_all(old);
        self.begin_procedure(survivor, Procedure::Restore)?;
        old.iter().for_each(|machine| self.bring_back(*machine));
        self.run_for(Duration::from_secs(3))?;
        self.require_stopped(|state| state.cluster_id() == abandoned.cluster_id())
    }

    fn rehearse(&mut self, machines: &[u64]) -> Result<(), String> {
        let cluster_id = self.newest_state().cluster_id().to_owned();
        self.switch_off_all(&machines[..1]);
        self.begin_procedure(machines[0], Procedure::Rehearse)?;
        self.run_for(APART)?;
        self.require_running(machines)?;
        self.switch_off_all(&machines[..1]);
        let names = block_on(self.store().image().list("")).unwrap_or_default();
        match names.iter().find(|name| !name.starts_with(&cluster_id) || name.ends_with(NOTE_FILE)) {
            Some(name) => Err(format!("the cluster goes on: a rehearsal has written {name}")),
            None => Ok(()),
        }
    }

    /// With all that the backups show, and the key of a tailnet of the forger's own.
    fn forge_note(&mut self, machines: &[u64]) -> Result<(), String> {
        let (victim, entropy) = (self.newest_state(), world::Entropy::new(|bytes| bytes.fill(7)));
        let sealing = SealingKey::new(&entropy);
        let command = Command::Found {
            cluster_id: "forger".into(),
            member: Member {
                id: MemberId(1),
                name: "forger".into(),
                feature_level: state_machine::FEATURE_LEVEL,
                ..Member::default()
            },
            settings: Settings::default(),
            secrets: vec![("noise".into(), sealing.seal("noise", &[1; 32], &entropy))],
        };
        let (mut state, entry) =
            (State::default(), LogEntry { request: None, at: Timestamp(1), by: String::new(), command, api: None });
        state.apply_entry(Revision(1), &entry).map_err(|refusal| refusal.to_string())?;
        let key = TailnetKey::of(&state, &sealing).ok_or("the forger has no key")?;
        let mut replaces = Predecessors { rank: u64::MAX, ..Predecessors::default() };
        replaces.add_cluster(&victim);
        let note = Succession {
            tailnet_id: victim.tailnet_id().into(),
            cluster_id: "forger".into(),
            replaces,
            ..Succession::default()
        };
        for file in [NOTE_FILE, "head"] {
            self.store().tamper(&format!("{}/{file}", victim.cluster_id()), Some(note.seal(&key, &entropy)));
        }
        self.write_for(APART)?;
        self.require_running(machines)
    }

    fn store(&self) -> Arc<SimObjectStore> {
        self.shared.backups.clone().expect("only runs with backups have a disaster")
    }

    fn running(&self) -> Vec<u64> {
        self.shared.up.borrow().keys().copied().collect()
    }

    fn newest_state(&self) -> Arc<State> {
        self.states().into_values().max_by_key(|state| state.revision()).expect("a member runs")
    }

    fn switch_off_all(&mut self, machines: &[u64]) {
        self.remember_states();
        machines.iter().for_each(|machine| self.crash(*machine, None, |machine| machine.disk.thaw()));
    }

    fn separate(&mut self, some: &[u64], others: &[u64]) {
        for (one, other) in some.iter().flat_map(|one| others.iter().map(move |other| (one, other))) {
            self.cut(format!("hs{one}"), format!("hs{other}"), FOREVER);
        }
    }

    fn remember_states(&self) {
        self.shared.recovery.borrow_mut().states.extend(self.states().into_values());
    }

    /// At every member that runs.
    fn write_for(&mut self, span: Duration) -> Result<(), String> {
        for _ in 0..span.as_millis() / WRITE_EVERY.as_millis() {
            self.running().into_iter().for_each(|machine| _ = self.send(machine, MemberCommand::CreateUsers(1)));
            self.run_for(WRITE_EVERY)?;
        }
        Ok(())
    }

    fn wait_for_backups(&mut self) -> Result<(), String> {
        self.run_for(Duration::from_secs(2))?;
        let (state, end) = (self.newest_state(), self.net.elapsed() + TIMEOUT);
        while self.net.elapsed() < end {
            let repository = BackupRepository::new(
                Arc::new(self.store().image()),
                state.cluster_id(),
                self.machines[&1].disk.clone(),
            );
            if block_on(repository.items()).is_ok_and(|items| items.iter().any(|it| it.last() >= state.revision().0)) {
                return Ok(());
            }
            self.run_for(WRITE_EVERY)?;
        }
        Err(format!("backups restore: they do not reach revision {}: {}", state.revision(), self.describe()))
    }

    /// On a machine that is off; returns when its new cluster runs.
    fn begin_procedure(&mut self, machine: u64, procedure: Procedure) -> Result<(), String> {
        self.repair_due(false);
        self.shared.recovery.borrow_mut().next.insert(machine, procedure);
        self.bring_back(machine);
        let leads = |this: &Self| this.shared.up.borrow().get(&machine).is_some_and(|it| it.cluster.is_leader());
        self.wait_for("the cluster goes on: the new one does not start", TIMEOUT, leads)
    }

    /// Under writes.
    fn require_stopped(&mut self, is_abandoned: impl Fn(&State) -> bool) -> Result<(), String> {
        let end = self.net.elapsed() + STOPS_WITHIN;
        while let Some((machine, _)) = self.states().into_iter().find(|(_, state)| is_abandoned(state)) {
            if self.net.elapsed() > end {
                return Err(format!("one cluster remains: hs{machine} still runs after a minute: {}", self.describe()));
            }
            self.write_for(WRITE_EVERY)?;
        }
        Ok(())
    }

    fn require_running(&self, machines: &[u64]) -> Result<(), String> {
        let log = self.shared.recovery.borrow();
        let stopped = machines.iter().find_map(|machine| Some((machine, log.stopped.get(machine)?)));
        stopped.map_or(Ok(()), |(machine, why)| Err(format!("the cluster goes on: hs{machine} has stopped: {why}")))
    }

    fn check_recovery(&mut self) -> Result<(), String> {
        let (before, end) = (self.shared.recovery.borrow().acknowledged.len(), self.net.elapsed() + TIMEOUT);
        while self.shared.recovery.borrow().acknowledged.len() == before {
            if self.net.elapsed() > end {
                return Err(format!("the cluster goes on: no write is acknowledged: {}", self.describe()));
            }
            self.write_for(WRITE_EVERY)?;
        }
        self.wait_for_backups()?;
        self.remember_states();
        let (state, log) = (self.newest_state(), self.shared.recovery.borrow());
        let reports = self.machines.values().filter_map(|it| it.disk.read(Path::new("/data/quarantine.txt")).ok()?);
        let reports =
            reports.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).collect::<String>() + &log.announced;
        let is_lost = |name: &&String| state.user_by_name(name).is_none() && !reports.contains(&format!("({name})"));
        if let Some(name) = log.acknowledged.iter().find(is_lost) {
            return Err(format!("lost writes are announced: the user {name} is gone, and no report names it"));
        }

        let names = |state: &State| BTreeSet::from_iter(state.users().values().map(|user| user.name.clone()));
        let (place, disk): (Arc<dyn ObjectStorage>, Arc<dyn Disk>) =
            (Arc::new(self.store().image()), self.machines[&1].disk.clone());
        for repository in block_on(find_repositories(&place, &disk)).map_err(|error| error.to_string())? {
            let done = block_on(replay(&repository, None, ReplayStart::Newest)).map_err(|error| error.to_string())?;
            let users = &names(&done.state) & &log.acknowledged;
            if done.other_history.is_some() || !log.states.iter().any(|seen| users.is_subset(&names(seen))) {
                let why = done.other_history.unwrap_or_else(|| "no member ever had all of its users".into());
                return Err(format!("a backup has one history: {}: {why}", repository.name()));
            }
        }
        Ok(())
    }
}
