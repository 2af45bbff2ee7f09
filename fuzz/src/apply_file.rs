//! The file of `tenure apply`.

use tenure::reformat_state_file;

/// What is accepted can be exported, and that export is read as the same state.
pub fn apply_file(bytes: &[u8]) {
    is_accepted(bytes);
}

pub(crate) fn is_accepted(bytes: &[u8]) -> bool {
    match reformat_state_file(bytes) {
        Ok(export) => {
            let again = reformat_state_file(export.as_bytes());
            assert_eq!(again, Ok(export), "an export is read as it was written");
            true
        }
        Err(message) => {
            let is_escape = |letter: char| letter.is_control() && letter != '\n';
            assert!(!message.contains(is_escape), "{message:?} is plain text");
            false
        }
    }
}
