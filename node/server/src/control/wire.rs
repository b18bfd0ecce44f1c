//! Map frames: a little-endian length, then JSON, compressed when the client asked for it.

use std::{cell::RefCell, collections::VecDeque, io, sync::OnceLock};

use bytes::{BufMut, Bytes, BytesMut};
use netmap::{Effort, FramePart, MapFrame};
use tokio::sync::oneshot;

/// The keep-alive (`tailcfg.MapResponse.KeepAlive`). The bytes never change: newer clients learn them and skip
/// decoding.
pub const KEEP_ALIVE: &[u8] = br#"{"KeepAlive":true}"#;

const LENGTH_BYTES: usize = 4;
/// zstd's fastest.
const LEVEL_FAST: i32 = 1;
/// Saves 7% of peers with endpoints and takes ten times as long. Level 16 saves 3% more, in ten times that.
const LEVEL_THOROUGH: i32 = 9;
/// Shorter matches are mostly chance in hexadecimal keys, and cost more than they save.
const MATCH_BYTES_MIN: u32 = 7;
/// Shorter JSON for one client is stored as it is: it fits one packet either way.
const COMPRESS_BYTES_MIN: usize = 640;
/// Magic number, no content size, a window of 1 KiB (RFC 8878, 3.1.1).
const STORED_HEADER: [u8; 6] = [0x28, 0xb5, 0x2f, 0xfd, 0, 0];
/// How much of a frame is copied for HTTP/2 at a time; the rest stays shared with other clients. With the headers of
/// HTTP/2, Noise and TLS it is one write, below the 64 KiB that the kernel passes on at once.
pub const WRITE_BYTES_MAX: usize = 60 << 10;

/// How one client wants its frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameEncoding {
    /// JSON as it is: the Rust client.
    Plain,
    /// Concatenated zstd frames: the Go client, which decompresses whatever comes (`zstdframe.AppendDecode`).
    Zstd,
}

impl FrameEncoding {
    /// From `MapRequest.Compress`.
    pub fn asked(compress: &str) -> FrameEncoding {
        match compress {
            "zstd" => FrameEncoding::Zstd,
            _ => FrameEncoding::Plain,
        }
    }

    /// One frame with `json` inside.
    pub fn frame(self, json: &[u8]) -> io::Result<Bytes> {
        Ok(self.encode(&json.to_vec().into())?.take(usize::MAX))
    }

    /// Encodes a frame. Its shared parts are compressed once for all clients.
    pub fn encode(self, frame: &MapFrame) -> io::Result<EncodedFrame> {
        let compress_part = |part: &FramePart| match part {
            FramePart::Own(json) if json.len() < COMPRESS_BYTES_MIN => Ok(store(json).into()),
            FramePart::Own(json) => compress(json, Effort::Fast).map(Bytes::from),
            FramePart::Shared(chunk) => chunk.compressed(compress).cloned().map(Bytes::from_owner),
        };
        let mut encoded = match self {
            FrameEncoding::Plain => EncodedFrame::from(Bytes::from(frame.to_json())),
            FrameEncoding::Zstd => EncodedFrame {
                parts: frame.parts().iter().map(compress_part).collect::<io::Result<_>>()?,
                on_drop: None,
            },
        };
        let length = u32::try_from(encoded.remaining())
            .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "a map of more than 4 GiB cannot be framed"))?;
        encoded.parts.push_front(Bytes::copy_from_slice(&length.to_le_bytes()));
        Ok(encoded)
    }

    /// The keep-alive frame; always the same bytes.
    pub fn keep_alive(self) -> Bytes {
        static PLAIN: OnceLock<Bytes> = OnceLock::new();
        static ZSTD: OnceLock<Bytes> = OnceLock::new();
        let slot = match self {
            FrameEncoding::Plain => &PLAIN,
            FrameEncoding::Zstd => &ZSTD,
        };
        slot.get_or_init(|| self.frame(KEEP_ALIVE).expect("eighteen bytes compress")).clone()
    }
}

/// The bytes of a frame that are not sent yet.
#[derive(Debug, Default)]
pub struct EncodedFrame {
    parts: VecDeque<Bytes>,
    on_drop: Option<oneshot::Sender<()>>,
}

impl From<Bytes> for EncodedFrame {
    fn from(bytes: Bytes) -> EncodedFrame {
        EncodedFrame { parts: [bytes].into(), on_drop: None }
    }
}

impl EncodedFrame {
    /// How many bytes are left.
    pub fn remaining(&self) -> usize {
        self.parts.iter().map(Bytes::len).sum()
    }

    /// Resolves when the connection has the last byte, so that a ping would follow it, or the frame was dropped.
    pub fn released(&mut self) -> impl Future<Output = ()> + use<> {
        let (on_drop, dropped) = oneshot::channel();
        self.on_drop = Some(on_drop);
        async move { dropped.await.unwrap_or_default() }
    }

    /// Takes the next bytes as one buffer: each buffer costs a system call.
    pub fn take(&mut self, bytes_max: usize) -> Bytes {
        let (wanted, on_drop) = (self.remaining().min(bytes_max), self.on_drop.take());
        let mut taken = BytesMut::with_capacity(wanted);
        self.take_parts(wanted, |part| taken.put(part));
        match on_drop {
            Some(on_drop) if self.parts.is_empty() => Bytes::from_owner(LastBytes { taken, _on_drop: on_drop }),
            on_drop => {
                self.on_drop = on_drop;
                taken.freeze()
            }
        }
    }

    /// Takes the next bytes without copying them.
    pub fn take_parts(&mut self, mut bytes_max: usize, mut take: impl FnMut(Bytes)) {
        while let Some(mut part) = self.parts.pop_front() {
            if part.len() > bytes_max {
                take(part.split_to(bytes_max));
                return self.parts.push_front(part);
            }
            bytes_max -= part.len();
            take(part);
        }
        // An idle stream keeps no memory of its last frame.
        *self = EncodedFrame::default();
    }
}

/// The end of a frame. `h2` lets pings overtake data until it has written and dropped it.
struct LastBytes {
    taken: BytesMut,
    _on_drop: oneshot::Sender<()>,
}

impl AsRef<[u8]> for LastBytes {
    fn as_ref(&self) -> &[u8] {
        &self.taken
    }
}

thread_local! {
    /// A compressor's tables cost more to allocate than a small map costs to compress.
    static COMPRESSOR: RefCell<Option<zstd::bulk::Compressor<'static>>> = const { RefCell::new(None) };
}

/// One zstd frame with short JSON as it is.
fn store(json: &[u8]) -> Vec<u8> {
    let last_raw_block = ((json.len() << 3) | 1).to_le_bytes();
    [&STORED_HEADER, &last_raw_block[..3], json].concat()
}

/// One zstd frame without a content size: with one, the Go client copies all it has decoded so far for every frame.
fn compress(json: &[u8], effort: Effort) -> io::Result<Vec<u8>> {
    let mut compressed = match effort {
        Effort::Fast => COMPRESSOR.with_borrow_mut(|slot| match slot {
            Some(compressor) => compressor.compress(json),
            None => slot.insert(compressor(LEVEL_FAST)?).compress(json),
        }),
        Effort::Thorough => compressor(LEVEL_THOROUGH)?.compress(json),
    }?;
    compressed.shrink_to_fit();
    Ok(compressed)
}

fn compressor(level: i32) -> io::Result<zstd::bulk::Compressor<'static>> {
    let mut compressor = zstd::bulk::Compressor::new(level)?;
    compressor.include_contentsize(false)?;
    compressor.set_parameter(zstd::zstd_safe::CParameter::MinMatch(MATCH_BYTES_MIN))?;
    Ok(compressor)
}

/// The client's half, for tests and simulated clients.
pub struct FrameReader {
    arrived: BytesMut,
    coding: FrameEncoding,
    payload_bytes_max: usize,
}

impl FrameReader {
    /// Reads frames coded like this; longer ones than `payload_bytes_max`, before and after decompression, are errors.
    pub fn new(coding: FrameEncoding, payload_bytes_max: usize) -> FrameReader {
        FrameReader { arrived: BytesMut::new(), coding, payload_bytes_max }
    }

    /// Takes what came off the line.
    pub fn push(&mut self, bytes: &[u8]) {
        self.arrived.extend_from_slice(bytes);
    }

    /// The JSON of the next frame that is complete.
    pub fn next_json(&mut self) -> io::Result<Option<Vec<u8>>> {
        let Some(length) = self.arrived.get(..LENGTH_BYTES) else { return Ok(None) };
        let length = u32::from_le_bytes(length.try_into().expect("four bytes")) as usize;
        if length > self.payload_bytes_max {
            return Err(io::Error::new(io::ErrorKind::InvalidData, format!("map frame of {length} bytes")));
        }
        if self.arrived.len() < LENGTH_BYTES + length {
            return Ok(None);
        }
        let frame = self.arrived.split_to(LENGTH_BYTES + length);
        let payload = &frame[LENGTH_BYTES..];
        Ok(Some(match self.coding {
            FrameEncoding::Plain => payload.to_vec(),
            FrameEncoding::Zstd => zstd::bulk::decompress(payload, self.payload_bytes_max)?,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_go_both_ways() {
        for coding in [FrameEncoding::Plain, FrameEncoding::Zstd] {
            let long = vec![b'x'; 100_000];
            let mut unframer = FrameReader::new(coding, 1 << 20);
            let mut wire = coding.frame(&long).unwrap().to_vec();
            wire.extend_from_slice(&coding.keep_alive());
            for chunk in wire.chunks(7) {
                unframer.push(chunk);
            }
            assert_eq!(unframer.next_json().unwrap().unwrap(), long);
            assert_eq!(unframer.next_json().unwrap().unwrap(), KEEP_ALIVE);
            assert_eq!(unframer.next_json().unwrap(), None);
        }
    }

    #[test]
    fn a_frame_in_parts_decodes_to_its_json() {
        for length in [0, 1, COMPRESS_BYTES_MIN - 1, COMPRESS_BYTES_MIN, 200_000] {
            let text: Vec<u8> = (0..).flat_map(|number: u32| number.to_string().into_bytes()).take(length).collect();
            let chunk = netmap::SharedChunk::new(vec![text.clone().into(), b"1"[..].into()]);
            let parts = [FramePart::Own(text.clone()), FramePart::Shared(chunk.clone()), FramePart::Own(b"}".into())];
            let frame = MapFrame::from_iter(parts);
            for coding in [FrameEncoding::Plain, FrameEncoding::Zstd] {
                let (mut encoded, mut reader) = (coding.encode(&frame).unwrap(), FrameReader::new(coding, 1 << 20));
                while encoded.remaining() > 0 {
                    reader.push(&encoded.take(333));
                }
                assert_eq!(reader.next_json().unwrap().unwrap(), [&text[..], &text, b",1}"].concat());
            }
            let compressed = chunk.compressed(|_, _| Err("compressed twice")).unwrap();
            assert_eq!(zstd::zstd_safe::get_frame_content_size(compressed).unwrap(), None);
        }
    }

    #[test]
    fn a_chunk_that_was_compressed_again_decodes_to_its_json() {
        let text: Vec<u8> = (0..20_000_u64)
            .flat_map(|number| format!("{{\"Name\":\"node-{}\"}}", number * number % 997).into_bytes())
            .collect();
        let frame = MapFrame::from_iter([FramePart::Shared(netmap::SharedChunk::new(vec![text.clone().into()]))]);
        let sent: Vec<_> = (0..100).map(|_| FrameEncoding::Zstd.encode(&frame).unwrap().take(usize::MAX)).collect();
        assert!(sent[99].len() < sent[0].len());
        let mut reader = FrameReader::new(FrameEncoding::Zstd, 1 << 20);
        reader.push(&sent[99]);
        assert_eq!(reader.next_json().unwrap().unwrap(), text);
    }

    #[test]
    fn the_layout_is_the_clients() {
        assert_eq!(FrameEncoding::asked("zstd"), FrameEncoding::Zstd);
        assert_eq!(FrameEncoding::asked(""), FrameEncoding::Plain);
        assert_eq!(FrameEncoding::Plain.keep_alive()[..], *b"\x12\0\0\0{\"KeepAlive\":true}");
        let squeezed = FrameEncoding::Zstd.keep_alive();
        assert_eq!(squeezed[4..8], [0x28, 0xb5, 0x2f, 0xfd], "zstd magic");
        assert_eq!(squeezed, FrameEncoding::Zstd.keep_alive());
        assert_eq!(squeezed, FrameEncoding::Zstd.frame(KEEP_ALIVE).unwrap());
    }

    #[test]
    fn an_endless_frame_is_refused() {
        let mut unframer = FrameReader::new(FrameEncoding::Plain, 10);
        unframer.push(&[11, 0, 0, 0]);
        assert!(unframer.next_json().is_err());
    }
}
