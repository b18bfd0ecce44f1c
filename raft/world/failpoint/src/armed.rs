//! Arms failpoints and executes their actions.

use std::{
    io,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

/// Duration of `pause`; longer than an election.
const PAUSE: Duration = Duration::from_millis(1500);

static ARMED: AtomicBool = AtomicBool::new(false);

fn announce(name: &str, action: &str) {
    eprintln!("failpoint {name} reached: {action}");
}

/// Executes the armed action.
pub fn reached(name: &'static str) {
    if ARMED.load(Ordering::Relaxed) {
        fail::fail_point!(name);
    }
}

/// Executes the armed action; returns an error for the action `return`.
pub fn fails(name: &'static str) -> Option<io::Error> {
    if ARMED.load(Ordering::Relaxed) {
        fail::fail_point!(name, |_| {
            announce(name, "return");
            Some(io::Error::other(format!("failpoint {name}")))
        });
    }
    None
}

/// Arms points: `name=action`, several with `;` between. Each acts once.
///
/// `abort` ends the process on the spot, as `kill -9` would; `panic` unwinds the task; `pause` blocks its thread for a
/// second and a half; `return` gives an error back, where the point can; `off` disarms.
pub fn arm(text: &str) -> Result<(), String> {
    for one in text.split(';').map(str::trim).filter(|one| !one.is_empty()) {
        let (name, action) = one.split_once('=').ok_or_else(|| format!("{one:?} is not name=action"))?;
        let (name, once) = (name.to_owned(), AtomicBool::new(false));
        let at = name.clone();
        match action {
            "abort" => fail::cfg_callback(name, move || {
                announce(&at, "abort");
                std::process::abort();
            }),
            "panic" => fail::cfg_callback(name, move || {
                if !once.swap(true, Ordering::Relaxed) {
                    announce(&at, "panic");
                    panic!("failpoint {at}");
                }
            }),
            "pause" => fail::cfg_callback(name, move || {
                if !once.swap(true, Ordering::Relaxed) {
                    announce(&at, "pause");
                    // The thread itself must block, as with a slow disk or a stopped process.
                    #[allow(clippy::disallowed_methods)]
                    std::thread::sleep(PAUSE);
                }
            }),
            "return" => fail::cfg(name, "1*return"),
            "off" => {
                fail::remove(name);
                Ok(())
            }
            other => return Err(format!("{other:?} is not one of abort, panic, pause, return, off")),
        }?;
        ARMED.store(true, Ordering::Relaxed);
    }
    Ok(())
}
