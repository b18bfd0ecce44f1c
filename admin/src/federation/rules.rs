//! What a federated identity may ask of an ID token, and how its patterns match.

use api::issuers::missing_owner;
use serde_json::{Map, Value};
use state_machine::Federation;

use super::public_keys;
use crate::status::ApiError;

/// Checks the rules of a new or changed identity, and returns them as they are stored. It does so before they are
/// proposed, because a refused command stays in the log, and with it a private key that was sent by mistake.
pub(crate) fn checked(federation: Federation, stored: &Federation) -> Result<Federation, ApiError> {
    let keys = federation.keys.as_deref().map(public_keys::checked_for_storage).transpose();
    let federation = Federation { keys: keys.map_err(|why| ApiError::invalid(format!("jwks: {why}")))?, ..federation };
    federation.check().map_err(|why| ApiError::invalid(why.to_string()))?;
    // Terraform sends all rules with every change, such as one of the description.
    let is_new = (&federation.issuer, &federation.subject, &federation.claims)
        != (&stored.issuer, &stored.subject, &stored.claims);
    if let Some(why) = missing_owner(&federation).filter(|_| is_new) {
        return Err(ApiError::invalid(format!("subject: {why}")));
    }
    let exact = [("issuer", &federation.issuer), ("audience", &federation.audience)];
    if let Some((field, _)) = exact.iter().find(|(_, text)| text.contains('*')) {
        return Err(ApiError::invalid(format!("{field}: it is compared exactly, so it cannot contain *")));
    }
    Ok(federation)
}

/// Whether a pattern matches the whole text. `*` stands for any number of any characters.
pub(super) fn matches(pattern: &str, text: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let between = text.strip_prefix(first).and_then(|text| text.strip_suffix(last));
    between.and_then(|text| middle.split('*').try_fold(text, |text, part| Some(text.split_once(part)?.1))).is_some()
}

/// A claim by its name, or by a path with dots. Names contain dots too (`kubernetes.io`), so each split is tried.
pub(super) fn find_claim<'a>(claims: &'a Map<String, Value>, name: &str) -> Option<&'a Value> {
    claims.get(name).or_else(|| {
        name.match_indices('.').find_map(|(at, _)| find_claim(claims.get(&name[..at])?.as_object()?, &name[at + 1..]))
    })
}

/// Numbers and Booleans match as JSON writes them, and a list matches if one of its elements does.
pub(super) fn matches_claim(pattern: &str, value: &Value) -> bool {
    match value {
        Value::String(text) => matches(pattern, text),
        Value::Number(_) | Value::Bool(_) => matches(pattern, &value.to_string()),
        Value::Array(values) => values.iter().any(|value| matches_claim(pattern, value)),
        Value::Null | Value::Object(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pattern_matches_the_whole_text() {
        for (pattern, text, expected) in [
            ("repo:acme/app", "repo:acme/app", true),
            ("repo:acme/app", "repo:acme/app2", false),
            ("repo:acme/*", "repo:acme/app:ref:refs/heads/main", true),
            ("repo:acme/*", "xrepo:acme/app", false),
            ("repo:acme/*", "repo:ACME/app", false),
            ("*:main", "ref:main2", false),
            ("a*b*c", "abc", true),
            ("a*b*c*d", "a-c-b-d", false),
            ("a**c", "a中c", true),
            ("ab*ba", "aba", false),
            ("a*b*b", "ab", false),
            ("a.?", "abc", false),
        ] {
            assert_eq!(matches(pattern, text), expected, "{pattern} {text}");
        }
    }

    #[test]
    fn claims_may_be_nested_and_of_any_type() {
        let claims = json!({
            "kubernetes.io": { "namespace": "ci", "pod": { "name": "runner-1" } },
            "https://sts.amazonaws.com/": { "aws_account": "123456789012" },
            "groups": ["dev", "ops"], "runner_id": 17, "protected": true, "environment": null,
        });
        for (name, pattern, expected) in [
            ("kubernetes.io.namespace", "ci", true),
            ("kubernetes.io.pod.name", "runner-*", true),
            ("kubernetes.io", "*", false),
            ("https://sts.amazonaws.com/.aws_account", "123456789012", true),
            ("groups", "ops", true),
            ("groups", "dev*ops", false),
            ("runner_id", "17", true),
            ("protected", "false", false),
            ("environment", "*", false),
            ("missing", "*", false),
        ] {
            let claim = find_claim(claims.as_object().unwrap(), name);
            assert_eq!(claim.is_some_and(|claim| matches_claim(pattern, claim)), expected, "{name}");
        }
    }
}
