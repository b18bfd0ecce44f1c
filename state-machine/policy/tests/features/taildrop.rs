use super::*;

#[test]
fn either_name_lets_the_source_send_to_the_destination() {
    for name in ["file-send", "file-sharing-target"] {
        for name in [format!("tailscale.com/cap/{name}"), format!("https://tailscale.com/cap/{name}")] {
            let policy = json!({"grants": [{"src": ["alice@"], "dst": ["bob@"], "app": {&name: [{}]}}]});
            assert_warnings(&policy, &[]);
            let compiled = compile(&policy, &tailnet());
            let (alice, bob) = (address(ALICE), address(BOB));
            assert_eq!(capabilities(&compiled, BOB, &alice, &bob), ["https://tailscale.com/cap/file-send"]);
            assert_eq!(capabilities(&compiled, ALICE, &bob, &alice), ["https://tailscale.com/cap/file-sharing-target"]);
            assert!(compiled.sees(ALICE, BOB) && !passes(&compiled, BOB, &alice, (&bob, 443)));
            let verdict = compiled.why(alice.parse().unwrap(), bob.parse().unwrap(), None, None);
            assert!(!verdict.allowed && verdict.rules[0].misses == ["protocol"], "{verdict:?}");
            assert_refused(&json!({"nodeAttrs": [{"target": ["*"], "app": {&name: []}}]}), "move it to a grant");
        }
    }
    let to_service =
        json!({"grants": [{"src": ["*"], "dst": ["svc:web"], "app": {"tailscale.com/cap/file-send": []}}]});
    assert_warnings(&to_service, &["no effect for the service svc:web"]);
}
