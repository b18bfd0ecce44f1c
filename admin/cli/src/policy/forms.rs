//! `policy groups`, `policy tag-owners` and `policy grants`: edits without an editor.

use api::{
    policy::{
        PolicyCheckReply, PolicyImpact,
        forms::{EditAction, EditedPolicy, GrantFields, PolicyEdit, PolicySection},
    },
    problem::Problem,
    types::{Policy, WithWarnings},
};
use clap::{Args, Subcommand};
use serde_json::json;
use state_machine::counted;

use super::access::{ask, impact_text};
use crate::{
    context::CommandContext,
    table::{Table, lines},
};

#[derive(Args, Debug)]
pub struct FormArgs<C: Subcommand> {
    #[command(subcommand)]
    command: C,
    /// Show the change and its impact without applying it
    #[arg(long, global = true)]
    dry_run: bool,
}

#[derive(Debug, Subcommand)]
pub enum ListCommand {
    /// List them with their members or owners
    #[command(alias = "ls", after_help = "Examples:\n  hsraft policy groups list\n  hsraft policy tag-owners list")]
    List,
    /// Define a group or tag
    #[command(
        after_help = "Examples:\n  hsraft policy groups create group:qa alice bob\n  hsraft policy tag-owners create tag:web group:ops"
    )]
    Create(Members),
    /// Add members or owners
    #[command(mut_arg("members", |it| it.required(true)), after_help = "Examples:\n  hsraft policy groups add group:qa alice\n  hsraft policy tag-owners add tag:web group:qa")]
    Add(Members),
    /// Remove members or owners
    #[command(mut_arg("members", |it| it.required(true)), after_help = "Examples:\n  hsraft policy groups remove group:qa alice\n  hsraft policy tag-owners remove tag:web group:qa")]
    Remove(Members),
    /// Delete a group or tag that the policy no longer uses
    #[command(
        after_help = "Examples:\n  hsraft policy groups delete group:qa\n  hsraft policy tag-owners delete tag:web"
    )]
    Delete {
        /// Group or tag
        name: String,
    },
}

#[derive(Args, Debug)]
pub struct Members {
    /// Group or tag
    name: String,
    /// Members or owners, separated by spaces
    members: Vec<String>,
}

#[derive(Debug, Subcommand)]
pub enum GrantCommand {
    /// List the grants with their indexes
    #[command(alias = "ls", after_help = "Example:\n  hsraft policy grants list")]
    List,
    /// Add a grant
    #[command(alias = "add", mut_arg("src", |it| it.required(true)), mut_arg("dst", |it| it.required(true)), mut_arg("ip", |it| it.required(true)), after_help = "Example:\n  hsraft policy grants create --src group:qa --dst tag:testing --ip tcp:22,tcp:443")]
    Create(GrantLists),
    /// Replace the given lists of a grant; an empty value removes a list
    #[command(after_help = "Example:\n  hsraft policy grants update 2 --ip tcp:443")]
    Update {
        /// Index; see: hsraft policy grants list
        index: usize,
        #[command(flatten)]
        lists: GrantLists,
    },
    /// Delete a grant
    #[command(after_help = "Example:\n  hsraft policy grants delete 2")]
    Delete {
        /// Index; see: hsraft policy grants list
        index: usize,
    },
}

#[derive(Args, Debug, Default)]
pub struct GrantLists {
    /// Sources
    #[arg(long, value_delimiter = ',')]
    src: Option<Vec<String>>,
    /// Destinations
    #[arg(long, value_delimiter = ',')]
    dst: Option<Vec<String>>,
    /// Protocols and ports, such as tcp:22, 8000-8100 or *
    #[arg(long, value_delimiter = ',')]
    ip: Option<Vec<String>>,
    /// Tags of the routers to use
    #[arg(long, value_delimiter = ',')]
    via: Option<Vec<String>>,
    /// Postures, one of which a source must meet
    #[arg(long, value_delimiter = ',')]
    src_posture: Option<Vec<String>>,
}

pub(super) async fn lists(
    ctx: &CommandContext,
    section: PolicySection,
    args: FormArgs<ListCommand>,
) -> Result<(), Problem> {
    let (action, name, add, remove) = match args.command {
        ListCommand::List => return show_lists(ctx, section).await,
        ListCommand::Create(it) => (EditAction::Create, it.name, it.members, Vec::new()),
        ListCommand::Add(it) => (EditAction::Update, it.name, it.members, Vec::new()),
        ListCommand::Remove(it) => (EditAction::Update, it.name, Vec::new(), it.members),
        ListCommand::Delete { name } => (EditAction::Delete, name, Vec::new(), Vec::new()),
    };
    apply(ctx, PolicyEdit { section, action, name, add, remove, grant: GrantFields::default() }, args.dry_run).await
}

pub(super) async fn grants(ctx: &CommandContext, args: FormArgs<GrantCommand>) -> Result<(), Problem> {
    let (action, name, GrantLists { src, dst, ip, via, src_posture }) = match args.command {
        GrantCommand::List => return show_grants(ctx).await,
        GrantCommand::Create(lists) => (EditAction::Create, String::new(), lists),
        GrantCommand::Update { index, lists } => (EditAction::Update, index.to_string(), lists),
        GrantCommand::Delete { index } => (EditAction::Delete, index.to_string(), GrantLists::default()),
    };
    let mut grant = GrantFields { src, dst, ip, via, src_posture };
    grant.by_name().into_iter().filter_map(|(_, list)| list.as_mut()).for_each(|list| list.retain(|it| !it.is_empty()));
    let edit = PolicyEdit { section: PolicySection::Grants, action, name, add: Vec::new(), remove: Vec::new(), grant };
    apply(ctx, edit, args.dry_run).await
}

async fn show_lists(ctx: &CommandContext, section: PolicySection) -> Result<(), Problem> {
    let policy: EditedPolicy = ask(ctx, "edit", json!({})).await?;
    let (mut table, lists) = match section {
        PolicySection::Groups => (Table::new(["Group", "Members"]), policy.groups),
        _ => (Table::new(["Tag", "Owners"]), policy.tag_owners),
    };
    lists.iter().for_each(|list| table.row([list.name.clone(), list.members.join(", ")]));
    ctx.output.show_native(&lists, || table.render())
}

async fn show_grants(ctx: &CommandContext) -> Result<(), Problem> {
    let policy: EditedPolicy = ask(ctx, "edit", json!({})).await?;
    let mut table = Table::new(["Index", "Sources", "Destinations", "Ports", "Via", "Postures", "Apps"]);
    for (index, mut grant) in policy.grants.iter().cloned().enumerate() {
        let lists = grant.fields.by_name().map(|(_, list)| lines(list.as_deref().unwrap_or_default()));
        table.row([index.to_string()].into_iter().chain(lists).chain([lines(&grant.apps)]));
    }
    ctx.output.show_native(&policy.grants, || table.render())?;
    if policy.acls > 0 {
        ctx.output
            .notice(&format!("The policy also has {} in acls; see: hsraft policy get", counted(policy.acls, "rule")));
    }
    Ok(())
}

async fn apply(ctx: &CommandContext, edit: PolicyEdit, is_dry_run: bool) -> Result<(), Problem> {
    let EditedPolicy { policy, diff, etag, managed_in_file, .. } = ask(ctx, "edit", json!({ "edit": edit })).await?;
    let checked: PolicyCheckReply = ask(ctx, "check", json!({ "policy": policy })).await?;
    // An impact that is too large to compute does not prevent a valid edit.
    let impact: Result<PolicyImpact, _> = ask(ctx, "impact", json!({ "policy": policy })).await;
    if !diff.is_empty() {
        let impact =
            impact.as_ref().map_or_else(|why| format!("The impact is unknown: {why}\n"), |it| impact_text(it, false));
        if ctx.output.format == crate::Format::Human {
            ctx.output.write(&format!("{diff}\n{impact}"))?;
        }
        ctx.output.warn(&checked.warnings);
    }
    // With a file, the member's refusal says where to make the change.
    let applies =
        !diff.is_empty() && !is_dry_run && (managed_in_file || ctx.require_confirmation("Apply this change?")?);
    if applies {
        let mut set: WithWarnings<Policy> =
            ctx.client.put("/api/v1/policy", json!({ "policy": policy, "etag": etag })).await?;
        set.warnings.retain(|warning| !checked.warnings.contains(warning));
        ctx.output.warn(&set.warnings);
    }
    let result = json!({ "applied": applies, "policy": policy, "diff": diff, "impact": impact.ok() });
    ctx.output.show_native(&result, || if applies { "Policy updated.\n" } else { "Nothing was changed.\n" }.into())
}
