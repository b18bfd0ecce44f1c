//! `restart`: members restart one after the other, also when a new program reaches all of them in the same minute.
//!
//! The member that restarts is drained, which is an entry of the log. Each
//! member waits until no other one is drained, drains itself, and checks again: of two that do so at the same moment,
//! the one whose entry came later is certain to see the other, and undrains itself. If this command is killed, its
//! member returns to service by itself ([`raft::restart`]).
//!
//! With `--prepare-stop` a container engine stops the member, and does so whatever this command replies. So that variant
//! waits only for what the quorum needs, and not at all at a member that has no quorum.

use std::{
    io::{self, ErrorKind},
    path::Path,
    process::Stdio,
    time::Duration,
};

use api::{
    cluster::{MemberInfo, MemberList},
    files,
    problem::{Problem, exit},
};
use cli::{
    GlobalOptions,
    cluster::{list, set_draining, this_member},
    context::CommandContext,
    program::RestartArgs,
};
use raft::{World, restart::RestartLock};
use state_machine::{MemberId, availability::CAUGHT_UP_LAG, codes};
use tokio::time::{Instant, sleep};

use super::leave;

/// What systemd calls the member.
const SERVICE: &str = "hsraft";
/// A started member has caught up within this.
const BACK_WITHIN: Duration = Duration::from_secs(300);
/// Between two looks at the others.
const LOOKS: Duration = Duration::from_millis(500);
/// Random delay before draining, so that members restarted at the same moment rarely conflict.
const APART: Duration = Duration::from_millis(700);
/// A new leader has contacted all members within this time.
const KNOWN_WITHIN: Duration = Duration::from_secs(10);
/// Longer than this, a missing quorum is an outage and not an election.
const QUORUM_WITHIN: Duration = Duration::from_secs(30);
/// How long the first of several drained members waits for the others to undrain.
const GIVEN_WAY_WITHIN: Duration = Duration::from_secs(3);
/// A member without a quorum for this long is not part of one. Shorter than [`QUORUM_WITHIN`], which ends in an error.
const ISOLATED_AFTER: Duration = Duration::from_secs(15);
/// How long `--prepare-stop` keeps the lock. Without it the member would undrain itself just before it is stopped.
const STOPPED_WITHIN: Duration = Duration::from_secs(60);

/// `restart`.
pub async fn restart(
    args: RestartArgs,
    global: &GlobalOptions,
    ctx: &CommandContext,
    world: &World,
) -> Result<(), Problem> {
    let way = if args.prepare_stop { None } else { Some(RestartMethod::choose(args.command, global).await?) };
    if way.is_some() {
        cli::upgrade::require_rolling(ctx).await?;
    }
    let before = this_member(ctx).await?;
    if way.is_some()
        && let Ok(config) = crate::read_config(global)
    {
        let cut_off = crate::local_member::url_warnings(&config.options).await;
        ctx.output.warn(&cut_off);
        // Scripts restart as they always have.
        if !cut_off.is_empty()
            && std::io::IsTerminal::is_terminal(&std::io::stdin())
            && !ctx.is_confirmed("Restart anyway?")
        {
            return cli::users::declined(ctx, "Nothing was changed");
        }
    }
    let needs = if way.is_some() { Needs::AllVoters } else { Needs::Quorum };
    let turn = RollingRestart { ctx, before: &before, needs, by_hand: before.draining, last_line: String::new() };
    let is_only_voter = before.role == "voter" && list(ctx).await?.summary.voters == 1;
    match &way {
        Some(way) if is_only_voter => return turn.alone(way).await,
        None if is_only_voter => return turn.may_stop("it is the only voter"),
        None if before.role != "voter" => return turn.may_stop("it is not a voter"),
        _ => {}
    }
    let folder = leave::folder_of(&before, args.data_dir, global, ctx, world).await?;
    // Kubernetes may run a hook twice, and stops the member as soon as either run ends.
    let within = if args.prepare_stop { args.wait_for } else { GIVEN_WAY_WITHIN };
    let restarting = lock(&folder, &before.name, within, world).await?;
    // Drained by a restart that was killed is not drained by hand.
    let noted = restarting.is_noted().map_err(|error| unwritable(&folder, &error))?;
    let turn = RollingRestart { by_hand: before.draining && !noted, ..turn };
    match way {
        Some(way) => turn.with_others(&way, &restarting, &folder, args.wait_for, args.drain_timeout).await,
        None => turn.prepare_stop(&restarting, &folder, args.wait_for, args.drain_timeout).await,
    }
}

/// Which other voters must be available while this member is away.
#[derive(Clone, Copy)]
enum Needs {
    AllVoters,
    Quorum,
}

impl Needs {
    /// How many other voters may be unavailable.
    fn spare(self, all: &MemberList) -> usize {
        match self {
            Needs::AllVoters => 0,
            Needs::Quorum => {
                others(all).count().saturating_sub(usize::try_from(all.summary.quorum).unwrap_or(usize::MAX))
            }
        }
    }
}

/// This member on its way through a restart.
struct RollingRestart<'a> {
    ctx: &'a CommandContext,
    before: &'a MemberInfo,
    needs: Needs,
    /// It was drained by hand before and stays drained.
    by_hand: bool,
    last_line: String,
}

impl RollingRestart<'_> {
    /// A single voter has no others to wait for; the cluster is unavailable during its restart.
    async fn alone(mut self, way: &RestartMethod) -> Result<(), Problem> {
        self.print_once(format!("restarting {}, the only voter", self.before.name));
        way.restart().await?;
        let version = self.come_back().await?;
        self.ctx.output.done(&format!("{} was restarted and runs {version}", self.before.name))
    }

    async fn with_others(
        mut self,
        way: &RestartMethod,
        restarting: &RestartLock<'_>,
        folder: &Path,
        wait_for: Duration,
        drain_timeout: Duration,
    ) -> Result<(), Problem> {
        self.drain_in_turn(restarting, folder, wait_for, drain_timeout).await?;
        let name = &self.before.name;
        self.print_once(format!("restarting {name}"));
        way.restart().await?;
        let version = self.come_back().await?;
        self.give_back(restarting).await?;
        let drained = if self.by_hand {
            format!("; it was drained before and stays drained: hsraft member undrain {name}")
        } else {
            String::new()
        };
        self.ctx.output.done(&format!("{name} was restarted and runs {version}{drained}"))
    }

    async fn prepare_stop(
        mut self,
        restarting: &RestartLock<'_>,
        folder: &Path,
        wait_for: Duration,
        drain_timeout: Duration,
    ) -> Result<(), Problem> {
        let ctx = self.ctx;
        tokio::select! {
            drained = self.drain_in_turn(restarting, folder, wait_for, drain_timeout) => drained?,
            () = until_isolated(|| look(ctx)) => return self.may_stop("it is not part of a quorum"),
        }
        self.may_stop("it is drained, and enough other voters are available")?;
        sleep(STOPPED_WITHIN).await;
        Ok(())
    }

    fn may_stop(&self, why: &str) -> Result<(), Problem> {
        self.ctx.output.done(&format!("{} may be stopped: {why}", self.before.name))
    }

    /// Returns when this member is drained and may be away.
    async fn drain_in_turn(
        &mut self,
        restarting: &RestartLock<'_>,
        folder: &Path,
        wait_for: Duration,
        drain_timeout: Duration,
    ) -> Result<(), Problem> {
        let name = &self.before.name;
        let until = Instant::now() + wait_for;
        loop {
            self.take(restarting, folder, until).await?;
            self.print_once(format!("{name} is next: its clients reconnect elsewhere"));
            let obstacle = match leave::wait_until_drained(name, drain_timeout, self.ctx).await {
                Ok(()) => self.persistent_obstacle().await,
                Err(problem) => Err(problem),
            };
            match obstacle {
                Ok(None) => return Ok(()),
                Ok(Some(why)) => {
                    self.give_back(restarting).await?;
                    self.wait(&why, until).await?;
                }
                Err(problem) => {
                    // The others wait for this member, whatever it is.
                    let _ = self.give_back(restarting).await;
                    return Err(problem);
                }
            }
        }
    }

    /// A member may have failed while this one was drained. A new leader first has to contact all members.
    async fn persistent_obstacle(&self) -> Result<Option<String>, Problem> {
        let until = Instant::now() + KNOWN_WITHIN;
        loop {
            let obstacle = self.obstacle().await?;
            if obstacle.is_none() || Instant::now() > until {
                return Ok(obstacle);
            }
            sleep(LOOKS).await;
        }
    }

    /// Why this member may not be away now.
    async fn obstacle(&self) -> Result<Option<String>, Problem> {
        match look(self.ctx).await {
            Ok(all) => Ok(obstacle(&all, self.needs)),
            Err(problem) if problem.exit == exit::NO_QUORUM => Ok(Some("there is no leader".into())),
            Err(problem) => Err(problem),
        }
    }

    /// Returns when no more members restart than can be spared, and no more will until this one is done.
    async fn take(&mut self, restarting: &RestartLock<'_>, folder: &Path, until: Instant) -> Result<(), Problem> {
        loop {
            if let Some(why) = self.obstacle().await? {
                self.wait(&why, until).await?;
                continue;
            }
            let all = retry_without_quorum(|| list(self.ctx)).await?;
            let behind = APART * u32::try_from(restart_order(&all)).unwrap_or_default();
            if !behind.is_zero() {
                sleep(behind).await;
                if self.obstacle().await?.is_some() {
                    continue;
                }
            }
            if !self.by_hand {
                let noted = restarting
                    .note()
                    .and_then(|()| files::give_to_owner_of(folder, &folder.join(raft::restart::FOLDER)));
                noted.map_err(|error| unwritable(folder, &error))?;
            }
            retry_without_quorum(|| set_draining(&self.before.name, true, self.ctx)).await?;
            let asked = Instant::now();
            loop {
                let all = retry_without_quorum(|| look(self.ctx)).await?;
                let others: Vec<&MemberInfo> = others(&all).filter(|member| member.draining).collect();
                if others.len() <= self.needs.spare(&all) {
                    return Ok(());
                }
                let is_first = others.iter().all(|other| other.id > self.before.id);
                if !is_first || asked.elapsed() > GIVEN_WAY_WITHIN {
                    break;
                }
                sleep(LOOKS).await;
            }
            self.give_back(restarting).await?;
        }
    }

    /// Returns the member to service, unless it was drained by hand.
    async fn give_back(&self, restarting: &RestartLock<'_>) -> Result<(), Problem> {
        if self.by_hand {
            return Ok(());
        }
        retry_without_quorum(|| set_draining(&self.before.name, false, self.ctx)).await?;
        if let Err(error) = restarting.forget() {
            self.ctx
                .output
                .notice(&format!("hint: the restart marker could not be removed from the data directory: {error}"));
        }
        Ok(())
    }

    async fn wait(&mut self, why: &str, until: Instant) -> Result<(), Problem> {
        if Instant::now() >= until {
            let name = &self.before.name;
            let text = match self.needs {
                Needs::AllVoters => {
                    format!("{name} was not restarted: {why}; to try again, run: hsraft member restart")
                }
                Needs::Quorum => format!("stopping {name} now would lose the quorum: {why}; see: hsraft member list"),
            };
            return Err(Problem::of(&codes::RESTART_NOT_YET, text));
        }
        self.print_once(format!("waiting: {why}"));
        sleep(LOOKS).await;
        Ok(())
    }

    /// Until the new process votes and has caught up; its version.
    async fn come_back(&mut self) -> Result<String, Problem> {
        let until = Instant::now() + BACK_WITHIN;
        loop {
            let missing = match look(self.ctx).await {
                Ok(all) => match all.members.iter().find(|member| member.me) {
                    Some(now) => match missing(self.before, now, all.summary.leader.is_some()) {
                        None => return Ok(now.version.clone()),
                        Some(missing) => missing,
                    },
                    None => "it does not see itself in the cluster yet",
                },
                Err(problem) if problem.exit == exit::NO_QUORUM => "there is no leader",
                Err(_) => "it does not reply",
            };
            let name = &self.before.name;
            if Instant::now() >= until {
                let text = format!(
                    "{name} was restarted, but {missing}; see its log (journalctl -u {SERVICE}), then run hsraft member restart again"
                );
                return Err(Problem::of(&codes::RESTART_FAILED, text));
            }
            self.print_once(format!("waiting for {name}: {missing}"));
            sleep(LOOKS).await;
        }
    }

    /// Each line once.
    fn print_once(&mut self, line: String) {
        if self.last_line != line {
            self.ctx.output.notice(&line);
            self.last_line = line;
        }
    }
}

/// Restarts cause elections, and an election must not end the restart of another member halfway.
async fn retry_without_quorum<T, F>(request: impl Fn() -> F) -> Result<T, Problem>
where
    F: Future<Output = Result<T, Problem>>,
{
    let until = Instant::now() + QUORUM_WITHIN;
    loop {
        match request().await {
            Err(problem) if problem.exit == exit::NO_QUORUM && Instant::now() < until => sleep(LOOKS).await,
            result => return result,
        }
    }
}

/// Returns once `request` has found no quorum for [`ISOLATED_AFTER`] without a break.
async fn until_isolated<T, F>(request: impl Fn() -> F)
where
    F: Future<Output = Result<T, Problem>>,
{
    let mut since = Instant::now();
    while since.elapsed() < ISOLATED_AFTER {
        if !request().await.is_err_and(|problem| problem.exit == exit::NO_QUORUM) {
            since = Instant::now();
        }
        sleep(LOOKS).await;
    }
}

/// All members as a majority knows them.
async fn look(ctx: &CommandContext) -> Result<MemberList, Problem> {
    ctx.client.get("/api/v1/cluster/members?consistency=linearizable").await
}

fn others(all: &MemberList) -> impl Iterator<Item = &MemberInfo> {
    all.members.iter().filter(|member| !member.me && member.role == "voter")
}

/// Why this member may not be away now.
fn obstacle(all: &MemberList, needs: Needs) -> Option<String> {
    if all.summary.leader.is_none() || !all.summary.is_fresh {
        return Some("there is no leader".into());
    }
    // Two voters have no quorum without either, and waiting helps only if a third is on its way.
    if let (Needs::Quorum, 2) = (needs, all.summary.voters)
        && let Some(learner) = all.members.iter().find(|member| member.role == "learner" && member.state == "follower")
    {
        return Some(format!("{} is not a voter yet", learner.name));
    }
    let (members, me) = (all.availability(), MemberId(all.members.iter().find(|member| member.me)?.id));
    let decision = match needs {
        Needs::AllVoters => members.may_restart(me),
        Needs::Quorum => members.may_be_away(me),
    };
    decision.err().map(|obstacle| obstacle.to_string())
}

/// Followers first: each change of the leader costs the clients a moment.
fn restart_order(all: &MemberList) -> usize {
    let key = |member: &MemberInfo| (member.state == "leader", member.id);
    let Some(mine) = all.members.iter().find(|member| member.me).map(key) else { return 0 };
    others(all).filter(|member| key(member) < mine).count()
}

/// What the started member still lacks.
fn missing(before: &MemberInfo, now: &MemberInfo, is_led: bool) -> Option<&'static str> {
    match now {
        _ if now.incarnation == before.incarnation => Some("its old process is still responding"),
        _ if !is_led => Some("there is no leader"),
        _ if now.role != before.role => Some("it is not a voter yet"),
        _ if now.lag.is_none_or(|lag| lag > CAUGHT_UP_LAG) => Some("it is catching up"),
        _ => None,
    }
}

/// Taken for this command alone; the member looks now and then whether anybody has it.
async fn lock<'a>(folder: &Path, name: &str, within: Duration, world: &'a World) -> Result<RestartLock<'a>, Problem> {
    let until = Instant::now() + within;
    loop {
        match RestartLock::lock(&*world.disk, folder) {
            Ok(restarting) => {
                files::give_to_owner_of(folder, &folder.join(raft::restart::FOLDER))
                    .map_err(|error| unwritable(folder, &error))?;
                return Ok(restarting);
            }
            Err(error) if error.kind() == ErrorKind::AddrInUse && Instant::now() < until => sleep(LOOKS).await,
            Err(error) if error.kind() == ErrorKind::AddrInUse => {
                let text = format!("another hsraft member restart is running for {name}; wait until it finishes");
                return Err(Problem::of(&codes::RESTART_NOT_YET, text));
            }
            Err(error) => return Err(unwritable(folder, &error)),
        }
    }
}

fn unwritable(folder: &Path, error: &io::Error) -> Problem {
    let text = format!("cannot write to {}: {error}; run this as root", folder.display());
    Problem::of(&codes::FILE_UNWRITABLE, text)
}

/// The command that restarts this member.
enum RestartMethod {
    Service,
    Command(String),
}

impl RestartMethod {
    /// Before anything is done: finding out later would leave a drained member.
    async fn choose(command: Option<String>, global: &GlobalOptions) -> Result<RestartMethod, Problem> {
        let no_service = |why: &str| {
            Problem::of(
                &codes::RESTART_NO_SERVICE,
                format!(
                    "{why}; specify the command that restarts it: hsraft member restart --command 'docker restart hsraft'"
                ),
            )
        };
        if let Some(command) = command {
            return Ok(RestartMethod::Command(command));
        }
        if global.socket.is_some() || global.address.is_some() {
            return Err(no_service(
                "the member selected with --socket or --address may not be the service on this host",
            ));
        }
        if !files::exists(Path::new("/run/systemd/system")) {
            return Err(no_service("systemd is not running on this host"));
        }
        let asked = tokio::process::Command::new("systemctl").args(["is-active", "--quiet", SERVICE]).status().await;
        if !asked.is_ok_and(|status| status.success()) {
            return Err(no_service(&format!("systemd has no active service {SERVICE} on this host")));
        }
        if !rustix::process::geteuid().is_root() {
            let text = "only root can restart services; run: sudo hsraft member restart";
            return Err(Problem::of(&codes::RESTART_NO_SERVICE, text));
        }
        Ok(RestartMethod::Service)
    }

    async fn restart(&self) -> Result<(), Problem> {
        let (mut command, message) = match self {
            RestartMethod::Service => {
                let mut command = tokio::process::Command::new("systemctl");
                command.args(["restart", SERVICE]);
                (command, format!("systemctl restart {SERVICE}"))
            }
            RestartMethod::Command(text) => {
                let mut command = tokio::process::Command::new("sh");
                command.args(["-c", text]);
                (command, text.clone())
            }
        };
        // The output of the restart command goes to standard error, because it is not a result.
        let status = command.stdin(Stdio::null()).stdout(io::stderr()).status().await;
        let why = match status {
            Ok(status) if status.success() => return Ok(()),
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        let text = format!(
            "{message} failed ({why}); see the log (journalctl -u {SERVICE}), then run hsraft member restart again"
        );
        Err(Problem::of(&codes::RESTART_FAILED, text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::cluster::ClusterSummary;

    fn members(change: impl Fn(&mut MemberInfo)) -> MemberList {
        cluster_of(3, change)
    }

    fn cluster_of(size: u64, change: impl Fn(&mut MemberInfo)) -> MemberList {
        let member = |id: u64| {
            let state = if id == 1 { "leader" } else { "follower" }.to_owned();
            let mut member = MemberInfo {
                id,
                name: format!("hs{id}"),
                state,
                role: "voter".into(),
                me: id == 2,
                lag: Some(0),
                ..MemberInfo::default()
            };
            change(&mut member);
            member
        };
        let members: Vec<MemberInfo> = (1..=size).map(member).collect();
        let voters = members.iter().filter(|member| member.role == "voter").count() as u64;
        let (leader, quorum) = (Some("hs1".into()), voters / 2 + 1);
        let summary = ClusterSummary { leader, is_fresh: true, voters, quorum, ..ClusterSummary::default() };
        MemberList { members, summary }
    }

    #[test]
    fn a_member_is_away_only_while_all_other_voters_are_there() {
        let obstacle = |all: &MemberList| obstacle(all, Needs::AllVoters);
        assert_eq!(obstacle(&members(|_| {})), None);
        let one = |change: fn(&mut MemberInfo)| {
            obstacle(&members(|member| {
                if member.id == 3 {
                    change(member)
                }
            }))
        };
        assert!(one(|member| member.draining = true).unwrap().contains("hsraft member undrain hs3"));
        assert_eq!(one(|member| member.state = "unreachable".into()).unwrap(), "hs3 does not reply");
        assert_eq!(one(|member| member.last_contact_ms = Some(2_001)).unwrap(), "hs3 does not reply");
        assert_eq!(one(|member| member.lag = Some(CAUGHT_UP_LAG + 1)).unwrap(), "hs3 has not caught up");
        assert_eq!(one(|member| member.lag = None).unwrap(), "hs3 has not caught up");
        assert!(one(|member| member.disk_full = true).is_some());
        assert_eq!(one(|member| member.stores_entries = Some(false)).unwrap(), "hs3 is not storing log entries");
        assert_eq!(
            one(|member| member.cut_off_from = vec!["hs1".into()]).unwrap(),
            "hs1 and hs3 cannot reach each other"
        );
        // Nobody waits for a learner, nor for itself.
        assert_eq!(one(|member| (member.role, member.draining) = ("learner".into(), true)), None);
        assert_eq!(obstacle(&members(|member| member.draining = member.me)), None);
        let leaderless = MemberList { summary: ClusterSummary::default(), ..members(|_| {}) };
        assert_eq!(obstacle(&leaderless).unwrap(), "there is no leader");
    }

    #[test]
    fn a_stop_waits_only_for_what_the_quorum_needs() {
        let without = |size: u64, down: &[u64], needs: Needs| {
            let all = cluster_of(size, |member| {
                if down.contains(&member.id) {
                    member.state = "unreachable".into();
                }
            });
            obstacle(&all, needs)
        };
        assert_eq!(without(3, &[], Needs::Quorum), None);
        assert_eq!(without(3, &[3], Needs::Quorum).unwrap(), "hs3 does not reply");
        assert_eq!(without(5, &[3], Needs::Quorum), None);
        assert_eq!(without(5, &[3], Needs::AllVoters).unwrap(), "hs3 does not reply");
        assert_eq!(without(5, &[3, 5], Needs::Quorum).unwrap(), "hs5 does not reply");
        assert_eq!(without(4, &[3], Needs::Quorum).unwrap(), "hs3 does not reply");
        assert_eq!(without(2, &[], Needs::Quorum), None);
        let joining = members(|member| {
            if member.id == 3 {
                member.role = "learner".into();
            }
        });
        assert_eq!(obstacle(&joining, Needs::Quorum).unwrap(), "hs3 is not a voter yet");
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_is_isolated_only_after_an_unbroken_time_without_a_quorum() {
        let start = Instant::now();
        let quorum = start + ISOLATED_AFTER / 2..start + ISOLATED_AFTER;
        let has_quorum = || quorum.contains(&Instant::now());
        until_isolated(|| async { if has_quorum() { Ok(()) } else { Err(Problem::of(&codes::NO_QUORUM, "refused")) } })
            .await;
        assert!(start.elapsed() >= ISOLATED_AFTER * 2 - LOOKS, "{:?}", start.elapsed());

        let other_error = until_isolated(|| async { Err::<(), _>(Problem::of(&codes::CALL_UNREACHABLE, "refused")) });
        assert!(tokio::time::timeout(ISOLATED_AFTER * 4, other_error).await.is_err());
    }

    #[test]
    fn followers_go_first() {
        let place = |me: u64| restart_order(&members(|member| member.me = member.id == me));
        assert_eq!([place(1), place(2), place(3)], [2, 0, 1]);
    }

    #[test]
    fn a_member_is_back_when_its_new_process_votes_and_has_caught_up() {
        let before = MemberInfo { role: "voter".into(), incarnation: 4, lag: Some(0), ..MemberInfo::default() };
        let back = MemberInfo { incarnation: 5, ..before.clone() };
        assert_eq!(missing(&before, &back, true), None);
        assert_eq!(missing(&before, &before, true), Some("its old process is still responding"));
        assert_eq!(missing(&before, &back, false), Some("there is no leader"));
        assert_eq!(
            missing(&before, &MemberInfo { role: "learner".into(), ..back.clone() }, true),
            Some("it is not a voter yet")
        );
        assert_eq!(missing(&before, &MemberInfo { lag: None, ..back.clone() }, true), Some("it is catching up"));
    }

    #[tokio::test(start_paused = true)]
    async fn requests_outlast_an_election_but_not_an_outage() {
        for (code, lasts, succeeds) in [
            (&codes::NO_QUORUM, QUORUM_WITHIN / 2, true),
            (&codes::NO_QUORUM, QUORUM_WITHIN * 2, false),
            (&codes::NOT_FOUND, LOOKS, false),
        ] {
            let over = Instant::now() + lasts;
            let request = || async { if Instant::now() < over { Err(Problem::of(code, "refused")) } else { Ok(()) } };
            assert_eq!(retry_without_quorum(request).await.is_ok(), succeeds, "{code} for {lasts:?}");
        }
    }
}
