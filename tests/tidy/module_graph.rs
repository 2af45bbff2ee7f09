//! Checks that the top modules of `core`, the history, the HTTP adapter and the command line depend on each other
//! in one direction, and that only the users of the machine's state import it.

use crate::source::{self, File, production_code};

/// The top modules of a crate, lower ones first. A module uses only modules before it.
struct Layers {
    folder: &'static str,
    order: &'static [&'static str],
    /// Pairs that stay independent although the order would allow a dependency. The first must not
    /// use the second.
    independent: &'static [(&'static str, &'static str)],
    /// Whether unit tests may use higher modules, such as the parser of the whole command line.
    exempts_tests: bool,
}

/// `node` is below `wire` and `client`: a client's bytes mean a request of the node, and neither needs
/// its own copy of these types.
const CORE: Layers = Layers {
    folder: "core/src",
    order: &[
        "base", "config", "entry", "replica", "protocol", "machine", "query", "node", "wal",
        "wire", "groups", "client",
    ],
    independent: &[
        ("protocol", "replica"),
        ("machine", "replica"),
        ("query", "replica"),
        ("wal", "protocol"),
        ("wal", "machine"),
        ("wal", "query"),
        ("wal", "node"),
        ("wire", "machine"),
        ("wire", "wal"),
        ("client", "replica"),
        ("client", "machine"),
        ("client", "wal"),
    ],
    exempts_tests: false,
};

const HISTORY: Layers = Layers {
    folder: "adapters/history/src",
    order: &[
        "files", "format", "zone_log", "view", "search", "store", "threads",
    ],
    independent: &[],
    exempts_tests: true,
};

const HTTP: Layers = Layers {
    folder: "adapters/http/src",
    order: &[
        "client",
        "metrics",
        "transport",
        "response",
        "request",
        "state",
        "context",
        "ui",
        "handlers",
        "bodies",
        "api",
        "serve",
        "fuzzing",
    ],
    independent: &[],
    exempts_tests: true,
};

const CLI: Layers = Layers {
    folder: "adapters/cli/src",
    order: &["system", "output", "signals", "args", "connect", "commands"],
    independent: &[],
    exempts_tests: true,
};

#[test]
fn modules_use_only_modules_below_them() {
    let mut offences = Vec::new();
    for layers in [CORE, HISTORY, HTTP, CLI] {
        let files = source::files(layers.folder);
        assert!(!files.is_empty(), "{} was moved", layers.folder);
        offences.extend(files.iter().flat_map(|file| layers.offences_of(file)));
    }
    assert!(
        offences.is_empty(),
        "move what is used into a lower module:\n{}",
        offences.join("\n")
    );
}

#[test]
fn clients_http_and_the_command_line_do_not_import_the_machine() {
    let folders = ["adapters/client/src", HTTP.folder, CLI.folder];
    let mut files: Vec<File> = folders.into_iter().flat_map(source::files).collect();
    files.retain(|file| production_code(file).contains("tenure_core::machine"));
    let paths: Vec<String> = files.into_iter().map(|file| file.path).collect();
    assert!(
        paths.is_empty(),
        "import from `protocol` or `query`: {paths:?}"
    );
}

#[test]
fn each_way_to_name_a_higher_module_is_found() {
    let offences = |path: &str, text: &str| {
        let (path, text) = (format!("core/src/{path}"), text.to_owned());
        CORE.offences_of(&File { path, text }).len()
    };
    for upwards in [
        "use crate::node::Node;",
        "let x = crate::replica::LIMIT;",
        "use crate::{\n    base::{ids, time},\n    wire,\n};",
        "use super::super::query;",
    ] {
        assert_eq!(offences("machine/lock.rs", upwards), 1, "{upwards}");
    }
    let allowed = "use crate::{base::{node, wire}, machine}; use super::node; // crate::wal";
    assert_eq!(offences("machine/lock.rs", allowed), 0);
}

impl Layers {
    fn offences_of(&self, file: &File) -> Vec<String> {
        let inside = &file.path[self.folder.len() + 1..];
        let mut modules = inside.trim_end_matches(".rs").split('/');
        let (top, depth) = (modules.next().unwrap_or_default(), modules.count() + 1);
        if ["lib", "main", "tests"].contains(&top) {
            return Vec::new();
        }
        assert!(self.order.contains(&top), "add {top} to the order");
        let text = match self.exempts_tests {
            true => production_code(file),
            false => &file.text,
        };
        let code = text.lines().map(source::code).collect::<String>();
        let roots = ["crate::".to_owned(), "super::".repeat(depth)];
        let used = roots.iter().flat_map(|root| code.split(root).skip(1));
        used.flat_map(first_segments)
            .filter(|used| self.order.contains(used) && !self.allows(top, used))
            .map(|used| format!("{}: {top} uses {used}", file.path))
            .collect()
    }

    fn allows(&self, user: &str, used: &str) -> bool {
        let position = |name| self.order.iter().position(|known| *known == name);
        position(used) <= position(user) && !self.independent.contains(&(user, used))
    }
}

/// The first segment of the path that begins `text`, or of each path if it begins with a group.
fn first_segments(text: &str) -> Vec<&str> {
    let word_at = |at: usize| {
        let mut words = text[at..]
            .trim_start()
            .split(|c: char| !c.is_alphanumeric() && c != '_');
        words.next().unwrap_or_default()
    };
    if !text.starts_with('{') {
        return vec![word_at(0)];
    }
    let (mut segments, mut depth) = (Vec::new(), 0);
    for (at, sign) in text.match_indices(['{', '}', ',']) {
        depth += i32::from(sign == "{") - i32::from(sign == "}");
        match depth {
            0 => break,
            1 if sign != "}" => segments.push(word_at(at + 1)),
            _ => {}
        }
    }
    segments
}
