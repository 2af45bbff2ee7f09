//! Pairs as a JSON object (RFC 8259): `{"repo": "web", "shard": {"type": "u8", "value": 5}}`.
//!
//! A value without a type is text, as a plain word is: `{"id": 5}` and `id=5` are the same pair.
//! Willow's spellings of a type are read too. `core` has no JSON library, since those need `std` to
//! keep the digits of a number.

use super::text::parse_hex;
use super::{KeyError, KeyTextReader, Value};
use crate::base::value_parsers::{normalize_keyword, parse_integer};
use alloc::string::String;
use alloc::vec::Vec;

const VALUE: &str = r#"a string, a number, or a value with a type: {"type": "u8", "value": 5}"#;

/// The types by their numbers in Willow's `Type`, from 1. Go's `uint` and `int` have 64 bits.
const WILLOW_TYPES: [&str; 13] = [
    "u8", "u16", "u32", "u64", "u64", "i8", "i16", "i32", "i64", "i64", "f32", "f64", "string",
];

/// A JSON value that is neither an object nor a list.
enum JsonScalar {
    String(String),
    /// A number or a boolean, as it was written.
    Literal(String),
    Null,
}

impl Value {
    /// Parses the JSON of one value. `None` accepts every value, as in the group of a limit.
    ///
    /// # Errors
    ///
    /// The text is not such a value.
    pub fn from_json(json: &str) -> Result<Option<Self>, KeyError> {
        let mut reader = KeyTextReader::new(json);
        let value = reader.read_json_value()?;
        reader.expect_end().map(|()| value)
    }
}

/// If the text is a rule check of Willow, `{"KeyValues": {…}}`, a reader for the pairs in it.
pub(super) fn willow_key_values_reader(text: &str) -> Option<KeyTextReader<'_>> {
    let inside = text.trim_end().strip_suffix('}')?.trim_end();
    let mut reader = KeyTextReader::new(inside.strip_suffix(',').unwrap_or(inside));
    reader
        .read_json_first_name()
        .filter(|name| name == "KeyValues")?;
    // A pair may have this name too. Its members are not objects.
    let mut ahead = reader.clone();
    ahead.read_json_first_name()?;
    ahead.skip_spaces();
    ahead.skip_if_next("{").then_some(reader)
}

/// The value of an object with these members, which are sorted by name. An error says what was
/// expected.
fn value_from_json_object(members: &[(&str, &JsonScalar)]) -> Result<Option<Value>, &'static str> {
    use JsonScalar::{Literal, Null};
    match members {
        [("type", JsonScalar::String(kind)), ("value", value)] => {
            parse_typed_value(kind, value).map(Some)
        }
        [("Type", Literal(kind))] | [("Data", Null), ("Type", Literal(kind))] if kind == "1024" => {
            Ok(None)
        }
        [("Data", value), ("Type", Literal(kind))] => {
            let at = kind.parse::<usize>().ok();
            let kind = at.and_then(|at| WILLOW_TYPES.get(at.checked_sub(1)?));
            parse_typed_value(kind.ok_or("a Type from 1 to 13")?, value).map(Some)
        }
        [("DataType", Literal(kind)), ("Value", value)] => match kind == "12" {
            true => parse_typed_value("string", value).map(Some),
            false => Err("the DataType 12, a string"),
        },
        _ => Err(VALUE),
    }
}

/// A number may be a string of digits, since many JSON libraries have no 64-bit numbers.
fn parse_typed_value(kind: &str, value: &JsonScalar) -> Result<Value, &'static str> {
    let (text, string) = match value {
        JsonScalar::String(text) => (text, Some(text)),
        JsonScalar::Literal(text) => (text, None),
        JsonScalar::Null => return Err("a value that is not null"),
    };
    let number = match &*normalize_keyword(kind) {
        "u8" => parse_integer(text).map(Value::U8),
        "u16" => parse_integer(text).map(Value::U16),
        "u32" => parse_integer(text).map(Value::U32),
        "u64" => parse_integer(text).map(Value::U64),
        "i8" => parse_integer(text).map(Value::I8),
        "i16" => parse_integer(text).map(Value::I16),
        "i32" => parse_integer(text).map(Value::I32),
        "i64" => parse_integer(text).map(Value::I64),
        "f32" => parse_integer(text).map(Value::F32),
        "f64" => parse_integer(text).map(Value::F64),
        "string" => return string.cloned().map(Value::String).ok_or("a string"),
        "bytes" => {
            let bytes = string.and_then(|hex| parse_hex(hex));
            return bytes.map(Value::Bytes).ok_or("a string of hex digits");
        }
        _ => return Err("one of the types u8 u16 u32 u64 i8 i16 i32 i64 f32 f64 string bytes"),
    };
    number.ok_or("a number that fits its type")
}

impl KeyTextReader<'_> {
    /// Takes the beginning of an object, up to the colon of its first member.
    fn read_json_first_name(&mut self) -> Option<String> {
        self.skip_if_next("\u{feff}");
        self.skip_spaces();
        self.skip_if_next("{").then_some(())?;
        self.skip_spaces();
        self.read_json_name()
    }

    /// Takes the name of a member with its colon, if one comes next.
    pub(super) fn read_json_name(&mut self) -> Option<String> {
        let mut ahead = self.clone();
        let name = ahead.read_json_string().ok()?;
        ahead.skip_spaces();
        ahead.skip_if_next(":").then(|| {
            *self = ahead;
            name
        })
    }

    /// Takes the value of a member. `null` is `None`.
    pub(super) fn read_json_value(&mut self) -> Result<Option<Value>, KeyError> {
        self.skip_spaces();
        let start = self.clone();
        if !self.skip_if_next("{") {
            return Ok(match self.read_json_scalar()? {
                JsonScalar::String(text) | JsonScalar::Literal(text) => Some(Value::String(text)),
                JsonScalar::Null => None,
            });
        }
        let members = self.read_json_members()?;
        let mut members: Vec<_> = members
            .iter()
            .map(|(name, value)| (&**name, value))
            .collect();
        members.sort_by_key(|(name, _)| *name);
        value_from_json_object(&members).map_err(|expected| start.syntax_error(expected))
    }

    /// Takes the rest of an object whose members are scalars.
    fn read_json_members(&mut self) -> Result<Vec<(String, JsonScalar)>, KeyError> {
        let mut members = Vec::new();
        self.skip_spaces();
        while !self.skip_if_next("}") {
            let name = self.read_json_name().ok_or(self.syntax_error(VALUE))?;
            members.push((name, self.read_json_scalar()?));
            self.skip_spaces();
            if !self.rest().starts_with('}') {
                self.expect_char(',', "a comma, or }")?;
                self.skip_spaces();
            }
        }
        Ok(members)
    }

    fn read_json_scalar(&mut self) -> Result<JsonScalar, KeyError> {
        self.skip_spaces();
        if self.rest().starts_with('"') {
            return self.read_json_string().map(JsonScalar::String);
        }
        let wrong = self.syntax_error(VALUE);
        let is_literal = |letter: char| letter.is_ascii_alphanumeric() || "+-.".contains(letter);
        match self.read_word(is_literal, VALUE)? {
            "null" => Ok(JsonScalar::Null),
            word if word == "true" || word == "false" || is_decimal(word) => {
                Ok(JsonScalar::Literal(word.into()))
            }
            _ => Err(wrong),
        }
    }

    fn read_json_string(&mut self) -> Result<String, KeyError> {
        self.expect_char('"', "a quote")?;
        let mut text = String::new();
        loop {
            match self.read_char("a closing quote")? {
                '"' => return Ok(text),
                '\\' => text.push(self.read_json_escape()?),
                letter => text.push(letter),
            }
        }
    }

    pub(super) fn read_json_escape(&mut self) -> Result<char, KeyError> {
        const EXPECTED: &str = r#"an escape of JSON, such as \", \n or \u00e9"#;
        let wrong = self.syntax_error(EXPECTED);
        Ok(match self.read_char(EXPECTED)? {
            letter @ ('"' | '\\' | '/') => letter,
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'u' => self.read_json_unicode_escape().ok_or(wrong)?,
            _ => return Err(wrong),
        })
    }

    /// Takes the digits after `\u`, and the second escape of a surrogate pair.
    fn read_json_unicode_escape(&mut self) -> Option<char> {
        let first = self.read_json_code_unit()?;
        let is_pair = (0xd800..0xdc00).contains(&first) && self.skip_if_next("\\u");
        let second = if is_pair {
            self.read_json_code_unit()
        } else {
            None
        };
        char::decode_utf16([first].into_iter().chain(second))
            .next()?
            .ok()
    }

    fn read_json_code_unit(&mut self) -> Option<u16> {
        let digits = self.rest().get(..4)?;
        let is_hex = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        u16::from_str_radix(digits, 16)
            .ok()
            .filter(|_| is_hex && self.skip_if_next(digits))
    }
}

/// Whether a word is a number in decimal digits, without a type.
pub(super) fn is_decimal(word: &str) -> bool {
    word.ends_with(|last: char| last.is_ascii_digit()) && word.parse::<f64>().is_ok()
}
