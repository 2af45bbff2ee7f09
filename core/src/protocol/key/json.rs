//! Pairs as a JSON object (RFC 8259): `{"repo": "web", "shard": {"type": "u8", "value": 5}}`.
//!
//! A value without a type is text, as a plain word is: `{"id": 5}` and `id=5` are the same pair.
//! Willow's spellings of a type are read too. `core` has no JSON library, since those need `std` to
//! keep the digits of a number.

use super::text::bytes_of;
use super::{KeyError, KeyTextReader, Value};
use crate::base::values::{keyword, number};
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
        let value = reader.json_value()?;
        reader.end().map(|()| value)
    }
}

/// If the text is a rule check of Willow, `{"KeyValues": {…}}`, a reader for the pairs in it.
pub(super) fn rule_check(text: &str) -> Option<KeyTextReader<'_>> {
    let inside = text.trim_end().strip_suffix('}')?.trim_end();
    let mut reader = KeyTextReader::new(inside.strip_suffix(',').unwrap_or(inside));
    reader.json_first_name().filter(|it| it == "KeyValues")?;
    // A pair may have this name too. Its members are not objects.
    let mut ahead = reader.clone();
    ahead.json_first_name()?;
    ahead.spaces();
    ahead.skip("{").then_some(reader)
}

/// The value of an object with these members, which are sorted by name. An error says what was
/// expected.
fn of_members(members: &[(&str, &JsonScalar)]) -> Result<Option<Value>, &'static str> {
    use JsonScalar::{Literal, Null};
    match members {
        [("type", JsonScalar::String(kind)), ("value", value)] => typed(kind, value).map(Some),
        [("Type", Literal(kind))] | [("Data", Null), ("Type", Literal(kind))] if kind == "1024" => {
            Ok(None)
        }
        [("Data", value), ("Type", Literal(kind))] => {
            let at = kind.parse::<usize>().ok();
            let kind = at.and_then(|at| WILLOW_TYPES.get(at.checked_sub(1)?));
            typed(kind.ok_or("a Type from 1 to 13")?, value).map(Some)
        }
        [("DataType", Literal(kind)), ("Value", value)] => match kind == "12" {
            true => typed("string", value).map(Some),
            false => Err("the DataType 12, a string"),
        },
        _ => Err(VALUE),
    }
}

/// A number may be a string of digits, since many JSON libraries have no 64-bit numbers.
fn typed(kind: &str, value: &JsonScalar) -> Result<Value, &'static str> {
    let (text, string) = match value {
        JsonScalar::String(text) => (text, Some(text)),
        JsonScalar::Literal(text) => (text, None),
        JsonScalar::Null => return Err("a value that is not null"),
    };
    let number = match &*keyword(kind) {
        "u8" => number(text).map(Value::U8),
        "u16" => number(text).map(Value::U16),
        "u32" => number(text).map(Value::U32),
        "u64" => number(text).map(Value::U64),
        "i8" => number(text).map(Value::I8),
        "i16" => number(text).map(Value::I16),
        "i32" => number(text).map(Value::I32),
        "i64" => number(text).map(Value::I64),
        "f32" => number(text).map(Value::F32),
        "f64" => number(text).map(Value::F64),
        "string" => return string.cloned().map(Value::String).ok_or("a string"),
        "bytes" => {
            let bytes = string.and_then(|hex| bytes_of(hex));
            return bytes.map(Value::Bytes).ok_or("a string of hex digits");
        }
        _ => return Err("one of the types u8 u16 u32 u64 i8 i16 i32 i64 f32 f64 string bytes"),
    };
    number.ok_or("a number that fits its type")
}

impl KeyTextReader<'_> {
    /// Takes the beginning of an object, up to the colon of its first member.
    fn json_first_name(&mut self) -> Option<String> {
        self.skip("\u{feff}");
        self.spaces();
        self.skip("{").then_some(())?;
        self.spaces();
        self.json_name()
    }

    /// Takes the name of a member with its colon, if one comes next.
    pub(super) fn json_name(&mut self) -> Option<String> {
        let mut ahead = self.clone();
        let name = ahead.json_string().ok()?;
        ahead.spaces();
        ahead.skip(":").then(|| {
            *self = ahead;
            name
        })
    }

    /// Takes the value of a member. `null` is `None`.
    pub(super) fn json_value(&mut self) -> Result<Option<Value>, KeyError> {
        self.spaces();
        let start = self.clone();
        if !self.skip("{") {
            return Ok(match self.json_scalar()? {
                JsonScalar::String(text) | JsonScalar::Literal(text) => Some(Value::String(text)),
                JsonScalar::Null => None,
            });
        }
        let members = self.json_members()?;
        let mut members: Vec<_> = members.iter().map(|(name, it)| (&**name, it)).collect();
        members.sort_by_key(|(name, _)| *name);
        of_members(&members).map_err(|expected| start.wrong(expected))
    }

    /// Takes the rest of an object whose members are scalars.
    fn json_members(&mut self) -> Result<Vec<(String, JsonScalar)>, KeyError> {
        let mut members = Vec::new();
        self.spaces();
        while !self.skip("}") {
            let name = self.json_name().ok_or(self.wrong(VALUE))?;
            members.push((name, self.json_scalar()?));
            self.spaces();
            if !self.rest().starts_with('}') {
                self.take(',', "a comma, or }")?;
                self.spaces();
            }
        }
        Ok(members)
    }

    fn json_scalar(&mut self) -> Result<JsonScalar, KeyError> {
        self.spaces();
        if self.rest().starts_with('"') {
            return self.json_string().map(JsonScalar::String);
        }
        let wrong = self.wrong(VALUE);
        let is_literal = |letter: char| letter.is_ascii_alphanumeric() || "+-.".contains(letter);
        match self.word(is_literal, VALUE)? {
            "null" => Ok(JsonScalar::Null),
            word if word == "true" || word == "false" || is_decimal(word) => {
                Ok(JsonScalar::Literal(word.into()))
            }
            _ => Err(wrong),
        }
    }

    fn json_string(&mut self) -> Result<String, KeyError> {
        self.take('"', "a quote")?;
        let mut text = String::new();
        loop {
            match self.letter("a closing quote")? {
                '"' => return Ok(text),
                '\\' => text.push(self.json_escape()?),
                letter => text.push(letter),
            }
        }
    }

    pub(super) fn json_escape(&mut self) -> Result<char, KeyError> {
        const EXPECTED: &str = r#"an escape of JSON, such as \", \n or \u00e9"#;
        let wrong = self.wrong(EXPECTED);
        Ok(match self.letter(EXPECTED)? {
            letter @ ('"' | '\\' | '/') => letter,
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'u' => self.json_character().ok_or(wrong)?,
            _ => return Err(wrong),
        })
    }

    /// Takes the digits after `\u`, and the second escape of a surrogate pair.
    fn json_character(&mut self) -> Option<char> {
        let first = self.json_code_unit()?;
        let is_pair = (0xd800..0xdc00).contains(&first) && self.skip("\\u");
        let second = if is_pair { self.json_code_unit() } else { None };
        char::decode_utf16([first].into_iter().chain(second))
            .next()?
            .ok()
    }

    fn json_code_unit(&mut self) -> Option<u16> {
        let digits = self.rest().get(..4)?;
        let is_hex = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        u16::from_str_radix(digits, 16)
            .ok()
            .filter(|_| is_hex && self.skip(digits))
    }
}

/// Whether a word is a number in decimal digits, without a type.
pub(super) fn is_decimal(word: &str) -> bool {
    word.ends_with(|last: char| last.is_ascii_digit()) && word.parse::<f64>().is_ok()
}
