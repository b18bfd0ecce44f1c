//! A member with all the clients sends some to one that has none.

use std::time::Duration;

use futures::{FutureExt, future::select_all};
use state_machine::{Command, NodeId, Settings};

use super::joined;
use crate::common::{Machine, Member, within};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_whose_dial_plan_begins_with_the_empty_member_are_moved_there() {
    let configure = |options: &mut node::Options| {
        options.client_addresses = vec![[192, 0, 2, if options.name == "hs1" { 1 } else { 2 }].into()];
        options.settings.server_url = "http://127.0.0.1:8080".into();
        (options.limits.rebalance_every, options.limits.imbalance_min) = (Duration::from_millis(50), 8);
    };
    let first = Member::start_with(configure).await;
    let (key, mut clients) = (first.auth_key().await, Vec::new());
    for number in 1..=8 {
        let machine = Machine::new(number, "client");
        machine.enter(&mut machine.dial(&first).await, &key).await;
        // Node 7 cannot be moved.
        let mut connection = if number == 7 { machine.dial(&first).await } else { machine.dial_as_go(&first).await };
        let mut stream = connection.stream(&machine, "zstd").await;
        stream.next().await.unwrap();
        clients.push(
            async move {
                while stream.next().await.is_some() {}
                drop(connection);
                number
            }
            .boxed(),
        );
    }
    let cluster = first.server.cluster();
    let settings = Settings { dial_plan: true, ..(**cluster.latest().settings()).clone() };
    first.done(Command::ApplySettings { settings }).await;
    let second = joined(&first, "hs2", configure).await;

    let mut moved = Vec::new();
    for _ in 0..3 {
        let (number, _, rest) = within(select_all(clients)).await;
        assert_eq!(
            netmap::DialPlans::of(&cluster.latest())
                .first_member(cluster.latest().node(NodeId(number.into())).unwrap()),
            Some(second.server.cluster().me())
        );
        moved.push(number);
        clients = rest;
    }
    moved.sort_unstable();
    assert_eq!((moved, first.metric("hsraft_clients_rebalanced_total")), (vec![1, 3, 5], 3.0));
}
