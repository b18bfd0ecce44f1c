//! Every link and anchor resolves: in pages, in messages and alert rules, and in the manual that the packages install.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    process::Command,
};

use state_machine::codes;

use super::page::{self, Page, root};

/// Reports that commands write; they are named in the source but are no pages.
const REPORTS: [&str; 4] = ["report.md", "network.md", "night.md", "soak.md"];
const INSTALLED: &str = "/usr/share/doc/hsraft/";

#[derive(Default)]
struct Resolver {
    anchors: BTreeMap<PathBuf, Vec<String>>,
}

impl Resolver {
    /// Whether a link in the file `from` leads to an existing file and heading.
    fn resolves(&mut self, from: &Path, link: &str) -> bool {
        let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
        let target = if file.is_empty() { from.to_owned() } else { from.with_file_name(file) };
        let Ok(target) = target.canonicalize() else { return false };
        if anchor.is_empty() || !page::is_page(&target) {
            return anchor.is_empty();
        }
        self.anchors.entry(target).or_insert_with_key(|path| Page::read(path).anchors).iter().any(|it| it == anchor)
    }

    fn broken_links(&mut self, page: &Page) -> Vec<String> {
        let local = page.links.iter().filter(|link| !link.contains("://") && !link.starts_with("mailto:"));
        let broken = local.filter(|link| link.starts_with('/') || !self.resolves(&page.path, link));
        broken.map(|link| format!("{}: {link}", page.name())).collect()
    }
}

/// The words of a text that consist of the characters of paths and anchors.
fn paths(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|letter: char| !(letter.is_alphanumeric() || "/._-#".contains(letter)));
    words.map(|word| word.trim_end_matches('.'))
}

fn page_mentions(text: &str) -> BTreeSet<&str> {
    let is_page = |word: &&str| {
        let file = word.split('#').next().unwrap_or_default();
        file.strip_suffix(".md").is_some_and(|stem| !stem.is_empty() && !stem.ends_with('/'))
    };
    // A word that begins with `//` is the rest of a URL.
    paths(text).filter(is_page).filter(|word| !word.starts_with("//")).collect()
}

#[test]
fn links_in_pages_resolve() {
    let mut resolver = Resolver::default();
    let broken: Vec<String> = page::pages().iter().flat_map(|page| resolver.broken_links(page)).collect();
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn missing_files_and_anchors_are_reported() {
    let text =
        "# A\n[1](#a) [2](#b) [3](../README.md) [4](../README.md#no-such-heading) ![5](no.png) <img src=\"no.svg\">";
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("docs/page.md");
    std::fs::create_dir(path.parent().unwrap()).unwrap();
    std::fs::write(&path, text).unwrap();
    std::fs::write(directory.path().join("README.md"), "# Title").unwrap();
    let broken = Resolver::default().broken_links(&Page::read(&path));
    let broken: Vec<&str> = broken.iter().map(|line| line.split_once(": ").unwrap().1).collect();
    assert_eq!(broken, ["#b", "../README.md#no-such-heading", "no.png", "no.svg"]);
}

/// Error messages, alert rules, dashboards, the console, scripts and comments name pages by their path from the root,
/// from `docs/` or from a directory that they are in.
#[test]
fn pages_named_outside_the_manual_exist() {
    let mut resolver = Resolver::default();
    let (mut broken, mut checked) = (Vec::new(), BTreeSet::new());
    for file in page::repository_files() {
        if page::is_page(&file) || file.starts_with(root().join("chaos-tests/tests/manual")) {
            continue;
        }
        let Ok(text) = std::fs::read_to_string(&file) else { continue };
        let mut bases: Vec<PathBuf> = file.ancestors().take_while(|base| *base != root()).map(Path::to_owned).collect();
        bases.extend([root().join("docs/README.md"), root().join("docs/reference/cli.md")]);
        for mention in page_mentions(&text.replace("\\n", "\n")) {
            let link = mention.strip_prefix(INSTALLED).unwrap_or(mention).trim_start_matches('/');
            if !REPORTS.contains(&link) && !bases.iter().any(|base| resolver.resolves(base, link)) {
                broken.push(format!("{}: {mention}", file.strip_prefix(root()).unwrap().display()));
            }
            checked.insert(file.clone());
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
    for file in ["deploy/prometheus/cluster.yml", "state-machine/src/codes.rs", "admin/console/src/i18n/en.ts"] {
        assert!(checked.contains(&root().join(file)), "no reference to the manual was found in {file}");
    }
}

#[test]
fn the_index_lists_every_page() {
    let docs = root().join("docs");
    let mut missing = Vec::new();
    for file in page::files_in(&docs).into_iter().filter(|file| page::is_page(file) && !file.ends_with("README.md")) {
        let base = if file.starts_with(docs.join("zh-CN")) { docs.join("zh-CN") } else { docs.clone() };
        let link = file.strip_prefix(&base).unwrap().to_str().unwrap().to_owned();
        if !Page::read(base.join("README.md")).links.contains(&link) {
            missing.push(file);
        }
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn error_codes_in_pages_exist() {
    let reference = page::read("docs/reference/error-codes.md");
    let mut unknown = Vec::new();
    for page in page::pages() {
        let codes = super::translations::error_codes(&page.text);
        unknown.extend(codes.filter(|code| !reference.contains(code)).map(|code| format!("{}: {code}", page.name())));
    }
    assert!(unknown.is_empty(), "{unknown:#?}");
}

#[test]
fn the_installed_manual_is_complete() {
    let directory = tempfile::tempdir().unwrap();
    let installed = directory.path().join("hsraft");
    assert!(Command::new(root().join("deploy/package/manual.sh")).arg(&installed).status().unwrap().success());

    let mut resolver = Resolver::default();
    let mut broken = Vec::new();
    let readmes = ["README.md", "README.zh-CN.md", "CHANGELOG.md", "SECURITY.md"].map(|name| root().join(name));
    for source in page::files_in(&root().join("docs")).iter().filter(|file| page::is_page(file)).chain(&readmes) {
        let page = Page::read(installed.join(source.strip_prefix(root()).unwrap()));
        broken.extend(resolver.broken_links(&page));
        let named = paths(&page.text).filter_map(|word| word.strip_prefix(INSTALLED));
        let missing = named.filter(|path| !installed.join(path).exists());
        broken.extend(missing.map(|path| format!("{}: {INSTALLED}{path}", page.name())));
    }
    assert!(broken.is_empty(), "{broken:#?}");
    // Operators' configuration refers to these paths of earlier packages.
    for path in ["config.yaml", "prometheus/cluster.yml", "grafana/dashboards", "proxies/nginx.conf", "ansible/roles"] {
        assert!(installed.join(path).exists(), "{path}");
    }
}

#[test]
fn a_code_that_a_guide_mentions_names_a_section_of_the_manual() {
    // These are shared by several kinds of objects or requests, so the message has the advice.
    let shared = [&codes::TAKEN, &codes::NOT_SERVED];
    let is_guide = |page: &Page| {
        let folders = ["cluster", "get-started", "incidents", "tailnet"];
        folders.iter().any(|folder| page.name().starts_with(&format!("docs/{folder}/")))
    };
    for page in page::pages().into_iter().filter(is_guide) {
        for code in super::translations::error_codes(&page.text).filter_map(codes::ErrorCode::find) {
            let advice = code.with_procedure(code.next);
            assert!(advice.contains("docs/") || shared.contains(&code), "{code}, in {}", page.name());
        }
    }
}
