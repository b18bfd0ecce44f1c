//! Waits until all name servers of a zone have a TXT record: a client tells the certificate authority at once, and that
//! asks any of them.

use std::{net::SocketAddr, time::Duration};

use futures::future::{join_all, select_ok};
use hickory_proto::{
    op::{Message, MessageType, OpCode, Query, ResponseCode},
    rr::{Name, RData, Record, RecordType},
};
use tokio::time::{sleep, timeout};
use world::World;

use super::{catch_panic, update::exchange};
use crate::options::DnsUpdate;

/// With the update before it, less than the 25 s after which a node is refused (`control/set_dns.rs`).
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(20);
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
const ASK_EVERY: Duration = Duration::from_millis(500);
/// As many as the root zone has.
const SERVERS_MAX: usize = 13;

struct NameServer {
    name: String,
    /// `host:port`; one that answers is enough, since this machine may lack an address family.
    addresses: Vec<String>,
}

/// The error names the servers that were not seen to have the record in time.
pub async fn wait(primary: &DnsUpdate, name: &str, value: &str, world: &World) -> Result<(), String> {
    let answer = query(&primary.server, &primary.zone, RecordType::NS, world).await;
    let answer = answer.map_err(|why| format!("cannot query {} for the zone's name servers: {why}", primary.server))?;
    let servers = name_servers(&answer);
    let waits = servers.iter().map(|server| wait_for(server, name, value, PROPAGATION_TIMEOUT, world));
    let late: Vec<String> = join_all(waits).await.into_iter().filter_map(Result::err).collect();
    if late.is_empty() { Ok(()) } else { Err(late.join("; ")) }
}

fn name_servers(answer: &Message) -> Vec<NameServer> {
    let server = |record: &Record| {
        let RData::NS(host) = &record.data else { return None };
        let glue = answer.additionals.iter().filter(|glue| glue.name == host.0).filter_map(|glue| glue.data.ip_addr());
        let mut addresses: Vec<String> = glue.map(|ip| SocketAddr::new(ip, 53).to_string()).collect();
        let name = host.0.to_ascii().trim_end_matches('.').to_owned();
        if addresses.is_empty() {
            addresses.push(format!("{name}:53"));
        }
        Some(NameServer { name, addresses })
    };
    answer.answers.iter().filter_map(server).take(SERVERS_MAX).collect()
}

async fn wait_for(server: &NameServer, name: &str, value: &str, within: Duration, world: &World) -> Result<(), String> {
    let is_it = |record: &Record| matches!(&record.data, RData::TXT(text) if text.to_string() == value);
    let mut why = "no response".to_owned();
    let poll = async {
        loop {
            let queries: Vec<_> =
                server.addresses.iter().map(|at| Box::pin(query(at, name, RecordType::TXT, world))).collect();
            why = match select_ok(queries).await {
                Ok((answer, _)) if answer.answers.iter().any(is_it) => return,
                Ok(_) => "it does not have the record; check that the primary server notifies it".to_owned(),
                Err(why) => why,
            };
            sleep(ASK_EVERY).await;
        }
    };
    let seen = timeout(within, poll).await;
    seen.map_err(|_| format!("{} after {} s: {why}", server.name, within.as_secs()))
}

async fn query(server: &str, name: &str, kind: RecordType, world: &World) -> Result<Message, String> {
    let mut message = Message::new(u16::from_be_bytes(world.entropy.bytes()), MessageType::Query, OpCode::Query);
    message.add_query(Query::query(Name::from_ascii(format!("{name}.")).map_err(|error| error.to_string())?, kind));
    let asked = message.to_vec().map_err(|error| error.to_string())?;
    let answer = timeout(QUERY_TIMEOUT, exchange(server, &asked, world)).await.map_err(|_| "no response over TCP")?;
    let answer = answer.map_err(|error| error.to_string())?;
    let answer = catch_panic(|| Message::from_vec(&answer).ok()).flatten().filter(|answer| answer.id == message.id);
    let answer = answer.ok_or("malformed response")?;
    match answer.response_code {
        ResponseCode::NoError | ResponseCode::NXDomain => Ok(answer),
        code => Err(code.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use hickory_proto::rr::rdata::{A, NS, TXT};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    fn name(text: &str) -> Name {
        Name::from_ascii(text).unwrap()
    }

    #[test]
    fn name_servers_are_found_by_glue_or_by_name() {
        let mut answer = Message::response(1, OpCode::Query);
        for host in ["ns1.a.test.", "ns.b.test."] {
            answer.add_answer(Record::from_rdata(name("a.test."), 5, RData::NS(NS(name(host)))));
        }
        answer.add_additional(Record::from_rdata(name("NS1.a.test."), 5, RData::A(A::new(192, 0, 2, 1))));
        let found: Vec<_> = name_servers(&answer).into_iter().flat_map(|server| server.addresses).collect();
        assert_eq!(found, ["192.0.2.1:53", "ns.b.test:53"]);
    }

    #[tokio::test]
    async fn a_secondary_is_asked_until_it_has_this_value() {
        let world = world::real::world();
        let mut listener = world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let server = NameServer { name: "ns2".into(), addresses: vec![listener.local_addr().unwrap().to_string()] };
        let mut values = vec!["new", "old"];
        let secondary = async {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut asked = vec![0; stream.read_u16().await.unwrap().into()];
                stream.read_exact(&mut asked).await.unwrap();
                let mut answer = Message::response(Message::from_vec(&asked).unwrap().id, OpCode::Query);
                let text = TXT::try_from(values.pop().unwrap().to_owned()).unwrap();
                answer.add_answer(Record::from_rdata(name("a.test."), 5, RData::TXT(text)));
                let answer = answer.to_vec().unwrap();
                stream.write_u16(answer.len() as u16).await.unwrap();
                stream.write_all(&answer).await.unwrap();
            }
        };
        tokio::select! {
            seen = wait_for(&server, "a.test", "new", PROPAGATION_TIMEOUT, &world) => seen.unwrap(),
            () = secondary => {}
        }
        assert!(values.is_empty());
        let silent = wait_for(&server, "a.test", "new", Duration::ZERO, &world).await;
        assert_eq!(silent.unwrap_err(), "ns2 after 0 s: no response");
    }
}
