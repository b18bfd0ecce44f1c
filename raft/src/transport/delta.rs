//! Sends only what has changed since the previous message of a stream: heartbeats, probes and reports repeat themselves.
//!
//! A message is a sequence of MessagePack tokens: values, and the heads of maps and lists. A delta alternates the number
//! of tokens to keep and the token that replaces the next one. A message with more or fewer tokens is sent whole.

use bytes::Bytes;
use rmp::Marker;
use tonic::Status;

use crate::transport::{
    MESSAGE_BYTES_MAX,
    proto::{Coding, Frame},
};

/// One end of a stream.
#[derive(Default)]
pub struct Deltas {
    sent: Bytes,
    received: Bytes,
}

impl Deltas {
    pub fn encode(&mut self, kind: u32, message: impl Into<Bytes>) -> Frame {
        let previous = std::mem::replace(&mut self.sent, message.into());
        match make_delta(&previous, &self.sent) {
            Some(delta) => Frame { coding: Coding::Delta.into(), ..Frame::new(0, delta) },
            None => Frame { coding: Coding::Base.into(), ..Frame::new(kind, self.sent.clone()) },
        }
    }

    /// After an error the stream cannot be used any more.
    pub fn decode(&mut self, frame: Frame) -> Result<Bytes, Status> {
        let invalid = || Status::invalid_argument("a frame does not fit the one before it");
        self.received = match Coding::try_from(frame.coding).map_err(|_| invalid())? {
            Coding::Plain => return frame.into_data(),
            Coding::Base => frame.into_data()?,
            Coding::Delta => apply_delta(&self.received, &frame.data).ok_or_else(invalid)?.into(),
        };
        Ok(self.received.clone())
    }
}

/// `None` if the message must be sent whole.
pub fn make_delta(mut previous: &[u8], mut message: &[u8]) -> Option<Vec<u8>> {
    let (mut delta, mut kept, whole) = (Vec::new(), 0, message.len());
    while !previous.is_empty() || !message.is_empty() {
        let (old, new) = (take_token(&mut previous)?, take_token(&mut message)?);
        if old == new {
            kept += 1;
        } else {
            rmp::encode::write_uint(&mut delta, std::mem::take(&mut kept)).ok()?;
            delta.extend_from_slice(new);
        }
    }
    (delta.len() < whole).then_some(delta)
}

/// `None` if the delta does not fit the previous message.
pub fn apply_delta(mut previous: &[u8], mut delta: &[u8]) -> Option<Vec<u8>> {
    let mut message = Vec::with_capacity(previous.len());
    while !delta.is_empty() {
        for _ in 0..rmp::decode::read_int::<u32, _>(&mut delta).ok()? {
            message.extend_from_slice(take_token(&mut previous)?);
        }
        take_token(&mut previous)?;
        message.extend_from_slice(take_token(&mut delta)?);
    }
    message.extend_from_slice(previous);
    (message.len() <= MESSAGE_BYTES_MAX).then_some(message)
}

fn take_token<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let with_length = |width: usize| {
        let length = bytes.get(1..=width)?.iter().fold(0, |length, byte| length << 8 | usize::from(*byte));
        length.checked_add(1 + width)
    };
    let length = match Marker::from_u8(*bytes.first()?) {
        Marker::FixPos(_) | Marker::FixNeg(_) | Marker::Null | Marker::True | Marker::False => 1,
        Marker::FixArray(_) | Marker::FixMap(_) => 1,
        Marker::U8 | Marker::I8 => 2,
        Marker::U16 | Marker::I16 | Marker::Array16 | Marker::Map16 => 3,
        Marker::U32 | Marker::I32 | Marker::F32 | Marker::Array32 | Marker::Map32 => 5,
        Marker::U64 | Marker::I64 | Marker::F64 => 9,
        Marker::FixStr(length) => 1 + usize::from(length),
        Marker::Str8 | Marker::Bin8 => with_length(1)?,
        Marker::Str16 | Marker::Bin16 => with_length(2)?,
        Marker::Str32 | Marker::Bin32 => with_length(4)?,
        // Extension types, which no message has.
        _ => return None,
    };
    bytes.split_off(..length)
}

#[cfg(test)]
mod tests {
    use rand::{Rng, RngExt, SeedableRng, rngs::SmallRng};

    use super::*;
    use crate::{encoding::encode, health::HealthReport};

    fn change(report: &mut HealthReport, rng: &mut SmallRng) {
        let number = rng.next_u64() >> rng.random_range(0..64);
        match rng.random_range(0..7) {
            0 => report.applied = number,
            1 => report.clock_ms = number,
            2 => report.clock_ahead_ms = Some(-(number as i64 / 2)).filter(|_| !number.is_multiple_of(8)),
            3 => report.relay_key = "k".repeat(number as usize % 70_000),
            4 => report.reaches = (0..number % 20).collect(),
            _ => {}
        }
    }

    #[test]
    fn every_message_arrives_as_it_was_sent() {
        let (mut rng, mut report) = (SmallRng::seed_from_u64(1), HealthReport::default());
        let (mut sender, mut receiver, mut deltas) = (Deltas::default(), Deltas::default(), 0);
        for _ in 0..3_000 {
            change(&mut report, &mut rng);
            let frame = sender.encode(7, encode(&report));
            deltas += usize::from(frame.coding() == Coding::Delta);
            assert_eq!(receiver.decode(frame).unwrap(), encode(&report));
        }
        assert!((2_000..2_900).contains(&deltas), "{deltas}");
    }

    #[test]
    fn only_the_first_message_is_sent_whole() {
        let (mut leader, message) = (Deltas::default(), encode(&("term", 3)));
        let whole = leader.encode(10, message.clone());
        assert_eq!((whole.kind, &whole.data[..]), (10, &message[..]));
        assert_eq!(leader.encode(10, message).data.len(), 0);
        assert_eq!(leader.encode(10, encode(&("term", 4))).data.len(), 2);
    }

    #[test]
    fn random_deltas_are_refused_or_stay_within_their_input() {
        let (mut rng, previous) = (SmallRng::seed_from_u64(2), encode(&HealthReport::default()));
        let mut refused = 0;
        for _ in 0..200_000 {
            let mut bytes = vec![0; rng.random_range(1..12)];
            rng.fill_bytes(&mut bytes);
            bytes[0] %= 32;
            match apply_delta(&previous, &bytes) {
                Some(message) => assert!(message.len() <= previous.len() + bytes.len()),
                None => refused += 1,
            }
            assert_eq!(
                make_delta(&bytes, &bytes).and_then(|delta| apply_delta(&bytes, &delta)).unwrap_or(bytes.clone()),
                bytes
            );
        }
        assert!((100_000..200_000).contains(&refused), "{refused}");
        assert!(Deltas::default().decode(Frame { coding: 9, ..Frame::default() }).is_err());
    }
}
