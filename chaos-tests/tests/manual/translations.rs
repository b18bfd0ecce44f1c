//! The Chinese pages are complete, follow the current English ones, and give the same commands.

use std::collections::BTreeSet;

use sha2::{Digest, Sha256};

use super::page::{self, Page, root};

/// Every page in these directories of `docs/` has a translation.
const TRANSLATED: [&str; 4] = ["get-started", "tailnet", "cluster", "incidents"];
/// How a command or flag within a sentence begins.
const COMMANDS: [&str; 10] =
    ["hsraft ", "tailscale ", "systemctl ", "journalctl ", "curl ", "install ", "mv ", "make ", "cargo ", "--"];

/// English pages with their translations.
fn pairs() -> Vec<(Page, Page)> {
    let chinese = page::pages().into_iter().filter(|page| page.name().contains("zh-CN"));
    chinese.map(|page| (Page::read(page.name().replace("zh-CN/", "").replace(".zh-CN", "")), page)).collect()
}

/// The first line of a translation of this text. `UPDATE=1` does not write it: someone has to translate first.
fn source_line(english: &Page) -> String {
    let hash = hex::encode(Sha256::digest(english.text.replace("\r\n", "\n")));
    format!("<!-- Translation of {}, SHA-256 {} -->", english.name(), &hash[..16])
}

pub fn error_codes(text: &str) -> impl Iterator<Item = &str> {
    let codes = text.match_indices("HSR-").filter_map(|(at, _)| text.get(at..at + "HSR-nnnn".len()));
    codes.filter(|code| code["HSR-".len()..].bytes().all(|byte| byte.is_ascii_digit()))
}

/// What must not differ between the languages: lines of code blocks, commands in sentences, and error codes.
fn literals(page: &Page) -> BTreeSet<String> {
    let normalize = |code: &str| {
        code.split_whitespace().take_while(|word| !["#", "//"].contains(word)).collect::<Vec<_>>().join(" ")
    };
    let blocks = page.blocks.iter().flat_map(|block| block.text.lines()).map(normalize);
    let commands = page.code_spans.iter().filter(|code| COMMANDS.iter().any(|start| code.starts_with(start)));
    let commands = commands.map(|code| normalize(code));
    let codes = error_codes(&page.text).map(str::to_owned);
    blocks.chain(commands).chain(codes).filter(|literal| !literal.is_empty()).collect()
}

#[test]
fn operator_pages_are_translated() {
    let docs = root().join("docs");
    let pages = TRANSLATED.iter().flat_map(|directory| page::files_in(&docs.join(directory)));
    let translations = pages.map(|page| docs.join("zh-CN").join(page.strip_prefix(&docs).unwrap()));
    let missing: Vec<_> = translations.filter(|translation| !translation.exists()).collect();
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn translations_are_of_the_current_english_pages() {
    let mut stale = Vec::new();
    for (english, chinese) in pairs() {
        let line = source_line(&english);
        if chinese.text.lines().next() != Some(&line) {
            stale.push(format!("update {}, then set its first line to: {line}", chinese.name()));
        }
    }
    assert!(stale.is_empty(), "English pages changed after they were translated: {stale:#?}");
}

#[test]
fn translations_have_the_same_sections_and_commands() {
    let mut wrong = Vec::new();
    for (english, chinese) in pairs() {
        if english.anchors.len() != chinese.anchors.len() {
            wrong.push(format!("{} has another number of headings", chinese.name()));
        }
        for (page, other) in [(&english, &chinese), (&chinese, &english)] {
            let (literals, others) = (literals(page), literals(other));
            wrong.extend(literals.difference(&others).map(|literal| format!("only in {}: {literal}", page.name())));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn commands_are_compared_without_their_comments() {
    let page = Page::parse(
        "Run `hsraft\nstatus` on `hs1`（HSR-2001）:\n```sh\n# first\nhsraft  member drain hs2   # 排空\n```\n",
    );
    assert_eq!(Vec::from_iter(literals(&page)), ["HSR-2001", "hsraft member drain hs2", "hsraft status"]);
}
