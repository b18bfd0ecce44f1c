//! The deltas that members send each other. An input is a length byte, a message of that length, and a delta or another message.

use raft::{apply_delta, make_delta};

pub fn check(input: &[u8]) -> bool {
    let parts = input.split_first().and_then(|(length, rest)| rest.split_at_checked(usize::from(*length)));
    let Some((previous, next)) = parts else { return false };
    if let Some(delta) = make_delta(previous, next) {
        assert_eq!(apply_delta(previous, &delta).as_deref(), Some(next));
    }
    let Some(message) = apply_delta(previous, next) else { return false };
    assert!(message.len() <= input.len(), "a delta must not multiply a message");
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    // {"a": 1, "b": "text", "c": [1000, null]}
    let message = b"\x83\xa1a\x01\xa1b\xa4text\xa1c\x92\xcd\x03\xe8\xc0";
    let deltas: [&[u8]; 3] = [b"", b"\x02\x07", b"\x04\xd9\x02ab\x02\xce\x00\x01\x00\x00"];
    deltas.map(|delta| [&[message.len() as u8], &message[..], delta].concat()).into()
}
