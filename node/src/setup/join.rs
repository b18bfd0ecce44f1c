//! `join`: a further member of a cluster that exists.

use std::{
    net::IpAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use crate::local_member::{LocalMember, LocalMemberStatus};
use api::problem::{Problem, exit};
use cli::{GlobalOptions, JoinArgs};
use node::{
    config::{Config, member_address::check_name, shared},
    machine::LocalHost,
    options::{AddressSource, JoinTokenSecret, MemberStart, Options},
    preflight, public_address,
};
use raft::SharedConfig;
use state_machine::codes;
use tokio::time::Instant;
use world::World;

use super::{
    SetupTarget, StartingService, check_host_name, check_machine, late, ports, prepare, print_notice, problem, service,
};

/// How long the members at the given addresses may be silent before anything is known of them.
const ANSWERS_WITHIN: Duration = Duration::from_secs(20);
/// Who has caught up and got no vote after so long follows without one: the number of voters is to stay odd.
const VOTE_TIMEOUT: Duration = Duration::from_secs(15);

/// Who runs the member after `join`.
pub enum JoinOutcome {
    /// The service runs the member.
    Done,
    /// This process shall become the member, by this file. `address`: where the others find it, if that is settled.
    RunHere { file: PathBuf, address: Option<(String, AddressSource)> },
}

/// Brings this machine in. `usual`: the configuration file that is found without being named.
pub async fn join(
    args: &JoinArgs,
    global: &GlobalOptions,
    usual: Option<PathBuf>,
    world: &World,
) -> Result<JoinOutcome, Problem> {
    if args.token.trim().starts_with(api::secrets::RELAY_TOKEN) {
        let text = "a relay token cannot add a member; use it with hsraft cluster relays join, or create a join token: hsraft member token create";
        return Err(Problem::of(&codes::START_TOKEN_MALFORMED, text));
    }
    if let Some(name) = &args.name {
        check_name(name).map_err(|why| Problem::of(&codes::CONFIG_WRONG, why))?;
    }
    let place = SetupTarget::choose(global, args.data_dir.as_deref(), world).await?;
    // Whoever has a file and no service, or names a file, or is a service of their own, wants this process to be the member.
    let runs_here = match place.service {
        None => global.config.clone().or(usual).filter(|file| file.is_file()),
        Some(_) if global.config.is_some() || std::env::var_os("INVOCATION_ID").is_some() => {
            place.text.as_ref().map(|_| place.file.clone())
        }
        Some(_) => None,
    };
    if let Some(file) = runs_here {
        return Ok(JoinOutcome::RunHere {
            file,
            address: args.advertise.clone().map(|it| (it, AddressSource::Configured)),
        });
    }
    let configured = place.text.as_ref().map(|text| place.parse(text, world)).transpose()?;
    let folder = args.data_dir.clone().or(configured.map(|config| config.options.data_dir));
    let before = resident(folder.as_deref().unwrap_or(Path::new(service::DATA)), &args.token, world)?;
    let text = match &place.text {
        Some(text) => text.clone(),
        None => config_from_cluster(args, &place, world).await?,
    };
    let config = place.parse(&text, world)?;
    let mut options = options(args, config, world).await?;
    if before.is_none() {
        ports::check(&options, world).await?;
        if let Some(why) = preflight::files(&options, world).first() {
            let text = format!("{why}; copy it from the first member; the token was not used");
            return Err(Problem::of(&codes::START_CERTIFICATE, text));
        }
        print_notice("checking that this host and the members can reach each other");
        options = public_address::confirm_before_join(options, world).await.map_err(|error| problem(&error))?;
        if options.address_source == AddressSource::Learned {
            print_notice(&format!("the members reach this host at {}", options.peer_advertise));
        }
        check_machine(&options, world).await?;
    }
    place.write(&text, world).await?;
    let Some(service) = &place.service else {
        return Ok(JoinOutcome::RunHere {
            file: place.file,
            address: Some((options.peer_advertise, options.address_source)),
        });
    };
    if before.is_none()
        && let Err(problem) = prepare(&options, world).await
    {
        place.take_back(world);
        return Err(match problem.code() == &codes::TAKEN {
            true => taken_name(&options.name),
            false => problem,
        });
    }
    let starting = StartingService::begin(service, &options, world).await?;
    wait_for_vote(starting, args.wait_for).await.map_err(|problem| match before {
        // It may have been removed since.
        Some(_) => problem,
        None => {
            let text =
                format!("{problem}; the host was already admitted, so fix the problem and run the same command again");
            Problem::of(problem.code(), text).exiting(problem.exit)
        }
    })?;
    Ok(JoinOutcome::Done)
}

/// Whose folder it is already. Somebody else's is left alone.
fn resident(folder: &Path, token: &str, world: &World) -> Result<Option<raft::MemberDirInfo>, Problem> {
    let resident = raft::member_dir_info(&*world.disk, folder).map_err(|error| problem(&error))?;
    if resident.is_none() {
        raft::data_dir::require_no_member(&*world.disk, folder).map_err(|error| problem(&error))?;
    }
    let (Some(resident), Some(wanted)) = (resident, raft::token_cluster_id(token)) else { return Ok(None) };
    if resident.cluster_id == wanted {
        return Ok(Some(resident));
    }
    let text = format!(
        "this host is {} of cluster {} ({}), but the token is for cluster {wanted}; nothing was changed; to move it, \
         run hsraft member leave --wipe (or hsraft member data set-aside if its cluster no longer exists), then join again",
        resident.name,
        resident.cluster_id,
        folder.display()
    );
    Err(Problem::of(&codes::START_FOREIGN, text))
}

/// The configuration that members share, for this machine.
async fn config_from_cluster(args: &JoinArgs, place: &SetupTarget, world: &World) -> Result<String, Problem> {
    let name = args.name.as_deref().or(Some(args.replace.as_str()).filter(|name| !name.is_empty()));
    check_host_name(name, world)?;
    let within = args.retry_for.min(ANSWERS_WITHIN);
    let last_line = std::cell::RefCell::new(String::new());
    let on_retry = |why: &str| {
        if *last_line.borrow() != why {
            print_notice(&format!("retrying: {why}"));
            why.clone_into(&mut last_line.borrow_mut());
        }
    };
    let asked = raft::fetch_shared_config(&args.addresses, &args.token, within, world, on_retry).await;
    let SharedConfig { configuration } = asked.map_err(|error| problem(&error))?;
    if configuration.is_empty() {
        let text = "the member is still starting and cannot send its configuration yet; run the same command again \
            in a moment";
        return Err(Problem::of(&codes::START_UNREACHABLE, text));
    }
    let folder = args.data_dir.as_ref().map(|folder| folder.display().to_string());
    let mut keys = Vec::new();
    if let Some(name) = &args.name {
        keys.push(("cluster.name", name.as_str()));
    }
    if let Some(address) = &args.advertise {
        keys.push(("cluster.peer_advertise_addr", address));
    }
    if let Some(folder) = &folder {
        keys.push(("cluster.data_dir", folder));
    }
    let text = shared::with(&configuration, &keys);
    // Its socket would lie where a service makes the folder.
    Ok(if place.service.is_none() { shared::without(&text, "unix_socket") } else { text })
}

/// As a joiner, and found by the others in the network it shares with them.
async fn options(args: &JoinArgs, config: Config, world: &World) -> Result<Options, Problem> {
    let mut options = config.options;
    if let Some(address) = args.advertise.as_ref().filter(|address| **address != options.peer_advertise) {
        // The service reads only the file.
        let text = format!(
            "--advertise {address} differs from {}, the address in the existing configuration file; set \
             cluster.peer_advertise_addr in that file; the token was not used",
            options.peer_advertise
        );
        return Err(Problem::of(&codes::CONFIG_WRONG, text));
    }
    if options.address_source == AddressSource::Guessed {
        let toward = first_member_address(&args.addresses, world).await;
        let machine = LocalHost::look(&*world.disk);
        let ip = machine.certain_address(toward).map_err(|why| {
            let text = format!(
                "{why}; specify the one that other members should connect to: --advertise ADDRESS; the token was not \
                 used"
            );
            Problem::of(&codes::START_ADDRESS, text)
        })?;
        options.peer_advertise = std::net::SocketAddr::new(ip, options.peer_listen.port()).to_string();
    }
    // Whoever takes a member's place takes its name.
    if let Some(name) = args.name.clone().or(Some(args.replace.clone()).filter(|name| !name.is_empty())) {
        options.name = name;
    }
    options.start = MemberStart::Join {
        addresses: args.addresses.clone(),
        token: JoinTokenSecret(args.token.clone()),
        replaces: args.replace.clone(),
    };
    options.join_within = args.retry_for;
    Ok(options)
}

/// The address of the first member that is called.
async fn first_member_address(addresses: &[String], world: &World) -> Option<IpAddr> {
    let (host, _) = addresses.first()?.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']);
    match host.parse() {
        Ok(ip) => Some(ip),
        Err(_) => world.net.resolve(host).await.ok()?.first().copied(),
    }
}

fn taken_name(name: &str) -> Problem {
    let text = format!(
        "the cluster already has a member named {name}; the token was not used; choose another name with --name NAME, \
         or, if that host is permanently down, run hsraft member token create --name {name} on a member and join with that \
         token and --replace {name}"
    );
    Problem::of(&codes::TAKEN, text).exiting(exit::USAGE)
}

/// Until the member has a vote, or will not get one by itself.
async fn wait_for_vote(mut starting: StartingService<'_>, within: Duration) -> Result<(), Problem> {
    let mut followed_since: Option<Instant> = None;
    let arrived = async |member: &LocalMember| {
        let LocalMemberStatus { name, votes, has_caught_up } = member.status().await?;
        if votes {
            return Some(format!("{name} is a voter; to list all members, run: hsraft member list"));
        }
        if !has_caught_up {
            followed_since = None;
            return None;
        }
        let since = *followed_since.get_or_insert_with(Instant::now);
        (since.elapsed() > VOTE_TIMEOUT).then(|| {
            format!(
                "{name} is a learner, because another voter would make the number of voters even or the token was for \
                 a learner; to list all members, run: hsraft member list"
            )
        })
    };
    let line = starting.until(within, arrived).await?.ok_or_else(|| {
        late(
            "the member has joined and is still receiving the state; run the same command again to keep waiting".into(),
        )
    })?;
    print_notice(&line);
    Ok(())
}
