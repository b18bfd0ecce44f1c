//! Tailscale's package `tka` and ours agree on generated chains: on what is valid, on each head, and on the keys.

use std::{
    collections::BTreeMap,
    io::{Seek, Write},
    process::Command,
};

use rand::{RngExt, SeedableRng, rngs::SmallRng, seq::IndexedRandom};
use serde_json::{Value, json};
use state_machine::tailnet_lock::{testing::*, *};
use tailcfg::{Blob, NodeKey};

const CHAINS: usize = 1_000;

struct Generator<'a> {
    rng: SmallRng,
    signers: &'a [Signer],
    counts: BTreeMap<&'static str, usize>,
}

impl<'a> Generator<'a> {
    fn signer(&mut self) -> &'a Signer {
        self.signers.choose(&mut self.rng).unwrap()
    }

    /// Equal votes make ties; the others are at the limits of encodings and of validity.
    fn key(&mut self) -> TrustedKey {
        let votes = *[1, 1, 1, 1, 1, 1, 2, 2, 23, 24, 256, 4_096, 4_097, 0].choose(&mut self.rng).unwrap();
        let names = ["z", "ab", "名", "purpose", "a name that is longer than 23 bytes"];
        let count = self.rng.random_range(0..4);
        let names = Vec::from_iter(names.sample(&mut self.rng, count));
        let metadata = names.into_iter().map(|name| (name.to_string(), "x".repeat(self.rng.random_range(0..260))));
        TrustedKey { metadata: metadata.collect(), votes, public: self.signer().public() }
    }

    fn update(&mut self, parent: UpdateHash, authority: &Authority) -> Blob {
        let key = self.key();
        let change = match self.rng.random_range(0..10) {
            0..3 => Change::AddKey(key),
            3..6 => Change::RemoveKey(key.public),
            6 => Change::Nothing,
            7 => Change::UpdateKey {
                key: key.public,
                votes: self.rng.random_bool(0.7).then_some(key.votes),
                metadata: key.metadata,
            },
            _ => {
                let mut next = authority.clone();
                next.keys.retain(|_| self.rng.random_bool(0.8));
                next.keys.extend(self.rng.random_bool(0.2).then_some(key));
                next.id[0] ^= u64::from(self.rng.random_bool(0.05));
                next.disablement_values.extend(self.rng.random_bool(0.2).then_some([1; 32]));
                Change::Checkpoint(next)
            }
        };
        let signs =
            |signer: &&Signer| self.rng.random_bool(if authority.trusts(&signer.public()) { 0.6 } else { 0.02 });
        let mut encoded = update(Some(parent), change, &Vec::from_iter(self.signers.iter().filter(signs))).to_vec();
        if self.rng.random_bool(0.03) {
            *encoded.iter_mut().nth_back(5).unwrap() ^= 1;
        }
        encoded.into()
    }

    fn signature(&mut self) -> NodeSignature {
        let (owner, key) = (self.signer(), NodeKey(self.rng.random()));
        let (key, rotation_key) =
            (self.rng.random_bool(0.7).then_some(key), self.rng.random_bool(0.9).then(|| owner.public()));
        let first = self.signer().sign_node(key, rotation_key);
        (0..*[0, 0, 0, 0, 1, 1, 1, 2, 15, 16].choose(&mut self.rng).unwrap()).fold(first, |signature, _| {
            if self.rng.random_bool(0.97) { owner } else { self.signer() }.rotate(signature, NodeKey(self.rng.random()))
        })
    }

    /// The input, and our result.
    fn chain(&mut self) -> (Value, Value) {
        let id = self.rng.random::<u64>() >> self.rng.random_range(0..64);
        let genesis = self.signers[0].genesis(id, &Vec::from_iter(&self.signers[1..self.rng.random_range(1..5)]));
        let mut chain = Chain::new(&genesis).unwrap();
        let (mut batches, mut heads) = (Vec::new(), vec![chain.head().to_string()]);
        for _ in 0..self.rng.random_range(1..16) {
            let length = chain.updates().len();
            let kept = if self.rng.random_bool(0.6) { length } else { self.rng.random_range(1..=length) };
            let base = Chain::from_verified(chain.updates().take(kept)).unwrap();
            let mut batch = vec![self.update(base.head(), base.authority())];
            // Of a losing branch we read only the first update.
            if self.rng.random_bool(0.3) && chain.extend(&batch) != Ok(None) {
                batch.push(self.update(UpdateHash::of(&batch[0]), base.authority()));
            }
            let is_valid = base.extend(&batch).is_ok();
            let outcome = match chain.extend(&batch) {
                Ok(Some(next)) => {
                    chain = next;
                    if kept < length { "winning fork" } else { "extension" }
                }
                Ok(None) if is_valid => "losing fork",
                _ => "refused",
            };
            *self.counts.entry(outcome).or_default() += 1;
            heads.push(if outcome == "refused" { String::new() } else { chain.head().to_string() });
            batches.push(batch);
        }
        let signature = self.signature();
        let is_valid = NodeSignature::decode(&signature.encode()).and_then(|it| it.verify(chain.authority())).is_ok();
        *self.counts.entry(if is_valid { "valid signature" } else { "invalid signature" }).or_default() += 1;
        let signatures = json!([{ "Key": signature.node_key(), "Bytes": signature.encode() }]);
        let votes = BTreeMap::from_iter(chain.authority().keys.iter().map(|key| (key.public.for_people(), key.votes)));
        (
            json!({ "Genesis": genesis, "Batches": batches, "Signatures": signatures }),
            json!({ "Heads": heads, "Votes": votes, "Valid": [is_valid] }),
        )
    }
}

#[test]
fn tailscales_package_agrees_on_generated_chains() {
    let signers = [0, 1, 2, 3, 4].map(Signer::new);
    let mut generator = Generator {
        rng: SmallRng::seed_from_u64(test_support::first_seed()),
        signers: &signers,
        counts: BTreeMap::new(),
    };
    let chains = Vec::from_iter((0..CHAINS).map(|_| generator.chain()));
    let mut file = tempfile::tempfile().unwrap();
    chains.iter().for_each(|(input, _)| file.write_all(format!("{input}\n").as_bytes()).unwrap());
    file.rewind().unwrap();

    let program = chaos_tests::programs::build("chaos-tests/tailscale/lock/build.sh", &[]).unwrap();
    let output = Command::new(program).stdin(file).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let results = Vec::from_iter(serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>());
    assert_eq!(results.len(), CHAINS);
    for ((input, ours), theirs) in chains.iter().zip(results) {
        assert_eq!(*ours, theirs.unwrap(), "{input}");
    }
    println!("{:?}", generator.counts);
    assert_eq!(generator.counts.values().filter(|count| **count > CHAINS / 10).count(), 6);
}
