//! quorum-loss-recovery and full-disaster: total losses, in a lab cluster that the drill creates and removes.
//!
//! The steps and commands are those of the runbook `backup-and-disaster`.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{
    client::{Client, RemoteMember, Target, Trust},
    cluster::{ClusterStatus, ClusterVerdict},
    files,
    problem::Problem,
    types::{OneUser, Users},
};
use resilience::{Figure, OperationKind, OperationLog, limits};
use serde_json::{Value, json};
use tokio::time::Instant;

use state_machine::codes;

use super::{
    canary,
    catalogue::{Drill, FaultAction},
    run::RunResult,
    subprocess::{Scratch, path_text, run_hsraft},
    watch::Event,
};
use crate::{
    Output,
    lab::{
        self,
        layout::{Layout, MemberLayout},
        memory::LabState,
        process::{self, StartMode},
    },
};

const MEMBERS: usize = 3;
/// Canary writes before the loss: enough that some are lost.
const WRITES: u64 = 300;
const TIMEOUT: Duration = Duration::from_secs(120);
/// The archive takes the log every ten seconds; a disaster comes at any moment of it.
const LAST_WRITES: Duration = Duration::from_secs(4);

/// The lab cluster and its timeline; dropping this kills its members.
struct DisasterLab<'a> {
    id: &'a str,
    scratch: Scratch,
    layout: Layout,
    log: OperationLog,
    events: Vec<Event>,
    output: &'a Output,
}

impl Drop for DisasterLab<'_> {
    fn drop(&mut self) {
        let _ = process::kill(&self.layout.balancer());
        for index in 0..MEMBERS {
            // The folder is removed next; a member that does not run needs no signal.
            let _ = process::kill(&self.layout.place(index));
        }
    }
}

/// Runs one of the two drills.
pub async fn run(id: &str, drill: &Drill, base_port: u16, output: &Output) -> Result<RunResult, Problem> {
    let scratch = Scratch::new(id, "lab")?;
    let layout = Layout { dir: scratch.0.clone(), base_port };
    let mut ruin = DisasterLab { id, scratch, layout, log: OperationLog::begin(), events: Vec::new(), output };
    let mut values: BTreeMap<String, Figure> = BTreeMap::new();
    let mut measured = RunResult::default();
    let went = tokio::select! { biased;
        went = ruin.all(drill.act, &mut values, &mut measured) => went,
        _ = tokio::signal::ctrl_c() => Err(Problem::of(&codes::DRILL_STOPPED, "stopped by the operator")),
    };
    if let Err(problem) = went {
        ruin.note("aborted", problem.to_string());
        measured.aborted = Some(problem.to_string());
    }
    measured.figures = values;
    measured.events = std::mem::take(&mut ruin.events);
    measured.ops = ruin.log.operations().clone();
    Ok(measured)
}

impl DisasterLab<'_> {
    fn note(&mut self, kind: &str, ev: impl Into<String>) {
        let ev = ev.into();
        self.output.notice(&ev);
        self.events.push(Event { t: self.log.now() as f64 / 1e6, kind: kind.into(), ev });
    }

    fn place(&self, index: usize) -> MemberLayout {
        self.layout.place(index)
    }

    /// Starts three members and writes to them; returns their Noise key.
    async fn prepare(&mut self, act: FaultAction, measured: &mut RunResult) -> Result<String, Problem> {
        let (dir, port) = (path_text(&self.layout.dir), self.layout.base_port.to_string());
        if act == FaultAction::LoseEverything {
            self.keep_backups()?;
        }
        let up = ["lab", "up", "--dir", &dir, "--base-port", &port, "--members", "3", "-o", "json"];
        run_hsraft(&up, &[]).await?;
        self.note("steady", "three members are running");
        let noise = noise_key(&self.place(0)).await?;
        let first = self.write(0, WRITES).await?;
        measured.steady_rate = first;
        measured.rate = first;
        if act == FaultAction::LoseEverything {
            self.recovery_key().await?;
            self.archived().await?;
            let until = Instant::now() + LAST_WRITES;
            while Instant::now() < until {
                self.write(0, 10).await?;
            }
        }
        Ok(noise)
    }

    async fn all(
        &mut self,
        act: FaultAction,
        values: &mut BTreeMap<String, Figure>,
        measured: &mut RunResult,
    ) -> Result<(), Problem> {
        let noise = self.prepare(act, measured).await?;
        for index in 0..MEMBERS {
            process::kill(&self.place(index))?;
        }
        let lost_at = self.log.now();
        let survivor = match act {
            FaultAction::LoseQuorum => 2,
            _ => 0,
        };
        for index in (0..MEMBERS).filter(|index| act == FaultAction::LoseEverything || *index != survivor) {
            let place = self.place(index);
            process::ended(&place, Duration::from_secs(5)).await;
            files::remove_all(&place.data)
                .map_err(|error| Problem::of(&codes::FILE_UNWRITABLE, format!("{}: {error}", place.name)))?;
        }
        let survivor = self.place(survivor);
        process::ended(&survivor, Duration::from_secs(5)).await;
        let tool = match act {
            FaultAction::LoseQuorum => {
                self.note("injected", format!("killed all members; deleted the data of all but {}", survivor.name));
                self.recover(&survivor).await?
            }
            _ => {
                self.note("injected", "killed all members and deleted their data");
                self.restore(&survivor).await?
            }
        };
        self.note("tool", format!("the recovery commands took {} ms", tool.as_millis()));
        process::start(&survivor, StartMode::Serve)?;
        let client = lab::client(&survivor);
        self.serves(&client).await?;
        let again = json!({ "name": format!("{}again", canary::prefix(self.id)) });
        client.post::<OneUser>("/api/v1/user", again).await?;
        let took = (self.log.now() - lost_at) / 1000;
        self.note("recovered", format!("{} accepts writes {took} ms after all members were lost", survivor.name));
        let mut figure = |name: &str, unit: &str, value: u64| {
            values.insert(name.into(), Figure::of(unit, vec![value]).expect("one value"));
        };
        figure("tool_time", "ms", tool.as_millis() as u64);
        figure("writes_again", "ms", took);

        let have: Users = client.get("/api/v1/user?consistency=linearizable").await?;
        let names: BTreeSet<String> = have.users.into_iter().map(|user| user.name).collect();
        let found = resilience::compare(&self.log.operations(), &[(survivor.name.clone(), names)]);
        let oldest = found.oldest_missing(&self.log.operations());
        let span = oldest.map_or(0, |oldest| lost_at.saturating_sub(oldest) / 1000);
        figure("lost_span", "ms", span);
        figure("other_noise_key", "count", u64::from(noise_key(&survivor).await? != noise));
        self.note(
            "counted",
            format!(
                "{} writes acknowledged, {} lost; the oldest lost write was {span} ms before the failure",
                found.acknowledged,
                found.missing.len()
            ),
        );

        let others: Vec<usize> = (0..MEMBERS).filter(|index| self.place(*index) != survivor).collect();
        self.rejoin(&survivor, &others).await?;
        self.note("well", "three members are running again");
        let doors: Vec<Client> = (0..MEMBERS).map(|index| lab::client(&self.place(index))).collect();
        measured.members = MEMBERS;
        measured.hashes = super::run::hashes(&doors).await;
        // A restored backup may lack the last 15 s; a recovered survivor may lack nothing that it acknowledged.
        measured.loss_allowed = act == FaultAction::LoseEverything && Some(span) <= limits::R11_LOSS.max;
        measured.found = found;
        measured.targets = (0..MEMBERS).map(|index| self.place(index).name).collect();
        Ok(())
    }

    /// Writes through one member, one after the other; how many a second.
    async fn write(&mut self, index: usize, count: u64) -> Result<f64, Problem> {
        let (client, since) = (lab::client(&self.place(index)), Instant::now());
        for _ in 0..count {
            let begun = self.log.now();
            let name = format!("{}{}", canary::prefix(self.id), self.log.operations().len());
            let written = client.post::<OneUser>("/api/v1/user", json!({ "name": name })).await;
            let written = written.map(|_| true).map_err(|problem| problem.to_string());
            self.log.record(OperationKind::Write, index, begun, &name, written);
        }
        Ok(count as f64 / since.elapsed().as_secs_f64())
    }

    /// Configuration files with a backup folder; `lab up` leaves files alone that are there.
    fn keep_backups(&self) -> Result<(), Problem> {
        for place in (0..MEMBERS).map(|index| self.place(index)) {
            let text = format!("{}  backup_dir: {:?}\n", self.layout.config(&place), self.scratch.path("backups"));
            let written = files::create_dir_all(&place.folder).and_then(|()| files::write(&place.config, &text));
            written.map_err(|error| {
                Problem::of(&codes::FILE_UNWRITABLE, format!("{}: {error}", place.config.display()))
            })?;
        }
        Ok(())
    }

    /// The key that opens backups, kept away from the members.
    async fn recovery_key(&self) -> Result<(), Problem> {
        let client = lab::client(&self.place(0));
        let reply: Value = client.post("/api/v1/cluster/recovery-key", json!({})).await?;
        let key =
            reply["key"].as_str().ok_or_else(|| Problem::of(&codes::DRILL_HALTED, "no recovery key was created"))?;
        files::write(&self.scratch.0.join("recovery.key"), key)
            .map_err(|error| Problem::of(&codes::DRILL_HALTED, format!("cannot use the recovery key: {error}")))
    }

    async fn serves(&self, client: &Client) -> Result<(), Problem> {
        let until = Instant::now() + TIMEOUT;
        while Instant::now() < until {
            if client
                .get::<ClusterStatus>("/api/v1/cluster/status")
                .await
                .is_ok_and(|now| now.verdict != ClusterVerdict::NoQuorum)
            {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Err(Problem::of(
            &codes::DRILL_HALTED,
            format!("{} is not serving after {} s", client.place(), TIMEOUT.as_secs()),
        ))
    }

    /// A backup that has what was written so far.
    async fn archived(&mut self) -> Result<(), Problem> {
        let (client, since, until) = (lab::client(&self.place(0)), files::now(), Instant::now() + TIMEOUT);
        while Instant::now() < until {
            let status: ClusterStatus = client.get("/api/v1/cluster/status").await?;
            if status.summary.backup_at.is_some_and(|at| at > since) {
                self.note("archived", "the backup is up to date; sending more writes");
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Err(Problem::of(&codes::DRILL_HALTED, "no backup was written"))
    }

    /// Makes the survivor a new cluster of one.
    async fn recover(&mut self, survivor: &MemberLayout) -> Result<Duration, Problem> {
        let folder = path_text(&survivor.data);
        let (plan, planning) =
            run_hsraft(&["cluster", "recover", "plan", "--survivor", &folder, "-o", "json"], &[]).await?;
        let plan: Value = serde_json::from_str(&plan).unwrap_or_default();
        let last = plan[0]["last_log"]
            .as_u64()
            .ok_or_else(|| Problem::of(&codes::DRILL_HALTED, format!("recover plan printed {plan}")))?;
        self.note("plan", format!("recover plan shows log index {last} of {}", survivor.name));
        let last = last.to_string();
        let words = [
            "cluster",
            "recover",
            "--force-new-cluster",
            "--data-dir",
            &folder,
            "--expect-last-log",
            &last,
            "--acknowledge-data-loss",
            "--offline-peers-confirmed",
        ];
        let (_, forcing) = run_hsraft(&words, &[]).await?;
        Ok(planning + forcing)
    }

    /// Restores the newest backup.
    async fn restore(&mut self, first: &MemberLayout) -> Result<Duration, Problem> {
        let (backups, key, data) =
            (self.scratch.path("backups"), self.scratch.path("recovery.key"), path_text(&first.data));
        let words =
            ["backup", "restore", &backups, "--data-dir", &data, "--name", &first.name, "--recovery-key-file", &key];
        Ok(run_hsraft(&words, &[]).await?.1)
    }

    /// The others come in empty.
    async fn rejoin(&mut self, first: &MemberLayout, others: &[usize]) -> Result<(), Problem> {
        let dir = &self.layout.dir;
        let mut memory = LabState::load(dir)?.unwrap_or_default();
        for index in others {
            memory.members[*index].joined = false;
            // What is left of the one before.
            let _ = files::remove_all(&self.place(*index).data);
        }
        memory.save(dir)?;
        let (dir, port) = (path_text(dir), self.layout.base_port.to_string());
        let up = ["lab", "up", "--dir", &dir, "--base-port", &port, "--members", "3", "-o", "json"];
        run_hsraft(&up, &[]).await?;
        self.serves(&lab::client(first)).await
    }
}

/// The Noise key, by which clients identify the cluster.
async fn noise_key(place: &MemberLayout) -> Result<String, Problem> {
    let url = url::Url::parse(&place.url)
        .map_err(|error| Problem::of(&codes::DRILL_HALTED, format!("{}: {error}", place.url)))?;
    let remote = RemoteMember { url, api_key: String::new(), trust: Trust::System };
    let key: Value = Client::new(Target::Remote(remote), Duration::from_secs(5)).get("/key?v=133").await?;
    let text = key["publicKey"].as_str();
    text.map(str::to_owned)
        .ok_or_else(|| Problem::of(&codes::DRILL_HALTED, format!("{} did not return a Noise key: {key}", place.url)))
}
