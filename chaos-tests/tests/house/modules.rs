//! The code maps are complete, and imports follow their order.

use std::collections::BTreeSet;

use super::{alerts::root, read, sources};

/// The first name of each path after `crate::` in production code, also within braces.
fn imported_subjects(text: &str) -> BTreeSet<String> {
    let production = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let code: String = production.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    let name = |text: &str| text.trim_start().chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    let mut subjects = BTreeSet::<String>::new();
    for path in code.split("crate::").skip(1) {
        subjects.insert(name(path));
        let mut depth = 0;
        for (at, character) in path.char_indices() {
            depth += i32::from(character == '{') - i32::from(character == '}');
            match (depth, character) {
                (0, _) => break,
                (1, '{' | ',') => _ = subjects.insert(name(&path[at + 1..])),
                _ => {}
            }
        }
    }
    subjects.remove("");
    subjects
}

fn assert_order(folder: &str) {
    let base = root().join(folder);
    let map = read(base.join("lib.rs").to_str().unwrap());
    let order: Vec<&str> = map.lines().filter_map(|line| line.strip_prefix("//! | [`")?.split('`').next()).collect();
    for file in sources(&root(), &[folder]) {
        let name = file.strip_prefix(&base).unwrap().to_str().unwrap();
        if name == "lib.rs"
            || name.contains("tests")
            || ["samples.rs", "sample.rs", "fake_cluster.rs", "access/table.rs", "properties.rs"]
                .iter()
                .any(|it| name.ends_with(it))
        {
            continue;
        }
        let subject = name.split(['/', '.']).next().unwrap();
        let place = order.iter().position(|known| *known == subject);
        let place = place.unwrap_or_else(|| panic!("the table in {folder}/lib.rs lacks {subject}"));
        let imported = imported_subjects(&read(file.to_str().unwrap()));
        let later: Vec<_> = imported.iter().filter(|other| !order[..=place].contains(&other.as_str())).collect();
        assert!(later.is_empty(), "{folder}/{name} imports {later:?}, which lib.rs does not list before {subject}");
    }
}

#[test]
fn imports_run_one_way() {
    assert_order("raft/src");
    assert_order("node/server/src");
    assert_order("admin/src");
}

#[test]
fn the_control_protocol_does_not_import_the_admin_api() {
    let files =
        sources(&root(), &["node/server/src/control"]).into_iter().chain([root().join("node/server/src/control.rs")]);
    for file in files {
        assert!(!read(file.to_str().unwrap()).contains("admin::"), "{}", file.display());
    }
}

#[test]
fn imports_are_found_in_lists_and_expressions() {
    let text = "use crate::{\n a::{x, y},\n b,\n};\n// crate::z\nfn f() { crate::c::g(1, w) }";
    assert_eq!(Vec::from_iter(imported_subjects(text)), ["a", "b", "c"]);
}
