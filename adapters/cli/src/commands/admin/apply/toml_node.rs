//! Walks a TOML document, and gives each error the position of its cause.

use std::fmt::Display;
use toml::Spanned;
use toml::de::DeValue;

/// What is wrong at a byte of the file.
pub(super) struct Mistake {
    pub(super) offset: usize,
    pub(super) reason: String,
}

/// A value with its key.
#[derive(Clone, Copy)]
pub(super) struct Node<'a> {
    name: &'a str,
    /// Where its key begins. In a list, where the value begins.
    offset: usize,
    value: &'a Spanned<DeValue<'a>>,
}

impl<'a> Node<'a> {
    pub(super) fn unnamed(value: &'a Spanned<DeValue<'a>>) -> Self {
        Self {
            name: "",
            offset: value.span().start,
            value,
        }
    }

    pub(super) const fn name(self) -> &'a str {
        self.name
    }

    pub(super) const fn offset(self) -> usize {
        self.offset
    }

    pub(super) fn mistake(self, reason: impl Display) -> Mistake {
        Mistake {
            offset: self.offset,
            reason: reason.to_string(),
        }
    }

    pub(super) fn is_table(self) -> bool {
        self.value.get_ref().is_table()
    }

    pub(super) fn entries(self) -> Result<Vec<Self>, Mistake> {
        let table = self.value.get_ref().as_table();
        let table = table.ok_or_else(|| self.mistake("expected a table: [NAME] or { … }"))?;
        Ok(Vec::from_iter(table.iter().map(|(key, value)| Self {
            name: key.get_ref(),
            offset: key.span().start,
            value,
        })))
    }

    /// The entries of a table, which may have only these names.
    pub(super) fn fields(self, names: &[&str]) -> Result<Vec<Self>, Mistake> {
        let entries = self.entries()?;
        let Some(unknown) = entries.iter().find(|entry| !names.contains(&entry.name)) else {
            return Ok(entries);
        };
        let hint = match unknown.is_table() && !self.name.is_empty() {
            true => "; a name with a dot needs quotes",
            false => "",
        };
        Err(unknown.mistake(format!(
            "unknown field: expected {}{hint}",
            names.join(", ")
        )))
    }

    pub(super) fn get(self, name: &str) -> Option<Self> {
        self.value.get_ref().get(name).map(Self::unnamed)
    }

    pub(super) fn require(self, name: &str) -> Result<Self, Mistake> {
        let missing = || self.mistake(format!("the field {name} is missing"));
        self.get(name).ok_or_else(missing)
    }

    /// A single value counts as a list of one.
    pub(super) fn elements(self) -> Vec<Self> {
        let list = self.value.get_ref().as_array();
        list.map_or_else(
            || vec![self],
            |items| items.iter().map(Self::unnamed).collect(),
        )
    }

    /// Parses a single value, which means the same with and without quotes.
    pub(super) fn parse<T, E: Display>(
        self,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<T, Mistake> {
        let text = match self.value.get_ref() {
            DeValue::String(text) => text.to_string(),
            DeValue::Integer(number) => number.to_string(),
            DeValue::Float(number) => number.to_string(),
            DeValue::Boolean(flag) => flag.to_string(),
            DeValue::Datetime(time) => time.to_string(),
            DeValue::Array(_) | DeValue::Table(_) => {
                return Err(self.mistake("expected one text or number, not a list or table"));
            }
        };
        parse(&text).map_err(|reason| Self::unnamed(self.value).mistake(reason))
    }
}
