//! Every `hsraft` command line in a page uses subcommands and flags that exist.

use clap::{Arg, Command};

use super::page::{self, Page};

/// What can precede a command on its line.
const BEFORE: [&str; 5] = ["|", "&&", "||", "sudo", "$("];

/// The arguments of each call of `hsraft` in a line of shell.
fn calls(line: &str, root: &Command) -> Vec<Vec<String>> {
    let line = line.replace("=$(", "= $( ").replace("\"$(", "\" $( ").replace([')', ';'], " && ");
    let words = shlex::split(&line).unwrap_or_else(|| line.split_whitespace().map(str::to_owned).collect());
    let mut calls = Vec::new();
    for at in (0..words.len()).filter(|at| words[*at] == "hsraft") {
        let is_command = at == 0 || BEFORE.contains(&words[at - 1].as_str());
        // Elsewhere it may name a unit, a container or a user: `docker exec hs1 hsraft status`, `systemctl stop hsraft`.
        let has_subcommand = words.get(at + 1).is_some_and(|word| root.find_subcommand(word).is_some());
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
    calls.filter_map(|words| Some(format!("{} in: hsraft {}", unknown_word(&root, &words)?, words.join(" ")))).collect()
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
        "`hsraft member fire` `hsraft nodes list --user alice`\n```sh\nKEY=$(hsraft apikeys create \\\n  --forever)\n\
         systemctl restart hsraft && hsraft -o json status | jq -r .x  # hsraft is up\ndocker exec hs1 hsraft status now\n```",
    );
    let expected =
        ["--forever in: hsraft apikeys create --forever", "now in: hsraft status now", "fire in: hsraft member fire"];
    assert_eq!(faults(&page), expected);
}
