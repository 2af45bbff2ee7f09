//! Keeps each event of the log within one line, whatever text of users it contains.

use crate::output::escape::escape;
use std::io::{self, Write};

/// Writes events with their control characters escaped. Each write must be one whole event, as
/// those of `tracing-subscriber` are. The escapes are valid in JSON, too.
pub(super) struct OneLineWriter<W>(pub(super) W);

impl<W: Write> Write for OneLineWriter<W> {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event.strip_suffix(b"\n").unwrap_or(event));
        let line = escape(&text, &[]) + "\n";
        self.0.write_all(line.as_bytes()).map(|()| event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::OneLineWriter;
    use std::io::Write as _;

    fn write_to_string(event: &str) -> String {
        let mut line = OneLineWriter(Vec::new());
        line.write_all(event.as_bytes()).expect("there is room");
        String::from_utf8(line.0).expect("it is text")
    }

    #[test]
    fn an_event_is_one_line_and_json_keeps_its_meaning() {
        let text = "a\nb\r\u{1b}\u{85}\u{9b}\u{2028}\u{202e}é";
        let escaped = "a\\nb\\u000d\\u001b\\u0085\\u009b\\u2028\\u202eé\n";
        assert_eq!(write_to_string(&format!("{text}\n")), escaped);
        let json = write_to_string(&format!("{}\n", serde_json::json!(text)));
        assert_eq!(
            serde_json::from_str::<String>(&json).expect("it is JSON"),
            text
        );
    }
}
