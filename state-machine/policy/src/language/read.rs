//! Reads all sections of a text in order.

use std::sync::Arc;

use super::{
    alias::{Alias, AliasError, DefinedNames},
    app_connectors, auto_approvers,
    document::{Document, RequiringEntry, Rule, Section, SshTest, Test},
    fields::{ObjectFields, list},
    host_bits, ip_sets, names, node_attributes, postures,
    references::Reference,
    rules, ssh,
    tree::{self, LocatedValue},
};
use crate::{
    attribute_effects::Requirement,
    edition::PolicyEdition,
    error::{PolicyError, PolicyWarning, ReadError, TextPosition},
    hujson,
    posture_attributes::PostureAttributes,
};

/// The maximum number of rules of one kind. The limit of the hosted control plane is not published; the largest known
/// policies have some thousands.
pub(crate) const RULES_MAX: usize = 10_000;

/// The maximum number of rules with `autogroup:self`: each of them becomes one rule per user.
const OWN_RULES_MAX: usize = 1_000;

/// The state while reading.
pub(crate) struct PolicyReader<'a> {
    pub edition: PolicyEdition,
    /// Whether the limits of [`crate::budget`] apply.
    pub has_budget: bool,
    text: &'a str,
    warnings: Vec<PolicyWarning>,
    mentions: Vec<Reference>,
    requirements: Vec<RequiringEntry>,
    /// See [`Document::withheld`].
    pub withheld: Vec<(u32, String)>,
}

/// One more warning says that there are others.
pub(crate) const WARNINGS_MAX: usize = 200;

impl PolicyReader<'_> {
    pub fn warn(&mut self, at: u32, message: String) {
        if self.has_room_for_warnings() {
            let is_last = self.warnings.len() == WARNINGS_MAX;
            let message = if is_last { "more warnings are shown once these are corrected".to_owned() } else { message };
            self.warnings.push(PolicyWarning { message, place: Some(TextPosition::of(self.text, at)) });
        }
    }

    pub fn has_room_for_warnings(&self) -> bool {
        self.warnings.len() <= WARNINGS_MAX
    }

    /// Records that an entry has an effect only with certain settings.
    pub fn require(&mut self, at: u32, name: String, requirement: Requirement) {
        self.requirements.push(RequiringEntry { at, name, requirement });
    }

    /// The fields of an object; `what` names it in errors.
    pub fn fields<'v>(&self, value: &'v LocatedValue, what: &str) -> Result<ObjectFields<'v>, ReadError> {
        ObjectFields::of(self.edition, value, what)
    }

    /// Parses an alias for nodes, and warns about a deprecated spelling.
    pub fn alias(&mut self, names: &DefinedNames, word: &str, at: u32) -> Result<Alias, AliasError> {
        let (alias, old) = names.alias(word)?;
        old.into_iter().for_each(|warning| self.warn(at, warning));
        self.mention(&alias, at);
        Ok(alias)
    }

    /// Records the position of a name that may match nobody.
    pub fn mention(&mut self, alias: &Alias, at: u32) {
        if Reference::can_be_unmatched(alias) {
            self.mentions.push(Reference { at, alias: alias.clone() });
        }
    }
}

/// Parses a text.
pub(crate) fn document(
    text: &str,
    edition: PolicyEdition,
    has_budget: bool,
) -> Result<(Arc<Document>, Vec<PolicyWarning>), PolicyError> {
    let plain = hujson::standardize(text).map_err(|error| match looks_like_yaml(text) {
        true => PolicyError {
            hint: Some("this looks like YAML: hsraft policy convert writes it as HuJSON".into()),
            ..PolicyError::from(error)
        },
        false => error.into(),
    })?;
    let tree = tree::build(&plain);
    let (warnings, mentions, requirements, withheld) = Default::default();
    let mut reader = PolicyReader { edition, has_budget, text, warnings, mentions, requirements, withheld };
    let document = sections(&mut reader, &tree).map_err(|fault| fault.in_text(text))?;
    host_bits::warn(&mut reader, &tree);
    let PolicyReader { warnings, mentions, requirements, withheld, .. } = reader;
    Ok((Arc::new(Document { mentions, requirements, withheld, ..document }), warnings))
}

fn looks_like_yaml(text: &str) -> bool {
    let first = text.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#'));
    let is_key = |word: &str| word.trim_matches('"').chars().all(char::is_alphabetic);
    first.is_some_and(|line| line == "---" || line.split_once(':').is_some_and(|(key, _)| is_key(key)))
}

fn sections(reader: &mut PolicyReader, tree: &LocatedValue) -> Result<Document, ReadError> {
    let mut fields = reader.fields(tree, "a policy").map_err(|fault| fault.hint("write { \"acls\": [ … ] }"))?;
    let mut document = Document { edition: reader.edition, ..Document::default() };

    let groups = names::groups(reader, fields.take("groups")?)?;
    let mut known = DefinedNames { edition: reader.edition, groups, ..DefinedNames::default() };
    known.hosts = names::hosts(fields.take("hosts")?)?;
    known.ip_sets = ip_sets::ip_sets(reader, &known, fields.take("ipsets")?)?;
    known.tag_owners = names::tag_owners(reader, &known.groups, fields.take("tagOwners")?)?;
    known.postures = postures::sections(reader, &mut fields)?;

    let acls = fields.take("acls")?;
    let grants = fields.take("grants")?;
    document.restricts = acls.is_some() || grants.is_some();
    for (index, value) in bounded(grants, "grants")?.iter().enumerate() {
        document.rules.push(rules::grant(reader, &known, index, value)?);
    }
    for (index, value) in bounded(acls, "acls")?.iter().enumerate() {
        document.rules.push(rules::acl(reader, &known, index, value)?);
    }
    let own = |rule: &&Rule| rule.targets.iter().any(|target| target.alias == Alias::SelfNodes);
    if let Some(last) = document.rules.iter().filter(own).nth(OWN_RULES_MAX) {
        return Err(ReadError::new(last.at, format!("at most {OWN_RULES_MAX} rules can use autogroup:self"))
            .hint("combine several groups in the src of one rule"));
    }
    for value in bounded(fields.take("ssh")?, "ssh")? {
        document.ssh.push(ssh::rule(reader, &known, value)?);
    }
    for value in bounded(fields.take("nodeAttrs")?, "nodeAttrs")? {
        document.node_attributes.push(node_attributes::entry(reader, &known, value, &mut document.apps)?);
    }
    if let Some(value) = fields.take("autoApprovers")? {
        auto_approvers::read(reader, &known, value, &mut document)?;
    }
    for (index, value) in bounded(fields.take("tests")?, "tests")?.iter().enumerate() {
        document.tests.push(test(reader, &known, index, value)?);
    }
    for (index, value) in bounded(fields.take("sshTests")?, "sshTests")?.iter().enumerate() {
        document.ssh_tests.push(ssh_test(reader, &known, index, value)?);
    }
    document.randomize_client_port = fields.flag("randomizeClientPort")?;
    document.disable_ipv4 = fields.flag("disableIPv4")?;
    if document.disable_ipv4 {
        reader.require(tree.at, "disableIPv4".to_owned(), Requirement::Ipv6Addresses);
    }
    if let Some(value) = fields.take("OneCGNATRoute")? {
        let instead = "give nodes the attribute one-cgnat?v=true or one-cgnat?v=false";
        reader.warn(value.at, format!("OneCGNATRoute has no effect in hsraft: {instead}"));
    }
    refuse_foreign_sections(&mut fields)?;
    fields.finish()?;
    document.names = known;
    if reader.has_budget {
        crate::budget::check_document(&document)?;
    }
    super::recorders::warn(reader, &document);
    super::ssh_checks::warn(reader, &document);
    postures::warn(reader, &document);
    app_connectors::warn(reader, &document);
    Ok(document)
}

/// Sections that are settings of this server.
fn refuse_foreign_sections(fields: &mut ObjectFields) -> Result<(), ReadError> {
    for (name, place) in
        [("derpMap", "derp.paths in the configuration"), ("extraDNSRecords", "dns.extra_records in the configuration")]
    {
        if let Some(value) = fields.take(name)? {
            return Err(ReadError::new(value.at, format!("{name} is not part of the policy in hsraft"))
                .hint(format!("use {place}")));
        }
    }
    Ok(())
}

fn bounded<'a>(value: Option<&'a LocatedValue>, what: &str) -> Result<&'a [LocatedValue], ReadError> {
    let Some(value) = value else { return Ok(&[]) };
    let items = list(value, what)?;
    match items.len() {
        0..=RULES_MAX => Ok(items),
        many => Err(ReadError::new(value.at, format!("{what} has {many} entries, at most {RULES_MAX} are allowed"))
            .hint("use groups and tags instead of individual users and addresses")),
    }
}

fn words(words: Vec<(&str, u32)>) -> Vec<String> {
    words.into_iter().map(|(word, _)| word.trim().to_owned()).collect()
}

fn test(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    index: usize,
    value: &LocatedValue,
) -> Result<Test, ReadError> {
    let mut fields = reader.fields(value, "a test")?;
    let mut mention = |word: &str, at: u32| {
        if let Ok((alias, _)) = names.alias(word) {
            reader.mention(&alias, at);
        }
    };
    let source = match (fields.text("src")?, fields.text("user")?) {
        (Some((source, at)), _) | (None, Some((source, at))) => {
            mention(source, at);
            source.trim().to_owned()
        }
        (None, None) => String::new(),
    };
    let protocol = fields.text("proto")?.map_or(String::new(), |(word, _)| word.to_owned());
    let mut accept = fields.texts("accept")?;
    accept.extend(fields.texts("allow")?);
    let deny = fields.texts("deny")?;
    for &(word, at) in accept.iter().chain(&deny) {
        mention(word.rsplit_once(':').map_or(word, |(host, _)| host), at);
    }
    let attributes = postures::of_test(reader.edition, &mut fields)?;
    fields.finish()?;
    Ok(Test { at: value.at, index, source, attributes, protocol, accept: words(accept), deny: words(deny) })
}

fn ssh_test(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    index: usize,
    value: &LocatedValue,
) -> Result<SshTest, ReadError> {
    let mut fields = reader.fields(value, "an SSH test")?;
    let (source, at) = fields.text("src")?.unwrap_or_default();
    if let Ok((alias, _)) = names.alias(source) {
        reader.mention(&alias, at);
    }
    let source = source.trim().to_owned();
    let mut targets = Vec::new();
    for (word, at) in fields.texts("dst")? {
        let wrong = |what: String| ReadError::new(at, format!("SSH tests dst contains {what}"));
        match reader.alias(names, word, at) {
            Ok(alias @ (Alias::User(_) | Alias::Tag(_))) => targets.push(alias),
            Ok(Alias::Nets(nets)) if nets.nets.iter().all(|net| net.prefix_len() == net.max_prefix_len()) => {
                targets.push(Alias::Nets(nets));
            }
            Ok(alias @ (Alias::Group(_) | Alias::Member | Alias::Tagged | Alias::SelfNodes | Alias::Wildcard))
                if reader.edition >= PolicyEdition::Third =>
            {
                targets.push(alias);
            }
            Err(error) if reader.edition >= PolicyEdition::Third && !word.contains(':') => {
                return Err(ReadError { hint: error.hint, ..wrong(format!("unknown element {word:?}")) });
            }
            Err(_) if word.starts_with("tag:") => return Err(wrong(format!("unknown tag {word:?}"))),
            Err(_) if word.starts_with("group:") => return Err(wrong(format!("unknown group {word:?}"))),
            Err(_) if !word.starts_with("autogroup:") => return Err(wrong(format!("unknown element {word:?}"))),
            _ => return Err(wrong(format!("disallowed element {word:?}")).hint("use users, tags or hosts")),
        }
    }
    let (accept, deny) = (words(fields.texts("accept")?), words(fields.texts("deny")?));
    let check = words(fields.texts("check")?);
    // Older editions refuse this field as an unknown one.
    let attributes = match reader.edition >= PolicyEdition::Third {
        true => postures::of_test(reader.edition, &mut fields)?,
        false => PostureAttributes::default(),
    };
    fields.finish()?;
    Ok(SshTest { at: value.at, index, source, attributes, targets, accept, deny, check })
}

impl Section {
    pub fn name(self) -> &'static str {
        match self {
            Section::Grants => "grants",
            Section::Acls => "acls",
        }
    }
}
