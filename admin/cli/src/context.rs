//! What a subcommand needs: a client for a member, and the output.

use std::{
    env,
    path::{Path, PathBuf},
    time::Duration,
};

use api::{
    client::{Client, RemoteMember, Target, Trust},
    files,
    problem::Problem,
};
use state_machine::{Timestamp, codes};
use url::Url;
use yaml_serde::Value;

use super::{
    GlobalOptions, duration,
    output::{JsonDialect, Output},
};

/// Default sockets: of hsraft first, then of Headscale.
const SOCKETS: [&str; 3] =
    ["/run/hsraft/hsraft.sock", "/var/lib/hsraft/hsraft.sock", "/var/run/headscale/headscale.sock"];

/// Longer than the 10 s that a proposal waits for a leader, so that its reply still arrives.
const TIMEOUT: Duration = Duration::from_secs(15);

/// What a subcommand needs.
pub struct CommandContext {
    pub client: Client,
    pub output: Output,
    /// Questions are answered with yes.
    pub force: bool,
    /// When the command was started.
    pub now: Timestamp,
}

impl CommandContext {
    /// Finds the member: flags first, then the environment, then the configuration file.
    pub fn open(global: &GlobalOptions, output: Output) -> Result<CommandContext, Problem> {
        let (file, folder) = config(global.config.as_deref())?;
        let timeout = match global.timeout {
            Some(timeout) => Some(timeout),
            None => setting("TIMEOUT", &file, "timeout")
                .map(|text| duration::parse(&text))
                .transpose()
                .map_err(|why| Problem::of(&codes::SPAN_WRONG, why))?,
        };
        let address = match (&global.address, &global.socket) {
            (Some(address), _) => Some(address.clone()),
            (None, Some(_)) => None,
            (None, None) => setting("ADDRESS", &file, "address"),
        };
        let target = match address {
            Some(address) => Target::Remote(remote(&address, global, &file)?),
            None => Target::Socket(wait_as_headscale(|| socket(global, &file, &folder))),
        };
        let client = match timeout {
            Some(timeout) => Client::new(target, timeout),
            None => Client::new(target, TIMEOUT).allowing_for_size(),
        };
        Ok(CommandContext { client, output, force: global.force, now: files::now() })
    }

    /// Prints the notice if the work takes a while.
    pub async fn with_progress<T>(&self, notice: &str, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        if let Ok(result) = tokio::time::timeout(std::time::Duration::from_secs(2), &mut work).await {
            return result;
        }
        self.output.hint(notice);
        work.await
    }

    /// Whether a person, or `--force`, says yes.
    pub fn is_confirmed(&self, question: &str) -> bool {
        self.force || self.output.ask(question)
    }

    /// The same for commands whose success a script relies on: without an answer they fail instead of reporting
    /// success.
    pub fn require_confirmation(&self, question: &str) -> Result<bool, Problem> {
        if self.force {
            return Ok(true);
        }
        self.output.answer(question).ok_or_else(|| {
            Problem::of(
                &codes::FLAG_MISSING,
                "nothing was changed because the prompt was not answered; pass --force to skip the prompt",
            )
        })
    }
}

/// The JSON format for programs: existing scripts expect that of Headscale 0.29.
pub fn shape() -> JsonDialect {
    match env::var("HSRAFT_CLI_SHAPE").as_deref() {
        Ok("0.30" | "rest") => JsonDialect::Rest,
        _ => JsonDialect::Structs,
    }
}

/// Headscale's CLI waits 5 s for its server, and scripts that have just started the service rely on that.
#[expect(clippy::disallowed_methods, reason = "nothing else runs yet")]
fn wait_as_headscale(socket: impl Fn() -> PathBuf) -> PathBuf {
    if super::called_as_headscale(env::args_os().next().as_ref()) {
        (0..50).take_while(|_| !socket().exists()).for_each(|_| std::thread::sleep(Duration::from_millis(100)));
    }
    socket()
}

/// Flag, variable, the file's `unix_socket`, the member's data folder, the usual places.
fn socket(global: &GlobalOptions, file: &Value, folder: &Path) -> PathBuf {
    let variable = |name: &str| env::var_os(name).filter(|text| !text.is_empty()).map(PathBuf::from);
    let usual = || SOCKETS.iter().map(PathBuf::from).find(|socket| socket.exists());
    global
        .socket
        .clone()
        .or_else(|| variable("HSRAFT_SOCKET"))
        .or_else(|| variable("HSRAFT_UNIX_SOCKET"))
        .or_else(|| variable("HEADSCALE_UNIX_SOCKET"))
        .or_else(|| Some(folder.join(file.get("unix_socket")?.as_str()?)))
        .or_else(|| {
            let data = variable("HSRAFT_CLUSTER_DATA_DIR").or_else(|| variable("HEADSCALE_CLUSTER_DATA_DIR"))?;
            Some(folder.join(data).join("hsraft.sock")).filter(|socket| socket.exists())
        })
        .or_else(|| Some(folder.join(file.get("cluster")?.get("data_dir")?.as_str()?).join("hsraft.sock")))
        .or_else(usual)
        .unwrap_or_else(|| PathBuf::from(SOCKETS[0]))
}

fn remote(address: &str, global: &GlobalOptions, file: &Value) -> Result<RemoteMember, Problem> {
    let Some(api_key) = setting("API_KEY", file, "api_key") else {
        return Err(Problem::of(
            &codes::API_KEY_MISSING,
            "HEADSCALE_CLI_API_KEY environment variable needs to be set (or HSRAFT_CLI_API_KEY); create a key on a \
             member with: hsraft apikeys create",
        ));
    };
    let configured = setting("INSECURE", file, "insecure");
    let trust = match &global.ca_file {
        _ if global.insecure || matches!(configured.as_deref(), Some("true" | "1")) => Trust::AnyCertificate,
        Some(file) => Trust::File(file.clone()),
        None => Trust::System,
    };
    Ok(RemoteMember { url: parse_address(address)?, api_key, trust })
}

/// Reads `https://host`, `http://host:port`, or the bare `host:port` of Headscale up to 0.29.
fn parse_address(address: &str) -> Result<Url, Problem> {
    let text = if address.contains("://") { address.to_owned() } else { format!("https://{address}") };
    let url = Url::parse(&text).ok().filter(|url| matches!(url.scheme(), "http" | "https") && url.has_host());
    url.ok_or_else(|| {
        Problem::of(
            &codes::ADDRESS_WRONG,
            format!("{address:?} is not a valid address; use a URL such as https://hs.example.com"),
        )
    })
}

/// A setting of the command line: our variable, Headscale's, or `cli.<key>` of the file.
fn setting(variable: &str, file: &Value, key: &str) -> Option<String> {
    let configured = |prefix: &str| env::var(format!("{prefix}_CLI_{variable}")).ok().filter(|text| !text.is_empty());
    configured("HSRAFT").or_else(|| configured("HEADSCALE")).or_else(|| match file.get("cli")?.get(key)? {
        Value::String(text) => Some(text.clone()).filter(|text| !text.is_empty()),
        Value::Bool(flag) => Some(flag.to_string()),
        _ => None,
    })
}

/// The configuration file and its folder, or nothing when none is found. One that was named must be there.
pub fn config(named: Option<&Path>) -> Result<(Value, PathBuf), Problem> {
    let variable = || env::var_os("HSRAFT_CONFIG").or_else(|| env::var_os("HEADSCALE_CONFIG")).map(PathBuf::from);
    let named = named.map(Path::to_path_buf).or_else(variable);
    let places = match &named {
        Some(file) => vec![file.clone()],
        None => usual_places(),
    };
    for file in places {
        let read = files::read(&file);
        // A file without read permission is ignored: ordinary users may use the command line, too.
        if named.is_none() && read.as_ref().is_err_and(|error| error.kind() == std::io::ErrorKind::PermissionDenied) {
            continue;
        }
        let text = read.map_err(|error| {
            Problem::of(&codes::FILE_UNREADABLE, format!("cannot read {}: {error}", file.display()))
        })?;
        if let Some(text) = text {
            let value = api::yaml::parse_file(&text).map_err(|error| {
                Problem::of(&codes::CONFIG_NOT_YAML, format!("{} is not valid YAML: {error}", file.display()))
            })?;
            return Ok((value, file.parent().unwrap_or(Path::new("")).to_path_buf()));
        }
    }
    match named {
        Some(file) => {
            Err(Problem::of(&codes::FILE_MISSING, format!("the configuration file {} does not exist", file.display())))
        }
        None => Ok((Value::Null, PathBuf::new())),
    }
}

fn usual_places() -> Vec<PathBuf> {
    let home = env::var_os("HOME").map(|home| PathBuf::from(home).join(".headscale"));
    let folders = [Some("/etc/hsraft".into()), Some("/etc/headscale".into()), home, Some(PathBuf::from("."))];
    let names = ["config.yaml", "config.yml", "config.json"];
    folders.into_iter().flatten().flat_map(|folder| names.map(|name| folder.join(name))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses() {
        for (text, url) in [
            ("hs.example.com:50443", "https://hs.example.com:50443/"),
            ("https://hs.example.com", "https://hs.example.com/"),
            ("http://127.0.0.1:8080", "http://127.0.0.1:8080/"),
        ] {
            assert_eq!(parse_address(text).unwrap().as_str(), url);
        }
        for text in ["", "ftp://x", "https://"] {
            assert!(parse_address(text).is_err(), "{text}");
        }
    }
}
