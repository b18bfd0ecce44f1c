//! What released programs have stored is read, applied and written to the last byte.
//!
//! Members of one cluster may run different programs during an upgrade, and compare the hashes of their states. So the
//! same entry must lead to the same rows, texts of refusals included.
//!
//! `old/4bdd5f8.zst` was written by that program at feature level 5: a random log, the logs of its test scripts, and
//! policies and imports that are mostly refused. `old/d730167.zst` has the same kinds of logs at level 6, in which every
//! command succeeds at least once, and logs that are raised from level 5 to 6 on their way. `old/1043d04.zst` has
//! the same for level 7, and logs in which services fail over. `old/0.3.0.zst` has the scripts, random logs, tailnet lock and
//! offboarding at level 8.
//!
//! Each log consists of blocks (4 bytes of length, big-endian, and as many bytes): its name; for each entry 8 bytes of
//! revision with the entry, and the answer; an empty block; the snapshot of the state that it led to, and the hash of
//! that state.

use state_machine::*;

#[test]
fn released_logs_lead_to_the_same_bytes() {
    let (logs, refused) = replay(include_bytes!("old/4bdd5f8.zst"));
    assert_eq!((logs, refused > 700), (60, true), "{refused} refused");
}

#[test]
fn logs_of_level_6_lead_to_the_same_bytes() {
    assert_eq!(replay(include_bytes!("old/d730167.zst")), (80, 1200));
}

#[test]
fn logs_of_level_7_lead_to_the_same_bytes() {
    assert_eq!(replay(include_bytes!("old/1043d04.zst")), (102, 1916));
}

#[test]
fn logs_of_level_8_lead_to_the_same_bytes() {
    assert_eq!(replay(include_bytes!("old/0.3.0.zst")), (108, 849));
}

/// Applies every log of a file and compares; returns the numbers of logs and of refusals.
fn replay(compressed: &[u8]) -> (u32, u32) {
    let file = zstd::decode_all(compressed).unwrap();
    let (mut rest, mut logs, mut refused) = (file.as_slice(), 0, 0);
    while !rest.is_empty() {
        let name = String::from_utf8(block(&mut rest).to_vec()).unwrap();
        let mut state = State::default();
        while let Some((revision, bytes)) = block(&mut rest).split_first_chunk() {
            let entry = codec::decode_entry(bytes).unwrap();
            assert!(codec::encode_entry(&entry) == bytes, "{name}: this entry is written differently: {entry:?}");
            let stored = block(&mut rest);
            let answer = state.apply_entry(Revision(u64::from_be_bytes(*revision)), &entry);
            assert_eq!(codec::decode_answer(stored), Ok(answer.clone()), "{name}: {entry:?}");
            assert!(codec::encode_answer(&answer) == stored, "{name}: this answer is written differently: {answer:?}");
            refused += u32::from(answer.is_err());
        }
        state.check();
        let snapshot = block(&mut rest);
        let stored = State::from_snapshot(snapshot).unwrap();
        if let Some((key, row)) = state.changed_rows(&stored).into_iter().next() {
            panic!("{name}: row {key:?} is {}", String::from_utf8_lossy(&row.unwrap_or_default()));
        }
        assert!(state.to_snapshot() == snapshot, "{name}: the rows are equal but written differently");
        assert_eq!(state.hash(), block(&mut rest), "{name}: members of both programs compare hashes");
        logs += 1;
    }
    (logs, refused)
}

fn block<'a>(rest: &mut &'a [u8]) -> &'a [u8] {
    let (length, tail) = rest.split_first_chunk().unwrap();
    let (block, tail) = tail.split_at(u32::from_be_bytes(*length) as usize);
    *rest = tail;
    block
}

/// Answers of the leader, which do not enter the log but go to members of other versions.
#[test]
fn answers_of_the_leader_keep_their_form() {
    let answers = [
        (
            Refusal::LevelTooLow { needs: 6, at: 5 },
            "0181a345727281ad6c6576656c5f746f6f5f6c6f7782a56e6565647306a2617405",
        ),
        (Refusal::UpgradeNotYet { why: "x".into() }, "0181a345727281af757067726164655f6e6f745f79657481a3776879a178"),
    ];
    for (refusal, expected) in answers {
        let bytes = codec::encode_answer(&Err(refusal));
        assert_eq!(bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>(), expected);
    }
}
