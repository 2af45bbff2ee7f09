//! Parses selectors.

use super::{Comparison, Operand, SelectorError, SelectorExpr};
use crate::base::limits::{SELECTOR_BYTES_MAX, SELECTOR_DEPTH_MAX, SELECTOR_TERMS_MAX};
use crate::base::name_pairs::RawPair;
use crate::protocol::key::{
    COUNT_NAME, KeyError, KeyTextReader, PAIR_PREFIX, escaped, one_pair, tag_of,
};
use alloc::string::String;
use alloc::vec::Vec;

type ParseResult<T> = Result<T, SelectorError>;

/// The comparison operators. Longer ones come first, so that none is read as the beginning of
/// another.
const SIGNS: [(&str, Comparison); 6] = [
    ("!=", Comparison::IsNot),
    ("<=", Comparison::AtMost),
    (">=", Comparison::AtLeast),
    ("=", Comparison::Is),
    ("<", Comparison::Less),
    (">", Comparison::More),
];

pub(super) fn selector(text: &str) -> ParseResult<SelectorExpr> {
    if text.len() > SELECTOR_BYTES_MAX {
        return Err(SelectorError::TooLong { len: text.len() });
    }
    let mut parser = SelectorParser {
        reader: KeyTextReader::new(text),
        terms: 0,
    };
    let node = parser.any(0)?;
    if parser.reader.rest().is_empty() {
        Ok(node)
    } else {
        Err(parser.wrong("and, or, or the end"))
    }
}

pub(super) const fn is_bare(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '_' | '-' | '.' | '/')
}

struct SelectorParser<'a> {
    reader: KeyTextReader<'a>,
    terms: usize,
}

impl SelectorParser<'_> {
    const fn wrong(&self, expected: &'static str) -> SelectorError {
        let offset = self.reader.at();
        SelectorError::Text { offset, expected }
    }

    fn any(&mut self, depth: usize) -> ParseResult<SelectorExpr> {
        let mut nodes = Vec::from([self.all(depth)?]);
        while self.take_word("or") {
            nodes.push(self.all(depth)?);
        }
        Ok(one_or(nodes, SelectorExpr::Any))
    }

    fn all(&mut self, depth: usize) -> ParseResult<SelectorExpr> {
        let mut nodes = Vec::from([self.term(depth)?]);
        while self.take_word("and") {
            nodes.push(self.term(depth)?);
        }
        Ok(one_or(nodes, SelectorExpr::All))
    }

    /// Takes `word` if it comes next.
    fn take_word(&mut self, word: &str) -> bool {
        self.reader.spaces();
        let is_it = self.reader.rest().split(|letter| !is_bare(letter)).next() == Some(word);
        is_it && self.reader.skip(word)
    }

    fn term(&mut self, depth: usize) -> ParseResult<SelectorExpr> {
        self.reader.spaces();
        let offset = self.reader.at();
        if self.reader.skip("(") {
            if depth >= SELECTOR_DEPTH_MAX {
                return Err(SelectorError::TooDeep { offset });
            }
            let node = self.any(depth + 1)?;
            let closed = self.reader.skip(")");
            return closed.then_some(node).ok_or(self.wrong("and, or, or )"));
        }
        self.terms += 1;
        if self.terms > SELECTOR_TERMS_MAX {
            return Err(SelectorError::TooManyTerms { offset });
        }
        let name = name(&mut self.reader)?;
        self.reader.spaces();
        match name.as_str() {
            COUNT_NAME => self.count(),
            _ if name.starts_with(PAIR_PREFIX) => {
                let why = KeyError::Reserved;
                Err(SelectorError::Key { offset, why })
            }
            _ if self.reader.skip(":") => self.types(&name),
            _ => self.pair(&name),
        }
    }

    fn compare(&mut self) -> ParseResult<Comparison> {
        let found = SIGNS.iter().find(|(sign, _)| self.reader.skip(sign));
        let (_, compare) = found.ok_or(self.wrong("= != < <= > >= or :"))?;
        self.reader.spaces();
        Ok(*compare)
    }

    fn pair(&mut self, name: &str) -> ParseResult<SelectorExpr> {
        let compare = self.compare()?;
        if compare == Comparison::Is && self.take_word("any") {
            let name = escaped(name).into();
            return Ok(SelectorExpr::Types { name, bounds: None });
        }
        let offset = self.reader.at();
        let value = self.reader.value().map_err(|why| within(offset, why))?;
        let bytes = one_pair(name, &value);
        let bytes = bytes.map_err(|why| SelectorError::Key { offset, why })?;
        let pair = RawPair::all(&bytes).map(|pair| Operand {
            name: pair.name.into(),
            tag: pair.tag,
            value: pair.value.into(),
        });
        let pair = pair.last().ok_or(self.wrong("a pair"))?;
        Ok(SelectorExpr::Pair { pair, compare })
    }

    fn types(&mut self, name: &str) -> ParseResult<SelectorExpr> {
        let first = self.tag()?;
        let last = if self.reader.skip("..") {
            self.tag()?
        } else {
            first
        };
        let name = escaped(name).into();
        let bounds = Some((first, last));
        Ok(SelectorExpr::Types { name, bounds })
    }

    fn tag(&mut self) -> ParseResult<u8> {
        let wrong = self.wrong("a type, such as u8 or string");
        let is_letter = |letter: char| letter.is_ascii_alphanumeric();
        let word = self.reader.word(is_letter, "a type");
        word.ok().and_then(tag_of).ok_or(wrong)
    }

    fn count(&mut self) -> ParseResult<SelectorExpr> {
        let compare = self.compare()?;
        let wrong = self.wrong("a number of pairs");
        let digits = self
            .reader
            .word(|letter| letter.is_ascii_digit(), "a number");
        let pairs = digits.ok().and_then(|digits| digits.parse().ok());
        let pairs = pairs.ok_or(wrong)?;
        Ok(SelectorExpr::Count { compare, pairs })
    }
}

/// Parses the name of a pair, with or without quotes.
pub(crate) fn name(reader: &mut KeyTextReader<'_>) -> ParseResult<String> {
    let offset = reader.at();
    let name = if reader.rest().starts_with('"') {
        reader.quoted()
    } else {
        reader.word(is_bare, "a name").map(Into::into)
    };
    let name = name.map_err(|why| within(offset, why))?;
    if name.is_empty() {
        let why = KeyError::NameEmpty;
        return Err(SelectorError::Key { offset, why });
    }
    Ok(name)
}

fn one_or(nodes: Vec<SelectorExpr>, list: fn(Vec<SelectorExpr>) -> SelectorExpr) -> SelectorExpr {
    <[SelectorExpr; 1]>::try_from(nodes).map_or_else(list, |[only]| only)
}

/// Describes an error in a name or a value that begins at `offset`.
pub(super) fn within(offset: usize, why: KeyError) -> SelectorError {
    if let KeyError::Text { offset, expected } = why {
        SelectorError::Text { offset, expected }
    } else {
        SelectorError::Key { offset, why }
    }
}
