//! What released programs have stored is read, and applied with the same result.
//!
//! Old logs are replayed at a start, a restore and a recovery, and during an upgrade the members compare the hashes of their
//! states. So the same entry must lead to the same rows. Only the words of a refusal may change. Never write these files again.
//!
//! `old/4bdd5f8.zst` was written by that program at feature level 5: a random log, the logs of its test scripts, and
//! policies and imports that are mostly refused. `old/d730167.zst` has the same kinds of logs at level 6, in which every
//! command succeeds at least once, and logs that are raised from level 5 to 6 on their way. `old/1043d04.zst` has
//! the same for level 7, and logs in which services fail over. `old/0.3.0.zst` has the scripts, random logs, tailnet lock and
//! offboarding at level 8. `old/0.4.0.zst` has the scripts and random logs at level 9, some of them raised from level 5.
//!
//! Each log consists of blocks (4 bytes of length, big-endian, and as many bytes): its name; for each entry 8 bytes of
//! revision with the entry, and the answer; an empty block; the snapshot of the state that it led to, and the hash of
//! that state.

use state_machine::*;

#[test]
fn logs_of_level_5_lead_to_the_same_rows() {
    let (logs, refused) = replay(include_bytes!("old/4bdd5f8.zst"));
    assert_eq!((logs, refused > 700), (60, true), "{refused} refused");
}

#[test]
fn logs_of_level_6_lead_to_the_same_rows() {
    assert_eq!(replay(include_bytes!("old/d730167.zst")), (80, 1200));
}

#[test]
fn logs_of_level_7_lead_to_the_same_rows() {
    assert_eq!(replay(include_bytes!("old/1043d04.zst")), (102, 1916));
}

#[test]
fn logs_of_level_8_lead_to_the_same_rows() {
    assert_eq!(replay(include_bytes!("old/0.3.0.zst")), (108, 849));
}

#[test]
fn logs_of_level_9_lead_to_the_same_rows() {
    assert_eq!(replay(include_bytes!("old/0.4.0.zst")), (120, 5948));
}

/// Applies every log of a file and compares; returns the numbers of logs and of refusals.
fn replay(compressed: &[u8]) -> (u32, u32) {
    let file = zstd::decode_all(compressed).unwrap();
    let (mut rest, mut logs, mut refused) = (file.as_slice(), 0, 0);
    while !rest.is_empty() {
        let name = String::from_utf8(block(&mut rest).to_vec()).unwrap();
        let mut state = State::default();
        while let Some((revision, bytes)) = block(&mut rest).split_first_chunk() {
            let mut entry = codec::decode_entry(bytes).unwrap();
            assert!(codec::encode_entry(&entry) == bytes, "{name}: this entry is written differently: {entry:?}");
            let stored = block(&mut rest);
            let expected = codec::decode_answer(stored).unwrap();
            assert!(
                codec::encode_answer(&expected) == stored,
                "{name}: this answer is written differently: {expected:?}"
            );
            // No real log has such an entry, because the leader refuses it. Another refusal moves the time in the same way.
            let is_above_level = matches!(expected, Err(Refusal::LevelTooLow { .. }));
            if is_above_level {
                entry.command = Command::DeleteUser { user: UserId(u64::MAX) };
            }
            let answer = state.apply_entry(Revision(u64::from_be_bytes(*revision)), &entry);
            if is_above_level {
                assert!(answer.is_err(), "{name}: {entry:?}");
            } else {
                assert_eq!(without_words(answer.clone()), without_words(expected), "{name}: {entry:?}");
            }
            refused += u32::from(answer.is_err());
        }
        state.check();
        let snapshot = block(&mut rest);
        let stored = State::from_snapshot(snapshot).unwrap();
        assert!(stored.to_snapshot() == snapshot, "{name}: the rows are written differently");
        assert_eq!(stored.hash_in_backup(), block(&mut rest), "{name}: the hash in a backup");
        let differences = state.changed_rows(&stored).into_iter().map(|(_, row)| row.unwrap_or_default());
        let differences = Vec::from_iter(differences.map(|row| String::from_utf8_lossy(&row).into_owned()));
        assert!(state.hash() == stored.hash(), "{name}: these rows differ, beside stored answers: {differences:#?}");
        stored.raised_to_serve().check();
        logs += 1;
    }
    (logs, refused)
}

fn without_words(answer: CommandResult) -> CommandResult {
    answer.map_err(|refusal| match refusal {
        Refusal::Invalid { what, .. } => Refusal::Invalid { what, why: String::new() },
        Refusal::AddressUnfit { address, .. } => Refusal::AddressUnfit { address, why: String::new() },
        Refusal::PolicyRejected { .. } => Refusal::PolicyRejected { why: String::new() },
        other => other,
    })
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
