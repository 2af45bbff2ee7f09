//! Pairs as a flat JSON object (RFC 8259): `{"repo": "web", "id": 5}`.
//!
//! Every value is text, as a plain word is: `{"id": 5}` and `id=5` are the same pair. `core` has no
//! JSON library, since those need `std` to keep the digits of a number.

use super::{KeyError, Reader, Value};
use alloc::string::String;

impl Reader<'_> {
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
        if self.rest().starts_with('"') {
            return self.json_string().map(|text| Some(Value::String(text)));
        }
        let expected = "a JSON string or number; write a value with a type like shard=5u8";
        let wrong = self.wrong(expected);
        let is_literal = |letter: char| letter.is_ascii_alphanumeric() || "+-.".contains(letter);
        match self.word(is_literal, expected)? {
            "null" => Ok(None),
            word if word == "true" || word == "false" || is_decimal(word) => {
                Ok(Some(Value::String(word.into())))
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
