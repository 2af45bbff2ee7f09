//! The command line of this process, from which messages make corrected ones.

use super::ambiguity::is_typed_at_shell;
use crate::commands::Cli;
use crate::output::text::join_with;
use clap::{Arg, Command, CommandFactory as _};
use std::ops::Range;
use tenure_server::console::shell_quote;

/// The words after the program's name.
#[derive(Clone)]
pub(crate) struct TypedLine {
    words: Vec<String>,
    /// The indexes of the words that are neither options nor their values. The first is the command.
    positionals: Vec<usize>,
}

/// The place of a value in the line.
#[derive(Clone, Copy)]
pub(super) enum Place<'a> {
    /// The positional argument with this index, from 0.
    Positional(usize),
    /// This value of this option.
    Option { name: &'a str, value: &'a str },
}

impl TypedLine {
    /// The line of this process, whose command is `command`. A token is a placeholder. The messages
    /// of a script may end up in a log, so there all words that may be secret are placeholders.
    pub(crate) fn current(command: &str) -> Self {
        let words = std::env::args_os().skip(1);
        let mut words = Vec::from_iter(words.map(|word| word.to_string_lossy().into_owned()));
        hide_option(&mut words, "--token", "TOKEN");
        if !is_typed_at_shell() {
            hide_secrets(&mut words, command);
        }
        let parser = Cli::command();
        let positionals =
            find_positionals(&words, parser.find_subcommand(command).unwrap_or(&parser));
        Self { words, positionals }
    }

    /// The line with other words in one place. For an option they also replace its name.
    pub(super) fn replace(&self, place: Place<'_>, words: &[&str]) -> Self {
        let mut line = self.clone();
        if let Some(range) = self.find(place) {
            line.words
                .splice(range, words.iter().map(|word| (*word).to_owned()));
        }
        line
    }

    /// The line with a further option, which must stand before `--`.
    pub(super) fn with_option(mut self, name: &str, value: &str) -> Self {
        let dashes = self.words.iter().position(|word| word == "--");
        let at = dashes.unwrap_or(self.words.len());
        self.words.splice(at..at, [name, value].map(str::to_owned));
        self
    }

    /// The line with further words at its end.
    pub(super) fn append(mut self, words: &[&str]) -> Self {
        self.words
            .extend(words.iter().map(|word| (*word).to_owned()));
        self
    }

    /// The line for a shell.
    pub(crate) fn to_shell(&self) -> String {
        format!("tenure {}", quote_words(&self.words))
    }

    /// The command after `--`, for a shell.
    pub(crate) fn wrapped_command(&self) -> String {
        let after = self.words.iter().position(|word| word == "--");
        quote_words(after.map_or(&[], |at| &self.words[at + 1..]))
    }

    fn find(&self, place: Place<'_>) -> Option<Range<usize>> {
        match place {
            Place::Positional(index) => self.positionals.get(index + 1).map(|at| *at..at + 1),
            Place::Option { name, value } => {
                let joined = format!("{name}={value}");
                let joined = self.words.iter().position(|word| *word == joined);
                let apart = self.words.windows(2).position(|pair| pair == [name, value]);
                apart.map(|at| at..at + 2).or(joined.map(|at| at..at + 1))
            }
        }
    }
}

fn hide_secrets(words: &mut Vec<String>, command: &str) {
    if let Some(dashes) = words
        .iter()
        .position(|word| word == "--")
        .filter(|_| command == "lock")
    {
        words.splice(dashes + 1.., ["CMD".to_owned()]);
    }
    hide_option(words, "--value", "VALUE");
}

fn hide_option(words: &mut [String], name: &str, placeholder: &str) {
    let mut is_value = false;
    for word in words {
        if is_value {
            placeholder.clone_into(word);
        } else if word.starts_with(&format!("{name}=")) {
            *word = format!("{name}={placeholder}");
        }
        is_value = word == name;
    }
}

fn find_positionals(words: &[String], command: &Command) -> Vec<usize> {
    let mut positionals = Vec::new();
    let mut indexed = words.iter().enumerate();
    while let Some((index, word)) = indexed.next() {
        if word == "--" {
            positionals.extend(indexed.by_ref().map(|(index, _)| index));
        } else if !word.starts_with('-') || word == "-" {
            positionals.push(index);
        } else if is_followed_by_value(word, command) {
            indexed.next();
        }
    }
    positionals
}

/// Whether the next word is the value of this option, or of the last one in a group such as `-qw`.
fn is_followed_by_value(option: &str, command: &Command) -> bool {
    let with_value = || {
        command
            .get_arguments()
            .filter(|argument| argument.get_action().takes_values())
    };
    if let Some(name) = option.strip_prefix("--") {
        return with_value().any(|argument| argument.get_long() == Some(name));
    }
    let first = option.find(|letter| {
        with_value()
            .filter_map(Arg::get_short)
            .any(|short| short == letter)
    });
    first == Some(option.len() - 1)
}

/// The name of an option stays outside of quotes, where `suggested_commands` looks for it.
fn quote_words(words: &[String]) -> String {
    let quote = |word: &String| match word.split_once('=') {
        Some((name, value)) if name.starts_with("--") => {
            format!("{}={}", shell_quote::quote(name), shell_quote::quote(value))
        }
        _ => shell_quote::quote(word),
    };
    join_with(words.iter().map(quote), " ")
}
