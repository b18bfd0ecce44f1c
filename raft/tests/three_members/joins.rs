//! Members on their way in, and on their way out.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use raft::{JoinTokenRequest, StartError};
use state_machine::{Command, MemberRole, MemberState};
use tokio::time::Instant;
use world::{Disk, SyncMode, World};

use super::common::{clocks::off_by, *};

/// A disk of a machine that dies at its n-th change.
struct Mortal {
    disk: Arc<dyn Disk>,
    left: AtomicUsize,
}

impl Mortal {
    fn live(&self) -> io::Result<()> {
        let lives = self.left.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1));
        lives.map(|_| ()).map_err(|_| io::Error::other("the machine died"))
    }
}

impl Disk for Mortal {
    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        self.disk.read(path)
    }
    fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        self.live()?;
        self.disk.write(path, bytes)
    }
    fn note(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        self.disk.note(path, bytes)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk.remove(path)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }
    fn list(&self, folder: &Path) -> io::Result<Vec<String>> {
        self.disk.list(folder)
    }
    fn create_dir_all(&self, folder: &Path) -> io::Result<()> {
        self.disk.create_dir_all(folder)
    }
    fn lock(&self, folder: &Path) -> io::Result<Box<dyn Send + Sync>> {
        self.disk.lock(folder)
    }
    fn free_bytes(&self, folder: &Path) -> io::Result<Option<u64>> {
        self.disk.free_bytes(folder)
    }
    fn database_env(&self) -> Option<rocksdb::Env> {
        self.disk.database_env()
    }
    fn database_path(&self, path: &Path) -> PathBuf {
        self.disk.database_path(path)
    }
    fn syncing(&self) -> SyncMode {
        self.disk.syncing()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_joins_both_become_voters() {
    let places = places();
    let one = places[0].found().await;
    let request = JoinTokenRequest { ttl: Duration::from_secs(60), uses: 2, ..JoinTokenRequest::default() };
    let join_token = one.create_token(request, "test").await.unwrap();
    let begun = Instant::now();
    let mut statuses = one.watch_status();
    let sizes = tokio::spawn(async move {
        let mut sizes = vec![statuses.borrow().voters.len()];
        while sizes.last() != Some(&3) && statuses.changed().await.is_ok() {
            let now = statuses.borrow_and_update().voters.len();
            if sizes.last() != Some(&now) {
                sizes.push(now);
            }
        }
        sizes
    });
    let (two, three) = tokio::join!(places[1].try_join(&one, &join_token), places[2].try_join(&one, &join_token));
    let (two, three) = (two.unwrap(), three.unwrap());
    voters(&one, 3).await;
    println!("two joiners voted after {:?}", begun.elapsed());
    let sizes = sizes.await.unwrap();
    assert!(sizes == [1, 2, 3] || sizes == [1, 3], "{sizes:?}");
    let error = Place::new("hs4").try_join(&one, &join_token).await.err().unwrap();
    assert_eq!((error.exit_code(), error.code().number), (10, 1103), "a third finds the token used up: {error}");
    write(&two, "alice").await;
    same(&two, &three).await;
    for member in [one, two, three] {
        member.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_join_continues_as_the_same_member() {
    let home = Place::new("hs1");
    let one = home.found().await;
    let mut deaths = 0;
    for lives in 0.. {
        let place = Place::new(&format!("dies-{lives}"));
        let join_token = token(&one).await;
        let disk = Arc::new(Mortal { disk: place.world.disk.clone(), left: AtomicUsize::new(lives) });
        let dying = Place { world: World { disk, ..place.world.clone() }, ..place };
        let admitted = |name: &str| {
            let state = one.latest();
            let members = state.members().values().filter(|member| member.name == name);
            members.filter(|member| member.state == MemberState::Active).map(|member| member.id).collect::<Vec<_>>()
        };
        let outlived = match dying.try_join(&one, &join_token).await {
            Ok(member) => {
                member.shutdown().await;
                true
            }
            Err(_) => {
                assert_eq!(one.status().voters.len(), 1, "nobody is waited for before it can vote");
                false
            }
        };
        deaths += u32::from(!outlived);
        let before = admitted(&dying.name);
        // The machine is back; the same words again.
        let again = Place { world: world::real::world(), ..dying };
        let member = soon("the folder is free", async {
            loop {
                match again.try_join(&one, &join_token).await {
                    Err(StartError::Disk { .. }) => tokio::time::sleep(Duration::from_millis(20)).await,
                    other => return other,
                }
            }
        })
        .await
        .unwrap_or_else(|error| panic!("after {lives} changes of the disk: {error}"));
        assert!(before.is_empty() || before == [member.me()], "another member after {lives} changes of the disk");
        assert_eq!(admitted(&again.name), [member.me()]);
        let error = Place::new("thief").try_join(&one, &join_token).await.err().unwrap();
        assert_eq!(error.exit_code(), 10, "{error}");
        one.remove_member(member.me(), true, "test").await.unwrap();
        member.shutdown().await;
        status_where(&one, "alone again", |status| status.voters.len() == 1 && status.learners.is_empty()).await;
        if outlived {
            break;
        }
    }
    println!("a joiner died at {deaths} steps");
    assert!(deaths >= 4, "its key, the sealing key and twice its identity are written: {deaths}");
    one.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_conditions_are_enforced() {
    let places = places();
    let one = places[0].found().await;
    let request = |from: &str, name: &str, role| JoinTokenRequest {
        ttl: Duration::from_secs(60),
        name: name.into(),
        role,
        from: vec![from.parse().unwrap()],
        ..JoinTokenRequest::default()
    };
    let elsewhere = one.create_token(request("10.0.0.0/8", "", MemberRole::Voter), "test").await.unwrap();
    let error = places[1].try_join(&one, &elsewhere).await.err().unwrap();
    assert_eq!((error.exit_code(), error.code().number), (10, 1107), "{error}");
    let named = one.create_token(request("127.0.0.0/8", "hs3", MemberRole::Learner), "test").await.unwrap();
    let error = places[1].try_join(&one, &named).await.err().unwrap();
    assert_eq!((error.exit_code(), error.code().number), (2, 1003), "{error}");
    let three = places[2].try_join(&one, &named).await.unwrap();
    status_where(&one, "a learner", |status| status.learners == [three.me()]).await;
    three.shutdown().await;
    one.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn joiner_with_clock_skew_is_rejected() {
    let home = Place::new("hs1");
    let one = home.found().await;
    for (name, ms, fits) in [("a", 4_000, true), ("b", -4_000, true), ("c", 6_000, false), ("d", -6_000, false)] {
        let joiner = Place { world: off_by(ms).0, ..Place::new(name) };
        match joiner.try_join(&one, &token(&one).await).await {
            Ok(member) => {
                assert!(fits, "{ms} ms are too much");
                one.remove_member(member.me(), true, "test").await.unwrap();
                member.shutdown().await;
            }
            Err(error) => {
                assert!(!fits, "{ms} ms are fine: {error}");
                assert_eq!((error.exit_code(), error.code().number), (15, 3015), "{error}");
            }
        }
    }
    one.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_a_wrong_clock_stamps_the_time_of_the_majority() {
    let mut places = places();
    let (world, screw) = off_by(0);
    places[0].world = world;
    let [one, two, three] = three(&places).await;
    led_by(&one, &one).await;
    for (step_ms, name) in [(365 * 86_400_000, "ahead"), (-8 * 3_600_000, "behind")] {
        screw.0.store(step_ms, Ordering::Relaxed);
        let before = places[1].world.clock.now_ms();
        write(&one, name).await;
        let around = before - raft::CLOCK_SKEW_LIMIT_MS..places[1].world.clock.now_ms() + raft::CLOCK_SKEW_LIMIT_MS;
        assert!(around.contains(&one.latest().now().0) && around.contains(&one.now_ms()), "{name}");
        let is_noticed = |behind: i64| behind.abs_diff(-step_ms) < raft::CLOCK_SKEW_LIMIT_MS;
        status_where(&one, "the step is noticed", |_| one.clock_behind_ms().is_some_and(is_noticed)).await;
    }
    for member in [one, two, three] {
        member.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_voter_is_replaced_by_a_standby() {
    let after = Some(Duration::from_secs(3));
    let mut places = places();
    places.iter_mut().for_each(|place| place.auto_remove_after = after);
    let [one, two, three] = three(&places).await;
    led_by(&one, &one).await;
    let id = three.me();
    three.shutdown().await;
    drop(three);
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(one.latest().member(id).unwrap().state, MemberState::Active, "nobody could take its place");
    let place = Place { auto_remove_after: after, ..Place::new("hs4") };
    let four = place.join(&one).await;
    status_where(&one, "the standby votes", |status| {
        status.voters.len() == 3 && status.voters.contains(&four.me()) && !status.voters.contains(&id)
    })
    .await;
    assert_eq!(one.latest().member(id).unwrap().state, MemberState::Removed);
    for member in [one, two, four] {
        member.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fourth_member_is_a_standby() {
    let places = places();
    let [one, two, three] = three(&places).await;
    let place = Place::new("hs4");
    let four = place.join(&one).await;
    status_where(&one, "a standby", |status| status.learners == [four.me()]).await;
    let insist = Command::SetMemberRole { id: four.me(), role: MemberRole::Voter, insist: true };
    one.propose("test", insist).await.unwrap().answer.unwrap();
    voters(&one, 4).await;
    write(&four, "four-vote").await;
    for member in [one, two, three, four] {
        member.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_shrinks_to_one_member() {
    for leader_leaves in [false, true] {
        let places = places();
        let [one, two, third] = three(&places).await;
        one.remove_member(third.me(), false, "test").await.unwrap();
        voters(&one, 2).await;
        let (leaving, staying) = if leader_leaves { (&one, &two) } else { (&two, &one) };
        one.remove_member(leaving.me(), false, "test").await.unwrap();
        // A real member would have stopped by now, so it must have lost its vote before.
        let row = staying.confirm().await.unwrap().member(leaving.me()).unwrap().clone();
        assert_eq!((row.role, row.state), (MemberRole::Learner, MemberState::Removed));
        voters(staying, 1).await;
        write(staying, "ann").await;
    }
}
