//! Puts many mutants into one build (mutant schemata: Untch, Offutt and Harrold, 1993). The body of
//! each function that a patch changes becomes a choice among several bodies, by a number that the
//! process gets at its start. A build takes minutes, and a hunt mostly less than a second.
//!
//! So a patch changes no field and no signature. It can declare a `static` or an `impl` in a body.

use super::patch::ChangedFile;
use std::collections::BTreeMap;
use std::ops::Range;

/// A function outside of other functions.
#[derive(Clone, Debug, Eq, PartialEq)]
struct Function<'a> {
    name: &'a str,
    /// The position of `fn`.
    at: usize,
    /// The text between its braces.
    body: Range<usize>,
}

/// The end of the string, character or comment that begins at `at`; `at` itself if none begins
/// there.
fn skip_literal_or_comment(text: &str, at: usize) -> usize {
    let rest = &text[at..];
    let find = |needle: &str, from: usize| {
        rest[from..]
            .find(needle)
            .map(|end| from + end + needle.len())
    };
    let len = if rest.starts_with("//") {
        rest.find('\n')
    } else if rest.starts_with("/*") {
        find("*/", 2)
    } else if rest.starts_with("r\"") {
        find("\"", 2)
    } else if rest.starts_with("r#\"") {
        find("\"#", 3)
    } else if let Some(inside) = rest.strip_prefix('"') {
        let mut escaped = false;
        let end = inside.find(|c| {
            let ends = c == '"' && !escaped;
            escaped = c == '\\' && !escaped;
            ends
        });
        end.map(|end| end + 2)
    } else if rest.starts_with("'\\") {
        find("'", 3)
    } else if rest.starts_with('\'') {
        let mut chars = rest.char_indices().skip(2);
        let quote = chars.next().filter(|(_, c)| *c == '\'');
        Some(quote.map_or(1, |(end, _)| end + 1)) // otherwise it is a lifetime
    } else {
        Some(0)
    };
    at + len.unwrap_or(rest.len())
}

fn is_identifier_char(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// The first of `targets` outside of parentheses, from `at` on.
fn find_outside_parens(text: &str, mut at: usize, targets: &[char]) -> Option<usize> {
    let mut depth = 0;
    while let Some(c) = text[at..].chars().next() {
        let end = skip_literal_or_comment(text, at);
        if end > at {
            at = end;
            continue;
        }
        if depth == 0 && targets.contains(&c) {
            return Some(at);
        }
        match c {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
        at += c.len_utf8();
    }
    None
}

/// The functions of a source file, without those inside of others.
fn find_functions(text: &str) -> Vec<Function<'_>> {
    let mut found = Vec::new();
    let mut at = 0;
    let mut before = ' ';
    while let Some(c) = text[at..].chars().next() {
        let end = skip_literal_or_comment(text, at);
        if end > at {
            (at, before) = (end, ' ');
            continue;
        }
        if text[at..].starts_with("fn ")
            && !is_identifier_char(before)
            && let Some(open) = find_outside_parens(text, at, &['{', ';'])
            && text[open..].starts_with('{')
            && let Some(close) = find_outside_parens(text, open + 1, &['}'])
        {
            let head = text[at + 3..].trim_start();
            let name = head
                .split(|c| !is_identifier_char(c))
                .next()
                .unwrap_or_default();
            let body = open + 1..close;
            found.push(Function { name, at, body });
            (at, before) = (close, '}');
            continue;
        }
        before = c;
        at += c.len_utf8();
    }
    found
}

/// The text outside of the bodies, without white space.
fn text_outside_bodies(text: &str, functions: &[Function<'_>]) -> String {
    let mut left = String::new();
    let mut at = 0;
    for function in functions {
        left.push_str(&text[at..function.body.start]);
        at = function.body.end;
    }
    left.push_str(&text[at..]);
    left.retain(|c| !c.is_whitespace());
    left
}

/// The alternative bodies of one function, by the number of their mutant.
type Bodies = BTreeMap<u64, String>;

/// The collected patches of all files.
#[derive(Debug, Default)]
pub(super) struct MutantSchema {
    /// The alternative bodies of each file, by the index of the function in the file.
    files: BTreeMap<String, BTreeMap<usize, Bodies>>,
}

impl MutantSchema {
    /// Takes the changes of mutant `number`. Returns false, and takes nothing, if the mutant changes
    /// more than function bodies.
    pub(super) fn try_add_mutant(&mut self, number: u64, changed: &[ChangedFile]) -> bool {
        let mut taken = Vec::new();
        for ChangedFile { name, old, new } in changed {
            let before = find_functions(old);
            let after = find_functions(new);
            let names = |functions: &[Function<'_>]| -> Vec<String> {
                functions
                    .iter()
                    .map(|function| function.name.to_owned())
                    .collect()
            };
            if names(&before) != names(&after)
                || text_outside_bodies(old, &before) != text_outside_bodies(new, &after)
            {
                return false;
            }
            for (index, (before, after)) in before.into_iter().zip(after).enumerate() {
                let body = &new[after.body];
                if old[before.body] != *body {
                    taken.push((name.clone(), index, body.to_owned()));
                }
            }
        }
        for (name, index, body) in taken {
            let bodies = self.files.entry(name).or_default().entry(index);
            bodies.or_default().insert(number, body);
        }
        true
    }

    /// The text of file `name` with the alternative bodies.
    pub(super) fn combined_source(&self, name: &str, text: &str) -> String {
        let root = if name.starts_with("core/") {
            "crate"
        } else {
            "tenure_core"
        };
        let mut woven = text.to_owned();
        let Some(choices) = self.files.get(name) else {
            return woven;
        };
        let functions = find_functions(text);
        // From the end, so that earlier positions stay valid.
        for (index, bodies) in choices.iter().rev() {
            let Some(Function { at, body, .. }) = functions.get(*index) else {
                continue;
            };
            let arms = bodies.iter();
            let arms: String = arms
                .map(|(number, body)| format!("{number} => {{{body}}}\n"))
                .collect();
            let own = &text[body.clone()];
            let choice = format!("match {root}::mutant() {{\n{arms}_ => {{{own}}}\n}}");
            woven.replace_range(body.clone(), &choice);
            // A function whose body is chosen at run time can't be `const`.
            let line = woven[..*at].rfind('\n').map_or(0, |end| end + 1);
            let head = woven[line..*at].replace("const ", "");
            woven.replace_range(line..*at, &head);
        }
        woven
    }
}

/// The code that core gets to choose a mutant.
pub(super) const CHOICE: &str = "
static MUTANT: core::sync::atomic::AtomicU64 = core::sync::atomic::AtomicU64::new(0);
/// Which mutant this process is.
pub fn mutant() -> u64 {
    MUTANT.load(core::sync::atomic::Ordering::Relaxed)
}
/// Makes it one.
pub fn set_mutant(number: u64) {
    MUTANT.store(number, core::sync::atomic::Ordering::Relaxed);
}
";

/// The line of the program at which the choice is inserted.
pub(super) const MAIN: &str = "fn main() -> ExitCode {\n";

/// The code that reads the choice.
pub(super) const CHOOSE: &str =
    "    let mutant = std::env::var(\"TENURE_MUTANT\").unwrap_or_default();
    tenure_core::set_mutant(mutant.parse().unwrap_or(0));
";

#[cfg(test)]
mod tests;
