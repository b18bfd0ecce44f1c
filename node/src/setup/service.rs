//! The service `hsraft` of systemd: who it runs as, whether it runs, what it said last.

use std::{collections::BTreeMap, io, path::Path, process::Stdio};

use state_machine::codes::ErrorCode;
use tokio::process::Command;
use world::Disk;

/// What the unit names.
pub const CONFIG: &str = "/etc/hsraft/config.yaml";
pub use node::config::DATA_DIR as DATA;
pub const ENVIRONMENT: &str = "/etc/default/hsraft";
const UNIT: &str = "hsraft.service";

/// A service of this machine that root may start.
pub struct SystemdService {
    unit: &'static str,
    user: String,
    group: String,
}

/// How it is.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ServiceStatus {
    /// It ended by itself at least once since it was started.
    pub has_failed: bool,
    /// The last error it printed.
    pub status_line: String,
}

impl SystemdService {
    /// None: no systemd, no such unit, or we are not root.
    pub async fn find() -> Option<SystemdService> {
        SystemdService::named(UNIT).await
    }

    pub async fn named(unit: &'static str) -> Option<SystemdService> {
        if !nix::unistd::geteuid().is_root() || !Path::new("/run/systemd/system").exists() {
            return None;
        }
        let shown = run("systemctl", &["show", "--property=LoadState,User,Group", unit]).await.ok()?;
        Some(SystemdService { unit, ..SystemdService::read(&shown)? })
    }

    fn read(shown: &str) -> Option<SystemdService> {
        if value(shown, "LoadState") != "loaded" {
            return None;
        }
        let named = |name: &str, other: &str| if name.is_empty() { other.to_owned() } else { name.to_owned() };
        let user = named(value(shown, "User"), "root");
        Some(SystemdService { unit: UNIT, group: named(value(shown, "Group"), &user), user })
    }

    /// Now, and whenever the machine starts.
    pub async fn start(&self) -> io::Result<()> {
        // What failed five times in a row would not be tried again.
        let _ = run("systemctl", &["reset-failed", self.unit]).await;
        run("systemctl", &["enable", "--quiet", self.unit]).await?;
        run("systemctl", &["start", "--no-block", self.unit]).await.map(drop)
    }

    pub async fn start_and_wait(&self) -> io::Result<()> {
        run("systemctl", &["enable", "--quiet", self.unit]).await?;
        run("systemctl", &["start", self.unit]).await.map(drop)
    }

    pub async fn stop(&self) {
        let _ = run("systemctl", &["disable", "--quiet", "--now", self.unit]).await;
        let _ = run("systemctl", &["reset-failed", self.unit]).await;
    }

    pub async fn condition(&self) -> ServiceStatus {
        let shown =
            run("systemctl", &["show", "--property=ActiveState,ConditionResult,NRestarts,StatusText", self.unit]).await;
        condition(&shown.unwrap_or_default())
    }

    /// Why it ended, and the code if it gave one.
    pub async fn last_words(&self) -> (Option<&'static ErrorCode>, String) {
        let log = run("journalctl", &["--unit", self.unit, "--output=cat", "--lines=40", "--no-pager"]).await;
        last_error(&log.unwrap_or_default())
    }

    /// `configtest` as the service's user; its exit code.
    pub async fn test_configuration(&self, is_joining: bool) -> Option<i32> {
        if self.user == "root" {
            return None;
        }
        let program = std::env::current_exe().ok()?;
        // A new version that was extracted below /root is out of the user's reach, and `runuser` would exit with 1.
        run("runuser", &["-u", &self.user, "--", "test", "-x", program.to_str()?]).await.ok()?;
        let mut command = Command::new("runuser");
        command.args(["-u", &self.user, "--"]).arg(program).args(["configtest", "--config", CONFIG]);
        // That user may not read the environment file.
        command.args(is_joining.then_some("--joining")).envs(variables_not_in_shell());
        let ended = command.stdin(Stdio::null()).status().await.ok()?;
        // 126 and 127: the user may not run it, or there is none.
        ended.code().filter(|code| !matches!(code, 126 | 127))
    }

    /// The folder and all in it become the service's own.
    pub async fn give(&self, folder: &Path) -> io::Result<()> {
        let owner = format!("{}:{}", self.user, self.group);
        run("chown", &["-R", &owner, &folder.to_string_lossy()]).await.map(drop)
    }

    /// The same for a key outside the data folder. When nothing else lies beside it, with its folder: a rotation puts the
    /// next key there. What systemd passes to a service is systemd's.
    pub async fn give_key(&self, key: &Path, disk: &dyn Disk) -> io::Result<()> {
        let Some(folder) = key.parent().filter(|_| !key.starts_with("/run/credentials")) else { return Ok(()) };
        match disk.list(folder)?.as_slice() {
            [] => Ok(()),
            [_] => self.give(folder).await,
            _ => self.give(key).await,
        }
    }

    /// Root keeps it, the service's group may read it.
    pub async fn let_read(&self, path: &Path, mode: &str) -> io::Result<()> {
        let path = path.to_string_lossy();
        run("chown", &[&format!("root:{}", self.group), &path]).await?;
        run("chmod", &[mode, &path]).await.map(drop)
    }
}

/// Those of the service that this process lacks. None if the file is missing, or if only root may read it.
pub fn variables_not_in_shell() -> impl Iterator<Item = (String, String)> {
    let bytes = world::real::world().disk.read(Path::new(ENVIRONMENT)).ok().flatten().unwrap_or_default();
    let can_be_set = |name: &str, value: &str| !name.is_empty() && !name.contains('\0') && !value.contains('\0');
    let all = variables(&String::from_utf8_lossy(&bytes)).into_iter();
    all.filter(move |(name, value)| can_be_set(name, value) && std::env::var_os(name).is_none())
}

/// Those of an `EnvironmentFile` that stand on one line each.
pub fn variables(text: &str) -> BTreeMap<String, String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';']));
    let variable = |(name, value): (&str, &str)| {
        let value = value.trim();
        let unquoted = ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote));
        (name.trim().to_owned(), unquoted.unwrap_or(value).to_owned())
    };
    lines.filter_map(|line| line.split_once('=')).map(variable).collect()
}

/// `Name=value` of `systemctl show`.
fn value<'a>(shown: &'a str, name: &str) -> &'a str {
    let mut lines = shown.lines();
    lines.find_map(|line| line.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default()
}

fn condition(shown: &str) -> ServiceStatus {
    let has_restarted = !matches!(value(shown, "NRestarts"), "" | "0");
    let is_off = value(shown, "ActiveState") == "inactive" && value(shown, "ConditionResult") == "no";
    ServiceStatus {
        has_failed: value(shown, "ActiveState") == "failed" || has_restarted || is_off,
        status_line: value(shown, "StatusText").to_owned(),
    }
}

/// A member that ends says why in a line that begins with its name.
fn last_error(log: &str) -> (Option<&'static ErrorCode>, String) {
    let last = log.lines().rev().find_map(|line| line.strip_prefix("hsraft: "));
    let last = last.or_else(|| log.lines().rev().find(|line| !line.trim().is_empty()));
    let last = last.unwrap_or("it printed no error; journalctl -u hsraft shows its log");
    let code = last.rsplit_once('[').and_then(|(_, end)| ErrorCode::find(end.trim_end().strip_suffix(']')?));
    (code, last.to_owned())
}

async fn run(program: &str, words: &[&str]) -> io::Result<String> {
    let output = Command::new(program).args(words).stdin(Stdio::null()).output().await?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let message = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("{program} {}: {}", words.join(" "), message.trim())))
}

#[cfg(test)]
mod tests {
    use state_machine::codes;

    use super::*;

    #[test]
    fn systemd_is_understood() {
        let service = SystemdService::read("User=hsraft\nGroup=\nLoadState=loaded\n").unwrap();
        assert_eq!((service.user.as_str(), service.group.as_str()), ("hsraft", "hsraft"));
        assert!(SystemdService::read("User=\nGroup=\nLoadState=not-found\n").is_none());

        let starts = condition("ActiveState=activating\nNRestarts=0\nStatusText=reading the data directory\n");
        assert_eq!(starts, ServiceStatus { has_failed: false, status_line: "reading the data directory".into() });
        assert!(condition("ActiveState=activating\nNRestarts=1\n").has_failed);
        assert!(condition("ActiveState=failed\nNRestarts=0\n").has_failed);
        // The unit looks for a member elsewhere than the configuration keeps it.
        assert!(condition("ActiveState=inactive\nConditionResult=no\nNRestarts=0\n").has_failed);
    }

    #[test]
    fn the_environment_file_is_read_as_systemd_reads_it() {
        let found = variables("# KEY=no\r\nID = first\r\n\nID=\"a b\"\nSECRET='x=/+'\n; OTHER=no\nnothing\n");
        assert_eq!(found, [("ID", "a b"), ("SECRET", "x=/+")].map(|(name, it)| (name.into(), it.into())).into());
    }

    #[test]
    fn the_reason_is_found_in_the_journal() {
        let log = "drained\nhsraft: cannot listen on [::]:443 [HSR-3016]\nhsraft.service: Main process exited\n\n";
        assert_eq!(last_error(log), (Some(&codes::START_PLACE), "cannot listen on [::]:443 [HSR-3016]".to_owned()));
        assert_eq!(last_error("a\nb [::]\n\n"), (None, "b [::]".to_owned()));
        assert!(last_error("").1.contains("journalctl"));
    }
}
