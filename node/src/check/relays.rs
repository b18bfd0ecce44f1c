//! Dials every relay of the DERP map as a client would, and confirms by its key that it is the member it stands for.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use api::{
    cluster::{RelayList, RelayNode},
    problem::Problem,
};
use cli::{GlobalOptions, context::CommandContext, output::Output};
use futures::future::join_all;
use tokio::time::timeout;
use world::World;

use super::{
    NAME_WITHIN,
    findings::{CheckResult, CheckVerdict, line},
};

const ANSWER_WITHIN: Duration = Duration::from_secs(5);
const WHY: &str = "clients without a direct connection communicate through a relay, and both must reach the same one";

/// An address that a client may dial for a relay, and the key of what answered there.
type Answer = (String, Result<String, String>);

pub async fn check(global: &GlobalOptions, world: &World) -> Vec<CheckResult> {
    let relays = match list(global).await {
        Ok(list) => list.relays,
        Err(problem) => {
            let what = format!("the member does not list its relays ({problem})");
            return vec![line("relay", CheckVerdict::Skipped, what, WHY, "upgrade the member to this version")];
        }
    };
    let answers = join_all(relays.iter().map(|relay| dial(relay, world))).await;
    let (own, external): (Vec<_>, Vec<_>) = relays.iter().zip(&answers).partition(|(relay, _)| relay.member.is_some());
    let own = own.into_iter().map(|(relay, answers)| judge_member(relay, answers, &relays));
    own.chain(judge_external(&external)).collect()
}

async fn list(global: &GlobalOptions) -> Result<RelayList, Problem> {
    CommandContext::open(global, Output::default())?.client.get("/api/v1/cluster/relays").await
}

/// A family without an address in the map is looked up in DNS.
async fn dial(relay: &RelayNode, world: &World) -> Vec<Answer> {
    let mut addresses: Vec<IpAddr> = [&relay.ipv4, &relay.ipv6].iter().filter_map(|text| text.parse().ok()).collect();
    if !relay.host_name.is_empty() && (relay.ipv4.is_empty() || relay.ipv6.is_empty()) {
        let records = timeout(NAME_WITHIN, world.net.resolve(&relay.host_name)).await.ok().and_then(Result::ok);
        let is_open = |ip: &IpAddr| if ip.is_ipv4() { relay.ipv4.is_empty() } else { relay.ipv6.is_empty() };
        addresses.extend(records.unwrap_or_default().into_iter().filter(is_open));
    }
    if addresses.is_empty() {
        return vec![(relay.host_name.clone(), Err("the name cannot be resolved".into()))];
    }
    let asked = addresses.into_iter().map(|ip| async move {
        let address = SocketAddr::new(ip, relay.port).to_string();
        let key = timeout(ANSWER_WITHIN, key_at(&address, &relay.host_name, world)).await;
        (address, key.unwrap_or_else(|_| Err(format!("no response within {} s", ANSWER_WITHIN.as_secs()))))
    });
    join_all(asked).await
}

async fn key_at(address: &str, host: &str, world: &World) -> Result<String, String> {
    let stream = world.net.connect(address).await.map_err(|error| error.to_string())?;
    // Nothing secret is sent, and this machine need not trust the CA that clients trust.
    let stream = api::client::unverified_tls(host, stream).await.map_err(|error| error.to_string())?;
    let key = derp::client::DerpClient::ask_key(Box::new(stream), host).await;
    key.map(|key| key.to_string()).map_err(|error| error.to_string())
}

fn judge_member(relay: &RelayNode, answers: &[Answer], all: &[RelayNode]) -> CheckResult {
    let name = relay.member.as_deref().unwrap_or_default();
    let region = format!("region {} ({name})", relay.region);
    let owner = |key: &String| all.iter().find(|relay| relay.key == *key).and_then(|relay| relay.member.as_deref());
    for (address, answer) in answers {
        let Ok(key) = answer else { continue };
        if *key != relay.key && (!relay.key.is_empty() || owner(key).is_some()) {
            let what = format!("{region}: {address} is {}", owner(key).unwrap_or("not the relay of any member"));
            let next = format!("give {name} its own address: set derp.server.ipv4 on that member, and restart it");
            return line("relay", CheckVerdict::Fail, what, WHY, next);
        }
    }
    if let Some((address, Err(error))) = answers.iter().find(|(_, answer)| answer.is_err()) {
        // Some NAT gateways do not let a machine reach its own public address, and this one may have no IPv6.
        let is_doubtful = relay.me || answers.iter().any(|(_, answer)| answer.is_ok());
        let verdict = if is_doubtful { CheckVerdict::Warn } else { CheckVerdict::Fail };
        let next = format!(
            "check that {name} is running and that the port is open; run this check on another member to compare"
        );
        return line("relay", verdict, format!("{region}: {address} cannot be reached: {error}"), WHY, next);
    }
    let addresses = answers.iter().map(|(address, _)| address.as_str()).collect::<Vec<_>>().join(", ");
    match relay.key.is_empty() {
        false => line("relay", CheckVerdict::Ok, format!("{region}: {addresses} is {name}"), WHY, ""),
        true => {
            let what = format!("{region}: a relay responds at {addresses}, but {name} has not reported its key");
            line("relay", CheckVerdict::Warn, what, WHY, format!("check that {name} runs this version"))
        }
    }
}

/// One line for all: a public map has dozens.
fn judge_external(relays: &[(&RelayNode, &Vec<Answer>)]) -> Option<CheckResult> {
    let silent = relays.iter().filter(|(_, answers)| answers.iter().all(|(_, answer)| answer.is_err()));
    let silent = silent.map(|(relay, answers)| match &answers[..] {
        [(address, _), ..] if relay.host_name.is_empty() => address.as_str(),
        _ => relay.host_name.as_str(),
    });
    let silent: Vec<&str> = silent.collect();
    let what = format!("{} of {} external relays respond", relays.len() - silent.len(), relays.len());
    (!relays.is_empty()).then(|| match silent.is_empty() {
        true => line("relay", CheckVerdict::Ok, what, WHY, ""),
        false => {
            let next = format!(
                "fix these relays, or remove them from derp.urls, derp.paths or hsraft cluster relays: {}",
                silent.join(", ")
            );
            line("relay", CheckVerdict::Warn, what, WHY, next)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[expect(clippy::disallowed_methods, reason = "the check runs outside a member, on real sockets")]
    async fn a_relay_without_a_name_is_dialled_at_its_address() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let relay =
            RelayNode { ipv4: "127.0.0.1".into(), port: listener.local_addr().unwrap().port(), ..RelayNode::default() };
        let world = world::real::world();
        let first_byte = async { tokio::io::AsyncReadExt::read_u8(&mut listener.accept().await.unwrap().0).await };
        let (answers, first_byte) = tokio::join!(dial(&relay, &world), first_byte);
        assert_eq!(first_byte.unwrap(), 0x16, "a TLS handshake begins");
        assert!(judge_external(&[(&relay, &answers)]).unwrap().next.contains("127.0.0.1"));
    }

    #[test]
    fn relay_must_answer_with_its_members_key_at_every_address() {
        let relay = |name: &str, key: &str, me| RelayNode {
            region: 901,
            member: Some(name.into()),
            key: key.into(),
            me,
            ..RelayNode::default()
        };
        let all = [relay("hs1", "one", true), relay("hs2", "two", false), relay("hs3", "", false)];
        let answer = |key: Result<&str, &str>| ("192.0.2.1:443".to_owned(), key.map(Into::into).map_err(Into::into));
        for (nth, keys, verdict, text) in [
            (1, vec![Ok("two")], CheckVerdict::Ok, "is hs2"),
            (1, vec![Ok("two"), Ok("one")], CheckVerdict::Fail, "is hs1"),
            (1, vec![Ok("other")], CheckVerdict::Fail, "not the relay of any member"),
            (1, vec![Err("refused")], CheckVerdict::Fail, "refused"),
            (0, vec![Err("refused")], CheckVerdict::Warn, "refused"),
            (2, vec![Ok("other")], CheckVerdict::Warn, "has not reported its key"),
            (2, vec![Ok("one")], CheckVerdict::Fail, "is hs1"),
        ] {
            let result = judge_member(&all[nth], &keys.into_iter().map(answer).collect::<Vec<_>>(), &all);
            assert!(result.verdict == verdict && result.what.contains(text), "{result:?}");
        }
    }
}
