//! Keeps this member's certificate valid.

use std::{sync::Arc, time::Duration};

use state_machine::{Command, State};
use tokio::{sync::mpsc, time::sleep};

use crate::{
    interface::error::StartError,
    keys::Keys,
    pki::{
        self, MemberTls,
        renewal::{RenewalRequest, RenewedCertificate, certificate_time_ms, renew_if_due},
    },
    runtime::cluster_clock::{ClusterClock, ClusterTime, FUTURE_LIMIT_MS},
    storage::identity::Identity,
};

/// Interval of the expiry check.
const LOOK_EVERY: Duration = Duration::from_secs(3600);
/// Several changes in a row are handled once.
const GAP: Duration = Duration::from_millis(100);
const CLOCK_CHECK_EVERY: Duration = Duration::from_secs(1);
/// After a failure.
const RETRY: Duration = Duration::from_secs(5);

/// Renews the certificate for the member's lifetime: checks after every change of State or step of the clock, on
/// request, and once an hour.
/// New connections use the new certificate; old connections close by themselves (transport/listen.rs).
pub async fn renew_certificates(keys: Arc<Keys>, name: String, mut requests: mpsc::Receiver<RenewalRequest>) {
    let mut latest = keys.replica.latest.clone();
    let mut request: Option<RenewalRequest> = None;
    loop {
        let state = latest.borrow_and_update().clone();
        let time = keys.replica.clock.read();
        let renewed = renew(&keys, &state, time, request.is_some()).await;
        let identity = keys.identity.lock().await.clone();
        if let Err(error) = &renewed {
            tracing::warn!(%error, "certificate renewal failed; retrying");
        }
        if let Some(asked) = request.take() {
            let info = pki::PeerCertificateInfo::of(&identity.certificate.0);
            let done = renewed.as_ref().map_err(ToString::to_string).and_then(|_| info.ok_or("unreadable".into()));
            // The requester may be gone.
            _ = asked
                .send(done.map(|info| RenewedCertificate { serial: info.serial, not_after_ms: info.not_after_ms }));
        }
        keys.replica.metrics.certificate_left(keys.replica.dialer.tls.left(&identity.certificate.0));
        let authority_left = keys.replica.dialer.tls.left(&identity.authority.0);
        keys.replica.metrics.authority_left.set(i64::try_from(authority_left.as_secs()).unwrap_or(i64::MAX));
        let behind = renewed.is_err() || !announce_renewal(&keys, &identity, &state, &name).await;
        let next = if behind { RETRY } else { LOOK_EVERY };
        tokio::select! { biased;
            asked = requests.recv() => match asked {
                Some(asked) => request = Some(asked),
                None => return,
            },
            moved = latest.changed() => {
                if moved.is_err() {
                    return;
                }
                sleep(GAP).await;
            }
            () = sleep(next) => {}
            () = clock_changes(&keys.replica.clock, time) => {}
        }
    }
}

/// Returns when the time has jumped, or a majority begins or ceases to confirm it.
async fn clock_changes(clock: &ClusterClock, mut before: ClusterTime) {
    loop {
        sleep(CLOCK_CHECK_EVERY).await;
        let now = clock.read();
        if now.trust != before.trust || certificate_time_ms(now).abs_diff(certificate_time_ms(before)) > FUTURE_LIMIT_MS
        {
            return;
        }
        before = now;
    }
}

async fn renew(keys: &Keys, state: &State, time: ClusterTime, asked: bool) -> Result<(), StartError> {
    let mut identity = keys.identity.lock().await;
    let mut next = identity.clone();
    if renew_if_due(&mut next, state, &keys.sealing.of(state), &keys.replica.world, time, asked)? {
        world::failpoint!("certificate.save.before");
        keys.store_identity(&next).await?;
        world::failpoint!("certificate.swap.before");
        replace(&keys.replica.dialer.tls, &next).map_err(StartError::engine)?;
        *identity = next;
    }
    Ok(())
}

fn replace(tls: &MemberTls, identity: &Identity) -> Result<(), pki::PkiError> {
    identity.with_credentials(|credentials| tls.replace(credentials))
}

/// Reports that this member has a certificate of the new CA, if a rotation waits for it. False: report again.
async fn announce_renewal(keys: &Arc<Keys>, identity: &Identity, state: &State, by: &str) -> bool {
    let generation = state.authority_generation();
    if !state.members_to_move().contains(&keys.replica.me) {
        return true;
    }
    if identity.generation != generation {
        return false;
    }
    let command = Command::MoveCertificate { member: keys.replica.me, generation };
    match keys.requests.propose(keys.replica.new_request(), by, command).await {
        Ok(_) => true,
        Err(error) => {
            tracing::info!(%error, "reporting the move to the new CA failed; retrying");
            false
        }
    }
}
