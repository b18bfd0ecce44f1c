//! Encodes and decodes the sixteen types of DERP frames. Pure.
//!
//! A frame is a type byte, a big-endian `u32` length and so many bytes of payload (`derp/derp.go`). Lengths are checked
//! against the limit of their type before the payload is awaited or memory is allocated for it.

use tailcfg::NodeKey;
use thiserror::Error;

/// Type byte and length.
pub const HEADER_LEN: usize = 5;
/// What a server's first frame starts with: `DERP🔑`.
pub const MAGIC: [u8; 8] = *b"DERP\xf0\x9f\x94\x91";
/// The version of the protocol spoken here: received packets name their source.
pub const PROTOCOL_VERSION: u32 = 2;
/// The longest packet that is relayed (`derp.go`, MaxPacketSize).
pub const PACKET_BYTES_MAX: usize = 64 << 10;
/// The longest introduction of a client, key and nonce included.
pub const CLIENT_INFO_BYTES_MAX: usize = 256 << 10;
/// The longest frame of an unknown type that is skipped; anything longer ends the connection.
pub const UNKNOWN_BYTES_MAX: usize = 1 << 20;
/// The longest frame a client that was let in can write: a packet.
pub const CLIENT_FRAME_BYTES_MAX: usize = HEADER_LEN + KEY_LEN + PACKET_BYTES_MAX;
/// Ping and pong carry eight bytes and may carry more, which are ignored (`derp_server.go`).
const PING_BYTES_MAX: usize = 1000;
/// Frames that carry a key and little else.
const NOTICE_BYTES_MAX: usize = 1024;
/// A text for people.
const HEALTH_BYTES_MAX: usize = 4096;
const KEY_LEN: usize = 32;
const NONCE_LEN: usize = 24;

/// The type bytes.
pub mod kind {
    pub const SERVER_KEY: u8 = 0x01;
    pub const CLIENT_INFO: u8 = 0x02;
    pub const SERVER_INFO: u8 = 0x03;
    pub const SEND_PACKET: u8 = 0x04;
    pub const RECV_PACKET: u8 = 0x05;
    pub const KEEP_ALIVE: u8 = 0x06;
    pub const NOTE_PREFERRED: u8 = 0x07;
    pub const PEER_GONE: u8 = 0x08;
    /// This and the next two are sent between relays of a mesh.
    pub const FORWARD_PACKET: u8 = 0x0a;
    pub const WATCH_CONNS: u8 = 0x10;
    pub const CLOSE_PEER: u8 = 0x11;
    pub const PING: u8 = 0x12;
    pub const PONG: u8 = 0x13;
    pub const HEALTH: u8 = 0x14;
    pub const RESTARTING: u8 = 0x15;
}

/// Why a peer is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerGoneReason {
    /// It disconnected.
    Disconnected,
    /// Nobody of that key is connected to this relay.
    NotHere,
    /// A reason this version does not know.
    Other(u8),
}

impl PeerGoneReason {
    fn from_wire(byte: u8) -> PeerGoneReason {
        match byte {
            0x00 => PeerGoneReason::Disconnected,
            0x01 => PeerGoneReason::NotHere,
            other => PeerGoneReason::Other(other),
        }
    }

    fn to_wire(self) -> u8 {
        match self {
            PeerGoneReason::Disconnected => 0x00,
            PeerGoneReason::NotHere => 0x01,
            PeerGoneReason::Other(byte) => byte,
        }
    }
}

/// One frame, borrowing its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Frame<'a> {
    /// The relay's public key; the first frame on every connection.
    ServerKey(NodeKey),
    /// The client's public key and its sealed introduction, nonce first.
    ClientInfo { key: NodeKey, sealed: &'a [u8] },
    /// The relay's sealed introduction, nonce first.
    ServerInfo { sealed: &'a [u8] },
    /// From a client: deliver this packet.
    SendPacket { to: NodeKey, packet: &'a [u8] },
    /// To a client: a packet for it.
    RecvPacket { from: NodeKey, packet: &'a [u8] },
    /// To a client, periodically: keep-alive.
    KeepAlive,
    /// From a client: this relay is (or is no longer) its home.
    NotePreferred(bool),
    /// To a client: the peer is gone.
    PeerGone { key: NodeKey, why: PeerGoneReason },
    /// Answer with the same bytes.
    Ping([u8; 8]),
    /// The answer.
    Pong([u8; 8]),
    /// To a client: a health problem; empty when there is none.
    Health(&'a str),
    /// To a client: the relay restarts.
    Restarting { reconnect_in_ms: u32, try_for_ms: u32 },
}

/// Why bytes are not a frame.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum FrameError {
    #[error("frame {kind:#04x} is {length} bytes long, but the limit is {most}")]
    TooLong { kind: u8, length: usize, most: usize },
    #[error("frame {kind:#04x} is {length} bytes long, but the minimum is {least}")]
    TooShort { kind: u8, length: usize, least: usize },
    #[error("frame {kind:#04x} does not contain {expected}")]
    Content { kind: u8, expected: &'static str },
}

/// Who wrote the bytes; frames that this side never sends are skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameSender {
    /// A client before its handshake.
    UnauthenticatedClient,
    /// An admitted client.
    Client,
    /// The relay.
    Server,
}

impl FrameSender {
    fn may_send(self, kind: u8) -> bool {
        use kind::*;
        match self {
            FrameSender::UnauthenticatedClient => kind == CLIENT_INFO,
            FrameSender::Client => {
                matches!(kind, SEND_PACKET | NOTE_PREFERRED | PING | PONG)
            }
            FrameSender::Server => matches!(
                kind,
                SERVER_KEY | SERVER_INFO | RECV_PACKET | KEEP_ALIVE | PEER_GONE | PING | PONG | HEALTH | RESTARTING
            ),
        }
    }
}

/// What the start of some bytes is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParsedFrame<'a> {
    /// A whole frame; the next one starts after `used` bytes.
    Frame { frame: Frame<'a>, used: usize },
    /// A frame of a type this side never sends: `used` bytes of header, then `payload` bytes to skip.
    Skip { kind: u8, used: usize, payload: usize },
    /// Not a whole frame yet.
    Incomplete,
}

/// Looks at the first frame of `bytes`, which `side` wrote.
pub fn next_frame(bytes: &[u8], side: FrameSender) -> Result<ParsedFrame<'_>, FrameError> {
    let Some((header, rest)) = bytes.split_first_chunk::<HEADER_LEN>() else { return Ok(ParsedFrame::Incomplete) };
    let [kind, l0, l1, l2, l3] = *header;
    let length = u32::from_be_bytes([l0, l1, l2, l3]) as usize;
    if !side.may_send(kind) {
        check_length(kind, length, 0, UNKNOWN_BYTES_MAX)?;
        return Ok(ParsedFrame::Skip { kind, used: HEADER_LEN, payload: length });
    }
    let (least, most) = lengths(kind);
    check_length(kind, length, least, most)?;
    match rest.get(..length) {
        Some(payload) => Ok(ParsedFrame::Frame { frame: decode(kind, payload)?, used: HEADER_LEN + length }),
        None => Ok(ParsedFrame::Incomplete),
    }
}

fn check_length(kind: u8, length: usize, least: usize, most: usize) -> Result<(), FrameError> {
    if length > most {
        return Err(FrameError::TooLong { kind, length, most });
    }
    if length < least {
        return Err(FrameError::TooShort { kind, length, least });
    }
    Ok(())
}

/// The least and the most bytes of payload a type may have.
fn lengths(kind: u8) -> (usize, usize) {
    match kind {
        kind::SERVER_KEY => (MAGIC.len() + KEY_LEN, NOTICE_BYTES_MAX),
        kind::CLIENT_INFO => (KEY_LEN + NONCE_LEN, CLIENT_INFO_BYTES_MAX),
        kind::SERVER_INFO => (NONCE_LEN, CLIENT_INFO_BYTES_MAX),
        kind::SEND_PACKET | kind::RECV_PACKET => (KEY_LEN, KEY_LEN + PACKET_BYTES_MAX),
        kind::KEEP_ALIVE => (0, NOTICE_BYTES_MAX),
        kind::NOTE_PREFERRED => (1, 1),
        kind::PEER_GONE => (KEY_LEN, NOTICE_BYTES_MAX),
        kind::PING | kind::PONG => (8, PING_BYTES_MAX),
        kind::HEALTH => (0, HEALTH_BYTES_MAX),
        kind::RESTARTING => (8, NOTICE_BYTES_MAX),
        _ => (0, UNKNOWN_BYTES_MAX),
    }
}

/// Reads a payload whose length was checked.
fn decode(kind: u8, payload: &[u8]) -> Result<Frame<'_>, FrameError> {
    let short = FrameError::TooShort { kind, length: payload.len(), least: lengths(kind).0 };
    Ok(match kind {
        kind::SERVER_KEY => {
            let key = payload.strip_prefix(&MAGIC).ok_or(FrameError::Content { kind, expected: "the magic bytes" })?;
            Frame::ServerKey(key_and_rest(key).ok_or(short)?.0)
        }
        kind::CLIENT_INFO => {
            let (key, sealed) = key_and_rest(payload).ok_or(short)?;
            Frame::ClientInfo { key, sealed }
        }
        kind::SERVER_INFO => Frame::ServerInfo { sealed: payload },
        kind::SEND_PACKET => {
            let (to, packet) = key_and_rest(payload).ok_or(short)?;
            Frame::SendPacket { to, packet }
        }
        kind::RECV_PACKET => {
            let (from, packet) = key_and_rest(payload).ok_or(short)?;
            Frame::RecvPacket { from, packet }
        }
        kind::KEEP_ALIVE => Frame::KeepAlive,
        kind::NOTE_PREFERRED => match payload {
            [0] => Frame::NotePreferred(false),
            [1] => Frame::NotePreferred(true),
            _ => return Err(FrameError::Content { kind, expected: "one byte, 0 or 1" }),
        },
        kind::PEER_GONE => {
            let (key, rest) = key_and_rest(payload).ok_or(short)?;
            // Old relays do not give a reason.
            let why = rest.first().map_or(PeerGoneReason::Disconnected, |byte| PeerGoneReason::from_wire(*byte));
            Frame::PeerGone { key, why }
        }
        kind::PING => Frame::Ping(*payload.first_chunk().ok_or(short)?),
        kind::PONG => Frame::Pong(*payload.first_chunk().ok_or(short)?),
        kind::HEALTH => {
            Frame::Health(str::from_utf8(payload).map_err(|_| FrameError::Content { kind, expected: "text" })?)
        }
        kind::RESTARTING => {
            let bytes: &[u8; 8] = payload.first_chunk().ok_or(short)?;
            let [a, b, c, d, e, f, g, h] = *bytes;
            Frame::Restarting {
                reconnect_in_ms: u32::from_be_bytes([a, b, c, d]),
                try_for_ms: u32::from_be_bytes([e, f, g, h]),
            }
        }
        _ => return Err(FrameError::Content { kind, expected: "a known payload" }),
    })
}

fn key_and_rest(bytes: &[u8]) -> Option<(NodeKey, &[u8])> {
    let (key, rest) = bytes.split_first_chunk::<KEY_LEN>()?;
    Some((NodeKey(*key), rest))
}

impl Frame<'_> {
    /// Appends the frame, header and all.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Frame::ServerKey(key) => put(out, kind::SERVER_KEY, &[&MAGIC, &key.0]),
            Frame::ClientInfo { key, sealed } => put(out, kind::CLIENT_INFO, &[&key.0, sealed]),
            Frame::ServerInfo { sealed } => put(out, kind::SERVER_INFO, &[sealed]),
            Frame::SendPacket { to, packet } => put(out, kind::SEND_PACKET, &[&to.0, packet]),
            Frame::RecvPacket { from, packet } => put(out, kind::RECV_PACKET, &[&from.0, packet]),
            Frame::KeepAlive => put(out, kind::KEEP_ALIVE, &[]),
            Frame::NotePreferred(home) => put(out, kind::NOTE_PREFERRED, &[&[u8::from(*home)]]),
            Frame::PeerGone { key, why } => put(out, kind::PEER_GONE, &[&key.0, &[why.to_wire()]]),
            Frame::Ping(data) => put(out, kind::PING, &[data]),
            Frame::Pong(data) => put(out, kind::PONG, &[data]),
            Frame::Health(text) => put(out, kind::HEALTH, &[text.as_bytes()]),
            Frame::Restarting { reconnect_in_ms, try_for_ms } => {
                put(out, kind::RESTARTING, &[&reconnect_in_ms.to_be_bytes(), &try_for_ms.to_be_bytes()]);
            }
        }
    }

    /// The frame as bytes of its own.
    pub fn to_vec(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.encode(&mut out);
        out
    }
}

fn put(out: &mut Vec<u8>, kind: u8, parts: &[&[u8]]) {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    out.reserve(HEADER_LEN + length);
    out.push(kind);
    out.extend_from_slice(&(length as u32).to_be_bytes());
    for part in parts {
        out.extend_from_slice(part);
    }
}

/// Whether a packet is one of path discovery (`disco.go`): small, rare, and better delivered than not.
pub fn is_disco(packet: &[u8]) -> bool {
    const MAGIC: &[u8] = b"TS\xf0\x9f\x92\xac";
    packet.len() >= MAGIC.len() + KEY_LEN + NONCE_LEN && packet.starts_with(MAGIC)
}
