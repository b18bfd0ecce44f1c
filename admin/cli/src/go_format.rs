//! What programs read from the command line: JSON and YAML as Headscale 0.29 prints them.
//!
//! That release prints its protobuf structs with Go's encoders. JSON: snake_case names, zero values left out, ids as
//! numbers, moments as `{"seconds":…,"nanos":…}`, enums as numbers. YAML: lower-case names without underscores, zero
//! values present. One [`GoValue`] describes a value under its Go names; the two dialects follow from it. Release 0.30
//! prints the REST objects instead; `HSRAFT_CLI_SHAPE=0.30` asks for that.

use api::types::{ApiKey, KeyCreator, Node, PreAuthKey, User};
use serde::{Serialize, Serializer, ser::SerializeMap};
use state_machine::Timestamp;

/// A value under its Go field names.
#[derive(Clone, Debug, PartialEq)]
pub enum GoValue {
    /// A message or moment that is not there.
    Nil,
    Bool(bool),
    Number(u64),
    Text(String),
    List(Vec<GoValue>),
    Object(Vec<(&'static str, GoValue)>),
}

/// Values that have a Go form.
pub trait ToGoValue {
    fn doc(&self) -> GoValue;
}

impl GoValue {
    fn is_zero(&self) -> bool {
        match self {
            GoValue::Nil => true,
            GoValue::Bool(value) => !value,
            GoValue::Number(value) => *value == 0,
            GoValue::Text(value) => value.is_empty(),
            GoValue::List(values) => values.is_empty(),
            GoValue::Object(_) => false,
        }
    }
}

/// A value as Go's `encoding/json` writes it.
pub struct GoJson<'a>(pub &'a GoValue);

/// A value as Go's YAML encoder writes it.
pub struct GoYaml<'a>(pub &'a GoValue);

impl Serialize for GoJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            GoValue::Nil => serializer.serialize_unit(),
            GoValue::Bool(value) => serializer.serialize_bool(*value),
            GoValue::Number(value) => serializer.serialize_u64(*value),
            GoValue::Text(value) => serializer.serialize_str(value),
            GoValue::List(values) => serializer.collect_seq(values.iter().map(GoJson)),
            GoValue::Object(fields) => {
                let mut map = serializer.serialize_map(None)?;
                for (name, value) in fields.iter().filter(|(_, value)| !value.is_zero()) {
                    map.serialize_entry(&snake(name), &GoJson(value))?;
                }
                map.end()
            }
        }
    }
}

impl Serialize for GoYaml<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            GoValue::List(values) => serializer.collect_seq(values.iter().map(GoYaml)),
            GoValue::Object(fields) => {
                let mut map = serializer.serialize_map(Some(fields.len()))?;
                for (name, value) in fields {
                    map.serialize_entry(&name.to_ascii_lowercase(), &GoYaml(value))?;
                }
                map.end()
            }
            simple => GoJson(simple).serialize(serializer),
        }
    }
}

/// `IpAddresses` → `ip_addresses`.
fn snake(name: &str) -> String {
    let mut snake = String::with_capacity(name.len() + 4);
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}

/// Subcommands without a counterpart in Headscale print the REST objects, with snake_case names.
pub fn snake_keys(value: serde_json::Value) -> serde_json::Value {
    match value {
        serde_json::Value::Object(fields) => {
            // Users and tags are data.
            let key = |name: String| if name.contains([':', '@']) { name } else { snake(&name) };
            fields.into_iter().map(|(name, value)| (key(name), snake_keys(value))).collect()
        }
        serde_json::Value::Array(values) => values.into_iter().map(snake_keys).collect(),
        simple => simple,
    }
}

fn moment(moment: Option<Timestamp>) -> GoValue {
    match moment {
        None => GoValue::Nil,
        Some(Timestamp(ms)) => GoValue::Object(vec![
            ("Seconds", GoValue::Number(ms / 1000)),
            ("Nanos", GoValue::Number(ms % 1000 * 1_000_000)),
        ]),
    }
}

fn text(text: &str) -> GoValue {
    GoValue::Text(text.to_owned())
}

fn texts(texts: &[String]) -> GoValue {
    GoValue::List(texts.iter().map(|each| text(each)).collect())
}

/// Fields that Headscale does not have follow the others, and only where they have a value.
fn with_ours<const N: usize>(ours: [(&'static str, GoValue); N], mut fields: Vec<(&'static str, GoValue)>) -> GoValue {
    fields.extend(ours.into_iter().filter(|(_, value)| !value.is_zero()));
    GoValue::Object(fields)
}

fn creator(creator: &Option<KeyCreator>) -> GoValue {
    creator.as_ref().map_or(GoValue::Nil, |creator| GoValue::Text(creator.to_string()))
}

fn message<T: ToGoValue>(message: &Option<T>) -> GoValue {
    message.as_ref().map_or(GoValue::Nil, ToGoValue::doc)
}

impl<T: ToGoValue> ToGoValue for Vec<T> {
    fn doc(&self) -> GoValue {
        GoValue::List(self.iter().map(ToGoValue::doc).collect())
    }
}

impl ToGoValue for api::identities::ProviderCheck {
    fn doc(&self) -> GoValue {
        GoValue::Object(vec![
            ("State", text(self.state.name())),
            ("ConfirmedAt", moment(self.confirmed_at)),
            ("Detail", text(&self.detail)),
        ])
    }
}

impl ToGoValue for User {
    fn doc(&self) -> GoValue {
        let ours = [
            ("Role", text(if self.role.is_member() { "" } else { self.role.name() })),
            ("ManagesUsers", self.manages.as_ref().map_or(GoValue::Nil, |it| texts(&it.users))),
            ("ManagesTags", self.manages.as_ref().map_or(GoValue::Nil, |it| texts(&it.tags))),
            ("RoleTags", self.manages.as_ref().map_or(GoValue::Nil, |it| texts(&it.role_tags))),
            ("Suspended", GoValue::Bool(self.suspended)),
            ("ProviderCheck", message(&self.provider_check)),
        ];
        with_ours(
            ours,
            vec![
                ("Id", GoValue::Number(self.id)),
                ("Name", text(&self.name)),
                ("CreatedAt", moment(self.created_at)),
                ("DisplayName", text(&self.display_name)),
                ("Email", text(&self.email)),
                ("ProviderId", text(&self.provider_id)),
                ("Provider", text(&self.provider)),
                ("ProfilePicUrl", text(&self.profile_pic_url)),
            ],
        )
    }
}

impl ToGoValue for PreAuthKey {
    fn doc(&self) -> GoValue {
        with_ours(
            [("Description", text(&self.description)), ("CreatedBy", creator(&self.created_by))],
            vec![
                ("User", message(&self.user)),
                ("Id", GoValue::Number(self.id)),
                ("Key", text(&self.key)),
                ("Reusable", GoValue::Bool(self.reusable)),
                ("Ephemeral", GoValue::Bool(self.ephemeral)),
                ("Used", GoValue::Bool(self.used)),
                ("Expiration", moment(self.expiration)),
                ("CreatedAt", moment(self.created_at)),
                ("AclTags", texts(&self.acl_tags)),
            ],
        )
    }
}

impl ToGoValue for ApiKey {
    fn doc(&self) -> GoValue {
        let ours = [
            ("Role", text(if self.role == "admin" { "" } else { &self.role })),
            ("User", text(self.user.as_deref().unwrap_or_default())),
            ("Scopes", texts(&self.scopes)),
            ("Description", text(&self.description)),
            ("CreatedBy", creator(&self.created_by)),
        ];
        with_ours(
            ours,
            vec![
                ("Id", GoValue::Number(self.id)),
                ("Prefix", GoValue::Text(format!("{}-***", self.prefix))),
                ("Expiration", moment(self.expiration)),
                ("CreatedAt", moment(self.created_at)),
                ("LastSeen", moment(self.last_seen)),
            ],
        )
    }
}

impl ToGoValue for Node {
    fn doc(&self) -> GoValue {
        GoValue::Object(vec![
            ("Id", GoValue::Number(self.id)),
            ("MachineKey", text(&self.machine_key)),
            ("NodeKey", text(&self.node_key)),
            ("DiscoKey", text(&self.disco_key)),
            ("IpAddresses", texts(&self.ip_addresses)),
            ("Name", text(&self.name)),
            ("User", message(&self.user)),
            ("LastSeen", moment(self.last_seen)),
            ("Expiry", moment(self.expiry)),
            ("PreAuthKey", message(&self.pre_auth_key)),
            ("CreatedAt", moment(self.created_at)),
            ("RegisterMethod", GoValue::Number(self.register_method.number())),
            ("GivenName", text(&self.given_name)),
            ("Online", GoValue::Bool(self.online)),
            ("ApprovedRoutes", texts(&self.approved_routes)),
            ("AvailableRoutes", texts(&self.available_routes)),
            ("SubnetRoutes", texts(&self.subnet_routes)),
            ("Tags", texts(&self.tags)),
            ("Warnings", texts(&self.warnings)),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> PreAuthKey {
        PreAuthKey {
            user: Some(User {
                id: 1,
                name: "alice".into(),
                created_at: Some(Timestamp(1_700_000_000_000)),
                ..User::default()
            }),
            id: 3,
            key: "hskey-auth-abcdefghijkl-***".into(),
            reusable: true,
            expiration: Some(Timestamp(1_700_000_000_250)),
            ..PreAuthKey::default()
        }
    }

    #[test]
    fn json_leaves_zero_values_out() {
        let text = serde_json::to_string(&GoJson(&key().doc())).unwrap();
        assert_eq!(
            text,
            r#"{"user":{"id":1,"name":"alice","created_at":{"seconds":1700000000}},"id":3,"#.to_owned()
                + r#""key":"hskey-auth-abcdefghijkl-***","reusable":true,"expiration":{"seconds":1700000000,"nanos":250000000}}"#
        );
    }

    #[test]
    fn yaml_keeps_them() {
        let text = yaml_serde::to_string(&GoYaml(&vec![key()].doc())).unwrap();
        for line in [
            "- user:\n    id: 1\n",
            "    profilepicurl: ''\n",
            "  ephemeral: false\n",
            "  acltags: []\n",
            "  createdat: null\n",
            "  expiration:\n    seconds: 1700000000\n    nanos: 250000000\n",
        ] {
            assert!(text.contains(line), "{line:?} is not in\n{text}");
        }
    }

    #[test]
    fn names() {
        for (go, snaked) in [
            ("Id", "id"),
            ("IpAddresses", "ip_addresses"),
            ("ProfilePicUrl", "profile_pic_url"),
            ("lastContactMs", "last_contact_ms"),
        ] {
            assert_eq!(snake(go), snaked);
        }
    }
}
