//! Programs of two levels in one cluster.

use std::{path::Path, time::Duration};

use raft::{
    Cluster,
    backup::{inspect_folder, read_full, sealing_key_of},
};
use state_machine::{Command, FEATURE_LEVEL, Refusal, SERVING_LEVEL, State};

use super::common::*;

/// The levels of the release before the previous one, of the previous one, of this program and of its successor.
const OLDER: u32 = SERVING_LEVEL - 1;
const OLD: u32 = SERVING_LEVEL;
const NEW: u32 = FEATURE_LEVEL;
const NEXT: u32 = FEATURE_LEVEL + 1;

async fn finish(member: &Cluster, level: u32) -> Result<(), Refusal> {
    let command = Command::RaiseFeatureLevel { level, at_once: true };
    member.propose("test", command).await.unwrap().answer.map(|_| ())
}

/// Asks until the answer fits: what programs can do is told once a second.
async fn until_delivered(member: &Cluster, level: u32, fits: impl Fn(&Result<(), Refusal>) -> bool) {
    soon("everybody's program is known", async {
        while !fits(&finish(member, level).await) {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    })
    .await;
}

/// The same folder under another program.
async fn under(place: &mut Place, member: Cluster, level: u32) -> Cluster {
    member.shutdown().await;
    drop(member);
    place.feature_level = level;
    place.again().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_rolls_forth_and_back_until_it_is_finalized() {
    let mut places = ["hs1", "hs2", "hs3"].map(Place::settled);
    places.iter_mut().for_each(|place| place.feature_level = OLD);
    let [one, two, three] = three(&places).await;
    assert_eq!(one.latest().feature_level(), OLD, "a founder's program decides");
    write(&one, "before").await;

    let three = under(&mut places[2], three, NEW).await;
    led_by(&one, &three).await;
    write(&one, "the-new-one-leads").await;
    led_by(&three, &one).await;
    write(&three, "the-old-one-leads").await;
    assert!(finish(&three, NEW).await.is_err(), "hs1 could not follow");

    // Forth, and back again, because nobody finished.
    let two = under(&mut places[1], two, NEW).await;
    write(&two, "forth").await;
    let two = under(&mut places[1], two, OLD).await;
    write(&two, "back").await;
    same(&two, &three).await;

    let two = under(&mut places[1], two, NEW).await;
    let one = under(&mut places[0], one, NEW).await;
    let patient = Command::RaiseFeatureLevel { level: NEW, at_once: false };
    soon("all programs are known", async {
        loop {
            match two.propose("test", patient.clone()).await.unwrap().answer {
                Err(Refusal::UpgradeNotYet { why }) if why.contains("300 s are required") => return,
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
                Ok(outcome) => panic!("five minutes have not passed: {outcome:?}"),
            }
        }
    })
    .await;
    until_delivered(&two, NEW, Result::is_ok).await;
    for member in [&one, &two, &three] {
        let mut latest = member.watch();
        soon("the level rises", latest.wait_for(|state| state.feature_level() == NEW)).await.unwrap();
        assert!(member.latest().members().values().all(|member| member.feature_level == NEW));
    }
    same(&one, &three).await;

    // No way back now, and no way in for the old program.
    two.shutdown().await;
    drop(two);
    places[1].feature_level = OLD;
    let error = places[1].again_if_let().await.unwrap_err();
    assert_eq!((error.exit_code(), error.code().number), (13, 3013), "{error}");
    let late = Place { feature_level: OLD, ..Place::new("hs4") };
    let error = late.try_join(&one, &token(&one).await).await.err().unwrap();
    assert_eq!((error.exit_code(), error.code().number), (13, 1202), "{error}");
    places[1].feature_level = NEW;
    let two = places[1].again().await;
    write(&two, "at-last").await;
    for member in [one, two, three] {
        member.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn feature_level_needs_all_members() {
    let mut places = places();
    places[2].feature_level = NEXT;
    let [one, two, three] = three(&places).await;
    assert_eq!(one.latest().feature_level(), FEATURE_LEVEL);
    let too_old = |answer: &Result<(), Refusal>| {
        matches!(answer, Err(Refusal::ProgramTooOld { has: FEATURE_LEVEL, needs: NEXT }))
    };
    led_by(&one, &three).await;
    write(&one, "the-next-program-leads").await;
    until_delivered(&one, NEXT, too_old).await;
    led_by(&three, &one).await;
    write(&three, "and-this-one").await;
    until_delivered(&three, NEXT, too_old).await;
    same(&one, &three).await;
    assert_eq!(three.latest().feature_level(), FEATURE_LEVEL);
    for member in [one, two, three] {
        member.shutdown().await;
    }
}

/// Three members of the release before the previous one, with the user `before`.
async fn older_cluster() -> ([Place; 3], [Cluster; 3]) {
    let places = ["hs1", "hs2", "hs3"].map(|name| Place { feature_level: OLDER, ..Place::settled(name) });
    let members = three(&places).await;
    write(&members[0], "before").await;
    same(&members[0], &members[1]).await;
    same(&members[0], &members[2]).await;
    (places, members)
}

async fn until_raised(member: &Cluster) {
    let mut latest = member.watch();
    soon("the level rises", latest.wait_for(|state| state.feature_level() > OLDER)).await.unwrap();
    assert_eq!(member.latest().feature_level(), SERVING_LEVEL, "the operator finalizes the rest");
}

async fn until_waiting_for(member: &Cluster, text: &str) {
    let mut obstacle = member.raise_obstacle();
    soon(text, obstacle.wait_for(|obstacle| obstacle.contains(text))).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_finds_an_older_cluster_serving_exits_unchanged() {
    let (mut places, [one, two, three]) = older_cluster().await;
    let id = three.me();
    three.shutdown().await;
    drop(three);
    let place = &mut places[2];
    let stored =
        async |place: &Place| inspect_folder(&place.data_dir(), None, &place.world).await.unwrap().state.hash();
    let before = stored(place).await;
    write(&one, "meanwhile").await;

    place.feature_level = NEW;
    let error = place.again_if_let().await.unwrap_err();
    assert_eq!((error.exit_code(), error.code().number), (13, 1204), "{error}");
    assert!(error.to_string().contains(&state_machine::steps_without_rolling_upgrade()), "{error}");
    assert_eq!(stored(place).await, before);
    assert_eq!(one.latest().member(id).unwrap().feature_level, OLDER);

    place.feature_level = OLDER;
    let three = place.again().await;
    write(&three, "back").await;
    for member in [one, two, three] {
        member.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_data_is_saved_and_raised_once_the_last_member_has_the_new_program() {
    let (mut places, [one, two, three]) = older_cluster().await;
    one.shutdown().await;
    drop(one);
    let two = under(&mut places[1], two, NEW).await;
    places[0].feature_level = NEW;
    let one = places[0].again().await;
    until_waiting_for(&one, "an earlier version still runs on hs3").await;

    let three = under(&mut places[2], three, NEW).await;
    for (place, member) in places.iter().zip([&one, &two, &three]) {
        until_raised(member).await;
        let file = place.world.disk.read(&place.data_dir().join("pre-upgrade.hsfull")).unwrap().unwrap();
        let saved = read_full(&file.into()).unwrap().state;
        assert_eq!((saved.feature_level(), saved.user_by_name("before").is_some()), (OLDER, true));
    }
    write(&three, "after").await;
    same(&three, &one).await;
    for member in [one, two, three] {
        member.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_written_to_older_data_until_a_dead_member_is_removed() {
    let (mut places, members) = older_cluster().await;
    let dead = members[2].me();
    for (place, member) in places.iter_mut().zip(members) {
        member.shutdown().await;
        place.feature_level = NEW;
    }
    let (one, two) = tokio::join!(places[0].again(), places[1].again());
    for member in [&one, &two] {
        until_waiting_for(member, "no response from hs3; start each with this version; remove one").await;
        let refused = member.propose("test", create_user("early")).await.unwrap().answer;
        assert_eq!(refused, Err(Refusal::LevelTooLow { needs: SERVING_LEVEL, at: OLDER }));
    }

    soon("the removal", async {
        while one.remove_member(dead, false, "test").await.is_err() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    })
    .await;
    until_raised(&one).await;
    until_raised(&two).await;
    write(&two, "early").await;
    for member in [one, two] {
        member.shutdown().await;
    }
}

#[tokio::test]
async fn folder_and_backup_of_4bdd5f8_are_read() {
    read_release("4bdd5f8", 5).await;
}

#[tokio::test]
async fn folder_and_backup_of_1043d04_are_read() {
    let state = read_release("1043d04", 7).await;
    assert!(state.service("svc:wiki").is_some());
}

#[tokio::test]
async fn folder_and_backup_of_0_3_0_are_read() {
    let state = read_release("0.3.0", 8).await;
    assert_eq!((state.service("svc:wiki").is_some(), state.nodes().len()), (true, 1));
}

/// What a member of a release stored opens with all checks of a start, and its backup with the hash it wrote.
async fn read_release(commit: &str, level: u32) -> State {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/old").join(commit);
    let place = Place::new("hs1");
    super::copy_folder(&released.join("data"), &place.data_dir(), &place.world);
    let member = inspect_folder(&place.data_dir(), None, &place.world).await.unwrap();
    let file = place.world.disk.read(&released.join("full.hsraft")).unwrap().unwrap();
    let full = read_full(&file.into()).unwrap();
    let users = |state: &State| -> Vec<String> { state.users().values().map(|user| user.name.clone()).collect() };
    assert!(!users(&full.state).is_empty());
    assert_eq!((users(&member.state), member.state.feature_level()), (users(&full.state), level));
    let key = sealing_key_of(&place.data_dir().join("sealing.key"), &place.world).unwrap();
    assert_eq!((key.opens(&member.state), key.opens(&full.state)), (Some(true), Some(true)));
    member.state
}
