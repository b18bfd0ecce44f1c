//! Why a value is invalid: a code with arguments, and one table of the texts.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The reason of [`Refusal::Rejected`](crate::Refusal::Rejected).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reason {
    pub code: String,
    pub arguments: Vec<String>,
    /// If present, the code only says where the problem is.
    pub cause: Option<Box<Reason>>,
}

impl Reason {
    pub(crate) fn because(self, cause: Reason) -> Reason {
        Reason { cause: Some(Box::new(cause)), ..self }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text())?;
        self.cause.iter().try_for_each(|cause| write!(f, ": {cause}"))
    }
}

/// Declares a function for each row, which is named like its code.
macro_rules! reasons {
    ($($code:ident($($argument:ident),*) => $text:literal;)*) => {
        $(pub(crate) fn $code($($argument: impl ToString),*) -> Reason {
            Reason { code: stringify!($code).into(), arguments: vec![$($argument.to_string()),*], cause: None }
        })*

        impl Reason {
            fn text(&self) -> String {
                match (self.code.as_str(), &self.arguments[..]) {
                    $((stringify!($code), [$($argument),*]) => format!($text),)*
                    // From a newer leader.
                    (code, arguments) => format!("{code} {arguments:?}"),
                }
            }
        }
    };
}

reasons! {
    text_too_long(field, bytes, most) => "the {field} has {bytes} bytes, at most {most} are allowed";
    control_characters(field) => "the {field} contains control characters";

    no_address_given(id) => "no address for node {id} is given";
    address_of_cloud_service(service) => "it is reserved for {service}";
    address_in_via_range(range) => "{range} is reserved for 4via6 subnet routes";
    no_prefix_of_family() => "the tailnet has no prefix of that family";
    outside_prefix(prefix) => "it is outside {prefix}";
    address_reserved() => "it is reserved by clients or by the prefix itself";
    too_many_ranges(count, most) => "{count} ranges; a user has at most {most}";

    federated_identity_form() => "a federated identity needs a scope, and cannot have a secret";
    not_an_oauth_client() => "only an OAuth client can be changed, and it needs a scope";
    client_cannot_be_federated() => "an OAuth client with a secret cannot become a federated identity; create a new identity";
    scope_syntax() => "a scope consists of lowercase words, such as devices:core:read";
    key_role_and_user() => "a user is required for the role user, and not allowed for other roles";

    attribute_expired(expiry) => "its expiry {expiry} is in the past; give a later time, or delete the attribute";
    too_many_attributes(most) => "a node has at most {most}; delete one first: hsraft nodes attributes delete";

    ca_certificate_size(most) => "a CA certificate must have 1 to {most} bytes";
    ca_rotated_concurrently() => "the CA was rotated concurrently; see hsraft cluster cert status";
    ca_unchanged() => "the new CA must differ from the current one";
    too_many_certificates(most) => "more than {most} names";
    too_many_challenges(most) => "more than {most} challenges";
    chain_size(most) => "a chain has 1 to {most} bytes";
    certificate_validity() => "it expires before it becomes valid";
    in_certificate_name(name) => "name {name:?}";
    field_missing(field) => "it needs a {field}";

    cluster_id_missing() => "a cluster needs an id";
    cluster_id_reused() => "a restored cluster requires a new ID";
    too_many_regions(most) => "more than {most} regions";
    region_id_range(id) => "id {id} is not between 1 and 65535";
    region_id_of_member(id) => "id {id} belongs to a member of the cluster";
    too_many_relays(id, most) => "region {id} has more than {most} relays";
    relay_token_unknown() => "its token is unknown; create one with: hsraft cluster relays create NAME";
    relay_token_used() => "its token was used by another host; create one with: hsraft cluster relays create NAME";
    relay_token_expired(name) => "its token has expired; create another with: hsraft cluster relays create {name}";
    relay_host_joined(name) => "this host has already joined as {name}; to join again, first run: hsraft cluster relays delete {name}";
    relay_name_missing(id) => "a relay of region {id} has no name";

    user_id_reserved(tagged_devices) => "{tagged_devices} is reserved for tagged nodes";
    user_name_missing(id) => "user {id} has no name";
    imported_key_owner_missing(id) => "key {id} has neither user nor tags";
    in_node(id) => "node {id}";
    imported_node_keys_missing() => "a machine key and a node key are needed";
    address_missing() => "it has no address";
    too_many_offers() => "it offers more services or ports than a node may";
    owner_missing() => "it has no owner";
    key_did_not_register(id) => "pre-auth key {id} cannot have registered it";
    malformed_approvals() => "its approved routes have host bits set, or include only one of the two exit routes";
    malformed_automatic_approvals() => "its automatic approvals do not match its approved routes";
    address_of_other_node(id) => "its address is that of node {id}";
    id_range(id) => "the id {id} is not between 1 and 2^53";
    not_bcrypt() => "its hash is not a bcrypt hash";

    link_syntax(key) => "{key} must start with https:// or http://";
    invitation_form() => "an invitation is for one user, has the role user and no scopes, and expires within 30 days";

    login_id_length() => "a login id has 1 to 64 characters";

    token_id_missing() => "a token needs an id";
    token_expired() => "its expiry time is in the past";
    too_many_token_uses(most) => "a token can admit at most {most} members";
    named_token_reused() => "a token for a specific name can admit only one member";
    too_many_networks(most) => "a token can list at most {most} networks";
    token_for_other_member(expected, given) => "the token is for a member named {expected:?}, not {given:?}";
    token_cannot_replace(replaces) => "only a token for {replaces:?}, used by a member with the same name, can replace it; create one with: hsraft member token create --name {replaces}";
    last_voter() => "the last voter cannot be demoted";
    too_many_member_addresses(count, most) => "{count} addresses are more than the {most} a member may have";
    address_not_dialable(address) => "{address} is not an address that clients can connect to";
    last_member() => "the last member cannot be removed";
    member_removed(id) => "member {id} was removed from the cluster";

    owner_deleted(name) => "the user of {name} was deleted; register the machine again";
    registered_again(name, id) => "the machine of {name} has registered again, as node {id}; delete that node first";
    last_tag(id) => "node {id} has no owner and must keep at least one tag";
    node_is_tagged(id) => "node {id} is tagged, so it has no owning user";

    subject_missing() => "the identity provider returned no subject";
    delegation_from_provider() => "an identity provider cannot assign the role delegated-admin";
    too_many_groups(count, most) => "the identity provider lists {count} groups, at most {most} are kept";

    key_owner_missing() => "a key needs a user, tags, or both";

    several_users_on_machine(count) => "{count} users own nodes on this machine; delete all but one of them";
    registration_keys_missing() => "a registration needs a machine key and a node key";
    hostinfo_too_long(most) => "Hostinfo is longer than {most} bytes";
    too_many_advertised_routes(most) => "more than {most} routes are advertised";
    too_many_requested_tags(most) => "more than {most} tags are requested";

    role_tags_alone() => "role tags require at least one managed tag, and a tag cannot be both";
    role_and_delegation() => "the role delegated-admin requires users or tags to manage, and other roles do not accept them";

    too_many_routes(most) => "more than {most} routes";
    local_route(route) => "{route} is a local or multicast range";

    too_many_secrets(most) => "more than {most} secrets";
    not_a_data_key(other) => "secret {other:?} is not a data key";
    secret_sealed_and_dropped(both) => "secret {both:?} cannot be sealed and dropped at once";
    secret_name_missing() => "a secret needs a name";
    secret_too_long(name, most) => "secret {name:?} is longer than {most} bytes";

    host_not_tagged(node) => "{node} belongs to a user, and only tagged nodes can host a service; tag it first: hsraft nodes tag";
    too_many_hosts(most) => "it already has {most} approved hosts; use autoApprovers.services for more";
    tag_undefined(tag) => "{tag} is not defined; add it to tagOwners in the policy";
    too_many_services(most) => "the tailnet already has {most} services; delete one: hsraft services delete";
    service_name_reserved(label) => "every resolver answers {label} itself; choose another name";
    service_too_large(size, what, max) => "it has {size} {what}, at most {max} are allowed";

    too_many_test_writes() => "too many test writes are stored; run it with fewer writes or repeats";
    too_many_settings(most) => "a file has at most {most} settings";
    prefix_missing() => "a tailnet needs prefixes.v4, prefixes.v6 or both";
    prefix_v4_outside(prefix, whole) => "prefixes.v4 {prefix} is outside {whole}, which is all that clients accept";
    prefix_v4_length(prefix, whole) => "prefixes.v4 {prefix} must be a network of at most 30 bits, like {whole}";
    prefix_v6_outside(prefix, whole) => "prefixes.v6 {prefix} is outside {whole}, which is all that clients accept";
    prefix_v6_length(prefix, whole) => "prefixes.v6 {prefix} must be a network of at most 126 bits, like {whole}";
    in_base_domain() => "dns.base_domain";
    base_domain_too_long(most) => "dns.base_domain is longer than {most} bytes";
    base_domain_for_certificates(longest) => "cluster.cert_dns needs a dns.base_domain of at most {longest} bytes: certificates are for names in it";
    list_too_long(name, length, most) => "{name} has {length} entries, at most {most} are allowed";
    alias_syntax(name) => "dns.extra_records {name:?}: a CNAME record requires lowercase names without empty labels";
    record_type(name, kind, value) => "dns.extra_records {name:?}: type {kind:?} with value {value} (only A with IPv4 and AAAA with IPv6 are served)";

    sign_in_id_syntax() => "its id is not a hash";
    source_of_other_user(node, user) => "it comes from {node}, which is not a node of {user}";

    check_id_length() => "an id has 1 to 64 characters";
    check_over() => "it was already approved or denied, or has expired; see: hsraft auth ssh list";

    node_certificates_off() => "certificates for nodes are not enabled (cluster.cert_dns.mode)";
    node_expired() => "the node's key has expired; log in again: tailscale up";
    node_unapproved() => "the node is waiting for approval: hsraft nodes approve";
    record_name_too_long() => "the name is too long";
    challenge_syntax() => "a value has 43 characters of A-Z, a-z, 0-9, - and _";

    picture_url(url) => "the picture {url:?} is not an http or https URL";

    webhook_id_syntax() => "an id has 8 hexadecimal digits";
    too_many_webhooks(most) => "there are {most} already; delete one first: hsraft cluster webhooks delete";
    webhook_filter(tags, days) => "a webhook has at most {tags} tags, each beginning with tag:, and a minimum duration of at most {days} days";
    incidents_too_large() => "the findings are too many or too long";
    webhook_url() => "the URL must start with https:// or http:// and name a host";
    unknown_event(unknown, known) => "{unknown:?} is not a known event; valid events are {known}";

    too_many_tags(count, most) => "{count} tags are more than the {most} allowed";
    tag_syntax(tag, why) => "{tag:?}: {why}";
    label_length(name, most) => "{name:?} must have 1 to {most} characters";
    label_characters(name) => "{name:?} may contain only a-z, 0-9 and dashes";
    label_dash(name) => "{name:?} must neither start nor end with a dash";
    in_domain(domain) => "in {domain:?}";
    user_not_linked(name) => "{name} has no identity at the provider, and could not sign in again; use hsraft users suspend";
    identity_of_other_user(name, other, user) => "the user {name} has this identity; if it is the same person, run: hsraft users merge {other} --into {user}";
    merge_with_itself() => "a user cannot be merged into itself; see: hsraft users list";
    user_name_length(name) => "the name {name:?} must have 1 to 63 characters";
    user_name_start(name) => "the name {name:?} must start with a letter";
    user_name_characters(name) => "the name {name:?} may contain only letters, digits and - . _ @";
    user_name_at_signs(name) => "the name {name:?} has more than one @";
    tag_prefix(tag) => "tag {tag:?} must start with 'tag:'";
    tag_start(tag) => "{tag:?}: tag names must start with a letter, after 'tag:'";
    tag_characters(tag) => "{tag:?}: tag names have at most 50 letters, digits and dashes";
    key_prefix_syntax() => "the public part must have 4 to 64 letters, digits, dashes and underscores";

    port_not_alone(port) => "{port} cannot be combined with other ports";
    port_syntax(port) => "{port:?} is not a port; write tcp:443, udp:53, tcp:8000-8100 or *";

    too_many_claims(count, most) => "{count} claim rules are more than the {most} allowed";
    field_empty(field) => "the {field} must not be empty";
    field_syntax(field, most) => "the {field} must have at most {most} bytes and no control characters";
    subject_matches_all(subject) => "the subject {subject:?} matches every token of the issuer, also those of its other customers; name the workload, such as repo:example/app:*";
    issuer_keys_size(most) => "the issuer's keys must be a JWK set of at most {most} bytes";
    issuer_url() => "the issuer must be the https:// URL in the iss claim of its tokens, without a user name, query or fragment; an issuer that is not a URL needs --jwks";
    issuer_over_http() => "the issuer's keys cannot be fetched safely over http://; use https://, or give the keys with --jwks";

    lock_verification(why) => "{why}";
    lock_not_allowed() => "it is not allowed in this tailnet; an owner can allow it with: hsraft nodes lock allow";
    lock_needs_administrator() => "this requires an untagged node of a user with the role owner or admin; see: hsraft users set-role";
    lock_enabled() => "it is enabled; to disable it, run on a node: tailscale lock disable SECRET";
    lock_not_enabled() => "it is not enabled on the server; see: hsraft nodes lock status";
    lock_changed() => "it was changed at the same time from another node; run the command again";
    lock_node_inactive() => "this node has expired, is awaiting approval or belongs to a suspended user; use another one";
    not_a_signing_node() => "the server does not know this node as a signing node; if it is one, restart tailscaled";
    fork_has_lost() => "the update has too few votes to replace the stored history, so nothing was revoked; add signatures with: tailscale lock revoke-keys --cosign";
    signed_key_unknown() => "no node has this node key; for the current keys, see: hsraft nodes lock status";
    signature_of_other_key() => "the signature is for another node key";
    rotation_of_other_machine() => "the signature replaces a node key that does not belong to this machine";
    wrong_disablement_secret() => "the disablement secret is wrong";

    update_needs_connection(node) => "{node} is offline or does not respond, so it cannot be asked to update; see: hsraft nodes list";
    standby_is_updating(node, other) => "{other} stands in for {node}, and is being updated or has been down since; wait until it is back, or update {node} on its own machine: tailscale update";

    // The policy language defines these names.
    service_name_syntax(why) => "{why}";
    attribute_syntax(why) => "{why}";
}

#[cfg(test)]
mod tests {
    use crate::{ObjectKind, Refusal};

    #[test]
    fn what_a_user_wrote_is_shown_unchanged_at_every_level() {
        let reason = super::in_base_domain().because(super::label_characters("a may hold only b"));
        let refusal = Refusal::Rejected { what: ObjectKind::Settings, reason };
        let expected = "invalid settings: dns.base_domain: \"a may hold only b\" may contain only a-z, 0-9 and dashes";
        assert_eq!([refusal.to_string(), refusal.without_codes().to_string()], [expected; 2]);
    }
}
