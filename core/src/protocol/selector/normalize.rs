//! Rewrites a selector as people type it into the exact grammar: `env=prod,kind==web` becomes
//! `env="prod" and kind="web"`.

use super::parse::{error_at_offset, follows_name, is_unquoted_char, parse_name};
use super::{Selector, SelectorError, Version};
use crate::protocol::key::{
    COUNT_NAME, KeyTextReader, Quoted, Value, parse_pair_list, write_value,
};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

pub(super) fn parse(text: &str) -> Result<Selector, SelectorError> {
    let start = text.trim_start_matches('\u{feff}').trim_start();
    if start.starts_with('{') {
        let mut pairs = parse_pair_list(text, None).map_err(|reason| error_at_offset(0, reason))?;
        pairs.sort_by(|(first, _), (second, _)| first.cmp(second));
        let terms: Vec<String> = pairs.iter().map(format_equality).collect();
        return Selector::parse_exact(&terms.join(" and "));
    }
    let mut rewriter = SelectorRewriter {
        text,
        reader: KeyTextReader::lenient(text),
        exact: String::new(),
        offsets: Vec::new(),
    };
    rewriter.rewrite()?;
    Selector::parse_exact(&rewriter.exact).map_err(|error| rewriter.map_error_offset(error))
}

fn format_equality((name, value): &(String, Value)) -> String {
    let value = fmt::from_fn(|f| write_value(value, f));
    format!("{}={value}", format_name(name))
}

fn format_name(name: &str) -> String {
    match name.chars().all(is_unquoted_char) {
        true => name.into(),
        false => format!("{}", Quoted(name)),
    }
}

fn is_name_char(letter: char) -> bool {
    is_unquoted_char(letter) || letter.is_alphanumeric()
}

/// Copies the words of a selector. It leaves syntax errors in place, for the parser to describe.
struct SelectorRewriter<'a> {
    text: &'a str,
    reader: KeyTextReader<'a>,
    exact: String,
    /// The end of each word, in `exact` and in `text`.
    offsets: Vec<(usize, usize)>,
}

impl SelectorRewriter<'_> {
    fn rewrite(&mut self) -> Result<(), SelectorError> {
        self.replace_if_next("\u{feff}", "");
        loop {
            self.copy_while(|letter| letter == '(' || letter.is_whitespace());
            if self.rewrite_negation() {
                continue;
            }
            self.rewrite_term()?;
            self.copy_while(|letter| letter == ')' || letter.is_whitespace());
            if !self.rewrite_conjunction() {
                self.copy_while(|_| true);
                return Ok(());
            }
        }
    }

    /// Takes the keyword `not`, if it comes next.
    fn rewrite_negation(&mut self) -> bool {
        let mut ahead = self.reader.clone();
        let word = ahead.read_word(is_name_char, "").unwrap_or_default();
        word.eq_ignore_ascii_case("not")
            && !follows_name(ahead.rest())
            && self.replace_if_next(word, "not")
    }

    fn rewrite_term(&mut self) -> Result<(), SelectorError> {
        let name = match self.reader.read_word(is_name_char, "") {
            Ok(word) => word.into(),
            Err(_) => parse_name(&mut self.reader)?,
        };
        self.push(&format_name(&name));
        self.copy_while(char::is_whitespace);
        if self.reader.rest().starts_with(':') {
            let types = self
                .reader
                .read_word(|letter| letter == ':' || is_unquoted_char(letter), "");
            self.push(&types.unwrap_or_default().to_ascii_lowercase());
            return Ok(());
        }
        let is_order = self.reader.rest().starts_with(['<', '>']);
        let has_sign =
            self.replace_if_next("==", "=") || self.copy_while(|sign| "=!<>".contains(sign));
        self.copy_while(char::is_whitespace);
        if name == COUNT_NAME || !has_sign {
            self.copy_while(is_unquoted_char);
            return Ok(());
        }
        self.rewrite_value(is_order)
    }

    fn rewrite_value(&mut self, is_order: bool) -> Result<(), SelectorError> {
        let offset = self.reader.offset();
        let is_exact = KeyTextReader::new(self.reader.rest())
            .read_exact_value()
            .is_ok();
        let value = self
            .reader
            .read_exact_or_plain_value()
            .map_err(|error| error_at_offset(offset, error))?;
        let word = self
            .text
            .get(offset..self.reader.offset())
            .unwrap_or_default();
        let wrong = |expected| Err(SelectorError::Text { offset, expected });
        if is_exact || word == "any" || is_order && Version::parse(word).is_some() {
            self.copy_from(offset);
        } else if word.eq_ignore_ascii_case("any") {
            return wrong("any in lower case for every value, or text in double quotes");
        } else if is_order && !word.starts_with(['"', '\'']) && word.contains(char::is_numeric) {
            // As text, 10GB would be less than 9GB.
            return wrong(
                "a version, such as 13.2, a number with its type, such as 5u32, or text in double quotes, which is compared letter by letter",
            );
        } else {
            self.push(&format!("{}", fmt::from_fn(|f| write_value(&value, f))));
        }
        Ok(())
    }

    /// Takes `and`, `or` or a comma, if one comes next.
    fn rewrite_conjunction(&mut self) -> bool {
        if self.reader.skip_if_next(",") {
            self.reader.skip_spaces();
            let is_last = self.reader.rest().is_empty();
            self.push(if is_last { "" } else { " and " });
            return !is_last;
        }
        let word = self
            .reader
            .rest()
            .split(|letter| !is_unquoted_char(letter))
            .next();
        let word = word.unwrap_or_default();
        let is_word = |keyword: &&str| keyword.eq_ignore_ascii_case(word);
        let keyword = ["and", "or"].into_iter().find(is_word);
        keyword.is_some_and(|keyword| self.replace_if_next(word, keyword))
    }

    fn replace_if_next(&mut self, typed: &str, exact: &str) -> bool {
        self.reader
            .skip_if_next(typed)
            .then(|| self.push(exact))
            .is_some()
    }

    /// Returns whether there was such a character.
    fn copy_while(&mut self, is_copied: fn(char) -> bool) -> bool {
        let word = self.reader.read_word(is_copied, "");
        word.map(|word| self.push(word)).is_ok()
    }

    fn copy_from(&mut self, start: usize) {
        self.push(
            self.text
                .get(start..self.reader.offset())
                .unwrap_or_default(),
        );
    }

    fn push(&mut self, word: &str) {
        self.exact.push_str(word);
        self.offsets.push((self.exact.len(), self.reader.offset()));
    }

    /// The same error, with its offset in the text that was typed.
    fn map_error_offset(&self, mut error: SelectorError) -> SelectorError {
        if let SelectorError::TooDeep { offset }
        | SelectorError::TooManyTerms { offset }
        | SelectorError::Text { offset, .. }
        | SelectorError::Key { offset, .. } = &mut error
        {
            let before = self.offsets.iter().rfind(|(exact, _)| exact <= offset);
            let (exact, typed) = before.copied().unwrap_or_default();
            *offset = self.text.len().min(typed + (*offset - exact));
        }
        error
    }
}
