//! Noise: both messages of the handshake, and the records after it.

use bytes::BytesMut;
use node::control::noise::{
    frame::{PLAINTEXT_BYTES_MAX, Records},
    handshake::{self, INITIATION_BYTES, Initiator, RESPONSE_BYTES},
    public_key,
};

use crate::fixed_entropy;

const SERVER_KEY: [u8; 32] = [1; 32];
const CLIENT_KEY: [u8; 32] = [2; 32];

/// The first byte says what the rest is.
pub fn check(input: &[u8]) -> bool {
    let Some((kind, bytes)) = input.split_first() else { return false };
    match kind % 4 {
        0 => handshake::respond(&SERVER_KEY, bytes, &fixed_entropy()).is_ok(),
        1 => initiate().0.finish(bytes).is_ok(),
        2 => only_sent_records_open(bytes),
        _ => records_survive_any_split(bytes),
    }
}

const PLAINTEXTS: [&[u8]; 3] = [b"first", b"", b"third record"];

fn only_sent_records_open(wire: &[u8]) -> bool {
    let (_, mut server, _) = connect();
    let (mut wire, mut received) = (BytesMut::from(wire), BytesMut::new());
    while server.open(&mut wire, &mut received) == Ok(true) {}
    assert!(PLAINTEXTS.concat().starts_with(&received), "a record that was not sent is accepted");
    !received.is_empty()
}

/// Each four bytes give the length of a record, and that of the pieces in which it arrives.
fn records_survive_any_split(plan: &[u8]) -> bool {
    let (mut client, mut server, _) = connect();
    let (mut sent, mut received, mut arrived) = (Vec::new(), BytesMut::new(), BytesMut::new());
    for [a, b, c, d] in plan.as_chunks::<4>().0.iter().take(8) {
        let plaintext = vec![*c; usize::from(u16::from_be_bytes([*a, *b])) % (2 * PLAINTEXT_BYTES_MAX)];
        let mut wire = BytesMut::new();
        let is_sealed = client.seal(&plaintext, &mut wire).is_ok();
        assert_eq!(is_sealed, plaintext.len() <= PLAINTEXT_BYTES_MAX);
        sent.extend(if is_sealed { plaintext } else { Vec::new() });
        for piece in wire.chunks(usize::from(*d) + 1) {
            arrived.extend_from_slice(piece);
            while server.open(&mut arrived, &mut received).expect("a record of the client") {}
        }
    }
    assert!(sent == received && arrived.is_empty());
    !sent.is_empty()
}

fn initiate() -> (Initiator, [u8; INITIATION_BYTES]) {
    handshake::initiate(&CLIENT_KEY, &public_key(&SERVER_KEY), 1, &fixed_entropy()).expect("valid keys")
}

/// The client's end, the server's, and the server's message.
fn connect() -> (Records, Records, [u8; RESPONSE_BYTES]) {
    let (initiator, initiation) = initiate();
    let (response, server) = handshake::respond(&SERVER_KEY, &initiation, &fixed_entropy()).expect("a valid message");
    let client = initiator.finish(&response).expect("a valid message");
    (Records::new(client.transport), Records::new(server.transport), response)
}

pub fn seeds() -> Vec<Vec<u8>> {
    let (mut client, _, response) = connect();
    let mut records = BytesMut::new();
    for plaintext in PLAINTEXTS {
        client.seal(plaintext, &mut records).expect("a short record");
    }
    let parts: [&[u8]; 4] = [&initiate().1, &response, &records, &[0, 100, 1, 6, 15, 237, 2, 255]];
    (0..).zip(parts).map(|(kind, part)| [&[kind], part].concat()).collect()
}
