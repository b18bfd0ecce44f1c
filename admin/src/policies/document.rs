//! The schema of a policy in the OpenAPI document. The crate `policy` has its own parser, which keeps line numbers; a
//! test compares the fields of both.

#![expect(dead_code, reason = "the types exist for their schemas")]

use std::collections::BTreeMap;

use api::posture::AttributeValueSchema;
use schemars::JsonSchema;
use serde_json::Value;

/// A policy. It is returned as it was written, so field names may differ in case.
#[derive(JsonSchema)]
#[schemars(rename_all = "camelCase", extend("required" = []))]
pub(super) struct PolicyDocument {
    groups: Option<BTreeMap<String, Option<Vec<String>>>>,
    hosts: Option<BTreeMap<String, String>>,
    ipsets: Option<BTreeMap<String, Option<Vec<String>>>>,
    tag_owners: Option<BTreeMap<String, Option<Vec<String>>>>,
    postures: Option<PostureSection>,
    default_src_posture: Option<DefaultPostures>,
    acls: Option<Vec<PolicyAcl>>,
    grants: Option<Vec<PolicyGrant>>,
    ssh: Option<Vec<PolicySshRule>>,
    node_attrs: Option<Vec<PolicyNodeAttributes>>,
    auto_approvers: Option<PolicyAutoApprovers>,
    tests: Option<Vec<PolicyTest>>,
    ssh_tests: Option<Vec<PolicySshTest>>,
    randomize_client_port: Option<bool>,
    #[schemars(rename = "disableIPv4")]
    disable_ipv4: Option<bool>,
}

#[derive(JsonSchema)]
#[schemars(rename_all = "camelCase", extend("required" = []))]
struct PolicyAcl {
    action: Option<String>,
    src: Option<Vec<String>>,
    dst: Option<Vec<String>>,
    proto: Option<Protocol>,
    src_posture: Option<Vec<String>>,
}

/// Postures by name. An empty list is accepted too.
#[derive(JsonSchema)]
#[schemars(untagged, inline)]
enum PostureSection {
    Postures(BTreeMap<String, PolicyPosture>),
    Empty([String; 0]),
}

/// Names of postures. An empty object is accepted too.
#[derive(JsonSchema)]
#[schemars(untagged, inline)]
enum DefaultPostures {
    Names(Vec<String>),
    #[schemars(extend("maxProperties" = 0))]
    Empty {},
}

/// The conditions of a posture, alone or with a message for users who fail them.
#[derive(JsonSchema)]
#[schemars(untagged)]
enum PolicyPosture {
    Conditions(Vec<String>),
    #[schemars(rename_all = "camelCase", extend("required" = []))]
    WithMessage {
        assertions: Option<Vec<String>>,
        on_failure: Option<PolicyPostureFailure>,
    },
}

#[derive(JsonSchema)]
#[schemars(rename_all = "camelCase", extend("required" = []))]
struct PolicyPostureFailure {
    end_user_message: Option<String>,
    show_alerts: Option<Vec<String>>,
}

/// A protocol name or number.
#[derive(JsonSchema)]
#[schemars(untagged, inline)]
enum Protocol {
    Name(String),
    Number(u8),
}

#[derive(JsonSchema)]
#[schemars(rename_all = "camelCase", extend("required" = []))]
struct PolicyGrant {
    src: Option<Vec<String>>,
    dst: Option<Vec<String>>,
    ip: Option<Vec<String>>,
    app: Option<BTreeMap<String, Vec<Value>>>,
    via: Option<Vec<String>>,
    src_posture: Option<Vec<String>>,
}

#[derive(JsonSchema)]
#[schemars(rename_all = "camelCase", extend("required" = []))]
struct PolicySshRule {
    action: Option<String>,
    src: Option<Vec<String>>,
    dst: Option<Vec<String>>,
    users: Option<Vec<String>>,
    check_period: Option<String>,
    accept_env: Option<Vec<String>>,
    recorder: Option<Vec<String>>,
    enforce_recorder: Option<bool>,
    src_posture: Option<Vec<String>>,
}

#[derive(JsonSchema)]
#[schemars(rename_all = "camelCase", extend("required" = []))]
struct PolicyNodeAttributes {
    target: Option<Vec<String>>,
    attr: Option<Vec<String>>,
    app: Option<BTreeMap<String, Vec<Value>>>,
    ip_pool: Option<Vec<String>>,
}

#[derive(JsonSchema)]
#[schemars(rename_all = "camelCase", extend("required" = []))]
struct PolicyAutoApprovers {
    routes: Option<BTreeMap<String, Option<Vec<String>>>>,
    exit_node: Option<Vec<String>>,
    services: Option<BTreeMap<String, Option<Vec<String>>>>,
}

#[derive(JsonSchema)]
#[schemars(rename_all = "camelCase", extend("required" = []))]
struct PolicyTest {
    src: Option<String>,
    src_posture_attrs: Option<BTreeMap<String, AttributeValueSchema>>,
    proto: Option<String>,
    accept: Option<Vec<String>>,
    deny: Option<Vec<String>>,
}

#[derive(JsonSchema)]
#[schemars(rename_all = "camelCase", extend("required" = []))]
struct PolicySshTest {
    src: Option<String>,
    src_posture_attrs: Option<BTreeMap<String, AttributeValueSchema>>,
    dst: Option<Vec<String>>,
    accept: Option<Vec<String>>,
    check: Option<Vec<String>>,
    deny: Option<Vec<String>>,
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Old spellings, and what is read only to be refused or reported as having no effect.
    const UNDOCUMENTED: &str = "users user ports protocol allow derpMap extraDNSRecords OneCGNATRoute";

    /// The parser lists the fields that it knows when it meets `x`.
    fn compare<T: JsonSchema>(policy: &str) {
        let error = policy::Policy::parse(policy).map(drop).unwrap_err().to_string();
        let known = error.split_once("valid fields: ").unwrap_or_else(|| panic!("{error}")).1;
        let known: BTreeSet<&str> = known.split(|c: char| !c.is_alphanumeric()).filter(|it| !it.is_empty()).collect();
        let schema = schemars::schema_for!(T).to_value();
        let documented: BTreeSet<&str> = schema["properties"].as_object().unwrap().keys().map(String::as_str).collect();
        assert!(documented.is_subset(&known), "{documented:?} {known:?}");
        for name in known.difference(&documented) {
            assert!(UNDOCUMENTED.split_whitespace().any(|it| it == *name), "{name} is not in {}", T::schema_name());
        }
    }

    #[test]
    fn the_schema_has_the_fields_of_the_parser() {
        compare::<PolicyDocument>(r#"{"x": 1}"#);
        compare::<PolicyAcl>(r#"{"acls": [{"action": "accept", "src": ["*"], "dst": ["*:*"], "x": 1}]}"#);
        compare::<PolicyGrant>(r#"{"grants": [{"src": ["*"], "dst": ["*"], "ip": ["*"], "x": 1}]}"#);
        compare::<PolicySshRule>(
            r#"{"ssh": [{"action": "accept", "src": ["a@"], "dst": ["a@"], "users": ["root"], "x": 1}]}"#,
        );
        compare::<PolicyNodeAttributes>(r#"{"nodeAttrs": [{"target": ["*"], "attr": ["debug"], "x": 1}]}"#);
        compare::<PolicyAutoApprovers>(r#"{"autoApprovers": {"x": 1}}"#);
        compare::<PolicyTest>(r#"{"tests": [{"src": "a@", "accept": ["a@:1"], "x": 1}]}"#);
        compare::<PolicySshTest>(r#"{"sshTests": [{"src": "a@", "dst": ["a@"], "accept": ["root"], "x": 1}]}"#);
    }
}
