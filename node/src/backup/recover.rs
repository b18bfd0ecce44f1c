//! `recover`: a new cluster from the data folder of one member.

use api::{
    problem::{Problem, exit},
    systemd,
};
use cli::{
    GlobalOptions, Output,
    backup::{RecoverArgs, RecoverCommand},
};
use raft::{World, backup::Predecessors};
use state_machine::codes;

use super::{failed, plan, users_and_nodes};
use crate::data;

/// `recover`.
pub async fn recover(
    args: RecoverArgs,
    global: &GlobalOptions,
    output: &Output,
    world: &World,
) -> Result<i32, Problem> {
    if let Some(RecoverCommand::Plan { survivor, backup, before }) = args.word {
        return plan::plan(&survivor, backup.as_deref(), before, global, output, world).await;
    }
    let (true, Some(folder)) = (args.force_new_cluster, args.data_dir) else {
        return Err(Problem::of(&codes::RECOVER_UNCONFIRMED, "start with: hsraft cluster recover plan --survivor DIR"));
    };
    if data::resume_restore(&folder, output, world)? {
        return Ok(exit::OK);
    }
    let sealing_key = match args.sealing_key_file {
        Some(file) => Some(file),
        None => crate::sealing_key::path(global)?,
    };
    let left = raft::backup::inspect_folder_before(&folder, sealing_key.as_deref(), args.before, world)
        .await
        .map_err(failed)?;
    if args.expect_last_log != Some(left.last.0) {
        let text = format!(
            "the log in {} ends at {}; check hsraft cluster recover plan, then add --expect-last-log {}",
            folder.display(),
            left.last.0,
            left.last.0
        );
        return Err(Problem::of(&codes::RECOVER_UNCONFIRMED, text));
    }
    if !args.offline_peers_confirmed && !args.rehearsal {
        let answering = left.who_answers(world).await;
        if answering.len() + 1 >= left.quorum() && left.voters.len() > 1 {
            let names: Vec<String> = answering.into_iter().map(|(_, name)| name).collect();
            let text = format!(
                "{} is reachable, and together with this member that is a majority of {} voters; start this member \
                 instead of forcing a new cluster. If another service is responding at that address, pass \
                 --offline-peers-confirmed",
                names.join(", "),
                left.voters.len()
            );
            return Err(Problem::of(&codes::RECOVER_NOT_NEEDED, text));
        }
    }
    let archives = plan::read_archives(args.backup.as_deref(), &left.state, global, output, world).await?;
    let loss = plan::Comparison::new(&[&left], &archives).expect("there is a directory").loss();
    if !args.acknowledge_data_loss {
        let text = format!("{loss}\nto accept this loss, pass --acknowledge-data-loss");
        return Err(Problem::of(&codes::RECOVER_UNCONFIRMED, text));
    }
    let appointments = super::raise::prepare(&left.state, &args.admins, args.rehearsal, output)?;
    output.notice(&loss);
    let replaces = match args.rehearsal {
        true => Predecessors::rehearsal(),
        false => archives.predecessors(&left.state, left.tailnet_key().as_ref(), output).await,
    };
    let advice = match &left.learned_address {
        Some((_, address)) => format!("the member keeps its public address {address}; if that has changed"),
        None => "behind NAT".to_owned(),
    };
    let settled = raft::backup::recover(left, replaces, appointments, world).await.map_err(failed)?;
    archives.leave_note(settled.note.as_deref(), output).await;
    data::give_to_owner(&folder, world)?;
    output.done(&format!(
        "new cluster {}, member {}, {}, same Noise key; the old data is now in {}\nset \
         aside the data of the other old members; next: {}, then hsraft member token create for each new member\n{advice}, \
         first set cluster.peer_advertise_addr to the public address and port of this host",
        settled.cluster_id,
        settled.member,
        users_and_nodes(settled.users, settled.nodes),
        settled.set_aside.unwrap_or_default().display(),
        systemd::start_command()
    ))?;
    Ok(exit::OK)
}
