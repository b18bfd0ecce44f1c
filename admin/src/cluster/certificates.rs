//! `/cluster/certificates`, `/cluster/secrets`: certificates and their expiry, rotation of the authority and the data
//! key.

use api::{
    Empty,
    certificates::{
        CaRotation, CaStatus, CertificateStatus, ClientCertificateInfo, DataKeyRotationReply, MANUAL_CERTIFICATE,
        ManagedCertificateInfo, MemberCertificateInfo, RenewReply, SealingKeyRotationReply, SetClientCertificateReply,
    },
};
use axum::{Extension, Json as Reply};
use health::{name_of, upkeep::days_left as days};
use raft::certificate_chain::CertificateChain;
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{AcmeChallengeKind, Command, ManagedCertificate, MemberState, State, Timestamp, codes};

use super::members::find;
use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Query, Shared},
    status::ApiError,
};

/// The member whose certificate is renewed.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct RenewRequest {
    /// The member's name or id. Empty means the responding member.
    member: String,
}

fn view(api: &Api, state: &State) -> CertificateStatus {
    let raft_view = api.backend.raft_view();
    let now = raft_view.now;
    let active = || state.members().values().filter(|member| member.state == MemberState::Active);
    let contact = |member: &state_machine::Member| raft_view.last_report_of(member.id).cloned().unwrap_or_default();
    let members = active().map(|member| {
        let shown = contact(member).certificate.unwrap_or_default();
        let known = shown.not_after_ms > 0;
        MemberCertificateInfo {
            name: member.name.clone(),
            issuer: shown.trusts.first().cloned().unwrap_or_default(),
            not_after: known.then_some(Timestamp(shown.not_after_ms)),
            days_left: known.then(|| days(shown.not_after_ms, now)),
            serial: shown.serial,
            trusts: shown.trusts,
        }
    });
    let authorities = api.backend.authorities().into_iter().map(|authority| CaStatus {
        generation: authority.generation,
        fingerprint: authority.fingerprint,
        not_after: Some(Timestamp(authority.not_after_ms)),
        days_left: days(authority.not_after_ms, now),
        signs: authority.signs,
    });
    let newest = state.authorities().get_max().map(|(_, newest)| newest);
    let rotation = newest.filter(|newest| newest.settled_at.is_none()).map(|newest| CaRotation {
        generation: newest.generation,
        begun_at: Some(newest.begun_at),
        waiting_for: state.members_to_move().iter().map(|id| name_of(state, *id)).collect(),
    });
    let clients = active().map(|member| match contact(member).client_certificate {
        Some(shown) => ClientCertificateInfo {
            member: member.name.clone(),
            not_after: Some(Timestamp(shown.not_after_ms)),
            days_left: Some(days(shown.not_after_ms, now)),
            source: shown.source,
            names: shown.names,
            issuer: shown.issuer,
            error: shown.error,
        },
        None => ClientCertificateInfo {
            member: member.name.clone(),
            source: if raft_view.report_of(member.id).is_some() { "none" } else { "unknown" }.into(),
            ..ClientCertificateInfo::default()
        },
    });
    let fetched = state.certificates().values().map(|row| ManagedCertificateInfo {
        name: row.request.name.clone(),
        directory: api::secrets::without_credentials(&row.request.directory),
        challenge: match row.request.challenge {
            _ if row.request.directory == MANUAL_CERTIFICATE => "",
            AcmeChallengeKind::Http01 => "HTTP-01",
            AcmeChallengeKind::TlsAlpn01 => "TLS-ALPN-01",
            AcmeChallengeKind::Dns01 => "DNS-01",
        }
        .into(),
        state: match (&row.order, row.failures) {
            _ if row.request.directory == MANUAL_CERTIFICATE && row.chain.is_empty() => "missing",
            _ if !row.chain.is_empty() && row.not_after <= now && row.order.is_none() => "expired",
            _ if row.request.directory == MANUAL_CERTIFICATE => "valid",
            (Some(_), _) => "ordered",
            (None, 1..) => "waiting",
            (None, 0) if row.renew_at() <= now => "due",
            (None, 0) => "valid",
        }
        .into(),
        not_after: (!row.chain.is_empty()).then_some(row.not_after),
        renew_at: (!row.chain.is_empty() && row.request.directory != MANUAL_CERTIFICATE).then(|| row.renew_at()),
        wanted_by: row.wanted_by.iter().map(|id| name_of(state, *id)).collect(),
        failures: row.failures,
        error: row.error.clone(),
        retry_at: (row.failures > 0).then_some(row.retry_at),
    });
    let findings = health::upkeep::certificates(state, &raft_view);
    CertificateStatus {
        members: members.collect(),
        authorities: authorities.collect(),
        rotation,
        clients: clients.collect(),
        fetched: fetched.collect(),
        warnings: health::texts(findings.clone()),
        findings: findings.iter().map(Into::into).collect(),
    }
}

/// `GET /cluster/certificates`.
pub(crate) async fn status(Shared(api): Shared<Api>, query: Query) -> Result<Reply<CertificateStatus>, ApiError> {
    let state = api.read(&query).await?;
    Ok(Reply(view(&api, &state)))
}

/// `POST /cluster/certificates/renew`.
pub(crate) async fn renew(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(which): Json<RenewRequest>,
) -> Result<Reply<RenewReply>, ApiError> {
    let state = api.backend.latest();
    let id = match which.member.as_str() {
        "" => api.backend.raft_view().me,
        name => find(&state, name)?,
    };
    tracing::info!(by = caller.by, member = %id, "renewing the certificate of a member");
    let (serial, not_after) = api.backend.renew_certificate(id).await?;
    Ok(Reply(RenewReply { member: name_of(&state, id), serial, not_after: Some(not_after) }))
}

/// The certificate to serve to clients and its private key, both in PEM format.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct SetClientCertificateRequest {
    chain: String,
    key: String,
}

/// `POST /cluster/certificates/client`: for every member whose file says `cluster.certificate_name`.
pub(crate) async fn set_client_certificate(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(given): Json<SetClientCertificateRequest>,
) -> Result<Reply<SetClientCertificateReply>, ApiError> {
    let state = api.backend.latest();
    let rows = state.certificates().values().filter(|row| row.request.directory == MANUAL_CERTIFICATE);
    let names = Vec::from_iter(rows.map(|row| &row.request.name));
    let first = names.first().ok_or_else(|| {
        ApiError::unfit(
            &codes::CERTIFICATE_UNWANTED,
            "no member uses a certificate managed by the cluster; replace tls_cert_path and tls_key_path with \
             cluster.certificate_name: NAME in the configuration, and restart the member",
        )
    })?;
    let chain = certificates_only(&given.chain);
    let parsed = CertificateChain::from_pem(chain.as_bytes(), given.key.as_bytes());
    let facts = parsed.map_err(|error| ApiError::invalid(error.to_string()))?.facts().clone();
    // With extra URLs there are several names.
    let name = names.iter().find(|name| facts.covers(name)).unwrap_or(first).to_string();
    facts.refuse(&name, api.now()).map_err(ApiError::invalid)?;
    let (not_before, not_after) = (facts.not_before, facts.not_after);
    for name in names.into_iter().filter(|name| facts.covers(name)).cloned().collect::<Vec<_>>() {
        let key = api.backend.seal(&ManagedCertificate::key(&name), given.key.as_bytes())?;
        api.propose(&caller, Command::IssueCertificate { name, chain: chain.clone(), not_before, not_after, key })
            .await?;
    }
    tracing::info!(by = caller.by, name, until = %not_after, "client certificate set");
    Ok(Reply(SetClientCertificateReply { name, not_after: Some(not_after) }))
}

/// The chain is stored unencrypted, and a combined file, as HAProxy wants it, holds the private key as well.
fn certificates_only(pem: &str) -> String {
    let (begin, end) = ("-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----");
    let bodies = pem.split(begin).skip(1).map(|rest| rest.split("-----").next().unwrap_or_default());
    bodies.map(|body| format!("{begin}{body}{end}\n")).collect()
}

/// `POST /cluster/certificates/rotate`: begins; members follow by themselves.
pub(crate) async fn rotate(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(_): Json<Empty>,
) -> Result<Reply<CertificateStatus>, ApiError> {
    tracing::info!(by = caller.by, "rotating the CA");
    api.backend.rotate_authority(api.proposer(&caller)).await??;
    Ok(Reply(view(&api, &api.backend.latest())))
}

/// `POST /cluster/secrets/reseal`.
pub(crate) async fn reseal(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(_): Json<Empty>,
) -> Result<Reply<DataKeyRotationReply>, ApiError> {
    tracing::info!(by = caller.by, "secrets encrypted with a new data key");
    let (data_key, secrets) = api.backend.rotate_data_key(api.proposer(&caller)).await??;
    Ok(Reply(DataKeyRotationReply { data_key, secrets: secrets as u64 }))
}

/// `POST /cluster/secrets/sealing-key`.
pub(crate) async fn rotate_sealing_key(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(_): Json<Empty>,
) -> Result<Reply<SealingKeyRotationReply>, ApiError> {
    tracing::info!(by = caller.by, "rotating the sealing key");
    let done = api.backend.rotate_sealing_key(api.proposer(&caller)).await??;
    Ok(Reply(SealingKeyRotationReply {
        data_key: done.data_key,
        secrets: done.secrets as u64,
        recovery_key: done.recovery_key.to_string(),
    }))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_private_key_is_not_stored_with_the_chain() {
        let block = |kind: &str, body: &str| format!("-----BEGIN {kind}-----\n{body}\n-----END {kind}-----\n");
        let (leaf, issuer, key) = (block("CERTIFICATE", "AA"), block("CERTIFICATE", "BB"), block("PRIVATE KEY", "CC"));
        assert_eq!(super::certificates_only(&format!("{key}{leaf}{key}{issuer}{key}")), leaf + &issuer);
    }
}
