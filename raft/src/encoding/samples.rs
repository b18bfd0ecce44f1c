//! Samples of every form on disk and wire. `tests/old/4bdd5f8.txt` is what that release wrote: it must be read, and
//! written, in the same way.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use openraft::EntryPayload;
use state_machine::State;

use crate::{
    encoding::{
        types::{self, AppendError, Membership, RaftNode, StoredMembership, log_id},
        *,
    },
    engine::fingerprints::Fingerprint,
    health::{
        BackupHealth, ClientCertificate, HealthReport, MemberCertificate, ReportResponse, WireClusterHealth,
        WireMemberHealth,
    },
    pki::renewal::RenewedCertificate,
    sealing::{
        SealingKey,
        keyring::{self, SealingKeySuccessor},
    },
    storage::disk_space::DiskSpace,
    transport::hello::RememberedProgress,
};

fn entry(index: u64, payload: types::EntryPayload) -> types::Entry {
    types::Entry { log_id: log_id(3, 1, index), payload }
}

fn membership() -> Membership {
    let raft_node = |address: &str, learner_only| RaftNode { address: address.into(), learner_only };
    let raft_nodes =
        [(1, raft_node("hs1:7443", false)), (17, raft_node("hs2:7443", false)), (20, raft_node("hs3:7443", true))];
    Membership::new(vec![BTreeSet::from([1]), BTreeSet::from([1, 17])], BTreeMap::from(raft_nodes)).unwrap()
}

fn vote(term: u64, member: u64, committed: bool) -> types::Vote {
    WireVote { term, member, committed }.into()
}

fn entries() -> Vec<types::Entry> {
    vec![
        entry(7, EntryPayload::Blank),
        entry(8, EntryPayload::Normal(Blob(vec![1, 2, 3, 255].into()))),
        entry(9, EntryPayload::Membership(membership())),
    ]
}

fn backup() -> BackupHealth {
    BackupHealth {
        dated_ahead_ms: None,
        archived_at_ms: 5,
        full_at_ms: 4,
        index: 9,
        error: String::new(),
        acting: true,
        place: "/backup".into(),
        behind_ms: Some(7),
        verified_at_ms: 3,
        trial_error: String::new(),
        prune_error: String::new(),
    }
}

fn report() -> HealthReport {
    HealthReport {
        incarnation: 7,
        term: 3,
        applied: 9,
        settled: 8,
        clock_ms: 1_800_000_000_000,
        round_trip_ms: 2,
        certificate_ends_ms: 1_802_592_000_000,
        reaches: BTreeSet::from([1, 20]),
        backup: Some(backup()),
        fingerprints: vec![Fingerprint { revision: 9, hash: 77 }],
        feature_level: 3,
        disk_space: Some(DiskSpace { free: 9_000, short: true, needed: 100, exhausted: false }),
        scrubbed_ms: 6,
        ..HealthReport::default()
    }
}

/// With certificates.
fn later_report() -> HealthReport {
    let certificate = MemberCertificate {
        serial: "4a01".into(),
        not_before_ms: 5,
        not_after_ms: 9,
        trusts: vec!["ab".into(), "cd".into()],
    };
    let client_certificate = ClientCertificate {
        source: "acme".into(),
        names: vec!["hs.example.com".into()],
        issuer: "CA".into(),
        not_before_ms: 5,
        not_after_ms: 9,
        error: "no".into(),
    };
    HealthReport { certificate: Some(certificate), client_certificate: Some(client_certificate), ..report() }
}

fn renewed() -> Result<RenewedCertificate, String> {
    Ok(RenewedCertificate { serial: "4a01".into(), not_after_ms: 9 })
}

fn heard() -> ReportResponse {
    let seen = WireMemberHealth {
        matched: Some(9),
        lag: 1,
        last_contact_ms: Some(40),
        per_second: Some(500),
        clock_ahead_ms: Some(-3),
        stalled: false,
        report: Some(report()),
    };
    ReportResponse {
        report: None,
        cluster_health: Some(WireClusterHealth {
            by: 1,
            term: 3,
            members: BTreeMap::from([(17, seen)]),
            leading_ms: 90_000,
            able: Some((3, 7_000)),
        }),
    }
}

fn memory() -> RememberedProgress {
    RememberedProgress { incarnation: 7, has: 9, acknowledged: None }
}

/// As it lies beside the sealing key, and as members hand it to each other.
fn successor() -> SealingKeySuccessor {
    let key = SealingKey::from_bytes(&[7; 32]).unwrap();
    SealingKeySuccessor::new(&key, &State::default())
}

fn declined() -> Result<(), keyring::SuccessorRejection> {
    Err(keyring::SuccessorRejection::Place("full".into()))
}

/// Name and bytes of everything.
fn samples() -> Vec<(&'static str, Vec<u8>)> {
    let [blank, command, seating] = <[types::Entry; 3]>::try_from(entries()).unwrap();
    let append = types::AppendRequest {
        vote: vote(3, 1, true),
        prev_log_id: Some(log_id(2, 1, 6)),
        entries: entries(),
        leader_commit: Some(log_id(3, 1, 7)),
    };
    let ask = WireVoteRequest::from(types::VoteRequest::new(vote(4, 17, false), Some(log_id(3, 1, 9))));
    let stored = StoredMembership::new(Some(log_id(3, 1, 9)), membership());
    let head = SnapshotHeader {
        last: Some(log_id(3, 1, 9).into()),
        seating: (&stored).into(),
        vote: Some(vote(3, 1, true).into()),
        bytes: None,
    };
    let transfer = types::TransferRequest::new(vote(3, 1, true), 17, Some(log_id(3, 1, 9)));
    let answers = vec![
        (1, Ok(WireAppliedCommand { revision: 9, answer: Blob(vec![1].into()) })),
        (2, Err(LeaderRejection::NotLeader(Some(17)))),
        (3, Err(LeaderRejection::NotYet)),
    ];
    vec![
        ("row.blank", entry_to_row(&blank)),
        ("row.command", entry_to_row(&command)),
        ("row.membership", entry_to_row(&seating)),
        ("meta.vote", encode(&WireVote::from(vote(3, 1, true)))),
        ("meta.position", encode(&WireLogId::from(log_id(3, 1, 9)))),
        ("meta.membership", encode(&WireStoredMembership::from(&stored))),
        ("append.request", append.to_wire()),
        ("append.response", encode(&AppendResponse::PartialSuccess(Some(log_id(3, 1, 8).into())))),
        ("append.matches", types::AppendResult::Ok(Some(log_id(3, 1, 9))).to_wire()),
        (
            "append.conflict",
            types::AppendResult::Err(AppendError::Conflict { log_id: log_id(2, 1, 6), hint: None }).to_wire(),
        ),
        ("append.higher", types::AppendResult::Err(AppendError::HigherVote(vote(5, 20, true))).to_wire()),
        ("vote.request", encode(&ask)),
        ("vote.response", types::VoteResponse::new(vote(4, 17, false), Some(log_id(3, 1, 9)), true).to_wire()),
        ("transfer.request", transfer.to_wire()),
        ("transfer.response", types::TransferResponse::Ok(()).to_wire()),
        ("snapshot.head", encode(&head)),
        ("propose.batch", encode(&ProposeBatch { commands: vec![(1, Blob(vec![1, 2].into()))] })),
        ("answer.batch", encode(&ResponseBatch { answers })),
        ("report.request", encode(&report())),
        ("report.answer", encode(&heard())),
        ("remember.answer", encode(&memory())),
        ("sealing_key.request", encode(&successor())),
        ("sealing_key.answer", encode(&declined())),
    ]
}

fn file(name: &str) -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/old").join(name)
}

fn lines(name: &str) -> Vec<(String, Vec<u8>)> {
    let text = world::real::world().disk.read(&file(name)).unwrap().expect("a file of samples");
    let text = String::from_utf8(text).unwrap();
    let line = |line: &str| {
        let (name, digits) = line.split_once(' ').unwrap();
        (name.to_owned(), hex::decode(digits).unwrap())
    };
    text.lines().map(line).collect()
}

#[test]
fn encodings_are_unchanged() {
    let old = lines("4bdd5f8.txt");
    // A request for a vote is never stored, and has lost a field that the previous release does not need.
    for ((old, bytes), (name, now)) in old.iter().zip(&samples()).filter(|(_, (name, _))| *name != "vote.request") {
        assert_eq!((old.as_str(), hex::encode(bytes)), (*name, hex::encode(now)));
    }
    assert_eq!(old.len(), samples().len());
}

#[test]
fn certificates_in_reports_are_compatible() {
    assert_eq!(decode::<HealthReport>(&encode(&later_report())).unwrap(), later_report());
    assert_eq!(decode::<Result<RenewedCertificate, String>>(&encode(&renewed())).unwrap(), renewed());
}

#[test]
fn a_conflict_keeps_its_hint() {
    let hint = Some(ConflictHint::new(vec![log_id(1, 1, 2), log_id(2, 1, 4)]));
    let result = types::AppendResult::Err(AppendError::Conflict { log_id: log_id(2, 1, 6), hint });
    assert_eq!(types::AppendResult::from_wire(&result.to_wire()).unwrap(), result);
}

#[test]
fn a_transfer_keeps_its_leader() {
    for leadership_transfer_from in [None, Some(vote(3, 1, true))] {
        let request = types::VoteRequest { vote: vote(4, 17, false), last_log_id: None, leadership_transfer_from };
        let sent: WireVoteRequest = decode(&encode(&WireVoteRequest::from(request.clone()))).unwrap();
        assert_eq!(types::VoteRequest::from(sent), request);
    }
}

#[test]
fn encodings_can_be_decoded() {
    for (name, bytes) in samples() {
        read(name, &bytes);
    }
}

fn read(name: &str, bytes: &[u8]) {
    fn round<T: WireFormat>(bytes: &[u8]) {
        assert_eq!(T::from_wire(bytes).unwrap().to_wire(), bytes);
    }
    match name {
        name if name.starts_with("row.") => {
            let entry = entry_from_row(bytes).unwrap();
            assert!(entries().contains(&entry), "{name}");
        }
        "append.request" => round::<types::AppendRequest>(bytes),
        "append.response" => assert_eq!(encode(&decode::<AppendResponse>(bytes).unwrap()), bytes),
        "append.matches" | "append.conflict" | "append.higher" => round::<types::AppendResult>(bytes),
        "vote.request" => {
            let request = types::VoteRequest::from(decode::<WireVoteRequest>(bytes).unwrap());
            assert_eq!(request, types::VoteRequest::new(vote(4, 17, false), Some(log_id(3, 1, 9))));
        }
        "vote.response" => round::<types::VoteResponse>(bytes),
        "transfer.request" => round::<types::TransferRequest>(bytes),
        "transfer.response" => round::<types::TransferResponse>(bytes),
        "snapshot.head" => assert_eq!(encode(&decode::<SnapshotHeader>(bytes).unwrap()), bytes),
        "propose.batch" => assert_eq!(encode(&decode::<ProposeBatch>(bytes).unwrap()), bytes),
        "answer.batch" => assert_eq!(encode(&decode::<ResponseBatch>(bytes).unwrap()), bytes),
        "report.request" => assert_eq!(decode::<HealthReport>(bytes).unwrap(), report()),
        "report.answer" => assert_eq!(decode::<ReportResponse>(bytes).unwrap(), heard()),
        "remember.answer" => assert_eq!(decode::<RememberedProgress>(bytes).unwrap(), memory()),
        "sealing_key.request" => assert_eq!(encode(&decode::<SealingKeySuccessor>(bytes).unwrap()), bytes),
        "sealing_key.answer" => {
            assert_eq!(decode::<Result<(), keyring::SuccessorRejection>>(bytes).unwrap(), declined());
        }
        "meta.vote" => assert_eq!(decode::<WireVote>(bytes).unwrap(), vote(3, 1, true).into()),
        "meta.position" => assert_eq!(decode::<WireLogId>(bytes).unwrap(), log_id(3, 1, 9).into()),
        "meta.membership" => {
            let stored = StoredMembership::try_from(decode::<WireStoredMembership>(bytes).unwrap()).unwrap();
            assert_eq!(stored.membership(), &membership());
        }
        other => panic!("{other} is not read"),
    }
}

#[test]
fn damaged_input_is_an_error() {
    for (_, bytes) in samples() {
        for cut in 0..bytes.len() {
            let _ = types::AppendRequest::from_wire(&bytes[..cut]);
            let _ = decode::<ResponseBatch>(&bytes[..cut]);
            assert!(entry_from_row(&bytes[..cut]).is_err());
        }
    }
    for entry in entries() {
        let row = entry_to_row(&entry);
        for bit in 0..row.len() * 8 {
            let mut flipped = row.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(entry_from_row(&flipped).is_err(), "bit {bit}");
        }
    }
    assert!(matches!(decode::<WireVote>(&[99, 1, 2]), Err(DecodeError::Version(99))));
}
