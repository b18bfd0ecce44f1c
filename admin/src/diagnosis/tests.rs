//! With scripted clients. The scenario `diagnosis` of `make network` has real ones.

use std::{sync::Arc, time::Duration};

use reachability::{Connection, testing::tailnet::Tailnet};
use serde_json::json;
use state_machine::{Command, NodeId};

use super::{
    checks,
    clients::{
        ClientQuestion::{self, *},
        Clients,
        PingKind::*,
    },
};
use crate::access::sample::Sample;

const REFUSAL: &str = r#"{"Enabled": true, "Incoming":
    [{"Src": "100.64.0.1:0", "Dst": "100.64.0.2:443", "Count": 2, "Reason": "host-firewall", "Last": ""}]}"#;

type Answers = fn(ClientQuestion) -> Option<&'static str>;

fn healthy(question: ClientQuestion) -> Option<&'static str> {
    Some(match question {
        Preferences => r#"{"RouteAll": true, "ShieldsUp": false, "CorpDNS": true}"#,
        Health => r#"{"Warnings": {"ip-forwarding-off": {}}}"#,
        Ping(..) => r#"{"Endpoint": "192.0.2.1:41641\u001b[2J", "LatencySeconds": 0.07}"#,
        HasMap(_) | Refusals | ClientQuestion::Update { .. } => "",
    })
}

#[tokio::test(start_paused = true)]
async fn the_first_cause_is_the_conclusion() {
    let mut tailnet = Tailnet::new();
    let ann = tailnet.user("ann");
    tailnet.join("laptop", Some(ann), &[], &[]);
    let router = tailnet.join("router", None, &["tag:a"], &["10.1.0.0/16"]);
    let waiting = tailnet.join("waiting", Some(ann), &[], &[]);
    tailnet.must(Command::SetNodeApproval { node: waiting, approved: false });
    tailnet.register("second", None, &["tag:a"], &["10.2.0.0/16"]);
    tailnet.connect(NodeId(4));
    tailnet.define("svc:web", 1, &["tcp:443"], &[]);
    tailnet.define("svc:db", 2, &["tcp:443"], &[]);
    tailnet.set_policy(&json!({
        "tagOwners": {"tag:a": []}, "autoApprovers": {"services": {"svc:web": ["tag:a"]}},
        "grants": [{"src": ["ann@"], "dst": ["tag:a", "10.0.0.0/8", "svc:web", "svc:db"], "ip": ["443"]}],
    }));
    tailnet.offer(router, &[("svc:web", "tcp:443", true)]);
    let without_icmp: Answers = |it| healthy(it).filter(|_| !matches!(it, Ping(Icmp, _)));
    let cases: [(&str, Answers, &str); 18] = [
        ("router:443", |_| Some(REFUSAL), "hostFirewall"),
        ("router:443", healthy, "direct"),
        ("router:22", healthy, "noRule"),
        ("waiting:22", healthy, "notApproved"),
        ("svc:web:443", without_icmp, "direct"),
        ("svc:db:443", healthy, "notServed"),
        ("10.1.0.1:443", healthy, "direct"),
        ("10.1.0.1:443", without_icmp, "forwardingOff"),
        ("10.2.0.1:443", healthy, "routeNotApproved"),
        ("10.3.0.1:443", healthy, "noRoute"),
        ("router", without_icmp, "hostSilent"),
        ("router", |_| None, "unresponsive"),
        ("router", |it| healthy(it).filter(|_| !matches!(it, HasMap(_) | Ping(..))), "noPath"),
        ("router", |it| healthy(it).filter(|_| !matches!(it, Ping(Tsmp | Icmp, _))), "noTunnel"),
        ("router", |_| Some(r#"{"DERPRegionID": 901}"#), "relayed"),
        ("router", |_| Some(r#"{"PeerRelay": "192.0.2.1:7777:vni:1"}"#), "peerRelayed"),
        ("router", |_| Some(r#"{"Err": "no matching peer"}"#), "pingRefused"),
        ("router", |_| Some(r#"{"RouteAll": true, "ShieldsUp": true, "CorpDNS": true}"#), "shieldsUp"),
    ];
    for (destination, answers, code) in cases {
        let clients = Clients(Arc::new(move |_, question| match answers(question) {
            Some(answer) => Box::pin(std::future::ready(Some(answer.to_owned()))),
            None => Box::pin(std::future::pending()),
        }));
        let (start, connection) =
            (tokio::time::Instant::now(), Connection::find(&tailnet.state, "laptop", destination, None).unwrap());
        let mut diagnosis = checks::run(&tailnet.state, &connection, &clients, true).await;
        assert_eq!(diagnosis.findings[diagnosis.conclusion].code, code, "{destination}: {diagnosis:#?}");
        assert!(start.elapsed() <= Duration::from_secs(12), "on the paused clock");
        assert!(diagnosis.findings.iter().all(|it| !it.text.contains(['\u{1b}', '{'])));
        diagnosis.findings.dedup_by_key(|finding| finding.check);
        assert_eq!(diagnosis.findings.len(), 7);
    }
}

#[tokio::test]
async fn only_administrators_of_both_nodes_may_run_it() {
    let sample = Sample::new().await;
    let ask = |who, src: &str, dst: &str| {
        sample.ask(who, "POST", "/api/v1/cluster/diagnose", json!({"src": src, "dst": dst}))
    };
    for (who, source, destination) in [
        ("dora", "8", "11"),
        ("dora", "11", "8"),
        ("dora", "5", "8"),
        ("ivan", "8", "2"),
        ("operator", "8", "11"),
        ("nina", "8", "10"),
        ("audrey", "8", "10"),
        ("mia", "7", "10"),
    ] {
        assert_eq!(ask(who, source, destination).await.0, 403, "{who}");
    }
    assert_eq!(ask("dora", "8", "machine11").await, ask("dora", "8", "machine99").await);
    for (who, reads_policy) in [("dora", false), ("ivan", true)] {
        let (status, reply) = ask(who, "8", "10").await;
        assert_eq!((status, reply["policy"].is_object()), (200, reads_policy), "{reply}");
    }
    let log = sample.done("GET", "/api/v1/cluster/audit?limit=1000", json!({})).await.to_string();
    assert_eq!(log.matches("diagnose connection").count(), 2, "{log}");
}
