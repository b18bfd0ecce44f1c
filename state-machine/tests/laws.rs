//! Properties of every log, tested with many random logs.
//!
//! * the same log gives the same bytes, on every member and after every restart
//! * a snapshot plus the rest of the log gives the same state as the whole log
//! * rows and changed rows describe a state completely
//! * the invariants hold after every command, and a refusal changes nothing

#[path = "common/access_facts.rs"]
mod access_facts;
#[path = "common/generator.rs"]
mod generator;
#[path = "common/story.rs"]
#[allow(dead_code, reason = "shared with scripts.rs")]
mod story;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use generator::Generator;
use state_machine::*;
use test_support::seeds;

const SEEDS: u64 = 24;
const COMMANDS: usize = 350;

fn replay(entries: &[(Revision, LogEntry)]) -> State {
    let mut state = State::default();
    for (revision, entry) in entries {
        _ = state.apply_entry(*revision, entry);
    }
    state
}

#[test]
fn invariants_hold_and_refusals_change_nothing() {
    let (mut done, mut refused) = (0, 0);
    for seed in seeds(SEEDS) {
        let (mut state, mut generator) = (State::default(), Generator::new(seed));
        for step in 0..COMMANDS {
            let before = state.clone();
            let (revision, entry) = generator.next(&state);
            let known = entry.request.is_some_and(|id| state.answer_to(id).is_some());
            let answer = state.apply_entry(revision, &entry);
            assert_eq!(state.revision(), revision);
            assert!(state.now() >= before.now() || entry.command == Command::ResetClock, "time went back");
            match &answer {
                _ if known => {
                    let changed = state.changed_rows(&before);
                    assert!(changed.iter().all(|(key, _)| key == &[1]), "seed {seed} step {step}: a retry changed");
                }
                Ok(_) => done += 1,
                Err(_) => {
                    story::assert_nothing_happened(&before, &state);
                    refused += 1;
                }
            }
            if matches!(entry.command, Command::Elapse) && answer.is_ok() && !known {
                let next = state.next_deadline();
                assert!(next.is_none_or(|(at, _)| at > state.now()), "seed {seed}: {next:?} is over");
            }
            let text = format!("{entry:?}");
            let checked = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| state.check()));
            assert!(checked.is_ok(), "seed {seed} step {step}: {text}");
        }
    }
    // A generator whose commands are always refused, or never, would prove nothing.
    assert!(done > refused && refused > done / 20, "{done} done, {refused} refused");
}

/// Commands that the generator does not produce, each with the reason.
const NOT_GENERATED: [(&str, &str); 1] = [("refound", "it is never in a log; placement.rs and a script apply it")];

/// The other properties say nothing about a command that is missing from the logs, or is always refused.
#[test]
fn every_command_is_generated_and_succeeds() {
    let (mut succeeded, mut served) = (BTreeSet::new(), 0);
    for seed in 0..SEEDS * 4 {
        let (mut state, mut generator) = (State::default(), Generator::new(seed));
        for _ in 0..COMMANDS {
            let (revision, entry) = generator.next(&state);
            if state.apply_entry(revision, &entry).is_ok() {
                succeeded.insert(entry.command.name());
            }
            served += usize::from(!state.placements().is_empty());
        }
    }
    let missing: Vec<&str> = Command::names().iter().copied().filter(|name| !succeeded.contains(*name)).collect();
    assert_eq!(missing, NOT_GENERATED.map(|(name, _)| name), "add it to common/generator.rs, or to NOT_GENERATED");
    assert!(served > 1_000, "a service had a serving host after only {served} commands");
}

/// The generator has every command, and so every way to lose access.
#[test]
fn a_restore_that_keeps_all_revocations_gives_nobody_more_access() {
    let mut kinds = BTreeSet::new();
    for seed in (0..SEEDS).chain(seeds(SEEDS * 4)) {
        let entries = generator::log(seed, COMMANDS);
        let (later, mut earlier) = (replay(&entries), State::default());
        for entries in entries.chunks(COMMANDS / 10) {
            entries.iter().for_each(|(revision, entry)| _ = earlier.apply_entry(*revision, entry));
            if earlier.now() > later.now() {
                continue;
            }
            let (mut restored, now) = (earlier.clone(), later.now());
            restored.avoid_reuse_from(&later);
            kinds.extend(restored.revocations_in(&later).iter().map(|revocation| revocation.kind));
            let KeptRevocations { mut state, commands, failed } = restored.keep_revocations(&later, |_| true, now);
            assert!(failed.is_empty(), "seed {seed} at {}: {failed:?}", earlier.revision());
            for command in commands {
                state.apply(ApplyContext { at: now, revision: later.revision() }, command).unwrap();
            }
            state.check();
            let more = &access_facts::access_facts(&state, &later) - &access_facts::access_facts(&later, &later);
            assert!(more.is_empty(), "seed {seed} at {}: {more:#?}", earlier.revision());
        }
    }
    assert_eq!(kinds.len(), 9, "only {kinds:?} were revoked");
}

#[test]
fn the_same_log_gives_the_same_bytes() {
    for seed in seeds(SEEDS) {
        let entries = generator::log(seed, COMMANDS);
        let (one, two) = (replay(&entries), replay(&entries));
        assert_eq!(one.to_snapshot(), two.to_snapshot(), "seed {seed}");
        assert_eq!(one.hash(), two.hash());
    }
    assert_ne!(replay(&generator::log(1, 50)).hash(), replay(&generator::log(2, 50)).hash());
}

#[test]
fn entries_and_answers_survive_their_encoding() {
    for seed in seeds(SEEDS) {
        let (mut state, mut generator) = (State::default(), Generator::new(seed));
        for _ in 0..COMMANDS {
            let (revision, entry) = generator.next(&state);
            assert_eq!(codec::decode_entry(&codec::encode_entry(&entry)).as_ref(), Ok(&entry));
            let answer = state.apply_entry(revision, &entry);
            assert_eq!(codec::decode_answer(&codec::encode_answer(&answer)), Ok(answer));
        }
    }
}

#[test]
fn a_snapshot_and_the_tail_are_the_whole_log() {
    for seed in seeds(SEEDS) {
        let entries = generator::log(seed, COMMANDS);
        let whole = replay(&entries);
        for cut in [0, 1, COMMANDS / 3, COMMANDS - 1, COMMANDS] {
            let mut state = State::from_snapshot(&replay(&entries[..cut]).to_snapshot()).unwrap();
            state.check();
            for (revision, entry) in &entries[cut..] {
                _ = state.apply_entry(*revision, entry);
            }
            assert_eq!(state.to_snapshot(), whole.to_snapshot(), "seed {seed} cut at {cut}");
        }
    }
}

#[test]
fn changed_rows_lead_from_one_state_to_the_next() {
    for seed in seeds(SEEDS) {
        let mut store: BTreeMap<Vec<u8>, Vec<u8>> = State::default().rows().collect();
        let (mut state, mut generator) = (State::default(), Generator::new(seed));
        let mut stored = state.clone();
        for step in 0..COMMANDS {
            let (revision, entry) = generator.next(&state);
            _ = state.apply_entry(revision, &entry);
            if step % (1 + seed as usize % 5) != 0 {
                continue;
            }
            for (key, value) in state.changed_rows(&stored) {
                match value {
                    Some(value) => _ = store.insert(key, value),
                    None => assert!(store.remove(&key).is_some(), "only rows that were there are removed"),
                }
            }
            stored = state.clone();
            assert!(store.iter().map(|(k, v)| (k.clone(), v.clone())).eq(state.rows()), "seed {seed} step {step}");
        }
        let loaded = State::from_rows(&store).unwrap();
        loaded.check();
        assert_eq!(loaded.hash(), stored.hash());
        assert!(loaded.changed_rows(&stored).is_empty());
    }
}

/// Everything that can be decoded can be applied: a command from an unknown proposer never causes a panic.
#[test]
fn damaged_commands_do_no_harm() {
    let mut decoded = 0;
    for seed in seeds(SEEDS) {
        let mut rng = generator::TestRng::new(seed + 1_000);
        let mut state = State::default();
        for (step, (revision, entry)) in generator::log(seed, COMMANDS).into_iter().enumerate() {
            let mut bytes = codec::encode_entry(&entry);
            // The founding entry stays intact, otherwise there would be no state to damage.
            if step > 0 && rng.below(2) == 0 {
                for _ in 0..1 + rng.below(2) {
                    let at = rng.below(bytes.len() as u64) as usize;
                    bytes[at] = rng.roll() as u8;
                }
            }
            let Ok(entry) = codec::decode_entry(&bytes) else { continue };
            decoded += 1;
            _ = state.apply_entry(revision, &entry);
            state.check();
            // Every value that a log can contain can be written to disk.
            assert_eq!(State::from_rows(state.rows()).unwrap().hash(), state.hash());
        }
    }
    assert!(decoded > SEEDS as usize * COMMANDS / 2, "{decoded} of the damaged commands could be decoded");
}

/// Members of different programs compare hashes, and may word a refusal differently. Only in a backup at level 5 do stored
/// answers count, because the release of that level checks them.
#[test]
fn members_agree_whatever_the_words_of_a_refusal() {
    for (level, counts) in [(5, true), (FEATURE_LEVEL, false)] {
        let mut state = State::default();
        let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: level, ..Member::default() };
        let found = Command::Found { cluster_id: "c".into(), member, settings: Settings::default(), secrets: vec![] };
        let refused = Command::DeleteUser { user: UserId(7) };
        let entry = |request, command| LogEntry { request, at: Timestamp(5), by: "law".into(), command, api: None };
        state.apply_entry(Revision(1), &entry(None, found)).unwrap();
        let mut other = state.clone();
        state.apply_entry(Revision(2), &entry(Some(RequestId(1)), refused.clone())).unwrap_err();
        assert_eq!(state.hash(), State::from_snapshot(&state.to_snapshot()).unwrap().hash());
        // The same entry in a program with another text.
        other
            .apply_entry(Revision(2), &entry(Some(RequestId(1)), Command::DeleteUser { user: UserId(8) }))
            .unwrap_err();
        assert_ne!(state.to_snapshot(), other.to_snapshot());
        assert_eq!(state.hash(), other.hash(), "level {level}");
        assert_eq!(state.hash_in_backup() != other.hash_in_backup(), counts, "level {level}");
        other.apply_entry(Revision(3), &entry(None, Command::SetDerpRegions { regions: vec![] })).unwrap();
        assert_ne!(state.hash(), other.hash());
    }
}

#[test]
fn damaged_snapshots_are_refused() {
    let whole = replay(&generator::log(3, COMMANDS)).to_snapshot();
    for cut in (0..whole.len()).step_by(97) {
        assert!(State::from_snapshot(&whole[..cut]).is_err(), "cut at {cut}");
    }
    for at in (0..whole.len()).step_by(61) {
        let mut damaged = whole.clone();
        damaged[at] ^= 0x20;
        assert!(State::from_snapshot(&damaged).is_err(), "damaged at {at}");
    }
    assert!(State::from_snapshot(&[]).is_err());
}

#[test]
fn foreign_rows_are_refused() {
    let row = |key: &[u8], value: &[u8]| State::from_rows([(key.to_vec(), value.to_vec())]).unwrap_err();
    assert_eq!(row(&[], &[]), DecodeError::Empty);
    assert_eq!(row(&[99], &[1, 0x80]), DecodeError::UnknownTable(99));
    assert_eq!(row(&[5, 1], &[1, 0x80]), DecodeError::Key { table: "nodes" });
    let mut key = vec![5];
    key.extend(7u64.to_be_bytes());
    assert_eq!(row(&key, &[1, 0x80]), DecodeError::Misplaced { table: "nodes" });
    assert_eq!(row(&key, &[2, 0x80]), DecodeError::Version { found: 2 });
}

/// Frequent commands must not read every node. Instead of measuring time this counts rows: two states share all rows
/// except the changed ones, and comparing persistent maps finds those.
#[test]
fn hot_commands_change_only_what_they_name() {
    let (mut state, mut revision) = generator::large(2_000);
    let first = state.clone();
    let mut apply = |state: &mut State, command: Command| {
        let before = state.clone();
        revision += 1;
        let stamp = ApplyContext { at: Timestamp(state.now().0 + 1), revision: Revision(revision) };
        state.apply(stamp, command).unwrap();
        state.changed_rows(&before).len()
    };
    let node = state.nodes().values().nth(1_234).unwrap().clone();
    let change = PresenceChange { node: node.id, session: SessionId(9), here: true };
    // The clock, the presence, and the number of online nodes in this period.
    assert_eq!(apply(&mut state, Command::Presence { member: MemberId(1), changes: vec![change] }), 3);
    let report = NodeReport { node: node.id, node_key: node.node_key, home_derp: Some(901), ..NodeReport::default() };
    // The clock, the node, and its presence, which has its region.
    assert_eq!(apply(&mut state, Command::Report { reports: vec![report] }), 3);
    // All others are the same `Arc`, not copies.
    let same = |(id, row): (&NodeId, &Arc<Node>)| Arc::ptr_eq(row, first.node(*id).unwrap());
    assert_eq!(state.nodes().iter().filter(|row| same(*row)).count(), 1_999);
    state.check();
}

#[test]
fn many_nodes_of_one_name_find_numbers() {
    let (state, _) = generator::large(300);
    let names: std::collections::BTreeSet<_> = state.nodes().values().map(|node| node.given_name.clone()).collect();
    assert_eq!(names.len(), 300);
    assert!(names.contains("job") && names.contains("job-1") && names.contains("job-16"));
}

#[test]
fn the_oldest_pending_login_makes_room_for_a_new_one() {
    let (mut state, revision) = generator::large(0);
    let id = |number: u64| LoginId(format!("login{number}"));
    for number in 1..=4_097u64 {
        let key = std::array::from_fn(|at| number.to_be_bytes()[at % 8]);
        let (machine_key, node_key) = (tailcfg::MachineKey(key), tailcfg::NodeKey(key));
        let client = ClientRegistration { machine_key, node_key, ..ClientRegistration::default() };
        let context = ApplyContext { at: Timestamp(state.now().0 + 1), revision: Revision(revision + number) };
        state.apply(context, Command::BeginLogin { client, id: id(number) }).unwrap();
    }
    assert_eq!([1, 2, 4_097].map(|number| state.login(&id(number)).is_some()), [false, true, true]);
}

#[test]
fn a_full_table_of_logins_drops_those_of_the_source_with_the_most() {
    let (mut state, revision) = (State::default(), 1);
    let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: FEATURE_LEVEL, ..Member::default() };
    let found = Command::Found { cluster_id: "c".into(), member, settings: Settings::default(), secrets: vec![] };
    state.apply(ApplyContext { at: Timestamp(1), revision: Revision(revision) }, found).unwrap();
    let id = |number: u64| LoginId(format!("login{number}"));
    for number in 1..=4_120u64 {
        let key = std::array::from_fn(|at| number.to_be_bytes()[at % 8]);
        // Another address, another machine at the flooding address, and the flood.
        let (host, machine) = [(1, 1), (2, 2)].get(number as usize - 1).copied().unwrap_or((2, 3));
        let (machine_key, source) = (tailcfg::MachineKey([machine; 32]), Some([192, 0, 2, host].into()));
        let client = ClientRegistration { machine_key, node_key: tailcfg::NodeKey(key), source, ..Default::default() };
        let context = ApplyContext { at: Timestamp(state.now().0 + 1), revision: Revision(revision + number) };
        state.apply(context, Command::BeginLogin { client, id: id(number) }).unwrap();
    }
    assert_eq!([1, 2, 3, 4_120].map(|number| state.login(&id(number)).is_some()), [true, true, false, true]);
}

#[test]
fn a_burst_of_jobs_leaves_few_keys_and_takes_no_freed_address() {
    let mut state = State::default();
    let apply = |state: &mut State, command| {
        let context = ApplyContext { at: Timestamp(1_767_225_600_000), revision: Revision(state.revision().0 + 1) };
        state.apply(context, command).unwrap()
    };
    let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: FEATURE_LEVEL, ..Member::default() };
    apply(
        &mut state,
        Command::Found { cluster_id: "c".into(), member, settings: Settings::default(), secrets: vec![] },
    );
    let text = r#"{"tagOwners": {"tag:ci": [], "tag:db": []}, "nodeAttrs": [
        {"target": ["tag:ci"], "ipPool": ["100.70.0.0/16"]}, {"target": ["tag:db"], "ipPool": ["100.71.0.0/24"]}]}"#;
    apply(&mut state, Command::SetPolicy { text: text.into(), author: String::new() });
    let mut addresses = BTreeSet::new();
    for number in 0..=5_000 {
        let (prefix, ephemeral) = (format!("key{number}"), number % 5_000 != 0);
        let tags = [if ephemeral { "tag:ci" } else { "tag:db" }.into()].into();
        let key = PreAuthKey { prefix: prefix.clone(), ephemeral, tags, ..PreAuthKey::default() };
        apply(&mut state, Command::CreatePreAuthKey { key });
        let (machine_key, node_key) = (tailcfg::MachineKey([1; 32]), tailcfg::NodeKey([1; 32]));
        let client = ClientRegistration { machine_key, node_key, ..ClientRegistration::default() };
        apply(&mut state, Command::RegisterWithKey { client, prefix, secret_sha256: [0; 32] });
        let node = NodeId(number + 1);
        assert!(addresses.insert(state.nodes()[&node].ipv4), "node {node}");
        apply(&mut state, Command::DeleteNode { node });
    }
    assert_eq!(state.pre_auth_keys().len(), 4_096 + 2);
    state.check();
}
