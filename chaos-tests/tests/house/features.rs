//! What Cargo compiles for a release, for `make run`, and for the tests of one package.

use std::collections::BTreeSet;

use super::{cargo, packages};

/// Each crate that is compiled for this selection, as `name version (source) features`.
fn crates(selection: &[&str]) -> BTreeSet<String> {
    // Without a target, Cargo shows what build scripts use and what programs use as one.
    let tree =
        cargo(&[&["tree", "--target", "host-tuple", "--prefix", "none", "--format", "{p} {f}"], selection].concat());
    tree.lines().map(|line| line.trim_end_matches("(*)").trim_end().to_owned()).collect()
}

fn has_feature(crates: &BTreeSet<String>, name: &str, feature: &str) -> bool {
    let mut variants = crates.iter().filter(|line| line.split(' ').next() == Some(name));
    variants.any(|line| line.split([' ', ',']).any(|word| word == feature))
}

#[test]
fn testing_one_package_compiles_no_dependency_again() {
    let all = crates(&["--workspace"]);
    for package in packages() {
        if package["targets"].as_array().unwrap().iter().any(|target| target["test"] == true) {
            let name = package["name"].as_str().unwrap();
            let alone = crates(&["--package", name]);
            let different: Vec<_> = alone.difference(&all).collect();
            assert!(different.is_empty(), "{name} alone has other features; run `make features`: {different:#?}");
        }
    }
}

#[test]
fn the_binary_and_the_tests_share_their_dependencies() {
    let (binary, tests) = (crates(&["--workspace", "--edges", "no-dev"]), crates(&["--workspace"]));
    let different: Vec<_> = binary.difference(&tests).collect();
    assert!(different.is_empty(), "run `make features`: {different:#?}");
    // With two providers rustls has no default, so clippy.toml forbids the builders that need one.
    assert!(has_feature(&tests, "rustls", "ring") && has_feature(&tests, "rustls", "aws_lc_rs"));
}

#[test]
fn a_release_has_no_failpoints_mutants_or_test_utilities() {
    let (release, tests) = (crates(&["--package", "node", "--edges", "normal"]), crates(&["--package", "node"]));
    for (name, feature) in [("failpoint", "enabled"), ("mutants", "enabled"), ("tokio", "test-util")] {
        assert!(!has_feature(&release, name, feature), "hsraft would be released with {name}/{feature}");
        assert!(has_feature(&tests, name, feature), "the tests lack {name}/{feature}");
    }
}

/// `cargo install --git URL` refuses a repository with several.
#[test]
fn hsraft_is_the_only_binary() {
    let packages = packages();
    let targets = packages.iter().flat_map(|package| package["targets"].as_array().unwrap());
    let binaries: Vec<_> = targets.filter(|target| target["kind"][0] == "bin").map(|target| &target["name"]).collect();
    assert_eq!(binaries, ["hsraft"]);
}
