//! After a command that can revoke access: says which online nodes have not received it, and `--wait` waits for them.

use std::time::Duration;

use api::{cluster::Delivery, problem::Problem};
use clap::{Arg, ArgAction, ArgMatches, Command};
use state_machine::{codes, counted};
use tokio::time::{Instant, sleep};

use crate::CommandContext;

const COMMANDS: [(&str, &[&str]); 4] = [
    ("nodes", &["delete", "expire", "hold", "tag", "move", "approve-routes", "attributes set", "attributes delete"]),
    ("users", &["destroy", "suspend", "set-role"]),
    ("services", &["delete", "unapprove"]),
    ("policy", &["set", "rollback"]),
];
/// Other commands have a `--wait` of their own.
const FLAG: &str = "wait_for_nodes";
const PATH: &str = "/api/v1/cluster/delivery";
const POLL_EVERY: Duration = Duration::from_millis(500);
const PROGRESS_EVERY: Duration = Duration::from_secs(10);
/// Longer than a client's timeout, and shorter than the time after which its node is offline and no longer counted.
const WAIT_MAX: Duration = Duration::from_secs(170);

pub fn add_flags(root: Command) -> Command {
    fn add(command: Command, path: &str) -> Command {
        let path = format!("{path} {}", command.get_name());
        let is_meant =
            COMMANDS.iter().any(|(noun, verbs)| verbs.iter().any(|verb| path.ends_with(&format!(" {noun} {verb}"))));
        let flag = Arg::new(FLAG)
            .long("wait")
            .action(ArgAction::SetTrue)
            .help("Wait until all online nodes have received the change");
        command.args(is_meant.then_some(flag)).mut_subcommands(|below| add(below, &path))
    }
    add(root, "")
}

/// None for a command without the flag.
pub fn flag(matches: &ArgMatches) -> Option<bool> {
    matches.subcommand().map_or_else(|| matches.try_get_one(FLAG).ok()?.copied(), |(_, below)| flag(below))
}

pub async fn report(ctx: &CommandContext, waits: bool) -> Result<(), Problem> {
    let unknown = |problem: Problem| {
        Problem::of(problem.code(), format!("the change is stored, but its delivery is unknown: {problem}"))
    };
    let mut delivery: Delivery = match ctx.client.get(PATH).await {
        Ok(delivery) => delivery,
        // A restricted key lacks the permission.
        Err(_) if !waits => return Ok(()),
        Err(problem) => return Err(unknown(problem)),
    };
    ctx.output.warn(delivery.warning("the change").as_slice());
    if !waits {
        return Ok(());
    }
    let (online, begun, mut progress_after) = (delivery.online, Instant::now(), Duration::from_secs(2));
    while delivery.pending > 0 {
        let count = format!("{} of {} online nodes have not confirmed the change", delivery.pending, delivery.online);
        let text = delivery.warning("the change").unwrap_or(count);
        if begun.elapsed() >= WAIT_MAX || (delivery.delayed > 0 && delivery.within_secs == 0) {
            return Err(Problem::of(
                &codes::CALL_TIMEOUT,
                format!("the change is stored, but {text}; see: hsraft status"),
            ));
        }
        if begun.elapsed() >= progress_after {
            progress_after += PROGRESS_EVERY;
            ctx.output.notice(&format!("waiting: {text}"));
        }
        sleep(POLL_EVERY).await;
        // An election or a restart must not end the wait.
        delivery = ctx.client.get(&format!("{PATH}?revision={}", delivery.revision)).await.unwrap_or(delivery);
    }
    ctx.output.notice("All online nodes have received the change.");
    if let gone @ 1.. = online.saturating_sub(delivery.online) {
        ctx.output.warn(&[format!("{} went offline meanwhile, and may not have it", counted(gone, "node"))]);
    }
    Ok(())
}

#[test]
fn only_the_listed_commands_wait() {
    let flag = |line: &str| crate::parse(line.split(' ').map(Into::into)).unwrap().global.wait_for_nodes;
    assert_eq!(
        ["hsraft node del -i 1 --wait", "hsraft policy rollback", "hsraft nodes list"].map(flag),
        [Some(true), Some(false), None]
    );
    let root = crate::command();
    for (noun, verb) in COMMANDS.iter().flat_map(|(noun, verbs)| verbs.iter().map(move |verb| (*noun, verb))) {
        let command =
            [noun].into_iter().chain(verb.split(' ')).fold(&root, |it, name| it.find_subcommand(name).unwrap());
        assert!(command.get_arguments().any(|it| it.get_id() == FLAG), "{noun} {verb}");
    }
}
