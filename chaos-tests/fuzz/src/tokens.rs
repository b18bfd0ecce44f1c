//! Join tokens, recovery keys, API keys and pre-auth keys, as people paste them.

use api::key_format::{self, API, AUTH};
use raft::backup::RecoveryKey;

use crate::fixed_entropy;

pub fn check(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    [is_join_token(&text), is_recovery_key(&text), is_key(API, &text), is_key(AUTH, &text)].contains(&true)
}

fn is_join_token(text: &str) -> bool {
    let Some(cluster) = raft::token_cluster_id(text) else { return false };
    assert!(text.trim().starts_with(&format!("hsr1.{cluster}.")) && cluster.len() == 8);
    true
}

fn is_recovery_key(text: &str) -> bool {
    let Some(key) = RecoveryKey::parse(text) else { return false };
    assert!(RecoveryKey::parse(&key.text()).is_some_and(|again| again.text() == key.text()));
    true
}

fn is_key(kind: &str, text: &str) -> bool {
    let public = key_format::public_prefix(kind, text);
    assert!(public.len() <= key_format::PREFIX_LEN, "errors quote this part");
    let Some((prefix, secret)) = key_format::split(kind, text) else { return false };
    assert!(text.contains(prefix) && text.ends_with(secret) && secret.len() >= 20);
    assert_eq!(public, prefix);
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    let random = |bytes: &mut [u8]| bytes.fill(3);
    let texts = [
        format!("hsr1.abcd2345.{}.abcdefgh.{}", "a".repeat(52), "b".repeat(52)),
        RecoveryKey::new(&fixed_entropy()).text().to_string(),
        key_format::generate(API, &random).text,
        key_format::generate(AUTH, &random).text,
        format!("abcdefg.{}", "x".repeat(43)),
        "0123456789abcdef".repeat(3),
    ];
    texts.map(String::into_bytes).into()
}
