//! Invitations to join a cluster.

use super::trim_pasted_value;
use alloc::string::String;
use core::fmt;

/// The prefix of all secrets of Tenure that people copy. Tools that search files for secrets
/// recognize it.
const PREFIX: &str = "tnr_";
/// The number of hex digits in each half of an invitation.
const HALF: usize = 32;

/// The secret of an invitation: 64 hex digits. In a cluster with TLS, the second half identifies
/// its certificate authority.
#[derive(Clone, Eq, PartialEq)]
pub struct Invitation(String);

impl Invitation {
    /// Reads an invitation in its printed form, `tnr_…_…`, as its 64 digits alone, or within the
    /// command that was printed with it.
    pub fn parse(text: &str) -> Option<Self> {
        let digits = Self::extract_digits(text);
        let is_whole = digits.len() == 2 * HALF;
        let is_one = is_whole && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        is_one.then_some(Self(digits))
    }

    /// Extracts the digits of an invitation from any text that [`Self::parse`] accepts. Does not
    /// check them, because the cluster refuses an unknown invitation anyway.
    pub fn extract_digits(text: &str) -> String {
        let mut words = text.split_whitespace().map(trim_pasted_value);
        let word = words.find(|word| word.starts_with(PREFIX));
        let text = word.unwrap_or_else(|| trim_pasted_value(text));
        let halves = text
            .strip_prefix(PREFIX)
            .and_then(|rest| rest.split_once('_'));
        halves.map_or_else(
            || text.into(),
            |(secret, authority)| [secret, authority].concat(),
        )
    }

    /// All 64 digits.
    pub fn digits(&self) -> &str {
        &self.0
    }

    /// The digits that identify the certificate authority, if the cluster uses TLS.
    pub fn ca_digits(&self) -> &str {
        self.0.get(HALF..).unwrap_or_default()
    }
}

impl fmt::Display for Invitation {
    /// Writes the printed form, `tnr_…_…`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (secret, authority) = self.0.split_at_checked(HALF).unwrap_or_default();
        write!(f, "{PREFIX}{secret}_{authority}")
    }
}

impl fmt::Debug for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Invitation(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::Invitation;
    use alloc::format;
    use alloc::string::ToString;

    #[test]
    fn an_invitation_is_read_as_it_is_printed_and_as_digits_alone() {
        let digits = format!("{}{}", "0a".repeat(16), "f1".repeat(16));
        let read = Invitation::parse(&format!(" {digits}\r\n")).unwrap();
        assert_eq!(read.digits(), digits);
        assert_eq!(read.ca_digits(), "f1".repeat(16));
        let printed = read.to_string();
        assert_eq!(
            printed,
            format!("tnr_{}_{}", "0a".repeat(16), "f1".repeat(16))
        );
        let command = format!("tenure serve --join a:7600 --invite {printed} --data DIR\n");
        assert_eq!(Invitation::parse(&command).as_ref(), Some(&read));
        assert_eq!(Invitation::parse(&printed), Some(read));
        for wrong in [
            "",
            "tnr_",
            "tnr_0a_f1",
            &digits[1..],
            &digits.replace('0', "g"),
        ] {
            assert_eq!(Invitation::parse(wrong), None, "{wrong}");
        }
    }
}
