//! The password hashes in which Headscale keeps keys.

use argon2::{Algorithm, Argon2, Block, Params, Version};
use base64::{Engine, prelude::BASE64_STANDARD_NO_PAD};

use crate::offload::Queue;

/// Headscale uses 19 MiB and two passes.
const MEMORY_KIB_MAX: u32 = 64 << 10;
const PASSES_MAX: u32 = 4;

/// Whether a secret is the one of a bcrypt or Argon2id hash. Takes a tenth of a second.
pub async fn verify(secret: &str, hash: &str) -> bool {
    static HASHES: Queue = Queue::new();
    let matches = || match state_machine::is_argon2id(hash) {
        true => verify_argon2id(secret, hash),
        false => bcrypt::verify(secret, hash).ok(),
    };
    HASHES.run(matches).await == Some(true)
}

/// `$argon2id$v=19$m=19456,t=2,p=1$SALT$HASH`; `None` for another form, or for higher costs.
fn verify_argon2id(secret: &str, hash: &str) -> Option<bool> {
    let ["", _, "v=19", costs, salt, hash] = Vec::from_iter(hash.split('$'))[..] else { return None };
    let cost = |name: &str| costs.split(',').find_map(|cost| cost.strip_prefix(name)?.parse::<u32>().ok());
    let (memory, passes) = (cost("m=").filter(|it| *it <= MEMORY_KIB_MAX)?, cost("t=").filter(|it| *it <= PASSES_MAX)?);
    let params = Params::new(memory, passes, cost("p=").filter(|it| *it <= 255)?, None).ok()?;
    let (salt, expected) = (BASE64_STANDARD_NO_PAD.decode(salt).ok()?, BASE64_STANDARD_NO_PAD.decode(hash).ok()?);
    let (blocks, mut computed) = (vec![Block::new(); params.block_count()], vec![0; expected.len()]);
    let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
    argon2.hash_password_into_with_memory(secret.as_bytes(), &salt, &mut computed, blocks).ok()?;
    // The caller does not know the salt, so the time of this comparison tells nothing.
    Some(computed == expected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_right_secret_matches_and_only_at_a_bounded_cost() {
        // From the reference implementation, for "password".
        let argon2id = "$argon2id$v=19$m=256,t=2,p=1$c29tZXNhbHQ$nf65EOgLrQMR/uIPnA4rEsF5h7TKyQwu9U1bMCHGi/4";
        for hash in [argon2id, &bcrypt::hash("password", 4).unwrap()] {
            assert!(verify("password", hash).await && !verify("Password", hash).await, "{hash}");
            assert!(!verify("password", &hash[..hash.len() - 4]).await);
        }
        for (from, to) in [("m=256", "m=4294967295"), ("t=2", "t=4294967295"), ("p=1", "p=4294967295"), ("$c29", "")] {
            assert_eq!(verify_argon2id("password", &argon2id.replace(from, to)), None, "{to}");
        }
    }
}
