//! Checks that names, comments and messages name an actor, and call a program "it".

use crate::source;

/// Forbidden in code, comments and strings.
const PRONOUNS: [&str; 9] = [
    "he",
    "him",
    "his",
    "himself",
    "whoever",
    "nobody",
    "somebody",
    "anybody",
    "everybody",
];

/// Forbidden in the names of functions, where the subject is a client, holder, waiter or server.
const NO_ACTORS: [&str; 4] = ["who", "whom", "stranger", "strangers"];

/// Files whose text is frozen: programs for a released client, and the narration of transcripts.
const FROZEN_FILES: [&str; 2] = ["tests/released/program.rs", "sim/src/scripts"];

/// Texts that are in the golden vectors, or in the hashed lines of a mutant.
const FROZEN_TEXTS: [&str; 3] = [
    "its turn came and nobody asked",
    "place_of_nobody",
    "everybody_has_all",
];

fn words(text: &str) -> impl Iterator<Item = String> {
    text.split(|c: char| !c.is_alphanumeric())
        .map(str::to_lowercase)
}

/// The first forbidden word of a line.
fn forbidden(line: &str) -> Option<String> {
    let function = source::code(line).split_once("fn ");
    let name = function.and_then(|(_, rest)| rest.split(['(', '<']).next());
    words(line)
        .find(|word| PRONOUNS.contains(&word.as_str()))
        .or_else(|| words(name?).find(|word| NO_ACTORS.contains(&word.as_str())))
}

#[test]
fn forbidden_words_are_found() {
    assert_eq!(forbidden("fn who_waits_wins() {").as_deref(), Some("who"));
    assert_eq!(forbidden("fn it_is_his() {").as_deref(), Some("his"));
    assert_eq!(forbidden("// Nobody leads.").as_deref(), Some("nobody"));
    assert_eq!(forbidden("fn the_whole_history() { // a user who"), None);
}

#[test]
fn the_source_names_its_actors() {
    let mut found = Vec::new();
    for file in source::all() {
        if FROZEN_FILES.iter().any(|path| file.path.starts_with(path)) {
            continue;
        }
        for (index, line) in file.text.lines().enumerate() {
            let is_frozen = FROZEN_TEXTS.iter().any(|text| line.contains(text));
            if let Some(word) = forbidden(line).filter(|_| !is_frozen) {
                found.push(format!("{}:{}: {word}", file.path, index + 1));
            }
        }
    }
    assert!(
        found.is_empty(),
        "name the client, holder, waiter, server or operator:\n{}",
        found.join("\n")
    );
}
