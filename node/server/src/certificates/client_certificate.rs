//! The certificate clients are shown follows its source: files on this disk, or what the cluster fetched. Every member
//! does this for itself; ordering certificates is the leader's (`orders.rs`).

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use raft::Cluster;
use state_machine::{CertificateRequest, Command, ManagedCertificate, MemberId, State, Timestamp, findings};
use tokio::sync::watch;
use world::World;

use crate::{
    certificates::{
        acme::MANUAL_CERTIFICATE,
        tls::{self, CertificateChain, CertificateSource, ServedCertificate},
    },
    observe::Metrics,
    options::{CurrentOptions, Options, TlsFiles},
    process::task::now,
};

/// Files are read again so often: they are small, and some tools renew without telling.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// After a proposal that failed.
const RETRY: Duration = Duration::from_secs(5);

/// Where own certificates lie; none: not in files.
#[derive(Clone, Debug, Default)]
pub struct CertificateFiles {
    pub client: Option<TlsFiles>,
    pub relay: Option<TlsFiles>,
}

impl CertificateFiles {
    pub fn of(options: &Options) -> CertificateFiles {
        let relay = options.relay.as_ref().and_then(|relay| relay.tls.clone());
        CertificateFiles { client: options.client_tls.clone(), relay }
    }
}

/// The certificates that a member serves, and their sources.
pub struct CertificateFollower {
    pub cluster: Cluster,
    pub world: World,
    /// None: clients are served plain HTTP.
    pub certificate: Option<Arc<ServedCertificate>>,
    /// SIGHUP may name others.
    pub files: watch::Receiver<CertificateFiles>,
    pub options: CurrentOptions,
    pub extra: Arc<super::extra::ExtraCertificates>,
    pub relay: Option<derp::Relay>,
    pub metrics: Metrics,
    pub name: String,
}

impl CertificateFollower {
    /// Until the member ends.
    pub async fn run(mut self) {
        let mut states = self.cluster.watch();
        let (mut logged, mut recorded) = (LoggedProblems::default(), RecordedRequests::default());
        loop {
            let state = states.borrow_and_update().clone();
            self.look(&state, &mut logged);
            let requests_sent = self.propose_request(&state, &mut recorded).await;
            let wait = if requests_sent { LOOK_EVERY } else { RETRY };
            let due = tokio::time::Instant::now() + wait;
            loop {
                tokio::select! { biased;
                    moved = states.changed() => {
                        if moved.is_err() {
                            return;
                        }
                        if !states.borrow().certificates().ptr_eq(state.certificates()) {
                            break;
                        }
                    }
                    Ok(()) = self.options.changed() => break,
                    () = tokio::time::sleep_until(due) => break,
                }
            }
        }
    }

    fn request(&self) -> Option<CertificateRequest> {
        self.options.borrow().client_acme.as_ref().map(|acme| acme.request.clone())
    }

    /// Shows what there is now; for the start, before the port opens.
    pub fn once(&self) {
        self.look(&self.cluster.latest(), &mut LoggedProblems::default());
    }

    fn look(&self, state: &State, logged: &mut LoggedProblems) {
        let Some(certificate) = &self.certificate else {
            self.cluster.report_client_certificate(None);
            self.metrics.client_certificate_left.set(-1);
            return;
        };
        self.extra.update(self.request().as_ref(), |name| self.kept(state, name)?.ok());
        let files = self.files.borrow().clone();
        let taken = match (&files.client, &self.request()) {
            (Some(files), _) => certificate.reload(files, &*self.world.disk).map_err(|error| error.to_string()),
            (None, Some(request)) => self.take_kept(state, request, certificate),
            (None, None) => Ok(false),
        };
        match taken {
            Ok(true) => tracing::info!(until = %certificate.expires_at(), "server certificate replaced"),
            Ok(false) => {}
            Err(error) if logged.error != error => {
                tracing::warn!(error, "the new server certificate is invalid; the previous one is still served");
                logged.error = error;
            }
            Err(_) => {}
        }
        if certificate.report().error.is_empty() {
            logged.error.clear();
        }
        if let Err(error) = self.show_at_relay(state)
            && logged.relay_error != error
        {
            tracing::warn!(error, "the new relay certificate is invalid; the previous one is still served");
            logged.relay_error = error;
        }
        self.cluster.report_client_certificate(Some(certificate.report()));
        let now = now(&*self.world.clock);
        let facts = certificate.facts();
        let url = url::Url::parse(&state.settings().server_url).ok();
        let host = url.as_ref().and_then(url::Url::host_str).unwrap_or_default().trim_matches(['[', ']']);
        let is_wrong = files.client.is_some() && !facts.covers(host);
        let wrong_name = is_wrong.then(|| findings::server_certificate_name(&self.name, facts.names.join(", "), host));
        self.cluster.report_findings(findings::server_certificate_name::CODE, wrong_name);
        let left = facts.not_after.since(now);
        self.metrics.client_certificate_left.set(i64::try_from(left.as_secs()).unwrap_or(i64::MAX));
        self.metrics.client_certificate_lifetime.set(facts.not_after.since(facts.not_before).as_secs() as i64);
        logged.alarm(&facts, now);
    }

    fn take_kept(
        &self,
        state: &State,
        request: &CertificateRequest,
        certificate: &ServedCertificate,
    ) -> Result<bool, String> {
        let source =
            if request.directory == MANUAL_CERTIFICATE { CertificateSource::Given } else { CertificateSource::Acme };
        match self.kept(state, &request.name) {
            Some(chain) => Ok(certificate.show(chain?, source)),
            None => Ok(false),
        }
    }

    /// What the cluster has for this name.
    fn kept(&self, state: &State, name: &str) -> Option<Result<CertificateChain, String>> {
        let row = state.certificates().get(name).filter(|row| !row.chain.is_empty())?;
        let key = self.cluster.secret(&ManagedCertificate::key(name));
        let key = match key.ok_or("cannot unseal its key") {
            Ok(key) => key,
            Err(why) => return Some(Err(why.to_owned())),
        };
        Some(CertificateChain::from_pem(row.chain.as_bytes(), &key).map_err(|error| error.to_string()))
    }

    /// The relay shows its own files, or what the cluster fetched.
    fn show_at_relay(&self, state: &State) -> Result<(), String> {
        let Some(relay) = &self.relay else { return Ok(()) };
        let (chain, key) = match (&self.files.borrow().relay, &self.request()) {
            (Some(files), _) => tls::files(files, &*self.world.disk).map_err(|error| error.to_string())?,
            (None, Some(request)) => {
                let row = state.certificates().get(&request.name).filter(|row| !row.chain.is_empty());
                let key = self.cluster.secret(&ManagedCertificate::key(&request.name));
                let Some((row, key)) = row.zip(key) else { return Ok(()) };
                (row.chain.as_bytes().to_vec(), key)
            }
            (None, None) => return Ok(()),
        };
        let certificate = derp::Certificate::from_pem(&chain, &key).map_err(|error| error.to_string())?;
        if relay.certificate_leaf().as_ref() != Some(certificate.leaf()) {
            relay.replace_certificate(certificate);
            tracing::info!("relay certificate replaced");
        }
        Ok(())
    }

    /// Records in the cluster which certificate this member's file asks for. False: retry.
    async fn propose_request(&self, state: &State, recorded: &mut RecordedRequests) -> bool {
        let me = self.cluster.me();
        let wanted: Vec<&CertificateRequest> =
            state.certificates().values().filter(|row| row.wanted_by.contains(&me)).map(|row| &row.request).collect();
        let request = self.request();
        let extra = self.extra.requests(request.as_ref(), state);
        let all = Vec::from_iter(request.iter().chain(&extra).cloned());
        recorded.forget_if_a_member_left(state);
        if wanted.len() == all.len() && all.iter().all(|request| wanted.contains(&request)) {
            recorded.requests = Some(all);
            return true;
        }
        if recorded.requests.as_ref() == Some(&all) || state.member(me).is_none() {
            return true;
        }
        let command = Command::WantCertificate { member: me, request, extra };
        match self.cluster.propose(&self.name, command).await {
            Ok(applied) => {
                let refused = applied.answer.as_ref().err().map(ToString::to_string);
                self.cluster.report_findings(
                    findings::certificate_request_failing::CODE,
                    refused.as_deref().map(findings::certificate_request_failing),
                );
                match applied.answer {
                    Ok(_) => recorded.requests = Some(all),
                    Err(refusal) => tracing::error!(%refusal, "certificate request rejected"),
                }
                true
            }
            Err(error) => {
                tracing::debug!(%error, "cannot request the certificate yet");
                false
            }
        }
    }
}

/// The latest request for a name replaces earlier ones, and cancels the pending order. A member does not repeat its own, or two
/// members with different options would replace each other's without end.
#[derive(Default)]
struct RecordedRequests {
    requests: Option<Vec<CertificateRequest>>,
    /// All members that request a certificate.
    members: BTreeSet<MemberId>,
}

impl RecordedRequests {
    /// The request in effect may be that of the member that left.
    fn forget_if_a_member_left(&mut self, state: &State) {
        let members = state.certificates().values().flat_map(|row| row.wanted_by.iter().copied()).collect();
        if !self.members.is_subset(&members) {
            self.requests = None;
        }
        self.members = members;
    }
}

/// Problems that were logged already.
#[derive(Default)]
struct LoggedProblems {
    error: String,
    relay_error: String,
    /// When the end was last warned of.
    alarm_at: Option<Timestamp>,
}

impl LoggedProblems {
    /// Once a day while less than a quarter of a certificate's life is left.
    fn alarm(&mut self, facts: &tls::CertificateInfo, now: Timestamp) {
        let day = Duration::from_secs(86_400);
        if !facts.is_late(now) || self.alarm_at.is_some_and(|at| at.after(day) > now) {
            return;
        }
        self.alarm_at = Some(now);
        let days = facts.not_after.since(now).as_secs() / 86_400;
        tracing::error!(days, until = %facts.not_after, "the server certificate expires soon and has not been renewed");
    }
}
