//! Every `hsraft` command line in a page, in `deploy/` and in the program's advice has subcommands and flags that exist.

use clap::{Arg, Command};

use super::page::{self, Page};

/// What can precede a command on its line.
const BEFORE: [&str; 5] = ["|", "&&", "||", "sudo", "$("];

/// How a text goes on after "hsraft" where that is the name of the product, a user or a key, and no command.
const PROSE: &str = "-g hsraft, --example, --priority, --set, -keyout, -type, -- , access tokens, address check, and, as, at, \
    binary, cannot, checks, cluster on, configuration, console, does, drill 1, err, error, exported, f, first, for, found {, has, \
    hsraft, is, lacks, may, members that, nodes attributes on, oidc, on, package, reads, refresh, refuse, refuses, relay\", relay host, relay key, \
    repeated, requires, running, runs, server, service, shows, sign-in, sim, stored, supports, tailnet, targets, tested, that, to, \
    token key, user, uses";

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
/// `is_in_sentence`: other words may follow a complete command.
fn unknown_word<'a>(root: &Command, words: &'a [String], is_in_sentence: bool) -> Option<&'a str> {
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
        } else if is_in_sentence && !command.has_subcommands() {
            continue;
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
    calls.filter_map(|words| fault(&root, &words, false)).collect()
}

fn fault(root: &Command, words: &[String], is_in_sentence: bool) -> Option<String> {
    Some(format!("{} in: hsraft {}", unknown_word(root, words, is_in_sentence)?, words.join(" ")))
}

/// The words after each "hsraft" in a script or a message, up to the next punctuation.
fn mentions(text: &str) -> Vec<Vec<String>> {
    // The Ansible role and the container's tests wrap the program.
    let text = text.replace("{{ hsraft_with_environment }}", "hsraft").replace("hsraft-new ", "hsraft ");
    let text = (1..=3).fold(text, |text, nth| text.replace(&format!("hsraft hs{nth} "), "hsraft "));
    let text = text.replace("\\\n", " ").replace("\"$config\"", "FILE");
    let is_comment =
        |line: &&str| ["// ", "//!", "#", "*", "/*"].iter().any(|mark| line.trim_start().starts_with(mark));
    let mut found = Vec::new();
    for line in text.lines().filter(|line| !is_comment(line) || line.trim_start().starts_with("#[")) {
        let line = line.replace("\\n", ";").replace("bin/hsraft", " hsraft").replace("./hsraft", " hsraft");
        for (at, name) in line.match_indices("hsraft ") {
            let (before, rest) = (&line[..at], line[at + name.len()..].trim_start());
            let begins = |phrase: &str| {
                rest.strip_prefix(phrase).is_some_and(|after| !after.starts_with(|it: char| it.is_alphanumeric()))
            };
            if before.ends_with(|it: char| it.is_ascii_alphanumeric() || "_./:-".contains(it))
                || PROSE.split(", ").any(begins)
            {
                continue;
            }
            let end = rest.find(|it: char| !it.is_ascii_alphanumeric() && !" -=".contains(it)).unwrap_or(rest.len());
            found.push(rest[..end].split_whitespace().map(str::to_owned).collect());
        }
    }
    found
}

/// The literal words with which each call of the console's `command(…)` begins.
fn console_calls(text: &str) -> Vec<Vec<String>> {
    let calls = text.match_indices("command(").filter(|(at, _)| !text[..*at].ends_with(char::is_alphanumeric));
    let words = calls.map(|(at, name)| {
        let arguments = text[at + name.len()..].split([',', ')']).map(|it| it.trim().trim_start_matches("...["));
        Vec::from_iter(arguments.map_while(|it| Some(it.strip_prefix('\'')?.strip_suffix('\'')?.to_owned())))
    });
    words.map(|words| if words.is_empty() { vec!["a-computed-first-word".to_owned()] } else { words }).collect()
}

#[test]
fn commands_in_pages_exist() {
    let mut wrong = Vec::new();
    // The changelog names commands that are gone.
    for page in page::pages().iter().filter(|page| !page.path.ends_with("CHANGELOG.md")) {
        wrong.extend(faults(page).into_iter().map(|fault| format!("{}: {fault}", page.name())));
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
        "drain in: hsraft drain",
    ];
    assert_eq!(faults(&page), expected);
}

#[test]
fn commands_in_scripts_and_messages_exist() {
    let is_product = |name: &str| {
        let is_source = [".rs", ".ts", ".svelte", ".zh-CN.txt"].iter().any(|ending| name.ends_with(ending));
        is_source && name.contains("/src/") && !name.contains("tests")
    };
    let is_script = |name: &str| {
        ["deploy/", "chaos-tests/network/"].iter().any(|folder| name.starts_with(folder))
            && ![".md", ".png", ".pyc", "lock.json"].iter().any(|ending| name.ends_with(ending))
    };
    let mut root = cli::command();
    root.build();
    let (mut wrong, mut count) = (Vec::new(), 0);
    for file in page::repository_files() {
        let name = file.strip_prefix(page::root()).unwrap().to_string_lossy().into_owned();
        if !is_product(&name) && !is_script(&name) {
            continue;
        }
        let text = page::read(&file);
        let mut calls = mentions(text.split("#[cfg(test)]\nmod tests {").next().unwrap());
        if name.starts_with("admin/console/src/") && !name.ends_with("text/commands.ts") {
            calls.extend(console_calls(&text));
        }
        count += calls.len();
        wrong.extend(calls.iter().filter_map(|words| Some(format!("{name}: {}", fault(&root, words, true)?))));
    }
    assert!(count > 1_000, "only {count} commands were found");
    assert!(wrong.is_empty(), "correct these, or add what is no command to PROSE: {wrong:#?}");
}

#[test]
fn unknown_commands_in_scripts_and_messages_are_reported() {
    let text = "ExecStart=/usr/bin/hsraft relays serve\n  x=$(hsraft --config \"$config\" snapshot list)\n\
                \"hsraft is down; run hsraft member restart --fast, or see hsraft status for the cause\"\n\
                command('member', 'drain', name); command('undrain', name); command(verb, name)";
    let mut root = cli::command();
    root.build();
    let calls = [mentions(text), console_calls(text)].concat();
    let unknown = Vec::from_iter(calls.iter().filter_map(|words| unknown_word(&root, words, true)));
    assert_eq!(unknown, ["relays", "snapshot", "--fast", "undrain", "a-computed-first-word"]);
}
