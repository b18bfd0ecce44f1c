//! The rules of tailnet lock. Node 1 belongs to the owner, the others to an ordinary user; node N has the lock key N.

use state_machine::{
    tailnet_lock::{Change, NodeSignature, UpdateHash, testing::*},
    *,
};
use tailcfg::{Blob, MachineKey, NodeKey};

const ADMIN: NodeId = NodeId(1);

#[derive(Clone)]
struct Tailnet(State);

fn key(number: u8) -> NodeKey {
    NodeKey([number; 32])
}

fn signed(signer: u64, node: u8) -> NodeSignature {
    Signer::new(signer).sign_node(Some(key(node)), Some(Signer::new(node.into()).public()))
}

fn client(machine: u8, node_key: u8, key_signature: Blob) -> ClientRegistration {
    let hostinfo = Hostinfo { routable_ips: ["10.0.0.0/8".parse().unwrap()].into(), ..Hostinfo::default() };
    let (machine_key, nl_key) = (MachineKey([machine; 32]), Signer::new(machine.into()).public());
    ClientRegistration { machine_key, node_key: key(node_key), nl_key, key_signature, hostinfo, ..Default::default() }
}

fn begin(node: NodeId, id: u64) -> Command {
    Command::BeginLock { node, genesis: Signer::new(1).genesis(id, &[&Signer::new(2), &Signer::new(3)]) }
}

fn disable(node: NodeId, head: UpdateHash) -> Command {
    Command::DisableLock { node, head, secret: SECRET.into(), value: secret_value() }
}

impl Tailnet {
    fn new() -> Tailnet {
        let mut tailnet = Tailnet(State::default());
        let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: FEATURE_LEVEL, ..Member::default() };
        tailnet.must(Command::Found { cluster_id: "c".into(), member, settings: Settings::default(), secrets: vec![] });
        for (id, name) in [(1, "owner"), (2, "user")] {
            let [display_name, email, profile_pic_url] = Default::default();
            tailnet.must(Command::CreateUser { name: name.into(), display_name, email, profile_pic_url });
            let key = PreAuthKey { prefix: name.into(), user: Some(UserId(id)), reusable: true, ..Default::default() };
            tailnet.must(Command::CreatePreAuthKey { key });
        }
        tailnet.must(Command::SetUserRole { user: UserId(1), role: Role::Owner, delegation: Delegation::default() });
        (1..=3).for_each(|node| {
            tailnet.register(if node == 1 { "owner" } else { "user" }, client(node, node, Blob::default()))
        });
        tailnet
    }

    fn locked(mut self, id: u64) -> Tailnet {
        self.must(Command::AllowLock { allowed: true });
        self.must(begin(ADMIN, id));
        self.must(Command::EnableLock {
            node: ADMIN,
            signatures: (1..=3).map(|node| signed(1, node).encode()).collect(),
        });
        self
    }

    fn apply(&mut self, command: Command) -> CommandResult {
        let entry = LogEntry { request: None, at: Timestamp(1_000), by: "test".into(), command, api: None };
        let result = self.0.apply_entry(Revision(self.0.revision().0 + 1), &entry);
        self.0.check();
        result
    }

    #[track_caller]
    fn must(&mut self, command: Command) {
        self.apply(command).unwrap();
    }

    #[track_caller]
    fn refuses(&mut self, command: Command, why: &str) {
        let text = self.apply(command).unwrap_err().to_string();
        assert!(text.contains(why), "{text}");
    }

    fn register(&mut self, user: &str, client: ClientRegistration) {
        self.must(Command::RegisterWithKey { client, prefix: user.into(), secret_sha256: [0; 32] });
    }

    fn report_head(&mut self, node: u8, head: &str) {
        let (node, node_key, lock_head) = (NodeId(node.into()), key(node), Some(head.into()));
        self.must(Command::Report { reports: vec![NodeReport { node, node_key, lock_head, ..NodeReport::default() }] });
    }

    fn head(&self) -> UpdateHash {
        self.0.lock().unwrap().head()
    }

    fn locked_out(&self) -> Vec<u64> {
        self.0.nodes().values().filter(|node| node.locked_out).map(|node| node.id.0).collect()
    }

    fn info(&self, node: u64) -> Option<LockInfo> {
        self.0.lock_info(&self.0.nodes()[&NodeId(node)])
    }
}

#[test]
fn the_lock_needs_permission_and_an_administrators_node() {
    let mut tailnet = Tailnet::new();
    tailnet.refuses(begin(ADMIN, 1), "hsraft nodes lock allow");
    tailnet.must(Command::AllowLock { allowed: true });
    tailnet.refuses(begin(NodeId(2), 1), "owner or admin");
    tailnet.must(begin(ADMIN, 1));
    let finish = |node| Command::EnableLock { node, signatures: vec![signed(1, 1).encode()] };
    tailnet.refuses(finish(NodeId(2)), "owner or admin");
    for (meanwhile, why) in [
        (Command::AllowLock { allowed: false }, "not allowed"),
        (Command::SetNodeApproval { node: ADMIN, approved: false }, "awaiting approval"),
        (Command::SetNodeExpiry { node: ADMIN, expiry: Some(Timestamp(1)) }, "has expired"),
        (Command::MoveNode { node: ADMIN, user: UserId(2) }, "owner or admin"),
    ] {
        let mut other = tailnet.clone();
        other.must(meanwhile);
        other.refuses(finish(ADMIN), why);
    }
    tailnet.must(finish(ADMIN));
    assert_eq!(tailnet.locked_out(), [2, 3]);
    tailnet.refuses(Command::AllowLock { allowed: false }, "it is enabled");
}

#[test]
fn a_router_serves_only_while_it_is_signed_and_webhooks_hear_of_both() {
    let mut tailnet = Tailnet::new();
    let events = ["nodeNeedsSignature", "nodeSigned"].map(String::from).into();
    let webhook = Webhook { id: "0000000a".into(), url: "https://a.example".into(), events, ..Webhook::default() };
    tailnet.must(Command::CreateWebhook {
        webhook,
        secret: SealedSecret { key_id: 0, nonce: vec![0; 12], ciphertext: vec![1; 40] },
    });
    for node in [3, 2].map(NodeId) {
        tailnet.must(Command::EditRoutes { node, approve: None, withdraw: Some([].into()) });
        let changes = vec![PresenceChange { node, session: SessionId(node.0), here: true }];
        tailnet.must(Command::Presence { member: MemberId(1), changes });
    }
    let primary = |tailnet: &Tailnet| tailnet.0.primaries().values().next().map(|node| node.0);
    let mut tailnet = tailnet.locked(1);
    assert_eq!(primary(&tailnet), Some(3));
    tailnet.register("user", client(3, 13, Blob::default()));
    assert_eq!(primary(&tailnet), Some(2));
    tailnet.register("user", client(2, 12, Blob::default()));
    assert_eq!(primary(&tailnet), None);
    tailnet.must(Command::SignNode { node: ADMIN, signature: signed(1, 13).encode() });
    assert_eq!(primary(&tailnet), Some(3));
    let events = Vec::from_iter(tailnet.0.node_events().values().map(|event| (event.kind.name(), event.node.0)));
    assert_eq!(events, [("nodeNeedsSignature", 3), ("nodeNeedsSignature", 2), ("nodeSigned", 3)]);
}

#[test]
fn a_renewal_keeps_the_signature_and_cannot_displace_another_machine() {
    let (mut tailnet, own) = (Tailnet::new().locked(1), Signer::new(2));
    let through_victim = own.rotate(own.rotate(own.rotate(signed(1, 2), key(3)), key(2)), key(12));
    let renewed = own.rotate(signed(1, 2), key(12));
    for (machine, node_key, signature) in [(2, 12, &through_victim), (4, 12, &renewed), (2, 13, &renewed)] {
        let mut other = tailnet.clone();
        other.register("user", client(machine, node_key, signature.encode()));
        assert_eq!(other.locked_out(), [u64::from(machine)]);
    }
    let id = LoginId("a".into());
    tailnet.must(Command::BeginLogin { client: client(2, 12, renewed.encode()), id: id.clone() });
    tailnet.must(Command::FinishLogin { id, user: UserId(2), method: RegisterMethod::Cli, expiry: None, seed: 0 });
    assert_eq!((tailnet.locked_out(), tailnet.0.nodes()[&NodeId(2)].node_key), (vec![], key(12)));
    // As another user, the machine becomes node 4.
    tailnet.register("owner", client(2, 22, own.rotate(renewed, key(22)).encode()));
    assert_eq!((tailnet.locked_out(), tailnet.0.nodes().len()), (vec![2], 4));
}

#[test]
fn only_a_revocation_with_enough_votes_replaces_an_acknowledged_update() {
    let (mut tailnet, [a, b, c]) = (Tailnet::new().locked(1), [1, 2, 3].map(Signer::new));
    let genesis = tailnet.head();
    let fork = |change, signers: &[&Signer], at_head| Command::UpdateLock {
        node: ADMIN,
        updates: vec![update(Some(genesis), change, signers)],
        at_head,
    };
    tailnet.must(fork(Change::RemoveKey(b.public()), &[&a], true));
    tailnet.refuses(fork(Change::RemoveKey(a.public()), &[&b, &c], true), "run the command again");
    tailnet.refuses(fork(Change::Nothing, &[&b], false), "too few votes");
    tailnet.must(fork(Change::RemoveKey(a.public()), &[&b, &c], false));
    assert_eq!(tailnet.locked_out(), [1, 2, 3]);
    tailnet.refuses(Command::SignNode { node: ADMIN, signature: signed(1, 1).encode() }, "not trusted");
    tailnet.must(Command::SignNode { node: NodeId(2), signature: signed(2, 2).encode() });
    assert_eq!(tailnet.locked_out(), [1, 3]);
}

#[test]
fn a_node_that_missed_the_end_of_a_lock_leaves_it_before_it_follows_the_next() {
    let mut tailnet = Tailnet::new().locked(1);
    let head = tailnet.head();
    tailnet.refuses(Command::DisableLock { node: ADMIN, head, secret: [1].into(), value: [1; 32] }, "secret is wrong");
    assert_eq!(tailnet.0.disablement_secret(&head), None);
    tailnet.must(disable(NodeId(3), head));
    let mut tailnet = tailnet.locked(2);
    tailnet.report_head(2, &head.to_string());
    assert_eq!(
        (tailnet.info(2), tailnet.0.disablement_secret(&head)),
        (Some(LockInfo::Disabled), Some(&SECRET.into()))
    );
    tailnet.report_head(2, "");
    assert_eq!(tailnet.info(2), Some(LockInfo::Head(tailnet.head())));
}

#[test]
fn an_administrators_node_disables_a_lock_that_a_restore_has_lost() {
    let (mut restored, head) = (Tailnet::new(), UpdateHash([1; 32]));
    restored.report_head(2, &UpdateHash([2; 32]).to_string());
    restored.refuses(disable(NodeId(2), head), "owner or admin");
    restored.must(disable(ADMIN, head));
    assert_eq!([restored.info(2), restored.info(3)], [Some(LockInfo::Disabled), None]);
}

#[test]
fn an_import_cannot_sign_a_node() {
    let mut tailnet = Tailnet::new().locked(1);
    let nodes = vec![Node::clone(&tailnet.0.nodes()[&NodeId(3)])];
    tailnet.must(Command::DeleteNode { node: NodeId(3) });
    tailnet.must(Command::Import { batch: ImportedRows { nodes, ..ImportedRows::default() } });
    assert_eq!(tailnet.locked_out(), [3]);
}
