//! Tokens: the secrets that prove a grant or a session. A token may be bound to a key.
//!
//! The text form of a grant's proof is `<fence>.<64 hex digits>`. If the token is bound to a key,
//! `.<64 hex digits>` of the public key follow.

use crate::base::ids::{Fence, SessionId};
use core::fmt;

mod proof_of_possession;

pub use super::api_key::ApiKey;
pub use proof_of_possession::{Bound, PrivateKey, PublicKey, Signature, SignedAction};

/// The 32 bytes that prove a grant or a session (rule 24).
#[derive(Clone, Copy, Eq, PartialEq)]
pub struct Token(pub [u8; 32]);

/// Hides the secret, so that a logged answer does not prove a grant.
impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

/// The text form of a grant's proof: its fence and its token.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct TokenText {
    /// The fence of the grant. It is no secret, and a wrong one makes the proof invalid.
    pub fence: Fence,
    /// The secret that proves the grant.
    pub token: Token,
    /// The key that the token is bound to, if any.
    pub key: Option<PublicKey>,
}

impl TokenText {
    /// Parses the text that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        let (fence, rest) = text.split_once('.')?;
        if !fence.bytes().all(|letter| letter.is_ascii_digit()) {
            return None;
        }
        let (token, key) = match rest.split_once('.') {
            Some((token, key)) => (token, Some(PublicKey::parse(key)?)),
            None => (rest, None),
        };
        Some(Self {
            fence: Fence::new(fence.parse().ok()?),
            token: Token(from_hex(token)?),
            key,
        })
    }
}

/// The text form of a session's proof: `<32 hex digits>.<64 hex digits>`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct SessionText {
    /// The session's number. It is no secret, since every client that reads the holders of a lock
    /// sees it.
    pub session: SessionId,
    /// The secret that proves the session.
    pub secret: Token,
}

impl SessionText {
    /// Parses the text that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        let (session, secret) = text.split_once('.')?;
        Some(Self {
            session: SessionId::from_hex(session)?,
            secret: Token(from_hex(secret)?),
        })
    }
}

impl fmt::Display for SessionText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.", self.session.to_hex())?;
        write_hex(f, &self.secret.0)
    }
}

/// Parses `N` bytes in hex digits.
pub fn from_hex<const N: usize>(digits: &str) -> Option<[u8; N]> {
    if digits.len() != 2 * N {
        return None;
    }
    let mut bytes = [0; N];
    for (byte, [high, low]) in bytes.iter_mut().zip(digits.as_bytes().as_chunks().0) {
        *byte = (parse_hex_digit(*high)? << 4) | parse_hex_digit(*low)?;
    }
    Some(bytes)
}

fn parse_hex_digit(letter: u8) -> Option<u8> {
    let value = char::from(letter).to_digit(16)?;
    u8::try_from(value).ok()
}

impl fmt::Display for TokenText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.", self.fence)?;
        write_hex(f, &self.token.0)?;
        match &self.key {
            Some(key) => write!(f, ".{key}"),
            None => Ok(()),
        }
    }
}

/// Writes hex digits with one call for each 32 bytes. One call for each byte would cost more than
/// the rest of an answer.
fn write_hex(f: &mut fmt::Formatter<'_>, bytes: &[u8]) -> fmt::Result {
    for bytes in bytes.chunks(32) {
        let mut digits = [0; 64];
        for (pair, byte) in digits.as_chunks_mut::<2>().0.iter_mut().zip(bytes) {
            for (letter, value) in pair.iter_mut().zip([byte >> 4, byte & 15]) {
                let offset = if value < 10 { b'0' } else { b'a' - 10 };
                *letter = offset + value;
            }
        }
        let digits = digits.get(..2 * bytes.len()).unwrap_or(&digits);
        f.write_str(core::str::from_utf8(digits).map_err(|_| fmt::Error)?)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{PublicKey, SessionText, Token, TokenText};
    use crate::base::ids::{Fence, SessionId};
    use alloc::format;
    use alloc::string::{String, ToString};
    use proptest::prelude::any;
    use proptest::{prop_assert_eq, proptest};

    #[test]
    fn a_token_says_its_fence_and_its_secret() {
        let mut token = [0xab; 32];
        token[0] = 0x01;
        let text = TokenText {
            fence: Fence::new(17),
            token: Token(token),
            key: None,
        };
        let written = text.to_string();
        assert_eq!(written, format!("17.01{}", "ab".repeat(31)));
        assert_eq!(TokenText::parse(&written.to_uppercase()), Some(text));
        let key = Some(PublicKey([0xcd; 32]));
        let bound = TokenText { key, ..text };
        assert_eq!(bound.to_string(), format!("{written}.{}", "cd".repeat(32)));
    }

    #[test]
    fn anything_else_is_no_token() {
        let hex = "ab".repeat(32);
        let bad = [
            String::new(),
            hex.clone(),
            format!(".{hex}"),
            format!("-1.{hex}"),
            format!("+1.{hex}"),
            format!("1.{hex}0"),
            format!("1.{}", &hex[1..]),
            format!("1.{}zz", &hex[2..]),
            format!("18446744073709551616.{hex}"),
            format!("1.{}é", &hex[2..]),
            format!("1.{hex}."),
            format!("1.{hex}.{}", &hex[1..]),
            format!("1.{hex}.{hex}.{hex}"),
        ];
        for text in bad {
            assert_eq!(TokenText::parse(&text), None, "{text}");
        }
    }

    #[test]
    fn a_session_is_proved_by_one_string() {
        let text = SessionText {
            session: SessionId::new(0xabc),
            secret: Token([0xcd; 32]),
        };
        let written = text.to_string();
        let (session, secret) = (format!("{:032x}", 0xabc), "cd".repeat(32));
        assert_eq!(written, format!("{session}.{secret}"));
        assert_eq!(SessionText::parse(&written), Some(text));
        let none = "0".repeat(32);
        for bad in [
            session.clone(),
            format!("{session}.{secret}0"),
            format!("7.{secret}"),
            format!("{none}.{secret}"),
            format!("{session}.{secret}."),
        ] {
            assert_eq!(SessionText::parse(&bad), None, "{bad}");
        }
    }

    proptest! {
        #[test]
        fn what_is_written_is_read(
            fence in any::<u64>(), token in any::<[u8; 32]>(), key in any::<Option<[u8; 32]>>(),
        ) {
            let key = key.map(PublicKey);
            let text = TokenText { fence: Fence::new(fence), token: Token(token), key };
            prop_assert_eq!(TokenText::parse(&text.to_string()), Some(text));
        }
    }
}
