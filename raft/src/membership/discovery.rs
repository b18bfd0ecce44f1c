//! Finds members whose address has changed, and lets them correct it in State.
//!
//! A member that reaches another only at an address that is not in State says so in its health reports. The others then
//! try that address too, and the member itself announces it once nobody reaches it at the old one.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use crate::{health::Detour, membership::MembershipManager};

const CHECK_EVERY: Duration = Duration::from_secs(2);
/// The name of a member that is connected is looked up this often, so that `status` shows when that fails.
const RESOLVE_EVERY: Duration = Duration::from_secs(15);
/// Seven members with two address families, and some records that are outdated.
const RECORDS_MAX: usize = 20;

/// Runs for the member's lifetime.
pub async fn follow_addresses(manager: Arc<MembershipManager>) {
    let mut verified = BTreeMap::new();
    loop {
        sleep(CHECK_EVERY).await;
        futures::join!(guess_from_server_name(&manager), find_detours(&manager, &mut verified));
        adopt_reported_address(&manager);
        store_addresses(&manager).await;
    }
}

async fn guess_from_server_name(manager: &MembershipManager) {
    let url = manager.replica.latest.borrow().settings().server_url.parse::<hyper::Uri>().ok();
    let mut hosts: Vec<IpAddr> = Vec::new();
    if let Some(name) = url.as_ref().and_then(hyper::Uri::host).filter(|_| !manager.health.quorum().can_commit()) {
        let records = manager.replica.dialer.resolve(&format!("{name}:0")).await.unwrap_or_default();
        hosts.extend(records.iter().take(RECORDS_MAX).map(SocketAddr::ip));
        // A dial may end before it has come to the last one.
        let first = manager.replica.world.entropy.below(hosts.len() as u64);
        hosts.rotate_left(first as usize);
    }
    manager
        .replica
        .others()
        .into_iter()
        .for_each(|member| manager.replica.dialer.book.set_guesses(member, hosts.clone()));
}

/// `verified`: when each advertised address was last found to lead to the address in use.
async fn find_detours(manager: &MembershipManager, verified: &mut BTreeMap<(String, String), Instant>) {
    let dialer = &manager.replica.dialer;
    verified.retain(|_, at| at.elapsed() < RESOLVE_EVERY);
    let unverified = manager.replica.others().into_iter().filter_map(|member| {
        let addresses = (dialer.book.advertised(member)?, dialer.book.last_working(member)?);
        let is_connected = dialer.links.get(member, |link| link.answered_within(dialer.fresh()))?;
        (is_connected && !verified.contains_key(&addresses)).then_some((member, addresses))
    });
    let checks = unverified.map(|(member, (advertised, used))| async move {
        let resolved = dialer.resolve(&advertised).await.unwrap_or_default();
        // Another address may just have been faster.
        let is_same = resolved.iter().any(|address| address.to_string() == used);
        let result = if is_same { Ok(()) } else { dialer.try_address(member, &advertised).await };
        (member, advertised, used, result)
    });
    let mut detours = BTreeMap::new();
    for (member, advertised, used, result) in join_all(checks.collect::<Vec<_>>()).await {
        match result {
            Ok(()) => _ = verified.insert((advertised, used), Instant::now()),
            // The member may have stopped meanwhile.
            Err(_) if dialer.try_address(member, &used).await.is_err() => {}
            Err(failure) => _ = detours.insert(member.0, Detour { address: used, failure }),
        }
    }
    manager.health.tracker.inner().detours = detours;
}

/// A host name stays: it is DNS that has to follow.
fn adopt_reported_address(manager: &MembershipManager) {
    let own = &manager.replica.dialer.greeter.address;
    let old = own.borrow().clone();
    let reports = manager.replica.others().into_iter().filter_map(|member| manager.health.tracker.report_of(member));
    let detours = reports.filter(|report| report.reaches.contains(&manager.replica.me.0)).map(|mut report| {
        let detour = report.detours.remove(&manager.replica.me.0).filter(|detour| detour.failure.address == old)?;
        detour.address.parse::<SocketAddr>().ok()
    });
    let (Some(found), Ok(before)) = (detours.collect::<Option<Vec<_>>>(), old.parse::<SocketAddr>()) else { return };
    let votes = |address: &SocketAddr| found.iter().filter(|other| *other == address).count();
    if let Some(new) = found.iter().max_by_key(|address| (address.is_ipv4() == before.is_ipv4(), votes(address))) {
        tracing::warn!(old, %new, "the other members reach this host only at another address; advertising that one");
        own.send_replace(new.to_string());
    }
}

/// For a start at which DNS is down, or State is outdated.
async fn store_addresses(manager: &MembershipManager) {
    if manager.replica.latest.borrow().member(manager.replica.me).is_none() {
        return;
    }
    let mut identity = manager.keys.identity.lock().await;
    let mut next = identity.clone();
    next.peers = manager
        .replica
        .others()
        .into_iter()
        .filter_map(|id| Some((id.0, manager.replica.dialer.book.last_working(id)?)))
        .collect();
    if next.address_is_learned {
        next.address.clone_from(&manager.replica.dialer.greeter.address.borrow());
    }
    if (&next.peers, &next.address) != (&identity.peers, &identity.address) {
        match manager.keys.store_identity(&next).await {
            Ok(()) => *identity = next,
            Err(error) => tracing::debug!(%error, "cannot store the members' addresses; retrying"),
        }
    }
}
