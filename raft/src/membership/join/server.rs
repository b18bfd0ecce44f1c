//! The admitting side.

use std::{sync::Arc, time::Duration};

use serde::Serialize;
use sha2::{Digest, Sha256};
use state_machine::{Command, JoinToken, Member, MemberId, MemberState, Outcome, Refusal, RequestId, Timestamp, codes};

use crate::{
    encoding::{Blob, decode},
    interface::error::ProposeError,
    membership::{
        MembershipManager,
        join::{
            JoinRefusal, JoinRequest, JoinResponse, SharedConfig, SharedConfigRequest, TokenSecret, refusal_with_code,
            with_code,
        },
    },
    pki::{self, renewal::CaTrust},
    sealing::unseal,
    transport::Caller,
};

/// Answers a request for the shared configuration.
pub async fn serve_shared_config(
    manager: &Arc<MembershipManager>,
    caller: &Caller,
    bytes: &[u8],
) -> Result<SharedConfig, JoinRefusal> {
    let question: SharedConfigRequest = decode(bytes).map_err(|error| JoinRefusal::Member(error.to_string()))?;
    let token = find_token(manager, caller, &question.token_asked_with).await?;
    verify(&token, &question.credential)?;
    compare_clocks(manager, question.clock_ms)?;
    let refusal = match () {
        () if token.is_spent() => Some(Refusal::TokenUsed),
        () if token.expires_at <= Timestamp(manager.replica.world.clock.now_ms()) => Some(Refusal::TokenExpired),
        () => None,
    };
    match refusal {
        Some(refusal) => Err(JoinRefusal::Token(refusal_with_code(&refusal))),
        None => Ok(manager.shared_config.lock().expect("nobody panics while holding it").clone()),
    }
}

/// Larger clock differences make certificates and expiry times unreliable.
const SKEW_MAX_MS: u64 = 5_000;
const SKEW_WARN_MS: u64 = 500;

/// A member may be replaced after this much silence.
const GONE_AFTER: Duration = Duration::from_secs(5);

/// Answers a join request.
pub async fn serve(manager: &Arc<MembershipManager>, caller: &Caller, bytes: &[u8]) -> impl Serialize + use<> {
    let answer = admit(manager, caller, bytes).await;
    match &answer {
        Ok(welcome) => tracing::debug!(member = welcome.member, from = %caller.from, "a member was admitted"),
        Err(refused) => tracing::warn!(from = %caller.from, "join request refused: {}", refused.why()),
    }
    answer
}

async fn admit(manager: &Arc<MembershipManager>, caller: &Caller, bytes: &[u8]) -> Result<JoinResponse, JoinRefusal> {
    let request: JoinRequest = decode(bytes).map_err(|error| JoinRefusal::Member(error.to_string()))?;
    let token = find_token(manager, caller, &request.token).await?;
    verify(&token, &request.credential)?;
    compare_clocks(manager, request.clock_ms)?;

    let member: Member = decode(&request.member.0).map_err(|error| JoinRefusal::Member(error.to_string()))?;
    check_replaced_is_silent(manager, &request.replaces).await?;
    world::failpoint!("token.consume.before", |error: std::io::Error| Err(JoinRefusal::Later(error.to_string())));
    let address = member.peer_address.clone();
    let command = Command::AdmitMember { token: token.id.clone(), member, replaces: request.replaces };
    let applied =
        manager.requests.propose(request_id(&token.id, &request.public_key.0), "join", command).await.map_err(
            |error| match error {
                ProposeError::TooLarge(..) | ProposeError::Malformed(_) => JoinRefusal::Member(error.to_string()),
                _ => JoinRefusal::Later(error.to_string()),
            },
        )?;
    world::failpoint!("token.consume.after", |error: std::io::Error| Err(JoinRefusal::Later(error.to_string())));
    let id = match applied.answer {
        Ok(Outcome::Member(id)) => id,
        Ok(other) => return Err(JoinRefusal::Later(format!("unexpected response {other:?}"))),
        Err(
            refusal @ (Refusal::TokenUnknown | Refusal::TokenExpired | Refusal::TokenUsed | Refusal::TokenOutdated),
        ) => return Err(JoinRefusal::Token(refusal_with_code(&refusal))),
        Err(refusal) => return Err(JoinRefusal::Member(refusal_with_code(&refusal))),
    };
    update_address(manager, id, address).await?;
    issue_join_response(manager, id, &request.public_key.0)
}

/// The token with this id, if it may be used from the caller's address.
pub async fn find_token(
    manager: &Arc<MembershipManager>,
    caller: &Caller,
    id: &str,
) -> Result<Arc<JoinToken>, JoinRefusal> {
    let known = || manager.replica.latest.borrow().join_token(id).cloned();
    let token = match known() {
        Some(token) => token,
        // It may have been created a moment ago at another member.
        None => {
            manager
                .requests
                .confirm(Duration::from_secs(5))
                .await
                .map_err(|error| JoinRefusal::Later(error.to_string()))?;
            known().ok_or_else(unknown_token)?
        }
    };
    let from = caller.from.ip().to_canonical();
    if !token.from.is_empty() && !token.from.iter().any(|network| network.contains(&from)) {
        let networks: Vec<String> = token.from.iter().map(ToString::to_string).collect();
        let why = format!("the token is valid only from {}, but this host connects from {from}", networks.join(", "));
        return Err(JoinRefusal::Token(with_code(&why, &codes::TOKEN_FROM)));
    }
    Ok(token)
}

fn unknown_token() -> JoinRefusal {
    JoinRefusal::Token(refusal_with_code(&Refusal::TokenUnknown))
}

/// Whether the caller knows the token's secret.
pub(super) fn verify(token: &JoinToken, given: &TokenSecret) -> Result<(), JoinRefusal> {
    if given.secret.is_empty() {
        let why = "the cluster does not admit members with hsraft 0.3.0 or older; upgrade this host";
        return Err(JoinRefusal::Token(with_code(why, &codes::START_REFUSED)));
    }
    // The time of the comparison tells nothing about the secret.
    let is_known = Sha256::digest(given.secret.as_bytes())[..] == token.secret_sha256;
    is_known.then_some(()).ok_or_else(unknown_token)
}

/// Refuses a joiner whose clock differs too much.
pub fn compare_clocks(manager: &MembershipManager, clock_ms: u64) -> Result<(), JoinRefusal> {
    let behind_ms = manager.replica.world.clock.now_ms() as i64 - clock_ms as i64;
    if behind_ms.unsigned_abs() > SKEW_MAX_MS {
        return Err(JoinRefusal::Clock { behind_ms });
    }
    if behind_ms.unsigned_abs() > SKEW_WARN_MS {
        tracing::warn!(behind_ms, "the joining member's clock differs from this member's");
    }
    Ok(())
}

/// An admitted joiner that never started and retries from another address: the leader must connect there. The member
/// cannot announce the address itself before it is reachable.
async fn update_address(manager: &Arc<MembershipManager>, id: MemberId, address: String) -> Result<(), JoinRefusal> {
    let known = manager.replica.latest.borrow().member(id).cloned();
    let Some(known) = known
        .filter(|known| known.state == MemberState::Active && known.incarnation == 0 && known.peer_address != address)
    else {
        return Ok(());
    };
    let command = Command::AnnounceMember { member: Member { peer_address: address, ..(*known).clone() } };
    let applied = manager.requests.propose(manager.replica.new_request(), "join", command).await;
    match applied.map_err(|error| JoinRefusal::Later(error.to_string()))?.answer {
        Ok(_) => Ok(()),
        Err(refusal) => Err(JoinRefusal::Member(refusal_with_code(&refusal))),
    }
}

/// A member that answers is not dead. If it answered its replacement's first request and the response was lost, the
/// request id has settled that before this check.
async fn check_replaced_is_silent(manager: &Arc<MembershipManager>, name: &str) -> Result<(), JoinRefusal> {
    let state = manager.replica.latest.borrow().clone();
    let known = state.active_members().find(|member| member.name == name);
    let Some(known) = known.filter(|known| known.incarnation > 0) else { return Ok(()) };
    let cluster_health = manager.health.cluster_health();
    let silence = cluster_health.members.get(&known.id).and_then(|seen| seen.last_contact);
    let silence = silence.filter(|silence| *silence < GONE_AFTER);
    let reaching = cluster_health.reaching(known.id, GONE_AFTER);
    if let (None, Some(other)) = (silence, reaching.first().and_then(|other| state.member(*other))) {
        return Err(JoinRefusal::Member(format!(
            "{name} is still running: the leader cannot reach it, but {} can; fix the network, or stop {name} first \
             [{}]",
            other.name,
            codes::REPLACES_LIVING
        )));
    }
    match silence {
        Some(silence) => Err(JoinRefusal::Member(format!(
            "{name} may still be running: it responded {} ms ago, and counts as down only after {} s without a \
             response; if it is down, try again in {} s; if it is running, stop it first, or remove it: hsraft member \
             remove {name} [{}]",
            silence.as_millis(),
            GONE_AFTER.as_secs(),
            (GONE_AFTER - silence).as_secs() + 1,
            codes::REPLACES_LIVING
        ))),
        None => Ok(()),
    }
}

fn issue_join_response(
    manager: &MembershipManager,
    id: MemberId,
    public_key: &[u8],
) -> Result<JoinResponse, JoinRefusal> {
    let state = manager.replica.latest.borrow().clone();
    if state.member(id).is_none_or(|member| member.state == MemberState::Removed) {
        return Err(JoinRefusal::Token(refusal_with_code(&Refusal::TokenUsed)));
    }
    let trust = manager.keys.trust(&state);
    let (sealing, successor) = manager.keys.sealing.both();
    let authority_key = unseal(&manager.keys.sealing.of(&state), &state, crate::sealing::CA_SECRET)
        .ok_or_else(|| JoinRefusal::Later("this member cannot unseal the CA key".into()))?;
    let certificate = pki::sign_member(
        &trust.issuer.0,
        &authority_key,
        public_key,
        id,
        &manager.replica.cluster_id,
        &manager.replica.world,
    )
    .map_err(|error| JoinRefusal::Member(error.to_string()))?;
    let others = state.active_members().filter(|member| member.id != id);
    let peers = others.map(|member| (member.id.0, member.peer_address.clone())).collect();
    let sealing_key = Blob(sealing.bytes().to_vec().into());
    let CaTrust { generation, chain, trusted, .. } = trust;
    let certificate = Blob(certificate.into());
    Ok(JoinResponse { member: id.0, certificate, sealing_key, peers, generation, chain, trusted, successor })
}

/// Equal for retries of one joiner with one token.
fn request_id(token: &str, public_key: &[u8]) -> RequestId {
    let mut hash = Sha256::new();
    hash.update(b"hsraft join");
    hash.update((token.len() as u64).to_be_bytes());
    hash.update(token);
    hash.update(public_key);
    let hash: [u8; 32] = hash.finalize().into();
    RequestId(u128::from_be_bytes(*hash.first_chunk().expect("32 bytes have a first 16")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_hash_of_a_token_admits_nobody() {
        let token = JoinToken { secret_sha256: Sha256::digest("secret").into(), ..JoinToken::default() };
        let admits = |secret: &str| {
            let proof = Blob(token.secret_sha256.to_vec().into());
            verify(&token, &TokenSecret { secret: secret.to_owned().into(), proof }).is_ok()
        };
        assert!(admits("secret") && !admits("") && !admits(&hex::encode(token.secret_sha256)));
    }
}
