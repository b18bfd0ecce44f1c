//! `policy`: sets, checks and explains the policy, which says who can reach what.

mod access;
mod forms;
mod offline;
mod preview;

use std::path::{Path, PathBuf};

use api::{
    files,
    policy::{AccessExplanation, PolicyCheckReply, PolicyImpact, PolicySize, forms::PolicySection, lines},
    problem::{Problem, exit},
    types::{Policy as PolicyText, PolicyHistory, WithWarnings},
};
use clap::{Args, Subcommand};
pub use offline::check as check_offline;
pub use preview::preview;
use serde_json::json;

use state_machine::codes;

use super::{
    context::CommandContext,
    output::Output,
    table::{Table, moment},
};

/// What can be done with the policy.
#[derive(Debug, Subcommand)]
pub enum PolicyCommand {
    /// Print the current policy, or an earlier version
    #[command(aliases = ["show", "view", "fetch"], after_help = "Example:\n  hsraft policy get > policy.hujson")]
    Get {
        /// Version to print; see: hsraft policy history
        #[arg(long)]
        number: Option<u64>,
        #[command(flatten)]
        bypass: Bypass,
    },
    /// Set the policy
    #[command(aliases = ["put", "update"], after_help = "Example:\n  hsraft policy set --file policy.hujson")]
    Set {
        /// Policy file (HuJSON); - reads standard input
        #[arg(short, long)]
        file: PathBuf,
        #[command(flatten)]
        bypass: Bypass,
    },
    /// Check a policy without setting it
    #[command(
        after_help = "Examples:\n  hsraft policy check --file policy.hujson\n  hsraft policy check --offline policy.hujson            without a server, for review pipelines\n  hsraft policy check --offline policy.hujson --users users.json --nodes nodes.json"
    )]
    Check(CheckArgs),
    /// List the versions of the policy, newest first
    #[command(after_help = "Example:\n  hsraft policy history")]
    History,
    /// Compare two versions, or the current policy with a file
    #[command(
        after_help = "Examples:\n  hsraft policy diff                    show the most recent change\n  hsraft policy diff 3 5\n  hsraft policy diff --file new.hujson   show what a file would change"
    )]
    Diff {
        /// Older version [default: the one before the newer one]
        from: Option<u64>,
        /// Newer version [default: the current one]
        to: Option<u64>,
        /// Compare the current policy with this file; - reads standard input
        #[arg(short, long, conflicts_with_all = ["from", "to"])]
        file: Option<PathBuf>,
    },
    /// Restore an earlier version as a new one
    #[command(
        after_help = "Examples:\n  hsraft policy rollback      restore the previous version\n  hsraft policy rollback 3"
    )]
    Rollback {
        /// Version to restore [default: the previous one]; see: hsraft policy history
        number: Option<u64>,
    },
    /// Convert an older policy (YAML, user:NAME, users without @, namespaces) to the current syntax; works offline
    #[command(
        after_help = "Examples:\n  hsraft policy convert --file acl.yaml > policy.hujson\n  hsraft policy convert --file old.hujson --write new.hujson"
    )]
    Convert {
        /// Policy file (HuJSON or YAML); - reads standard input
        #[arg(short, long)]
        file: PathBuf,
        /// File to write [default: standard output]
        #[arg(short, long)]
        write: Option<PathBuf>,
    },
    /// Show which rule allows a connection, or the closest rule; exits with code 1 if the connection is not allowed
    #[command(
        after_help = "Examples:\n  hsraft policy why laptop web1:443\n  hsraft policy why group:qa tag:testing:22\n  hsraft policy why laptop svc:web:443\n  hsraft policy why alice@example.com 10.1.2.3:22 --proto tcp"
    )]
    Why {
        /// Source: a node, an address, a user, a tag or a group
        #[arg(value_name = "SRC")]
        source: String,
        /// Destination: the same forms as the source, a service, or a domain of an app connector; optionally with :PORT
        #[arg(value_name = "DST[:PORT]")]
        destination: String,
        /// Protocol: tcp, udp, icmp or a number [default: tcp or udp]
        #[arg(long)]
        proto: Option<String>,
        /// List the nodes of each group, tag and user
        #[arg(long)]
        nodes: bool,
    },
    /// Show what each node of a scenario would receive; works offline
    #[command(
        after_help = "Example:\n  hsraft policy preview --scenario scenario.json -o json\n\nA scenario is a JSON object: \"policy\" (the text), \"users\" (id, name, email), \"nodes\" by name (user or tags, ipv4, ipv6,\nadvertised_routes, approved_routes) and \"creation_order\" (names, oldest first).\nIt may have \"services\" by name (ipv4, ipv6, tags, ports, approved_hosts). A node may have \"services\" (those that it\noffers), \"app_connector\", and for postures \"hostinfo\" and \"attributes\"."
    )]
    Preview {
        /// Scenario file; - reads standard input
        #[arg(long, value_name = "FILE")]
        scenario: PathBuf,
    },
    /// Show who would gain or lose access if a policy were set now
    #[command(after_help = "Example:\n  hsraft policy impact --file new.hujson")]
    Impact {
        /// Policy file (HuJSON); - reads standard input
        #[arg(short, long)]
        file: PathBuf,
        /// List the nodes of each group, tag and user
        #[arg(long)]
        nodes: bool,
    },
    /// Show who reaches a node, user, group, tag, service or subnet, and what it reaches
    #[command(
        after_help = "Examples:\n  hsraft policy access db1\n  hsraft policy access group:qa --file new.hujson\n  hsraft policy access '*' --csv > access.csv"
    )]
    Access(access::AccessArgs),
    /// Show the access between all groups and tags
    #[command(after_help = "Example:\n  hsraft policy matrix")]
    Matrix {
        /// Use this draft instead of the current policy; - reads standard input
        #[arg(short, long)]
        file: Option<PathBuf>,
    },
    /// List and edit the groups of the policy
    #[command(alias = "group", after_help = "Example:\n  hsraft policy groups add group:qa alice")]
    Groups(forms::FormArgs<forms::ListCommand>),
    /// List and edit the tags of the policy and their owners
    #[command(after_help = "Example:\n  hsraft policy tag-owners create tag:web group:ops")]
    TagOwners(forms::FormArgs<forms::ListCommand>),
    /// List and edit the grants of the policy
    #[command(
        alias = "grant",
        after_help = "Example:\n  hsraft policy grants create --src group:qa --dst tag:testing --ip tcp:22,tcp:443"
    )]
    Grants(forms::FormArgs<forms::GrantCommand>),
}

/// `policy check`.
#[derive(Args, Debug)]
pub struct CheckArgs {
    /// Policy file (HuJSON); - reads standard input
    #[arg(short, long)]
    file: Option<PathBuf>,
    /// Policy file (HuJSON); - reads standard input
    #[arg(value_name = "FILE", conflicts_with = "file", required_unless_present = "file")]
    path: Option<PathBuf>,
    /// Check without a server; skips the checks that need the server's data
    #[arg(long)]
    pub offline: bool,
    /// With --offline: file with the output of hsraft users list -o json
    #[arg(long, value_name = "FILE", requires = "offline", requires = "nodes")]
    users: Option<PathBuf>,
    /// With --offline: file with the output of hsraft nodes list -o json
    #[arg(long, value_name = "FILE", requires = "offline", requires = "users")]
    nodes: Option<PathBuf>,
    /// With --offline: file with the output of hsraft services list -o json
    #[arg(long, value_name = "FILE", requires = "nodes")]
    services: Option<PathBuf>,
    #[command(flatten)]
    bypass: Bypass,
}

impl CheckArgs {
    fn file(&self) -> Result<&Path, Problem> {
        let file = self.file.as_deref().or(self.path.as_deref());
        file.ok_or_else(|| Problem::of(&codes::WHICH, "no policy file was specified: pass --file FILE"))
    }
}

/// Flags of Headscale that changed its database without the server.
#[derive(Args, Debug)]
pub struct Bypass {
    #[arg(long, alias = "bypass-server-and-access-database-directly", hide = true)]
    bypass_grpc_and_access_database_directly: bool,
}

impl Bypass {
    fn refuse(&self) -> Result<(), Problem> {
        match self.bypass_grpc_and_access_database_directly {
            true => Err(Problem::of(
                &codes::POLICY_BYPASS,
                "a policy cannot be set without a running server; omit the flag and send the policy to any member, \
                 which works while a quorum is up",
            )),
            false => Ok(()),
        }
    }
}

/// Returns the exit code.
pub async fn run(word: PolicyCommand, ctx: &CommandContext) -> Result<i32, Problem> {
    match word {
        PolicyCommand::Why { source, destination, proto, nodes } => {
            why(ctx, &source, &destination, proto.as_deref(), nodes).await
        }
        PolicyCommand::Preview { scenario } => preview(&read(&scenario)?, &ctx.output),
        word => carry_out(word, ctx).await.map(|()| exit::OK),
    }
}

async fn why(
    ctx: &CommandContext,
    source: &str,
    destination: &str,
    proto: Option<&str>,
    nodes: bool,
) -> Result<i32, Problem> {
    let mut query = url::form_urlencoded::Serializer::new(String::new());
    query.append_pair("src", source).append_pair("dst", destination);
    proto.iter().for_each(|proto| _ = query.append_pair("proto", proto));
    let answer: AccessExplanation = ctx.client.get(&format!("/api/v1/cluster/policy/why?{}", query.finish())).await?;
    ctx.output.show_native(&answer, || access::coverage_text(&answer, nodes) + &why_text(&answer))?;
    Ok(if answer.allowed { exit::OK } else { exit::FAILED })
}

async fn carry_out(word: PolicyCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        PolicyCommand::Get { number, bypass } => {
            bypass.refuse()?;
            let query = number.map(|number| format!("?number={number}")).unwrap_or_default();
            let reply: PolicyText = ctx.client.get(&format!("/api/v1/policy{query}")).await?;
            // The original text in every format, so that it can be written to a file and set again.
            // Headscale always adds a line break, and its scripts remove that.
            let is_headscale = crate::called_as_headscale(std::env::args_os().next().as_ref());
            let line_break = if reply.policy.ends_with('\n') && !is_headscale { "" } else { "\n" };
            ctx.output.write_exact(&format!("{}{line_break}", reply.policy))
        }
        PolicyCommand::Set { file, bypass } => {
            bypass.refuse()?;
            let text = read(&file)?;
            let reply: WithWarnings<PolicyText> = ctx.client.put("/api/v1/policy", json!({ "policy": text })).await?;
            ctx.output.warn(&reply.warnings);
            ctx.output.done("Policy updated.")
        }
        PolicyCommand::Check(args) => {
            args.bypass.refuse()?;
            let text = read(args.file()?)?;
            let checked: PolicyCheckReply =
                ctx.client.post("/api/v1/cluster/policy/check", json!({ "policy": text })).await?;
            ctx.output.warn(&checked.warnings);
            checked.size.iter().for_each(|size| ctx.output.notice(&size_text(size)));
            ctx.output.done("Policy is valid")
        }
        PolicyCommand::History => {
            let reply: PolicyHistory = ctx.client.get("/api/v1/policy/history").await?;
            ctx.output.show_native(&reply.history, || {
                let mut table = Table::new(["Number", "Set at", "Author", "Bytes"]);
                for version in &reply.history {
                    let set_at = moment(version.set_at).unwrap_or_default();
                    table.row([version.number.to_string(), set_at, version.author.clone(), version.size.to_string()]);
                }
                table.render()
            })
        }
        PolicyCommand::Diff { from, to, file } => diff(ctx, from, to, file.as_deref()).await,
        PolicyCommand::Rollback { number } => {
            let request = json!({ "number": number });
            let response: WithWarnings<PolicyText> =
                ctx.client.post("/api/v1/cluster/policy/rollback", request).await?;
            ctx.output.warn(&response.warnings);
            ctx.output.done("Policy updated.")
        }
        PolicyCommand::Convert { file, write } => convert(&read(&file)?, write.as_deref(), &ctx.output),
        PolicyCommand::Why { .. } | PolicyCommand::Preview { .. } => unreachable!("have exit codes of their own"),
        PolicyCommand::Impact { file, nodes } => {
            let impact: PolicyImpact = access::ask(ctx, "impact", json!({ "policy": read(&file)? })).await?;
            ctx.output.show_native(&impact, || access::impact_text(&impact, nodes))
        }
        PolicyCommand::Access(args) => access::review(ctx, args).await,
        PolicyCommand::Matrix { file } => access::matrix(ctx, file.as_deref()).await,
        PolicyCommand::Groups(args) => forms::lists(ctx, PolicySection::Groups, args).await,
        PolicyCommand::TagOwners(args) => forms::lists(ctx, PolicySection::TagOwners, args).await,
        PolicyCommand::Grants(args) => forms::grants(ctx, args).await,
    }
}

fn size_text(size: &PolicySize) -> String {
    let largest = match size.largest_node.as_str() {
        "" => "rules in the largest map".to_owned(),
        node => format!("rules in the largest map ({node})"),
    };
    let rows = [
        ("memory for the policy", &size.policy),
        ("memory for all maps", &size.all_maps),
        (largest.as_str(), &size.largest_map),
    ]
    .map(|(what, usage)| {
        let (bytes, limit) = (::policy::budget::shown(usage.bytes), ::policy::budget::shown(usage.limit_bytes));
        match usage.largest_part.as_str() {
            "" => format!("{what}: {bytes} of {limit}"),
            part => format!("{what}: {bytes} of {limit}; most for {part}"),
        }
    });
    api::terminal::clean_text(&rows.join("\n"))
}

/// Works without a member. Warnings about the new text are printed at the end.
pub fn convert(text: &str, write: Option<&Path>, output: &Output) -> Result<(), Problem> {
    let converted = api::policy::convert::convert(text).map_err(|why| Problem::of(&codes::POLICY_CONVERT, why))?;
    converted.notes.iter().for_each(|note| output.notice(note));
    match write {
        Some(file) => {
            let written = files::write(file, &converted.text);
            written.map_err(|error| {
                Problem::of(&codes::FILE_UNWRITABLE, format!("cannot write {}: {error}", file.display()))
            })?;
        }
        None => output.write_exact(&converted.text)?,
    }
    match ::policy::Policy::parse(&converted.text) {
        Ok(parsed) => {
            parsed.warnings.iter().for_each(|warning| output.notice(&format!("warning: {warning}")));
            Ok(())
        }
        Err(rejection) => Err(Problem::of(
            &codes::POLICY_CONVERT,
            format!("correct the policy manually before you set it: {rejection}"),
        )),
    }
}

async fn diff(ctx: &CommandContext, from: Option<u64>, to: Option<u64>, file: Option<&Path>) -> Result<(), Problem> {
    let text = async |number: Option<u64>| -> Result<String, Problem> {
        let query = number.map(|number| format!("?number={number}")).unwrap_or_default();
        let reply: PolicyText = ctx.client.get(&format!("/api/v1/policy{query}")).await?;
        Ok(reply.policy)
    };
    let (old, new) = match file {
        Some(file) => (text(None).await?, read(file)?),
        None => {
            let history: PolicyHistory = ctx.client.get("/api/v1/policy/history").await?;
            let numbers: Vec<u64> = history.history.iter().map(|version| version.number).collect();
            let newest = numbers.first().copied();
            let to = to.or(newest).ok_or_else(|| Problem::of(&codes::POLICY_NONE, "no policy has been set yet"))?;
            let before = numbers.iter().copied().find(|number| *number < to);
            let old = match from.or(before) {
                Some(from) => text(Some(from)).await?,
                None => String::new(),
            };
            (old, text(Some(to)).await?)
        }
    };
    let differences = lines::differences(&old, &new);
    ctx.output.show_native(&json!({ "diff": differences }), || match differences.is_empty() {
        true => "No difference.\n".to_owned(),
        false => differences.clone(),
    })
}

pub(crate) fn why_text(answer: &AccessExplanation) -> String {
    let end = |end: &api::policy::ConnectionEnd| match end.name.is_empty() || end.address.is_empty() {
        true => format!("{}{}", end.name, end.address),
        false => format!("{} ({})", end.name, end.address),
    };
    let port = answer.port.map(|port| format!(" port {port}")).unwrap_or_default();
    let verdict = match (answer.allowed, answer.rules.is_empty()) {
        (true, _) => "is allowed by",
        (false, false) => "is not allowed. Closest rules:",
        (false, true) => "is not allowed, and no rule is close",
    };
    let mut text = format!("{} → {}{port} {verdict}\n", end(&answer.source), end(&answer.destination));
    for rule in &answer.rules {
        let line = if rule.line > 0 { format!(", line {}", rule.line) } else { String::new() };
        let misses = match &rule.misses[..] {
            [] => String::new(),
            [only] if only == "host" => "; matches, but no host serves the connection".to_owned(),
            misses => format!("; does not match: {}", misses.join(", ")),
        };
        text += &format!("  {}{line}: {}{misses}\n", rule.rule, rule.shown);
        // The postures of a rule about another destination explain nothing.
        for posture in rule.postures.iter().filter(|_| !rule.misses.iter().any(|part| part == "destination")) {
            for failed in &posture.conditions {
                let actual = failed.actual.as_ref().map_or("not set".to_owned(), |value| format!("actual: {value}"));
                let line = format!("{} requires {} ({actual})", posture.posture, failed.condition);
                text += &format!("    {}\n", api::terminal::clean_line(&line));
            }
        }
    }
    answer.capabilities.iter().for_each(|name| text += &format!("  capability: {}\n", api::terminal::clean_line(name)));
    answer.notes.iter().for_each(|note| text += &format!("  note: {}\n", api::terminal::clean_line(note)));
    text
}

/// A file, or standard input for `-`.
pub fn read(file: &Path) -> Result<String, Problem> {
    if file == Path::new("-") {
        return files::read_stdin()
            .map_err(|error| Problem::of(&codes::FILE_UNREADABLE, format!("cannot read standard input: {error}")));
    }
    match files::read(file) {
        Ok(Some(text)) => Ok(text),
        Ok(None) => Err(Problem::of(&codes::FILE_MISSING, format!("the file {} does not exist", file.display()))),
        Err(error) => Err(Problem::of(&codes::FILE_UNREADABLE, format!("cannot read {}: {error}", file.display()))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Format;

    #[test]
    fn an_impact_names_sources_behind_routers_and_nodes_that_were_not_compared() {
        let one = |name: &str| json!({"count": 1, "names": [name]});
        let change = json!({
            "sources": one("router"), "from": {"kind": "subnet", "addresses": ["10.1.0.0/16"]},
            "destinations": one("exit"), "loses": ["internet *"],
        });
        let text = |impact| access::impact_text(&serde_json::from_value(impact).unwrap(), false);
        assert!(text(json!({"changes": [change]})).contains("10.1.0.0/16 behind router | exit"));
        assert_eq!(
            text(json!({"kinds": 1, "omitted": one("old")})),
            "No access changes (1 group of nodes compared).\nNot compared (expired, suspended or not approved): old\n"
        );
    }

    #[test]
    fn a_preview_speaks_as_clients_are_spoken_to() {
        let scenario = r#"{"policy": "{\"acls\": [{\"action\": \"accept\", \"src\": [\"*\"], \"dst\": [\"*:22\"]}]}",
            "users": [{"id": 1, "name": "ann"}], "nodes": {"a": {"user": "ann", "ipv4": "100.64.0.1", "ipv6": null}}}"#;
        let (output, text) = Output::captured(Format::Json);
        assert_eq!(preview(scenario, &output).map_err(|problem| problem.to_string()), Ok(exit::OK));
        let reply: serde_json::Value = serde_json::from_str(&text.lock().unwrap()).unwrap();
        assert_eq!(reply["accepted"], true, "{reply}");
        assert_eq!(reply["nodes"]["a"]["packet_filter"][0]["DstPorts"][0]["Ports"]["First"], 22, "{reply}");
    }
}
