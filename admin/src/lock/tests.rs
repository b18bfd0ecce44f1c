use api::lock::LockProblem;
use serde_json::{Value, json};
use state_machine::{
    ClientRegistration, LoginId, NodeId, NodeReport, RegisterMethod, UserId, tailnet_lock::testing::Signer,
};

use super::*;
use crate::{access::sample::Sample, backend::Backend};

const PATH: &str = "/api/v1/cluster/lock";

/// Nodes 1 and 2 sign, and all but node 7 are signed.
async fn locked() -> Sample {
    let (sample, signer, node) = (Sample::new().await, Signer::new(1), NodeId(1));
    let nodes = sample.cluster.latest().nodes().clone();
    let key = |node: &Node| Some(Signer::new(node.id.0).public());
    let reports = nodes.values().map(|it| NodeReport {
        node: it.id,
        node_key: it.node_key,
        nl_key: key(it),
        ..NodeReport::default()
    });
    let signatures =
        nodes.values().filter(|it| it.id.0 != 7).map(|it| signer.sign_node(Some(it.node_key), key(it)).encode());
    for command in [
        Command::Report { reports: reports.collect() },
        Command::AllowLock { allowed: true },
        Command::BeginLock { node, genesis: signer.genesis(1, &[&Signer::new(2)]) },
        Command::EnableLock { node, signatures: signatures.collect() },
    ] {
        sample.cluster.apply(command).unwrap();
    }
    sample
}

#[tokio::test]
async fn only_an_owner_allows_or_resets_the_lock() {
    for (sample, verb) in [(Sample::new().await, "allow"), (locked().await, "reset")] {
        for (who, status) in [("adam", 403), ("admin key", 403), ("ivan", 403), ("olga", 200)] {
            assert_eq!(sample.ask(who, "POST", &format!("{PATH}/{verb}"), json!({})).await.0, status, "{who}");
        }
        assert!(sample.cluster.latest().is_lock_allowed() && sample.cluster.latest().lock().is_none());
    }
}

#[tokio::test]
async fn a_locked_out_node_is_named_with_its_command_to_those_who_see_it() {
    let sample = locked().await;
    let command = sample.cluster.latest().nodes()[&NodeId(7)].sign_command();
    assert!(
        matches!(&health::texts(health::lock::all(&sample.cluster.latest()))[..], [only] if only.ends_with(&command))
    );
    for (who, is_shown) in [("adam", true), ("mia", true), ("stranger", false)] {
        for path in [PATH, "/api/v1/node", "/api/v1/cluster/nodes/7"] {
            let reply = sample.ask(who, "GET", path, Value::Null).await.1.to_string();
            assert_eq!(reply.contains(&command), is_shown, "{who} {path}");
        }
    }
}

#[tokio::test]
async fn the_loss_of_signing_nodes_is_announced() {
    let sample = locked().await;
    for (id, before, after) in [(2, "beside 1 other", "the only usable"), (1, "the only signing node", "no usable")] {
        let state = sample.cluster.latest();
        assert!(status(&state).deletion_warning(&state.nodes()[&NodeId(id)].given_name).unwrap().contains(before));
        assert!(sample.done("DELETE", &format!("/api/v1/node/{id}"), Value::Null).await.to_string().contains(after));
    }
}

#[tokio::test]
async fn a_signature_is_reported_when_it_is_long_or_cannot_be_renewed() {
    let (sample, own) = (locked().await, Signer::new(3));
    let row = |id| sample.cluster.latest().nodes()[&NodeId(id)].clone();
    let problem = |id| health::lock::problem_of(&sample.cluster.latest(), &row(id)).map(|it| it.problem);
    for renewal in 1..=4 {
        assert_eq!(problem(3), None);
        let (node_key, id) = (tailcfg::NodeKey([200 + renewal; 32]), LoginId(renewal.to_string()));
        let key_signature = own.rotate(row(3).signature().unwrap(), node_key).encode();
        let client = ClientRegistration {
            machine_key: row(3).machine_key,
            node_key,
            nl_key: own.public(),
            key_signature,
            ..Default::default()
        };
        sample.cluster.apply(Command::BeginLogin { client, id: id.clone() }).unwrap();
        sample
            .cluster
            .apply(Command::FinishLogin { id, user: UserId(3), method: RegisterMethod::Cli, expiry: None, seed: 0 })
            .unwrap();
    }
    let signature = Signer::new(1).sign_node(Some(row(7).node_key), None).encode();
    sample.cluster.apply(Command::SignNode { node: NodeId(1), signature }).unwrap();
    assert_eq!([problem(3), problem(7)], [Some(LockProblem::LongSignature), Some(LockProblem::CannotRenew)]);
}
