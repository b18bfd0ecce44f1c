//! Keeps this member's certificate valid.

use std::{sync::Arc, time::Duration};

use state_machine::{Command, State};
use tokio::{sync::mpsc, time::sleep};

use crate::{
    interface::{error::StartError, options::Options},
    member::core::MemberCore,
    pki::{
        self, MemberTls,
        renewal::{RenewalRequest, RenewedCertificate, renew_if_due},
    },
    storage::identity::{Identity, MemberDir},
};

/// Interval of the expiry check.
const LOOK_EVERY: Duration = Duration::from_secs(3600);
/// Several changes in a row are handled once.
const GAP: Duration = Duration::from_millis(100);
/// After a failure.
const RETRY: Duration = Duration::from_secs(5);

/// Renews the certificate for the member's lifetime: checks after every change of State, on request, and once an hour.
/// New connections use the new certificate; old connections close by themselves (transport/listen.rs).
pub async fn renew_certificates(
    core: Arc<MemberCore>,
    mut identity: Identity,
    options: Options,
    mut requests: mpsc::Receiver<RenewalRequest>,
) {
    let mut latest = core.latest.clone();
    let mut request: Option<RenewalRequest> = None;
    loop {
        let state = latest.borrow_and_update().clone();
        let renewed = renew(&core, &mut identity, &state, &options, request.is_some());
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
        core.metrics.certificate_left(core.dialer.tls.left(&identity.certificate.0));
        let authority_left = core.dialer.tls.left(&identity.authority.0);
        core.metrics.authority_left.set(i64::try_from(authority_left.as_secs()).unwrap_or(i64::MAX));
        let behind = renewed.is_err() || !announce_renewal(&core, &identity, &state, &options.name).await;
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
        }
    }
}

fn renew(
    core: &MemberCore,
    identity: &mut Identity,
    state: &State,
    options: &Options,
    asked: bool,
) -> Result<(), StartError> {
    let mut next = identity.clone();
    if renew_if_due(&mut next, state, &core.sealing.of(state), &core.world, asked)? {
        world::failpoint!("certificate.save.before");
        MemberDir { disk: &*core.world.disk, folder: &options.data_dir }.put_identity(&next)?;
        world::failpoint!("certificate.swap.before");
        replace(&core.dialer.tls, &next).map_err(StartError::engine)?;
        *identity = next;
    }
    Ok(())
}

fn replace(tls: &MemberTls, identity: &Identity) -> Result<(), pki::PkiError> {
    identity.with_credentials(|credentials| tls.replace(credentials))
}

/// Reports that this member has a certificate of the new CA, if a rotation waits for it. False: report again.
async fn announce_renewal(core: &Arc<MemberCore>, identity: &Identity, state: &State, by: &str) -> bool {
    let generation = state.authority_generation();
    if !state.members_to_move().contains(&core.me) {
        return true;
    }
    if identity.generation != generation {
        return false;
    }
    let command = Command::MoveCertificate { member: core.me, generation };
    match core.propose(core.new_request(), by, command).await {
        Ok(_) => true,
        Err(error) => {
            tracing::info!(%error, "reporting the move to the new CA failed; retrying");
            false
        }
    }
}
