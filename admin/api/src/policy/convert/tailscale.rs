//! Replaces what only Tailscale's own control plane has. Nobody gains access by it.

use super::{AliasPlace, Converted, field, is_key};

/// Nobody is in these here: there are no shared nodes and no billing.
const EMPTY_AUTOGROUPS: [&str; 2] = ["autogroup:shared", "autogroup:billing-admin"];

pub fn convert(policy: &mut Converted) -> Result<(), String> {
    policy.comment_out(|section, _| {
        is_key(section, "attrConfig").then(|| "posture attributes need no declaration".into())
    })?;
    let groups = field(&policy.document()?, "groups").clone();
    let empty =
        (1..).map(|number| format!("group:nobody{number}")).find(|name| groups.get(name).is_none()).unwrap_or_default();
    let mut is_used = false;
    policy.replace_aliases(|place, word| match word.strip_prefix("group:") {
        _ if place == AliasPlace::GroupMember => None,
        Some(name) if name.contains('@') && groups.get(word).is_none() => Some(vec![format!("oidc:{name}")]),
        _ => EMPTY_AUTOGROUPS.contains(&word).then(|| vec![empty.clone()]).inspect(|_| is_used = true),
    })?;
    if is_used { policy.add_entries("groups", &format!("\"{empty}\": []")) } else { Ok(()) }
}

#[test]
fn a_policy_for_tailscale_is_valid_afterwards() {
    let text = r#"{"attrConfig": {"custom:a": {"type": "bool"}},
        "grants": [{"src": ["autogroup:shared", "group:ops@example.com", "autogroup:it-admin"], "dst": ["*"], "ip": ["22"]}]}"#;
    let converted = super::convert(text).unwrap().text;
    assert!(converted.contains(r#""group:nobody1", "oidc:ops@example.com", "autogroup:it-admin""#), "{converted}");
    policy::Policy::parse(&converted).unwrap();
}
