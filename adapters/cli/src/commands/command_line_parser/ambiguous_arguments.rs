//! Finds the arguments that a user may have meant differently than they are read.
//!
//! A lock's name in double quotes has only one reading.

use super::ambiguity::{Ambiguity, is_typed_at_shell};
use super::typed_line::{Place, TypedLine};
use crate::args::parse_lock_with_mode;
use crate::commands::write_metadata::WriteTarget;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use clap::ArgMatches;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use tenure_client::{Key, Mode, Part};
use tenure_core::protocol::key::NameLint;
use tenure_server::console::shell_quote;

/// Reports each ambiguous argument of a command, unless a script has asked for `--quiet`.
pub(crate) fn check(command: &str, matches: &ArgMatches) -> Result<(), Exit> {
    let arguments = Arguments { command, matches };
    let is_quiet = matches!(matches.try_get_one::<bool>("quiet"), Ok(Some(true)));
    if arguments.names_grant() || is_quiet && !is_typed_at_shell() {
        return Ok(());
    }
    let names = arguments.unquoted_names();
    let mut found = Vec::from_iter(arguments.program_as_name(&names));
    found.extend(arguments.verb_as_name());
    found.extend(arguments.verb_as_zone());
    found.extend(arguments.json_as_channel());
    for name in &names {
        let ambiguity = arguments.list_as_name(name);
        let ambiguity = ambiguity.or_else(|| arguments.mode_in_name(name));
        match ambiguity.or_else(|| arguments.prefix_as_name(name)) {
            Some(ambiguity) => found.push(ambiguity),
            None => arguments.warn_of_lint(name),
        }
    }
    found.into_iter().try_for_each(Ambiguity::report)
}

struct Arguments<'a> {
    command: &'a str,
    matches: &'a ArgMatches,
}

/// A path that was typed as the name of a lock, without double quotes.
struct Name<'a> {
    key: &'a Key,
    text: &'a str,
    /// What was typed before the name in the same word, such as `shared:`.
    mode: &'a str,
    place: Place<'a>,
}

impl Name<'_> {
    /// The line with these values in place of this one.
    fn replace_in(&self, line: &TypedLine, values: &[String]) -> TypedLine {
        let option = match self.place {
            Place::Option { name, .. } => Some(name),
            Place::Positional(_) => None,
        };
        let words = values
            .iter()
            .flat_map(|value| option.into_iter().chain([&**value]));
        line.replace(self.place, &Vec::from_iter(words))
    }

    fn quote_in(&self, line: &TypedLine) -> TypedLine {
        self.replace_in(line, &[format!("{}{}", self.mode, self.key.in_quotes())])
    }

    /// An ambiguity whose first reading is that of this name as it is.
    fn ambiguity(&self, line: &TypedLine, problem: &str) -> Ambiguity {
        Ambiguity::new(format!("{} {problem}", terminal_safe_text(self.text)))
            .reading("use this name", &self.quote_in(line).to_shell())
    }
}

impl<'a> Arguments<'a> {
    fn line(&self) -> TypedLine {
        TypedLine::current(self.command)
    }

    fn is_claim(&self) -> bool {
        matches!(self.command, "lock" | "acquire" | "explain")
    }

    fn sets_taints(&self) -> bool {
        self.command == "taint" || self.typed_values("taints").count() > 0
    }

    /// Whether a token or a fencing token says which lock is meant. A gate accepts one of any lock.
    fn names_grant(&self) -> bool {
        let is_given = |id| self.typed_values(id).count() > 0;
        self.command != "gate" && (is_given("token") || is_given("fence"))
    }

    /// Whether the command prints the warnings of a grant, which cover its names.
    fn gets_grant(&self) -> bool {
        matches!(self.command, "lock" | "acquire")
    }

    fn typed_values(&self, id: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        let values = self.matches.try_get_raw(id).ok().flatten().into_iter();
        values
            .flatten()
            .map(|value| value.to_str().unwrap_or_default())
    }

    fn parsed_values<T: Clone + Send + Sync + 'static>(&self, id: &str) -> Vec<&'a T> {
        let values = self.matches.try_get_many::<T>(id).ok().flatten();
        values.into_iter().flatten().collect()
    }

    /// The locks that an argument names. A prefix that gets taints is none.
    fn lock_names(&self, id: &str) -> Vec<&'a Key> {
        let reads_prefix = self.sets_taints() || self.command == "label";
        let written = self.parsed_values::<WriteTarget>(id).into_iter();
        let written = written.filter(|write| !(reads_prefix && write.prefix.is_some()));
        let named = self.parsed_values::<Key>(id).into_iter();
        named.chain(written.map(|write| &write.lock)).collect()
    }

    fn unquoted_names(&self) -> Vec<Name<'a>> {
        let mut names = Vec::new();
        for id in ["name", "names", "or"] {
            let values = self.lock_names(id).into_iter().zip(self.typed_values(id));
            for (index, (key, text)) in values.enumerate() {
                let place = match id {
                    "or" => Place::Option {
                        name: "--or",
                        value: text,
                    },
                    _ => Place::Positional(index),
                };
                names.push(Name {
                    key,
                    text,
                    mode: "",
                    place,
                });
            }
        }
        for (part, value) in self
            .parsed_values::<Part>("and")
            .into_iter()
            .zip(self.typed_values("and"))
        {
            let (mode, text) = value.split_at(value.find(':').map_or(0, |colon| colon + 1));
            let place = Place::Option {
                name: "--and",
                value,
            };
            names.push(Name {
                key: &part.key,
                text,
                mode,
                place,
            });
        }
        names.retain(|name| !name.text.starts_with('"') && name.key.path().is_some());
        names
    }

    /// `tenure lock migrate kubectl exec web -- rm cache`, as other programs take a command.
    fn program_as_name(&self, names: &[Name<'_>]) -> Option<Ambiguity> {
        let needs_no_name = self.typed_values("limits").count() > 0;
        let first = usize::from(!(needs_no_name && self.typed_values("names").count() > 1));
        let programs = Vec::from_iter(names.iter().filter(|name| {
            self.command == "lock"
                && matches!(name.place, Place::Positional(index) if index >= first)
                && is_program(name.text)
        }));
        let program = programs.first()?;
        let line = self.line();
        let as_command = line.replace(program.place, &["--", program.text]);
        let as_names = programs
            .iter()
            .fold(line, |line, name| name.quote_in(&line));
        let name = terminal_safe_text(program.text);
        let problem = format!("{name} is read as the name of a lock, but is also a program");
        let ambiguity = Ambiguity::new(problem).reading("use this name", &as_names.to_shell());
        Some(ambiguity.reading("run that program", &as_command.to_shell()))
    }

    /// `--or dev/2,dev/3`, as `--endpoints` and `--limits` take lists.
    fn list_as_name(&self, name: &Name<'_>) -> Option<Ambiguity> {
        let parts = name.text.split(',').map(str::trim);
        let parts = Vec::from_iter(parts.filter(|part| !part.is_empty()));
        if parts.len() < 2 || name.key.doubt() == Some(NameLint::PlainPairs) {
            return None;
        }
        let with_mode = |part: &&str| match parse_lock_with_mode(part) {
            Ok(_) => (*part).to_owned(),
            Err(_) => format!("{}{part}", name.mode),
        };
        let mut values = Vec::from_iter(parts.iter().map(with_mode));
        let mut purpose = "use several locks";
        if !self.is_claim() && matches!(name.place, Place::Positional(_)) {
            values.truncate(1);
            purpose = "use several locks, run one command for each, beginning with";
        }
        let line = self.line();
        let ambiguity = name.ambiguity(&line, "is read as the name of one lock, not as a list");
        Some(ambiguity.reading(purpose, &name.replace_in(&line, &values).to_shell()))
    }

    /// `tenure lock shared:books`, as `--and` takes a mode.
    fn mode_in_name(&self, name: &Name<'_>) -> Option<Ambiguity> {
        if !self.is_claim() || !name.mode.is_empty() || self.matches.contains_id("ModeArgs") {
            return None;
        }
        let option = match parse_lock_with_mode(name.text).ok()?.mode {
            Mode::Permits { .. } => "--permits",
            _ => "--mode",
        };
        // The short names of modes are usual prefixes of names, as in `pr:123`.
        let (mode, rest) = name
            .text
            .split_once(':')
            .filter(|(mode, _)| mode.len() > 2)?;
        let line = self.line();
        let with_mode = match name.place {
            Place::Positional(_) if self.typed_values("names").count() > 1 => line
                .replace(name.place, &[])
                .with_option("--and", name.text),
            _ => name
                .replace_in(&line, &[rest.to_owned()])
                .with_option(option, mode),
        };
        let ambiguity = name.ambiguity(
            &line,
            "is read as the name of an exclusive lock, not as a mode and a name",
        );
        Some(ambiguity.reading("use that mode", &with_mode.to_shell()))
    }

    /// `tenure show 'deploy/*'`, as `ls` and permissions take a prefix.
    fn prefix_as_name(&self, name: &Name<'_>) -> Option<Ambiguity> {
        if self.gets_grant() || !(name.text.contains('*') || name.text.ends_with('/')) {
            return None;
        }
        let prefix = name.text.split('*').next()?;
        let line = self.line();
        let ambiguity = name.ambiguity(
            &line,
            "is read as the name of one lock, not as a wildcard or a prefix",
        );
        Some(match self.command {
            "history" | "watch" => {
                let with_prefix = line
                    .replace(name.place, &[])
                    .with_option("--prefix", prefix);
                ambiguity.reading("use all locks with that prefix", &with_prefix.to_shell())
            }
            _ if self.sets_taints() => {
                let pattern = line.replace(name.place, &[&format!("{prefix}*")]);
                ambiguity.reading("taint all locks with that prefix", &pattern.to_shell())
            }
            _ => {
                let list = format!("tenure ls {}", shell_quote::quote(prefix));
                ambiguity.reading(
                    "use all locks with that prefix, name each one from this list",
                    &list,
                )
            }
        })
    }

    fn warn_of_lint(&self, name: &Name<'_>) {
        if let Some(lint) = name.key.doubt().filter(|_| !self.gets_grant()) {
            eprintln!("tenure: warning: {}", lint.text());
        }
    }

    /// `tenure sessions ls`, as `member` and `user` take a verb.
    fn verb_as_name(&self) -> Option<Ambiguity> {
        let id = match self.command {
            "sessions" | "queue" => "prefix",
            "items" => "queue",
            _ => return None,
        };
        let verb = self
            .typed_values(id)
            .find(|word| matches!(*word, "ls" | "list"))?;
        if std::env::args_os().any(|word| word == "--") {
            return None;
        }
        let without = self.line().replace(Place::Positional(0), &[]);
        let ambiguity = Ambiguity::new(format!("{verb} is read as a name, not as a command"));
        let ambiguity = ambiguity.reading(
            "use this name",
            &without.clone().append(&["--", verb]).to_shell(),
        );
        Some(ambiguity.reading("list all", &without.to_shell()))
    }

    /// `tenure zone add locks=3`, where the name may be missing.
    fn verb_as_zone(&self) -> Option<Ambiguity> {
        let verb = self.typed_values("name").next()?;
        let has_no_name = self.typed_values("settings").next()?.contains('=');
        if self.command != "zone" || !matches!(verb, "add" | "create") || !has_no_name {
            return None;
        }
        let with_name = |name| {
            self.line()
                .replace(Place::Positional(0), &[verb, name])
                .to_shell()
        };
        let ambiguity = Ambiguity::new(format!(
            "{verb} is read as the name of a zone, not as a command"
        ));
        let ambiguity = ambiguity.reading("use this name", &with_name(verb));
        Some(ambiguity.reading("create another zone", &with_name("ZONE")))
    }

    /// `tenure push mails '{"to":"ann"}'`, as other queues take a message.
    fn json_as_channel(&self) -> Option<Ambiguity> {
        if self.command != "push" || self.typed_values("data").count() > 0 {
            return None;
        }
        let json = self.typed_values("channel").next()?;
        serde_json::from_str::<serde_json::Value>(json).ok()?;
        let pairs = self.parsed_values::<Key>("channel").first()?.to_string();
        let [pairs, json] = match is_typed_at_shell() {
            true => [&*pairs, json],
            false => ["PAIRS", "JSON"],
        };
        let line = self.line();
        let as_channel = line.replace(Place::Positional(1), &[pairs]);
        let as_data = line
            .replace(Place::Positional(1), &[])
            .with_option("--data", json);
        let problem = "the JSON is read as the pairs of a channel, and the item has no data";
        let ambiguity =
            Ambiguity::new(problem.to_owned()).reading("use this channel", &as_channel.to_shell());
        Some(ambiguity.reading("push it as data", &as_data.to_shell()))
    }
}

/// Whether a shell would run this word.
fn is_program(word: &str) -> bool {
    let is_executable = |path: &Path| {
        let about = path.metadata();
        about.is_ok_and(|about| about.is_file() && about.permissions().mode() & 0o111 != 0)
    };
    if word.contains('/') {
        return is_executable(Path::new(word));
    }
    let folders = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&folders).any(|folder| is_executable(&folder.join(word)))
}
