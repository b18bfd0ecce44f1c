//! Checks before a member is created whether this machine has disk space, and whether its disk is fast enough.
//!
//! Only new members are refused. A member that has data is started whatever its disk does at that moment.

use std::{io, path::Path, time::Duration};

use raft::{
    StartError,
    timing_profile::{LatencyStats, SYNC_MAX, time_appends},
};
use state_machine::Timestamp;
use url::Url;
use world::World;

use crate::{
    certificates::tls,
    options::{MemberStart, Options},
};

/// Enough for a hundredth; a fast disk needs a fifth of a second for them.
const SYNCS: usize = 100;
const SYNCS_WITHIN: Duration = Duration::from_secs(2);
/// A neighbour's noise passes; a slow disk is slow each time.
const ROUNDS: usize = 3;

/// Measures, and refuses or warns as the options say. To be called before the start.
pub async fn check(options: &Options, world: &World) -> Result<(), StartError> {
    processor()?;
    if matches!(options.start, MemberStart::Continue) || raft::has_identity(&*world.disk, &options.data_dir) {
        return Ok(());
    }
    let append = appends(options, world)?.map(|spans| spans.p99);
    free_space(options, world)?;
    judge_disk(append, options)
}

/// `sync`: the 99th percentile. Up to the limit the cluster's timing follows the disk.
fn judge_disk(sync: Option<Duration>, options: &Options) -> Result<(), StartError> {
    let Some(sync) = sync.filter(|sync| *sync > SYNC_MAX) else { return Ok(()) };
    let why = format!(
        "the disk is too slow: the p99 sync latency is {} ms, and the limit is {} ms; use a faster disk, or set \
         cluster.timing_check: warn; measure again with: hsraft member check perf",
        sync.as_millis(),
        SYNC_MAX.as_millis()
    );
    match options.timing_must_hold {
        true => Err(StartError::UnsuitableMachine(why)),
        false => {
            tracing::warn!(why, "starting anyway");
            Ok(())
        }
    }
}

/// Below its limit a member refuses writes, and with them the first entries of its cluster.
pub(crate) fn free_space(options: &Options, world: &World) -> Result<(), StartError> {
    let (folder, needed) = (&options.data_dir, options.space.low_bytes);
    // The folder may not exist yet.
    let mut folders = folder.ancestors().chain([Path::new(".")]);
    let free = folders.find_map(|above| world.disk.free_bytes(above).ok()).flatten();
    let Some(free) = free.filter(|free| *free < needed) else { return Ok(()) };
    let why = format!(
        "{} MiB are free, and a new member needs more than {} (cluster.disk_low_mib); free some space or enlarge the \
         volume, then run the same command again",
        free >> 20,
        needed >> 20
    );
    Err(StartError::Disk {
        path: folder.display().to_string(),
        source: io::Error::new(io::ErrorKind::StorageFull, why),
    })
}

/// RocksDB computes its checksums with these instructions (deploy/build/rocksdb.sh); without them the process would end with an
/// illegal instruction.
#[cfg(target_arch = "x86_64")]
fn processor() -> Result<(), StartError> {
    if is_x86_feature_detected!("sse4.2") && is_x86_feature_detected!("pclmulqdq") {
        return Ok(());
    }
    let why = "this processor lacks SSE 4.2 or PCLMULQDQ; for a virtual machine, set the processor type to \"host\"";
    Err(StartError::UnsuitableMachine(why.to_owned()))
}

/// The program asks an arm64 processor what it can by itself.
#[cfg(not(target_arch = "x86_64"))]
fn processor() -> Result<(), StartError> {
    Ok(())
}

/// What is wrong with the certificate files that the configuration names.
pub fn files(options: &Options, world: &World) -> Vec<String> {
    let server = Url::parse(&options.settings.server_url).ok();
    let name = server.as_ref().and_then(Url::host_str).unwrap_or_default().to_lowercase();
    let relay = options.relay.as_ref().and_then(|relay| relay.tls.as_ref());
    let mut wrong = Vec::new();
    match options.client_tls.as_ref().map(|files| (files, tls::ServedCertificate::load(files, &*world.disk))) {
        Some((_, Err(error))) => wrong.push(format!("the server certificate is invalid: {error}")),
        Some((files, Ok(certificate))) => {
            if let Err(why) = certificate.facts().refuse(&name, Timestamp(world.clock.now_ms())) {
                wrong.push(format!("{}: {why}", files.cert.display()));
            }
        }
        None => {}
    }
    if let Some(files) = relay.filter(|relay| options.client_tls.as_ref() != Some(relay))
        && let Err(error) = tls::ServedCertificate::load(files, &*world.disk)
    {
        wrong.push(format!("the relay's certificate is invalid: {error}"));
    }
    wrong
}

/// The best of some rounds.
fn appends(options: &Options, world: &World) -> Result<Option<LatencyStats>, StartError> {
    let folder = &options.data_dir;
    let disk = |source| StartError::Disk { path: folder.display().to_string(), source };
    world.disk.create_dir_all(folder).map_err(disk)?;
    let mut best: Option<LatencyStats> = None;
    for _ in 0..ROUNDS {
        let Some(spans) = time_appends(&*world.disk, folder, SYNCS, SYNCS_WITHIN).map_err(disk)? else { break };
        best = Some(best.filter(|best| best.p99 <= spans.p99).unwrap_or(spans));
        if spans.p99 <= SYNC_MAX {
            break;
        }
    }
    Ok(best)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_disk_is_refused_unless_the_check_only_warns() {
        let mut options = Options::new("hs1", "data");
        judge_disk(Some(SYNC_MAX), &options).unwrap();
        let refused = judge_disk(Some(SYNC_MAX * 2), &options).unwrap_err();
        assert_eq!((refused.exit_code(), refused.code().number), (16, 3116));
        let message = refused.to_string();
        assert!(message.contains("2000 ms") && message.contains("hsraft member check perf"), "{message}");
        options.timing_must_hold = false;
        judge_disk(Some(SYNC_MAX * 2), &options).unwrap();
    }

    #[tokio::test]
    async fn existing_member_is_not_checked() {
        let (world, folder) = (world::real::world(), tempfile::tempdir().unwrap());
        let mut options = Options::new("hs1", folder.path());
        options.space.low_bytes = 1 << 60;
        world.disk.write(&folder.path().join("identity"), b"a member's").unwrap();
        check(&options, &world).await.unwrap();
    }

    #[tokio::test]
    async fn no_member_is_created_on_a_nearly_full_volume() {
        let folder = tempfile::tempdir().unwrap();
        let mut options = Options::new("hs1", folder.path());
        options.space.low_bytes = 1 << 60;
        let refused = check(&options, &world::real::world()).await.unwrap_err();
        assert_eq!(refused.exit_code(), 16);
        assert!(crate::certificates::acme::error_chain(&refused).contains("cluster.disk_low_mib"), "{refused}");
    }
}
