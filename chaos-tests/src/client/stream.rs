//! The map stream: length-prefixed frames, zstd or plain.

use std::{io::Read, time::Duration};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;

/// The client gives a stream up when nothing came for so long (`direct.go`, the map watchdog).
pub const WATCHDOG: Duration = Duration::from_secs(120);

/// The largest frame, packed or not.
const FRAME_BYTES_MAX: usize = 64 << 20;
/// No keep-alive is longer, packed or not.
const KEEP_ALIVE_BYTES_MAX: usize = 64;
/// The same for a question of the server. hsraft does not compress such short frames.
pub const QUESTION_BYTES_MAX: usize = 640;

/// The body of a streaming map request.
pub struct MapStream {
    body: h2::RecvStream,
    compressed: bool,
    buffer: Vec<u8>,
}

impl MapStream {
    pub(super) fn new(body: h2::RecvStream, compressed: bool) -> MapStream {
        MapStream { body, compressed, buffer: Vec::new() }
    }

    /// The next frame as JSON, keep-alives included; an error when the stream ended.
    pub async fn next(&mut self) -> Result<Vec<u8>> {
        let frame = tokio::time::timeout(WATCHDOG, self.next_frame()).await.context("the stream fell silent")??;
        self.decode(frame)
    }

    /// Discards the next frame and returns its length; none for a keep-alive or a question. For a load generator, which
    /// has no time to read maps. Not cancel safe.
    pub async fn skip(&mut self) -> Result<Option<usize>> {
        let skip = async {
            let length = self.next_length().await?;
            if length <= KEEP_ALIVE_BYTES_MAX {
                return Ok((self.next().await? != tailcfg::KEEP_ALIVE).then_some(length));
            }
            if length <= QUESTION_BYTES_MAX {
                let is_question = self.next_frame().await?.windows(13).take(16).any(|it| it == br#""PingRequest""#);
                return Ok((!is_question).then_some(length));
            }
            let (mut left, mut chunk) = (4 + length, Bytes::from(std::mem::take(&mut self.buffer)));
            while chunk.len() < left {
                left -= std::mem::take(&mut chunk).len();
                chunk = self.next_chunk().await?;
            }
            self.buffer = chunk[left..].to_vec();
            Ok(Some(length))
        };
        tokio::time::timeout(WATCHDOG, skip).await.context("the stream fell silent")?
    }

    /// Waits for the next frame and returns its length, without taking it.
    pub async fn next_length(&mut self) -> Result<usize> {
        self.fill(4).await?;
        let length = u32::from_le_bytes(self.buffer[..4].try_into()?) as usize;
        ensure!(length <= FRAME_BYTES_MAX, "a frame of {length} bytes");
        Ok(length)
    }

    async fn next_frame(&mut self) -> Result<Vec<u8>> {
        // Nothing is taken out before the whole frame is there: a caller may give up waiting and come back.
        let length = self.next_length().await?;
        self.fill(4 + length).await?;
        let frame = self.buffer[4..4 + length].to_vec();
        self.buffer = self.buffer[4 + length..].to_vec();
        Ok(frame)
    }

    fn decode(&self, frame: Vec<u8>) -> Result<Vec<u8>> {
        if !self.compressed {
            return Ok(frame);
        }
        let mut json = Vec::new();
        let mut unpacked = zstd::stream::read::Decoder::new(frame.as_slice())?.take(FRAME_BYTES_MAX as u64);
        unpacked.read_to_end(&mut json).context("a frame that is not zstd")?;
        Ok(json)
    }

    async fn fill(&mut self, bytes: usize) -> Result<()> {
        while self.buffer.len() < bytes {
            let chunk = self.next_chunk().await?;
            self.buffer.extend_from_slice(&chunk);
        }
        Ok(())
    }

    async fn next_chunk(&mut self) -> Result<Bytes> {
        let chunk = self.body.data().await.context("the server ended the stream")??;
        self.body.flow_control().release_capacity(chunk.len())?;
        Ok(chunk)
    }
}

/// A whole body, up to a limit.
pub(super) async fn collect(mut body: h2::RecvStream, bytes_max: usize) -> Result<Vec<u8>> {
    let mut all = Vec::new();
    while let Some(chunk) = body.data().await {
        let chunk = chunk?;
        body.flow_control().release_capacity(chunk.len())?;
        all.extend_from_slice(&chunk);
        ensure!(all.len() <= bytes_max, "an answer of more than {bytes_max} bytes");
    }
    Ok(all)
}
