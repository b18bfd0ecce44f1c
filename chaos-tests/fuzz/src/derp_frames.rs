//! DERP frames of both sides, and the HTTP request that precedes them.

use derp::{
    PrivateKey,
    frame::{Frame, FrameSender, HEADER_LEN, ParsedFrame, PeerGoneReason, next_frame},
    http,
};

pub fn check(input: &[u8]) -> bool {
    let head = http::parse(input).ok().flatten();
    let stream = &input[head.as_ref().map_or(0, |(_, used)| *used)..];
    let sides = [FrameSender::UnauthenticatedClient, FrameSender::Client, FrameSender::Server];
    sides.into_iter().map(|side| count_frames(stream, side)).sum::<usize>() > 0
}

fn count_frames(mut stream: &[u8], side: FrameSender) -> usize {
    let mut count = 0;
    loop {
        let length = match next_frame(stream, side) {
            Ok(ParsedFrame::Frame { frame, used }) => {
                assert!((HEADER_LEN..=stream.len()).contains(&used));
                assert_eq!(next_frame(&stream[..used - 1], side), Ok(ParsedFrame::Incomplete));
                let written = frame.to_vec();
                assert_eq!(next_frame(&written, side), Ok(ParsedFrame::Frame { frame, used: written.len() }));
                count += 1;
                used
            }
            Ok(ParsedFrame::Skip { used, payload, .. }) => used + payload,
            Ok(ParsedFrame::Incomplete) | Err(_) => return count,
        };
        stream = stream.get(length..).unwrap_or_default();
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let key = PrivateKey::from_bytes([7; 32]).public();
    let frames = [
        Frame::ServerKey(key),
        Frame::ClientInfo { key, sealed: &[1; 48] },
        Frame::ServerInfo { sealed: &[2; 48] },
        Frame::SendPacket { to: key, packet: b"packet" },
        Frame::RecvPacket { from: key, packet: b"packet" },
        Frame::KeepAlive,
        Frame::NotePreferred(true),
        Frame::PeerGone { key, why: PeerGoneReason::Disconnected },
        Frame::Ping([3; 8]),
        Frame::Pong([3; 8]),
        Frame::Health("overloaded"),
        Frame::Restarting { reconnect_in_ms: 1000, try_for_ms: 5000 },
    ];
    let mut seeds: Vec<Vec<u8>> = frames.iter().map(Frame::to_vec).collect();
    let request = b"GET https://relay.example/derp?a=b HTTP/1.1\r\nUpgrade: DERP\r\nConnection: Upgrade\r\n\r\n";
    seeds.push([request.to_vec(), seeds.concat()].concat());
    seeds
}
