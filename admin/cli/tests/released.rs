//! The commands and flags of the previous release stay: scripts use them.

use clap::Command;

/// Each command that `--help` showed, with its flags.
const RELEASED: &str = include_str!("released.txt");

#[test]
fn released_commands_and_flags_stay() {
    let mut program = cli::command();
    program.build();
    let mut missing = Vec::new();
    assert!(RELEASED.lines().count() > 100, "the list is cut off");
    for (path, flags) in RELEASED.lines().map(|line| line.split_once(" :").unwrap()) {
        let Some(command) = path.split_whitespace().try_fold(&program, |command, word| command.find_subcommand(word))
        else {
            missing.push(path.to_owned());
            continue;
        };
        missing
            .extend(flags.split_whitespace().filter(|flag| !has(command, flag)).map(|flag| format!("{path} {flag}")));
    }
    assert!(missing.is_empty(), "scripts may use these: {missing:#?}");
}

fn has(command: &Command, flag: &str) -> bool {
    command.get_arguments().any(|argument| match flag.strip_prefix("--") {
        Some(long) => {
            argument.get_long() == Some(long) || argument.get_all_aliases().is_some_and(|all| all.contains(&long))
        }
        None => {
            let short = flag.chars().nth(1).unwrap();
            argument.get_short() == Some(short)
                || argument.get_all_short_aliases().is_some_and(|all| all.contains(&short))
        }
    })
}
