//! Shows access by groups, tags and users.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use api::{
    policy::{
        AccessExplanation, NodeGroup, Place, PlaceKind, PolicyImpact,
        review::{AccessEntry, AccessMatrix, AccessReview, NodeSet},
    },
    problem::Problem,
    terminal::clean_line,
};
use clap::Args;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use state_machine::{codes, counted};

use super::read;
use crate::{
    context::CommandContext,
    table::{Table, lines},
};

/// `policy access`.
#[derive(Args, Debug)]
pub struct AccessArgs {
    /// Node, user, group, tag, service, address or subnet; * shows all access
    subject: String,
    /// Use this draft instead of the current policy; - reads standard input
    #[arg(short, long)]
    file: Option<PathBuf>,
    /// List the nodes of each group, tag and user
    #[arg(long)]
    nodes: bool,
    /// Print CSV, with a row for each user
    #[arg(long, conflicts_with_all = ["nodes", "output"])]
    csv: bool,
}

/// Members answer such questions one at a time.
pub(super) async fn ask<T: DeserializeOwned>(ctx: &CommandContext, question: &str, body: Value) -> Result<T, Problem> {
    let (client, path) = (ctx.client.allowing(Duration::from_secs(20)), format!("/api/v1/cluster/policy/{question}"));
    ctx.with_progress("Evaluating the policy...", client.post(&path, body)).await
}

pub(super) async fn review(ctx: &CommandContext, args: AccessArgs) -> Result<(), Problem> {
    let request = json!({ "subject": args.subject, "policy": args.file.as_deref().map(read).transpose()? });
    let review: AccessReview = ask(ctx, "access", request).await?;
    let mut notes = omitted("No access", &review.omitted);
    if !review.users_without_nodes.is_empty() {
        notes +=
            &format!("Not listed (no node that can connect): {}\n", clean_line(&review.users_without_nodes.join(", ")));
    }
    if args.csv {
        notes.lines().for_each(|note| ctx.output.notice(note));
        return ctx.output.write_exact(&review.to_csv().map_err(|why| Problem::of(&codes::INVALID, why))?);
    }
    ctx.output.show_native(&review, || {
        let [inbound, outbound] = [&review.inbound, &review.outbound].map(|all| entries_text(all, &review.sets));
        let text = match clean_line(&review.subject).as_ref() {
            "*" => inbound,
            name => format!("Who reaches {name}:\n{inbound}\nWhat {name} reaches:\n{outbound}"),
        };
        text + &notes + &nodes_text(&review.sets, args.nodes)
    })
}

pub(super) async fn matrix(ctx: &CommandContext, file: Option<&Path>) -> Result<(), Problem> {
    let matrix: AccessMatrix = ask(ctx, "matrix", json!({ "policy": file.map(read).transpose()? })).await?;
    ctx.output.show_native(&matrix, || {
        let names = Vec::from_iter(matrix.names.iter().zip(&matrix.counts).map(|(name, n)| format!("{name} ({n})")));
        let pick = |all: &[String], chosen: &[usize]| {
            Vec::from_iter(chosen.iter().filter_map(|at| all.get(*at)).cloned()).join(", ")
        };
        let mut table = Table::new(["From", "To", "All nodes", "Some nodes", "Lines"]);
        for cell in &matrix.cells {
            let lines = Vec::from_iter(cell.lines.iter().map(ToString::to_string)).join(", ");
            let (from, to) = (pick(&names, &[cell.source]), pick(&names, &[cell.destination]));
            table.row([from, to, pick(&matrix.what, &cell.all), pick(&matrix.what, &cell.some), lines]);
        }
        table.render()
    })
}

pub(super) fn impact_text(impact: &PolicyImpact, with_nodes: bool) -> String {
    let mut table = Table::new(["From", "To", "Gains", "Loses"]);
    for change in &impact.changes {
        let (from, to) =
            (sources(&change.from, &change.sources, &impact.sets), names(&change.destinations, &impact.sets));
        table.row([from, to, change.gains.join(", "), change.loses.join(", ")]);
    }
    let text = match impact.changes.is_empty() {
        true => format!("No access changes ({} of nodes compared).\n", counted(impact.kinds, "group")),
        false => table.render(),
    };
    text + &omitted("Not compared", &impact.omitted) + &nodes_text(&impact.sets, with_nodes)
}

/// What precedes the explanation of one pair; nothing if there is no other pair.
pub(super) fn coverage_text(answer: &AccessExplanation, with_nodes: bool) -> String {
    let Some(coverage) = &answer.coverage else { return String::new() };
    let rows = || coverage.allowed.iter().chain(&coverage.denied);
    let is_one_pair = rows().all(|it| it.sources.count <= 1 && it.destinations.count <= 1) && rows().count() <= 1;
    if is_one_pair && coverage.omitted.count == 0 && !with_nodes {
        return String::new();
    }
    let mut table = Table::new(["From", "To", "Result"]);
    for entry in rows() {
        let ends = [(&entry.sources, &answer.source), (&entry.destinations, &answer.destination)];
        let [from, to] = ends.map(|(nodes, end)| match nodes.count {
            _ if end.name.is_empty() => end.address.clone(),
            0 => end.name.clone(),
            _ => names(nodes, &coverage.sets),
        });
        table.row([
            from,
            to,
            if entry.rule.is_empty() { "not allowed".into() } else { format!("allowed by {}", rule(entry)) },
        ]);
    }
    table.render()
        + &omitted("No access", &coverage.omitted)
        + &nodes_text(&coverage.sets, with_nodes)
        + "\nFor example:\n"
}

fn entries_text(entries: &[AccessEntry], sets: &[NodeSet]) -> String {
    let mut table = Table::new(["From", "To", "Access", "Rule"]);
    for entry in entries {
        let posture = (!entry.postures.is_empty()).then(|| format!("if {}", entry.postures.join(" or ")));
        let what = lines(&Vec::from_iter(entry.what.iter().cloned().chain(posture)));
        table.row([sources(&entry.from, &entry.sources, sets), names(&entry.destinations, sets), what, rule(entry)]);
    }
    if entries.is_empty() { "No access.\n".into() } else { table.render() }
}

fn rule(entry: &AccessEntry) -> String {
    if entry.line == 0 { "default".into() } else { format!("{}, line {}", entry.rule, entry.line) }
}

fn sources(from: &Place, nodes: &NodeGroup, sets: &[NodeSet]) -> String {
    match from.kind {
        PlaceKind::Node => names(nodes, sets),
        _ => format!("{from} behind {}", names(nodes, sets)),
    }
}

fn names(group: &NodeGroup, sets: &[NodeSet]) -> String {
    let exceptions = group.except.iter().filter_map(|at| sets.get(*at)).map(|set| format!("except {set}"));
    // Nodes without access have no sets.
    match (group.sets.is_empty(), group.count.saturating_sub(group.names.len())) {
        (false, _) => lines(&Vec::from_iter(group.sets_in(sets).map(ToString::to_string).chain(exceptions))),
        (true, 0) => group.names.join(", "),
        (true, more) => format!("{} and {more} more", group.names.join(", ")),
    }
}

fn omitted(title: &str, nodes: &NodeGroup) -> String {
    match nodes.count {
        0 => String::new(),
        _ => format!("{title} (expired, suspended or not approved): {}\n", names(nodes, &[])),
    }
}

fn nodes_text(sets: &[NodeSet], is_wanted: bool) -> String {
    let listed = sets.iter().filter(|set| is_wanted && !set.nodes.is_empty());
    listed.map(|set| format!("\n{}\n  {}\n", clean_line(&set.to_string()), set.nodes.join("\n  "))).collect()
}
