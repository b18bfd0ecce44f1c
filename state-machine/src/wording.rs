//! How the texts are shown that `apply` stores below feature level 8. Later levels store a [`Reason`](crate::Reason).

/// A stored phrase, and what is shown for it.
const PHRASES: &[(&str, &str)] = &[
    ("turned away by ", "rejected by "),
    ("clients, or the prefix itself, keep it for themselves", "it is reserved by clients or by the prefix itself"),
    ("a scope is a few words in small letters", "a scope consists of lowercase words"),
    (
        "a key of role user names a user, and no other key does",
        "a user is required for the role user, and not allowed for other roles",
    ),
    ("a certificate of an authority has ", "a CA certificate must have "),
    ("the authority was replaced meanwhile; look at ", "the CA was rotated concurrently; see "),
    ("an authority does not replace itself", "the new CA must differ from the current one"),
    ("it ends before it begins", "it expires before it becomes valid"),
    ("a cluster that begins again needs an id of its own", "a restored cluster requires a new ID"),
    (" is what clients call tagged devices", " is reserved for tagged nodes"),
    (" cannot have let it in", " cannot have registered it"),
    ("are not masked, or hold half an exit node", "have host bits set, or include only one of the two exit routes"),
    ("its hash is not one of bcrypt", "its hash is not a bcrypt hash"),
    ("it would have expired already", "its expiry time is in the past"),
    ("a token is good for at most ", "a token can admit at most "),
    ("a token for one name is good for one member", "a token for a specific name can admit only one member"),
    ("a token names at most ", "a token can list at most "),
    (
        "used by a member of this name, can replace it; make one with",
        "used by a member with the same name, can replace it; create one with",
    ),
    ("the last voter has to vote", "the last voter cannot be demoted"),
    (" is no address a client can dial", " is not an address that clients can connect to"),
    (" belongs to its tags, not to a user", " is tagged, so it has no owning user"),
    ("the provider gave no subject", "the identity provider returned no subject"),
    ("a login provider cannot give the role", "an identity provider cannot assign the role"),
    ("the provider names ", "the identity provider lists "),
    (
        "needs users or tags to manage, and no other role takes any",
        "requires users or tags to manage, and other roles do not accept them",
    ),
    (" never leaves a machine or is multicast", " is a local or multicast range"),
    (" is no data key", " is not a data key"),
    (
        "an alias has names in lower case, without empty labels",
        "a CNAME record requires lowercase names without empty labels",
    ),
    ("name of who decides", "approver's name"),
    ("it was decided already or has expired", "it was already approved or denied, or has expired"),
    ("nodes get no certificates here", "certificates for nodes are not enabled"),
    ("the node waits for an approval", "the node is waiting for approval"),
    ("the name is longer than names are", "the name is too long"),
    (" never happens; there are ", " is not a known event; valid events are "),
    (" may hold only ", " may contain only "),
];

/// A stored reason as it is shown to people.
pub fn shown(stored: &str) -> String {
    policy::wording::reworded(stored, PHRASES)
}

#[cfg(test)]
mod tests {
    use crate::{ObjectKind, Refusal};

    #[test]
    fn stored_reasons_are_shown_reworded() {
        let invalid = Refusal::Invalid { what: ObjectKind::Member, why: "the last voter has to vote".into() };
        assert_eq!(invalid.to_string(), "invalid member: the last voter cannot be demoted");
        let rejected = Refusal::PolicyRejected { why: "\"x\" cannot stand here".into() };
        assert_eq!(rejected.to_string(), "policy rejected: \"x\" is not allowed here");
    }
}
