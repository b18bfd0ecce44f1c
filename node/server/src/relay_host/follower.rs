//! Keeps a relay host's list of admitted keys and its certificate up to date.

use std::{collections::BTreeSet, convert::Infallible, path::PathBuf, time::Duration};

use api::problem::Problem;
use futures::{StreamExt, stream::FuturesUnordered};
use serde::{Deserialize, Serialize};
use state_machine::{RelayReport, codes};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::{
    Registration,
    call::{Caller, Lines, parse},
    report_of,
};
use crate::{certificates::self_signed::SelfSignedStore, control::relay_hosts::protocol::*};

const NEXT_MEMBER_AFTER: Duration = Duration::from_secs(1);
/// The file is written as a whole, and CI jobs can change the list all the time.
const SAVE_GAP: Duration = Duration::from_secs(2);

/// The last that the cluster said. It is stored, so that the host can restart while the cluster is down.
#[derive(Default, Serialize, Deserialize)]
pub struct Known {
    pub admitted: BTreeSet<KeyHash>,
    pub cluster: ClusterInfo,
}

pub struct Follower {
    pub caller: Caller,
    pub registration: Registration,
    pub certificates: SelfSignedStore,
    pub relay: derp::Relay,
    pub known: watch::Sender<Known>,
    pub file: PathBuf,
    pub unsaved_since: Option<Instant>,
}

impl Follower {
    /// Returns only when the cluster has deleted this host.
    pub async fn run(&mut self) -> Problem {
        let mut is_logged = false;
        loop {
            let report = self.report();
            let problem = match self.connect(&report).await {
                Ok(lines) => {
                    is_logged = false;
                    let Err(problem) = self.follow(lines, &report).await;
                    problem
                }
                Err(problem) if problem.code() == &codes::START_REMOVED => {
                    self.apply(Update::default(), true);
                    return problem;
                }
                Err(problem) => problem,
            };
            if !std::mem::replace(&mut is_logged, true) {
                tracing::warn!(%problem, "reconnecting to the cluster; meanwhile the last known nodes are admitted");
            }
            self.save().await;
            sleep(NEXT_MEMBER_AFTER).await;
        }
    }

    /// Renews the certificate when that is due.
    fn report(&mut self) -> RelayReport {
        let (name, published) = (self.registration.address.ip().to_string(), self.known.borrow().cluster.pin);
        if let Err(error) = self.certificates.renew(&name, published, &self.caller.world) {
            tracing::error!(%error, "cannot renew the certificate");
        }
        report_of(self.certificates.served(None))
    }

    async fn connect(&self, report: &RelayReport) -> Result<Lines, Problem> {
        let mut members = self.known.borrow().cluster.members.clone();
        members.push(MemberAddress { url: self.registration.url.clone(), ip: None });
        let mut calls = FuturesUnordered::from_iter(members.into_iter().zip(0..).map(|(member, turn)| async move {
            sleep(NEXT_MEMBER_AFTER * turn).await;
            self.caller.call(&member, FOLLOW, report).await
        }));
        loop {
            match calls.next().await.expect("the last result is returned") {
                Err(problem) if !calls.is_empty() && problem.code() != &codes::START_REMOVED => {}
                result => return result,
            }
        }
    }

    async fn follow(&mut self, mut lines: Lines, report: &RelayReport) -> Result<Infallible, Problem> {
        self.apply(parse(&lines.next().await?)?, true);
        tracing::info!(nodes = self.known.borrow().admitted.len(), "connected to the cluster");
        self.save().await;
        while self.report() == *report {
            let line = lines.next().await?;
            if !line.is_empty() {
                self.apply(parse(&line)?, false);
            }
            if self.unsaved_since.is_some_and(|since| since.elapsed() >= SAVE_GAP) {
                self.save().await;
            }
        }
        Err(Problem::of(&codes::CHANGED, "a new certificate must be published"))
    }

    fn apply(&mut self, update: Update, is_complete: bool) {
        self.known.send_modify(|known| {
            if is_complete {
                known.admitted.clear();
            }
            update.revoked.iter().for_each(|key| _ = known.admitted.remove(key));
            known.admitted.extend(update.admitted);
            if let Some(cluster) = update.cluster {
                known.cluster = cluster;
            }
        });
        self.unsaved_since.get_or_insert_with(Instant::now);
        self.relay.recheck();
        if let Err(error) = self.certificates.served(self.known.borrow().cluster.pin).serve_at(&self.relay) {
            tracing::error!(%error, "cannot serve the published certificate");
        }
    }

    /// A full disk must not stop the relay.
    pub async fn save(&mut self) {
        if self.unsaved_since.is_none() {
            return;
        }
        let bytes = serde_json::to_vec(&*self.known.borrow()).expect("plain values become JSON");
        let (disk, file) = (self.caller.world.disk.clone(), self.file.clone());
        let written = tokio::task::spawn_blocking(move || {
            // An outdated list would admit revoked nodes after a restart.
            disk.write(&file, &bytes).inspect_err(|_| drop(disk.remove(&file)))
        });
        if let Ok(Err(error)) = written.await {
            tracing::error!(%error, "cannot store the admitted keys; after a restart, this host needs the cluster");
        }
        self.unsaved_since = None;
    }
}
