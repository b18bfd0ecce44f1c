//! Certificates and secrets for operators: status, renewal, rotation of the CA and of the data key, and the recovery
//! key.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use state_machine::{Command, DerBytes, MemberId, MemberState, Outcome, Proposer, Refusal};

use crate::{
    encoding::PeerMethod,
    health::{ClientCertificate, MemberCertificate},
    interface::error::ProposeError,
    member::cluster::Cluster,
    pki::{self, PeerCertificateInfo, renewal::RenewedCertificate},
    sealing::CA_SECRET,
    transport,
};

/// A CA of the members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CaInfo {
    pub generation: u64,
    pub fingerprint: String,
    pub not_before_ms: u64,
    pub not_after_ms: u64,
    /// Signs new certificates.
    pub signs: bool,
}

/// A member renews its certificate at once or does not answer.
const RENEW_WITHIN: Duration = Duration::from_secs(5);
/// Concurrent writes of secrets cause a retry; limited.
const RESEAL_ATTEMPTS: usize = 5;

fn failed(error: impl ToString) -> ProposeError {
    ProposeError::Impossible(error.to_string())
}

impl Cluster {
    /// Trusted CAs, the newest last.
    pub fn authorities(&self) -> Vec<CaInfo> {
        let state = self.latest();
        let info = |generation, der: &[u8], signs| {
            let PeerCertificateInfo { fingerprint, not_before_ms, not_after_ms, .. } = PeerCertificateInfo::of(der)?;
            Some(CaInfo { generation, fingerprint, not_before_ms, not_after_ms, signs })
        };
        match state.authorities().get_max() {
            None => info(0, &self.core.keys.trust(&state).issuer.0, true).into_iter().collect(),
            Some((newest, _)) => {
                let rows = state.authorities().values();
                rows.filter_map(|row| info(row.generation, &row.certificate.0, row.generation == *newest)).collect()
            }
        }
    }

    /// Renews a member's certificate now.
    pub async fn renew_certificate(&self, member: MemberId) -> Result<RenewedCertificate, ProposeError> {
        let core = &self.core;
        let state = self.latest();
        let known = state.member(member).filter(|known| known.state == MemberState::Active);
        let name = known.ok_or_else(|| failed(format!("there is no member {member}")))?.name.clone();
        if member == core.replica.me {
            return core.keys.renew_here().await.map_err(failed);
        }
        let answer =
            transport::call(core.replica.dialer.control(member), PeerMethod::Renew, Bytes::new(), RENEW_WITHIN).await;
        let renewed: Result<RenewedCertificate, String> = answer.map_err(|status| {
            failed(format!("no response from {name} ({}); check it with: hsraft member list", status.message()))
        })?;
        renewed.map_err(failed)
    }

    /// Starts a CA rotation and returns its generation. Members follow by themselves; when the last one has, the old CA
    /// is no longer trusted.
    pub async fn rotate_authority(&self, by: impl Into<Proposer>) -> Result<Result<u64, Refusal>, ProposeError> {
        let (core, world) = (&self.core, &self.core.replica.world);
        let state = self.confirm().await.map_err(failed)?;
        let trust = core.keys.trust(&state);
        let sealing = core.keys.sealing.of(&state);
        let unsealed = crate::sealing::unseal(&sealing, &state, CA_SECRET);
        let old_key = unsealed.ok_or_else(|| failed("this member cannot unseal the CA key; try another member"))?;
        let generation = state.authority_generation() + 1;
        let key = pki::new_key(&world.entropy);
        let certificate = pki::new_authority(&key, &core.replica.cluster_id, generation, world).map_err(failed)?;
        let cross_signed =
            pki::cross_sign(&trust.issuer.0, &old_key, &key, &core.replica.cluster_id, generation, world);
        let command = Command::RotateAuthority {
            before: DerBytes(trust.issuer.0.to_vec()),
            certificate: DerBytes(certificate),
            cross: DerBytes(cross_signed.map_err(failed)?),
            key: sealing.seal_in(&state, CA_SECRET, &key, &world.entropy),
        };
        match self.propose(by, command).await?.answer {
            Ok(Outcome::Changed(generation)) => Ok(Ok(generation)),
            Ok(other) => Err(failed(format!("unexpected response {other:?}"))),
            Err(refusal) => Ok(Err(refusal)),
        }
    }

    /// Seals all secrets under a new data key: its id, and how many secrets.
    pub async fn rotate_data_key(
        &self,
        by: impl Into<Proposer>,
    ) -> Result<Result<(u32, usize), Refusal>, ProposeError> {
        let (core, by) = (&self.core, by.into());
        for _ in 0..RESEAL_ATTEMPTS {
            let state = self.confirm().await.map_err(failed)?;
            let (secrets, dropped) =
                core.keys.sealing.of(&state).reseal(&state, &core.replica.world.entropy).map_err(failed)?;
            let (count, id) = (secrets.len() - 1, secrets.iter().map(|(_, sealed)| sealed.key_id).max().unwrap_or(0));
            let command = Command::ResealSecrets { seen: state.secrets_fingerprint(), secrets, dropped };
            match self.propose(by.clone(), command).await?.answer {
                Ok(_) => return Ok(Ok((id, count))),
                Err(Refusal::SecretsChanged) => {}
                Err(refusal) => return Ok(Err(refusal)),
            }
        }
        Ok(Err(Refusal::SecretsChanged))
    }

    /// Records that the operator has stored the recovery key; false: the text is not the current key.
    pub async fn confirm_recovery_key(
        &self,
        text: &str,
        by: impl Into<Proposer>,
    ) -> Result<Result<bool, Refusal>, ProposeError> {
        let state = self.confirm().await.map_err(failed)?;
        let Some(key) = state.recovery_fingerprint().filter(|_| self.is_recovery_key(text)) else {
            return Ok(Ok(false));
        };
        let answer = self.propose(by, Command::ConfirmRecoveryKey { key }).await?.answer;
        Ok(answer.map(|_| true))
    }

    /// The world's time of day, in milliseconds since 1970.
    pub fn now_ms(&self) -> u64 {
        self.core.replica.world.clock.now_ms()
    }

    /// Reports the certificate that this member presents to clients.
    pub fn report_client_certificate(&self, shown: Option<ClientCertificate>) {
        self.core.health.tracker.report_client_certificate(shown);
    }

    /// Reports why this member's client port is closed; empty: it is open.
    pub fn report_client_port(&self, closed: String) {
        self.core.health.tracker.report_client_port(closed);
    }

    /// Reports the nodes that run on several machines, for `hsraft status`.
    pub fn report_duplicated_nodes(&self, nodes: impl Iterator<Item = state_machine::NodeId>) {
        self.core.health.tracker.report_duplicated_nodes(nodes);
    }

    /// Remaining validity of this member's certificate.
    pub fn member_certificate_left(&self) -> Duration {
        let tls = &self.core.replica.dialer.tls;
        tls.left(&tls.certificate())
    }

    /// Whether every member that is not known to be down has applied `revision`.
    pub fn all_have(&self, revision: state_machine::Revision) -> bool {
        let (state, cluster_health) = (self.latest(), self.cluster_health());
        let mut others = state.active_members().filter(|member| member.id != self.me());
        state.revision() >= revision && !others.any(|member| cluster_health.may_lack(member.id, revision.0))
    }

    /// Certificates in the recent reports of all members: for members, and for clients.
    pub fn shown_certificates(&self) -> BTreeMap<MemberId, (Option<MemberCertificate>, Option<ClientCertificate>)> {
        let cluster_health = self.cluster_health();
        let reports = cluster_health.members.into_iter().filter_map(|(id, seen)| Some((id, seen.report?)));
        reports.map(|(id, report)| (id, (report.certificate, report.client_certificate))).collect()
    }
}
