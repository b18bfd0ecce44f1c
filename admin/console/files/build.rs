//! Lists the built files of the console, so that the program holds them.
#![expect(clippy::disallowed_methods, reason = "a build script has no world")]

fn main() {
    println!("cargo:rerun-if-changed=../dist");
    let variable = |name| std::path::PathBuf::from(std::env::var_os(name).expect("cargo names the folder"));
    let dist = variable("CARGO_MANIFEST_DIR").join("../dist");
    let mut table = String::from("&[\n");
    for below in ["", "assets/"] {
        let entries = std::fs::read_dir(dist.join(below)).expect("console/dist is built and committed");
        let mut files: Vec<_> = entries.map(|entry| entry.expect("a readable folder").path()).collect();
        files.sort();
        for file in files.iter().filter(|file| file.is_file()) {
            let name = file.file_name().and_then(|name| name.to_str()).expect("a plain name");
            table += &format!("    ({:?}, include_bytes!({file:?})),\n", format!("{below}{name}"));
        }
    }
    std::fs::write(variable("OUT_DIR").join("files.rs"), table + "]\n").expect("the table is written");
}
