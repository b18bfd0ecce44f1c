//! Health checks behind `/readyz`, and the other pages of the metrics port.

use std::{path::PathBuf, sync::Arc, time::Duration};

use http::{Method, Request, StatusCode, header};
use netmap::Atlas;
use prometheus::Registry;
use raft::Cluster;
use serde::Serialize;
use state_machine::{Timestamp, codes, counted};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use world::World;

use crate::{
    certificates::tls::{CertificateSource, ServedCertificate},
    control::body::{ControlResponse, text, with_type},
    listen::quarantine_notice,
    net::PortState,
    observe::{self, Metrics, metrics::nodes},
    process::keys,
};

/// Linearizable reads that take longer count as failed.
const READ_INDEX_MAX: Duration = Duration::from_millis(500);

/// Prometheus' text format.
pub(crate) const METRICS_TYPE: &str = "text/plain; version=0.0.4";

/// The service behind the metrics port.
pub struct MonitoringService {
    pub cluster: Cluster,
    pub atlas: watch::Receiver<Atlas>,
    pub world: World,
    pub metrics: Metrics,
    pub cluster_metrics: crate::observe::metrics::cluster::ClusterMetrics,
    pub registry: Registry,
    pub leaving: CancellationToken,
    pub data_dir: PathBuf,
    /// Of the client port.
    pub certificate: Option<Arc<ServedCertificate>>,
    /// What clients are answered with.
    pub noise_key: tailcfg::MachineKey,
    /// Where clients come in.
    pub client_port: watch::Receiver<PortState>,
    pub is_isolated: watch::Receiver<bool>,
}

/// One health check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HealthCheck {
    pub name: &'static str,
    pub ok: bool,
    /// What was found; with a failure also what it means.
    pub reason: String,
}

/// All checks, and those that a member needs to hand out maps: it may lag or be without a leader.
const NAMES: [&str; 14] = [
    "engine",
    "raft_leader",
    "read_index",
    "apply_lag",
    "not_learner",
    "not_draining",
    "client_port",
    "storage_writable",
    "disk_space",
    "storage_integrity",
    "state_hash",
    "clock",
    "cert",
    "noise_key",
];
const CLIENT_CHECKS: [&str; 5] = ["engine", "not_draining", "client_port", "cert", "noise_key"];

impl MonitoringService {
    /// The whole port: `/metrics`, `/metrics/nodes`, `/livez`, `/readyz`, `/readyz/<check>`.
    pub async fn answer<B>(&self, request: &Request<B>) -> ControlResponse {
        if !matches!(*request.method(), Method::GET | Method::HEAD) {
            return text(StatusCode::METHOD_NOT_ALLOWED, "only GET is supported\n");
        }
        match request.uri().path() {
            "/metrics" => {
                // The tailnet is counted when somebody looks, not whenever it moves.
                self.metrics.count(&self.cluster.latest());
                self.cluster_metrics.update(&self.cluster, state_machine::Timestamp(self.world.clock.now_ms()));
                quarantine_notice::remember_scrape(request, &self.data_dir, &self.world);
                with_type(StatusCode::OK, METRICS_TYPE, observe::render(&self.registry).into())
            }
            "/metrics/nodes" => self.nodes(request.uri().query().unwrap_or_default()),
            // Answering is enough, unless the engine has stopped: a full disk or a missing quorum are no reason for a
            // restart.
            "/livez" => match self.engine() {
                Ok(_) => text(StatusCode::OK, "ok\n"),
                Err(why) => text(StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
            },
            "/readyz" => self.ready(request, &NAMES).await,
            path => match path.strip_prefix("/readyz/").and_then(|name| NAMES.iter().find(|known| **known == name)) {
                Some(name) => self.ready(request, &[name]).await,
                None => text(
                    StatusCode::NOT_FOUND,
                    format!(
                        "paths: /metrics /metrics/nodes /livez /readyz; checks below /readyz: {}\n",
                        NAMES.join(" ")
                    ),
                ),
            },
        }
    }

    fn nodes(&self, query: &str) -> ControlResponse {
        let quorum = self.cluster.quorum();
        let leads = quorum.can_commit() && self.cluster.leader() == Some(self.cluster.me());
        let only = url::form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == "only");
        match only.as_ref().map(|(_, value)| value.as_ref()) {
            Some("leader") if !leads => return with_type(StatusCode::OK, METRICS_TYPE, "".into()),
            Some("leader") | None => {}
            Some(_) => return text(StatusCode::BAD_REQUEST, "invalid value for only; use only=leader\n"),
        }
        let atlas = self.atlas.borrow().clone();
        match nodes::render(&self.cluster.latest(), &atlas, quorum, state_machine::Timestamp(self.world.clock.now_ms()))
        {
            Ok(page) => with_type(StatusCode::OK, METRICS_TYPE, page.into()),
            Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")),
        }
    }

    async fn ready<B>(&self, request: &Request<B>, names: &[&'static str]) -> ControlResponse {
        let query = request.uri().query().unwrap_or_default();
        let asked: Vec<(String, String)> = url::form_urlencoded::parse(query.as_bytes()).into_owned().collect();
        let excluded = |name: &str| asked.iter().any(|(key, value)| key == "exclude" && value == name);
        let is_mode = |mode: &str| asked.iter().any(|(key, value)| key == "mode" && value == mode);
        let for_clients = is_mode("client") || is_mode("quorum");
        let mut checks = Vec::new();
        for name in names {
            if !excluded(name) && (!for_clients || CLIENT_CHECKS.contains(name)) {
                checks.push(self.check(name).await);
            }
        }
        // A proxy that drops every member would end what still works without a valid certificate.
        for check in checks.iter_mut().filter(|check| for_clients && check.name == "cert" && !check.ok) {
            if !self.cluster.availability().others_are_ready(self.cluster.me()) {
                (check.ok, check.reason) =
                    (true, format!("no other member is ready, so this one serves although: {}", check.reason));
            }
        }
        let accept = request.headers().get(header::ACCEPT).and_then(|accept| accept.to_str().ok());
        let json = asked.iter().any(|(key, value)| key == "format" && value == "json")
            || accept.is_some_and(|accept| accept.contains("application/json"));
        let can_serve = checks.iter().all(|check| check.ok);
        checks.extend(is_mode("quorum").then(|| self.quorum()));
        let mut page = page(&checks, json);
        // HAProxy takes 404 for "no new connections" and keeps the open ones (`http-check disable-on-404`).
        if can_serve && page.status() != StatusCode::OK {
            *page.status_mut() = StatusCode::NOT_FOUND;
        }
        page
    }

    /// Unlike `raft_leader`, it does not fail during an election.
    fn quorum(&self) -> HealthCheck {
        let ok = !*self.is_isolated.borrow();
        let reason = if ok { "has a quorum" } else { "no quorum; maps are served, but may be out of date" };
        HealthCheck { name: "quorum", ok, reason: reason.to_owned() }
    }

    async fn check(&self, name: &'static str) -> HealthCheck {
        let found = match name {
            "engine" => self.engine(),
            "raft_leader" => self.leader(),
            "read_index" => self.read_index().await,
            "apply_lag" => self.apply_lag(),
            "not_learner" => self.not_learner(),
            "not_draining" => self.not_draining(),
            "client_port" => self.client_port(),
            "storage_writable" => self.storage_writable(),
            "disk_space" => self.disk_space(),
            "storage_integrity" => self.storage_integrity(),
            "state_hash" => self.state_hash(),
            "clock" => self.clock(),
            "cert" => self.certificate(),
            _ => self.noise_key(),
        };
        match found {
            Ok(reason) => HealthCheck { name, ok: true, reason },
            Err(reason) => HealthCheck { name, ok: false, reason },
        }
    }

    fn not_draining(&self) -> Result<String, String> {
        let state = self.cluster.latest();
        match state.member(self.cluster.me()) {
            _ if self.leaving.is_cancelled() => {
                Err("this member is shutting down; clients are moved to others".to_owned())
            }
            Some(member) if member.draining => {
                Err(format!("drained by an operator; to undo this, run: hsraft member undrain {}", member.name))
            }
            _ => Ok("not draining".to_owned()),
        }
    }

    fn client_port(&self) -> Result<String, String> {
        match &*self.client_port.borrow() {
            PortState::Open(address) => Ok(format!("open at {address}")),
            PortState::Closed(why) => {
                Err(format!("closed: {why}; clients are refused immediately and use other members"))
            }
        }
    }

    fn engine(&self) -> Result<String, String> {
        match self.cluster.status().role {
            raft::Role::Stopped => Err("the Raft engine has stopped; the process is about to exit".to_owned()),
            role => Ok(format!("{role:?}").to_lowercase()),
        }
    }

    fn leader(&self) -> Result<String, String> {
        match self.cluster.leader() {
            Some(leader) if self.cluster.quorum().can_commit() => Ok(format!("member {leader} is the leader")),
            Some(leader) => Err(format!(
                "member {leader} was the leader, but cannot commit writes for this member; see hsraft status"
            )),
            None => Err("no leader is known; maps are served, changes are refused".to_owned()),
        }
    }

    async fn read_index(&self) -> Result<String, String> {
        let begun = tokio::time::Instant::now();
        let within = self.cluster.timing().election_max().max(READ_INDEX_MAX);
        match tokio::time::timeout(within, self.cluster.confirm()).await {
            Ok(Ok(_)) => Ok(format!("confirmed by a quorum in {} ms", begun.elapsed().as_millis())),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err(format!("no quorum confirmed a read within {} ms", within.as_millis())),
        }
    }

    fn apply_lag(&self) -> Result<String, String> {
        let status = self.cluster.status();
        let lag = status.committed.unwrap_or(0).saturating_sub(status.applied.unwrap_or(0));
        match self.cluster.behind_for() {
            span if span < raft::STALE_AFTER => Ok(format!("{lag} committed entries to apply")),
            span => Err(format!("entries that were committed {} s ago are not applied yet", span.as_secs())),
        }
    }

    fn not_learner(&self) -> Result<String, String> {
        let status = self.cluster.status();
        match status.voters.contains(&status.me) {
            true => Ok("votes".to_owned()),
            false => Err("this member is a learner; it is promoted to voter when it has caught up".to_owned()),
        }
    }

    fn storage_writable(&self) -> Result<String, String> {
        match self.cluster.disk_failure() {
            None => Ok("accepts writes".to_owned()),
            Some(failure) => Err(format!("{} {failure}", self.data_dir.display())),
        }
    }

    fn disk_space(&self) -> Result<String, String> {
        match self.cluster.disk_space() {
            None => Ok("not measured on this member".to_owned()),
            Some(disk_space) if !disk_space.short => Ok(format!("{} MiB free", disk_space.free >> 20)),
            Some(disk_space) => Err(format!(
                "{} MiB are free in {}, {} MiB more are needed; this member refuses changes but still serves reads \
                 [{}]",
                disk_space.free >> 20,
                self.data_dir.display(),
                (disk_space.needed >> 20) + 1,
                codes::NO_SPACE
            )),
        }
    }

    fn storage_integrity(&self) -> Result<String, String> {
        let scrubbing = self.cluster.scrubbing();
        match (scrubbing.error, self.cluster.scrubbed_ms()) {
            (Some(error), _) => Err(format!("the integrity check failed: {error}; see the log")),
            (None, 0) => {
                Ok("checked at startup; no full integrity check yet (it runs weekly, or with hsraft cluster verify --deep)"
                    .to_owned())
            }
            (None, at) => Ok(format!("integrity check passed at {}", Timestamp(at))),
        }
    }

    fn state_hash(&self) -> Result<String, String> {
        if let Some(why) = self.cluster.halted() {
            return Err(format!("changes are refused: {why} [{}]", codes::STATES_DIFFER));
        }
        match self.cluster.agreements().get(&self.cluster.me()).copied().unwrap_or_default() {
            raft::StateAgreement::Same => Ok("same state as the other members".to_owned()),
            raft::StateAgreement::Unknown => Ok("not compared yet".to_owned()),
            raft::StateAgreement::Differs | raft::StateAgreement::NoMajority => {
                Err("the state of this member differs from the others; run hsraft cluster verify".to_owned())
            }
        }
    }

    fn clock(&self) -> Result<String, String> {
        match self.cluster.clock_behind_ms() {
            None => Ok("not compared: no majority of the voters responds".to_owned()),
            Some(behind) if behind.unsigned_abs() <= raft::CLOCK_SKEW_LIMIT_MS => {
                Ok(format!("{behind} ms behind the majority"))
            }
            Some(behind) => Err(format!(
                "{behind} ms behind the majority, but the limit is {}; check NTP on this host",
                raft::CLOCK_SKEW_LIMIT_MS
            )),
        }
    }

    fn certificate(&self) -> Result<String, String> {
        let now = Timestamp(self.world.clock.now_ms());
        let left = self.cluster.member_certificate_left();
        if left.is_zero() {
            return Err("the member certificate has expired; restart this member to create a new one".into());
        }
        let members = format!("member certificate valid for {}", counted(left.as_secs() / 86_400, "more day"));
        let Some(certificate) = &self.certificate else {
            return Ok(format!("plain HTTP, TLS is terminated elsewhere; {members}"));
        };
        let (facts, source) = (certificate.facts(), certificate.source());
        let days = counted(facts.not_after.since(now).as_secs() / 86_400, "more day");
        match source {
            CertificateSource::Placeholder => {
                let row = self.cluster.latest();
                let row = facts.names.first().and_then(|name| row.certificates().get(name).cloned());
                let why = row.map(|row| row.error.clone()).filter(|error| !error.is_empty());
                let why = why.unwrap_or_else(|| "it is being ordered".to_owned());
                Err(format!("no server certificate yet: {why}; see: hsraft cluster cert status"))
            }
            _ if facts.not_after <= now => {
                Err(format!("expired at {}; renew the files, or see: hsraft cluster cert status", facts.not_after))
            }
            _ if facts.is_late(now) => Ok(format!("ALARM: server certificate valid for only {days}; {members}")),
            _ => Ok(format!("server certificate valid for {days}; {members}")),
        }
    }

    fn noise_key(&self) -> Result<String, String> {
        let sealed = self.cluster.secret(keys::NOISE);
        let public = sealed.and_then(|key| <[u8; 32]>::try_from(key.as_slice()).ok()).map(|key| {
            let key = zeroize::Zeroizing::new(key);
            crate::control::noise::public_key(&key)
        });
        match public {
            Some(key) if key == self.noise_key => Ok("matches the cluster's key".to_owned()),
            Some(_) => Err("this member's Noise key differs from the cluster's; restart this member".to_owned()),
            None => Err("cannot unseal the cluster's Noise key".to_owned()),
        }
    }
}

/// `[+]name ok: …` and `[-]name failed: …`, a line a check; or the same as JSON.
fn page(checks: &[HealthCheck], json: bool) -> ControlResponse {
    let ready = checks.iter().all(|check| check.ok);
    let status = if ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    if json {
        let body = serde_json::json!({ "ready": ready, "checks": checks });
        return with_type(status, "application/json", format!("{body}\n").into());
    }
    let mut lines: String = checks
        .iter()
        .map(|check| match check.ok {
            true => format!("[+]{} ok: {}\n", check.name, check.reason),
            false => format!("[-]{} failed: {}\n", check.name, check.reason),
        })
        .collect();
    lines.push_str(if ready { "ready\n" } else { "not ready\n" });
    text(status, lines)
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    async fn shown(answer: ControlResponse) -> (u16, String) {
        let status = answer.status().as_u16();
        (status, String::from_utf8(answer.into_body().collect().await.unwrap().to_bytes().to_vec()).unwrap())
    }

    #[tokio::test]
    async fn people_read_lines_and_programs_json() {
        let good = HealthCheck { name: "raft_leader", ok: true, reason: "member 1 leads".to_owned() };
        let bad = HealthCheck { name: "cert", ok: false, reason: "expired".to_owned() };
        let (status, text) = shown(page(std::slice::from_ref(&good), false)).await;
        assert_eq!((status, text.as_str()), (200, "[+]raft_leader ok: member 1 leads\nready\n"));
        let both = [good, bad];
        let (status, text) = shown(page(&both, false)).await;
        assert_eq!(status, 503);
        assert!(text.ends_with("[-]cert failed: expired\nnot ready\n"), "{text}");
        let (status, text) = shown(page(&both, true)).await;
        let json: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!((status, &json["ready"]), (503, &false.into()));
        assert_eq!(json["checks"][1], serde_json::json!({"name": "cert", "ok": false, "reason": "expired"}));
    }
}
