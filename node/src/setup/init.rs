//! `init`: the first member of a new cluster.

use std::{
    net::{IpAddr, SocketAddr},
    path::Path,
    time::Duration,
};

use crate::local_member::{LocalMember, LocalMemberStatus, pem};
use api::{
    certificates::MANUAL_CERTIFICATE,
    problem::{Problem, exit},
};
use cli::{GlobalOptions, InitArgs};
use node::{config::Config, machine::LocalHost, options::AddressSource, preflight, public_address};
use raft::{MemberDirInfo, certificate_chain::CertificateChain};
use state_machine::{Timestamp, codes};
use url::Url;
use world::World;

use super::{
    SetupTarget, StartingService, check_host_name, check_machine, file, late, ports, prepare, print_notice, problem,
    service::SystemdService,
};

/// A new member serves within a second; a slow disk takes longer.
const SERVES_WITHIN: Duration = Duration::from_secs(60);
/// Three members can lose one, and the two others come in with one line.
const OTHERS: u32 = 2;
const JOIN_LINE_TTL: Duration = Duration::from_secs(3600);

/// A certificate and its key, as their files have them.
struct PemPair {
    chain: String,
    key: String,
}

/// Founds a cluster on this machine, or goes on with the one that was restored here, and prints the line that brings the
/// others in.
pub async fn init(args: &InitArgs, global: &GlobalOptions, world: &World) -> Result<(), Problem> {
    let place = SetupTarget::choose(global, args.data_dir.as_deref(), world).await?;
    let (mut text, mut config) = choose_config(args, &place, &ports::taken_optional(world).await, world)?;
    if place.text.is_none()
        && let Some(restored) = restored_settings(&config, world).await?
    {
        let stated = (&config.options.settings.server_url, args.base_domain.as_ref().unwrap_or(&restored.base_domain));
        if stated != (&restored.server_url, &restored.base_domain) {
            cli::Output::default().warn(&[format!(
                "the restored cluster keeps its server URL {} and its base domain {}; to change them, run: hsraft \
                 settings set",
                restored.server_url, restored.base_domain
            )]);
        }
        let with_restored = node::config::stored::with_restored(&text, &config.options.settings, &restored);
        // The API accepts some values that a file may not have. The cluster keeps its settings with either file.
        if let Ok(read) = place.parse(&with_restored, world) {
            (text, config) = (with_restored, read);
        }
    }
    config.options = public_address::learn_from_dns(config.options, world).await;
    let given = check(args, &config, world).await?;
    let folder = config.options.data_dir.clone();
    if !raft::has_identity(&*world.disk, &folder) {
        warn_if_url_answers(&config.options.settings.server_url).await;
    }
    // What lay there before is nobody's to take back.
    let was_untouched = raft::data_dir::is_untouched(&*world.disk, &folder).unwrap_or(false);
    let founded = create_cluster(&place, &text, &config, given.as_ref(), world).await;
    if founded.is_err() {
        if let Some(service) = &place.service {
            service.stop().await;
        }
        if was_untouched && let Err(error) = raft::data_dir::discard_new_member(&*world.disk, &folder) {
            print_notice(&format!("hint: {} could not be emptied: {error}", folder.display()));
        }
        place.take_back(world);
    }
    founded
}

/// Clients that reach a second cluster under the same name stay offline.
async fn warn_if_url_answers(url: &str) {
    if crate::url_probe::noise_key_at(url).await.is_some() {
        cli::Output::default().warn(&[format!(
            "a control server already answers at {url}, and its clients cannot use the new cluster; keep this host out \
             of that name's DNS records while they need it; to add this host to that cluster instead, stop the \
             member, run hsraft member data set-aside, then hsraft join"
        )]);
    }
}

fn print_recovery_key(key: Option<&str>) {
    let Some(key) = key else { return };
    print_notice(&format!(
        "Recovery key, shown only once: {key}\nBackups cannot be restored without it. Store it apart from the members, \
         then run: hsraft key recovery confirm hsrk1-…"
    ));
}

async fn create_cluster(
    place: &SetupTarget,
    text: &str,
    config: &Config,
    given: Option<&PemPair>,
    world: &World,
) -> Result<(), Problem> {
    check_machine(&config.options, world).await?;
    place.write(text, world).await?;
    let founded = prepare(&config.options, world).await?;
    let key = raft::prepare_recovery_key(&node::raft_options(&config.options, None, world), world);
    // Now, because an init that is interrupted after the first start cannot show it again.
    print_recovery_key(key.map_err(|error| problem(&error))?.as_deref().map(String::as_str));
    print_url_hints(&config.options);
    match &place.service {
        Some(service) => {
            let (name, line) = begin(service, config, given, world).await?;
            let url = &config.options.settings.server_url;
            print_notice(&format!("{name} is serving {url} as the first member of cluster {}", founded.cluster_id));
            print_notice(&format!(
                "Console: {}/console/; to sign in, create an API key: hsraft apikeys create",
                url.trim_end_matches('/')
            ));
            print_certificate_hint(config, given.is_some());
            print_address_hint(config);
            print_notice("Within an hour, run this command as root on the two other hosts:");
            println!("{line}");
        }
        None => print_next_steps(place, config, given.is_some(), &founded),
    }
    Ok(())
}

/// The text of the file, and what it says. A file that is there already is taken as it is.
fn choose_config(
    args: &InitArgs,
    place: &SetupTarget,
    taken: &[u16],
    world: &World,
) -> Result<(String, Config), Problem> {
    let wanted = args.url.as_deref().map(|url| file::text(args, url, place.service.is_some(), taken));
    let wanted = wanted.transpose().map_err(|why| Problem::of(&codes::CONFIG_WRONG, why))?;
    let shown = place.file.display();
    let text = match (&place.text, &wanted) {
        (Some(text), _) => text.clone(),
        (None, Some(wanted)) => {
            check_host_name(args.name.as_deref(), world)?;
            wanted.clone()
        }
        (None, None) => {
            let text = format!(
                "{shown} does not exist yet; specify the URL that clients will use to log in: hsraft init \
                 https://hs.example.com"
            );
            return Err(Problem::of(&codes::CONFIG_MISSING, text));
        }
    };
    let config = place.parse(&text, world)?;
    let resident = raft::member_dir_info(&*world.disk, &config.options.data_dir).map_err(|error| problem(&error))?;
    // One that nobody has started yet was interrupted, and goes on.
    let is_begun = raft::is_founding_pending(&*world.disk, &config.options.data_dir);
    // After a restore on a new machine there is a member, and no file that the service could read.
    let lacks_its_file = place.service.is_some() && place.text.is_none();
    if resident.is_none() {
        raft::data_dir::require_no_member(&*world.disk, &config.options.data_dir).map_err(|error| problem(&error))?;
    }
    if let Some(resident) = resident.filter(|_| !is_begun && !lacks_its_file) {
        return Err(already(&resident, &config.options.data_dir, place.service.is_some()));
    }
    if wanted.is_some_and(|wanted| wanted != text) {
        let text = format!(
            "{shown} already exists with different settings; to create the cluster from that file, run hsraft init \
             without a URL; to start over, remove the file first"
        );
        return Err(Problem::of(&codes::CONFIG_WRONG, text));
    }
    Ok((text, config))
}

async fn restored_settings(config: &Config, world: &World) -> Result<Option<state_machine::Settings>, Problem> {
    let folder = &config.options.data_dir;
    if !raft::has_identity(&*world.disk, folder) || raft::is_founding_pending(&*world.disk, folder) {
        return Ok(None);
    }
    let member = raft::backup::inspect_folder(folder, None, world).await;
    // Opening the database creates files.
    crate::data::give_to_owner(folder, world)?;
    Ok(member.ok().map(|member| (**member.state.settings()).clone()))
}

fn already(resident: &MemberDirInfo, folder: &Path, is_service: bool) -> Problem {
    let run = if is_service { "systemctl enable --now hsraft" } else { "hsraft serve" };
    let text = format!(
        "this host already has a member: {} of cluster {}, in {}; to start it: {run}; to add other hosts: hsraft member token \
         create; to remove it: hsraft member leave --wipe, or, if its cluster no longer exists: hsraft member data set-aside",
        resident.name,
        resident.cluster_id,
        folder.display()
    );
    Problem::of(&codes::START_ALREADY, text)
}

/// All that can be known to go wrong before anything is written.
async fn check(args: &InitArgs, config: &Config, world: &World) -> Result<Option<PemPair>, Problem> {
    if let Some(why) = &config.not_for_founding {
        return Err(Problem::of(why.code, why.to_string()).exiting(exit::USAGE));
    }
    if config.options.address_source == AddressSource::Guessed {
        let why = LocalHost::look(&*world.disk).certain_address(None).err();
        if let Some(why) = why {
            let text = format!("{why}; specify the one that other members should connect to: --advertise ADDRESS");
            return Err(Problem::of(&codes::START_ADDRESS, text));
        }
    }
    let given = given(args, config, world)?;
    let wrong = preflight::files(&config.options, world);
    if let Some(why) = wrong.first() {
        return Err(Problem::of(&codes::START_CERTIFICATE, why.clone()));
    }
    ports::check(&config.options, world).await?;
    Ok(given)
}

/// The certificate, when it is good for the name that clients look for.
fn given(args: &InitArgs, config: &Config, world: &World) -> Result<Option<PemPair>, Problem> {
    let (Some(cert), Some(key)) = (&args.cert, &args.key) else { return Ok(None) };
    let wrong = |why: String| {
        let text = format!(
            "{} and {}: {why}; nothing was changed; specify the correct files and try again",
            cert.display(),
            key.display()
        );
        Problem::of(&codes::START_CERTIFICATE, text)
    };
    if config.options.client_acme.as_ref().is_none_or(|acme| acme.request.directory != MANUAL_CERTIFICATE) {
        return Err(wrong("the configuration does not use it, because cluster.certificate_name is not set".into()));
    }
    let given = PemPair { chain: pem(cert)?, key: pem(key)? };
    let chain = CertificateChain::from_pem(given.chain.as_bytes(), given.key.as_bytes())
        .map_err(|error| wrong(error.to_string()))?;
    let url = Url::parse(&config.options.settings.server_url).ok();
    let name = url.as_ref().and_then(Url::host_str).unwrap_or_default().trim_matches(['[', ']']).to_lowercase();
    chain.facts().refuse(&name, Timestamp(world.clock.now_ms())).map_err(wrong)?;
    Ok(Some(given))
}

/// Lets the service go on; the name of the member, and the line that the next machine needs.
async fn begin(
    service: &SystemdService,
    config: &Config,
    given: Option<&PemPair>,
    world: &World,
) -> Result<(String, String), Problem> {
    let mut starting = StartingService::begin(service, &config.options, world).await?;
    let leads = async |member: &LocalMember| member.status().await.filter(|status| status.votes);
    let Some(LocalMemberStatus { name, .. }) = starting.until(SERVES_WITHIN, leads).await? else {
        let secs = SERVES_WITHIN.as_secs();
        return Err(late(format!("the member did not respond within {secs} s; see journalctl -u hsraft")));
    };
    if let Some(given) = given {
        starting.member.give_certificate(&given.chain, &given.key).await?;
    }
    Ok((name, starting.member.join_line(OTHERS, JOIN_LINE_TTL).await?))
}

fn print_url_hints(options: &node::Options) {
    let (url, page) = (&options.settings.server_url, "see docs/get-started/without-a-domain.md");
    let host = Url::parse(url).ok().and_then(|url| url.host_str()?.trim_matches(['[', ']']).parse::<IpAddr>().ok());
    if host.is_some_and(|ip| ip.is_loopback()) {
        return;
    }
    if let Some(ip) = host {
        print_notice(&format!("Even with more members, logins and restarted clients depend on {ip}; {page}"));
    }
    if let Some(finding) = node::control::redial::finding(options) {
        print_notice(&format!("warning: {}", finding.text(cli::Language::from_environment().into())));
    }
    if options.self_signed && options.relay.as_ref().is_some_and(|relay| relay.stun_listen.is_none()) {
        print_notice("warning: without STUN, more traffic is relayed; set derp.server.stun_listen_addr to a free port");
    }
}

fn print_address_hint(config: &Config) {
    let address = &config.options.peer_advertise;
    let is_private = address.parse::<SocketAddr>().is_ok_and(|address| public_address::is_private(address.ip()));
    if is_private && config.options.address_source == AddressSource::Guessed {
        print_notice(&format!(
            "Other members will connect to the private address {address}; for members in other networks, set \
             cluster.peer_advertise_addr to the public address and restart hsraft"
        ));
    }
}

fn print_certificate_hint(config: &Config, is_given: bool) {
    match &config.options.client_acme {
        Some(acme) if acme.request.directory != MANUAL_CERTIFICATE => print_notice(&format!(
            "A certificate is being ordered for {}. It is issued once {}; see: \
             hsraft cluster cert status",
            acme.request.name,
            match acme.request.challenge {
                state_machine::AcmeChallengeKind::Dns01 => "the CA has seen its DNS record",
                _ if acme.request.name.parse::<IpAddr>().is_ok() => "the CA has reached that address",
                _ => "that name resolves only to running members",
            }
        )),
        Some(_) if !is_given => print_notice(
            "Clients can connect once you upload the certificate: hsraft cluster cert set --cert FILE --key FILE",
        ),
        _ => {}
    }
}

/// Nobody runs the member yet.
fn print_next_steps(place: &SetupTarget, config: &Config, has_certificate: bool, founded: &MemberDirInfo) {
    print_notice(&format!(
        "Wrote {} and created cluster {}. Start its first member, {}:",
        place.file.display(),
        founded.cluster_id,
        founded.name
    ));
    println!("hsraft serve --config {}", place.file.display());
    let socket = config.options.unix_socket.as_ref().map(|socket| socket.display().to_string()).unwrap_or_default();
    if has_certificate {
        print_notice(&format!(
            "then upload the certificate: hsraft cluster cert set --cert FILE --key FILE --socket {socket}"
        ));
    }
    let url = config.options.settings.server_url.trim_end_matches('/');
    print_notice(&format!(
        "then open {url}/console/; to sign in, create an API key: hsraft apikeys create --socket {socket}"
    ));
    print_notice(&format!(
        "and print the join command for the next host: hsraft member token create --socket {socket}"
    ));
}
