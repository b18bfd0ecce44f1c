//! A page of the manual as a script: its `sh` blocks by section, the output it shows for them, and its placeholders.
//!
//! * The first line of a block selects the hosts: `# On hs1`, `# On hs2 and hs3`, `# On every member`, `# On the client`.
//!   Anything after a comma is for the reader.
//! * A `text` block that follows an `sh` block in the same section is its output; see [`shows`].
//! * A block after `<!-- not tested: REASON -->` is left out. [`Page::finish`] fails if any other was not run.

use std::{collections::BTreeMap, time::Duration};

use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag, TagEnd};
use tokio::time::Instant;

use crate::repository;

/// The hosts of the manual's examples.
pub const MEMBERS: [&str; 3] = ["hs1", "hs2", "hs3"];
/// The machine with the Tailscale client. machines.sh takes the address from the digit.
pub const CLIENT: &str = "client9";

/// Placeholders that a reader copies from earlier output: the name, and the text in front of the value or at its start.
const PRINTED: [(&str, &str); 4] = [
    ("JOIN_TOKEN", "--token "),
    ("AUTH_KEY", "hskey-auth-"),
    ("RECOVERY_KEY", "hsrk1-"),
    ("LOG_INDEX", "--expect-last-log "),
];

/// Commands that only report. Like a reader, the test repeats them until they show what the page shows.
const REPORTS: [&str; 7] = [
    "hsraft status",
    "hsraft member list",
    "hsraft nodes list",
    "hsraft backup status",
    "hsraft backup list",
    "hsraft cluster upgrade status",
    "tailscale --socket=lab/client.sock status",
];

/// Commands whose hints the pages show. They print them only on a terminal.
const WITH_HINTS: [&str; 2] = ["hsraft member token create", "hsraft preauthkeys create"];

/// Only a test that hangs gets this far. A client may need two minutes to notice that its server's host has vanished.
const GIVE_UP_AFTER: Duration = Duration::from_secs(300);

/// Where commands run.
pub trait Terminal: Sync {
    /// Runs a script until its first failure, and answers every question with yes.
    fn execute(&self, host: &str, script: &str) -> Outcome;

    /// The output of a script that must succeed.
    fn run(&self, host: &str, script: &str) -> String {
        let Outcome { succeeded, printed } = self.execute(host, script);
        assert!(succeeded, "failed on {host}: {script}\n{printed}");
        printed
    }

    /// Repeats a script until it succeeds with output that `is_expected` accepts.
    fn wait_for(&self, host: &str, script: &str, is_expected: &dyn Fn(&str) -> bool) -> String {
        let deadline = Instant::now() + GIVE_UP_AFTER;
        loop {
            let Outcome { succeeded, printed } = self.execute(host, script);
            if succeeded && is_expected(&printed) {
                return printed;
            }
            assert!(Instant::now() < deadline, "gave up waiting on {host} for: {script}\n{printed}");
            // A report cannot be awaited, so it is polled.
            self.execute(host, "sleep 0.5");
        }
    }
}

/// How a script ended.
pub struct Outcome {
    pub succeeded: bool,
    /// Standard output and standard error, as a terminal shows them.
    pub printed: String,
}

/// A page, and how far a reader has followed it.
pub struct Page<'a> {
    path: &'static str,
    terminal: &'a dyn Terminal,
    blocks: Vec<Block>,
    values: BTreeMap<&'static str, String>,
}

/// An `sh` or `yaml` block.
#[derive(Clone, Default)]
struct Block {
    section: String,
    language: String,
    text: String,
    shown_output: String,
    is_exempt: bool,
    was_run: bool,
}

impl<'a> Page<'a> {
    /// `path` is relative to `docs/`.
    #[expect(clippy::disallowed_methods, reason = "the pages are real files, and may change without a new build")]
    pub fn open(path: &'static str, terminal: &'a dyn Terminal) -> Page<'a> {
        let markdown = std::fs::read_to_string(repository().join("docs").join(path)).unwrap();
        Page { path, terminal, blocks: parse(&markdown), values: BTreeMap::new() }
    }

    /// Gives a placeholder the value that the reader knows from elsewhere.
    pub fn set(&mut self, placeholder: &'static str, value: &str) {
        self.values.insert(placeholder, value.trim().to_owned());
    }

    /// The value of a placeholder, as it was last printed.
    pub fn value(&self, placeholder: &str) -> &str {
        &self.values[placeholder]
    }

    /// The first `yaml` block of a section.
    pub fn yaml(&self, section: &str) -> &str {
        let block = self.blocks.iter().find(|block| block.section == section && block.language == "yaml");
        &block.unwrap_or_else(|| panic!("{}: no yaml block in {section:?}", self.path)).text
    }

    /// Runs the remaining blocks of a section, at least one, and returns what they printed.
    pub fn follow(&mut self, section: &str) -> String {
        let mut printed = self.step(section);
        while self.blocks.iter().any(|block| block.section == section && block.is_pending()) {
            printed += &self.step(section);
        }
        printed
    }

    /// Lets a section be followed once more.
    pub fn rewind(&mut self, section: &str) {
        self.blocks.iter_mut().filter(|block| block.section == section).for_each(|block| block.was_run = false);
    }

    /// Runs the next block of a section, and returns what it printed.
    pub fn step(&mut self, section: &str) -> String {
        let (block, script) = self.next(section);
        let (path, terminal) = (self.path, self.terminal);
        let is_report = commands(&script).all(|command| REPORTS.iter().any(|report| command.starts_with(report)));
        let run_on = |host: &str| {
            let is_shown = |printed: &str| shows(&block.shown_output, printed);
            let printed =
                if is_report { terminal.wait_for(host, &script, &is_shown) } else { terminal.run(host, &script) };
            println!("{path}: {script}{printed}");
            assert!(is_shown(&printed), "{path} shows:\n{}\nbut {host} printed:\n{printed}", block.shown_output);
            printed
        };
        let printed: String = match hosts(&script) {
            // The manual promises that such steps need no order.
            hosts if hosts == MEMBERS => crate::on_each(&hosts, run_on).concat(),
            hosts => hosts.into_iter().map(run_on).collect(),
        };
        for (placeholder, marker) in PRINTED {
            if let Some(value) = printed_value(&printed, marker) {
                self.set(placeholder, value);
            }
        }
        printed
    }

    /// The host and the script of the next block of a section, for a step that does not simply succeed and end.
    pub fn take_step(&mut self, section: &str) -> (String, String) {
        let (_, script) = self.next(section);
        (hosts(&script)[0].to_owned(), script)
    }

    /// Fails if the page has commands that were not run.
    pub fn finish(self) {
        let left: Vec<&str> =
            self.blocks.iter().filter(|block| block.is_pending()).map(|it| it.text.as_str()).collect();
        assert!(left.is_empty(), "{} has commands that no test runs:\n{}", self.path, left.join("\n"));
    }

    fn next(&mut self, section: &str) -> (Block, String) {
        let block = self.blocks.iter_mut().find(|block| block.section == section && block.is_pending());
        let block = block.unwrap_or_else(|| panic!("{}: no commands are left in {section:?}", self.path));
        block.was_run = true;
        // Longer names first: OLD_VERSION contains VERSION.
        let mut values: Vec<_> = self.values.iter().collect();
        values.sort_by_key(|(name, _)| std::cmp::Reverse(name.len()));
        let script = values.into_iter().fold(block.text.clone(), |script, (name, value)| script.replace(name, value));
        (block.clone(), script.lines().map(with_terminal).collect())
    }
}

impl Block {
    fn is_pending(&self) -> bool {
        self.language == "sh" && !self.is_exempt && !self.was_run
    }
}

fn parse(markdown: &str) -> Vec<Block> {
    let mut blocks: Vec<Block> = Vec::new();
    let (mut section, mut language, mut text, mut is_exempt) = (String::new(), String::new(), String::new(), false);
    for event in Parser::new(markdown) {
        match event {
            Event::Start(Tag::Heading { .. }) => text.clear(),
            Event::End(TagEnd::Heading(_)) => section.clone_from(&text),
            Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(name))) => {
                language = name.to_string();
                text.clear();
            }
            Event::Text(part) | Event::Code(part) => text += &part,
            Event::Html(html) => is_exempt |= html.trim_start().starts_with("<!-- not tested: "),
            Event::End(TagEnd::CodeBlock) if language == "text" => {
                if let Some(last) = blocks.last_mut().filter(|last| last.section == section) {
                    last.shown_output += &text;
                }
            }
            Event::End(TagEnd::CodeBlock) => blocks.push(Block {
                section: section.clone(),
                language: language.clone(),
                text: text.clone(),
                is_exempt: std::mem::take(&mut is_exempt),
                ..Block::default()
            }),
            _ => {}
        }
    }
    blocks
}

fn hosts(script: &str) -> Vec<&str> {
    let Some(comment) = script.strip_prefix("# On ") else { return vec!["this machine"] };
    match comment.split([',', '\n']).next().unwrap() {
        "every member" | "every host" => MEMBERS.to_vec(),
        "any member" => vec!["hs1"],
        "the client" => vec![CLIENT],
        names => names.split(" and ").collect(),
    }
}

fn with_terminal(line: &str) -> String {
    match WITH_HINTS.iter().any(|command| line.starts_with(command)) {
        true => format!("script -qec '{line}' /dev/null </dev/null\n"),
        false => format!("{line}\n"),
    }
}

fn commands(script: &str) -> impl Iterator<Item = &str> {
    script.lines().filter(|line| !line.starts_with('#'))
}

/// The first value that follows a flag, or that begins with a key's prefix.
fn printed_value<'a>(printed: &'a str, marker: &str) -> Option<&'a str> {
    let start = printed.find(marker)? + if marker.starts_with("--") { marker.len() } else { 0 };
    printed[start..].split_whitespace().next().filter(|value| !value.ends_with('…'))
}

/// Whether each line that the page shows is in the real output: its words, in their order, in one line.
///
/// Words with a digit (IDs, times, addresses) differ from run to run, and an ellipsis stands for what the page leaves out.
fn shows(shown: &str, printed: &str) -> bool {
    let is_stable = |word: &&str| !word.contains(|letter: char| letter.is_ascii_digit() || letter == '…');
    shown.lines().all(|shown| {
        printed.lines().any(|line| {
            let mut words = line.split_whitespace();
            shown.split_whitespace().filter(is_stable).all(|wanted| words.any(|word| word == wanted))
        })
    })
}

#[test]
fn shown_output_differs_from_real_output_only_in_values() {
    let printed = "ID | Name | Role | Lag\n9 | hs2 | voter | 0\nquorum 2 of 3 · tolerates 1 more failure\n";
    assert!(shows("ID | Name | …\n17 | hs2 | voter | …\n\nquorum 2 of 3", printed));
    assert!(!shows("9 | hs2 | learner", printed));
    assert!(!shows("tolerates 0 more failures", printed));
    assert!(!shows("Name | ID", printed));
}

#[test]
fn only_the_block_after_the_comment_is_exempt() {
    let page = "## One\n\n1. Step\n\n   <!-- not tested: why -->\n   ```sh\n   a\n   ```\n\n```sh\nb\n```\n\n\
                ```text\nB\n```\n\n## Two\n\n```text\nother\n```\n";
    let blocks = parse(page);
    let found: Vec<_> = blocks.iter().map(|it| (&*it.section, &*it.text, &*it.shown_output, it.is_pending())).collect();
    assert_eq!(found, [("One", "a\n", "", false), ("One", "b\n", "B\n", true)]);
}
