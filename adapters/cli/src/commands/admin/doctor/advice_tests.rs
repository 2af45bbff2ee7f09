//! Checks the `tenure` commands that messages and comments quote.

use crate::commands::command_line_parser::build_parser;
use crate::commands::command_line_parser::leading_options::move_command_first;
use clap::error::ErrorKind;
use std::fs;
use std::path::Path;

/// The quoted commands in the product's source below `folder`, without the program's name.
fn quoted_commands(folder: &Path, found: &mut Vec<String>) {
    for entry in fs::read_dir(folder).expect("it is a folder") {
        let path = entry.expect("it is there").path();
        if path.is_dir() && !path.ends_with("tests") && !path.ends_with("clients") {
            quoted_commands(&path, found);
        } else if path.extension().is_some_and(|kind| kind == "rs")
            && !path.to_string_lossy().ends_with("tests.rs")
        {
            let text = fs::read_to_string(&path).expect("it is text");
            let text = text.split("mod tests {").next().unwrap_or_default();
            let commands = text.split("`tenure ").skip(1);
            let commands = commands.filter_map(|rest| Some(rest.split_once('`')?.0));
            found.extend(commands.map(str::to_owned));
        }
    }
}

/// A message may leave out arguments, or have placeholders for them.
#[test]
fn quoted_commands_name_only_subcommands_and_options_that_exist() {
    let mut commands = Vec::new();
    for folder in ["..", "../../core/src"] {
        quoted_commands(
            &Path::new(env!("CARGO_MANIFEST_DIR")).join(folder),
            &mut commands,
        );
    }
    assert!(commands.len() > 50, "{commands:?}");
    // In these two, the placeholder is the subcommand itself.
    commands.retain(|command| !["{command}", "help COMMAND"].contains(&command.as_str()));
    commands.retain(|command| {
        let words = command.split_whitespace().take_while(|word| *word != "|");
        let words = words.filter(|word| !["\\", "///", "//!", "//"].contains(word));
        let words = words.map(|word| if word.starts_with('{') { "1" } else { word });
        let words = move_command_first(words.map(Into::into));
        let parsed = build_parser()
            .no_binary_name(true)
            .try_get_matches_from(words);
        parsed.is_err_and(|error| {
            matches!(
                error.kind(),
                ErrorKind::InvalidSubcommand
                    | ErrorKind::UnknownArgument
                    | ErrorKind::ArgumentConflict
            )
        })
    });
    assert_eq!(commands, [""; 0]);
}
