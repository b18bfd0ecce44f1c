//! Keeps RocksDB from closing a database while the process runs C's exit handlers.
//!
//! The handlers destroy a mutex that closing needs, and RocksDB then aborts. A member that is dropped closes on its
//! writer thread, a moment later. `hsraft` exits without the handlers, but tests and examples cannot.

use std::{
    ops::Deref,
    sync::{Once, RwLock},
};

use rocksdb::DB;

/// Shared while a database closes; exclusive from the exit on.
static CLOSING: RwLock<()> = RwLock::new(());

/// A database that is closed before the exit handlers run, or not at all.
pub struct OpenDb(Option<DB>);

impl OpenDb {
    pub fn new(db: DB) -> OpenDb {
        // Handlers run in reverse order, so this one runs before those of everything that opening has created.
        static REGISTER: Once = Once::new();
        REGISTER.call_once(register_exit_handler);
        OpenDb(Some(db))
    }
}

impl Deref for OpenDb {
    type Target = DB;

    fn deref(&self) -> &DB {
        self.0.as_ref().expect("it is taken only when dropped")
    }
}

impl Drop for OpenDb {
    fn drop(&mut self) {
        let _closing = CLOSING.read();
        self.0 = None;
    }
}

#[allow(unsafe_code, reason = "atexit only stores the address of a function without arguments")]
fn register_exit_handler() {
    unsafe extern "C" {
        safe fn atexit(handler: extern "C" fn()) -> std::ffi::c_int;
    }
    extern "C" fn stop_closing() {
        std::mem::forget(CLOSING.write());
    }
    atexit(stop_closing);
}
