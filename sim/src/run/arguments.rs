//! Parses the values of command-line flags, for all programs of the simulator.

use std::num::ParseIntError;
use std::time::Duration;

/// Parses a decimal number, or a hexadecimal one after `0x`, as seeds are printed.
///
/// # Errors
///
/// The text is not a number.
pub fn parse_number(text: &str) -> Result<u64, ParseIntError> {
    match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    }
}

/// Parses a number of seconds: `45` or `45s`.
///
/// # Errors
///
/// The text is not a whole number of seconds.
pub fn parse_seconds(text: &str) -> Result<Duration, String> {
    let seconds = parse_number(text.strip_suffix('s').unwrap_or(text));
    let seconds = seconds.map_err(|_| "write a whole number of seconds, such as 45s")?;
    Ok(Duration::from_secs(seconds))
}
