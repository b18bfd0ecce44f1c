//! Lists the built files of the console and the pages of the manual, so that the program holds them.
#![expect(clippy::disallowed_methods, reason = "a build script has no world")]

#[path = "build/manual.rs"]
mod manual;

use std::path::{Path, PathBuf};

fn main() {
    let variable = |name| PathBuf::from(std::env::var_os(name).expect("cargo names the folder"));
    let (dist, docs) = ("../dist", "../../../docs");
    println!("cargo:rerun-if-changed={dist}\ncargo:rerun-if-changed={docs}");
    let [dist, docs] = [dist, docs].map(|folder| variable("CARGO_MANIFEST_DIR").join(folder));

    let mut table = String::from("&[\n");
    let mut add = |name: &str, file: &Path| table += &format!("    ({name:?}, include_bytes!({file:?})),\n");
    for name in files(&dist, "") {
        add(&name, &dist.join(&name));
    }
    let read = |name: &str| std::fs::read_to_string(docs.join(name)).ok();
    for name in files(&docs, "") {
        if let Some(stem) = name.strip_suffix(".md") {
            let page = variable("OUT_DIR").join(stem.replace('/', "_") + ".html");
            std::fs::write(&page, manual::render(&name, &read)).expect("the page is written");
            add(&format!("manual/{stem}.html"), &page);
        } else if name.starts_with("images/") {
            add(&format!("manual/{name}"), &docs.join(&name));
        }
    }
    std::fs::write(variable("OUT_DIR").join("files.rs"), table + "]\n").expect("the table is written");
}

/// The paths of the files in `root/below` from `root`, sorted.
fn files(root: &Path, below: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(root.join(below)).expect("the folder is committed") {
        let entry = entry.expect("a readable folder");
        let name = format!("{below}{}", entry.file_name().to_str().expect("a plain name"));
        found.extend(if entry.path().is_dir() { files(root, &format!("{name}/")) } else { vec![name] });
    }
    found.sort();
    found
}
