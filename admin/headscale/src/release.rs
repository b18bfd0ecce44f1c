//! The releases of Headscale between which the meaning of a policy changed.

use std::fmt;

/// The release that last opened a database, as far as its tables tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Release {
    /// Users have only a name. Groups include the tagged nodes of their members.
    V23,
    /// 0.24 and 0.25: users also have a mail address and the identifier of a login provider.
    V24,
    /// The second policy engine: users need an `@`. A node with advertised tags is also still its user's.
    V26,
    /// Autogroups. A policy without `acls` allows everything.
    V27,
    /// A node has only its stored tags.
    V28,
    /// Grants and SSH checks. An address does not stand for the other address of its node.
    #[default]
    V29,
    /// An email address comes before a name, and `user:*@DOMAIN` matches users.
    V30,
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Release::V23 => "0.23",
            Release::V24 => "0.24/0.25",
            Release::V26 => "0.26",
            Release::V27 => "0.27",
            Release::V28 => "0.28",
            Release::V29 => "0.29",
            Release::V30 => "0.30",
        })
    }
}
