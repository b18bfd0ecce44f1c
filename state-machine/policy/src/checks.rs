//! Runs a policy's own tests, and checks what depends on the tailnet.
//!
//! Tests are about users, tags and addresses. Users and tags need no nodes: a policy may be written before the first
//! machine joins.

use std::{cell::Cell, collections::BTreeSet, net::IpAddr, sync::Arc};

use crate::{
    Policy, PolicyEdition,
    checks_by_class::{ClassEvaluator, Reach, TooMuchWork},
    compile::{
        bit_set::BitSet,
        ssh::{allows_login_as, local_part, shared_users},
    },
    error::{PolicyError, ReadError, or_convert},
    language::{
        alias::{self, AddressSet, Alias, AliasError},
        document::{Document, Rule, SshRule, SshTest, SshUser, Test},
        ports,
        references::Reference,
    },
    posture::admits,
    prefixes::Prefixes,
    subjects::{Connection, PolicySubject, ViaRequirement, match_rule},
    tailnet::{TAILNET_RANGES, Tailnet, is_tailnet},
};

/// How the message begins if a policy is refused for nothing but its tests.
pub const TESTS_FAILED: &str = "test(s) failed";

const TOO_MUCH_WORK: &str = "the tests take too long for a tailnet of this size; remove tests, or test individual users and tags instead of *, prefixes and large groups";

const POSTURE_ADVICE: &str = " (the test's srcPostureAttrs do not meet the posture of the rule)";
const UNDEFINED_SERVICE_ADVICE: &str = " (the service is not defined, so it has no tags or addresses yet)";

/// Further failures are not listed.
const SHOWN_MAX: usize = 20;

/// Whether all mail domains in the policy belong to the tailnet.
pub(crate) fn domains(policy: &Policy, tailnet: &Tailnet) -> Result<(), PolicyError> {
    let Some(own) = tailnet.domain() else { return Ok(()) };
    let document = &policy.document;
    // The hosted control plane compares case-sensitively; the first edition did not.
    let written = |domain: &str| match document.edition {
        PolicyEdition::First => domain.to_ascii_lowercase(),
        _ => domain.to_owned(),
    };
    let refuse = |at: u32, section: &str, domain: &str| {
        let message = format!(
            "{section}{domain} is not associated with this Tailnet and cannot be used in user:*@<domain> expressions"
        );
        Err(ReadError::new(at, message).hint(format!("the tailnet's domain is {own}")).in_text(&policy.text))
    };
    for rule in &document.rules {
        let targets = rule.targets.iter().map(|target| &target.alias);
        let mut domains = rule.sources.iter().chain(targets).filter_map(domain_of).map(written);
        if let Some(domain) = domains.find(|domain| *domain != own) {
            return refuse(rule.at, "", &domain);
        }
    }
    for rule in &document.ssh {
        let users = rule.users.iter().filter_map(|user| match user {
            SshUser::LocalPart(domain) => Some(domain.as_str()),
            _ => None,
        });
        let mut domains = rule.sources.iter().chain(&rule.targets).filter_map(domain_of).chain(users).map(written);
        if let Some(domain) = domains.find(|domain| *domain != own) {
            return refuse(rule.at, "[ssh] ", &domain);
        }
    }
    Ok(())
}

fn domain_of(alias: &Alias) -> Option<&str> {
    match alias {
        Alias::Domain(domain) => Some(domain),
        _ => None,
    }
}

/// A failed test.
struct TestFailure {
    /// Byte position of the test.
    at: u32,
    /// `tests[0]`.
    test: String,
    what: String,
    scope: FailureScope,
    /// What else tells it from a failure with the same words: the protocol and the posture.
    context: String,
    connection: Option<TestedConnection>,
}

/// A test that does not hold in a tailnet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedTest {
    /// `tests[0]`.
    pub name: String,
    pub message: String,
    /// None if the test could not run.
    pub connection: Option<TestedConnection>,
}

/// A connection that has another result than its test expects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TestedConnection {
    /// As the test names them.
    pub source: String,
    pub target: String,
    /// `allowed` or `not allowed`; for SSH, `accepted`, `checked` or `denied`.
    pub result: &'static str,
    pub example: Option<Example>,
}

/// One pair for which a test fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Example {
    pub from: String,
    pub to: String,
    /// The rule that allows it: `grants[3]`.
    pub rule: Option<String>,
}

/// The name of a node. Examples are looked for only if there is one: `apply` needs none.
pub type NodeNames<'a> = &'a dyn Fn(u64) -> Option<String>;

/// In which tailnets a test fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FailureScope {
    /// In all: rules can never revoke what others allow.
    Every,
    /// In all tailnets, if the rules match nobody but the users and tags they name.
    Plain,
    /// In this tailnet only: a user or node is missing.
    This,
}

/// Runs all tests; the error names those that failed.
pub(crate) fn run(policy: &Policy, tailnet: &Tailnet) -> Result<(), PolicyError> {
    complain(policy, failures_in(&policy.document, tailnet, None))
}

/// [`run`] without the failures that `current` has too: a change of the nodes must not block every edit.
pub(crate) fn run_edit(
    policy: &Policy,
    current: Option<&Policy>,
    tailnet: &Tailnet,
    names: Option<NodeNames<'_>>,
) -> Result<(), PolicyError> {
    let mut failed = failures_in(&policy.document, tailnet, names);
    if let Some(current) = current.filter(|_| !failed.is_empty()) {
        let known = failures_in(&current.document, tailnet, None);
        let known = BTreeSet::from_iter(known.iter().map(|it| (&it.what, &it.context)));
        failed.retain(|it| !known.contains(&(&it.what, &it.context)));
    }
    complain(policy, failed)
}

pub(crate) fn failed_tests(policy: &Policy, tailnet: &Tailnet, names: NodeNames<'_>) -> Vec<FailedTest> {
    let failed = failures_in(&policy.document, tailnet, Some(names)).into_iter();
    let public = |it: TestFailure| FailedTest { message: it.message(), name: it.test, connection: it.connection };
    failed.map(public).collect()
}

impl TestFailure {
    fn message(&self) -> String {
        match self.connection.as_ref().and_then(|connection| connection.example.as_ref()) {
            Some(Example { from, to, rule: Some(rule) }) => format!("{} ({rule} lets {from} reach {to})", self.what),
            Some(Example { from, to, rule: None }) => format!("{} (no rule lets {from} reach {to})", self.what),
            None => self.what.clone(),
        }
    }
}

/// Names a pair. A user or tag without nodes stands for itself.
fn example(tailnet: &Tailnet, names: NodeNames<'_>, pair: [&PolicySubject; 2], rule: Option<String>) -> Example {
    let [from, to] = pair.map(|subject| {
        let address = subject.addresses.first();
        let node = address.and_then(|address| names(tailnet.node_at(*address)?.id));
        let name = node.or_else(|| subject.service.clone()).or_else(|| address.map(ToString::to_string));
        let owner = || subject.tags.first().or(subject.user.as_ref().map(|user| &user.name)).cloned();
        name.or_else(owner).unwrap_or_default()
    });
    Example { from, to, rule }
}

/// Runs the tests without a tailnet, and returns the names of those whose result depends on one.
pub(crate) fn run_alone(policy: &Policy) -> Result<Vec<String>, PolicyError> {
    let document = &policy.document;
    let is_plain = is_plain(document);
    let is_sure = |failure: &TestFailure| match failure.scope {
        FailureScope::Every => true,
        FailureScope::Plain => is_plain,
        FailureScope::This => false,
    };
    let (sure, open): (Vec<TestFailure>, Vec<TestFailure>) =
        failures_in(document, &Tailnet::default(), None).into_iter().partition(is_sure);
    complain(policy, sure)?;
    let mut open: Vec<String> = open.into_iter().map(|failure| failure.test).collect();
    open.dedup();
    Ok(open)
}

/// Whether rules match only the users and tags they name: no addresses of nodes, no roles, no mail domains.
fn is_plain(document: &Document) -> bool {
    let network = document.rules.iter().flat_map(Rule::aliases);
    let ssh = document.ssh.iter().flat_map(|rule| rule.sources.iter().chain(&rule.targets));
    let names_itself = |alias: &Alias| match alias {
        Alias::Nets(nets) => !nets.nets.intersects(&TAILNET_RANGES),
        Alias::Role(_) | Alias::Domain(_) | Alias::OidcGroup(_) => false,
        _ => true,
    };
    let members = document.names.groups.values().flatten();
    // Two names may belong to one user.
    let by_mail = |mention: &Reference| matches!(&mention.alias, Alias::User(name) if name.contains('@'));
    let by_name = |mention: &Reference| matches!(&mention.alias, Alias::User(name) if !name.contains('@'));
    let two_ways = document.mentions.iter().any(by_mail) && document.mentions.iter().any(by_name);
    !two_ways && network.chain(ssh).chain(members).all(names_itself)
}

fn failures_in(document: &Arc<Document>, tailnet: &Tailnet, names: Option<NodeNames<'_>>) -> Vec<TestFailure> {
    let mut failed = Vec::new();
    let has_tests = !document.tests.is_empty() || !document.ssh_tests.is_empty();
    let mut classes =
        (has_tests && document.edition >= PolicyEdition::Third).then(|| ClassEvaluator::new(document, tailnet));
    // It is the only failure that is shown, so that others cannot hide it.
    let too_much = |at, test| {
        let (what, context) = (TOO_MUCH_WORK.into(), String::new());
        vec![TestFailure { at, test, what, scope: FailureScope::Every, context, connection: None }]
    };
    for test in &document.tests {
        let names = names.filter(|_| failed.len() < SHOWN_MAX);
        if failures(document, tailnet, &mut classes, test, names, &mut failed).is_err() {
            return too_much(test.at, format!("tests[{}]", test.index));
        }
    }
    for test in &document.ssh_tests {
        let names = names.filter(|_| failed.len() < SHOWN_MAX);
        if ssh_failures(document, tailnet, &mut classes, test, names, &mut failed).is_err() {
            return too_much(test.at, format!("sshTests[{}]", test.index));
        }
    }
    failed
}

fn complain(policy: &Policy, failed: Vec<TestFailure>) -> Result<(), PolicyError> {
    let Some(first) = failed.first() else { return Ok(()) };
    let (at, count) = (first.at, failed.len());
    let shown = failed.into_iter().take(SHOWN_MAX).map(|failure| format!("{}: {}", failure.test, failure.message()));
    let mut shown: Vec<String> = shown.collect();
    if count > SHOWN_MAX {
        shown.push(format!("and {} more", count - SHOWN_MAX));
    }
    Err(ReadError::new(at, format!("{TESTS_FAILED}: {}", shown.join("; "))).in_text(&policy.text))
}

fn failures(
    document: &Document,
    tailnet: &Tailnet,
    classes: &mut Option<ClassEvaluator>,
    test: &Test,
    names: Option<NodeNames<'_>>,
    failed: &mut Vec<TestFailure>,
) -> Result<(), TooMuchWork> {
    // The connection of the next failure, if it has one.
    let connection = Cell::new(None);
    let mut fail = |scope: FailureScope, what: String| {
        let (name, context) = (format!("tests[{}]", test.index), format!("{} {:?}", test.protocol, test.attributes));
        failed.push(TestFailure { at: test.at, test: name, what, scope, context, connection: connection.take() });
    };
    if test.accept.is_empty() && test.deny.is_empty() {
        fail(FailureScope::Every, "has neither accept nor deny".into());
        return Ok(());
    }
    let range = samples_of_range(document, tailnet, &test.source);
    let is_source_range = range.is_some();
    let sources = match range.map_or_else(|| source(document, tailnet, &test.source), Ok) {
        Ok(sources) => sources,
        Err(what) => {
            fail(FailureScope::Every, what);
            return Ok(());
        }
    };
    if sources.is_empty() {
        fail(FailureScope::This, format!("src={:?} matches no user or node", test.source));
        return Ok(());
    }
    let protocols = match ports::parse_protocol(document.edition, &test.protocol) {
        // One of them is enough.
        Ok(None) => vec![6, 17],
        Ok(Some(protocol)) if has_ports(protocol) || document.edition >= PolicyEdition::Second => vec![protocol],
        Ok(Some(_)) => {
            fail(FailureScope::Every, format!("proto {:?} has no ports to test", test.protocol));
            return Ok(());
        }
        Err(what) => {
            fail(FailureScope::Every, what);
            return Ok(());
        }
    };
    let has_ports = protocols.iter().copied().all(has_ports);
    let routers = if document.edition < PolicyEdition::Second { ViaRequirement::Any } else { ViaRequirement::Expected };
    let unmet =
        classes.as_mut().map(|classes| classes.failed_postures(&test.attributes)).transpose()?.unwrap_or_default();
    for (targets, expected) in [(&test.accept, true), (&test.deny, false)] {
        for word in targets {
            let (parties, port) = match target(document, tailnet, word, has_ports) {
                Ok(target) => target,
                Err(what) => {
                    fail(FailureScope::Every, what);
                    continue;
                }
            };
            if parties.as_ref().is_some_and(Vec::is_empty) {
                fail(FailureScope::This, format!("dst={word:?} matches no user or node"));
                continue;
            }
            let mut advice = "";
            let wrong = match classes {
                Some(classes) => {
                    let mut is_wrong = |failed: &BitSet| {
                        let reach = classes.reach((&sources, failed), parties.as_deref(), port, &protocols)?;
                        // A range is accepted if a part of it is, as in Headscale.
                        let is_accepted = |reach: &Reach| if word.starts_with("*:") { reach.some } else { reach.all };
                        Ok(match (expected, is_source_range) {
                            (true, true) => !reach.iter().any(is_accepted),
                            (true, false) => !reach.iter().all(is_accepted),
                            (false, _) => reach.iter().any(|reach| reach.some),
                        })
                    };
                    let wrong = is_wrong(&unmet)?;
                    if wrong && expected && !unmet.is_empty() && !is_wrong(&BitSet::default())? {
                        advice = POSTURE_ADVICE;
                    }
                    wrong
                }
                None => sources.iter().any(|source| {
                    parties.as_deref().unwrap_or(std::slice::from_ref(source)).iter().any(|target| {
                        let connection = Connection { source, target, port, protocols: &protocols, routers };
                        allows(document, tailnet, &connection) != expected
                    })
                }),
            };
            if wrong {
                // The address may belong to a node that rules match by another name.
                let some_node = |party: &PolicySubject| party.is_address() && party.addresses.iter().any(is_tailnet);
                // So may a service, once it has tags and addresses.
                let is_undefined = |party: &PolicySubject| party.service.is_some() && party.addresses.is_empty();
                let is_undefined = !word.starts_with("*:") && parties.iter().flatten().any(is_undefined);
                if is_undefined && expected && advice.is_empty() {
                    advice = UNDEFINED_SERVICE_ADVICE;
                }
                let is_open = is_undefined
                    || sources.iter().any(PolicySubject::is_address)
                    || parties.iter().flatten().any(some_node);
                let (verdict, wanted, scope) = match expected {
                    true if is_open => ("is not allowed", "accept", FailureScope::This),
                    true => ("is not allowed", "accept", FailureScope::Plain),
                    false => ("is allowed", "deny", FailureScope::Every),
                };
                let example = names.zip(classes.as_ref()).and_then(|(names, classes)| {
                    let (pair, rule) =
                        classes.example((&sources, &unmet), parties.as_deref(), port, &protocols, !expected)?;
                    let rule = rule.map(|rule| crate::compile::explain::describe(document.rules.get(rule)).rule);
                    Some(example(tailnet, names, pair, rule))
                });
                let (source, target, result) = (test.source.clone(), word.clone(), &verdict["is ".len()..]);
                connection.set(Some(TestedConnection { source, target, result, example }));
                fail(scope, format!("{} to {word} {verdict}, expected {wanted}{advice}", test.source));
            }
        }
    }
    Ok(())
}

fn has_ports(protocol: u8) -> bool {
    ports::WITH_PORTS.contains(&protocol)
}

fn allows(document: &Document, tailnet: &Tailnet, connection: &Connection) -> bool {
    !document.restricts || document.rules.iter().any(|rule| match_rule(document, tailnet, rule, connection).all())
}

fn source(document: &Document, tailnet: &Tailnet, word: &str) -> Result<Vec<PolicySubject>, String> {
    if word.is_empty() {
        return Err("src must be specified".into());
    }
    let (alias, _) = document.names.alias(word).map_err(|error| format!("src={}", describe(error)))?;
    match &alias {
        Alias::Wildcard | Alias::AnyAddress | Alias::Internet | Alias::SelfNodes => {
            return Err(format!("src={word:?} does not identify a specific user, group, tag or host"));
        }
        Alias::Service(_) => return Err(format!("src={word:?}: a service cannot be a source")),
        Alias::Nets(nets) if !is_single(nets) => return Err(format!("src={word:?} must be a single address")),
        _ => {}
    }
    Ok(PolicySubject::meant(&document.names, tailnet, &alias))
}

/// For `*` or a prefix: the nodes in it, and one address of each part of it that rules name.
fn samples_of_range(document: &Document, tailnet: &Tailnet, word: &str) -> Option<Vec<PolicySubject>> {
    let nets = range_named(document, word)?;
    let is_inside = |address: &IpAddr| nets.containing(*address).is_some();
    let named = document.sets_in_rules().flat_map(|set| set.iter());
    let addresses: BTreeSet<IpAddr> = nets.iter().chain(named).map(|net| net.addr()).filter(is_inside).collect();
    let nodes = tailnet.nodes.values().filter(|node| node.addresses().any(|address| is_inside(&address)));
    let others =
        addresses.into_iter().map(|address| PolicySubject { addresses: vec![address], ..PolicySubject::default() });
    Some(others.chain(nodes.map(|node| PolicySubject::of_node(tailnet, node))).collect())
}

/// The addresses that a word of a test stands for, if they are several.
pub(crate) fn range_named(document: &Document, word: &str) -> Option<Prefixes> {
    match document.names.alias(word).ok().filter(|_| document.edition >= PolicyEdition::Third)?.0 {
        Alias::Wildcard => Some(TAILNET_RANGES.each_prefix().collect()),
        Alias::Nets(nets) if !is_single(&nets) => Some(nets.nets),
        _ => None,
    }
}

/// Refusals are replicated, so older editions keep their text without the hint.
fn describe(error: AliasError) -> String {
    match error.hint {
        Some(hint) => format!("{} ({hint})", error.message),
        None => error.message,
    }
}

/// `None` for `autogroup:self`: the user of the source.
type Targets = Option<Vec<PolicySubject>>;

/// `None` for protocols without ports: the language writes 0 for them.
fn target(
    document: &Document,
    tailnet: &Tailnet,
    word: &str,
    has_ports: bool,
) -> Result<(Targets, Option<u16>), String> {
    let (host, port) = word.rsplit_once(':').ok_or_else(|| format!("dst={word:?}: a port must be specified"))?;
    let port = match (port.parse::<u16>(), has_ports) {
        (Ok(0), false) => None,
        (Ok(port @ 1..), true) => Some(port),
        (_, true) => {
            let what = format!("dst={word:?}: the port must be one number from 1 to 65535");
            return Err(if port.contains(['*', ',', '-']) { or_convert(&what) } else { what });
        }
        (_, false) => return Err(format!("dst={word:?}: this protocol has no ports: write 0 for the port")),
    };
    let host = &alias::without_brackets(document.edition, host);
    if host == "*"
        && let Some(mut samples) = samples_of_range(document, tailnet, host)
    {
        let named = document.rules.iter().flat_map(|rule| &rule.targets).map(|target| &target.alias);
        let mut services: BTreeSet<Alias> = named.filter(|alias| matches!(alias, Alias::Service(_))).cloned().collect();
        services.extend(tailnet.services.keys().cloned().map(Alias::Service));
        samples.extend(services.iter().flat_map(|service| PolicySubject::meant(&document.names, tailnet, service)));
        return Ok((Some(samples), port));
    }
    let (alias, _) = document.names.alias(host).map_err(|error| format!("dst={word:?}: {}", describe(error)))?;
    match &alias {
        Alias::SelfNodes => return Ok((None, port)),
        Alias::Wildcard | Alias::AnyAddress | Alias::Internet => {
            return Err(format!("dst={word:?} does not identify a specific user, group, tag or host"));
        }
        Alias::Nets(nets) if !is_single(nets) => return Err(format!("dst={word:?} must be a single address")),
        Alias::Nets(_) if host.contains('/') && document.edition >= PolicyEdition::Second => {
            return Err(format!("dst={word:?} must be a single address, without a prefix length"));
        }
        _ => {}
    }
    Ok((Some(PolicySubject::meant(&document.names, tailnet, &alias)), port))
}

fn is_single(nets: &AddressSet) -> bool {
    nets.nets.len() == 1 && nets.nets.iter().all(|net| net.prefix_len() == net.max_prefix_len())
}

/// The decision about an SSH connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SshDecision {
    Denied,
    Checked,
    Accepted,
}

fn ssh_failures(
    document: &Document,
    tailnet: &Tailnet,
    classes: &mut Option<ClassEvaluator>,
    test: &SshTest,
    names: Option<NodeNames<'_>>,
    failed: &mut Vec<TestFailure>,
) -> Result<(), TooMuchWork> {
    let connection = Cell::new(None);
    let mut fail = |scope: FailureScope, what: String| {
        let (name, context) = (format!("sshTests[{}]", test.index), format!("{:?}", test.attributes));
        failed.push(TestFailure { at: test.at, test: name, what, scope, context, connection: connection.take() });
    };
    if test.accept.is_empty() && test.deny.is_empty() && test.check.is_empty() {
        fail(FailureScope::Every, "has neither accept, deny nor check".into());
        return Ok(());
    }
    if test.targets.is_empty() {
        fail(FailureScope::Every, "dst must be specified".into());
        return Ok(());
    }
    let sources = match source(document, tailnet, &test.source) {
        Ok(sources) => sources,
        Err(what) => {
            fail(FailureScope::Every, what);
            return Ok(());
        }
    };
    if sources.is_empty() {
        fail(FailureScope::This, format!("src={:?} matches no user or node", test.source));
        return Ok(());
    }
    let unmet =
        classes.as_mut().map(|classes| classes.failed_postures(&test.attributes)).transpose()?.unwrap_or_default();
    for target in &test.targets {
        let parties = match target {
            Alias::SelfNodes => sources.iter().filter(|source| source.user.is_some()).cloned().collect(),
            target => PolicySubject::meant(&document.names, tailnet, target),
        };
        if parties.is_empty() {
            fail(FailureScope::This, format!("dst={:?} matches no user or node", target.to_string()));
            continue;
        }
        let logins: Vec<&str> = test.accept.iter().chain(&test.check).chain(&test.deny).map(String::as_str).collect();
        let samples = classes.as_mut().map(|classes| classes.ssh_pairs(&sources, &parties, &logins)).transpose()?;
        let expectations = [
            (&test.accept, SshDecision::Accepted),
            (&test.check, SshDecision::Checked),
            (&test.deny, SshDecision::Denied),
        ];
        for (users, expected) in expectations {
            for user in users {
                let pairs: Box<dyn Iterator<Item = (&PolicySubject, &PolicySubject)>> = match &samples {
                    Some(samples) => Box::new(samples.iter().copied()),
                    None => {
                        Box::new(sources.iter().flat_map(|source| parties.iter().map(move |target| (source, target))))
                    }
                };
                let pairs = pairs.filter(|(source, own)| *target != Alias::SelfNodes || source.shares_user(own));
                // Headscale counts a login after a check as accepted.
                let is_enough = |entry: SshDecision| {
                    document.edition >= PolicyEdition::Third
                        && (entry, expected) == (SshDecision::Checked, SshDecision::Accepted)
                };
                let mut entries = pairs.map(|(from, to)| ([from, to], entry(document, (from, &unmet), to, user)));
                if let Some((pair, (entry, rule))) = entries.find(|(_, (it, _))| *it != expected && !is_enough(*it)) {
                    let word = |entry| match entry {
                        SshDecision::Denied => "denied",
                        SshDecision::Checked => "checked",
                        SshDecision::Accepted => "accepted",
                    };
                    let message = format!("{} to {target} as {user} is {}", test.source, word(entry));
                    // More rules may match later: they allow more, and they add checks.
                    let scope = if entry == SshDecision::Denied || expected == SshDecision::Checked {
                        FailureScope::Plain
                    } else {
                        FailureScope::Every
                    };
                    connection.set(Some(TestedConnection {
                        source: test.source.clone(),
                        target: format!("{user}@{target}"),
                        result: word(entry),
                        example: names.map(|names| example(tailnet, names, pair, rule.map(|it| format!("ssh[{it}]")))),
                    }));
                    fail(scope, format!("{message}, not {}", word(expected)));
                }
            }
        }
    }
    Ok(())
}

/// The decision, and the rule that makes it. `failed` are the postures that the source fails.
fn entry(
    document: &Document,
    (source, failed): (&PolicySubject, &BitSet),
    target: &PolicySubject,
    user: &str,
) -> (SshDecision, Option<usize>) {
    if source.service.is_some() || target.service.is_some() {
        return (SshDecision::Denied, None);
    }
    let applies = |(_, rule): &(usize, &SshRule)| {
        let names = &document.names;
        let from = rule.sources.iter().any(|alias| source.is(names, alias)) && admits(&rule.postures, failed);
        let to = rule.targets.iter().any(|alias| match alias {
            Alias::SelfNodes => source.shares_user(target),
            alias => target.is(names, alias),
        });
        let own_name = source.user.as_ref().and_then(|own| local_part(rule, &own.email));
        from && to && (own_name.as_deref() == Some(user) || allows_login_as(&shared_users(rule), user))
    };
    let rules = || document.ssh.iter().enumerate().filter(applies);
    match (rules().find(|(_, rule)| rule.check), rules().next()) {
        (Some((rule, _)), _) => (SshDecision::Checked, Some(rule)),
        (None, Some((rule, _))) => (SshDecision::Accepted, Some(rule)),
        (None, None) => (SshDecision::Denied, None),
    }
}
