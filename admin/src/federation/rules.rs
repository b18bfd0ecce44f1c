//! What a federated identity may ask of an ID token, and how its patterns match.

use serde_json::{Map, Value};
use state_machine::Federation;

use super::public_keys;
use crate::status::ApiError;

/// Issuers that sign for anybody who signs up, and what stands before `OWNER/` in their subjects.
const OPEN_ISSUERS: [(&str, &str); 2] =
    [("https://token.actions.githubusercontent.com", "repo:"), ("https://gitlab.com", "project_path:")];

/// Checks the rules of a new or changed identity, and returns them as they are stored. It does so before they are
/// proposed, because a refused command stays in the log, and with it a private key that was sent by mistake.
pub(crate) fn checked(federation: Federation) -> Result<Federation, ApiError> {
    let keys = federation.keys.as_deref().map(public_keys::checked_for_storage).transpose();
    let federation = Federation { keys: keys.map_err(|why| ApiError::invalid(format!("jwks: {why}")))?, ..federation };
    federation.check().map_err(|why| ApiError::invalid(why.to_string()))?;
    check_subject(&federation).map_err(|why| ApiError::invalid(format!("subject: {why}")))?;
    let exact = [("issuer", &federation.issuer), ("audience", &federation.audience)];
    if let Some((field, _)) = exact.iter().find(|(_, text)| text.contains('*')) {
        return Err(ApiError::invalid(format!("{field}: it is compared exactly, so it cannot contain *")));
    }
    Ok(federation)
}

fn check_subject(Federation { issuer, subject, claims, .. }: &Federation) -> Result<(), String> {
    let open = OPEN_ISSUERS.iter().find(|(open, _)| open == issuer);
    if let (Some((_, start)), Some((fixed, _))) = (open, subject.split_once('*'))
        && (start.starts_with(fixed) || (fixed.starts_with(start) && !fixed.contains('/')))
        && !claims.iter().any(|(name, pattern)| selects_one_owner(name, pattern))
    {
        return Err(format!(
            "the pattern also matches the projects of other owners; start it with {start}OWNER/, or add a claim rule \
             for the owner, such as repository_owner_id or namespace_id"
        ));
    }
    Ok(())
}

/// Every project can meet a rule for its branch or environment, and can call the reusable workflow of another.
fn selects_one_owner(claim: &str, pattern: &str) -> bool {
    let fixed = pattern.split('*').next().unwrap_or_default();
    match claim {
        "repository_owner"
        | "repository_owner_id"
        | "repository_id"
        | "enterprise"
        | "enterprise_id"
        | "namespace_id"
        | "project_id" => fixed == pattern,
        "repository" | "workflow_ref" | "namespace_path" | "project_path" | "sub" => {
            fixed == pattern || fixed.contains('/')
        }
        _ => false,
    }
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

    #[test]
    fn a_public_issuer_needs_an_owner_in_the_subject_or_a_claim_rule() {
        let check = |subject: &str, claims: &[(&str, &str)]| {
            check_subject(&Federation {
                issuer: OPEN_ISSUERS[0].0.into(),
                subject: subject.into(),
                audience: String::new(),
                claims: claims.iter().map(|(name, pattern)| ((*name).into(), (*pattern).into())).collect(),
                keys: None,
            })
        };
        for subject in ["repo:*", "repo:acme*", "repo:*/app:*", "*:ref:refs/heads/main"] {
            assert!(check(subject, &[]).unwrap_err().contains("other owners"), "{subject}");
            assert_eq!(check(subject, &[("repository_owner_id", "42")]), Ok(()));
            assert_eq!(check(subject, &[("repository", "acme/*")]), Ok(()));
            for claim in [("ref", "refs/heads/main"), ("repository_owner", "acme*"), ("repository", "*/app")] {
                assert!(check(subject, &[claim]).is_err(), "{claim:?}");
            }
        }
        for subject in ["repo:acme/*", "repo:acme/app:pull_request", "repository_owner_id:42:*"] {
            assert_eq!(check(subject, &[]), Ok(()));
        }
    }
}
