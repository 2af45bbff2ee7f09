//! The text form of a key: `deploy/prod`, or `{env="prod", shard=5u8}`.
//!
//! Malformed pairs are an error and never a path. Otherwise a typing error would name another
//! lock, which is free.
//!
//! Tenure writes the exact form, in which each value shows its type. It also reads the plain form
//! that people type: `env=prod`, `env='prod'`, a comma at the end, and JSON. A word that is a value
//! of the exact form, such as `5u8` or `0xff`, has that meaning in both.

use super::json::{is_decimal, willow_key_values_reader};
use super::{Key, KeyError, Value, type_tag};
use crate::base::value_parsers::has_invisible_char;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::fmt::Write;

/// Writes the text that [`parse`] parses.
pub(super) fn write_key(key: &Key, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    if let Some(path) = key.path_text() {
        let odd = path.starts_with(['{', '"']) || path.contains(char::is_control);
        return if odd {
            write_quoted(&path, f)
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
        if name.chars().all(is_unquoted_char) {
            f.write_str(name)?;
        } else {
            write_quoted(name, f)?;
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
        Value::String(text) => write_quoted(text, f),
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
        write_quoted(self.0, f)
    }
}

fn write_quoted(text: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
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

const fn is_unquoted_char(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '_' | '-' | '.' | '/' | ':')
}

/// Parses the text that [`write_key`] writes. Spaces around names, values and commas are ignored.
pub(super) fn parse(text: &str) -> Result<Key, KeyError> {
    let mut reader = KeyTextReader::lenient(text);
    if text.starts_with('"') {
        let path = reader.read_quoted()?;
        reader.expect_end()?;
        return Key::from_path(&path);
    }
    if !text.starts_with('{') {
        return Key::from_path(text);
    }
    match parse_pair_list(text, None) {
        Err(_) if has_hash_tag(text) => Key::from_path(text),
        pairs => Key::from_owned_pairs(&pairs?),
    }
}

/// Whether a text begins with a hash tag of Redis: the name goes on directly after the braces, as in
/// `{user:1000}:cart`, or they hold no value, as in `{tenant}`.
fn has_hash_tag(text: &str) -> bool {
    let Some((tag, rest)) = text.strip_prefix('{').and_then(|rest| rest.split_once('}')) else {
        return false;
    };
    let goes_on = rest
        .starts_with(|character: char| !character.is_whitespace() && !",}\"'".contains(character));
    goes_on || !tag.trim().is_empty() && !tag.contains(['=', ':'])
}

/// Parses pairs, with or without braces. With `bare`, a name may stand alone and has that value.
pub(crate) fn parse_pair_list(
    text: &str,
    bare: Option<&Value>,
) -> Result<Vec<(String, Value)>, KeyError> {
    let mut reader = willow_key_values_reader(text).unwrap_or_else(|| KeyTextReader::lenient(text));
    reader.read_pairs(bare)
}

/// Whether a text is pairs in the exact form, with or without braces.
pub(crate) fn is_exact_pair_syntax(text: &str) -> bool {
    let mut reader = KeyTextReader::new(text);
    reader.read_pairs(None).is_ok() && !reader.has_plain_form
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
    pub(crate) const fn lenient(text: &'a str) -> Self {
        Self {
            reads_json_escapes: true,
            ..Self::new(text)
        }
    }

    fn read_pairs(&mut self, bare: Option<&Value>) -> Result<Vec<(String, Value)>, KeyError> {
        self.skip_if_next("\u{feff}");
        self.skip_spaces();
        let has_braces = self.skip_if_next("{");
        let is_at_end = |reader: &mut Self| {
            reader.skip_spaces();
            has_braces && reader.skip_if_next("}") || !has_braces && reader.rest().is_empty()
        };
        let mut pairs = Vec::new();
        loop {
            self.skip_spaces();
            let (name, value) = self.read_pair(bare)?;
            let is_name_alone = Some(&value) == bare;
            pairs.push((name, value));
            if is_at_end(self) {
                break;
            }
            // After a value a space is no separator: `title=my job` would silently be two pairs.
            if !is_name_alone || self.rest().starts_with(',') {
                self.expect_char(',', "a comma; put a value with spaces in double quotes")?;
            }
            if is_at_end(self) {
                self.has_plain_form = true;
                break;
            }
        }
        self.expect_end()?;
        Ok(pairs)
    }

    fn read_pair(&mut self, bare: Option<&Value>) -> Result<(String, Value), KeyError> {
        let (name, value) = if let Some(name) = self.read_json_name() {
            self.has_plain_form = true;
            (name, self.read_json_value()?)
        } else {
            let name = self.read_name()?;
            self.skip_spaces();
            let value = self.skip_if_next("=").then(|| {
                self.skip_spaces();
                self.read_value_or_wildcard(bare.is_some())
            });
            (name, value.transpose()?.flatten())
        };
        match (value, bare) {
            (Some(value), _) if Some(&value) == bare => {
                Err(self.syntax_error("a value that is not an empty byte string"))
            }
            (Some(value), _) => Ok((name, value)),
            (None, Some(bare)) => Ok((name, bare.clone())),
            (None, None) => Err(self.syntax_error("= and a value, as in repo=web")),
        }
    }

    /// Takes the value of a pair. `None` is the word `any`, which stands for every value in a group,
    /// as in a selector. Elsewhere it is refused: as text it would look like the wildcard.
    fn read_value_or_wildcard(&mut self, is_group: bool) -> Result<Option<Value>, KeyError> {
        let word = self
            .rest()
            .split(is_value_terminator)
            .next()
            .unwrap_or_default();
        if !word.eq_ignore_ascii_case("any") {
            return self.read_exact_or_plain_value().map(Some);
        }
        if !is_group {
            return Err(self.syntax_error(
                r#""any" in double quotes: without them it means every value, and only in selectors and groups"#,
            ));
        }
        self.skip_if_next(word);
        Ok(None)
    }

    fn read_name(&mut self) -> Result<String, KeyError> {
        if self.rest().starts_with('"') {
            return self.read_quoted();
        }
        let name = self.read_word(
            |letter| is_unquoted_char(letter) || letter.is_alphanumeric(),
            "a name",
        )?;
        self.has_plain_form |= !name.is_ascii();
        Ok(name.into())
    }

    /// Takes the next character.
    pub(super) fn read_char(&mut self, expected: &'static str) -> Result<char, KeyError> {
        let letter = self
            .rest()
            .chars()
            .next()
            .ok_or(self.syntax_error(expected))?;
        self.at += letter.len_utf8();
        Ok(letter)
    }

    /// The offset of the next character.
    pub(crate) const fn offset(&self) -> usize {
        self.at
    }

    /// The text that is left.
    pub(crate) fn rest(&self) -> &'a str {
        self.text.get(self.at..).unwrap_or_default()
    }

    pub(super) const fn syntax_error(&self, expected: &'static str) -> KeyError {
        KeyError::Text {
            offset: self.at,
            expected,
        }
    }

    pub(crate) fn skip_spaces(&mut self) {
        let rest = self.rest();
        self.at += rest.len() - rest.trim_start().len();
    }

    pub(super) fn expect_char(
        &mut self,
        letter: char,
        expected: &'static str,
    ) -> Result<(), KeyError> {
        if !self.rest().starts_with(letter) {
            return Err(self.syntax_error(expected));
        }
        self.at += letter.len_utf8();
        Ok(())
    }

    /// Takes `prefix` if it comes next.
    pub(crate) fn skip_if_next(&mut self, prefix: &str) -> bool {
        let is_it = self.rest().starts_with(prefix);
        if is_it {
            self.at += prefix.len();
        }
        is_it
    }

    pub(super) fn expect_end(&mut self) -> Result<(), KeyError> {
        self.skip_spaces();
        if self.rest().is_empty() {
            Ok(())
        } else {
            Err(self.syntax_error("the end"))
        }
    }

    /// Takes consecutive characters for which `is_of_it` is true, at least one.
    pub(crate) fn read_word(
        &mut self,
        is_of_it: fn(char) -> bool,
        expected: &'static str,
    ) -> Result<&'a str, KeyError> {
        let rest = self.rest();
        let end = rest.find(|letter| !is_of_it(letter)).unwrap_or(rest.len());
        if end == 0 {
            return Err(self.syntax_error(expected));
        }
        self.at += end;
        Ok(rest.get(..end).unwrap_or_default())
    }

    pub(crate) fn read_quoted(&mut self) -> Result<String, KeyError> {
        self.expect_char('"', "a quote")?;
        let mut out = String::new();
        loop {
            match self.read_char("a closing quote")? {
                '"' => return Ok(out),
                '\\' => out.push(self.read_escape()?),
                letter => out.push(letter),
            }
        }
    }

    fn read_escape(&mut self) -> Result<char, KeyError> {
        let wrong = self.syntax_error("\\\", \\\\ or \\u{hex}");
        // Other escapes of JSON stay errors: `"C:\temp"` must not have a tab.
        let is_json = self.rest().starts_with('u') && !self.rest().starts_with("u{");
        if is_json && self.reads_json_escapes {
            return self.read_json_escape();
        }
        let letter = self.rest().chars().next().ok_or(wrong.clone())?;
        self.at += letter.len_utf8();
        match letter {
            '"' | '\\' => Ok(letter),
            'u' => {
                self.expect_char('{', "{")?;
                let hex = self.read_word(is_unquoted_char, "a character's number in hex")?;
                self.expect_char('}', "}")?;
                let number = u32::from_str_radix(hex, 16).map_err(|_| wrong.clone())?;
                char::from_u32(number).ok_or(wrong)
            }
            _ => Err(wrong),
        }
    }

    /// Takes a value of the exact form.
    pub(crate) fn read_exact_value(&mut self) -> Result<Value, KeyError> {
        if self.rest().starts_with('"') {
            return self.read_quoted().map(Value::String);
        }
        let wrong =
            self.syntax_error("\"text\", 0xHEX, or a number with its type, as 5u8 or -1.5f64");
        let rest = self.rest();
        let end = rest.find(is_value_terminator).unwrap_or(rest.len());
        let word = rest.get(..end).unwrap_or_default();
        self.at += end;
        if let Some(hex) = word.strip_prefix("0x") {
            return parse_hex(hex).map(Value::Bytes).ok_or(wrong);
        }
        parse_number(word).ok_or(wrong)
    }

    pub(crate) fn read_exact_or_plain_value(&mut self) -> Result<Value, KeyError> {
        let mut exact = self.clone();
        match exact.read_exact_value() {
            Ok(value) => {
                *self = exact;
                Ok(value)
            }
            Err(error) if self.rest().starts_with('"') => Err(error),
            Err(_) => self
                .read_plain_text()
                .map(|text| Value::String(text.into())),
        }
    }

    /// Takes a text in single quotes, or a word.
    fn read_plain_text(&mut self) -> Result<&'a str, KeyError> {
        self.has_plain_form = true;
        if self.skip_if_next("'") {
            let inside = self.rest().split_once('\'');
            let (text, _) = inside.ok_or(self.syntax_error("a closing quote"))?;
            self.at += text.len() + 1;
            return Ok(text);
        }
        let start = self.clone();
        let word = self.read_word(
            |letter| !is_value_terminator(letter),
            "a value; write \"\" for an empty one",
        )?;
        if word.contains(needs_quotes) || has_invisible_char(word) {
            Err(start.syntax_error("double quotes around a value with one of = * $ ( { [ \\, a quote or an invisible character"))
        } else if is_malformed_typed_number(word) {
            Err(start.syntax_error("a number that fits its type, an even number of digits after 0x, or text in double quotes"))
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
fn is_malformed_typed_number(word: &str) -> bool {
    let is_hex = |digits: &str| digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    let typed = word
        .rfind(['u', 'i', 'f'])
        .and_then(|at| word.split_at_checked(at));
    word.strip_prefix("0x").is_some_and(is_hex)
        || typed.is_some_and(|(number, kind)| is_decimal(number) && type_tag(kind).is_some())
}

fn is_value_terminator(letter: char) -> bool {
    matches!(letter, ',' | '}' | ')') || letter.is_whitespace()
}

pub(super) fn parse_hex(hex: &str) -> Option<Vec<u8>> {
    if !hex.len().is_multiple_of(2) || !hex.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    let byte = |at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
    (0..hex.len()).step_by(2).map(byte).collect()
}

fn parse_number(word: &str) -> Option<Value> {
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
