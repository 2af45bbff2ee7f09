//! Completes the commands that messages suggest, so that they work when pasted.
//!
//! A suggested command must reach the same cluster as the one that printed it. It inherits the
//! environment and the saved login, but not the flags. A message marks a command by backquotes, or
//! puts it after a colon.

use crate::output::text::join_with;
use clap::{Arg, Command};
use std::ffi::OsString;
use std::sync::OnceLock;
use tenure_client::codes;
use tenure_core::config::check_zone_name;
use tenure_server::console::shell_quote;

const PROGRAM: &str = "tenure ";
/// The flags that select the cluster, the user and the zone.
const INHERITED: [&str; 3] = ["--endpoints", "--root", "--zone"];
/// The commands on which `--zone` has no effect.
pub(crate) const CLUSTER_WIDE: [&str; 7] = [
    "apply",
    "config",
    "export",
    "member",
    "snapshot",
    "token-key",
    "zone",
];
/// The texts that end a command, outside of quotes.
const ENDS: [&str; 8] = ["`", "\n", "; ", ", ", ". ", ": ", " (", " -- "];

/// A flag and its value.
type Flag = (&'static str, String);

/// The flags in the arguments of this process, and the parser that knows which command takes them.
struct Invocation {
    flags: Vec<Flag>,
    parser: fn() -> Command,
}

static INVOCATION: OnceLock<Invocation> = OnceLock::new();
static DEFAULT_ZONE: OnceLock<String> = OnceLock::new();

/// Stores the flags in the arguments of this process.
pub(crate) fn remember_flags(arguments: &[OsString], parser: fn() -> Command) {
    let flags = inherited_flags(arguments);
    INVOCATION.get_or_init(|| Invocation { flags, parser });
}

/// Adds the user's flags to the commands in a message, and lets no error code follow a command.
pub(crate) fn complete_commands_in_message(message: &str) -> String {
    let lines = message.split('\n');
    let lines = lines.map(|line| move_code_before_command(line).unwrap_or_else(|| line.to_owned()));
    let message = join_with(lines, "\n");
    match INVOCATION.get() {
        Some(invocation) => add_flags(&message, invocation),
        None => message,
    }
}

/// A refusal ends with its code in parentheses. If that follows a command, this moves it before the
/// clause with the command, so that the user can copy the rest of the line.
fn move_code_before_command(line: &str) -> Option<String> {
    let (text, code) = line.strip_suffix(')')?.rsplit_once(" (")?;
    codes::ALL.iter().find(|known| known.name == code)?;
    let is_last_command =
        |rest: &str| rest.starts_with(PROGRAM) && split_leading_command(rest).0 == rest.len();
    let mut colons = text.match_indices(": ").map(|(at, _)| at);
    let colon = colons.find(|at| &text[..*at] != "tenure" && is_last_command(&text[at + 2..]))?;
    let (problem, advice) = text.split_at(text[..colon].rfind("; ").unwrap_or(colon));
    Some(format!("{problem} ({code}){advice}"))
}

/// Remembers the zone that the variables or the files of settings name.
pub(crate) fn remember_default_zone(zone: &str) {
    drop(DEFAULT_ZONE.set(zone.to_owned()));
}

/// The advice for a request in a zone that does not exist.
pub(crate) fn unknown_zone_advice() -> String {
    let flag = remembered_flags()
        .iter()
        .find(|(name, zone)| *name == "--zone" && !zone.is_empty());
    let zone = flag.map(|(_, zone)| zone.clone());
    let zone = zone.or_else(|| DEFAULT_ZONE.get().cloned());
    let zone = zone.unwrap_or_default();
    if zone == "*" {
        return "only lists of all locks, limits or queues cover all zones: name one of the zones that `tenure zone ls` lists".to_owned();
    }
    if check_zone_name(&zone).is_err() {
        return "name one of the zones that `tenure zone ls` lists".to_owned();
    }
    let zone = shell_quote::quote(zone);
    format!(
        "`tenure zone ls` lists the zones, and `tenure zone {zone} locks=none` creates this one"
    )
}

/// Whether the user has typed `--endpoints`, `--root` or `--zone`.
pub(crate) fn has_flag(flag: &str) -> bool {
    remembered_flags().iter().any(|(name, _)| *name == flag)
}

fn remembered_flags() -> &'static [Flag] {
    INVOCATION.get().map_or(&[], |invocation| &invocation.flags)
}

fn inherited_flags(arguments: &[OsString]) -> Vec<Flag> {
    let words = arguments.iter().map(|word| word.to_string_lossy());
    let mut words = words.take_while(|word| word != "--");
    let mut flags = Vec::new();
    while let Some(word) = words.next() {
        let (name, value) = word.split_once('=').unzip();
        let is_it = |flag: &&str| *flag == name.unwrap_or(&word);
        if let Some(flag) = INHERITED.into_iter().find(is_it) {
            let value = value.map(str::to_owned);
            let value = value.or_else(|| words.next().map(String::from));
            flags.extend(value.map(|value| (flag, value)));
        }
    }
    flags
}

fn add_flags(message: &str, invocation: &Invocation) -> String {
    let mut done = String::new();
    let mut rest = message;
    while let Some(at) = rest.find(PROGRAM).filter(|_| !invocation.flags.is_empty()) {
        done += &rest[..at];
        rest = &rest[at..];
        // After the program's name, a message may begin with the name of a lock.
        let follows_colon = done.ends_with(": ") && done != "tenure: ";
        let (length, missing) = match done.is_empty() || done.ends_with('`') || follows_colon {
            true => {
                let (length, outline) = split_leading_command(rest);
                (length, missing_flags(&outline, invocation))
            }
            false => (PROGRAM.len(), String::new()),
        };
        done += &rest[..length];
        done += &missing;
        rest = &rest[length..];
    }
    done + rest
}

/// The length of the command at the start of `text`, and the command without what it quotes.
fn split_leading_command(text: &str) -> (usize, String) {
    let mut outline = String::new();
    let mut is_quoted = false;
    let mut letters = text.char_indices();
    while let Some((at, letter)) = letters.next() {
        match letter {
            '\'' => is_quoted = !is_quoted,
            _ if is_quoted => continue,
            '\\' => drop(letters.next()),
            _ if ENDS.iter().any(|end| text[at..].starts_with(end)) => return (at, outline),
            _ => {}
        }
        outline.push(letter);
    }
    (text.len(), outline)
}

/// The flags that a command takes and does not have. None if it is only mentioned by its name.
fn missing_flags(outline: &str, Invocation { flags, parser }: &Invocation) -> String {
    let words: Vec<&str> = outline.split_whitespace().skip(1).collect();
    let mut command = &parser();
    let mut arguments = words.as_slice();
    while let [name, rest @ ..] = arguments
        && let Some(inner) = command.find_subcommand(name)
    {
        (command, arguments) = (inner, rest);
    }
    let is_mention = arguments.is_empty() && command.get_arguments().any(Arg::is_required_set);
    if is_mention || arguments.contains(&"--help") {
        return String::new();
    }
    let is_cluster_wide = words
        .first()
        .is_some_and(|word| CLUSTER_WIDE.contains(word));
    let is_login = words.first() == Some(&"login");
    let is_missing = |(flag, value): &&Flag| {
        let omits_zone = is_cluster_wide || (is_login && check_zone_name(value).is_err());
        let mut known = command.get_arguments();
        known.any(|argument| argument.get_long() == flag.strip_prefix("--"))
            && !arguments
                .iter()
                .any(|argument| argument.split('=').next() == Some(flag))
            && !(omits_zone && *flag == "--zone")
    };
    let written = |(flag, value): &Flag| format!(" {flag} {}", shell_quote::quote(value));
    flags.iter().filter(is_missing).map(written).collect()
}

#[cfg(test)]
mod tests {
    use super::{Invocation, add_flags, complete_commands_in_message, inherited_flags};
    use crate::commands::Cli;
    use clap::CommandFactory as _;

    #[test]
    fn the_code_of_a_refusal_does_not_follow_a_command() {
        // C marks the place of the code.
        for marked in [
            "tenure: ci may notC; allow it: tenure user allow 'ci' 'lock a; b: tenure (c)'",
            "tenure: first runC: tenure member undrain 2",
            "tenure: run: tenure doctor; then try againC",
            "tenure: tenure ls is heldC",
        ] {
            let message = marked.replace('C', "") + " (forbidden)\n";
            assert_eq!(
                complete_commands_in_message(&message),
                marked.replace('C', " (forbidden)") + "\n"
            );
        }
        let remark = "tenure: run: tenure doctor (as root)";
        assert_eq!(complete_commands_in_message(remark), remark);
    }

    #[test]
    fn a_login_gets_only_a_zone_that_it_can_save() {
        for (zone, expected) in [
            ("lab", "tenure login a --zone lab"),
            ("*", "tenure login a"),
        ] {
            let flags = vec![("--zone", zone.to_owned())];
            let parser = Cli::command;
            let invocation = Invocation { flags, parser };
            assert_eq!(add_flags("tenure login a", &invocation), expected);
        }
    }

    #[test]
    fn a_command_gets_the_flags_that_it_takes_and_lacks() {
        let typed = [
            "lock", "a", "--root", "my d", "--zone=z", "--", "--root", "x",
        ];
        let flags = inherited_flags(&typed.map(Into::into));
        let parser = Cli::command;
        let invocation = Invocation { flags, parser };
        // R and Z mark the places of the flags.
        for marked in [
            "tenure member undrain 2R",
            "see `tenure lsRZ`, or `tenure ls --zone yR`",
            "allow it: tenure user allow 'a`' 'lock b'\\''s; (--zone 'RZ (forbidden)",
            "if so: tenure member remove 2R; else: tenure doctorRZ\n",
            "run: tenure lock aRZ -- make",
            "`tenure user add` prints one; see `tenure snapshot save --help`",
            "start one: tenure serve --dev",
            "tenure: tenure ls is held by tenure top",
        ] {
            let message = marked.replace(['R', 'Z'], "");
            let expected = marked.replace('R', " --root 'my d'");
            let expected = expected.replace('Z', " --zone z");
            assert_eq!(add_flags(&message, &invocation), expected);
        }
    }
}
