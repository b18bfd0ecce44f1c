//! The packages say what their program needs, and a release is refused if the oldest supported system lacks any of it.
#![cfg(target_os = "linux")]
#![allow(clippy::disallowed_methods, reason = "a test writes the source of its own program")]

use std::{
    path::Path,
    process::{Command, Output},
};

use tempfile::TempDir;
use test_support::skip;

use super::alerts::root;

/// Since glibc 2.28, the oldest supported.
const OLD_GLIBC: &str = "statx";
/// Since glibc 2.30.
const NEW_GLIBC: &str = "gettid";
/// `std::thread::_State::~_State()`, since GCC 6.
const LIBSTDCXX: &str = "_ZNSt6thread6_StateD2Ev";
const CXX_ABI: &str = "__cxa_throw_bad_array_new_length";
const LIBGCC: &str = "_Unwind_GetIPInfo";

#[test]
fn a_program_for_the_oldest_glibc_is_portable() {
    Program::calling(&[OLD_GLIBC], &[]).needs("portable");
}

#[test]
fn a_release_that_needs_more_is_not_packed() {
    for (function, flags, reason) in [
        (NEW_GLIBC, &[][..], "needs GLIBC_2.30 of libc.so.6: gettid"),
        (LIBSTDCXX, &[], "needs GLIBCXX_3.4.22 of libstdc++.so.6"),
        (CXX_ABI, &[], "needs CXXABI_1.3.8 of libstdc++.so.6"),
        (LIBGCC, &[], "needs GCC_4.2.0 of libgcc_s.so.1"),
        (OLD_GLIBC, &["-Wl,--no-as-needed"], "needs libstdc++.so.6"),
        (OLD_GLIBC, &["-Wl,--dynamic-linker=/opt/ld.so"], "is loaded by /opt/ld.so"),
    ] {
        let program = Program::calling(&[function], flags);
        let dist = program.folder.path().join("dist");
        let output = program.run("pack.sh", "--portable", Some(&dist));
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && complaint.contains(reason), "{reason}: {complaint}");
        assert!(!dist.exists(), "{reason}: nothing is written");
    }
}

#[test]
fn dependencies_are_those_of_the_program() {
    let portable = Program::calling(&[OLD_GLIBC], &[]);
    let native = Program::calling(&[OLD_GLIBC, NEW_GLIBC, LIBSTDCXX, CXX_ABI, LIBGCC], &[]);
    assert_eq!(portable.needs("rpm"), "libc.so.6()(64bit), libc.so.6(GLIBC_2.28)(64bit)");
    assert!(native.needs("rpm").contains("libstdc++.so.6(CXXABI_1.3.8)(64bit)"));
    assert_eq!(portable.needs("deb"), "libc6 (>= 2.28)");

    if !Path::new("/var/lib/dpkg/info").exists() {
        return skip("dependencies_are_those_of_the_program", "only dpkg knows Debian's packages of other libraries");
    }
    // Which version of GCC Debian names for a symbol depends on the architecture.
    let depends = native.needs("deb");
    assert!(depends.starts_with("libc6 (>= 2.30), libgcc-s1 (>= 4."), "{depends}");
    assert!(depends.contains(", libstdc++6 (>= 6)"), "{depends}");
}

/// One that is only read, never run.
struct Program {
    folder: TempDir,
}

impl Program {
    /// Without the start files, which would need this machine's glibc.
    fn calling(functions: &[&str], flags: &[&str]) -> Program {
        let folder = tempfile::tempdir().unwrap();
        let calls: String = functions.iter().map(|name| format!("void {name}(); {name}();")).collect();
        std::fs::write(folder.path().join("program.c"), format!("void _start() {{ {calls} }}")).unwrap();
        let mut compiler = Command::new("g++");
        compiler.args(["-nostartfiles", "-Wl,--as-needed", "-o", "program", "-x", "c", "program.c"]).args(flags);
        let output = compiler.current_dir(&folder).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Program { folder }
    }

    fn needs(&self, kind: &str) -> String {
        let output = self.run("needs.sh", kind, None);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }

    fn run(&self, script: &str, first: &str, last: Option<&Path>) -> Output {
        let mut command = Command::new(root().join("deploy/package").join(script));
        command.arg(first).arg(self.folder.path().join("program")).args(last).output().unwrap()
    }
}
