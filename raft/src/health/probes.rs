//! Probes every other member, keeps the connections to it open, and measures their throughput now and then.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use state_machine::{MemberId, MemberState};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, sleep_until, timeout, timeout_at},
};
use tokio_util::sync::CancellationToken;
use tonic::Code;

use crate::{
    encoding::PeerMethod,
    health::{monitor::HealthMonitor, probe_stream::ProbeStream},
    interface::status::Quorum,
    transport::{
        self, Client, Dialer,
        link::{Lane, Link, PROBE_EVERY, PendingReport, ProbeResponse},
    },
};

/// Between two looks for links without a throughput. The first is late, so that a member that starts catches up first.
const MEASURE_LOOK_EVERY: Duration = Duration::from_secs(10);
/// A test sends a megabyte at most, and traffic between clouds costs money.
const MEASURE_EVERY: Duration = Duration::from_secs(6 * 3600);
/// Each round opens TCP's window for the next.
const TEST_BYTES: [usize; 5] = [32 << 10, 64 << 10, 128 << 10, 256 << 10, 512 << 10];
/// A round that takes this long is the last one: the test competes with real traffic.
const TEST_ROUND_ENOUGH: Duration = Duration::from_millis(700);
const TEST_ROUND_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs one probe loop for each link.
pub async fn probe_members(health: Arc<HealthMonitor>) {
    let (mut running, mut loops) = (BTreeMap::new(), FuturesUnordered::new());
    let links = &health.replica.dialer.links;
    loop {
        health.replica.others().into_iter().for_each(|member| links.with(member, |_| ()));
        for to in links.map(|_| ()).into_keys() {
            if has_left(&health, to) {
                running.remove(&to);
                links.remove(to);
                continue;
            }
            running.entry(to).or_insert_with(|| {
                let stop = CancellationToken::new();
                loops.push(stop.clone().run_until_cancelled_owned(probe(&health, to)));
                stop.drop_guard()
            });
        }
        tokio::select! { biased;
            Some(_) = loops.next() => {}
            () = sleep(if running.is_empty() { PROBE_EVERY * 2 } else { PROBE_EVERY }) => {}
        }
    }
}

fn has_left(health: &HealthMonitor, member: MemberId) -> bool {
    let is_removed =
        health.replica.latest.borrow().member(member).is_some_and(|known| known.state == MemberState::Removed);
    is_removed && {
        let status = health.replica.status();
        !status.voters.contains(&member) && !status.learners.contains(&member)
    }
}

async fn probe(health: &HealthMonitor, to: MemberId) {
    let (dialer, links) = (&health.replica.dialer, &health.replica.dialer.links);
    let (mut stream, mut report) = (None::<ProbeStream>, None);
    loop {
        let (begun, within) = (Instant::now(), dialer.timeout(to));
        links.with(to, Link::begin_probe);
        let answer = match &mut stream {
            Some(stream) => probe_in_stream(stream, report.take(), within).await.map(Some),
            None => probe_once(dialer.control(to), within).await,
        };
        let has_stream_ended = stream.take_if(|_| answer.is_none()).is_some();
        if let Some(response) = answer {
            if let Some(facts) = response.as_ref().and_then(|response| response.member.as_ref()) {
                health.replica.clock.record(to, facts.clock_ms, begun.elapsed());
                health.tracker.inner().staleness.note_applied_elsewhere(facts.applied);
            }
            if stream.is_none() && response.is_some() {
                let (sender, reports) = mpsc::channel(1);
                links.with(to, |link| link.reports = Some(sender));
                stream = Some(ProbeStream::new(dialer.control(to), reports));
            }
            links.with(to, |link| link.answered(begun.elapsed(), response));
            open_log_lane(dialer, to, within);
        }
        for lane in links.with(to, |link| link.close_stalled(within)) {
            tracing::debug!(member = %to, ?lane, "closed a connection that made no progress");
        }
        let next = begun + interval(health, to);
        match &mut stream {
            // A report does not wait: the probe is sent early instead.
            Some(stream) => report = timeout_at(next, stream.reports.recv()).await.ok().flatten(),
            // Streams also end when certificates change.
            None if has_stream_ended => {}
            None => sleep_until(next).await,
        }
    }
}

/// Nothing urgent depends on the link between two followers while their leader has its quorum.
fn interval(health: &HealthMonitor, to: MemberId) -> Duration {
    let leader = health.replica.leadership.borrow().leader;
    let are_followers = leader != Some(health.replica.me) && leader != Some(to) && health.quorum() == Quorum::Available;
    if are_followers { PROBE_EVERY * 2 } else { PROBE_EVERY }
}

/// The inner `None` is the answer of a member that refuses this member.
async fn probe_once(client: Client, within: Duration) -> Option<Option<ProbeResponse>> {
    match transport::call(client, PeerMethod::Probe, Bytes::new(), within).await {
        Ok(response) => Some(Some(response)),
        Err(status) => (status.code() == Code::PermissionDenied).then_some(None),
    }
}

async fn probe_in_stream(
    stream: &mut ProbeStream,
    pending: Option<PendingReport>,
    within: Duration,
) -> Option<ProbeResponse> {
    let (begun, report) = (Instant::now(), pending.as_ref().map(|pending| pending.report.clone()));
    let (response, report_response) = timeout(within, stream.probe(report)).await.ok()?.ok()?;
    if let Some((pending, report_response)) = pending.zip(report_response) {
        _ = pending.reply.send((report_response, begun.elapsed()));
    }
    Some(response)
}

fn open_log_lane(dialer: &Dialer, to: MemberId, within: Duration) {
    if !dialer.links.with(to, |link| link.is_connected(Lane::Log)) {
        let call = transport::call::<()>(dialer.shared(to, Lane::Log), PeerMethod::Discard, Bytes::new(), within);
        // After a failure the next probe tries again.
        dialer.tasks.spawn(async move { drop(call.await) });
    }
}

/// Tests one link at a time, since they share the uplink.
pub async fn measure_throughput(health: Arc<HealthMonitor>) {
    let dialer = &health.replica.dialer;
    let is_due = |link: &Link| {
        link.response().is_some()
            && link.answered_within(dialer.fresh())
            && link.throughput_age().is_none_or(|age| age >= MEASURE_EVERY)
    };
    loop {
        sleep(MEASURE_LOOK_EVERY).await;
        for (to, _) in dialer.links.map(is_due).into_iter().filter(|(_, is_due)| *is_due) {
            let is_busy = dialer.links.transferred_at().is_some_and(|at| at.elapsed() < MEASURE_LOOK_EVERY);
            if !is_busy && let Ok(Some((bytes, took))) = timeout(TEST_ROUND_TIMEOUT * 2, test(dialer, to)).await {
                dialer.links.with(to, |link| link.measured(bytes as u64, took));
            }
        }
    }
}

/// The bytes of the last round, and how much longer than a round trip they took.
async fn test(dialer: &Dialer, to: MemberId) -> Option<(usize, Duration)> {
    let client = dialer.channel(to, Lane::Background);
    let send = async |bytes: usize| {
        let begun = Instant::now();
        transport::call::<()>(client.clone(), PeerMethod::Discard, vec![0; bytes], TEST_ROUND_TIMEOUT).await.ok()?;
        Some(begun.elapsed())
    };
    send(0).await?;
    let (round_trip, mut last) = (dialer.links.get(to, Link::round_trip)??, None);
    for bytes in TEST_BYTES {
        let took = send(bytes).await?.saturating_sub(round_trip);
        last = Some((bytes, took));
        if took >= TEST_ROUND_ENOUGH {
            break;
        }
    }
    last
}
