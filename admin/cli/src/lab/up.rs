//! `lab up`: from nothing, or from wherever it stopped, to a healthy cluster with a key to come in.

use std::{
    process::{Child, ExitStatus},
    time::Duration,
};

use api::{
    client::Client,
    cluster::{ClusterStatus, ClusterVerdict, MemberInfo, MemberList, NewJoinToken},
    files,
    key_format::{self, API, AUTH},
    problem::{Problem, exit},
    types::{ApiKey, ApiKeys, OneApiKey, OnePreAuthKey, OneUser, PreAuthKeys, Users},
};
use serde_json::json;
use tokio::time::Instant;

use state_machine::codes;

use super::{
    client,
    layout::{Layout, MemberLayout},
    memory::LabState,
    process::{self, StartMode},
};
use crate::Output;

/// The user who owns the devices of a lab cluster.
const USER: &str = "lab";
/// Lifetime of the lab cluster's pre-auth key: a year.
const KEY_LIFE: Duration = Duration::from_secs(365 * 24 * 3600);
/// How often progress is looked for.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// After this time without output, a line is printed.
const STILL_WAITING: Duration = Duration::from_secs(5);

/// The start of a lab cluster.
pub struct LabStartup<'a> {
    pub layout: Layout,
    pub memory: LabState,
    pub output: &'a Output,
    /// The deadline.
    pub deadline: Instant,
    /// Those started now, to notice when one ends at once.
    children: Vec<(MemberLayout, Child)>,
}

impl<'a> LabStartup<'a> {
    /// Begins.
    pub fn new(layout: Layout, memory: LabState, output: &'a Output, within: Duration) -> LabStartup<'a> {
        LabStartup { layout, memory, output, deadline: Instant::now() + within, children: Vec::new() }
    }

    /// Everything.
    pub async fn run(&mut self) -> Result<(), Problem> {
        self.prepare()?;
        self.start_known_members()?;
        self.start_balancer()?;
        let api = self.wait_for_quorum().await?;
        for index in 0..self.memory.members.len() {
            if !self.memory.members[index].joined {
                self.join(index, &api).await?;
            }
        }
        self.wait_for_voters(&api).await?;
        let mut time_limit = ProgressTimer::new("waiting for the load balancer");
        while !super::balancer::accepts(&self.layout).await {
            self.pause(&mut time_limit).await?;
        }
        self.ensure_pre_auth_key(&api).await?;
        self.ensure_api_key(&api).await
    }

    /// Creates folders and configuration files. Existing files are kept: the user may have edited them.
    fn prepare(&self) -> Result<(), Problem> {
        for index in 0..self.memory.members.len() {
            let place = self.layout.place(index);
            let failed = |error| {
                Problem::of(&codes::FILE_UNWRITABLE, format!("cannot prepare {}: {error}", place.folder.display()))
            };
            files::create_dir_all(&place.folder).map_err(failed)?;
            if files::read(&place.config).map_err(failed)?.is_none() {
                files::write(&place.config, &self.layout.config(&place)).map_err(failed)?;
            }
        }
        self.memory.save(&self.layout.dir)
    }

    /// Starts existing members; if there is none, the first one creates the cluster.
    fn start_known_members(&mut self) -> Result<(), Problem> {
        let is_new = !self.memory.members.iter().any(|known| known.joined);
        self.memory.members[0].joined |= is_new;
        for index in 0..self.memory.members.len() {
            let place = self.layout.place(index);
            if !self.memory.members[index].joined {
                continue;
            }
            if process::running(&place).is_some() {
                self.output.notice(&format!("{} is running", place.name));
                continue;
            }
            let others = self.memory.members.iter().filter(|known| known.joined).count() > 1;
            if others && !has_member(&place.data) {
                // Started with an empty folder it would found a cluster of its own.
                self.output.notice(&format!("{} lost its data directory and joins as a new member", place.name));
                self.memory.members[index].joined = false;
                continue;
            }
            self.start(index, StartMode::Serve)?;
        }
        self.memory.save(&self.layout.dir)
    }

    fn start(&mut self, index: usize, begin: StartMode) -> Result<(), Problem> {
        let place = self.layout.place(index);
        self.output.notice(&format!("starting {} at {}", place.name, place.url));
        let child = process::start(&place, begin)?;
        self.children.push((place, child));
        Ok(())
    }

    fn start_balancer(&mut self) -> Result<(), Problem> {
        let place = self.layout.balancer();
        if process::running(&place).is_none() {
            files::create_dir_all(&place.folder).map_err(|error| {
                Problem::of(&codes::FILE_UNWRITABLE, format!("cannot prepare {}: {error}", place.folder.display()))
            })?;
            let child = process::start(&place, StartMode::Balance)?;
            self.children.push((place, child));
        }
        Ok(())
    }

    /// The first member that answers with a quorum behind it.
    async fn wait_for_quorum(&mut self) -> Result<Client, Problem> {
        let mut time_limit = ProgressTimer::new("waiting for a leader");
        loop {
            for index in 0..self.memory.members.len() {
                let place = self.layout.place(index);
                if !self.memory.members[index].joined || process::running(&place).is_none() {
                    continue;
                }
                if answers(&place).await {
                    return Ok(client(&place));
                }
            }
            self.pause(&mut time_limit).await?;
        }
    }

    /// One member comes in with a fresh token and catches up.
    async fn join(&mut self, index: usize, api: &Client) -> Result<(), Problem> {
        let place = self.layout.place(index);
        if process::running(&place).is_none() {
            self.remove_predecessor(&place, api).await?;
            let request = json!({ "name": place.name, "ttlSecs": 900 });
            let reply: NewJoinToken = api.post("/api/v1/cluster/tokens", request).await?;
            let address = reply.addresses.first().cloned().unwrap_or_default();
            self.start(index, StartMode::Join { address, token: reply.token })?;
        }
        let mut time_limit = ProgressTimer::new(format!("waiting for {} to catch up", place.name));
        loop {
            let seated = self.seated(api).await.iter().any(|(name, _)| *name == place.name);
            if seated && answers(&place).await {
                break;
            }
            self.pause(&mut time_limit).await?;
        }
        self.memory.members[index].joined = true;
        self.memory.save(&self.layout.dir)
    }

    /// Names of the active members, and whether they vote; `None` while the API does not reply.
    async fn seated(&self, api: &Client) -> Vec<(String, bool)> {
        let members = api.get::<MemberList>("/api/v1/cluster/members").await.unwrap_or_default().members;
        let role = |member: &MemberInfo| match member.role.as_str() {
            "voter" => Some(true),
            "learner" => Some(false),
            _ => None,
        };
        members.iter().filter_map(|member| Some((member.name.clone(), role(member)?))).collect()
    }

    /// A member whose data is gone would keep its name forever.
    async fn remove_predecessor(&self, place: &MemberLayout, api: &Client) -> Result<(), Problem> {
        let members: MemberList = api.get("/api/v1/cluster/members").await?;
        if !members.members.iter().any(|member| member.name == place.name) || has_member(&place.data) {
            return Ok(());
        }
        self.output.notice(&format!("removing the old {}", place.name));
        api.delete::<serde_json::Value>(&format!("/api/v1/cluster/members/{}", place.name)).await?;
        Ok(())
    }

    /// Every member answers for itself.
    async fn wait_for_voters(&mut self, api: &Client) -> Result<(), Problem> {
        let mut time_limit = ProgressTimer::new("waiting for every member to respond");
        loop {
            let voters = self.seated(api).await.iter().filter(|(_, votes)| *votes).count();
            let mut answering = 0;
            for index in 0..self.memory.members.len() {
                answering += usize::from(answers(&self.layout.place(index)).await);
            }
            if answering == self.memory.members.len() && voters >= voters_of(answering) {
                return Ok(());
            }
            self.pause(&mut time_limit).await?;
        }
    }

    /// The user and the key devices come in with; made once.
    async fn ensure_pre_auth_key(&mut self, api: &Client) -> Result<(), Problem> {
        let users: Users = api.get(&format!("/api/v1/user?name={USER}")).await?;
        let user = match users.users.into_iter().next() {
            Some(user) => user,
            None => api.post::<OneUser>("/api/v1/user", json!({ "name": USER })).await?.user,
        };
        self.memory.user = user.name;
        let keys: PreAuthKeys = api.get("/api/v1/preauthkey").await?;
        let shown = key_format::masked(AUTH, key_format::public_prefix(AUTH, &self.memory.auth_key));
        let soon = files::now().after(Duration::from_secs(3600));
        let good = keys
            .pre_auth_keys
            .iter()
            .any(|key| key.key == shown && key.reusable && key.expiration.is_none_or(|expiration| expiration > soon));
        if !good {
            let expiration = files::now().after(KEY_LIFE).to_string();
            let request = json!({ "user": user.id.to_string(), "reusable": true, "expiration": expiration });
            self.memory.auth_key = api.post::<OnePreAuthKey>("/api/v1/preauthkey", request).await?.pre_auth_key.key;
        }
        self.memory.save(&self.layout.dir)
    }

    /// The key for the console; made once.
    async fn ensure_api_key(&mut self, api: &Client) -> Result<(), Problem> {
        let keys: ApiKeys = api.get("/api/v1/apikey").await?;
        let shown = format!("{API}{}", key_format::public_prefix(API, &self.memory.api_key));
        let soon = files::now().after(Duration::from_secs(3600));
        let is_good = |key: &ApiKey| key.prefix == shown && key.expiration.is_none_or(|expiration| expiration > soon);
        if !keys.api_keys.iter().any(is_good) {
            let expiration = files::now().after(KEY_LIFE).to_string();
            self.memory.api_key =
                api.post::<OneApiKey>("/api/v1/apikey", json!({ "expiration": expiration })).await?.api_key;
        }
        self.memory.save(&self.layout.dir)
    }

    /// Waits a moment; fails if a member exited or the deadline has passed.
    async fn pause(&mut self, time_limit: &mut ProgressTimer) -> Result<(), Problem> {
        for (place, child) in &mut self.children {
            if let Ok(Some(status)) = child.try_wait() {
                return Err(ended_at_once(place, status));
            }
        }
        if Instant::now() >= self.deadline {
            let text = format!(
                "timed out {}; the members keep trying: check hsraft lab status, read the logs in {}, or run lab up \
                 again",
                time_limit.what,
                self.layout.dir.display()
            );
            return Err(Problem::of(&codes::LAB_SLOW, text).exiting(exit::STILL_STARTING));
        }
        if time_limit.should_print() {
            self.output.notice(&format!("{} …", time_limit.what));
        }
        tokio::time::sleep(LOOK_EVERY).await;
        Ok(())
    }
}

/// Whether the member serves certainly current state.
async fn answers(place: &MemberLayout) -> bool {
    let status = client(place).get::<ClusterStatus>("/api/v1/cluster/status").await;
    status.is_ok_and(|status| status.verdict != ClusterVerdict::NoQuorum)
}

/// How many of these members will vote: an odd number, at most seven. The others are learners.
fn voters_of(members: usize) -> usize {
    match members {
        0..=2 => members,
        _ => (members - usize::from(members.is_multiple_of(2))).min(7),
    }
}

/// Why a member exited: its last error, or the end of its log.
fn ended_at_once(place: &MemberLayout, status: ExitStatus) -> Problem {
    let end = files::tail(&place.log, 40);
    let word = end.lines().rev().find_map(|line| line.strip_prefix("hsraft: "));
    let (name, log) = (&place.name, place.log.display());
    Problem::of(
        &codes::LAB_START,
        match word {
            Some(word) => format!("{name} exited immediately: {word}; its log is {log}"),
            None => format!("{name} exited immediately ({status}); the last lines of {log}:\n{end}"),
        },
    )
}

/// What is being waited for, and when that was last printed.
struct ProgressTimer {
    what: String,
    spoke: Instant,
}

impl ProgressTimer {
    fn new(what: impl Into<String>) -> ProgressTimer {
        ProgressTimer { what: what.into(), spoke: Instant::now() }
    }

    fn should_print(&mut self) -> bool {
        let now = Instant::now();
        let shall = now.saturating_duration_since(self.spoke) >= STILL_WAITING;
        if shall {
            self.spoke = now;
        }
        shall
    }
}

/// Other files in a data folder, such as data that was set aside, do not count.
fn has_member(folder: &std::path::Path) -> bool {
    files::exists(&folder.join("identity"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_stand_by() {
        let voters: Vec<usize> = (1..=9).map(voters_of).collect();
        assert_eq!(voters, [1, 2, 3, 3, 5, 5, 7, 7, 7]);
    }
}
