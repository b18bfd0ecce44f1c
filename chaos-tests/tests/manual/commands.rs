//! Every `hsraft` command line in a page uses subcommands and flags that exist, and advice has no old spelling.

use clap::{Arg, Command};
use cli::old_syntax::{MOVED, accept_old_syntax};

use super::page::{self, Page};

/// What can precede a command on its line.
const BEFORE: [&str; 5] = ["|", "&&", "||", "sudo", "$("];

/// These describe what earlier versions accept.
const WITH_OLD_SPELLINGS: [&str; 2] = ["CHANGELOG.md", "cluster/upgrades.md"];

/// The names that commands had at the top level.
fn old_names() -> impl Iterator<Item = &'static str> {
    MOVED.iter().flat_map(|(_, names)| names.iter().copied()).chain(["snapshot", "config"])
}

/// The arguments of each call of `hsraft` in a line of shell.
fn calls(line: &str, root: &Command) -> Vec<Vec<String>> {
    let line = line.replace("=$(", "= $( ").replace("\"$(", "\" $( ").replace([')', ';'], " && ");
    let words = shlex::split(&line).unwrap_or_else(|| line.split_whitespace().map(str::to_owned).collect());
    let mut calls = Vec::new();
    for at in (0..words.len()).filter(|at| words[*at] == "hsraft") {
        let is_command = at == 0 || BEFORE.contains(&words[at - 1].as_str());
        // Elsewhere it may name a unit, a container or a user: `docker exec hs1 hsraft status`, `systemctl stop hsraft`.
        let has_subcommand = words
            .get(at + 1)
            .is_some_and(|word| root.find_subcommand(word).is_some() || old_names().any(|old| old == word));
        let before = words[..at].last().map_or("", String::as_str);
        let is_name = before == "exec" || (before.starts_with('-') && before != "--");
        if is_command || (has_subcommand && !is_name) {
            let is_argument = |word: &&String| !word.contains('|') && !word.starts_with(['&', '>', '#']);
            calls.push(words[at + 1..].iter().take_while(is_argument).cloned().collect());
        }
    }
    calls
}

fn find_flag<'a>(command: &'a Command, flag: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|argument| match flag.strip_prefix("--") {
        Some(long) => {
            argument.get_long() == Some(long) || argument.get_all_aliases().unwrap_or_default().contains(&long)
        }
        None => argument.get_short() == flag.chars().nth(1),
    })
}

/// The first word that the command tree does not have. Values are not checked, because pages use placeholders.
fn unknown_word<'a>(root: &Command, words: &'a [String]) -> Option<&'a str> {
    let mut command = root;
    let mut words = words.iter();
    while let Some(word) = words.next() {
        if word.starts_with('-') && word.len() > 1 {
            let (flag, has_value) = word.split_once('=').map_or((word.as_str(), false), |(flag, _)| (flag, true));
            let Some(argument) = find_flag(command, flag) else { return Some(word) };
            if argument.get_action().takes_values() && !has_value {
                words.next();
            }
        } else if let Some(subcommand) = command.find_subcommand(word) {
            command = subcommand;
        } else if !word.starts_with(|letter: char| letter.is_ascii_lowercase()) && command.has_subcommands() {
            return None;
        } else if command.get_positionals().next().is_none() && word != "…" {
            return Some(word);
        }
    }
    None
}

fn faults(page: &Page) -> Vec<String> {
    let mut root = cli::command();
    root.build();
    let scripts =
        page.blocks.iter().filter(|block| block.language == "sh").map(|block| block.text.replace("\\\n", " "));
    let scripts: Vec<String> = scripts.chain(page.code_spans.iter().cloned()).collect();
    let calls = scripts.iter().flat_map(|script| script.lines()).flat_map(|line| calls(line, &root));
    let fault = |words: &[String]| {
        let is_old = words.first().is_some_and(|word| old_names().any(|old| old == word));
        if is_old && !WITH_OLD_SPELLINGS.iter().any(|name| page.path.ends_with(name)) {
            return Some("an old spelling".to_owned());
        }
        let line =
            accept_old_syntax(["hsraft"].into_iter().chain(words.iter().map(String::as_str)).map(Into::into).collect());
        let current = Vec::from_iter(line.iter().skip(1).map(|word| word.to_string_lossy().into_owned()));
        unknown_word(&root, if is_old { &current } else { words }).map(str::to_owned)
    };
    calls.filter_map(|words| Some(format!("{} in: hsraft {}", fault(&words)?, words.join(" ")))).collect()
}

#[test]
fn commands_in_pages_exist() {
    let mut wrong = Vec::new();
    for page in page::pages() {
        wrong.extend(faults(&page).into_iter().map(|fault| format!("{}: {fault}", page.name())));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn unknown_subcommands_and_flags_are_reported() {
    let page = Page::parse(
        "`hsraft member fire` `hsraft drain` `hsraft nodes list --user alice`\n```sh\nKEY=$(hsraft apikeys create \\\n  --forever)\n\
         systemctl restart hsraft && hsraft -o json status | jq -r .x  # hsraft is up\ndocker exec hs1 hsraft status now\n```",
    );
    let expected = [
        "--forever in: hsraft apikeys create --forever",
        "now in: hsraft status now",
        "fire in: hsraft member fire",
        "an old spelling in: hsraft drain",
    ];
    assert_eq!(faults(&page), expected);
}

#[test]
fn messages_advise_no_old_spelling() {
    let is_product = |name: &str| {
        let is_source = [".rs", ".ts", ".svelte", ".zh-CN.txt"].iter().any(|ending| name.ends_with(ending));
        is_source && name.contains("/src/") && !name.contains("tests")
    };
    let old = Vec::from_iter(old_names().map(|name| format!("hsraft {name}")));
    let mut found = Vec::new();
    for file in page::repository_files() {
        let name = file.strip_prefix(page::root()).unwrap().to_string_lossy().into_owned();
        if !is_product(&name) {
            continue;
        }
        // Texts that a release has stored, the labels from which keys are derived and an issuer's name never change.
        let is_fixed = |line: &str| ["released \"", "b\"hsraft ", "\"hsraft relay"].iter().any(|it| line.contains(it));
        for line in page::read(&file).lines().filter(|line| !is_fixed(line)) {
            let ends_word =
                |rest: &str| !rest.starts_with(|letter: char| letter.is_ascii_alphanumeric() || letter == '-');
            if old.iter().any(|command| line.split(command).skip(1).any(ends_word)) {
                found.push(format!("{name}: {}", line.trim()));
            }
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}
