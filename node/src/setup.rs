//! `init` and `join`: from a bare machine to a member that runs as a service.
//!
//! Both check everything first - file, ports, certificate, clock, name - and write afterwards. An interrupted command
//! is undone, or continues when it is run again.

mod file;
mod init;
mod join;
pub mod ports;
pub mod service;

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use crate::local_member::LocalMember;
use api::problem::{Problem, exit};
use cli::GlobalOptions;
use node::{
    config::{self, Config, ConfigError},
    machine::LocalHost,
    options::Options,
    preflight, with_causes,
};
use state_machine::codes;
use tokio::time::{Instant, sleep};
use world::World;

pub use init::init;
pub use join::{JoinOutcome, join};
use service::SystemdService;

/// Between two looks at a member that starts.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Where this machine's member has its file, and who runs it.
struct SetupTarget {
    file: PathBuf,
    /// Its text, when there is one already.
    text: Option<String>,
    /// None: no service, somebody runs the member by hand or in a container.
    service: Option<SystemdService>,
}

impl SetupTarget {
    /// A service reads one file and one folder; whoever names others runs the member without it.
    async fn choose(global: &GlobalOptions, data_dir: Option<&Path>, world: &World) -> Result<SetupTarget, Problem> {
        let file = global.config.clone().unwrap_or_else(|| PathBuf::from(service::CONFIG));
        let text = read(&file, world)?;
        let is_usual = file == Path::new(service::CONFIG) && data_dir.is_none_or(|dir| dir == Path::new(service::DATA));
        let service = if is_usual { SystemdService::find().await } else { None };
        Ok(SetupTarget { file, text, service })
    }

    fn parse(&self, text: &str, world: &World) -> Result<Config, Problem> {
        // What this shell sets, the service does not see.
        let env: BTreeMap<String, String> = match self.service {
            Some(_) => service::variables(&read(Path::new(service::ENVIRONMENT), world)?.unwrap_or_default()),
            None => crate::environment(),
        };
        let parsed = config::parse(text, &self.file, &env, &*world.disk);
        parsed.map_err(|error: ConfigError| Problem::of(error.code(), error.to_string()))
    }

    /// Puts the file where the service finds it, readable for its group.
    async fn write(&self, text: &str, world: &World) -> Result<(), Problem> {
        let unwritable = |error: io::Error| {
            Problem::of(&codes::FILE_UNWRITABLE, format!("cannot write {}: {error}", self.file.display()))
        };
        if let Some(folder) = self.file.parent().filter(|folder| !folder.as_os_str().is_empty()) {
            let is_new = world.disk.list(folder).is_ok_and(|names| names.is_empty());
            world.disk.create_dir_all(folder).map_err(unwritable)?;
            if let (Some(service), true) = (&self.service, is_new) {
                service.let_read(folder, "750").await.map_err(unwritable)?;
            }
        }
        world.disk.write(&self.file, text.as_bytes()).map_err(unwritable)?;
        match &self.service {
            Some(service) => service.let_read(&self.file, "640").await.map_err(unwritable),
            None => Ok(()),
        }
    }

    /// Only what was not there before.
    fn take_back(&self, world: &World) {
        if self.text.is_none() {
            let _ = world.disk.remove(&self.file);
        }
    }
}

/// Whether this machine's disk and processor can run a member.
pub async fn check_machine(options: &Options, world: &World) -> Result<(), Problem> {
    preflight::check(options, world).await.map_err(|error| problem(&error))
}

/// Whether the service could use its configuration, asked as its user; the exit code. None: there is no such user to ask as.
pub async fn configtest_as_service(global: &GlobalOptions, is_joining: bool) -> Option<i32> {
    let is_usual = global.config.as_deref().is_none_or(|file| file == Path::new(service::CONFIG));
    match is_usual && Path::new(service::CONFIG).is_file() {
        true => SystemdService::find().await?.test_configuration(is_joining).await,
        false => None,
    }
}

/// A file that is made for this machine leaves its name to it, when it has one that a member can have.
fn check_host_name(configured: Option<&str>, world: &World) -> Result<(), Problem> {
    match (configured, LocalHost::look(&*world.disk).label()) {
        (None, Err(why)) => {
            Err(Problem::of(&codes::CONFIG_WRONG, format!("{why}; specify the member's name: --name hs1")))
        }
        _ => Ok(()),
    }
}

fn read(file: &Path, world: &World) -> Result<Option<String>, Problem> {
    let unreadable =
        |why: String| Problem::of(&codes::CONFIG_UNREADABLE, format!("cannot read {}: {why}", file.display()));
    let bytes = world.disk.read(file).map_err(|error| unreadable(error.to_string()))?;
    bytes.map(|bytes| policy::saved_text::decode(&bytes).map_err(|error| unreadable(error.to_string()))).transpose()
}

/// Founds or joins as the options say, and leaves the folder to whoever runs the member.
async fn prepare(options: &Options, world: &World) -> Result<raft::MemberDirInfo, Problem> {
    let prepared = raft::prepare(&node::raft_options(options, None, world), world).await;
    prepared.map_err(|error| problem(&error))
}

fn problem(error: &raft::StartError) -> Problem {
    Problem::of(error.code(), with_causes(error)).exiting(error.exit_code())
}

fn print_notice(text: &str) {
    eprintln!("{text}");
}

/// A member that the service was told to start.
struct StartingService<'a> {
    service: &'a SystemdService,
    member: LocalMember,
    last_line: String,
}

impl<'a> StartingService<'a> {
    async fn begin(
        service: &'a SystemdService,
        options: &Options,
        world: &World,
    ) -> Result<StartingService<'a>, Problem> {
        let socket = options.unix_socket.clone().unwrap_or_else(|| options.data_dir.join("hsraft.sock"));
        let failed = |error: io::Error| {
            Problem::of(
                &codes::START_SERVICE,
                format!("cannot start the service: {error}; as root, run: systemctl start hsraft"),
            )
        };
        service.give(&options.data_dir).await.map_err(failed)?;
        if let Some(key) = &options.sealing_key {
            service.give_key(key, &*world.disk).await.map_err(failed)?;
        }
        service.start().await.map_err(failed)?;
        Ok(StartingService { service, member: LocalMember::at(&socket), last_line: String::new() })
    }

    /// Until it is as `is_there` wants it. An error says why the service does not come up; none after `within`.
    async fn until<T>(
        &mut self,
        within: Duration,
        mut is_there: impl AsyncFnMut(&LocalMember) -> Option<T>,
    ) -> Result<Option<T>, Problem> {
        let until = Instant::now() + within;
        let mut looked = Instant::now();
        loop {
            if let Some(found) = is_there(&self.member).await {
                return Ok(Some(found));
            }
            if looked.elapsed() > Duration::from_secs(1) {
                looked = Instant::now();
                let condition = self.service.condition().await;
                if condition.has_failed {
                    let (code, words) = self.service.last_words().await;
                    let text = format!(
                        "the hsraft service did not start: {words}; see journalctl -u hsraft for the full log; fix the \
                         problem, then run the same command again"
                    );
                    return Err(Problem::of(code.unwrap_or(&codes::START_SERVICE), text));
                }
                self.print_once(&condition.status_line);
            }
            if Instant::now() > until {
                return Ok(None);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Prints each line once.
    fn print_once(&mut self, line: &str) {
        if !line.is_empty() && self.last_line != line {
            print_notice(line);
            line.clone_into(&mut self.last_line);
        }
    }
}

/// The member of this machine does not do what was asked in time; the same command goes on.
fn late(text: String) -> Problem {
    Problem::of(&codes::START_CATCHING_UP, text).exiting(exit::STILL_STARTING)
}
