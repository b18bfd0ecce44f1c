//! Random Hostinfo: the fields that Go knows, under names that it takes for them, with right and wrong values.

use std::cell::RefCell;

use rand::{Rng, RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use serde_json::{Map, Value, json};

/// Each object of `tailcfg.Hostinfo` has some of these.
const FIELDS: &str = "IPNVersion OS OSVersion Container Env Distro App Desktop Package DeviceModel PushDeviceToken \
    Hostname ShieldsUp ShareeNode NoLogsNoSupport WireIngress IngressEnabled AllowsUpdate Machine GoArch RoutableIPs \
    RequestTags WoLMACs Services NetInfo sshHostKeys Cloud Userspace UserspaceRouter AppConnector ServicesHash \
    ExitNodeID Location TPM StateEncrypted PeerRelay Proto Port Description Country CountryCode City CityCode Latitude \
    Longitude Priority PreferredDERP DERPLatency LinkType WorkingUDP HairPinning UPnP FirewallMode Manufacturer Model";
const TEXTS: [&str; 10] = [
    "",
    "linux",
    "tcp",
    "peerapi4",
    "peerapi-dns-proxy",
    "10.0.0.0/8",
    "::/0",
    "a\u{1b}[2J\u{202e}\"\\",
    "\u{0}",
    "tag:x",
];

/// With 60 KB that differ from the last.
pub fn with_padding(mut hostinfo: Value, number: u64) -> Value {
    hostinfo["Padding"] = format!("{number:020}").repeat(3_000).into();
    hostinfo
}

pub struct Generator(RefCell<StdRng>);

impl Generator {
    pub fn new(seed: u64) -> Generator {
        Generator(StdRng::seed_from_u64(seed).into())
    }

    pub fn hostinfo(&self) -> Value {
        let rng = &mut *self.0.borrow_mut();
        let mut hostinfo = object(rng, 2);
        // Valid values for the fields that peers get, with random neighbours, so that many reports are accepted.
        let mut service = object(rng, 0);
        (service["Proto"], service["Port"]) = (json!(["peerapi4", "peerapi6", "tcp"].choose(rng)), number(rng));
        hostinfo["Services"] = json!([service]);
        hostinfo["Location"] = object(rng, 0);
        hostinfo["Location"][*["Priority", "Latitude"].choose(rng).expect("not empty")] = number(rng);
        hostinfo["NetInfo"] = json!({ "PreferredDERP": number(rng) });
        hostinfo["sshHostKeys"] = Vec::from_iter((0..rng.random_range(0..12)).map(|_| text(rng))).into();
        hostinfo
    }
}

fn object(rng: &mut impl Rng, depth: u32) -> Value {
    let fields = Vec::from_iter(FIELDS.split_whitespace());
    let entry = |_| {
        let name = *fields.choose(rng).expect("not empty");
        let name = match rng.random_range(0..5) {
            0 => name.replace(['s', 'S'], "\u{17f}").replace(['k', 'K'], "\u{212a}"),
            1 => name.to_uppercase(),
            2 => format!("{name}Later"),
            _ => name.to_owned(),
        };
        (name, value(rng, depth))
    };
    Map::from_iter((0..=depth).map(entry)).into()
}

fn value(rng: &mut impl Rng, depth: u32) -> Value {
    match rng.random_range(0..if depth == 0 { 5 } else { 7 }) {
        0 => Value::Null,
        1 => rng.random_bool(0.5).into(),
        2 => number(rng),
        3 | 4 => text(rng),
        5 => Vec::from_iter((0..rng.random_range(0..40)).map(|_| value(rng, depth - 1))).into(),
        _ => object(rng, depth - 1),
    }
}

fn number(rng: &mut impl Rng) -> Value {
    match rng.random_range(0..10) {
        0 => [json!(-1), json!(1.5), json!(1e300), json!(u64::MAX), json!(1_u64 << 31)].choose(rng).cloned().into(),
        _ => rng.random_range(0..1_000).into(),
    }
}

fn text(rng: &mut impl Rng) -> Value {
    let times = if rng.random_bool(0.05) { 1 << rng.random_range(0..11) } else { 1 };
    TEXTS.choose(rng).expect("not empty").repeat(times).into()
}
