//! Everything that an import decides before it changes the cluster: the rows, the policy, and how access differs.

use std::{collections::BTreeSet, sync::Arc};

use api::{
    policy::convert::{Converted, is_key},
    problem::Problem,
    transfer::ImportTarget,
};
use policy::{Policy, PolicyUser, Tailnet, UnmatchedKind};
use serde::Serialize;
use state_machine::{ImportedRows, Timestamp, codes, counted, policy_input};

use crate::{
    access::{self, AccessChange, Direction, source::SourceTailnet},
    causes::{self, Cause},
    keep::{self, PolicyRewriter},
    read::HeadscaleDatabase,
    release::Release,
    repair::{self, ConvertedDatabase},
};

/// How many lines of one kind the text has; JSON has all.
const LINES_SHOWN: usize = 20;

/// Where Headscale took its policy from.
#[derive(Clone, Debug, Default)]
pub enum HeadscalePolicy {
    /// From the database, if that has one; nothing says whether there was a file.
    #[default]
    Unknown,
    Database,
    /// The text of the file; `None` if the configuration names no file.
    File(Option<String>),
}

/// What the database does not tell.
#[derive(Clone, Debug, Default)]
pub struct ImportOptions {
    pub policy: HeadscalePolicy,
    /// `oidc.strip_email_domain` of 0.23, if it is known.
    pub strips_mail_domain: Option<bool>,
    /// Nodes with advertised tags keep what they were allowed as nodes of their users.
    pub keeps_user_access: bool,
    /// The caller has taken the policy's `derpMap` into the configuration.
    pub has_moved_derp_map: bool,
    /// The cluster, if there is one yet.
    pub target: Option<ImportTarget>,
    pub now: Timestamp,
}

/// What will be sent, and what that means.
#[derive(Debug)]
pub struct ImportPlan {
    pub converted: ConvertedDatabase,
    pub access: AccessReport,
}

/// How access differs from that in Headscale.
#[derive(Clone, Debug, Default, Serialize)]
pub struct AccessReport {
    /// The release of Headscale whose rules were applied.
    pub release: String,
    /// False if the policy is none that Headscale could have had; a warning says why.
    pub compared: bool,
    /// Whether anything is allowed that Headscale did not allow.
    pub wider: bool,
    pub changes: Vec<AccessChange>,
    /// Users who become owners of tags or approvers of routes, or get capabilities or attributes. That is wider too.
    pub new_rights: Vec<String>,
    /// Why access may be wider although nothing was found.
    #[serde(skip)]
    doubt: Option<String>,
    pub causes: Vec<Cause>,
    /// What was rewritten in the policy.
    pub policy_changes: Vec<String>,
    pub warnings: Vec<String>,
}

/// Converts a database and its policy, and compares access. Nodes without their policy would all reach each other, so a
/// policy that the cluster would refuse is an error.
pub fn plan(database: HeadscaleDatabase, options: &ImportOptions) -> Result<ImportPlan, Problem> {
    let mut report = AccessReport::default();
    let own = headscale_policy(&database, options, &mut report.warnings);
    // A policy that the import cannot or need not replace applies to the imported nodes.
    let target = options.target.as_ref().filter(|target| target.policy_from_file || own.is_none());
    let in_force = target.and_then(|target| target.policy.as_ref());
    let assumed = in_force.filter(|_| matches!(options.policy, HeadscalePolicy::Unknown));
    let mut text = own.as_ref().or(assumed).map(|text| Converted::read(text)).transpose().map_err(invalid)?;
    let document = text.as_ref().map(|text| policy::hujson::parse(&text.text)).transpose().map_err(invalid)?;
    let is_stored = own.is_some() && own == database.policy;
    let source = SourceTailnet::new(&database, document.as_ref(), options.strips_mail_domain, options.now);

    let mut converted = repair::repaired(database);
    keep::tags(&mut converted, &source, options.now);
    let tailnet = tailnet_of(&converted.rows);
    converted.policy = None;
    let policy = match (in_force, &mut text) {
        (Some(in_force), _) => {
            report.warnings.push(match own {
                Some(_) => "the cluster reads its policy from a file, so Headscale's policy is not imported".to_owned(),
                None => "the cluster's current policy applies to the imported nodes".to_owned(),
            });
            Some(Policy::parse_stored(in_force).map_err(invalid)?)
        }
        (None, Some(text)) => {
            if source.release >= Release::V30 && document.as_ref().and_then(derp_map_of).is_some() {
                let why = || "hsraft reads DERP maps from derp.paths in the configuration".to_owned();
                text.comment_out(|section, _| is_key(section, "derpMap").then(why)).map_err(invalid)?;
                converted.unknown.extend((!options.has_moved_derp_map).then(|| "derpMap in the policy".to_owned()));
            }
            let mut rewriter = PolicyRewriter::new(&source, &converted.rows.nodes, &tailnet, options.keeps_user_access);
            rewriter.rewrite(text).map_err(invalid)?;
            report.warnings.extend(rewriter.warnings);
            let policy = accepted(text, &tailnet, &mut report.warnings)?;
            report.policy_changes = std::mem::take(&mut text.notes);
            converted.policy = Some(text.text.clone());
            Some(policy)
        }
        (None, None) => None,
    };
    if let Some(policy) = &policy {
        keep::unapproved_routes(&mut converted, policy, &tailnet);
    }

    // The text has only the first lines.
    converted.repairs.sort_by_key(|repair| !repair.contains("is skipped"));

    report.release = source.release.to_string();
    if in_force.is_none() || in_force == own.as_ref().or(assumed) {
        report.new_rights = access::names::new_rights(&source, &tailnet);
    }
    match source.unknown_alias() {
        Some(alias) => {
            let why = format!(
                "access was not compared: Headscale {} does not start with a policy that contains {alias:?}",
                source.release
            );
            // Headscale stores no such policy, so hsraft has exported it. Unchanged, it allows what it allowed there.
            let is_unchanged = converted.policy.as_ref().or(in_force) == own.as_ref();
            let is_exported = is_stored && is_unchanged && source.release == Release::V29;
            report.doubt = (!is_exported).then(|| why.clone());
            report.warnings.push(why);
        }
        None => {
            report.changes = access::compare(&source, &converted.rows.nodes, tailnet, policy.as_ref(), options.now);
            report.compared = true;
        }
    }
    report.wider = report.first_gain().is_some();
    report.causes = causes::find(&source, &converted.rows, &report.changes, document.is_some(), options.now);
    Ok(ImportPlan { converted, access: report })
}

/// The section of a policy with which Headscale 0.30 changes the DERP map.
fn derp_map_of(policy: &serde_json::Value) -> Option<&serde_json::Value> {
    policy.as_object()?.iter().find(|(name, _)| is_key(name, "derpMap")).map(|(_, map)| map)
}

/// Refuses a source that has more than this program understands.
pub fn check_understood(unknown: &[String]) -> Result<(), Problem> {
    if unknown.is_empty() {
        return Ok(());
    }
    let message = format!(
        "nothing was changed, because this version of hsraft cannot migrate: {}; use a newer hsraft, or pass \
         --skip-unknown to leave these out",
        unknown.join(", ")
    );
    Err(Problem::of(&codes::IMPORT_UNKNOWN, message))
}

fn headscale_policy(
    database: &HeadscaleDatabase,
    options: &ImportOptions,
    warnings: &mut Vec<String>,
) -> Option<String> {
    let has_text = |text: &String| !text.trim().is_empty();
    let stored = database.policy.clone().filter(has_text);
    let is_set = options.target.as_ref().is_some_and(|target| target.policy.is_some());
    match &options.policy {
        HeadscalePolicy::File(text) => {
            let text = text.clone().filter(has_text);
            if stored.is_some() && stored != text {
                warnings.push(match text {
                    Some(_) => "the policy in the database is not imported: policy.mode is file".to_owned(),
                    None => {
                        "the policy in the database is not imported, because Headscale ignores it when policy.mode is \
                         file; no policy file was found, so every node could reach every other node; if Headscale used \
                         a policy file, specify it: hsraft migrate import --policy FILE"
                            .to_owned()
                    }
                });
            }
            text
        }
        HeadscalePolicy::Unknown if stored.is_none() && !is_set => {
            warnings.push(
                "the database has no policy, so every node can reach every other node; if Headscale reads its policy \
                 from a file, pass --policy FILE"
                    .to_owned(),
            );
            None
        }
        HeadscalePolicy::Unknown if stored.is_some() => {
            warnings.push(
                "the policy in the database is used, which is correct only if Headscale's policy.mode is database; if \
                 Headscale reads a file, pass --policy FILE"
                    .to_owned(),
            );
            stored
        }
        HeadscalePolicy::Unknown | HeadscalePolicy::Database => stored,
    }
}

/// Makes the checks that the cluster will make, and collects its warnings.
fn accepted(text: &mut Converted, tailnet: &Tailnet, warnings: &mut Vec<String>) -> Result<Policy, Problem> {
    let checked = |text: &str| Policy::parse(text).and_then(|parsed| parsed.policy.check(tailnet).map(|()| parsed));
    let parsed = match checked(&text.text) {
        Ok(parsed) => parsed,
        // Headscale starts with tests that fail, and before 0.29 it did not run them.
        Err(rejection) => {
            comment_out_tests(
                text,
                &format!("the cluster would reject the policy because its tests fail ({rejection})"),
            )?;
            checked(&text.text).map_err(invalid)?
        }
    };
    parsed.policy.check_size(tailnet.clone()).map_err(invalid)?;
    let absent = parsed.policy.absent(tailnet).into_iter().filter(|name| name.kind != UnmatchedKind::Tag);
    warnings.extend(parsed.warnings.iter().map(ToString::to_string).chain(absent.map(|name| name.to_string())));
    Ok(parsed.policy)
}

/// Turns `tests` and `sshTests` into comments.
pub(crate) fn comment_out_tests(text: &mut Converted, reason: &str) -> Result<(), Problem> {
    let is_test = |section: &str| ["tests", "sshTests"].iter().any(|name| is_key(section, name));
    text.comment_out(|section, _| is_test(section).then(|| reason.to_owned())).map_err(invalid)
}

pub(crate) fn invalid(why: impl std::fmt::Display) -> Problem {
    let message = format!(
        "nothing was imported, because the policy is invalid: {why}; correct it in Headscale first, or import with a \
         corrected copy: hsraft migrate import --policy FILE"
    );
    Problem::of(&codes::POLICY_REJECTED, message)
}

/// The rows as a member gives them to the policy compiler.
pub(crate) fn tailnet_of(rows: &ImportedRows) -> Tailnet {
    let users = rows.users.iter().map(|row| {
        let (name, email, provider_id) = (row.name.clone(), row.email.clone(), row.provider_id.clone());
        (row.id.0, Arc::new(PolicyUser { id: row.id.0, name, email, provider_id, ..PolicyUser::default() }))
    });
    let nodes = rows.nodes.iter().map(|row| (row.id.0, Arc::new(policy_input::node(row, true))));
    let mut tailnet = Tailnet { users: users.collect(), nodes: nodes.collect(), ..Tailnet::default() };
    tailnet.resolve_shared_names();
    tailnet
}

impl AccessReport {
    /// Refuses an import that widens access, or may do so.
    pub fn check_not_wider(&self) -> Result<(), Problem> {
        let why = match (self.first_gain(), &self.doubt) {
            (Some(first), _) => format!("nodes would gain access that Headscale did not give them ({first})"),
            (None, Some(doubt)) => format!("nodes may gain access ({doubt})"),
            (None, None) => return Ok(()),
        };
        let message =
            format!("nothing was imported, because {why}; fix the cause, or pass --accept-wider-access to continue");
        Err(Problem::of(&codes::IMPORT_WIDENS, message))
    }

    fn first_gain(&self) -> Option<String> {
        let change = self.changes.iter().find(|change| change.direction == Direction::Wider);
        change.map(ToString::to_string).or_else(|| self.new_rights.first().cloned())
    }

    /// Adds warnings that it does not have yet.
    pub fn add_warnings(&mut self, warnings: Vec<String>) {
        let known: BTreeSet<String> = self.warnings.iter().cloned().collect();
        self.warnings.extend(warnings.into_iter().filter(|warning| !known.contains(warning)));
    }

    /// The report for people, a line for each finding.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = first_lines("policy: ", &self.policy_changes);
        lines.extend(first_lines("warning: ", &self.warnings));
        let [wider, narrower] = [Direction::Wider, Direction::Narrower]
            .map(|direction| self.changes.iter().filter(|change| change.direction == direction).collect::<Vec<_>>());
        lines.extend(first_lines("", &wider));
        lines.extend(first_lines("wider: ", &self.new_rights));
        lines.extend(first_lines("", &narrower));
        lines.extend(first_lines("note: ", &self.causes));
        let release = &self.release;
        match self.changes.len() + self.new_rights.len() {
            _ if !self.compared => {}
            0 => lines.push(format!("access is the same as in Headscale {release}")),
            count => lines.push(format!(
                "access differs from Headscale {release}: {}, {} wider and {} narrower",
                counted(count, "change"),
                wider.len() + self.new_rights.len(),
                narrower.len()
            )),
        }
        lines
    }
}

/// The first items with a prefix, and how many more there are.
pub fn first_lines(prefix: &str, items: &[impl ToString]) -> Vec<String> {
    let mut lines: Vec<String> =
        items.iter().take(LINES_SHOWN).map(|item| prefix.to_owned() + &item.to_string()).collect();
    if items.len() > LINES_SHOWN {
        lines.push(format!("{prefix}… and {} more; --output json lists them all", items.len() - LINES_SHOWN));
    }
    lines
}

#[cfg(test)]
mod tests;
