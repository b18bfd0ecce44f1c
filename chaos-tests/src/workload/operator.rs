//! An operator at one member, who keeps making requests and records every answer.

mod network;
mod people;

use std::{collections::BTreeSet, convert::Infallible, rc::Rc};

use base64::{Engine, prelude::BASE64_STANDARD};
pub use people::{Employee, OperatorKey};
use raft::Cluster;
use rand::{Rng, SeedableRng, rngs::SmallRng};
use state_machine::{
    ApiKeyRole, ClientRegistration, Command, LoginId, NodeId, Outcome, PreAuthKey, Proposer, Refusal, RegisterMethod,
    UserId,
};
use tailcfg::{MachineKey, NodeKey};
use world::Entropy;

use super::{AuthKey, OWNERS, SimulationContext, lock_commands, pause, services};
use crate::history::{Existence, ExpectedUser, OperationKind, Subject, Write};

/// Milliseconds between two things that an operator does, at most and for each member that votes: five operators do as
/// much as three. With twice as much work a seed found no more mutants, and took half as long
/// again.
const REST_MAX_MS: u64 = 104;
/// How many one-use keys all operators try at the same time.
const SHARED_KEYS_MAX: usize = 4;
/// Registers that all operators read and write.
const REGISTERS: u64 = 3;
/// The `acls` of the policies that come and go, and whether they grant access to services. None names "alone".
const POLICIES: [(&str, bool); 4] = [
    (
        r#"{"action":"accept","src":["east@"],"dst":["east@:*"]},{"action":"accept","src":["west@"],"dst":["west@:*"]}"#,
        true,
    ),
    (r#"{"action":"accept","src":["east@","west@"],"dst":["east@:*","west@:*","10.9.0.0/16:*"]}"#, true),
    (r#"{"action":"accept","src":["west@"],"dst":["west@:22,80"]}"#, true),
    ("", false),
];

/// `None` when no answer came.
type Answer = Option<Result<Outcome, Refusal>>;

/// One operator.
pub struct Operator {
    pub member: u64,
    /// Which life of the member this is: names must never repeat.
    pub life: u64,
    pub cluster: Cluster,
    pub shared: Rc<SimulationContext>,
    pub entropy: Entropy,
}

impl Operator {
    /// Works until the member dies.
    pub async fn work(&self) -> Infallible {
        let mut names = 0_u64;
        let mut mine: Vec<UserId> = Vec::new();
        loop {
            let voters = self.cluster.status().voters.len().max(1) as u64;
            pause(&self.entropy, 10, REST_MAX_MS * voters).await;
            if !self.shared.open.get() || self.shared.quiet.get() {
                continue;
            }
            names += 1;
            let name = format!("user-{}-{}-{names}", self.member, self.life);
            if self.shared.uses_lock && self.entropy.below(6) == 0 {
                self.ask_and_count(lock_commands::next(&self.cluster.latest(), false, |bound| {
                    self.entropy.below(bound)
                }))
                .await;
            }
            match self.entropy.below(140) {
                0..17 => self.create_user(name, &mut mine).await,
                17..25 => self.rename_user(name, &mine).await,
                25..31 => self.delete_user(&mut mine).await,
                31..39 => self.create_contested_user().await,
                39..46 => self.publish_one_use_key().await,
                46..59 => self.try_one_use_key(names).await,
                59..64 => self.delete_any_node().await,
                64..70 => self.log_in_as_owner(names).await,
                70..75 => self.change_policy().await,
                75..91 => self.write_register().await,
                91..100 => self.read_register().await,
                100..116 => self.change_services().await,
                116..119 => self.rotate_api_key().await,
                119..122 => _ = self.hire(name, names).await,
                122..124 => self.link_new_identity(&name).await,
                124..127 => self.offboard().await,
                127..133 => self.approve_routes().await,
                _ => self.change_relay_hosts().await,
            }
        }
    }

    /// Reads until the member dies, whatever becomes of the writes: a write at a member that is cut off waits, a read
    /// there must not be answered from the past.
    pub async fn read_continuously(&self) -> Infallible {
        loop {
            pause(&self.entropy, 80, 1000).await;
            match self.entropy.below(4) {
                _ if !self.shared.open.get() || self.shared.quiet.get() => {}
                0 => self.read().await,
                _ => self.read_register().await,
            }
        }
    }

    /// Makes the owners of all nodes with their keys, and the registers. Done once, before anything goes wrong.
    pub async fn create_objects(&self) {
        for name in OWNERS {
            let user = self.create_user_until_done(name).await;
            let key = AuthKey::new(&self.entropy);
            while self.ask(create_key(&key, user, true)).await.is_none() {
                pause(&self.entropy, 10, 50).await;
            }
            self.shared.objects.borrow_mut().owners.push((user, key));
        }
        while !matches!(self.ask(set_policy(&policy(1))).await, Some(Ok(_))) {
            pause(&self.entropy, 10, 50).await;
        }
        self.create_services().await;
        self.create_api_key(ApiKeyRole::Admin, None).await;
        for register in 0..REGISTERS {
            let user = self.create_user_until_done(&register_name(register, 0)).await;
            self.shared.objects.borrow_mut().registers.push(user);
        }
    }

    async fn create_services(&self) {
        let key = AuthKey::new(&self.entropy);
        let row = PreAuthKey {
            prefix: key.prefix.clone(),
            secret_sha256: key.secret_sha256(),
            tags: [services::HOST_TAG.to_owned()].into(),
            reusable: true,
            ..PreAuthKey::default()
        };
        let defined = services::NAMES.map(|name| services::define(name, &self.entropy));
        let commands = defined.into_iter().map(|(service, seed)| Command::PutService { service, seed });
        for command in commands.chain([Command::CreatePreAuthKey { key: row }]) {
            while self.ask(command.clone()).await.is_none() {
                pause(&self.entropy, 10, 50).await;
            }
        }
        self.shared.objects.borrow_mut().host_key = Some(key);
    }

    async fn change_services(&self) {
        let Some(command) = services::command(&self.cluster.latest(), &self.shared, &self.entropy) else { return };
        self.ask_and_count(command).await;
    }

    async fn ask_and_count(&self, command: Command) {
        let name = command.name().replace('_', " ");
        if let Some(Ok(_)) = self.ask_api(command).await {
            self.shared.count_feature(name);
        }
    }

    async fn create_user_until_done(&self, name: &str) -> UserId {
        loop {
            if let Some(Ok(Outcome::User(user))) = self.ask(create_user(name)).await {
                return user;
            }
            pause(&self.entropy, 10, 50).await;
        }
    }

    async fn create_user(&self, name: String, mine: &mut Vec<UserId>) {
        match self.ask_api(create_user(&name)).await {
            Some(Ok(Outcome::User(id))) => {
                let book = ExpectedUser { names: BTreeSet::from([name]), fate: Existence::Here };
                self.shared.history.borrow_mut().users.insert(id, book);
                mine.push(id);
            }
            Some(Err(Refusal::Taken { .. })) => self.shared.history.borrow_mut().record_name_taken(&name),
            _ => {}
        }
    }

    async fn rename_user(&self, name: String, mine: &[UserId]) {
        let Some(user) = self.pick(mine) else { return };
        // While the answer is out, both names are possible.
        self.edit(user, |book| book.names.insert(name.clone()));
        match self.ask_api(Command::RenameUser { user, name: name.clone() }).await {
            Some(Ok(_)) => self.edit(user, |book| book.names = BTreeSet::from([name])),
            Some(Err(_)) => self.edit(user, |book| book.names.remove(&name)),
            None => {}
        }
    }

    async fn delete_user(&self, mine: &mut Vec<UserId>) {
        let Some(user) = self.pick(mine) else { return };
        mine.retain(|other| *other != user);
        self.edit(user, |book| book.fate = Existence::Unknown);
        match self.ask_api(Command::DeleteUser { user }).await {
            Some(Ok(_)) => self.edit(user, |book| book.fate = Existence::Gone),
            Some(Err(_)) => self.edit(user, |book| book.fate = Existence::Here),
            None => {}
        }
    }

    /// All operators want the same name at about the same time; a name is a compare-and-swap.
    async fn create_contested_user(&self) {
        let race = {
            let mut objects = self.shared.objects.borrow_mut();
            objects.race += 1;
            objects.race / 3
        };
        let name = format!("everybodys-darling-{race}");
        if let Some(Ok(Outcome::User(id))) = self.ask_api(create_user(&name)).await {
            self.shared.history.borrow_mut().races.entry(name).or_default().insert(id);
        }
    }

    async fn publish_one_use_key(&self) {
        let Some(user) = self.owner() else { return };
        let key = AuthKey::new(&self.entropy);
        if let Some(Ok(_)) = self.ask_api(create_key(&key, user, false)).await {
            let mut objects = self.shared.objects.borrow_mut();
            objects.one_use.push(key);
            if objects.one_use.len() > SHARED_KEYS_MAX {
                objects.one_use.remove(0);
            }
        }
    }

    async fn try_one_use_key(&self, number: u64) {
        let key = {
            let objects = self.shared.objects.borrow();
            let Some(key) = objects.one_use.get(self.entropy.below(SHARED_KEYS_MAX as u64) as usize) else { return };
            key.clone()
        };
        let client = self.new_device(number);
        let node_key = client.node_key;
        let register =
            Command::RegisterWithKey { client, prefix: key.prefix.clone(), secret_sha256: key.secret_sha256() };
        if let Some(Ok(Outcome::Registered(node))) = self.ask(register).await {
            self.record_registration(node_key, node, Some(&key.prefix));
        }
    }

    async fn log_in_as_owner(&self, number: u64) {
        let Some(user) = self.owner() else { return };
        self.log_in_with_approval(user, number).await;
    }

    /// A login without a key: the client shows a URL, and an operator approves it.
    async fn log_in_with_approval(&self, user: UserId, number: u64) -> Option<NodeId> {
        let (client, id) = (self.new_device(number), LoginId(hex::encode(self.entropy.bytes::<12>())));
        let node_key = client.node_key;
        self.ask(Command::BeginLogin { client, id: id.clone() }).await?.ok()?;
        let (method, seed) = (RegisterMethod::Cli, self.entropy.u64());
        let finish = Command::FinishLogin { id, user, method, expiry: None, seed };
        let Outcome::Registered(node) = self.ask_api(finish).await?.ok()? else { return None };
        self.shared.history.borrow_mut().counts.logins += 1;
        self.record_registration(node_key, node, None);
        Some(node)
    }

    fn record_registration(&self, node_key: NodeKey, node: NodeId, one_use_prefix: Option<&str>) {
        self.shared.history.borrow_mut().register(node_key, node, one_use_prefix);
        self.shared.objects.borrow_mut().boxes.push(node);
    }

    async fn delete_any_node(&self) {
        let node = {
            let boxes = &mut self.shared.objects.borrow_mut().boxes;
            if boxes.is_empty() {
                return;
            }
            // The newest more often than others: ids must not come back.
            let place = if self.entropy.below(2) == 0 {
                boxes.len() - 1
            } else {
                self.entropy.below(boxes.len() as u64) as usize
            };
            boxes.remove(place)
        };
        self.shared.history.borrow_mut().deleted_nodes.insert(node);
        self.ask_api(Command::DeleteNode { node }).await;
    }

    async fn change_policy(&self) {
        let text = policy(self.entropy.below(POLICIES.len() as u64) as usize);
        if let Some(Ok(_)) = self.ask_api(set_policy(&text)).await {
            self.shared.history.borrow_mut().counts.policies += 1;
        }
    }

    async fn write_register(&self) {
        let register = self.entropy.below(REGISTERS);
        let (user, value) = {
            let mut objects = self.shared.objects.borrow_mut();
            objects.written += 1;
            (objects.registers[register as usize], objects.written)
        };
        let operation = self.shared.history.borrow_mut().begin(register, OperationKind::Write(value));
        match self.ask_api(Command::RenameUser { user, name: register_name(register, value) }).await {
            Some(Ok(_)) => self.shared.history.borrow_mut().end(operation, None),
            // Every value is written once, and nobody deletes a register.
            Some(Err(_)) => self.shared.history.borrow_mut().record_name_taken(&register_name(register, value)),
            None => {}
        }
    }

    async fn read_register(&self) {
        let register = self.entropy.below(REGISTERS);
        let user = self.shared.objects.borrow().registers[register as usize];
        let operation = self.shared.history.borrow_mut().begin(register, OperationKind::Read(0));
        let floor = self.shared.history.borrow().floor;
        let Ok(state) = self.cluster.confirm().await else { return };
        let name = state.user(user).map(|user| user.name.clone()).unwrap_or_default();
        let value = name.rsplit('-').next().and_then(|number| number.parse().ok());
        let mut history = self.shared.history.borrow_mut();
        history.read(self.member, floor, state.revision());
        // A missing register reads as a value that was never written.
        history.end(operation, Some(value.unwrap_or(u64::MAX)));
    }

    /// A read that must show everything that was answered before it began.
    async fn read(&self) {
        let floor = self.shared.history.borrow().floor;
        if let Ok(state) = self.cluster.confirm().await {
            self.shared.history.borrow_mut().read(self.member, floor, state.revision());
        }
    }

    /// Replaces a value; returns whether that was acknowledged.
    async fn write(&self, subject: Subject, value: String, command: Command) -> bool {
        let (name, begin) = (command.name().replace('_', " "), self.shared.history.borrow_mut().moment());
        // Recorded first, because the member may die meanwhile.
        let write = Write { value, begin, end: None };
        self.shared.history.borrow_mut().writes.entry(subject.clone()).or_default().push(write);
        let Some(answer) = self.ask_api(command).await else { return false };
        let history = &mut *self.shared.history.borrow_mut();
        let (end, writes) = (history.moment(), history.writes.entry(subject).or_default());
        let place = writes.iter().position(|write| write.begin == begin).expect("it was recorded above");
        if answer.is_ok() {
            writes[place].end = Some(end);
            self.shared.count_feature(name);
        } else {
            writes.remove(place);
        }
        answer.is_ok()
    }

    /// Proposes as a member does, for itself or for a client.
    async fn ask(&self, command: Command) -> Answer {
        self.ask_as("operator".into(), command).await
    }

    async fn ask_as(&self, proposer: Proposer, command: Command) -> Answer {
        let begun = self.shared.history.borrow_mut().moment();
        let asked = self.cluster.propose(proposer, command).await;
        let mut history = self.shared.history.borrow_mut();
        match asked {
            Ok(applied) => {
                history.acknowledge(self.member, applied.revision, self.cluster.latest().revision());
                if applied.answer.is_err() {
                    history.counts.refused += 1;
                }
                Some(applied.answer)
            }
            Err(error) => {
                tracing::info!(at = ?turmoil::sim_elapsed(), member = self.member, %error, "a write failed");
                history.give_up(self.member, begun);
                None
            }
        }
    }

    fn new_device(&self, number: u64) -> ClientRegistration {
        ClientRegistration {
            machine_key: MachineKey(self.entropy.bytes()),
            node_key: NodeKey(self.entropy.bytes()),
            hostname: format!("box-{}-{number}", self.member),
            capability_version: crate::client::CAPABILITY_VERSION,
            seed: self.entropy.u64(),
            ..ClientRegistration::default()
        }
    }

    fn owner(&self) -> Option<UserId> {
        self.shared.objects.borrow().owners.first().map(|(user, _)| *user)
    }

    fn pick<T: Clone>(&self, among: &[T]) -> Option<T> {
        among.get(self.entropy.below(among.len() as u64) as usize).cloned()
    }

    fn edit<T>(&self, user: UserId, change: impl FnOnce(&mut ExpectedUser) -> T) {
        let mut history = self.shared.history.borrow_mut();
        change(history.users.get_mut(&user).expect("operators only pick users they wrote down"));
    }
}

/// Sets a policy other than the one in force. It is the last change that devices are sent: nothing that comes later
/// hides a change that was missed.
pub async fn set_final_policy(cluster: &Cluster, shared: &SimulationContext) -> Result<(), String> {
    let before = cluster.latest().policy().map(|policy| policy.text.to_string());
    let other =
        (0..POLICIES.len()).map(policy).find(|text| Some(text) != before.as_ref()).expect("there are several policies");
    let applied = cluster.propose("operator", set_policy(&other)).await.map_err(|error| error.to_string())?;
    applied.answer.map_err(|refusal| refusal.to_string())?;
    shared.last_word.set(true);
    Ok(())
}

/// Sets a policy with a long comment that compression shrinks by a quarter only.
pub async fn set_large_policy(cluster: &Cluster, machine: u64, bytes: usize, seed: u64, shared: &SimulationContext) {
    let mut comment = vec![0; bytes * 3 / 4];
    SmallRng::seed_from_u64(seed).fill_bytes(&mut comment);
    let text = format!("// {}\n{}", BASE64_STANDARD.encode(comment), policy(1));
    let begun = shared.history.borrow_mut().moment();
    match cluster.propose("operator", set_policy(&text)).await {
        Ok(applied) => drop(applied.answer.expect("the policy is valid")),
        Err(_) => shared.history.borrow_mut().give_up(machine, begun),
    }
}

fn policy(index: usize) -> String {
    let (acls, has_grants) = POLICIES[index];
    format!(r#"{{"acls":[{acls}],{},{}}}"#, services::TAG_OWNERS, if has_grants { services::GRANTS } else { "" })
}

fn register_name(register: u64, value: u64) -> String {
    format!("register-{register}-{value}")
}

fn create_user(name: &str) -> Command {
    Command::CreateUser {
        name: name.to_string(),
        display_name: String::new(),
        email: String::new(),
        profile_pic_url: String::new(),
    }
}

fn set_policy(text: &str) -> Command {
    Command::SetPolicy { text: text.into(), author: "operator".into() }
}

fn create_key(key: &AuthKey, user: UserId, reusable: bool) -> Command {
    Command::CreatePreAuthKey {
        key: PreAuthKey {
            prefix: key.prefix.clone(),
            secret_sha256: key.secret_sha256(),
            user: Some(user),
            reusable,
            ..PreAuthKey::default()
        },
    }
}
