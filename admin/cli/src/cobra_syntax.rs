//! Rewrites what only Headscale's parser (Cobra) accepts: a flag before its subcommand, and `--flag=true`.

use std::ffi::OsString;

use clap::{Arg, Command, CommandFactory};

/// The same command line, which begins with the program's name, as clap reads it.
pub fn accept_cobra_syntax(words: Vec<OsString>) -> Vec<OsString> {
    let (root, mut words) = (crate::Cli::command(), words.into_iter());
    let (mut command, mut kept, mut moved) = (&root, Vec::from_iter(words.next()), Vec::new());
    while let Some(word) = words.next() {
        let text = word.to_str().unwrap_or_default();
        if text == "--" {
            moved.extend(std::iter::once(word).chain(words));
            break;
        }
        let (name, value) = text.split_once('=').map_or((text, None), |(name, value)| (name, Some(value)));
        let own = find(command, name).or_else(|| find(&root, name));
        let Some(flag) = own.or_else(|| find_below(command, name)) else {
            command = command.find_subcommand(text).unwrap_or(command);
            kept.push(word);
            continue;
        };
        let to = if own.is_some() { &mut kept } else { &mut moved };
        match (flag.get_action().takes_values(), value) {
            (true, None) => to.extend(std::iter::once(word).chain(words.next())),
            // The spellings of Go's `strconv.ParseBool`.
            (false, Some("true" | "True" | "TRUE" | "t" | "T" | "1")) => to.push(name.into()),
            (false, Some("false" | "False" | "FALSE" | "f" | "F" | "0")) => to.retain(|earlier| earlier != name),
            _ => to.push(word),
        }
    }
    kept.extend(moved);
    kept
}

fn find<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|flag| {
        let long = flag.get_long().into_iter().chain(flag.get_all_aliases().unwrap_or_default());
        let short = flag.get_short().into_iter().chain(flag.get_all_short_aliases().unwrap_or_default());
        long.map(|it| format!("--{it}")).chain(short.map(|it| format!("-{it}"))).any(|it| it == name)
    })
}

/// Of several with this name, one that takes a value, as Cobra assumes.
fn find_below<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    let found = command.get_subcommands().filter_map(|below| find(below, name).or_else(|| find_below(below, name)));
    found.max_by_key(|flag| flag.get_action().takes_values())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_move_behind_their_subcommand_and_values_stay_as_they_are() {
        let words = |text: &str| format!("hsraft {text}").split(' ').map(OsString::from).collect::<Vec<_>>();
        for (old, new) in [
            ("-n alice nodes register --key k", "nodes register --key k -n alice"),
            ("-o json preauthkeys --user list create", "-o json preauthkeys create --user list"),
            ("pre create --reusable=true --ephemeral=0 --force=t", "pre create --reusable --force"),
            ("nodes -i=1 note -- --force=true", "nodes note -i=1 -- --force=true"),
            ("pre create -d --reusable=true", "pre create -d --reusable=true"),
            ("--socket drain member drain restart", "--socket drain member drain restart"),
            ("--ttl 1h member token create", "member token create --ttl 1h"),
            ("users create audit", "users create audit"),
        ] {
            assert_eq!(accept_cobra_syntax(words(old)), words(new));
        }
    }
}
