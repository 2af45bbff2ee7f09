//! Checks the help, and generates the reference of the commands from it.

use super::{GROUPS, build_parser};
use crate::args::ServiceArgs;
use crate::output::text::join_with;
use clap::{Arg, Args as _, Command};

/// Tests run in the folder of their crate.
const REFERENCE: &str = "../../docs/reference/commands.md";
const REGENERATE: &str = "TENURE_ACCEPT=1 cargo test -p tenure-cli --lib reference";

#[test]
fn the_full_help_describes_each_command_once_in_one_line() {
    build_parser().debug_assert();
    let help = build_parser().render_long_help().to_string();
    for command in build_parser().get_subcommands() {
        let row = format!("\n  {} ", command.get_name());
        assert_eq!(help.matches(&row).count(), 1, "{row}");
    }
    for line in help.lines() {
        assert!(line.chars().count() <= 80, "{line}");
    }
}

#[test]
fn the_reference_of_the_commands_is_up_to_date() {
    let page = reference_page();
    if std::env::var_os("TENURE_ACCEPT").is_some_and(|it| it == "1") {
        std::fs::write(REFERENCE, &page).expect("it can be written");
    }
    let stored = std::fs::read_to_string(REFERENCE).expect("it is there");
    assert!(stored == page, "the help has changed: run `{REGENERATE}`");
}

fn reference_page() -> String {
    let mut parser = build_parser().disable_help_subcommand(true);
    parser.build();
    let mut connection = ServiceArgs::augment_args(Command::new("tenure").disable_help_flag(true));
    connection.build();
    let connection = Vec::from_iter(connection.get_arguments());
    let mut page = format!(
        "<!-- Generated from the program's help. To update it: {REGENERATE} -->\n\n# Commands\n\n\
         This page lists every command of `tenure` with its options. Add `--help` to a command to read the same text in a terminal.\n\n\
         | topic | commands |\n|---|---|\n"
    );
    for (heading, names) in GROUPS {
        let links = names.split(' ').map(|it| format!("[{it}](#tenure-{it})"));
        page += &format!("| {heading} | {} |\n", join_with(links, ", "));
    }
    page += "\n## Connection options\n\nThese options can be given before or after the name of a command.\n";
    page += &argument_table(&connection);
    for name in GROUPS.iter().flat_map(|(_, names)| names.split(' ')) {
        let command = parser.find_subcommand(name).expect(name);
        page += &command_section(command, "##", &connection);
    }
    page
}

fn command_section(command: &Command, level: &str, connection: &[&Arg]) -> String {
    let name = command.get_bin_name().expect("the parser is built");
    let about = to_markdown(&command.get_about().expect(name).to_string());
    let usage = command.clone().render_usage();
    let mut section = format!("\n{level} {name}\n\n{about}.\n\n```text\n{usage}\n```\n");
    let aliases = join_with(command.get_all_aliases(), "`, `");
    if !aliases.is_empty() {
        section += &format!("\nOther names: `{aliases}`.\n");
    }
    let (shared, mut own): (Vec<&Arg>, Vec<&Arg>) = command
        .get_arguments()
        .filter(|arg| !arg.is_hide_set() && arg.get_id() != "help")
        .partition(|arg| connection.iter().any(|it| full_help(it) == full_help(arg)));
    own.sort_by_key(|arg| (!arg.is_positional(), arg.get_help_heading()));
    for args in own.chunk_by(|one, next| one.get_help_heading() == next.get_help_heading()) {
        section.extend(args[0].get_help_heading().map(|it| format!("\n{it}:\n")));
        section += &argument_table(args);
    }
    if !shared.is_empty() {
        section += "\nThe command also takes the [connection options](#connection-options).\n";
    }
    if let Some(notes) = command.get_after_long_help().or(command.get_after_help()) {
        section += &format!("\n```text\n{notes}\n```\n");
    }
    for inner in command.get_subcommands() {
        section += &command_section(inner, "###", connection);
    }
    section
}

fn full_help(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help());
    help.expect("each argument has a help").to_string()
}

fn argument_table(args: &[&Arg]) -> String {
    let mut table = "\n| argument | description |\n|---|---|\n".to_owned();
    for arg in args {
        let mut names = Vec::from_iter(arg.get_short().map(|it| format!("-{it}")));
        names.push(arg.to_string());
        names.extend(
            arg.get_visible_aliases()
                .iter()
                .flatten()
                .map(|it| format!("--{it}")),
        );
        let cells = [format!("`{}`", names.join("`, `")), describe_argument(arg)];
        table += &format!(
            "| {} |\n",
            cells.map(|it| it.replace('|', "\\|")).join(" | ")
        );
    }
    table
}

fn describe_argument(arg: &Arg) -> String {
    let mut text = to_markdown(&full_help(arg));
    if !text.ends_with(']') {
        text.push('.');
    }
    let values = arg.get_possible_values();
    let values = join_with(values.iter().map(|it| it.get_name()), "`, `");
    let default = join_with(arg.get_default_values().iter().map(|it| it.display()), ",");
    let variable = arg.get_env().unwrap_or_default().display().to_string();
    for (label, value) in [
        ("Values", values),
        ("Default", default),
        ("Environment variable", variable),
    ] {
        if arg.get_action().takes_values() && !value.is_empty() {
            text += &format!(" {label}: `{value}`.");
        }
    }
    text
}

/// Escapes what Markdown would interpret outside of backticks. Smart punctuation would turn `--` into a dash.
fn to_markdown(help: &str) -> String {
    let parts = help.split('`').enumerate().map(|(at, part)| {
        if at % 2 == 1 {
            return part.to_owned();
        }
        let escape = |text: String, sign: &&str| text.replace(sign, &format!("\\{sign}"));
        ["*", "<", "--"].iter().fold(part.to_owned(), escape)
    });
    join_with(parts, "`")
}
