//! Known values from a real client, and the rules in which this crate is stricter than clients.

use tailcfg::{Blob, NodeKey};
use tailnet_lock::{testing::*, *};

const GENESIS: &str = "a4010502f605a501f6028158208538110a7a7fc08f98fe7acbe31cb38c9508b9e41dad965528e54095892174de0381a30101020103582019c429a5bffa239422ba548ab8b28d756f278d53c4d3f429a4fff6380c375a77041bd62a748e4254d24a051b9bbf0e29a9e342631781a201582019c429a5bffa239422ba548ab8b28d756f278d53c4d3f429a4fff6380c375a7702584043c5ea32f1cc3ad3f02d55845b838d20288fab2e3b67bfa62a836ade1cc58c791e6b480b4fd4d8ff30c586f4aea04f94b1d55e0495aafbe4ee02e444018e620c";
const SIGNATURE: &str = "a401010258226e70cdd03a3d93bb92e4db14b5e5735f64ac5f8c208e821f3818da28dcbfa50f233603582019c429a5bffa239422ba548ab8b28d756f278d53c4d3f429a4fff6380c375a77045840332720962c9374e85b34a2b108ebd234d4a1ebd063d1acdebd2fd5050d520f2ab47c4ea2a943a9e195fbf50a76db7cb5a22f0727b0925d09a0e6b4acaeb4480d";

fn extended(chain: &Chain, change: Change, signers: &[&Signer]) -> Chain {
    chain.extend(&[update(Some(chain.head()), change, signers)]).unwrap().unwrap()
}

#[test]
fn values_of_a_real_client_are_accepted_and_no_variation_of_them() {
    let [genesis, signature] = [GENESIS, SIGNATURE].map(|digits| hex::decode(digits).unwrap());
    let chain = Chain::new(&genesis.clone().into()).unwrap();
    assert_eq!(chain.head().to_string(), "H44Q2DWCJTU6FE5NSB7Q6TFWR6H37CMGU5T5XGNXKUX2U5UC3CTQ");
    let verify = |bytes: &[u8]| NodeSignature::decode(bytes)?.verify(chain.authority());
    verify(&signature).unwrap();
    assert_eq!(disablement_value(&SECRET), Ok(secret_value()));

    for valid in [genesis, signature] {
        let flipped = (0..valid.len() * 8).map(|bit| {
            let mut bytes = valid.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            bytes
        });
        let truncated = (0..valid.len()).map(|length| valid[..length].to_vec());
        // A trailing byte, and the first number in two bytes.
        let padded = [[&valid[..], &[0]].concat(), [&valid[..2], &[0x18], &valid[2..]].concat()];
        for bytes in flipped.chain(truncated).chain(padded) {
            assert!(verify(&bytes).is_err() && Chain::new(&bytes.into()).is_err());
        }
    }
}

#[test]
fn sizes_and_depths_are_limited() {
    let signer = Signer::new(1);
    let mut signature = signer.sign_node(Some(NodeKey([0; 32])), Some(signer.public()));
    for renewals in 1..=16 {
        signature = signer.rotate(signature, NodeKey([renewals; 32]));
        assert_eq!(NodeSignature::decode(&signature.encode()).is_ok(), renewals < 16);
    }
    for bytes in [[0xa1, 5].repeat(2_000), vec![0; 1 << 20]] {
        assert!(matches!(NodeSignature::decode(&bytes), Err(Error::OutOfRange { .. })));
        assert!(Update::decode(&bytes).is_err());
    }
    let endless_list = [&[0xa1, 23, 0x9b][..], &[0x7f; 8]].concat();
    assert!(matches!(Update::decode(&endless_list), Err(Error::OutOfRange { .. })));
}

#[test]
fn an_old_update_with_rearranged_signatures_undoes_nothing() {
    let [a, b, c] = [1, 2, 3].map(Signer::new);
    let first = Chain::new(&a.genesis(1, &[&b])).unwrap();
    let added = extended(&first, Change::AddKey(c.trusted()), &[&a, &b]);
    let chain = extended(&added, Change::RemoveKey(c.public()), &[&a]);
    let again = |signers: &[&Signer]| chain.extend(&[update(Some(first.head()), Change::AddKey(c.trusted()), signers)]);
    assert_eq!(again(&[&b, &a]), Err(Error::Replayed));
    assert_eq!(again(&[&a, &b, &b]), Err(Error::Duplicate));
    assert_eq!([again(&[&a]), again(&[&a, &b])], [Ok(None), Ok(None)]);
}

#[test]
fn a_new_client_of_a_long_chain_begins_at_a_checkpoint() {
    let signer = Signer::new(1);
    let first = Chain::new(&signer.genesis(1, &[])).unwrap();
    let mut updates = vec![first.start().clone()];
    for position in 1..2_100 {
        let change = if position % 50 == 0 { Change::Checkpoint(first.authority().clone()) } else { Change::Nothing };
        updates.push(update(updates.last().map(|last: &Blob| UpdateHash::of(last)), change, &[&signer]));
    }
    let chain = first.extend(&updates).unwrap().unwrap();
    assert_eq!(*chain.start(), updates[1_050]);
    assert_eq!(chain.offer([UpdateHash([7; 32]), UpdateHash::of(chain.start())]).unwrap().missing, updates[1_051..]);
    assert_eq!(Chain::from_verified(chain.updates()), Ok(chain));
}
