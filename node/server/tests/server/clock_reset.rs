//! What a client receives when the only member's clock was ahead, and cluster time is reset.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use state_machine::{Command, Timestamp};
use world::{Clock, World};

use crate::common::{Machine, Member, within};

const DAY_MS: u64 = 86_400_000;

struct Ahead(Arc<dyn Clock>, AtomicU64);

impl Clock for Ahead {
    fn now_ms(&self) -> u64 {
        self.0.now_ms() + self.1.load(Ordering::SeqCst)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_gets_the_right_time_and_then_a_whole_map() {
    let real = world::real::world();
    let clock = Arc::new(Ahead(real.clock.clone(), AtomicU64::new(0)));
    let member = Member::start_in(World { clock: clock.clone(), ..real }, |_| {}).await;
    let laptop = Machine::new(1, "laptop");
    let mut connection = laptop.dial(&member).await;
    laptop.enter(&mut connection, &member.auth_key().await).await;
    let node = member.server.cluster().latest().node_by_key(&laptop.node_key).unwrap().id;
    let expiry = Timestamp(clock.now_ms() + DAY_MS);
    member.done(Command::SetNodeExpiry { node, expiry: Some(expiry) }).await;
    let mut stream = connection.stream(&laptop, "zstd").await;
    stream.next().await.unwrap();

    clock.1.store(2 * DAY_MS, Ordering::SeqCst);
    member.done(Command::SetNodeExpiry { node, expiry: Some(Timestamp(expiry.0 + 1)) }).await;
    stream.until(|frame| frame["Node"]["Expired"] == true).await;

    clock.1.store(0, Ordering::SeqCst);
    member.done(Command::ResetClock).await;
    let last = stream.until(|frame| frame["Node"].is_object() && frame["Node"]["Expired"] != true).await;
    assert!(Timestamp::parse(last["ControlTime"].as_str().unwrap()).unwrap() < expiry);
    assert_eq!(within(stream.next()).await, None);
    drop((stream, connection));
    within(member.server.drain()).await;
}
