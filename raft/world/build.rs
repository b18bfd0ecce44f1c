//! Links the RocksDB that `deploy/build/rocksdb.sh` keeps in the cache, so that no profile, clone or editor compiles it again.

use std::{
    env,
    process::{Command, Stdio},
};

/// The value of ROCKSDB_LIB_DIR in `.cargo/config.toml`. With any value, librocksdb-sys compiles nothing itself.
const FROM_CACHE: &str = "hsraft-cache";

fn main() {
    for variable in ["ROCKSDB_LIB_DIR", "ROCKSDB_COMPILE", "HSRAFT_CACHE"] {
        println!("cargo::rerun-if-env-changed={variable}");
    }
    let is_compiled_by_cargo =
        env::var("ROCKSDB_COMPILE").is_ok_and(|value| value == "1" || value.eq_ignore_ascii_case("true"));
    if is_compiled_by_cargo || !env::var("ROCKSDB_LIB_DIR").is_ok_and(|value| value == FROM_CACHE) {
        return;
    }
    if env::var("TARGET") != env::var("HOST") {
        return println!("cargo::error=to cross-compile, run `make package ARCH=…`, or set ROCKSDB_COMPILE=1");
    }
    let profile = env::var("PROFILE").expect("Cargo says debug or release");
    let built = Command::new("../../deploy/build/rocksdb.sh").arg(profile).stderr(Stdio::inherit()).output();
    let built = built.expect("the repository has deploy/build/rocksdb.sh");
    assert!(built.status.success(), "RocksDB did not compile; deploy/build/prepare.sh installs what it needs");
    let folder = String::from_utf8_lossy(&built.stdout);
    println!("cargo::rustc-link-search=native={}", folder.trim_end());
    println!("cargo::rerun-if-changed={}/librocksdb.a", folder.trim_end());
}
