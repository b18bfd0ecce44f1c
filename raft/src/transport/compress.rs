//! Compression of large frames, for members that have said that they read it.

use bytes::Bytes;
use tonic::Status;

use crate::transport::{MESSAGE_BYTES_MAX, proto::Frame};

/// Smaller frames fit into a few packets anyway.
const COMPRESS_FROM_BYTES: usize = 4 << 10;
/// Hundreds of megabytes a second: it runs on Raft's threads.
const LEVEL: i32 = 1;

impl Frame {
    pub fn new(kind: u32, data: impl Into<Bytes>) -> Frame {
        Frame { kind, data: data.into(), ..Frame::default() }
    }

    /// Compressed if that is `allowed`, and worth it.
    pub fn compressed_if(self, allowed: bool) -> Frame {
        if !allowed || self.data.len() < COMPRESS_FROM_BYTES {
            return self;
        }
        Some(self.compress()).filter(|smaller| smaller.data.len() < self.data.len()).unwrap_or(self)
    }

    pub fn compress(&self) -> Frame {
        let data = zstd::bulk::compress(&self.data, LEVEL).expect("compression in memory does not fail");
        Frame { data: data.into(), compressed: true, ..*self }
    }

    /// The bytes as they were before compression.
    pub fn into_data(self) -> Result<Bytes, Status> {
        if !self.compressed {
            return Ok(self.data);
        }
        let size = zstd::zstd_safe::get_frame_content_size(&self.data).ok().flatten();
        let size = size.filter(|size| *size <= MESSAGE_BYTES_MAX as u64);
        let size = size.ok_or_else(|| Status::invalid_argument("a compressed frame is damaged or too large"))?;
        let data = zstd::bulk::decompress(&self.data, size as usize);
        data.map(Bytes::from).map_err(|error| Status::invalid_argument(format!("a compressed frame: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_frames_that_shrink_are_compressed() {
        let text = Frame::new(3, "a policy ".repeat(1000));
        let sent = text.clone().compressed_if(true);
        assert!(sent.compressed && sent.kind == 3 && sent.data.len() < 100);
        assert_eq!(sent.into_data().unwrap(), text.data);
        assert_eq!(text.clone().compressed_if(false), text);
        let random = Frame::new(0, world::real::entropy().bytes::<8192>().to_vec());
        for frame in [Frame::new(0, vec![0; 100]), random] {
            assert_eq!(frame.clone().compressed_if(true), frame);
        }
    }

    #[test]
    fn damaged_and_oversized_frames_are_refused() {
        assert!(Frame::new(0, vec![0; MESSAGE_BYTES_MAX + 1]).compress().into_data().is_err());
        let whole = Frame::new(0, "a policy ".repeat(1000)).compress();
        for length in 0..whole.data.len() {
            assert!(Frame { data: whole.data.slice(..length), ..whole.clone() }.into_data().is_err(), "{length}");
        }
    }
}
