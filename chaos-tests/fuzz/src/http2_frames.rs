//! The frames that a client sends beside its map stream.

use node::control::connection::frames::{self, FrameEvent, FrameScanner, MalformedFrame};

pub fn check(input: &[u8]) -> bool {
    let whole = events(input, input.len().max(1));
    assert_eq!(events(input, 1), whole);
    assert_eq!(events(input, 7), whole);
    whole.is_ok_and(|events| !events.is_empty())
}

fn events(input: &[u8], piece_bytes: usize) -> Result<Vec<FrameEvent>, MalformedFrame> {
    let (mut scanner, mut events) = (FrameScanner::new(frames::FRAME_BYTES_DEFAULT), Vec::new());
    for mut piece in input.chunks(piece_bytes) {
        while let Some(event) = scanner.next(&mut piece)? {
            events.push(event);
        }
    }
    Ok(events)
}

pub fn seeds() -> Vec<Vec<u8>> {
    let frame = |kind, stream, payload: &[u8]| [&frames::head(kind, 0, stream, payload.len()), payload].concat();
    let settings = frame(frames::SETTINGS, 0, &[0, 4, 0, 0x40, 0, 0, 0, 5, 0, 0x10, 0, 0]);
    vec![[settings, frame(frames::PING, 0, &[1; 8])].concat(), frame(frames::DATA, 1, b"{}")]
}
