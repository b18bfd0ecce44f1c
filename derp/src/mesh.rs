//! Packets between the relays of one cluster.
//!
//! A client may send to another relay than its peer uses. A packet for a key that is not connected here is offered to
//! the others, which deliver it or drop it: it is never forwarded twice. The caller carries the packets.

use bytes::Bytes;
use tailcfg::NodeKey;

const KEY_BYTES: usize = 32;

/// Source key, destination key and packet, as in the payload of DERP's ForwardPacket frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardedPacket(Bytes);

impl ForwardedPacket {
    pub(crate) fn new(from: &NodeKey, to: &NodeKey, packet: &[u8]) -> ForwardedPacket {
        ForwardedPacket([&from.0[..], &to.0, packet].concat().into())
    }

    /// `None`: too short for the keys, or too long for a frame.
    pub fn from_wire(bytes: Bytes) -> Option<ForwardedPacket> {
        let packet_bytes = bytes.len().checked_sub(2 * KEY_BYTES)?;
        (packet_bytes <= crate::frame::PACKET_BYTES_MAX).then_some(ForwardedPacket(bytes))
    }

    /// What [`ForwardedPacket::from_wire`] reads.
    pub fn to_wire(&self) -> Bytes {
        self.0.clone()
    }

    /// The sender.
    pub fn source(&self) -> NodeKey {
        self.key_at(0)
    }

    /// The receiver.
    pub fn destination(&self) -> NodeKey {
        self.key_at(KEY_BYTES)
    }

    pub(crate) fn packet(&self) -> &[u8] {
        &self.0[2 * KEY_BYTES..]
    }

    fn key_at(&self, at: usize) -> NodeKey {
        NodeKey(self.0[at..at + KEY_BYTES].try_into().expect("the length of a key"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_are_checked() {
        let longest = 64 + crate::frame::PACKET_BYTES_MAX;
        for (length, is_valid) in [(0, false), (63, false), (64, true), (longest, true), (longest + 1, false)] {
            assert_eq!(ForwardedPacket::from_wire(vec![0; length].into()).is_some(), is_valid, "{length}");
        }
    }
}
