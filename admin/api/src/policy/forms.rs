//! Groups, tag owners and grants as data, and edits of them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A policy after an edit. Nothing has been set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct EditedPolicy {
    pub policy: String,
    /// The lines in which it differs from the current policy.
    pub diff: String,
    /// The ETag of the current policy.
    pub etag: String,
    /// Whether this member reads the policy from a file, in which the change must be made.
    pub managed_in_file: bool,
    /// Whether a tool such as Terraform manages the policy, and may overwrite a change.
    pub managed_externally: bool,
    /// Where that tool's source is; may be empty.
    pub external_link: String,
    pub groups: Vec<NamedList>,
    pub tag_owners: Vec<NamedList>,
    pub grants: Vec<ListedGrant>,
    /// The number of rules in `acls`, which only the text shows.
    pub acls: usize,
}

/// A group with its members, or a tag with its owners.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NamedList {
    pub name: String,
    pub members: Vec<String>,
}

/// A grant of the policy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ListedGrant {
    pub fields: GrantFields,
    /// The names of its application capabilities, which an edit leaves as they are.
    pub apps: Vec<String>,
}

/// The lists of a grant. In an edit, null keeps a list and an empty list removes it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GrantFields {
    pub src: Option<Vec<String>>,
    pub dst: Option<Vec<String>>,
    pub ip: Option<Vec<String>>,
    pub via: Option<Vec<String>>,
    pub src_posture: Option<Vec<String>>,
}

impl GrantFields {
    /// By their names in a policy.
    pub fn by_name(&mut self) -> [(&'static str, &mut Option<Vec<String>>); 5] {
        let GrantFields { src, dst, ip, via, src_posture } = self;
        [("src", src), ("dst", dst), ("ip", ip), ("via", via), ("srcPosture", src_posture)]
    }
}

/// A change of one group, tag or grant.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PolicyEdit {
    pub section: PolicySection,
    pub action: EditAction,
    /// The name of the group or tag, or the index of an existing grant, from 0.
    #[serde(default)]
    pub name: String,
    /// Members or owners to add.
    #[serde(default)]
    pub add: Vec<String>,
    /// Members or owners to remove.
    #[serde(default)]
    pub remove: Vec<String>,
    #[serde(default)]
    pub grant: GrantFields,
}

/// A section that can be edited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum PolicySection {
    Groups,
    TagOwners,
    Grants,
}

/// What happens to the group, tag or grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum EditAction {
    Create,
    Update,
    Delete,
}
