//! Checks that a new type of the Rust libraries can gain a field or a variant without breaking programs.

use crate::source;
use std::collections::BTreeSet;

/// Lists the released types, in a module for each library. The compiler checks that they stay as they are.
const RELEASED: &str = "tests/released/exported_types.rs";
const LIBRARIES: [&str; 2] = ["client", "service"];
const ATTRIBUTE: &str = "#[non_exhaustive]";

fn words(text: &str) -> impl Iterator<Item = &str> {
    let parts = text.split(|it: char| !it.is_alphanumeric() && it != '_');
    parts.filter(|word| !word.is_empty())
}

fn is_type_name(word: &str) -> bool {
    word.starts_with(char::is_uppercase) && word.contains(char::is_lowercase)
}

/// The types that a module defines, re-exports or gives another name.
fn type_names(module: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for item in module.split("\npub ").skip(1) {
        let (kind, rest) = item.split_once(' ').unwrap_or_default();
        let statement = rest.split(';').next().unwrap_or_default();
        match kind {
            "struct" | "enum" => names.extend(words(rest).next()),
            "type" => names.extend(statement.split('=').skip(1).flat_map(words)),
            "use" => {
                assert!(!statement.contains('*'), "name each export: {statement}");
                let paths = statement.split(',');
                names.extend(
                    paths
                        .filter_map(|it| it.split(" as ").next())
                        .flat_map(words),
                );
            }
            "mod" => assert!(!statement.contains('{'), "give it a file: {statement}"),
            _ => {}
        }
    }
    names.retain(|name| is_type_name(name));
    names.into_iter().map(str::to_owned).collect()
}

/// The folder of the crate in which a path begins, if that is another one of this workspace.
fn folder_of_crate(name: &str) -> Option<String> {
    match name.strip_prefix("tenure_")? {
        "core" => Some("core/src".to_owned()),
        adapter => Some(format!("adapters/{adapter}/src")),
    }
}

/// The types of a module's file, and of the modules that it exports.
fn exported_types(file: &str) -> BTreeSet<String> {
    let text = source::read(file);
    let folder = file.trim_end_matches(".rs").trim_end_matches("/lib");
    let mut names = type_names(&text);
    for line in text.lines() {
        let module = match Vec::from_iter(words(line))[..] {
            ["pub", "mod", name] => format!("{folder}/{name}.rs"),
            ["pub", "use", first, ref path @ ..] => {
                let start = folder_of_crate(first).unwrap_or(format!("{folder}/{first}"));
                format!("{start}/{}.rs", path.join("/"))
            }
            _ => continue,
        };
        if line.ends_with(';') && source::root().join(&module).is_file() {
            names.extend(exported_types(&module));
        }
    }
    names
}

/// Whether the attributes and comments at the end of these lines have [`ATTRIBUTE`].
fn is_marked(before: &[&str]) -> bool {
    let lines = before.iter().rev().map(|line| line.trim());
    let mut head = lines.take_while(|line| line.starts_with(['#', '/']));
    head.any(|line| line == ATTRIBUTE)
}

/// Whether the type can be extended. `None` if this text, as rustfmt writes it, does not define it.
fn is_extensible(text: &str, name: &str) -> Option<bool> {
    let lines = Vec::from_iter(text.lines());
    let defines = |line: &&str| {
        let head = Vec::from_iter(words(line).take(3));
        line.starts_with("pub ")
            && matches!(head[..], [_, "struct" | "enum" | "trait", it] if it == name)
    };
    let first = lines.iter().position(defines)?;
    let head = lines[first];
    let is_type_marked = is_marked(&lines[..first]);
    let has_body = head.ends_with(['{', '(']);
    let body =
        (first + 1..lines.len()).take_while(|at| has_body && !lines[*at].starts_with(['}', ')']));
    let members = body.filter(|at| {
        let line = lines[*at].strip_prefix("    ").unwrap_or_default();
        line.starts_with(|it: char| it.is_alphabetic() || it == '_')
    });
    Some(match words(head).nth(1) {
        Some("enum") => {
            let mut with_fields = members.filter(|at| lines[*at].contains('{'));
            is_type_marked && with_fields.all(|at| is_marked(&lines[..at]))
        }
        Some("struct") => {
            let first_of_tuple = head.split_once('(').map(|(_, fields)| fields);
            let mut fields = members.map(|at| lines[at].trim()).chain(first_of_tuple);
            is_type_marked || fields.any(|field| !field.is_empty() && !field.starts_with("pub "))
        }
        _ => true,
    })
}

#[test]
fn each_new_exported_type_can_be_extended() {
    let list = source::read(RELEASED);
    let files = source::all();
    for library in LIBRARIES {
        let mut modules = list.split("\nmod ");
        let module = modules.find(|it| it.starts_with(library)).expect(library);
        let released = listed_types(module);
        let exported = exported_types(&format!("adapters/{library}/src/lib.rs"));
        let unseen = Vec::from_iter(released.difference(&exported));
        assert!(unseen.is_empty(), "{library} does not export {unseen:?}");
        for name in exported.difference(&released) {
            let verdicts = files.iter().filter_map(|it| is_extensible(&it.text, name));
            assert_eq!(
                verdicts.min(),
                Some(true),
                "tenure-{library} exports `{name}`. Define it outside of a macro, and give it a private \
                 field or {ATTRIBUTE}. Variants with named fields need that too, as do other types of this name"
            );
        }
    }
}

/// The names in a module of [`RELEASED`], without those of variants, which are within further braces.
fn listed_types(module: &str) -> BTreeSet<String> {
    let mut depth = 0;
    let in_macros = module.chars().filter(|it| {
        depth += i32::from(*it == '{') - i32::from(*it == '}');
        depth == 2
    });
    let text = String::from_iter(in_macros);
    words(&text).map(str::to_owned).collect()
}

#[test]
fn a_type_that_programs_can_build_or_match_whole_is_found() {
    for (text, expected) in [
        (
            "pub struct Pool {\n    /// A size.\n    pub size: u8,\n}",
            false,
        ),
        ("pub struct Pool(pub u8);", false),
        ("pub struct Pool(\n    pub u8,\n);", false),
        ("pub struct Pool;\n\nfn a() {\n    b();\n}", false),
        ("pub enum Pool {\n    Any,\n}", false),
        (
            "#[non_exhaustive]\npub struct Other;\npub enum Pool {}",
            false,
        ),
        (
            "#[non_exhaustive]\npub enum Pool {\n    Of { size: u8 },\n}",
            false,
        ),
        (
            "#[non_exhaustive]\n#[derive(Debug)]\npub enum Pool {\n    Any,\n}",
            true,
        ),
        (
            "#[non_exhaustive]\npub struct Pool<T> {\n    pub size: T,\n}",
            true,
        ),
        (
            "pub struct Pool {\n    pub size: u8,\n    pub(crate) used: u8,\n}",
            true,
        ),
        ("pub struct Pool(u8);", true),
    ] {
        assert_eq!(is_extensible(text, "Pool"), Some(expected), "{text}");
    }
    assert_eq!(is_extensible("pub struct Pools;", "Pool"), None);
    let module = "\npub use a::{\n    One, Two as Other, MAX,\n};\npub type Alias = Three;\npub enum Four {}";
    assert_eq!(
        Vec::from_iter(type_names(module)),
        ["Four", "One", "Three", "Two"]
    );
}
