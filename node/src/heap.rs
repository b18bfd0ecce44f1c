//! Gives freed memory back to the system: glibc keeps what a burst of connections needed, unless it is asked.

use std::{path::Path, sync::Arc, time::Duration};

use world::Disk;

const CHECK_EVERY: Duration = Duration::from_secs(5);

/// Must run before the process has threads.
///
/// glibc has eight arenas for each core, and each keeps its own peak. After freeing one snapshot, it also stops mapping
/// buffers of that size separately, and then cannot return them. Together that doubles the heap of a busy member.
#[allow(unsafe_code, reason = "mallopt takes no pointer")]
pub fn configure() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        use std::ffi::c_int;

        unsafe extern "C" {
            safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
        }
        const M_TRIM_THRESHOLD: c_int = -1;
        const M_MMAP_THRESHOLD: c_int = -3;
        const M_ARENA_MAX: c_int = -8;
        let cores = std::thread::available_parallelism().map_or(2, |cores| cores.get().clamp(2, 64) as c_int);
        for (variable, parameter, value) in [
            ("MALLOC_ARENA_MAX", M_ARENA_MAX, cores),
            ("MALLOC_MMAP_THRESHOLD_", M_MMAP_THRESHOLD, 1 << 20),
            ("MALLOC_TRIM_THRESHOLD_", M_TRIM_THRESHOLD, 4 << 20),
        ] {
            if std::env::var_os(variable).is_none() {
                mallopt(parameter, value);
            }
        }
    }
}

/// Trims the heap once the process has stopped growing.
pub async fn trim_after_bursts(disk: Arc<dyn Disk>) {
    watch_growth(|| resident_kb(&*disk), async || drop(tokio::task::spawn_blocking(trim).await)).await;
}

async fn watch_growth(resident_kb: impl Fn() -> Option<u64>, trim: impl AsyncFn()) {
    let (mut trimmed, mut before) = (0, 0);
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        let Some(now) = resident_kb() else { continue };
        let growth = significant_growth_kb(now);
        if now > trimmed + growth && now < before + growth {
            trim().await;
            trimmed = resident_kb().unwrap_or(now);
        }
        (trimmed, before) = (trimmed.min(now), now);
    }
}

/// Trimming walks the whole heap, so a member at rest does not do it, and a small one can afford it sooner.
fn significant_growth_kb(resident_kb: u64) -> u64 {
    (resident_kb / 32).clamp(1024, 8 * 1024)
}

fn resident_kb(disk: &dyn Disk) -> Option<u64> {
    let status = String::from_utf8(disk.read(Path::new("/proc/self/status")).ok()??).ok()?;
    status.split_once("RssAnon:")?.1.split_whitespace().next()?.parse().ok()
}

#[allow(unsafe_code, reason = "malloc_trim takes no pointer, and any thread may call it")]
fn trim() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        unsafe extern "C" {
            safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
        }
        malloc_trim(0);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    /// The indexes of the sizes at which the heap is trimmed.
    async fn trims(megabytes: &[u64]) -> Vec<usize> {
        let (begun, trims) = (tokio::time::Instant::now(), RefCell::new(Vec::new()));
        let step = || (begun.elapsed().as_secs() / CHECK_EVERY.as_secs()) as usize;
        let watch =
            watch_growth(|| megabytes.get(step()).map(|mb| mb * 1024), async || trims.borrow_mut().push(step()));
        let _ = tokio::time::timeout(CHECK_EVERY * 20, watch).await;
        trims.into_inner()
    }

    #[tokio::test(start_paused = true)]
    async fn a_small_heap_is_trimmed_after_less_growth() {
        assert_eq!(trims(&[0, 68, 68, 69, 73, 73, 73]).await, [2, 5]);
        assert_eq!(trims(&[0, 968, 968, 969, 973, 973, 977]).await, [2, 6]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_heap_is_trimmed_once_after_each_burst() {
        assert_eq!(trims(&[1, 1, 100, 200, 201, 202, 202, 300, 300, 300]).await, [4, 8]);
        assert!(resident_kb(&*world::real::world().disk).is_some_and(|kb| kb > 0));
    }
}
