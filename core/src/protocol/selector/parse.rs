//! Parses selectors.

use super::{Comparison, Operand, SelectorError, SelectorExpr, Version};
use crate::base::limits::{SELECTOR_BYTES_MAX, SELECTOR_DEPTH_MAX, SELECTOR_TERMS_MAX};
use crate::base::lock_name_pairs::RawPair;
use crate::protocol::key::{
    COUNT_NAME, KeyError, KeyTextReader, PAIR_PREFIX, encode_pair, escape_name, type_tag,
};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

type ParseResult<T> = Result<T, SelectorError>;

/// The comparison operators. Longer ones come first, so that none is read as the beginning of
/// another.
const OPERATORS: [(&str, Comparison); 6] = [
    ("!=", Comparison::NotEqual),
    ("<=", Comparison::AtMost),
    (">=", Comparison::AtLeast),
    ("=", Comparison::Equal),
    ("<", Comparison::Less),
    (">", Comparison::Greater),
];

pub(super) fn parse_selector(text: &str) -> ParseResult<SelectorExpr> {
    if text.len() > SELECTOR_BYTES_MAX {
        return Err(SelectorError::TooLong { len: text.len() });
    }
    let mut parser = SelectorParser {
        reader: KeyTextReader::new(text),
        terms: 0,
    };
    let node = parser.parse_or(0)?;
    if parser.reader.rest().is_empty() {
        Ok(node)
    } else {
        Err(parser.syntax_error("and, or, or the end"))
    }
}

pub(super) const fn is_unquoted_char(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '_' | '-' | '.' | '/')
}

/// Whether the word before this text is the name of a pair, even if it is spelled like a keyword.
pub(super) fn follows_name(rest: &str) -> bool {
    rest.trim_start().starts_with(['=', '!', '<', '>', ':'])
}

struct SelectorParser<'a> {
    reader: KeyTextReader<'a>,
    terms: usize,
}

impl SelectorParser<'_> {
    const fn syntax_error(&self, expected: &'static str) -> SelectorError {
        let offset = self.reader.offset();
        SelectorError::Text { offset, expected }
    }

    fn parse_or(&mut self, depth: usize) -> ParseResult<SelectorExpr> {
        let mut nodes = Vec::from([self.parse_and(depth)?]);
        while self.skip_keyword("or") {
            nodes.push(self.parse_and(depth)?);
        }
        Ok(single_or_list(nodes, SelectorExpr::Any))
    }

    fn parse_and(&mut self, depth: usize) -> ParseResult<SelectorExpr> {
        let mut nodes = Vec::from([self.parse_factor(depth)?]);
        while self.skip_keyword("and") {
            nodes.push(self.parse_factor(depth)?);
        }
        Ok(single_or_list(nodes, SelectorExpr::All))
    }

    /// Takes `word` if it comes next.
    fn skip_keyword(&mut self, word: &str) -> bool {
        self.reader.skip_spaces();
        let is_it = self
            .reader
            .rest()
            .split(|letter| !is_unquoted_char(letter))
            .next()
            == Some(word);
        is_it && self.reader.skip_if_next(word)
    }

    /// A term has at most one `not`, so the bound on parentheses also bounds the depth of negations.
    fn parse_factor(&mut self, depth: usize) -> ParseResult<SelectorExpr> {
        let start = self.reader.clone();
        if self.skip_keyword("not") && !follows_name(self.reader.rest()) {
            return Ok(SelectorExpr::Not(Box::new(self.parse_term(depth)?)));
        }
        self.reader = start;
        self.parse_term(depth)
    }

    fn parse_term(&mut self, depth: usize) -> ParseResult<SelectorExpr> {
        self.reader.skip_spaces();
        let offset = self.reader.offset();
        if self.reader.skip_if_next("(") {
            if depth >= SELECTOR_DEPTH_MAX {
                return Err(SelectorError::TooDeep { offset });
            }
            let node = self.parse_or(depth + 1)?;
            let closed = self.reader.skip_if_next(")");
            return closed
                .then_some(node)
                .ok_or(self.syntax_error("and, or, or )"));
        }
        self.terms += 1;
        if self.terms > SELECTOR_TERMS_MAX {
            return Err(SelectorError::TooManyTerms { offset });
        }
        let name = parse_name(&mut self.reader)?;
        self.reader.skip_spaces();
        match name.as_str() {
            COUNT_NAME => self.parse_count_condition(),
            _ if name.starts_with(PAIR_PREFIX) => {
                let error = KeyError::Reserved;
                Err(SelectorError::Key { offset, why: error })
            }
            _ if self.reader.skip_if_next(":") => self.parse_type_condition(&name),
            _ => self.parse_pair_condition(&name),
        }
    }

    fn parse_comparison(&mut self) -> ParseResult<Comparison> {
        let found = OPERATORS
            .iter()
            .find(|(sign, _)| self.reader.skip_if_next(sign));
        let (_, compare) = found.ok_or(self.syntax_error("= != < <= > >= or :"))?;
        self.reader.skip_spaces();
        Ok(*compare)
    }

    fn parse_pair_condition(&mut self, name: &str) -> ParseResult<SelectorExpr> {
        let compare = self.parse_comparison()?;
        if compare == Comparison::Equal && self.skip_keyword("any") {
            let name = escape_name(name).into();
            return Ok(SelectorExpr::Types { name, bounds: None });
        }
        let is_order = !matches!(compare, Comparison::Equal | Comparison::NotEqual);
        if is_order && let Some(version) = self.read_version() {
            let name = escape_name(name).into();
            return Ok(SelectorExpr::Version {
                name,
                compare,
                version,
            });
        }
        let offset = self.reader.offset();
        let value = self
            .reader
            .read_exact_value()
            .map_err(|error| error_at_offset(offset, error))?;
        let bytes = encode_pair(name, &value);
        let bytes = bytes.map_err(|error| SelectorError::Key { offset, why: error })?;
        let pair = RawPair::parse_all(&bytes).map(|pair| Operand {
            name: pair.name.into(),
            tag: pair.tag,
            value: pair.value.into(),
        });
        let pair = pair.last().ok_or(self.syntax_error("a pair"))?;
        Ok(SelectorExpr::Pair { pair, compare })
    }

    /// Takes a version if one comes next.
    fn read_version(&mut self) -> Option<Version> {
        let is_end = |letter: char| letter == ')' || letter.is_whitespace();
        let word = self.reader.rest().split(is_end).next()?;
        Version::parse(word).filter(|_| self.reader.skip_if_next(word))
    }

    fn parse_type_condition(&mut self, name: &str) -> ParseResult<SelectorExpr> {
        let first = self.parse_type_tag()?;
        let last = if self.reader.skip_if_next("..") {
            self.parse_type_tag()?
        } else {
            first
        };
        let name = escape_name(name).into();
        let bounds = Some((first, last));
        Ok(SelectorExpr::Types { name, bounds })
    }

    fn parse_type_tag(&mut self) -> ParseResult<u8> {
        let wrong = self.syntax_error("a type, such as u8 or string");
        let is_letter = |letter: char| letter.is_ascii_alphanumeric();
        let word = self.reader.read_word(is_letter, "a type");
        word.ok().and_then(type_tag).ok_or(wrong)
    }

    fn parse_count_condition(&mut self) -> ParseResult<SelectorExpr> {
        let compare = self.parse_comparison()?;
        let wrong = self.syntax_error("a number of pairs");
        let digits = self
            .reader
            .read_word(|letter| letter.is_ascii_digit(), "a number");
        let pairs = digits.ok().and_then(|digits| digits.parse().ok());
        let pairs = pairs.ok_or(wrong)?;
        Ok(SelectorExpr::Count { compare, pairs })
    }
}

/// Parses the name of a pair, with or without quotes.
pub(crate) fn parse_name(reader: &mut KeyTextReader<'_>) -> ParseResult<String> {
    let offset = reader.offset();
    let name = if reader.rest().starts_with('"') {
        reader.read_quoted()
    } else {
        reader.read_word(is_unquoted_char, "a name").map(Into::into)
    };
    let name = name.map_err(|error| error_at_offset(offset, error))?;
    if name.is_empty() {
        let error = KeyError::NameEmpty;
        return Err(SelectorError::Key { offset, why: error });
    }
    Ok(name)
}

fn single_or_list(
    nodes: Vec<SelectorExpr>,
    list: fn(Vec<SelectorExpr>) -> SelectorExpr,
) -> SelectorExpr {
    <[SelectorExpr; 1]>::try_from(nodes).map_or_else(list, |[only]| only)
}

/// Describes an error in a name or a value that begins at `offset`.
pub(super) fn error_at_offset(offset: usize, cause: KeyError) -> SelectorError {
    if let KeyError::Text { offset, expected } = cause {
        SelectorError::Text { offset, expected }
    } else {
        SelectorError::Key { offset, why: cause }
    }
}
