//! Parses `TENURE_LOG`: a level, or one for each part of the program.

use tenure_core::base::value_parsers::trim_pasted_value;
use tracing_subscriber::EnvFilter;

pub(super) const VARIABLE: &str = "TENURE_LOG";

const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// The filter for `spec`, or for `default` if that is empty. A word that is no level is refused.
/// The library would take it for the name of a module and silence all others.
pub(super) fn parse(spec: &str, default: &str) -> Result<EnvFilter, String> {
    let refused = |error| format!("{VARIABLE}={spec}: {error}");
    // A filter of spans contains commas and equals signs of its own.
    if spec.contains('[') {
        return EnvFilter::try_new(trim_pasted_value(spec))
            .map_err(|error| refused(error.to_string()));
    }
    let words = trim_pasted_value(spec).split(',').map(trim_pasted_value);
    let words: Vec<String> = words
        .filter(|word| !word.is_empty())
        .map(normalize_level)
        .collect();
    for word in &words {
        let (_, level) = word.rsplit_once('=').unwrap_or(("", word));
        let is_part = !word.contains('=') && word.starts_with("tenure");
        let is_level = LEVELS.contains(&level) || level.parse::<u8>().is_ok_and(|level| level < 6);
        if !(is_level || is_part) {
            return Err(refused(format!(
                "`{level}` is not a level: use error, warn, info, debug or trace, or levels by part, such as \
                 info,tenure_http=debug"
            )));
        }
    }
    let all = match words.is_empty() {
        true => default.to_owned(),
        false => words.join(","),
    };
    EnvFilter::try_new(&all).map_err(|error| refused(error.to_string()))
}

/// Replaces the names that other programs use for a level.
fn normalize_level(word: &str) -> String {
    let (part, level) = word.rsplit_once('=').unwrap_or(("", word));
    let lower = trim_pasted_value(level).to_ascii_lowercase();
    let level = match &*lower {
        "warning" => "warn",
        "err" | "fatal" | "critical" => "error",
        known if LEVELS.contains(&known) => known,
        _ => trim_pasted_value(level),
    };
    match part.is_empty() {
        true => level.to_owned(),
        false => format!("{}={level}", trim_pasted_value(part)),
    }
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn a_level_is_understood_or_refused() {
        for (spec, filter) in [
            ("", "warn"),
            (" ", "warn"),
            ("info", "info"),
            ("Warn", "warn"),
            (" info\r", "info"),
            ("WARNING", "warn"),
            ("\"debug\"", "debug"),
            ("info, tenure_http = debug", "tenure_http=debug,info"),
            ("tenure_http", "tenure_http=trace"),
            ("off", "off"),
        ] {
            let parsed = parse(spec, "warn").map(|parsed| parsed.to_string());
            assert_eq!(parsed.as_deref(), Ok(filter), "{spec}");
        }
        for spec in [
            "verbose",
            "info;debug",
            "info debug",
            "tenure_http=loud",
            "7",
        ] {
            let error = parse(spec, "warn").expect_err(spec);
            assert!(
                error.starts_with("TENURE_LOG=") && error.contains("debug or trace"),
                "{error}"
            );
        }
    }
}
