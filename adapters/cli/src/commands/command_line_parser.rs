//! The parser as users see it: with a short and a full help, and with the verbs of other programs.

use crate::commands::Cli;
use clap::{Arg, Command, CommandFactory as _};

pub(crate) mod ambiguity;
pub(crate) mod ambiguous_arguments;
pub(crate) mod leading_options;
pub(crate) mod typed_line;

/// The commands in `tenure -h`.
const COMMON_COMMANDS: &str = "lock acquire renew release show ls history login serve doctor";

/// The arguments in `tenure lock -h`.
const COMMON_LOCK_ARGS: &str =
    "names command wait try_once ttl shared holder at_least labels limits";

/// The sections of `tenure --help`, and their commands.
const GROUPS: [(&str, &str); 9] = [
    (
        "Take locks",
        "lock acquire release renew cancel resize label taint write",
    ),
    (
        "Inspect locks",
        "show ls top queue sessions history watch observe explain",
    ),
    ("Limits and work queues", "limit push work items"),
    ("Check fencing tokens", "verify gate"),
    ("Take a lock from its holder", "revoke force-unlock kill"),
    ("Users", "login logout whoami user"),
    (
        "Run a cluster",
        "serve setup doctor member config zone group snapshot token-key bench",
    ),
    ("Configure from a file", "apply export api-key"),
    ("Shell", "completion man"),
];

/// Verbs that mean the same, wherever one of them is a command.
const SYNONYMS: [&[&str]; 2] = [&["ls", "list"], &["rm", "remove", "delete"]];

const SHORT_FOOTER: &str = "\
To try it, run `tenure serve --dev`, and then in another terminal:
  tenure lock demo --endpoints 127.0.0.1 -- echo hello

`tenure --help` lists all commands. Add -h to a command to see its options.";

const FOOTER: &str = "\
`tenure help COMMAND` describes a command.
`tenure --version` prints the version.
--endpoints, --root, --zone and --patience may also stand before the command.";

pub(crate) fn build_parser() -> Command {
    let parser = Cli::command();
    let short = format_section(&parser, "Common commands", COMMON_COMMANDS);
    let full = GROUPS.map(|(heading, names)| format_section(&parser, heading, names));
    parser
        .help_template("{about}\n\n{usage-heading} {usage}\n\n{before-help}")
        .before_help(short + SHORT_FOOTER)
        .before_long_help(full.concat() + FOOTER)
        .mut_subcommand("lock", |lock| lock.mut_args(with_short_help))
        .mut_subcommands(with_synonyms)
}

fn format_section(parser: &Command, heading: &str, names: &str) -> String {
    let mut section = format!("{heading}:\n");
    for command in names
        .split(' ')
        .filter_map(|name| parser.find_subcommand(name))
    {
        let about = command.get_about().unwrap_or_default();
        section += &format!("  {:<13} {about}\n", command.get_name());
    }
    section + "\n"
}

/// Lets `lock -h` show only the common arguments, each with the first sentence of its help.
fn with_short_help(arg: Arg) -> Arg {
    let is_common = COMMON_LOCK_ARGS.split(' ').any(|id| arg.get_id() == id);
    let full = arg.get_help().unwrap_or_default().to_string();
    let first = full.split(". ").next().unwrap_or_default().to_owned();
    arg.help(first).long_help(full).hide_short_help(!is_common)
}

/// Adds the synonyms to a command and to all commands below it.
fn with_synonyms(command: Command) -> Command {
    let name = command.get_name();
    let known = Vec::from_iter(command.get_all_aliases());
    let same = SYNONYMS.into_iter().filter(|same| same.contains(&name));
    let is_new = |verb: &&str| *verb != name && !known.contains(verb);
    let new = Vec::from_iter(same.flatten().copied().filter(is_new));
    command.visible_aliases(new).mut_subcommands(with_synonyms)
}

#[cfg(test)]
mod tests;
