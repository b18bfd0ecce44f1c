//! One fuzzing case: any bytes are refused or compiled, without a panic.
#![allow(dead_code, reason = "each test uses its own part")]

use policy::{CompiledPolicy, Policy};

use super::rng::TestRng;

/// Reads bytes; if they are a policy, compiles it and calls every function.
pub fn survive(bytes: &[u8], seed: u64) -> bool {
    let parsed = match Policy::parse_bytes(bytes) {
        Ok(parsed) => parsed,
        Err(rejection) => {
            assert!(!rejection.to_string().is_empty());
            return false;
        }
    };
    assert!(parsed.warnings.len() <= 201);
    let tailnet = TestRng::new(seed).third_edition_tailnet();
    let _ = parsed.policy.check(&tailnet);
    let _ = parsed.policy.check(&policy::Tailnet::default());
    let _ = parsed.policy.absent(&tailnet);
    let compiled = CompiledPolicy::compile(&parsed.policy, tailnet.clone());
    for (id, node) in &tailnet.nodes {
        let _ = (compiled.filter(*id), compiled.ssh(*id), compiled.attributes(*id), parsed.policy.tags().count());
        let class = compiled.class_of(*id).expect("every node has a class");
        let _ = (compiled.services_of_class(class), compiled.apps_of_class(class), compiled.posture_failures(*id));
        let _ = parsed.policy.postures_of(&node.posture);
        for service in tailnet.services.values() {
            let _ = parsed.policy.approves_service_host(service, node);
            for (source, target) in node.addresses().zip(service.addresses()) {
                let _ = compiled.why(source, target, None, None);
            }
        }
        for (other, peer) in &tailnet.nodes {
            let _ = (compiled.routes(*id, *other), compiled.ssh_check_period(*id, *other, "root"));
            let ends = (node.addresses().next(), peer.addresses().next());
            if let (Some(source), Some(target)) = ends {
                let _ = compiled.why(source, target, Some(22), None);
            }
        }
        for route in &node.routes {
            let user = node.user.and_then(|user| tailnet.users.get(&user));
            let _ = parsed.policy.auto_approves(node, user.map(|user| &**user), route);
        }
    }
    true
}

/// A valid policy with some changed bytes and words.
pub fn mutated(seed: u64) -> Vec<u8> {
    const PIECES: [&str; 32] = [
        "\"",
        "{",
        "}",
        "[",
        "]",
        ",",
        ":",
        "//",
        "/*",
        "*/",
        "null",
        "-1",
        "1e999",
        "\"tag:\"",
        "\"*:*\"",
        "\"autogroup:self\"",
        "\"group:a\"",
        "\"0.0.0.0/0\"",
        "\"::/0\"",
        "\"user:x\"",
        "\"\\ud800\"",
        "\u{feff}",
        "é",
        "'",
        " NOT IN ",
        " >= ",
        "99999999999999999999",
        "\"svc:web\"",
        "\"posture:a\"",
        "\"srcPosture\":[\"posture:b\"],",
        "\"routes\":[\"8.8.0.0/16\"],",
        "\"checkPeriod\":\"9999999h\"",
    ];
    let mut rng = TestRng::new(seed);
    let policy = if rng.roll(2) == 0 { rng.policy() } else { rng.third_edition_policy() };
    let mut bytes = match rng.roll(4) {
        0 => serde_json::to_string_pretty(&policy).unwrap_or_default().into_bytes(),
        _ => policy.to_string().into_bytes(),
    };
    for _ in 0..rng.roll(5) {
        let at = rng.roll(bytes.len() as u64 + 1) as usize;
        let end = (at + rng.roll(12) as usize).min(bytes.len());
        match rng.roll(5) {
            0 => _ = bytes.splice(at..end, std::iter::empty()),
            1 => _ = bytes.splice(at..at, rng.one(&PIECES).bytes()),
            2 => _ = bytes.splice(at..end, rng.one(&PIECES).bytes()),
            3 if at < bytes.len() => bytes[at] = rng.roll(256) as u8,
            _ => {
                let piece: Vec<u8> = bytes[at..end].to_vec();
                let to = rng.roll(bytes.len() as u64 + 1) as usize;
                let _ = bytes.splice(to..to, piece);
            }
        }
    }
    bytes
}
