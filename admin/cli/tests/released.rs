//! Commands and flags of released versions stay: scripts use them.

use clap::Command;
use cli::old_syntax::accept_old_syntax;

/// Each command with its flags; `*` has those of every command. A release adds a file.
const RELEASED: &[&str] = &[
    include_str!("released/4bdd5f8.txt"),
    include_str!("released/d730167.txt"),
    include_str!("released/1043d04.txt"),
    include_str!("released/0.3.0.txt"),
];

#[test]
fn released_commands_and_flags_stay() {
    let mut program = cli::command();
    program.build();
    let mut missing = Vec::new();
    for (common, commands) in RELEASED.iter().map(|text| text.split_once('\n').unwrap()) {
        assert!(commands.lines().count() > 100, "the list is cut off");
        for (path, flags) in commands.lines().map(|line| line.split_once(" :").unwrap()) {
            let words = ["hsraft"].into_iter().chain(path.split(' ').filter(|word| *word != "hsraft"));
            let words = accept_old_syntax(words.map(Into::into).collect());
            let mut words = words.iter().skip(1);
            let Some(command) = words.try_fold(&program, |command, word| command.find_subcommand(word)) else {
                missing.push(path.to_owned());
                continue;
            };
            let all = common.trim_start_matches("* :").split_whitespace().chain(flags.split_whitespace());
            missing.extend(all.filter(|flag| !has(command, flag)).map(|flag| format!("{path} {flag}")));
        }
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
