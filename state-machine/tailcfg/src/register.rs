//! Registering a node (`tailcfg.RegisterRequest`, `tailcfg.RegisterResponse`).

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    Blob, Hostinfo, MachineKey, NlKey, NodeKey, Time,
    hostinfo::HOSTINFO,
    lenient::{ClientMessage, FieldKind, MessageFields},
    text::serialize_plain,
    time,
};

/// A registration. Absent keys are zero.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct RegisterRequest {
    /// The client's capability version.
    pub version: u16,
    pub node_key: NodeKey,
    /// The previous key, if the client replaces it.
    pub old_node_key: NodeKey,
    #[serde(rename = "NLKey")]
    pub nl_key: NlKey,
    /// For tailnet lock; may be empty.
    pub node_key_signature: Blob,
    pub auth: Option<RegisterAuth>,
    /// The expiry that the client asks for; one in the past is a logout.
    #[serde(deserialize_with = "time::unless_zero")]
    pub expiry: Option<Time>,
    /// The `AuthURL` of an earlier answer: the client waits until that login is finished. Empty without one.
    pub followup: String,
    pub hostinfo: Option<Hostinfo>,
    pub ephemeral: bool,
    pub tailnet: String,
}

/// The credentials of a client. Its Debug form hides the secret.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct RegisterAuth {
    /// The pre-auth key; may be empty.
    pub auth_key: String,
}

impl fmt::Debug for RegisterAuth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.auth_key.is_empty() { "RegisterAuth(none)" } else { "RegisterAuth(…)" })
    }
}

impl RegisterRequest {
    /// The pre-auth key, if there is one.
    pub fn auth_key(&self) -> Option<&str> {
        self.auth.as_ref().map(|auth| auth.auth_key.as_str()).filter(|key| !key.is_empty())
    }
}

impl ClientMessage for RegisterRequest {
    const FIELDS: MessageFields = MessageFields {
        known: &[
            ("Version", FieldKind::Port),
            ("NodeKey", FieldKind::Text),
            ("OldNodeKey", FieldKind::Text),
            ("NLKey", FieldKind::Text),
            ("NodeKeySignature", FieldKind::Text),
            ("Auth", FieldKind::Object(&MessageFields { known: &[("AuthKey", FieldKind::Text)], keep_unknown: false })),
            ("Expiry", FieldKind::Text),
            ("Followup", FieldKind::Text),
            ("Hostinfo", FieldKind::Object(&HOSTINFO)),
            ("Ephemeral", FieldKind::Bool),
            ("Tailnet", FieldKind::Text),
        ],
        keep_unknown: false,
    };
}

/// The answer to a registration. Empty values are written too: the Rust client requires them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct RegisterResponse {
    pub user: User,
    pub login: Login,
    /// The client must create a new node key.
    pub node_key_expired: bool,
    /// The Rust client treats this as success.
    pub machine_authorized: bool,
    /// The URL at which a user finishes the login; empty if nothing is to do.
    #[serde(rename = "AuthURL", serialize_with = "serialize_plain")]
    pub auth_url: String,
    /// An error message for the user; empty for none.
    #[serde(serialize_with = "serialize_plain")]
    pub error: String,
    /// The signature of the old node key, which the client must renew for a new one. Written only then.
    #[serde(skip_serializing_if = "Blob::is_empty")]
    pub node_key_signature: Blob,
}

/// `tailcfg.User`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct User {
    #[serde(rename = "ID")]
    pub id: u64,
    #[serde(serialize_with = "serialize_plain")]
    pub display_name: String,
}

/// `tailcfg.Login`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Login {
    #[serde(rename = "ID")]
    pub id: u64,
    #[serde(serialize_with = "serialize_plain")]
    pub provider: String,
    #[serde(serialize_with = "serialize_plain")]
    pub login_name: String,
    #[serde(serialize_with = "serialize_plain")]
    pub display_name: String,
}

/// The answer to `GET /key` (`tailcfg.OverTLSPublicKeyResponse`). Both keys are always written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OverTlsPublicKeyResponse {
    /// Zero: the protocol before Noise is not supported.
    pub legacy_public_key: MachineKey,
    /// The server's Noise key.
    pub public_key: MachineKey,
}
