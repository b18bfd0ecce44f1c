//! Named points at which a test may end a member, make it fail, or pause it.
//!
//! Releases have none: without the feature `enabled` the macro is empty and nothing can be armed. With it, a
//! failpoint costs one atomic load until one is armed. A failpoint that triggers first prints `failpoint NAME reached:
//! ACTION` to stderr: without that line, it was not tested.
//!
//! `failpoint!("log.purge.after")` can abort, panic or pause; `failpoint!("vote.save.before", Err)` can also return,
//! here `Err(error)`. Names are `subject.step[.before|.after]`, unique in the workspace.

#[cfg(feature = "enabled")]
mod armed;

#[cfg(feature = "enabled")]
pub use armed::{arm, fails, reached};

/// Whether this program has failpoints.
pub const ENABLED: bool = cfg!(feature = "enabled");

/// Environment variable with the failpoints to arm: `name=action;name=action`.
pub const VARIABLE: &str = "HSRAFT_FAILPOINTS";

/// Refuses: this program has no failpoints.
#[cfg(not(feature = "enabled"))]
pub fn arm(_text: &str) -> Result<(), String> {
    Err("this program was built without failpoints".into())
}

/// A named point at which a test may end this process, make it fail or pause it; empty without the
/// feature `enabled`. The second argument turns an `io::Error` into the value to return.
#[cfg(feature = "enabled")]
#[macro_export]
macro_rules! failpoint {
    ($name:literal) => {
        $crate::reached($name)
    };
    ($name:literal, $back:expr) => {
        if let Some(error) = $crate::fails($name) {
            return ($back)(error);
        }
    };
}

/// Empty: this program was built without failpoints.
#[cfg(not(feature = "enabled"))]
#[macro_export]
macro_rules! failpoint {
    ($name:literal) => {};
    ($name:literal, $back:expr) => {};
}
