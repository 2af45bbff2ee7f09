//! The text form of a key: `deploy/prod`, or `{env="prod", shard=5u8}`.
//!
//! A malformed `{…}` is an error and never a path. Otherwise a typing error would name another
//! lock, which is free.
//!
//! Tenure writes the exact form, in which each value shows its type. It also reads the plain form
//! that people type: `env=prod`, `env='prod'`, a comma at the end, and JSON. A word that is a value
//! of the exact form, such as `5u8` or `0xff`, has that meaning in both.

use super::json::{is_decimal, rule_check};
use super::{Key, KeyError, Value, tag_of};
use crate::base::values::has_invisible;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::fmt::Write;

/// Writes the text that [`parse`] parses.
pub(super) fn write(key: &Key, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    if let Some(path) = key.path_text() {
        let odd = path.starts_with(['{', '"']) || path.contains(char::is_control);
        return if odd {
            quote(&path, f)
        } else {
            f.write_str(&path)
        };
    }
    f.write_str("{")?;
    write_pairs(key, None, f)?;
    f.write_str("}")
}

/// Writes the pairs of a key, without braces. Of a pair with the value `bare`, only the name is
/// written.
pub(crate) fn write_pairs(
    key: &Key,
    bare: Option<&Value>,
    f: &mut fmt::Formatter<'_>,
) -> fmt::Result {
    for (number, (name, value)) in key.pairs().iter().enumerate() {
        if number > 0 {
            f.write_str(", ")?;
        }
        if name.chars().all(is_bare) {
            f.write_str(name)?;
        } else {
            quote(name, f)?;
        }
        if Some(value) != bare {
            f.write_str("=")?;
            write_value(value, f)?;
        }
    }
    Ok(())
}

pub(crate) fn write_value(value: &Value, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match value {
        Value::U8(number) => write!(f, "{number}u8"),
        Value::U16(number) => write!(f, "{number}u16"),
        Value::U32(number) => write!(f, "{number}u32"),
        Value::U64(number) => write!(f, "{number}u64"),
        Value::I8(number) => write!(f, "{number}i8"),
        Value::I16(number) => write!(f, "{number}i16"),
        Value::I32(number) => write!(f, "{number}i32"),
        Value::I64(number) => write!(f, "{number}i64"),
        Value::F32(number) => write!(f, "{number:?}f32"),
        Value::F64(number) => write!(f, "{number:?}f64"),
        Value::String(text) => quote(text, f),
        Value::Bytes(bytes) => {
            f.write_str("0x")?;
            bytes.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
        }
    }
}

/// Displays a text in quotes, with escapes.
pub(crate) struct Quoted<'a>(pub(crate) &'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        quote(self.0, f)
    }
}

fn quote(text: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_char('"')?;
    for letter in text.chars() {
        match letter {
            '"' | '\\' => write!(f, "\\{letter}")?,
            _ if letter.is_control() => write!(f, "\\u{{{:x}}}", u32::from(letter))?,
            _ => f.write_char(letter)?,
        }
    }
    f.write_char('"')
}

const fn is_bare(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '_' | '-' | '.' | '/' | ':')
}

/// Parses the text that [`write`] writes. Spaces around names, values and commas are ignored.
pub(super) fn parse(text: &str) -> Result<Key, KeyError> {
    let mut reader = KeyTextReader::typed(text);
    if text.starts_with('"') {
        let path = reader.quoted()?;
        reader.end()?;
        return Key::from_path(&path);
    }
    if !text.starts_with('{') {
        return Key::from_path(text);
    }
    Key::from_owned(&pair_list(text, None)?)
}

/// Parses pairs, with or without braces. With `bare`, a name may stand alone and has that value.
pub(crate) fn pair_list(
    text: &str,
    bare: Option<&Value>,
) -> Result<Vec<(String, Value)>, KeyError> {
    let mut reader = rule_check(text).unwrap_or_else(|| KeyTextReader::typed(text));
    reader.pairs(bare)
}

/// Whether a text is pairs in the exact form, with or without braces.
pub(crate) fn is_exact(text: &str) -> bool {
    let mut reader = KeyTextReader::new(text);
    reader.pairs(None).is_ok() && !reader.has_plain_form
}

/// Reads names and values from a text.
#[derive(Clone)]
pub(crate) struct KeyTextReader<'a> {
    text: &'a str,
    at: usize,
    /// Whether something was read that the exact form does not have.
    has_plain_form: bool,
    /// Whether quotes may contain the escapes of JSON, which tables show for invisible characters.
    reads_json_escapes: bool,
}

impl<'a> KeyTextReader<'a> {
    /// A reader for text that every version must read alike.
    pub(crate) const fn new(text: &'a str) -> Self {
        Self {
            text,
            at: 0,
            has_plain_form: false,
            reads_json_escapes: false,
        }
    }

    /// A reader for text that a person typed or pasted.
    pub(crate) const fn typed(text: &'a str) -> Self {
        Self {
            reads_json_escapes: true,
            ..Self::new(text)
        }
    }

    fn pairs(&mut self, bare: Option<&Value>) -> Result<Vec<(String, Value)>, KeyError> {
        self.skip("\u{feff}");
        self.spaces();
        let has_braces = self.skip("{");
        let is_at_end = |reader: &mut Self| {
            reader.spaces();
            has_braces && reader.skip("}") || !has_braces && reader.rest().is_empty()
        };
        let mut pairs = Vec::new();
        loop {
            self.spaces();
            let (name, value) = self.pair(bare)?;
            let is_name_alone = Some(&value) == bare;
            pairs.push((name, value));
            if is_at_end(self) {
                break;
            }
            // After a value a space is no separator: `title=my job` would silently be two pairs.
            if !is_name_alone || self.rest().starts_with(',') {
                self.take(',', "a comma; put a value with spaces in double quotes")?;
            }
            if is_at_end(self) {
                self.has_plain_form = true;
                break;
            }
        }
        self.end()?;
        Ok(pairs)
    }

    fn pair(&mut self, bare: Option<&Value>) -> Result<(String, Value), KeyError> {
        let (name, value) = if let Some(name) = self.json_name() {
            self.has_plain_form = true;
            (name, self.json_value()?)
        } else {
            let name = self.name()?;
            self.spaces();
            let value = self.skip("=").then(|| {
                self.spaces();
                self.value_or_wildcard(bare.is_some())
            });
            (name, value.transpose()?.flatten())
        };
        match (value, bare) {
            (Some(value), _) if Some(&value) == bare => {
                Err(self.wrong("a value that is not an empty byte string"))
            }
            (Some(value), _) => Ok((name, value)),
            (None, Some(bare)) => Ok((name, bare.clone())),
            (None, None) => Err(self.wrong("= and a value, as in repo=web")),
        }
    }

    /// Takes the value of a pair. `None` is the word `any`, which stands for every value in a group,
    /// as in a selector. Elsewhere it is refused: as text it would look like the wildcard.
    fn value_or_wildcard(&mut self, is_group: bool) -> Result<Option<Value>, KeyError> {
        let word = self.rest().split(ends_value).next().unwrap_or_default();
        if !word.eq_ignore_ascii_case("any") {
            return self.any_value().map(Some);
        }
        if !is_group {
            return Err(self.wrong(
                r#""any" in double quotes: without them it means every value, and only in selectors and groups"#,
            ));
        }
        self.skip(word);
        Ok(None)
    }

    fn name(&mut self) -> Result<String, KeyError> {
        if self.rest().starts_with('"') {
            return self.quoted();
        }
        let name = self.word(
            |letter| is_bare(letter) || letter.is_alphanumeric(),
            "a name",
        )?;
        self.has_plain_form |= !name.is_ascii();
        Ok(name.into())
    }

    /// Takes the next character.
    pub(super) fn letter(&mut self, expected: &'static str) -> Result<char, KeyError> {
        let letter = self.rest().chars().next().ok_or(self.wrong(expected))?;
        self.at += letter.len_utf8();
        Ok(letter)
    }

    /// The offset of the next character.
    pub(crate) const fn at(&self) -> usize {
        self.at
    }

    /// The text that is left.
    pub(crate) fn rest(&self) -> &'a str {
        self.text.get(self.at..).unwrap_or_default()
    }

    pub(super) const fn wrong(&self, expected: &'static str) -> KeyError {
        KeyError::Text {
            offset: self.at,
            expected,
        }
    }

    pub(crate) fn spaces(&mut self) {
        let rest = self.rest();
        self.at += rest.len() - rest.trim_start().len();
    }

    pub(super) fn take(&mut self, letter: char, expected: &'static str) -> Result<(), KeyError> {
        if !self.rest().starts_with(letter) {
            return Err(self.wrong(expected));
        }
        self.at += letter.len_utf8();
        Ok(())
    }

    /// Takes `what` if it comes next.
    pub(crate) fn skip(&mut self, what: &str) -> bool {
        let is_it = self.rest().starts_with(what);
        if is_it {
            self.at += what.len();
        }
        is_it
    }

    pub(super) fn end(&mut self) -> Result<(), KeyError> {
        self.spaces();
        if self.rest().is_empty() {
            Ok(())
        } else {
            Err(self.wrong("the end"))
        }
    }

    /// Takes consecutive characters for which `is_of_it` is true, at least one.
    pub(crate) fn word(
        &mut self,
        is_of_it: fn(char) -> bool,
        expected: &'static str,
    ) -> Result<&'a str, KeyError> {
        let rest = self.rest();
        let end = rest.find(|letter| !is_of_it(letter)).unwrap_or(rest.len());
        if end == 0 {
            return Err(self.wrong(expected));
        }
        self.at += end;
        Ok(rest.get(..end).unwrap_or_default())
    }

    pub(crate) fn quoted(&mut self) -> Result<String, KeyError> {
        self.take('"', "a quote")?;
        let mut out = String::new();
        loop {
            match self.letter("a closing quote")? {
                '"' => return Ok(out),
                '\\' => out.push(self.escape()?),
                letter => out.push(letter),
            }
        }
    }

    fn escape(&mut self) -> Result<char, KeyError> {
        let wrong = self.wrong("\\\", \\\\ or \\u{hex}");
        // Other escapes of JSON stay errors: `"C:\temp"` must not have a tab.
        let is_json = self.rest().starts_with('u') && !self.rest().starts_with("u{");
        if is_json && self.reads_json_escapes {
            return self.json_escape();
        }
        let letter = self.rest().chars().next().ok_or(wrong.clone())?;
        self.at += letter.len_utf8();
        match letter {
            '"' | '\\' => Ok(letter),
            'u' => {
                self.take('{', "{")?;
                let hex = self.word(is_bare, "a character's number in hex")?;
                self.take('}', "}")?;
                let number = u32::from_str_radix(hex, 16).map_err(|_| wrong.clone())?;
                char::from_u32(number).ok_or(wrong)
            }
            _ => Err(wrong),
        }
    }

    /// Takes a value of the exact form.
    pub(crate) fn value(&mut self) -> Result<Value, KeyError> {
        if self.rest().starts_with('"') {
            return self.quoted().map(Value::String);
        }
        let wrong = self.wrong("\"text\", 0xHEX, or a number with its type, as 5u8 or -1.5f64");
        let rest = self.rest();
        let end = rest.find(ends_value).unwrap_or(rest.len());
        let word = rest.get(..end).unwrap_or_default();
        self.at += end;
        if let Some(hex) = word.strip_prefix("0x") {
            return bytes_of(hex).map(Value::Bytes).ok_or(wrong);
        }
        number_of(word).ok_or(wrong)
    }

    /// Takes a value of the exact or the plain form.
    pub(crate) fn any_value(&mut self) -> Result<Value, KeyError> {
        let mut exact = self.clone();
        match exact.value() {
            Ok(value) => {
                *self = exact;
                Ok(value)
            }
            Err(error) if self.rest().starts_with('"') => Err(error),
            Err(_) => self.plain_text().map(|text| Value::String(text.into())),
        }
    }

    /// Takes a text in single quotes, or a word.
    fn plain_text(&mut self) -> Result<&'a str, KeyError> {
        self.has_plain_form = true;
        if self.skip("'") {
            let inside = self.rest().split_once('\'');
            let (text, _) = inside.ok_or(self.wrong("a closing quote"))?;
            self.at += text.len() + 1;
            return Ok(text);
        }
        let start = self.clone();
        let word = self.word(
            |letter| !ends_value(letter),
            "a value; write \"\" for an empty one",
        )?;
        if word.contains(needs_quotes) || has_invisible(word) {
            Err(start.wrong("double quotes around a value with one of = * $ ( { [ \\, a quote or an invisible character"))
        } else if is_faulty_number(word) {
            Err(start.wrong("a number that fits its type, an even number of digits after 0x, or text in double quotes"))
        } else {
            Ok(word)
        }
    }
}

/// Whether a character in a word without quotes probably is a mistake: another separator, a
/// wildcard, a variable that no shell replaced, or the quotes of a word processor.
fn needs_quotes(letter: char) -> bool {
    "=*$({[\\\"'`\u{2018}\u{2019}\u{201c}\u{201d}\u{201e}".contains(letter)
}

/// Whether a word that is no value of the exact form was meant as one, like `300u8`.
fn is_faulty_number(word: &str) -> bool {
    let is_hex = |digits: &str| digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    let typed = word
        .rfind(['u', 'i', 'f'])
        .and_then(|at| word.split_at_checked(at));
    word.strip_prefix("0x").is_some_and(is_hex)
        || typed.is_some_and(|(number, kind)| is_decimal(number) && tag_of(kind).is_some())
}

fn ends_value(letter: char) -> bool {
    matches!(letter, ',' | '}' | ')') || letter.is_whitespace()
}

pub(super) fn bytes_of(hex: &str) -> Option<Vec<u8>> {
    if !hex.len().is_multiple_of(2) || !hex.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    let byte = |at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
    (0..hex.len()).step_by(2).map(byte).collect()
}

fn number_of(word: &str) -> Option<Value> {
    let split = word.rfind(['u', 'i', 'f'])?;
    // In `inff64` and `-inff32`, the last letter that can begin a type does.
    let (number, kind) = word.split_at_checked(split)?;
    Some(match kind {
        "u8" => Value::U8(number.parse().ok()?),
        "u16" => Value::U16(number.parse().ok()?),
        "u32" => Value::U32(number.parse().ok()?),
        "u64" => Value::U64(number.parse().ok()?),
        "i8" => Value::I8(number.parse().ok()?),
        "i16" => Value::I16(number.parse().ok()?),
        "i32" => Value::I32(number.parse().ok()?),
        "i64" => Value::I64(number.parse().ok()?),
        "f32" => Value::F32(number.parse().ok()?),
        "f64" => Value::F64(number.parse().ok()?),
        _ => return None,
    })
}
