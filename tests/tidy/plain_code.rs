//! Refuses two habits that hide mistakes from the compiler and from readers.

use crate::source::{self, File};

/// The types of the parameters of all functions.
fn parameter_types(text: &str) -> Vec<String> {
    let code = Vec::from_iter(text.lines().map(source::code)).join(" ");
    let mut types = Vec::new();
    for signature in code.replace("->", "").split(" fn ").skip(1) {
        let mut depth = 0;
        let mut is_in_parameters = false;
        for (at, character) in signature.char_indices() {
            match character {
                '(' | '<' | '[' | '{' => {
                    is_in_parameters |= depth == 0 && character == '(';
                    depth += 1;
                }
                ')' | '>' | ']' | '}' => depth -= 1,
                ':' if is_in_parameters && depth == 1 && signature[at..].starts_with(": ") => {
                    types.push(signature[at + 2..].chars().take(40).collect());
                }
                _ => {}
            }
            if is_in_parameters && depth == 0 {
                break;
            }
        }
    }
    types
}

fn tuple_parameters(text: &str) -> Vec<String> {
    let mut types = parameter_types(&format!(" {text}"));
    types.retain(|name| name.starts_with('(') && !name.starts_with("()"));
    types
}

/// The lines that read a value by a literal name, as in `answer["change"]`. An assignment builds a document.
fn string_indexes(text: &str) -> Vec<String> {
    let ends_value = |before: &str| {
        before.ends_with(|last: char| last.is_alphanumeric() || "_)]?".contains(last))
    };
    let has_index = |line: &&str| {
        let code = source::code(line);
        let read = code.split_once("\"] = ").map_or(code, |(_, value)| value);
        read.match_indices("[\"")
            .any(|(at, _)| ends_value(&read[..at]))
    };
    text.lines()
        .filter(has_index)
        .map(|line| line.trim().to_owned())
        .collect()
}

fn list_offences(files: &[File], find: impl Fn(&File) -> Vec<String>) -> String {
    let of_file = |file: &File| {
        Vec::from_iter(
            find(file)
                .iter()
                .map(|found| format!("{}: {found}\n", file.path)),
        )
    };
    files.iter().flat_map(of_file).collect()
}

#[test]
fn no_parameter_is_a_tuple() {
    let offences = list_offences(&source::all(), |file| tuple_parameters(&file.text));
    assert!(
        offences.is_empty(),
        "give each value its own parameter, or the pair a struct:\n{offences}"
    );
}

#[test]
fn answers_are_read_by_their_types() {
    let files = source::files("adapters/cli/src");
    let offences = list_offences(&files, |file| string_indexes(source::production_code(file)));
    assert!(
        offences.is_empty(),
        "a misspelt name would compile: read the answer into a type of `bodies`:\n{offences}"
    );
}

#[test]
fn both_habits_are_recognized() {
    for tuple in [
        "fn f((a, b): (u8, u8)) {}",
        "pub fn f<T: Fn() -> u8>(\n    first: T,\n    pair: (u8, u8),\n) {}",
    ] {
        assert_eq!(tuple_parameters(tuple).len(), 1, "{tuple}");
    }
    let plain = "fn f(rows: &[(u8, u8)], (): (), visit: impl Fn(u8) -> (u8, u8)) -> (u8, u8) { let x: (u8, u8); }";
    assert_eq!(tuple_parameters(plain), [""; 0]);
    assert_eq!(
        string_indexes("body[\"id\"]\nget()?[\"id\"]\nf(&[\"a\"], vec![\"b\"])\nown[\"id\"] = id")
            .len(),
        2
    );
}
