//! Everything that an import decides before it changes the cluster: the rows, the policy, and how access differs.

use std::{collections::BTreeSet, sync::Arc};

use api::{policy::convert::Converted, problem::Problem, transfer::ImportTarget};
use policy::{Policy, PolicyUser, Tailnet, UnmatchedKind};
use serde::Serialize;
use state_machine::{ImportedRows, Timestamp, codes, counted, policy_input};

use crate::{
    access::{self, AccessChange, Direction, source::SourceTailnet},
    causes::{self, Cause},
    keep::{self, PolicyRewriter},
    read::HeadscaleDatabase,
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
    let source = SourceTailnet::new(&database, document.as_ref(), options.strips_mail_domain, options.now);

    let mut converted = repair::repaired(database);
    keep::tags(&mut converted, &source, options.now);
    let tailnet = tailnet_of(&converted.rows);
    converted.policy = None;
    let policy = match (in_force, &mut text) {
        (Some(in_force), _) => {
            report.warnings.push(match own {
                Some(_) => "the cluster reads its policy from a file, so Headscale's is not imported".to_owned(),
                None => "the policy that the cluster has applies to the imported nodes".to_owned(),
            });
            Some(Policy::parse_stored(in_force).map_err(invalid)?)
        }
        (None, Some(text)) => {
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
    match source.unknown_alias() {
        Some(alias) => report.warnings.push(format!(
            "access was not compared: Headscale {} does not start with a policy that has {alias:?}",
            source.release
        )),
        None => {
            report.changes = access::compare(&source, &converted.rows.nodes, tailnet, policy.as_ref(), options.now);
            report.compared = true;
        }
    }
    report.wider = report.changes.iter().any(|change| change.direction == Direction::Wider);
    report.causes = causes::find(&source, &converted.rows, &report.changes, document.is_some());
    Ok(ImportPlan { converted, access: report })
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
                warnings.push("the policy in the database is not imported: policy.mode is file".to_owned());
            }
            text
        }
        HeadscalePolicy::Unknown if stored.is_none() && !is_set => {
            warnings.push(
                "the database has no policy, so every node reaches every other; if Headscale reads its policy from a \
                 file, name it: --policy FILE"
                    .to_owned(),
            );
            None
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
            let is_test = |section: &str| ["tests", "sshTests"].iter().any(|name| name.eq_ignore_ascii_case(section));
            let reason = format!("the cluster would refuse the policy for its tests ({rejection})");
            text.comment_out(|section, _| is_test(section).then(|| reason.clone())).map_err(invalid)?;
            checked(&text.text).map_err(invalid)?
        }
    };
    let absent = parsed.policy.absent(tailnet).into_iter().filter(|name| name.kind != UnmatchedKind::Tag);
    warnings.extend(parsed.warnings.iter().map(ToString::to_string).chain(absent.map(|name| name.to_string())));
    Ok(parsed.policy)
}

fn invalid(why: impl std::fmt::Display) -> Problem {
    let message = format!(
        "nothing was imported, because the policy is invalid: {why}; correct it in Headscale first, or import with a \
         corrected copy: hsraft import --policy FILE"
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
    /// Refuses an import that widens access.
    pub fn check_not_wider(&self) -> Result<(), Problem> {
        let Some(first) = self.changes.iter().find(|change| change.direction == Direction::Wider) else {
            return Ok(());
        };
        let message = format!(
            "nothing was imported, because nodes would gain access that Headscale did not give them ({first}); correct \
             the cause, or go on with --accept-wider-access"
        );
        Err(Problem::of(&codes::IMPORT_WIDENS, message))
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
        lines.extend(first_lines("", &narrower));
        lines.extend(first_lines("note: ", &self.causes));
        let release = &self.release;
        match self.changes.len() {
            _ if !self.compared => {}
            0 => lines.push(format!("access is the same as in Headscale {release}")),
            count => lines.push(format!(
                "access differs from Headscale {release}: {}, {} wider and {} narrower",
                counted(count, "change"),
                wider.len(),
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
        lines.push(format!("{prefix}… and {} more; --output json lists all", items.len() - LINES_SHOWN));
    }
    lines
}

#[cfg(test)]
mod tests;
