//! Accepts the options for reaching the service before the command: `tenure --root DIR member ls`.
//!
//! They are not global options of the parser, since some commands have none of them.

use crate::commands::Cli;
use clap::CommandFactory as _;
use std::ffi::OsString;
use std::iter::Peekable;

/// The options of [`crate::args::ServiceArgs`]. Each takes a value.
const OPTIONS: [&str; 4] = ["--endpoints", "--root", "--zone", "--patience"];

/// The arguments of this process, with the command first and without the program's name.
pub(crate) fn normalized_args() -> Vec<OsString> {
    move_command_first(std::env::args_os().skip(1))
}

pub(crate) fn move_command_first(words: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut words = words.peekable();
    let mut options = take_options(&mut words);
    let Some(command) = words.next() else {
        return Vec::new();
    };
    if command == "help" {
        options.clear();
    } else if words.peek().is_some_and(is_option) && has_subcommands(&command) {
        options.extend(take_options(&mut words));
    }
    let mut words = Vec::from_iter([command].into_iter().chain(words));
    let end = words.iter().position(|word| word == "--");
    let rest = words.split_off(end.unwrap_or(words.len()));
    [words, options, rest].concat()
}

/// Takes the options at the beginning, with their values.
fn take_options(words: &mut Peekable<impl Iterator<Item = OsString>>) -> Vec<OsString> {
    let mut taken = Vec::new();
    while let Some(option) = words.next_if(is_option) {
        let needs_value = OPTIONS.iter().any(|name| option == *name);
        taken.push(option);
        taken.extend(words.next_if(|_| needs_value));
    }
    taken
}

fn is_option(word: &OsString) -> bool {
    let word = word.to_string_lossy();
    OPTIONS.contains(&word.split_once('=').map_or(&*word, |(name, _)| name))
}

fn has_subcommands(name: &OsString) -> bool {
    // `lock` must start without the cost of the whole parser.
    name != "lock"
        && (Cli::command().find_subcommand(name)).is_some_and(|command| command.has_subcommands())
}

#[cfg(test)]
mod tests {
    use super::{OPTIONS, move_command_first};
    use crate::args::ServiceArgs;
    use clap::{Args as _, Command};

    #[test]
    fn all_options_of_the_service_may_come_first() {
        let service = ServiceArgs::augment_args(Command::new("tenure"));
        let names = service.get_arguments().filter_map(|it| it.get_long());
        assert_eq!(Vec::from_iter(names.map(|it| format!("--{it}"))), OPTIONS);
    }

    #[test]
    fn options_move_behind_the_command_but_not_into_the_program_that_it_runs() {
        for (typed, parsed) in [
            ("--root d --zone=z user ls", "user ls --root d --zone=z"),
            ("user --root ls ls", "user ls --root ls"),
            ("--zone z lock a -- b -- c", "lock a --zone z -- b -- c"),
            ("show --zone z a", "show --zone z a"),
            ("--zone z help lock", "help lock"),
            ("--zones z ls", "--zones z ls"),
        ] {
            let words = move_command_first(typed.split(' ').map(Into::into));
            assert_eq!(words, Vec::from_iter(parsed.split(' ')));
        }
    }
}
