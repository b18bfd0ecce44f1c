//! Reads the frames of HTTP/2 (RFC 9113) as far as one open stream needs them, in constant memory. Headers and data are
//! skipped.

use bytes::Bytes;

pub const HEAD_BYTES: usize = 9;
/// The default of SETTINGS_MAX_FRAME_SIZE, which this server does not raise.
pub const FRAME_BYTES_DEFAULT: usize = 16_384;
/// The highest stream id, and the largest window.
pub const U31_MAX: u32 = (1 << 31) - 1;

pub const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
pub const SETTINGS: u8 = 4;
pub const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
/// END_STREAM in DATA and HEADERS, ACK in SETTINGS and PING.
pub const END_OR_ACK: u8 = 1;

const INITIAL_WINDOW_SIZE: u16 = 4;
const MAX_FRAME_SIZE: u16 = 5;
const SETTING_BYTES: usize = 6;
const FRAME_BYTES_MAX: u32 = (1 << 24) - 1;

/// The connection cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed HTTP/2 frame: {0}")]
pub struct MalformedFrame(pub &'static str);

/// A frame, or one of its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameEvent {
    Headers {
        stream: u32,
        is_end: bool,
    },
    Data {
        stream: u32,
        bytes: usize,
        is_end: bool,
    },
    Reset {
        stream: u32,
    },
    InitialWindow(u32),
    FrameBytesMax(usize),
    /// The end of a frame with settings, which must be acknowledged.
    Settings,
    Ping {
        payload: [u8; 8],
        is_answer: bool,
    },
    GoAway {
        last_stream: u32,
    },
    /// Stream 0 is the connection.
    WindowUpdate {
        stream: u32,
        bytes: u32,
    },
}

/// One direction of a connection.
pub struct FrameScanner {
    frame_bytes_max: usize,
    head: [u8; HEAD_BYTES],
    /// Bytes of the current frame that were read, with its head.
    read: usize,
    /// The beginning of the payload, or the current setting.
    field: [u8; 8],
}

impl FrameScanner {
    pub fn new(frame_bytes_max: usize) -> FrameScanner {
        FrameScanner { frame_bytes_max, head: [0; HEAD_BYTES], read: 0, field: [0; 8] }
    }

    pub fn is_between_frames(&self) -> bool {
        self.read == 0
    }

    /// Reads up to the next event; none when `bytes` is used up. After an error the scanner must not be used.
    pub fn next(&mut self, bytes: &mut &[u8]) -> Result<Option<FrameEvent>, MalformedFrame> {
        loop {
            let event = if self.read >= HEAD_BYTES && self.read == HEAD_BYTES + self.length() {
                self.read = 0;
                self.frame()?
            } else if bytes.is_empty() {
                return Ok(None);
            } else {
                self.advance(bytes)?
            };
            if event.is_some() {
                return Ok(event);
            }
        }
    }

    fn advance(&mut self, bytes: &mut &[u8]) -> Result<Option<FrameEvent>, MalformedFrame> {
        let Some(at) = self.read.checked_sub(HEAD_BYTES) else {
            self.read += fill(&mut self.head[self.read..], bytes);
            return if self.read == HEAD_BYTES { self.check_head().map(|()| None) } else { Ok(None) };
        };
        if self.head[3] == SETTINGS {
            self.read += fill(&mut self.field[at % SETTING_BYTES..SETTING_BYTES], bytes);
            return if (self.read - HEAD_BYTES).is_multiple_of(SETTING_BYTES) { self.setting() } else { Ok(None) };
        }
        let kept = self.length().min(self.field.len());
        if at < kept {
            self.read += fill(&mut self.field[at..kept], bytes);
        } else {
            let skipped = bytes.len().min(self.length() - at);
            (*bytes, self.read) = (&bytes[skipped..], self.read + skipped);
        }
        Ok(None)
    }

    fn check_head(&self) -> Result<(), MalformedFrame> {
        let (length, is_of_connection) = (self.length(), self.stream() == 0);
        let is_valid = match self.head[3] {
            DATA | HEADERS => !is_of_connection,
            RST_STREAM => !is_of_connection && length == 4,
            SETTINGS => is_of_connection && length.is_multiple_of(SETTING_BYTES) && (length == 0 || !self.is_flagged()),
            PING => is_of_connection && length == 8,
            GOAWAY => is_of_connection && length >= 8,
            WINDOW_UPDATE => length == 4,
            _ => true,
        };
        match is_valid && length <= self.frame_bytes_max {
            true => Ok(()),
            false => Err(MalformedFrame("wrong length or stream")),
        }
    }

    fn setting(&self) -> Result<Option<FrameEvent>, MalformedFrame> {
        let [high, low, a, b, c, d, ..] = self.field;
        match (u16::from_be_bytes([high, low]), u32::from_be_bytes([a, b, c, d])) {
            (INITIAL_WINDOW_SIZE, bytes @ 0..=U31_MAX) => Ok(Some(FrameEvent::InitialWindow(bytes))),
            (MAX_FRAME_SIZE, bytes @ ..=FRAME_BYTES_MAX) if bytes as usize >= FRAME_BYTES_DEFAULT => {
                Ok(Some(FrameEvent::FrameBytesMax(bytes as usize)))
            }
            (INITIAL_WINDOW_SIZE | MAX_FRAME_SIZE, _) => Err(MalformedFrame("setting out of range")),
            _ => Ok(None),
        }
    }

    fn frame(&self) -> Result<Option<FrameEvent>, MalformedFrame> {
        let (stream, is_flagged, number) = (self.stream(), self.is_flagged(), u31(&self.field));
        Ok(Some(match self.head[3] {
            DATA => FrameEvent::Data { stream, bytes: self.length(), is_end: is_flagged },
            HEADERS => FrameEvent::Headers { stream, is_end: is_flagged },
            RST_STREAM => FrameEvent::Reset { stream },
            SETTINGS if !is_flagged => FrameEvent::Settings,
            PING => FrameEvent::Ping { payload: self.field, is_answer: is_flagged },
            GOAWAY => FrameEvent::GoAway { last_stream: number },
            WINDOW_UPDATE if number == 0 => return Err(MalformedFrame("window update of zero")),
            WINDOW_UPDATE => FrameEvent::WindowUpdate { stream, bytes: number },
            _ => return Ok(None),
        }))
    }

    fn length(&self) -> usize {
        u32::from_be_bytes([0, self.head[0], self.head[1], self.head[2]]) as usize
    }

    fn is_flagged(&self) -> bool {
        self.head[4] & END_OR_ACK != 0
    }

    fn stream(&self) -> u32 {
        u31(&self.head[5..])
    }
}

/// The head of a frame.
pub fn head(kind: u8, flags: u8, stream: u32, length: usize) -> Bytes {
    [&(length as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes()].concat().into()
}

fn u31(bytes: &[u8]) -> u32 {
    u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]) & U31_MAX
}

fn fill(into: &mut [u8], bytes: &mut &[u8]) -> usize {
    let (taken, rest) = bytes.split_at(into.len().min(bytes.len()));
    into[..taken.len()].copy_from_slice(taken);
    *bytes = rest;
    taken.len()
}

/// How much the client allows the server to send (RFC 9113, 6.9).
#[derive(Clone, Copy, Debug)]
pub(super) struct SendLimits {
    pub connection_window: i64,
    /// The window of a stream is this, plus its updates, minus its data.
    pub initial_window: i64,
    pub frame_bytes_max: usize,
}

impl Default for SendLimits {
    fn default() -> SendLimits {
        SendLimits { connection_window: 65_535, initial_window: 65_535, frame_bytes_max: FRAME_BYTES_DEFAULT }
    }
}

impl SendLimits {
    /// Applies a frame of the client.
    pub fn update(&mut self, event: FrameEvent) {
        match event {
            FrameEvent::InitialWindow(bytes) => self.initial_window = bytes.into(),
            FrameEvent::FrameBytesMax(bytes) => self.frame_bytes_max = bytes,
            FrameEvent::WindowUpdate { stream: 0, bytes } => self.connection_window += i64::from(bytes),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
        [&head(kind, flags, stream, payload.len()), payload].concat()
    }

    fn events(bytes: &[u8], step: usize) -> Result<Vec<FrameEvent>, MalformedFrame> {
        let (mut scanner, mut events) = (FrameScanner::new(FRAME_BYTES_DEFAULT), Vec::new());
        for mut chunk in bytes.chunks(step) {
            while let Some(event) = scanner.next(&mut chunk)? {
                events.push(event);
            }
        }
        assert!(scanner.is_between_frames());
        Ok(events)
    }

    #[test]
    fn frames_are_read_in_pieces_of_any_size() {
        let bytes = [
            frame(SETTINGS, 0, 0, &[0, 2, 0, 0, 0, 0, 0, 4, 0, 0x40, 0, 0, 0, 5, 0, 0x10, 0, 0]),
            frame(SETTINGS, END_OR_ACK, 0, &[]),
            frame(HEADERS, 4, 1, &[7; 30]),
            frame(0x42, 0xff, 9, &[1; 3]),
            frame(PING, END_OR_ACK, 0, b"12345678"),
            frame(WINDOW_UPDATE, 0, 1, &[0x80, 0, 1, 0]),
            frame(GOAWAY, 0, 0, b"\0\0\0\x03\0\0\0\0debug data"),
            frame(RST_STREAM, 0, 3, &[0, 0, 0, 8]),
            frame(DATA, END_OR_ACK, 1, &[]),
        ];
        let expected = [
            FrameEvent::InitialWindow(4 << 20),
            FrameEvent::FrameBytesMax(1 << 20),
            FrameEvent::Settings,
            FrameEvent::Headers { stream: 1, is_end: false },
            FrameEvent::Ping { payload: *b"12345678", is_answer: true },
            FrameEvent::WindowUpdate { stream: 1, bytes: 256 },
            FrameEvent::GoAway { last_stream: 3 },
            FrameEvent::Reset { stream: 3 },
            FrameEvent::Data { stream: 1, bytes: 0, is_end: true },
        ];
        for step in 1..200 {
            assert_eq!(events(&bytes.concat(), step).unwrap(), expected, "{step}");
        }
    }

    #[test]
    fn malformed_frames_are_refused() {
        for bytes in [
            frame(DATA, 0, 0, &[]),
            frame(DATA, 0, 1, &[0; FRAME_BYTES_DEFAULT + 1]),
            frame(RST_STREAM, 0, 1, &[0; 3]),
            frame(SETTINGS, 0, 0, &[0; 5]),
            frame(SETTINGS, END_OR_ACK, 0, &[0; 6]),
            frame(SETTINGS, 0, 0, &[0, 4, 0x80, 0, 0, 0]),
            frame(SETTINGS, 0, 0, &[0, 5, 0, 0, 0, 0]),
            frame(PING, 0, 1, &[0; 8]),
            frame(PING, 0, 0, &[0; 7]),
            frame(GOAWAY, 0, 0, &[0; 4]),
            frame(WINDOW_UPDATE, 0, 0, &[0; 4]),
        ] {
            assert!(events(&bytes, 5).is_err(), "{:?}", &bytes[..HEAD_BYTES]);
        }
    }
}
