//! A restore of an earlier state lists all that it undoes, and offers to keep the revocations.

use std::{collections::BTreeSet, io::IsTerminal};

use api::problem::Problem;
use cli::{Output, backup::RevocationKind as Flag};
use state_machine::{Command, RevocationKind, State, Timestamp, codes, counted};

fn flag_of(kind: RevocationKind) -> Flag {
    match kind {
        RevocationKind::Policy => Flag::Policy,
        RevocationKind::Settings => Flag::Settings,
        RevocationKind::ApiKeys => Flag::ApiKeys,
        RevocationKind::PreAuthKeys => Flag::PreAuthKeys,
        RevocationKind::Users => Flag::Users,
        RevocationKind::Nodes => Flag::Nodes,
        RevocationKind::Services => Flag::Services,
        RevocationKind::Webhooks => Flag::Webhooks,
        RevocationKind::RelayHosts => Flag::RelayHosts,
    }
}

/// The state to restore, and the commands to apply to it. `latest`: the last state of the tailnet.
pub fn choose(
    mut state: State,
    latest: &State,
    flags: &[Flag],
    now: Timestamp,
    output: &Output,
) -> Result<(State, Vec<Command>), Problem> {
    output.warn(super::lock::warning(&state, Some(latest)).as_slice());
    let changes = state.changes_in(latest);
    if !changes.is_empty() {
        output.notice(&format!(
            "the restored state lacks {} made up to {}:",
            counted(changes.len(), "change"),
            latest.now()
        ));
        changes.iter().for_each(|change| output.notice(&format!("  {change}")));
    }
    state.avoid_reuse_from(latest);

    let is_named = |kind| flags.contains(&flag_of(kind)) || flags.contains(&Flag::All);
    let (found, mut confirmed, mut undone) = (state.revocations_in(latest), BTreeSet::new(), 0);
    for of_kind in found.chunk_by(|one, other| one.kind == other.kind) {
        let kind = of_kind[0].kind;
        output.notice(&format!("{} after that time:", counted(of_kind.len(), &format!("{} revocation", kind.noun()))));
        of_kind.iter().for_each(|revocation| output.notice(&format!("  {}", revocation.text)));
        match flags {
            [] if std::io::stdin().is_terminal() && output.ask("Repeat these revocations?") => {
                _ = confirmed.insert(kind)
            }
            _ if is_named(kind) => {}
            _ => undone += of_kind.len(),
        }
    }
    if undone > 0 {
        let undone = counted(undone, "revocation");
        output.notice(&format!("the restore undoes {undone}; to prevent that, restore with --keep-revocations all"));
    }
    let kept = state.keep_revocations(latest, |kind| is_named(kind) || confirmed.contains(&kind), now);
    match kept.failed.as_slice() {
        [] => Ok((kept.state, kept.commands)),
        [first, ..] => {
            let text = format!(
                "this revocation cannot be repeated: {}; nothing was changed; choose another time, or name the other \
                 kinds in --keep-revocations",
                first.text
            );
            Err(Problem::of(&codes::BACKUP_UNFIT, text))
        }
    }
}
