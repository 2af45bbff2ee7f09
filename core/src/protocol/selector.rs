//! Selects locks by a condition on the pairs of a key.
//!
//! ```text
//! selector = all  ( "or" all )*
//! all      = factor ( "and" factor )*
//! factor   = [ "not" ] term
//! term     = "(" selector ")"
//!          | name compare value      shard >= 5u8     the pair has the value's type, and compares so
//!          | name order version      os >= 13.2       the value is a version, and compares so
//!          | name "=" "any"          env = any        the pair exists
//!          | name ":" type           shard:u8         the pair has this type
//!          | name ":" type ".." type shard:u8..u64    the pair has one of these types, in their order
//!          | "_pairs" compare number _pairs <= 3      the number of pairs, without reserved ones
//! compare  = "=" "!=" order
//! order    = "<" "<=" ">" ">="
//! ```
//! Values and names are written as in a key's text, and `_path` is the name of a path. `and` binds
//! more tightly than `or`. For a value of another type, `!=` is the only comparison that holds. For
//! a missing pair none holds, not even `!=`.
//!
//! So `not a=1u8` matches a key without the pair, and `a!=1u8` does not. Before a comparison or a
//! colon, `not` is the name of a pair.
//!
//! The selectors of workers are in the log. So a change of the grammar or its meaning needs a level.
//! What people may type beyond this grammar is therefore rewritten into it
//! (`protocol/selector/normalize.rs`): plain values, `,` for `and`, `==`, keywords in any case, and
//! pairs in braces or JSON.

use crate::base::feature_level::Level;
use crate::base::limits::{
    ORDER_NAMES_MAX, SELECTOR_BYTES_MAX, SELECTOR_DEPTH_MAX, SELECTOR_TERMS_MAX,
};
use crate::base::lock_name_pairs::RawPair;
use crate::protocol::key::{KeyError, is_standalone_name};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;
use version::Version;

mod condition_hash;
mod normalize;
pub(crate) mod parse;
mod version;

/// A condition on a key. `Display` writes the text that it was parsed from, in the exact grammar.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Selector {
    text: Box<str>,
    expr: Box<SelectorExpr>,
}

/// Why a text is not a valid selector.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum SelectorError {
    /// The text is too long.
    #[error("it has {len} bytes; the maximum is {SELECTOR_BYTES_MAX}")]
    TooLong {
        /// The length of the text in bytes.
        len: usize,
    },
    /// Parentheses are nested too deeply.
    #[error("at byte {offset}: parentheses can be nested at most {SELECTOR_DEPTH_MAX} deep")]
    TooDeep {
        /// The offset of the first parenthesis over the limit.
        offset: usize,
    },
    /// The selector has too many terms.
    #[error("at byte {offset}: at most {SELECTOR_TERMS_MAX} terms")]
    TooManyTerms {
        /// The offset of the first term over the limit.
        offset: usize,
    },
    /// The order has too many names.
    #[error("at byte {offset}: at most {ORDER_NAMES_MAX} names")]
    TooManyNames {
        /// The offset of the first name over the limit.
        offset: usize,
    },
    /// The text has a syntax error.
    #[error("at byte {offset}: expected {expected}")]
    Text {
        /// The offset of the error.
        offset: usize,
        /// The expected text.
        expected: &'static str,
    },
    /// No key can have this name or value.
    #[error("at byte {offset}: {why}")]
    Key {
        /// The offset of the name or value.
        offset: usize,
        /// The reason why no key has it.
        why: KeyError,
    },
}

#[derive(Clone, Debug, Eq, PartialEq)]
enum SelectorExpr {
    Any(Vec<SelectorExpr>),
    All(Vec<SelectorExpr>),
    Not(Box<SelectorExpr>),
    Version {
        name: Box<[u8]>,
        compare: Comparison,
        version: Version,
    },
    Pair {
        pair: Operand,
        compare: Comparison,
    },
    Types {
        name: Box<[u8]>,
        /// The first and the last type, in the order of types. `None` matches every type.
        bounds: Option<(u8, u8)>,
    },
    Count {
        compare: Comparison,
        pairs: usize,
    },
}

/// The value that a pair is compared with, in the canonical form of a key.
#[derive(Clone, Debug, Eq, PartialEq)]
struct Operand {
    name: Box<[u8]>,
    tag: u8,
    value: Box<[u8]>,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Comparison {
    Equal,
    NotEqual,
    Less,
    AtMost,
    Greater,
    AtLeast,
}

impl Comparison {
    const fn is_satisfied_by(self, order: Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::Less => order.is_lt(),
            Self::AtMost => order.is_le(),
            Self::Greater => order.is_gt(),
            Self::AtLeast => order.is_ge(),
        }
    }
}

impl Selector {
    /// Parses the text of a user.
    ///
    /// # Errors
    ///
    /// Fails if the text is not a selector, or has more than `SELECTOR_BYTES_MAX` bytes,
    /// `SELECTOR_TERMS_MAX` terms, or `SELECTOR_DEPTH_MAX` nested parentheses.
    pub fn parse(text: &str) -> Result<Self, SelectorError> {
        match Self::parse_exact(text) {
            Err(SelectorError::Text { .. }) => normalize::parse(text),
            parsed => parsed,
        }
    }

    /// Parses a selector in the log, which every version must read alike.
    pub(crate) fn parse_exact(text: &str) -> Result<Self, SelectorError> {
        let node = Box::new(parse::parse_selector(text)?);
        let text = text.into();
        Ok(Self { text, expr: node })
    }

    /// The level from which all servers can read the selector.
    pub fn level(&self) -> Level {
        self.expr.level()
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    /// The text of a selector that matches if both do.
    pub fn both_as_text(&self, other: &Self) -> String {
        // Parentheses around each would soon be nested too deeply.
        let operand = |selector: &Self| match *selector.expr {
            SelectorExpr::Any(_) => format!("({selector})"),
            SelectorExpr::All(_)
            | SelectorExpr::Not(_)
            | SelectorExpr::Version { .. }
            | SelectorExpr::Pair { .. }
            | SelectorExpr::Types { .. }
            | SelectorExpr::Count { .. } => format!("{selector}"),
        };
        format!("{} and {}", operand(self), operand(other))
    }

    /// Whether the selector matches a key, given by its canonical bytes. The time is linear in the
    /// pairs of the key and the terms of the selector. Nothing is allocated.
    pub(crate) fn matches(&self, key: &[u8]) -> bool {
        self.expr.matches(key)
    }

    /// The pairs that every matching key has: those of the equalities outside of any `or` or `not`.
    pub(crate) fn required_pairs(&self) -> Vec<RawPair<'_>> {
        self.expr.required_pairs()
    }

    /// The number of terms. [`Self::matches`] reads a key at most once for each.
    pub(crate) fn term_count(&self) -> usize {
        self.expr.term_count()
    }

    /// Whether a condition is about a reserved pair, such as `_queue`.
    pub(crate) fn has_reserved_name(&self) -> bool {
        self.expr.has_reserved_name()
    }
}

impl SelectorExpr {
    fn level(&self) -> Level {
        match self {
            Self::Any(nodes) | Self::All(nodes) => {
                nodes.iter().map(Self::level).fold(Level::FIRST, Level::max)
            }
            Self::Not(_) | Self::Version { .. } => Level::VERSION_0_5,
            Self::Pair { .. } | Self::Types { .. } | Self::Count { .. } => Level::FIRST,
        }
    }

    fn required_pairs(&self) -> Vec<RawPair<'_>> {
        match self {
            Self::All(nodes) => nodes.iter().flat_map(Self::required_pairs).collect(),
            Self::Pair {
                pair,
                compare: Comparison::Equal,
            } => alloc::vec![RawPair {
                name: &pair.name,
                tag: pair.tag,
                value: &pair.value
            }],
            Self::Any(_)
            | Self::Not(_)
            | Self::Version { .. }
            | Self::Pair { .. }
            | Self::Types { .. }
            | Self::Count { .. } => Vec::new(),
        }
    }

    fn term_count(&self) -> usize {
        match self {
            Self::Any(nodes) | Self::All(nodes) => nodes.iter().map(Self::term_count).sum(),
            Self::Not(node) => node.term_count(),
            Self::Version { .. } | Self::Pair { .. } | Self::Types { .. } | Self::Count { .. } => 1,
        }
    }

    fn has_reserved_name(&self) -> bool {
        match self {
            Self::Any(nodes) | Self::All(nodes) => nodes.iter().any(Self::has_reserved_name),
            Self::Not(node) => node.has_reserved_name(),
            Self::Pair {
                pair: Operand { name, .. },
                ..
            }
            | Self::Version { name, .. }
            | Self::Types { name, .. } => name.starts_with(b"_") && !is_standalone_name(name),
            Self::Count { .. } => false,
        }
    }

    fn matches(&self, key: &[u8]) -> bool {
        match self {
            Self::Any(nodes) => nodes.iter().any(|node| node.matches(key)),
            Self::All(nodes) => nodes.iter().all(|node| node.matches(key)),
            Self::Not(node) => !node.matches(key),
            Self::Version {
                name,
                compare,
                version,
            } => RawPair::find(key, name)
                .and_then(|found| version.order_of(found))
                .is_some_and(|order| compare.is_satisfied_by(order)),
            Self::Pair { pair, compare } => {
                let found = RawPair::find(key, &pair.name);
                found.is_some_and(|found| pair.is_met_by(&found, *compare))
            }
            Self::Types { name, bounds } => RawPair::find(key, name).is_some_and(|found| {
                bounds.is_none_or(|(first, last)| (first..=last).contains(&found.tag))
            }),
            Self::Count { compare, pairs } => {
                let own = RawPair::parse_all(key).filter(|pair| !pair.name.starts_with(b"_"));
                compare.is_satisfied_by(own.count().cmp(pairs))
            }
        }
    }
}

impl Operand {
    fn is_met_by(&self, found: &RawPair<'_>, compare: Comparison) -> bool {
        if found.tag == self.tag {
            compare.is_satisfied_by(found.value.cmp(&*self.value))
        } else {
            compare == Comparison::NotEqual
        }
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests;
