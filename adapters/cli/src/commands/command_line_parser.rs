//! The parser as users see it: with the commands in groups, and with the verbs of other programs.

use crate::commands::Cli;
use clap::{Command, CommandFactory as _};

pub(crate) mod ambiguity;
pub(crate) mod ambiguous_arguments;
pub(crate) mod leading_options;
pub(crate) mod typed_line;

/// The sections of `tenure --help`, and their commands.
const GROUPS: [(&str, &str); 8] = [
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
        "serve doctor member config zone group snapshot token-key bench",
    ),
    ("Shell", "completion man"),
];

/// Verbs that mean the same, wherever one of them is a command.
const SYNONYMS: [&[&str]; 2] = [&["ls", "list"], &["rm", "remove", "delete"]];

const FOOTER: &str = "\
`tenure help COMMAND` describes a command.
`tenure --version` prints the version.
--endpoints, --root, --zone and --patience may also stand before the command.";

pub(crate) fn build_parser() -> Command {
    let parser = Cli::command();
    let mut template = "{about}\n\n{usage-heading} {usage}\n\n".to_owned();
    for (heading, names) in GROUPS {
        template += &format!("{heading}:\n");
        for command in names.split(' ').filter_map(|it| parser.find_subcommand(it)) {
            let about = command.get_about().unwrap_or_default();
            template += &format!("  {:<13} {about}\n", command.get_name());
        }
        template.push('\n');
    }
    let parser = parser.help_template(template + FOOTER);
    parser.mut_subcommands(with_synonyms)
}

/// Adds the synonyms to a command and to all commands below it.
fn with_synonyms(command: Command) -> Command {
    let (name, known) = (
        command.get_name(),
        Vec::from_iter(command.get_all_aliases()),
    );
    let same = SYNONYMS.into_iter().filter(|same| same.contains(&name));
    let is_new = |verb: &&str| *verb != name && !known.contains(verb);
    let new = Vec::from_iter(same.flatten().copied().filter(is_new));
    command.visible_aliases(new).mut_subcommands(with_synonyms)
}

#[cfg(test)]
mod tests {
    use super::build_parser;

    #[test]
    fn help_describes_each_command_once_in_one_line() {
        build_parser().debug_assert();
        let help = build_parser().render_help().to_string();
        for command in build_parser().get_subcommands() {
            let row = format!("\n  {} ", command.get_name());
            assert_eq!(help.matches(&row).count(), 1, "{row}");
        }
        for line in help.lines() {
            assert!(line.chars().count() <= 80, "{line}");
        }
    }
}
