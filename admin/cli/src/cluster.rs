//! `member` and `status`: the members of the cluster.

use std::{io::IsTerminal, time::Duration};

use api::{
    client::escape,
    cluster::{
        ClusterStatus, ClusterSummary, ClusterVerdict, ConnectedMember, JoinTokenList, MemberInfo, MemberList,
        NewJoinToken, bit_rate,
    },
    problem::{Problem, exit},
};
use clap::{Args, Subcommand, ValueEnum};
use serde_json::{Value, json};
use state_machine::{MessageLanguage, Timestamp, codes, counted};

use super::{
    Format,
    context::CommandContext,
    duration, join,
    table::{Table, moment, span},
};

/// `members`.
#[derive(Args, Debug)]
pub struct MembersArgs {
    /// Refresh every two seconds
    #[arg(short, long)]
    watch: bool,
    /// Include removed members
    #[arg(short, long)]
    all: bool,
}

/// What can be done with one member.
#[derive(Debug, Subcommand)]
pub enum MembershipCommand {
    /// Remove a member from the cluster permanently
    #[command(aliases = ["rm", "delete"], after_help = "Example:\n  hsraft member remove hs3")]
    Remove {
        /// Name or id
        member: String,
        /// Remove the member even if the remaining members would have no quorum
        #[arg(long)]
        risk_quorum: bool,
    },
    /// Promote a learner to voter once it has caught up; an even number of voters requires --force
    #[command(after_help = "Example:\n  hsraft member promote hs4\n  hsraft member promote hs4 --force")]
    Promote {
        /// Name or id
        member: String,
    },
    /// Demote a voter to learner; it keeps replicating the log
    #[command(after_help = "Example:\n  hsraft member demote hs4")]
    Demote {
        /// Name or id
        member: String,
    },
    /// Tell this member the new address of another one, after several addresses have changed; needs no quorum
    #[command(after_help = "Example:\n  hsraft member connect 203.0.113.7:7443")]
    Connect {
        /// Host and peer port of the other member
        #[arg(value_name = "HOST:PORT")]
        peer: String,
    },
}

/// `drain` and `undrain`.
#[derive(Args, Debug)]
pub struct DrainArgs {
    /// Name or id of the member [default: the member that responds]
    member: Option<String>,
}

/// What can be done with join tokens.
#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// Create a join token; it is shown only once
    #[command(aliases = ["c", "new"], after_help = "Example:\n  hsraft member token create --name hs2 --ttl 15m\n  hsraft member token create --uses 2 --from-cidr 10.0.0.0/24")]
    Create {
        /// Lifetime of the token, at most 24h
        #[arg(long, default_value = "15m", value_parser = duration::parse)]
        ttl: Duration,
        /// Admit only a member with this name
        #[arg(long, default_value = "", hide_default_value = true)]
        name: String,
        /// Role of the new member
        #[arg(long, default_value = "voter")]
        role: Role,
        /// Number of members that can join with the token
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=7))]
        uses: u32,
        /// Admit only members that connect from this network; can be repeated
        #[arg(long, value_name = "NETWORK", value_delimiter = ',')]
        from_cidr: Vec<String>,
    },
    /// List join tokens
    #[command(aliases = ["ls", "show"], after_help = "Example:\n  hsraft member token list")]
    List,
    /// Revoke a join token
    #[command(aliases = ["rm", "delete"], after_help = "Example:\n  hsraft member token revoke 3f9a0c1e")]
    Revoke {
        /// Id of the token, as shown by `token list`
        id: String,
    },
}

/// What a joiner becomes.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Role {
    /// Votes in elections.
    Voter,
    /// Replicates the log but does not vote.
    Learner,
}

/// `transfer-leader`.
#[derive(Args, Debug)]
pub struct TransferArgs {
    /// Name or id of the new leader [default: the most up-to-date member]
    #[arg(long)]
    to: Option<String>,
}

/// How often `--watch` looks.
const WATCH_EVERY: Duration = Duration::from_secs(2);

/// `members`.
pub async fn members(args: MembersArgs, ctx: &CommandContext) -> Result<(), Problem> {
    let path = format!("/api/v1/cluster/members?all={}", args.all);
    loop {
        let reply: MemberList = match ctx.client.get(&path).await {
            Ok(reply) => reply,
            // `--watch` keeps running while the member is down.
            Err(problem) if args.watch => {
                ctx.output.problem(&problem);
                tokio::time::sleep(WATCH_EVERY).await;
                continue;
            }
            Err(problem) => return Err(problem),
        };
        if args.watch && ctx.output.format == Format::Human && std::io::stdout().is_terminal() {
            // Clears the screen.
            ctx.output.write_exact("\x1b[2J\x1b[H")?;
        }
        ctx.output.show_native(&reply, || {
            table(&reply.members, ctx.now).render() + &footer(&reply.summary, ctx.now, ctx.output.language.into())
        })?;
        if !args.watch {
            return Ok(());
        }
        tokio::time::sleep(WATCH_EVERY).await;
    }
}

/// `member …`.
pub async fn member(word: MembershipCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        MembershipCommand::Remove { member, risk_quorum } => {
            if !ctx
                .is_confirmed(&format!("Remove member {member} permanently? Its data directory cannot be used again."))
            {
                return super::users::declined(ctx, "Member not removed");
            }
            remove(&member, risk_quorum, ctx).await?;
            ctx.output.done("Member removed")
        }
        MembershipCommand::Connect { peer: address } => {
            let found: ConnectedMember =
                ctx.client.post("/api/v1/cluster/connect", &json!({ "address": address })).await?;
            ctx.output.show_native(&found, || format!("Connected to {} at {address}; see: hsraft status\n", found.name))
        }
        MembershipCommand::Promote { member } => {
            set_role(&member, "voter", ctx).await?;
            ctx.output.done(match ctx.force {
                true => {
                    "The member becomes a voter once it has caught up, even if the number of voters becomes even; see: \
                     hsraft member list"
                }
                false => {
                    "The member becomes a voter once it has caught up, provided that the number of voters stays odd; \
                     see: hsraft member list"
                }
            })
        }
        MembershipCommand::Demote { member } => {
            set_role(&member, "learner", ctx).await?;
            ctx.output.done(
                "The member becomes a learner as soon as the other voters have a quorum without it; see: \
                             hsraft member list",
            )
        }
    }
}

async fn set_role(member: &str, role: &str, ctx: &CommandContext) -> Result<(), Problem> {
    let path = format!("/api/v1/cluster/members/{}/role", escape(member));
    ctx.client.post::<Value>(&path, json!({ "role": role, "force": ctx.force })).await.map(|_| ())
}

pub async fn remove(member: &str, risk_quorum: bool, ctx: &CommandContext) -> Result<(), Problem> {
    let path = format!("/api/v1/cluster/members/{}?riskQuorum={risk_quorum}", escape(member));
    ctx.client.delete::<Value>(&path).await.map(|_| ())
}

pub async fn list(ctx: &CommandContext) -> Result<MemberList, Problem> {
    ctx.client.get("/api/v1/cluster/members").await
}

/// The member that answers.
pub async fn this_member(ctx: &CommandContext) -> Result<MemberInfo, Problem> {
    let mine = list(ctx).await?.members.into_iter().find(|member| member.me);
    mine.ok_or_else(|| {
        Problem::of(&codes::NO_LONGER_MEMBER, "the member that responded has been removed from the cluster")
    })
}

/// `drain` and `undrain`.
pub async fn drain(args: DrainArgs, draining: bool, ctx: &CommandContext) -> Result<(), Problem> {
    let member = match args.member {
        Some(member) => member,
        None => this_member(ctx).await?.name,
    };
    let before = list(ctx).await.ok().filter(|all| draining && all.summary.is_fresh);
    set_draining(&member, draining, ctx).await?;
    let obstacle = before.and_then(|all| {
        let row = all.members.iter().find(|it| it.name == member || it.id.to_string() == member)?;
        all.availability().may_be_away(state_machine::MemberId(row.id)).err()
    });
    ctx.output
        .warn(&Vec::from_iter(obstacle.map(|why| format!("writes stop if {member} is stopped now, because {why}"))));
    ctx.output.done(&match draining {
        true => format!(
            "{member} is draining: it gives up leadership and its clients reconnect to other members; to undo this, \
             run: hsraft member undrain {member}"
        ),
        false => format!("{member} is back in service"),
    })
}

pub async fn set_draining(member: &str, draining: bool, ctx: &CommandContext) -> Result<(), Problem> {
    let path = format!("/api/v1/cluster/members/{}/draining", escape(member));
    ctx.client.post::<Value>(&path, json!({ "draining": draining })).await.map(|_| ())
}

/// `transfer-leader`.
pub async fn transfer_leader(args: TransferArgs, ctx: &CommandContext) -> Result<(), Problem> {
    let request = json!({ "to": args.to.unwrap_or_default() });
    ctx.client.post::<Value>("/api/v1/cluster/transfer-leader", request).await?;
    ctx.output.done("Leadership transferred")
}

/// `token …`.
pub async fn token(word: TokenCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        TokenCommand::Create { ttl, name, role, uses, from_cidr } => {
            let role = match role {
                Role::Voter => "voter",
                Role::Learner => "learner",
            };
            let request =
                json!({ "ttlSecs": ttl.as_secs(), "name": name, "role": role, "uses": uses, "from": from_cidr });
            let reply: NewJoinToken = ctx.client.post("/api/v1/cluster/tokens", request).await?;
            ctx.output.show_native(&reply, || format!("{}\n", reply.token))?;
            if ctx.output.format == Format::Human {
                let address = reply.addresses.first().map_or("HOST:PORT", String::as_str);
                ctx.output.hint(&format!(
                    "Run this command as root on the new machine within {}:",
                    span(reply.ttl_secs * 1000)
                ));
                let replace = reply.replaces.as_ref().map(|name| format!(" --replace {name}")).unwrap_or_default();
                ctx.output.hint(&format!("  {}{replace}", join::join_command(address, &reply.token)));
                if join::is_inner(address) {
                    ctx.output.hint(
                        "hint: this address is reachable only from this machine; to let other members join, set \
                         cluster.peer_listen_addr: 0.0.0.0:7443 and cluster.peer_advertise_addr: ADDRESS:7443 in the \
                         configuration, and restart the member",
                    );
                }
            }
            Ok(())
        }
        TokenCommand::List => {
            let reply: JoinTokenList = ctx.client.get("/api/v1/cluster/tokens").await?;
            ctx.output.show_native(&reply.tokens, || {
                let mut table =
                    Table::new(["ID", "For", "From", "Role", "State", "Uses", "Used by", "Created", "Expires"]);
                for token in &reply.tokens {
                    table.row([
                        token.id.clone(),
                        if token.name.is_empty() { "anybody".into() } else { token.name.clone() },
                        if token.from.is_empty() { "anywhere".into() } else { token.from.join(" ") },
                        token.role.clone(),
                        token.state.clone(),
                        format!("{}/{}", token.used, token.uses),
                        token.used_by.clone().unwrap_or_else(|| "-".into()),
                        moment(token.created_at).unwrap_or_default(),
                        moment(token.expires_at).unwrap_or_default(),
                    ]);
                }
                table.render()
            })
        }
        TokenCommand::Revoke { id } => {
            ctx.client.delete::<Value>(&format!("/api/v1/cluster/tokens/{}", escape(&id))).await?;
            ctx.output.done("Token revoked")
        }
    }
}

/// `status`; the result is the exit code.
pub async fn status(ctx: &CommandContext) -> Result<i32, Problem> {
    let status: ClusterStatus = ctx.client.get("/api/v1/cluster/status").await?;
    ctx.output.show_native(&status, || page(&status, ctx.now, ctx.output.language.into()))?;
    Ok(match status.verdict {
        ClusterVerdict::Healthy => exit::OK,
        ClusterVerdict::Degraded => exit::FAILED,
        ClusterVerdict::NoQuorum => exit::NO_QUORUM,
    })
}

/// One screen.
pub fn page(status: &ClusterStatus, now: Timestamp, language: MessageLanguage) -> String {
    let verdict = match status.verdict {
        ClusterVerdict::Healthy => "healthy",
        ClusterVerdict::Degraded => "degraded",
        ClusterVerdict::NoQuorum => "NO QUORUM",
    };
    let leader = status.leader.as_deref().unwrap_or("none");
    let ClusterStatus { cluster_id, server_url, me, users, nodes, nodes_online, applied, committed, last_log, .. } =
        status;
    let services = match status.services {
        0 => String::new(),
        count => format!(" · {}, {} available", counted(count, "service"), status.services_available),
    };
    let mut page = format!(
        "{verdict} · cluster {cluster_id} · {server_url}\n\
         leader {leader} · answered by {me} · log {last_log}, committed {committed}, applied {applied}\n\
         {} · {}, {nodes_online} online{services}\n\n",
        counted(users, "user"),
        counted(nodes, "node")
    );
    page += &table(&status.members, now).render();
    if !status.relay_hosts.is_empty() {
        page += &format!("\n{}", crate::relays::table(&status.relay_hosts));
    }
    let summary = ClusterSummary { verdict: Some(status.verdict), advice: Vec::new(), ..status.summary.clone() };
    page += &footer(&summary, now, language);
    for reason in &status.reasons {
        page += &marked(summary.translate(reason, language));
    }
    page
}

/// A warning below the table. It may quote a node or a service outside the cluster.
fn marked(warning: &str) -> String {
    format!("! {}\n", api::terminal::clean_line(warning))
}

fn table(members: &[MemberInfo], now: Timestamp) -> Table {
    let header = [
        "ID",
        "Name",
        "Address",
        "Role",
        "State",
        "Version",
        "Lag",
        "Last contact",
        "Round trip",
        "Throughput",
        "Cert",
        "Clock",
        "State hash",
        "Region",
        "Clients",
    ];
    let mut table = Table::new(header).optional(&[
        "Region",
        "Throughput",
        "Cert",
        "Clock",
        "State hash",
        "Round trip",
        "Version",
        "Last contact",
    ]);
    let dash = || "-".to_owned();
    for member in members {
        let state = match member.state.as_str() {
            "unreachable" => "UNREACHABLE".into(),
            _ => member.state.clone(),
        };
        table.row([
            member.id.to_string(),
            member.name.clone() + if member.me { "*" } else { "" },
            member.peer_address.clone(),
            member.role.clone(),
            match member {
                MemberInfo { disk_full: true, .. } => format!("{state}, DISK FULL"),
                MemberInfo { stalled: true, .. } if member.state == "follower" => format!("{state}, STALLED"),
                MemberInfo { draining: true, .. } => format!("{state}, drained"),
                _ if member.has_shut_clients_out() => format!("{state}, client port closed"),
                _ => state,
            },
            member.version.clone(),
            lag(member),
            member.last_contact_ms.map_or_else(dash, span),
            member.round_trip_us.map_or_else(dash, |micros| format!("{:.1}ms", micros as f64 / 1e3)),
            member.bits_per_second.map_or_else(dash, bit_rate),
            member.certificate_ends.map_or_else(dash, |end| format!("{}d", end.0.saturating_sub(now.0) / DAY_MS)),
            member.clock_ahead_ms.map_or_else(dash, |ahead| format!("{ahead:+}ms")),
            member.same_state.map_or_else(dash, |same| if same { "same" } else { "DIFFERS" }.into()),
            if member.region_id == 0 { dash() } else { member.region_id.to_string() },
            member.nodes.to_string(),
        ]);
    }
    table
}

const DAY_MS: u64 = 24 * 3600 * 1000;

/// The number of missing entries; for a member that catches up also the rate and the expected time.
fn lag(member: &MemberInfo) -> String {
    match (member.lag, member.per_second, member.eta_secs) {
        (None, ..) => "-".into(),
        (Some(lag), Some(rate), Some(eta)) if member.role == "learner" && eta > 0 => {
            format!("{lag} ({rate}/s, {})", span(eta * 1000))
        }
        (Some(lag), ..) => lag.to_string(),
    }
}

fn backup_age(at: Timestamp, now: Timestamp) -> String {
    match at.0 {
        0 => "none yet".into(),
        at => format!("{} ago", span(now.0.saturating_sub(at))),
    }
}

fn footer(summary: &ClusterSummary, now: Timestamp, language: MessageLanguage) -> String {
    let ClusterSummary { voters, quorum, can_lose, term, leader, .. } = summary;
    if summary.verdict == Some(ClusterVerdict::NoQuorum) {
        let advice: String = summary.advice.iter().map(|line| marked(summary.translate(line, language))).collect();
        return format!("quorum {quorum} of {voters} · lost\n{}{advice}", whose_view(summary));
    }
    let spare = can_lose.map_or_else(String::new, |spare| format!(" · tolerates {}", counted(spare, "more failure")));
    let leader = leader.as_deref().unwrap_or("nobody");
    let backup = summary.backup_at.map_or_else(String::new, |at| format!(" · backup {}", backup_age(at, now)));
    let message = summary.advice.iter().chain(&summary.warnings);
    let message: String = message.map(|line| marked(summary.translate(line, language))).collect();
    let incidents = match summary.recent_incidents {
        0 => String::new(),
        count => format!("{} in the last 24 hours; see: hsraft cluster history\n", counted(count, "incident")),
    };
    let since = match summary.leading_secs {
        0 => String::new(),
        secs => format!(" for {}", span(secs * 1000)),
    };
    format!(
        "quorum {quorum} of {voters}{spare} · term {term} · leader {leader}{since}{backup}\n{incidents}{}{message}",
        whose_view(summary)
    )
}

/// Nothing when the table shows how the members are now.
fn whose_view(summary: &ClusterSummary) -> String {
    match &summary.seen_by {
        _ if summary.is_fresh => String::new(),
        Some(leader) => format!("lag and contact as reported by {leader} {} ago\n", span(summary.seen_ms_ago)),
        None => {
            "no leader has been seen since this member started, so the state of the other members is unknown\n".into()
        }
    }
}
