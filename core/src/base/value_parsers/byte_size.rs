//! Sizes in text: `1GiB`, `500 MB`, `1.5g`.

use super::trim_pasted_value;

/// Each prefix is a factor of 1024 with an `i` or alone, and of 1000 before a plain `B`.
const PREFIXES: [char; 4] = ['k', 'm', 'g', 't'];

/// Reads a size in bytes. A number without a unit counts bytes.
pub fn parse_byte_size(text: &str) -> Option<u64> {
    let text = trim_pasted_value(text).to_ascii_lowercase();
    let unit = text.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
    let number = text.strip_suffix(unit)?;
    let unit = unit.trim_start();
    let power = |(power, prefix)| Some((power, unit.strip_prefix(prefix)?));
    let scale: u64 = match (1..).zip(PREFIXES).find_map(power) {
        Some((power, "" | "i" | "ib")) => 1024_u64.pow(power),
        Some((power, "b")) => 1000_u64.pow(power),
        None if matches!(unit, "" | "b") => 1,
        Some(_) | None => return None,
    };
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = [whole, fraction].concat().parse().ok()?;
    let divisor = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
    (digits.checked_mul(scale.into())? / divisor)
        .try_into()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::parse_byte_size;

    #[test]
    fn sizes_are_read_as_people_write_them() {
        for text in [
            "1GiB",
            " 1 gib\r\n",
            "\"1Gi\"",
            "1G",
            "1024MiB",
            "1073741824",
            "1.0GiB",
        ] {
            assert_eq!(parse_byte_size(text), Some(1 << 30), "{text}");
        }
        assert_eq!(parse_byte_size("1.5 MB"), Some(1_500_000));
        for text in ["", "GiB", "-1G", "1,5G", "1.2.3G", "1 GiBs", "99999999T"] {
            assert_eq!(parse_byte_size(text), None, "{text}");
        }
    }
}
