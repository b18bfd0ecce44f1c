//! Finds and parses Markdown pages.

use std::{
    fs,
    path::{Path, PathBuf},
};

use pulldown_cmark::{CodeBlockKind, Event, Options, Parser, Tag, TagEnd};

/// Build output and dependencies, at any depth.
const NOT_SOURCES: [&str; 8] =
    [".git", "target", "dist", "node_modules", "__pycache__", ".ruff_cache", ".mypy_cache", "screens"];
/// The directories that hold the repository's files; `make run` and users create others beside them.
const TOP: [&str; 10] =
    [".ci", ".github", "admin", "chaos-tests", "deploy", "derp", "docs", "node", "raft", "state-machine"];

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

pub fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The files below a directory, sorted.
pub fn files_in(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        if !entry.file_type().unwrap().is_dir() {
            files.push(entry.path());
        } else if !NOT_SOURCES.iter().any(|name| entry.file_name() == *name) {
            files.extend(files_in(&entry.path()));
        }
    }
    files.sort();
    files
}

/// The files of the repository, except Cargo's and the like at its top.
pub fn repository_files() -> Vec<PathBuf> {
    let top = fs::read_dir(root()).unwrap().map(|entry| entry.unwrap().path());
    let top = top.filter(|path| is_page(path) || path.ends_with("Makefile"));
    top.chain(TOP.iter().flat_map(|name| files_in(&root().join(name)))).collect()
}

pub fn is_page(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "md")
}

/// Every Markdown page of the repository.
pub fn pages() -> Vec<Page> {
    repository_files().iter().filter(|path| is_page(path)).map(Page::read).collect()
}

/// Compares a generated page with its file, which `UPDATE=1` rewrites.
pub fn assert_generated(path: &str, expected: &str) {
    let file = root().join(path);
    if std::env::var_os("UPDATE").is_some() {
        fs::write(&file, expected).unwrap();
    }
    let is_current = fs::read_to_string(&file).is_ok_and(|text| text == expected);
    assert!(is_current, "{path} is out of date; run: UPDATE=1 cargo test -p chaos-tests --test manual");
}

/// Plain text as one line of Markdown that also fits a table cell. Code spans stay code.
pub fn inline(text: &str) -> String {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|");
    let escape = |part: &str| part.replace('<', "&lt;").replace('*', "\\*").replace("](", "]\\(");
    let parts = text.split('`').enumerate().map(|(at, part)| if at % 2 == 0 { escape(part) } else { part.into() });
    parts.collect::<Vec<_>>().join("`")
}

/// The anchor that GitHub and most other renderers give a heading.
pub fn anchor(heading: &str) -> String {
    let kept = |letter: &char| letter.is_alphanumeric() || " -_".contains(*letter);
    heading.trim().to_lowercase().chars().filter(kept).collect::<String>().replace(' ', "-")
}

#[derive(Default)]
pub struct Page {
    pub path: PathBuf,
    pub text: String,
    pub anchors: Vec<String>,
    /// The targets of links and images.
    pub links: Vec<String>,
    pub code_spans: Vec<String>,
    pub blocks: Vec<CodeBlock>,
}

pub struct CodeBlock {
    pub language: String,
    pub text: String,
}

impl Page {
    pub fn read(path: impl AsRef<Path>) -> Page {
        Page { path: root().join(&path), ..Page::parse(&read(&path)) }
    }

    pub fn parse(text: &str) -> Page {
        let mut page = Page { text: text.to_owned(), ..Page::default() };
        // The text of the heading or code block that is open.
        let mut content = String::new();
        let mut language = String::new();
        for event in Parser::new_ext(text, Options::ENABLE_TABLES) {
            match event {
                Event::Start(Tag::Heading { .. }) => content.clear(),
                Event::End(TagEnd::Heading(_)) => page.add_anchor(&anchor(&content)),
                Event::Start(Tag::CodeBlock(kind)) => {
                    content.clear();
                    language = if let CodeBlockKind::Fenced(name) = kind { name.to_string() } else { String::new() };
                }
                Event::End(TagEnd::CodeBlock) => {
                    page.blocks.push(CodeBlock { language: language.clone(), text: content.clone() });
                }
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    page.links.push(dest_url.to_string());
                }
                Event::Html(html) | Event::InlineHtml(html) => {
                    let values = ["src=\"", "href=\""].into_iter().flat_map(|name| html.split(name).skip(1));
                    page.links.extend(values.filter_map(|rest| rest.split('"').next()).map(str::to_owned));
                }
                Event::Code(code) => {
                    content.push_str(&code);
                    page.code_spans.push(code.to_string());
                }
                Event::Text(text) => content.push_str(&text),
                _ => {}
            }
        }
        page
    }

    /// Repeated headings are numbered.
    fn add_anchor(&mut self, first: &str) {
        let mut candidates = std::iter::once(first.to_owned()).chain((1..).map(|number| format!("{first}-{number}")));
        let free = candidates.find(|candidate| !self.anchors.contains(candidate)).unwrap();
        self.anchors.push(free);
    }

    /// The path within the repository.
    pub fn name(&self) -> String {
        self.path.strip_prefix(root()).unwrap_or(&self.path).display().to_string()
    }
}

#[test]
fn headings_get_githubs_anchors() {
    let page = Page::parse("# Run `hsraft init`\n```sh\n# On hs1\n```\n## Limits\n## Limits\n## 恢复（HSR-3040）\n");
    assert_eq!(page.anchors, ["run-hsraft-init", "limits", "limits-1", "恢复hsr-3040"]);
}
