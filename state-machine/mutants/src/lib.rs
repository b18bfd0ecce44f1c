//! Mutants: deliberate errors, one at a time, that the simulation must find (`cargo sim mutants`).
//!
//! They exist only in builds with the feature `enabled`. In all other builds [`is_active`] is the constant `false`, so
//! the compiler removes them. Each mutant is at the place where the real error would be, and is listed in
//! `chaos-tests/src/sim/mutants.rs`.

#[cfg(feature = "enabled")]
static ACTIVE: std::sync::OnceLock<&'static str> = std::sync::OnceLock::new();

/// Activates a mutant until the process ends.
#[cfg(feature = "enabled")]
pub fn activate(name: &'static str) {
    ACTIVE.set(name).expect("one mutant at a time");
}

/// Whether this mutant is active.
#[cfg(feature = "enabled")]
#[inline]
pub fn is_active(name: &str) -> bool {
    ACTIVE.get().is_some_and(|chosen| *chosen == name)
}

/// Whether this mutant is active: never, in this build.
#[cfg(not(feature = "enabled"))]
#[inline]
pub const fn is_active(_name: &str) -> bool {
    false
}

/// A number below `bound` that differs on every call, like the iteration order of hash maps.
pub fn hash_order(bound: u128) -> u128 {
    static MAPS: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(0);
    u128::from(MAPS.fetch_add(1, std::sync::atomic::Ordering::Relaxed)) % bound
}

#[cfg(feature = "enabled")]
thread_local! {
    static REMOVED_CHECKS: std::cell::RefCell<Vec<String>> = const { std::cell::RefCell::new(Vec::new()) };
}

/// Disables exactly these authorization checks on this thread, so that a property test can show that it needs each.
#[cfg(feature = "enabled")]
pub fn remove_checks(names: &[&str]) {
    REMOVED_CHECKS.set(names.iter().map(|name| (*name).to_owned()).collect());
}

/// Whether a test has disabled this authorization check.
#[cfg(feature = "enabled")]
pub fn is_removed(check: &str) -> bool {
    REMOVED_CHECKS.with_borrow(|removed| removed.iter().any(|name| name == check))
}

/// Whether a test has disabled this authorization check: never, in this build.
#[cfg(not(feature = "enabled"))]
#[inline]
pub const fn is_removed(_check: &str) -> bool {
    false
}
