//! A parsed policy.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use ipnet::IpNet;

use crate::{
    CompiledPolicy,
    app_connector::ConnectorApp,
    attribute_effects::TailnetSettings,
    budget::{self, PolicySize},
    compile::indexed::IndexedDocument,
    edition::PolicyEdition,
    error::{PolicyError, PolicyWarning, TextPosition},
    language::{
        alias::Alias,
        document::{Document, RequiringEntry, Rule, Target},
        read,
        references::{self, UnmatchedName},
        ssh::is_several_people,
    },
    posture::PostureFailure,
    posture_attributes::PostureAttributes,
    ranges::{INTERNET, Ranges},
    service::PolicyService,
    subjects,
    tailnet::{PolicyNode, PolicyUser, Tailnet, UserRole, is_exit_route, name_key},
};

/// A valid policy. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Policy {
    pub(crate) text: Arc<str>,
    pub(crate) document: Arc<Document>,
    outdated: Arc<[PolicyWarning]>,
}

/// A policy and the warnings about it.
#[derive(Clone, Debug)]
pub struct ParsedPolicy {
    pub policy: Policy,
    pub warnings: Vec<PolicyWarning>,
}

impl Policy {
    /// Parses a new text, within the limits of [`crate::budget`]. What depends on the tailnet is checked by
    /// [`Policy::check_size`] and [`Policy::check`].
    pub fn parse(text: &str) -> Result<ParsedPolicy, PolicyError> {
        Policy::read(text, PolicyEdition::default(), true).map_err(|mut error| {
            let lookalike = error.place.and_then(|place| crate::saved_text::lookalike_at(text, place));
            error.hint = lookalike.map(str::to_owned).or(error.hint);
            error
        })
    }

    /// Parses a text as every member does at a feature level. The budget is no part of an edition.
    pub fn parse_as(edition: PolicyEdition, text: &str) -> Result<ParsedPolicy, PolicyError> {
        Policy::read(text, edition, false)
    }

    fn read(text: &str, edition: PolicyEdition, has_budget: bool) -> Result<ParsedPolicy, PolicyError> {
        let (document, warnings) = read::document(text, edition, has_budget)?;
        Ok(ParsedPolicy { policy: Policy { text: text.into(), document, outdated: Arc::default() }, warnings })
    }

    /// Parses a text that was set earlier. A text that exceeds the budget, or that only an older edition accepts, stays
    /// in force, and [`Policy::outdated`] says why it would be refused today.
    pub fn parse_stored(text: &str) -> Result<Policy, PolicyError> {
        let rejection = match Policy::parse(text) {
            Ok(parsed) => return Ok(parsed.policy),
            Err(rejection) => rejection,
        };
        let older = [PolicyEdition::default(), PolicyEdition::Second, PolicyEdition::First];
        let Some(ParsedPolicy { policy, .. }) =
            older.into_iter().find_map(|edition| Policy::parse_as(edition, text).ok())
        else {
            return Err(rejection);
        };
        let closed = policy.document.ssh.iter().filter(|rule| rule.targets.iter().any(is_several_people));
        let closed = closed.take(read::WARNINGS_MAX).map(|rule| PolicyWarning {
            message: "this SSH rule no longer grants access to other users' nodes".to_owned(),
            place: Some(TextPosition::of(text, rule.at)),
        });
        let withheld = policy.document.withheld.first().map(|(at, name)| PolicyWarning {
            message: format!("attr {name:?} is not sent to any node"),
            place: Some(TextPosition::of(text, *at)),
        });
        let ignored = policy.document.ignored_service_approvers.map(|at| PolicyWarning {
            message: "autoApprovers.services approves no host until the policy is corrected".to_owned(),
            place: Some(TextPosition::of(text, at)),
        });
        let outdated =
            std::iter::once(PolicyWarning::from(rejection)).chain(closed).chain(withheld).chain(ignored).collect();
        Ok(Policy { outdated, ..policy })
    }

    /// Why the text could not be set today, and which parts of it have no effect any more; empty if it could.
    pub fn outdated(&self) -> &[PolicyWarning] {
        &self.outdated
    }

    /// Parses bytes, which may be no valid UTF-8.
    pub fn parse_bytes(bytes: &[u8]) -> Result<ParsedPolicy, PolicyError> {
        match std::str::from_utf8(bytes) {
            Ok(text) => Policy::parse(text),
            Err(error) => {
                let text = String::from_utf8_lossy(&bytes[..error.valid_up_to()]);
                let place = TextPosition::of(&text, u32::try_from(text.len()).unwrap_or(u32::MAX));
                let hint = Some("save the file as UTF-8".to_owned());
                Err(PolicyError { message: "the text is not UTF-8 from here".to_owned(), place: Some(place), hint })
            }
        }
    }

    /// The text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether it has a section for rules. Without one everything is allowed.
    pub fn restricts(&self) -> bool {
        self.document.restricts
    }

    /// Whether the policy can be set in this tailnet: its mail domains must belong to it, and its tests must pass.
    pub fn check(&self, tailnet: &Tailnet) -> Result<(), PolicyError> {
        crate::checks::domains(self, tailnet)?;
        self.run_tests(tailnet)
    }

    /// What the policy expands to in this tailnet, unless that exceeds the budget.
    pub fn check_size(&self, tailnet: Tailnet) -> Result<PolicySize, PolicyError> {
        budget::check_maps(&self.document, &CompiledPolicy::compile(self, tailnet))
            .map_err(|error| error.in_text(&self.text))
    }

    /// Whether it has tests, or names services or addresses of nodes. If not, nodes and services matter neither to
    /// [`Policy::check`] nor, tags aside, to [`Policy::absent`].
    pub fn checks_need_nodes(&self) -> bool {
        let document = &self.document;
        !document.tests.is_empty()
            || !document.ssh_tests.is_empty()
            || document.mentions.iter().any(references::Reference::is_service_or_address)
    }

    /// [`Policy::check`] without a tailnet, for reviewing a text. Returns the names of the tests that depend on a
    /// tailnet.
    pub fn check_alone(&self) -> Result<Vec<String>, PolicyError> {
        crate::checks::run_alone(self)
    }

    /// Entries that have no effect with these settings, in the order of the text.
    pub fn ineffective_with(&self, settings: &TailnetSettings) -> Vec<PolicyWarning> {
        let warning = |entry: &RequiringEntry| {
            let message = format!("{} has no effect: {}", entry.name, entry.requirement.unmet_by(settings)?);
            Some(PolicyWarning { message, place: Some(TextPosition::of(&self.text, entry.at)) })
        };
        self.document.requirements.iter().filter_map(warning).take(read::WARNINGS_MAX).collect()
    }

    /// Rules whose public destinations only an exit node could deliver, for sources that no rule gives one. Headscale
    /// offers exit nodes for such rules. `subnets` are the approved subnet routes.
    pub fn rules_without_exit_node(&self, subnets: &[IpNet]) -> Vec<PolicyWarning> {
        let offers_exit_node = |target: &Target| match &target.alias {
            Alias::Wildcard | Alias::Internet => true,
            Alias::Nets(named) => named.nets.offers_exit_nodes(),
            _ => false,
        };
        let rules = || self.document.rules.iter();
        let served = rules().filter(|rule| rule.targets.iter().any(offers_exit_node));
        let served: BTreeSet<&Alias> = served.flat_map(|rule| &rule.sources).collect();
        let is_served = |source: &Alias| {
            let is_user = matches!(source, Alias::User(_) | Alias::Group(_));
            served.contains(source) || served.contains(&Alias::Wildcard) || (is_user && served.contains(&Alias::Member))
        };
        // `0.0.0.0/1` overlaps `10.0.0.0/24`, but that route leads to none of its public addresses.
        let subnets = Ranges::of(&Vec::from_iter(subnets.iter().copied().filter(|net| INTERNET.overlaps(net))));
        let is_unrouted = |net: &IpNet| INTERNET.overlaps(net) && !subnets.overlaps(net);
        let named = BTreeSet::from_iter(rules().flat_map(|rule| &rule.targets).map(|target| &target.alias));
        let is_public = |alias: &&Alias| matches!(alias, Alias::Nets(named) if named.nets.iter().any(is_unrouted));
        let public: BTreeSet<&Alias> = named.into_iter().filter(is_public).collect();
        let warning = |rule: &Rule| {
            let alias = rule.targets.iter().map(|target| &target.alias).find(|alias| public.contains(alias))?;
            let message = format!(
                "no subnet route covers dst {:?}, and this rule does not allow exit nodes: to allow them, use \
                 autogroup:internet",
                alias.to_string()
            );
            Some(PolicyWarning { message, place: Some(TextPosition::of(&self.text, rule.at)) })
        };
        rules()
            .filter(|rule| !rule.sources.iter().all(is_served))
            .filter_map(warning)
            .take(read::WARNINGS_MAX)
            .collect()
    }

    /// Names in the text that match nobody in this tailnet, in the order of the text.
    pub fn absent(&self, tailnet: &Tailnet) -> Vec<UnmatchedName> {
        references::unmatched_names(&self.document.mentions, &self.text, tailnet)
    }

    /// The names of users in the text, as [`name_key`] returns them.
    pub fn user_names(&self) -> impl Iterator<Item = String> {
        self.document.mentions.iter().filter_map(|mention| match &mention.alias {
            Alias::User(name) => Some(name_key(name)),
            _ => None,
        })
    }

    /// The groups that the text names as `oidc:GROUP`.
    pub fn provider_groups(&self) -> impl Iterator<Item = &str> {
        self.document.mentions.iter().filter_map(|mention| match &mention.alias {
            Alias::OidcGroup(group) => Some(group.as_str()),
            _ => None,
        })
    }

    /// Whether the text contains `user:*@domain`; the domain is in lower case.
    pub fn names_domain(&self, domain: &str) -> bool {
        let is_it = |alias: &Alias| matches!(alias, Alias::Domain(named) if named.to_lowercase() == domain);
        self.document.mentions.iter().any(|mention| is_it(&mention.alias))
    }

    /// Whether the text contains the autogroup of this role.
    pub fn names_role(&self, role: UserRole) -> bool {
        self.document.mentions.iter().any(|mention| mention.alias == Alias::Role(role))
    }

    /// Runs `tests` and `sshTests`. They are about users and tags; nodes need not exist.
    pub fn run_tests(&self, tailnet: &Tailnet) -> Result<(), PolicyError> {
        crate::checks::run(self, tailnet)
    }

    /// [`Policy::check`] for a policy that replaces `current`: a test that fails under both is no reason to refuse it.
    /// With `names`, the error has a pair of nodes and the rule.
    pub fn check_edit(
        &self,
        current: Option<&Policy>,
        tailnet: &Tailnet,
        names: Option<crate::NodeNames<'_>>,
    ) -> Result<(), PolicyError> {
        crate::checks::domains(self, tailnet)?;
        crate::checks::run_edit(self, current, tailnet, names)
    }

    pub fn has_tests(&self) -> bool {
        !self.document.tests.is_empty() || !self.document.ssh_tests.is_empty()
    }

    /// The tests that do not hold in this tailnet.
    pub fn failed_tests(&self, tailnet: &Tailnet, names: crate::NodeNames<'_>) -> Vec<crate::FailedTest> {
        crate::checks::failed_tests(self, tailnet, names)
    }

    /// Whether `tagOwners` defines the tag.
    pub fn has_tag(&self, tag: &str) -> bool {
        self.document.names.tag_owners.contains_key(tag)
    }

    /// All tags that `tagOwners` defines.
    pub fn tags(&self) -> impl Iterator<Item = &str> {
        self.document.names.tag_owners.keys().map(String::as_str)
    }

    /// The users of each group.
    pub fn group_members(&self, tailnet: &Tailnet) -> BTreeMap<String, BTreeSet<u64>> {
        let mut users_of: BTreeMap<Alias, Vec<u64>> = BTreeMap::new();
        for user in tailnet.users.values() {
            let domain = user.domain().map(|domain| Alias::Domain(domain.to_lowercase()));
            let groups = user.groups.iter().cloned().map(Alias::OidcGroup);
            for alias in user.called().map(Alias::User).chain(domain).chain(groups) {
                users_of.entry(alias).or_default().push(user.id);
            }
        }
        let users = |member: &Alias| match member {
            Alias::User(name) => users_of.get(&Alias::User(name_key(name))),
            Alias::Domain(domain) => users_of.get(&Alias::Domain(domain.to_lowercase())),
            other => users_of.get(other),
        };
        let groups = self.document.names.groups.iter();
        groups.map(|(name, all)| (name.clone(), all.iter().filter_map(users).flatten().copied().collect())).collect()
    }

    /// The addresses of a host or an IP set.
    pub fn addresses_named(&self, name: &str) -> Option<&[IpNet]> {
        self.document.names.hosts.get(name).map(std::slice::from_ref).or_else(|| self.ip_set(name))
    }

    /// Whether a node gains more from the tag than that others may connect to it.
    pub fn gives_rights_to(&self, tag: &str) -> bool {
        let (document, alias, tag) = (&self.document, Alias::Tag(tag.to_owned()), tag.to_owned());
        let in_rule = |rule: &Rule| {
            let is_target = rule.targets.iter().any(|target| target.alias == alias);
            rule.sources.contains(&alias) || rule.via.contains(&tag) || (is_target && !rule.app.is_empty())
        };
        let mut lists = (document.names.tag_owners.values())
            .chain(document.approvers.iter().map(|(_, approvers)| approvers))
            .chain([&document.exit_approvers])
            .chain(document.service_approvers.values())
            .map(Vec::as_slice)
            .chain(document.node_attributes.iter().map(|entry| &entry.targets[..]));
        document.rules.iter().any(in_rule)
            || document.ssh.iter().any(|rule| rule.sources.contains(&alias) || rule.recorders.contains(&tag))
            || document.apps.iter().any(|app| app.connectors.contains(&tag) || app.targets.contains(&alias))
            || lists.any(|list| list.contains(&alias))
    }

    /// Whether a user may give the tag: an owner, a member of an owning group, or an owner of an owning tag.
    pub fn may_own_tag(&self, user: &PolicyUser, tag: &str) -> bool {
        self.owns_tag(&Owner::User(user), tag)
    }

    /// Whether a tagged node may get another tag.
    pub fn tags_may_own_tag(&self, tags: &[String], tag: &str) -> bool {
        self.owns_tag(&Owner::Tags(tags), tag)
    }

    fn owns_tag(&self, owner: &Owner, tag: &str) -> bool {
        let owners_of = &self.document.names.tag_owners;
        let mut seen: BTreeMap<&str, ()> = BTreeMap::new();
        let mut open = vec![tag];
        while let Some(tag) = open.pop() {
            let Some((tag, owners)) = owners_of.get_key_value(tag) else { continue };
            if seen.insert(tag, ()).is_some() {
                continue;
            }
            if self.means(owners, owner) {
                return true;
            }
            open.extend(owners.iter().filter_map(|alias| match alias {
                Alias::Tag(tag) => Some(tag.as_str()),
                _ => None,
            }));
        }
        false
    }

    /// The addresses of an IP set, by its name with `ipset:`.
    pub fn ip_set(&self, name: &str) -> Option<&[IpNet]> {
        self.document.names.ip_sets.get(name).map(|nets| &nets[..])
    }

    /// Whether `autoApprovers.services` approves the node as a host, by the name or a tag of the service.
    pub fn approves_service_host(&self, service: &PolicyService, node: &PolicyNode) -> bool {
        let keys = std::iter::once(&service.name).chain(&service.tags);
        let mut listed = keys.filter_map(|key| self.document.service_approvers.get(key));
        node.is_tagged() && listed.any(|approvers| self.means(approvers, &Owner::Tags(&node.tags)))
    }

    /// The apps of app connectors, in the order of the text.
    pub fn connector_apps(&self) -> &[ConnectorApp] {
        &self.document.apps
    }

    /// The apps of which the node is a connector.
    pub fn apps_of(&self, node: &PolicyNode) -> impl Iterator<Item = &ConnectorApp> {
        self.document.apps.iter().filter(|app| app.has_connector(node))
    }

    /// Whether the node is a connector of any app.
    pub fn is_connector(&self, node: &PolicyNode) -> bool {
        self.document.is_connector(node)
    }

    /// Whether it defines postures. If not, the attributes of nodes do not matter.
    pub fn has_postures(&self) -> bool {
        !self.document.names.postures.list.is_empty()
    }

    /// Every posture in the order of the text, and why the attributes fail it.
    pub fn postures_of(&self, attributes: &PostureAttributes) -> Vec<(String, Option<PostureFailure>)> {
        let postures = self.document.names.postures.list.iter();
        postures.map(|posture| (posture.name.clone(), posture.failure(attributes))).collect()
    }

    /// Whether the policy approves a route of the node: by `autoApprovers`, or because it tells the node to advertise
    /// the route as a connector. `user` is the node's, absent of tagged nodes.
    pub fn auto_approves(&self, node: &PolicyNode, user: Option<&PolicyUser>, route: &IpNet) -> bool {
        let owner = match (node.is_tagged(), user) {
            (true, _) => Owner::Tags(&node.tags),
            (false, Some(user)) => Owner::User(user),
            (false, None) => return false,
        };
        let route = route.trunc();
        let covers = |prefix: &IpNet| prefix.contains(&route);
        let mut listed = self.document.approvers.iter().filter(|(prefix, _)| covers(prefix));
        match is_exit_route(&route) {
            // Exit routes need an approval of their own: a prefix that covers everything does not include them.
            true => self.means(&self.document.exit_approvers, &owner),
            false => {
                listed.any(|(_, owners)| self.means(owners, &owner))
                    || self.apps_of(node).any(|app| app.routes.contains(&route))
            }
        }
    }

    /// The pool for addresses of a new node (`ipPool` of `nodeAttrs`), in the order of the text. `user` is the node's,
    /// absent for tagged nodes.
    pub fn pools_of(&self, tags: &[String], user: Option<&PolicyUser>) -> Vec<IpNet> {
        let owner = match (tags.is_empty(), user) {
            (false, _) => Owner::Tags(tags),
            (true, Some(user)) => Owner::User(user),
            (true, None) => return Vec::new(),
        };
        let entries = self.document.node_attributes.iter().filter(|entry| !entry.pools.is_empty());
        entries.filter(|entry| self.means(&entry.targets, &owner)).flat_map(|entry| entry.pools.clone()).collect()
    }

    /// The entries of `nodeAttrs` that have pools: their targets, and the pools.
    pub fn pools_by_target(&self) -> impl Iterator<Item = (Vec<String>, &[IpNet])> {
        let entries = self.document.node_attributes.iter().filter(|entry| !entry.pools.is_empty());
        entries.map(|entry| (entry.targets.iter().map(ToString::to_string).collect(), &entry.pools[..]))
    }

    /// All pools there are.
    pub fn pools(&self) -> impl Iterator<Item = IpNet> + '_ {
        self.document.node_attributes.iter().flat_map(|entry| entry.pools.iter().copied())
    }

    /// The addresses and prefixes that select nodes, in any kind of rule.
    pub fn named_prefixes(&self) -> Vec<IpNet> {
        self.program().named_prefixes().collect()
    }

    /// Whether one of the aliases matches the owner.
    fn means(&self, aliases: &[Alias], owner: &Owner) -> bool {
        aliases.iter().any(|alias| match (alias, owner) {
            (Alias::Wildcard, _) => true,
            (Alias::Tag(tag), Owner::Tags(tags)) => tags.contains(tag),
            (Alias::Tagged, Owner::Tags(_)) => true,
            (_, Owner::Tags(_)) => false,
            (alias, Owner::User(user)) => subjects::means_user(&self.document.names, alias, user),
        })
    }

    pub(crate) fn program(&self) -> IndexedDocument {
        IndexedDocument::new(self.document.clone(), false)
    }
}

enum Owner<'a> {
    User(&'a PolicyUser),
    Tags(&'a [String]),
}
