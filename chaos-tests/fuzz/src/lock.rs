//! Updates and node signatures of tailnet lock.

use std::sync::LazyLock;

use state_machine::tailnet_lock::{testing::*, *};

static SIGNER: LazyLock<Signer> = LazyLock::new(|| Signer::new(1));
static CHAIN: LazyLock<Chain> = LazyLock::new(|| Chain::new(&SIGNER.genesis(1, &[&Signer::new(2)])).expect("valid"));
static SEEDS: LazyLock<Vec<Vec<u8>>> = LazyLock::new(seeds);

pub fn check(input: &[u8]) -> bool {
    if let Ok(signature) = NodeSignature::decode(input) {
        // An inner level of a seed is valid too.
        assert!(
            signature.verify(CHAIN.authority()).is_err() || SEEDS.iter().any(|seed| seed.ends_with(input)),
            "forged"
        );
        return true;
    }
    let Ok(Update { change, .. }) = Update::decode(input) else { return false };
    assert!(CHAIN.extend(&[input.into()]).is_err() || SEEDS.iter().any(|seed| seed == input), "forged");
    // A fuzzer cannot sign, and the change is applied only behind the signature.
    if let Ok(Some(chain)) = CHAIN.extend(&[update(Some(CHAIN.head()), change, &[&SIGNER])]) {
        assert_eq!(Chain::from_verified(chain.updates()).as_ref(), Ok(&chain));
        let checkpoint = update(None, Change::Checkpoint(chain.authority().clone()), &[]);
        assert!(Update::decode(&checkpoint).is_ok(), "a client could not write its next checkpoint");
    }
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    let metadata = [("purpose".to_owned(), "pre-auth key".to_owned()), ("z".into(), "名".into())];
    let changes = [
        Change::AddKey(TrustedKey { metadata: metadata.clone().into(), ..Signer::new(3).trusted() }),
        Change::RemoveKey(SIGNER.public()),
        Change::Nothing,
        Change::UpdateKey { key: SIGNER.public(), votes: Some(300), metadata: metadata.into() },
        Change::Checkpoint(CHAIN.authority().clone()),
    ];
    let updates = changes.map(|change| update(Some(CHAIN.head()), change, &[&SIGNER]));
    let signatures =
        [(None, 1), (Some(Default::default()), 0), (Some(Default::default()), 15)].map(|(key, renewals)| {
            let first = SIGNER.sign_node(key, Some(SIGNER.public()));
            (0..renewals).fold(first, |signature, _| SIGNER.rotate(signature, Default::default())).encode()
        });
    updates.iter().chain(&signatures).chain([CHAIN.start()]).map(|encoded| encoded.to_vec()).collect()
}
