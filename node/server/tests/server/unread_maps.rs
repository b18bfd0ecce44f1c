//! Clients that ask for a large map and do not read it.

use std::time::Duration;

use node::options::ServerLimits;
use serde_json::json;
use state_machine::{Command, NodeId};

use crate::common::{Connection, Machine, Member, within};

const FULL_MAPS: &str = "headscale_mapresponse_sent_total{status=\"success\",type=\"full\"}";
const WAITING: &str = "hsraft_first_maps_waiting";

/// A member that holds one unread map, and four clients whose maps do not fit the buffers of HTTP/2.
async fn four_clients_with(change: impl FnOnce(&mut ServerLimits)) -> (Member, Vec<(Machine, Connection)>) {
    let member = Member::start_with(|options| {
        options.limits.unread_maps_max = 1;
        options.limits.stalled_client = Duration::from_secs(3600);
        change(&mut options.limits);
        options.settings.search_domains =
            (0..4000).map(|number| format!("d{number:060}.d{number:060}.example")).collect();
    })
    .await;
    let key = member.auth_key().await;
    let mut clients = Vec::new();
    for (number, name) in (1..).zip(["one", "two", "three", "four"]) {
        let machine = Machine::new(number, name);
        let mut connection = machine.dial(&member).await;
        machine.enter(&mut connection, &key).await;
        clients.push((machine, connection));
    }
    (member, clients)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_map_waits_until_the_last_is_read_or_given_up() {
    let (member, mut clients) = four_clients_with(|_| {}).await;
    let mut open = async |index: usize| {
        let (machine, connection) = &mut clients[index];
        connection.stream(machine, "").await
    };
    let mut one = open(0).await;
    member.metric_reaches(FULL_MAPS, 1.0).await;
    let (two, three) = (open(1).await, open(2).await);
    member.metric_reaches(WAITING, 2.0).await;

    drop(three);
    member.metric_reaches("headscale_mapresponse_ended_total{reason=\"hung_up\"}", 1.0).await;
    assert_eq!((member.metric(FULL_MAPS), member.metric(WAITING)), (1.0, 1.0));
    assert_eq!(one.next().await.unwrap()["Node"]["ID"], json!(1));
    member.metric_reaches(FULL_MAPS, 2.0).await;

    let mut four = open(3).await;
    member.metric_reaches(WAITING, 1.0).await;
    drop(two);
    assert_eq!(four.next().await.unwrap()["Node"]["ID"], json!(4));
    assert_eq!((member.metric(FULL_MAPS), member.metric(WAITING)), (3.0, 0.0));
    drop((one, four, clients));
    within(member.server.drain()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_that_never_reads_does_not_block_others() {
    let (member, mut clients) = four_clients_with(|limits| limits.stalled_client = Duration::from_millis(300)).await;
    let [(one, at_one), (two, at_two), ..] = &mut clients[..] else { unreachable!() };
    let unread = at_one.stream(one, "").await;
    member.metric_reaches(FULL_MAPS, 1.0).await;
    assert_eq!(at_two.stream(two, "").await.next().await.unwrap()["Node"]["ID"], json!(2));
    drop((unread, clients));
    within(member.server.drain()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_clients_get_keep_alives_and_count_as_online_and_routers_go_first() {
    let (member, mut clients) = four_clients_with(|limits| limits.keep_alive = Duration::from_millis(50)).await;
    let [(one, at_one), (two, at_two), (router, at_router), ..] = &mut clients[..] else { unreachable!() };
    let hostinfo = json!({"Hostname": "three", "RoutableIPs": ["10.0.0.0/24"]});
    at_router.update(router, &[("Hostinfo", hostinfo.clone())]).await;
    member.done(Command::ApproveRoutes { node: NodeId(3), routes: ["10.0.0.0/24".parse().unwrap()].into() }).await;
    let unread = at_one.stream(one, "").await;
    member.metric_reaches(FULL_MAPS, 1.0).await;

    let mut waiting = at_two.stream(two, "zstd").await;
    assert_eq!(waiting.next().await.unwrap(), json!({"KeepAlive": true}));
    within(member.server.cluster().watch().wait_for(|state| state.is_online(NodeId(2)))).await.unwrap();
    let mut request = router.map_request();
    (request["Stream"], request["Hostinfo"]) = (json!(true), hostinfo);
    let (_, mut routers_map) = at_router.send("/machine/map", request.to_string().into()).await;
    member.metric_reaches(WAITING, 2.0).await;
    assert!(!member.server.cluster().latest().is_online(NodeId(3)), "a router gets no traffic before its map");

    drop(unread);
    within(routers_map.data()).await.unwrap().unwrap();
    assert_eq!((member.metric(FULL_MAPS), member.metric(WAITING)), (2.0, 1.0));
    drop(routers_map);
    assert_eq!(waiting.until(|frame| frame.get("KeepAlive").is_none()).await["Node"]["ID"], json!(2));
    drop((waiting, clients));
    within(member.server.drain()).await;
}
