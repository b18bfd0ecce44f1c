//! STUN binding requests.

use std::net::{Ipv6Addr, SocketAddr};

use derp::stun;

const HEADER_BYTES: usize = 20;

pub fn check(input: &[u8]) -> bool {
    // A fuzzer cannot guess the checksum, behind which the attributes are read.
    let results = [is_answered(input), with_fingerprint(input).is_some_and(|request| is_answered(&request))];
    results.contains(&true)
}

fn is_answered(request: &[u8]) -> bool {
    let Some(transaction) = stun::parse_request(request) else { return false };
    let response = stun::response(&transaction, SocketAddr::from((Ipv6Addr::LOCALHOST, 41641)));
    assert_eq!(response[8..HEADER_BYTES], request[8..HEADER_BYTES]);
    assert!(response.len() <= request.len() + 4, "a small request must not cause a large response");
    true
}

/// Corrects the length and appends a FINGERPRINT attribute (RFC 8489, 14.7).
fn with_fingerprint(input: &[u8]) -> Option<Vec<u8>> {
    let length = u16::try_from(input.len().checked_sub(HEADER_BYTES)? + 8).ok()?;
    let mut request = input.to_vec();
    request[2..4].copy_from_slice(&length.to_be_bytes());
    let mut crc = flate2::Crc::new();
    crc.update(&request);
    request.extend([0x80, 0x28, 0, 4]);
    request.extend((crc.sum() ^ 0x5354_554e).to_be_bytes());
    Some(request)
}

pub fn seeds() -> Vec<Vec<u8>> {
    let request = stun::request(&[9; 12]);
    vec![request[..request.len() - 8].to_vec(), request]
}
