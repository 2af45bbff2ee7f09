//! Paths of files and folders in a configuration.

use super::{may_be_secret, trim_pasted_value};

/// Why a path is probably not what its writer meant.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum PathError {
    /// The path is empty.
    #[error("it is empty: write a path")]
    Empty,
    /// The path starts with `~`, as in `~/tenure`.
    #[error("only a shell replaces ~: write the whole path")]
    LeadingTilde,
    /// The path contains a shell variable, as in `$HOME/tenure` or `${DATA}/tenure`.
    #[error("only a shell replaces variables: write the whole path")]
    Variable,
    /// A space, a line end or a quote is around the path. It would become part of the file's name.
    #[error("it begins or ends with a space, a line end or a quote: remove it")]
    SpaceOrQuote,
    /// The text is a secret, instead of the path of the file that contains it.
    #[error("this is a secret: write it to a file, and give the path of the file")]
    Secret,
}

/// Checks that a path does not rely on a shell. Nothing here expands `~` or variables, or removes
/// quotes.
pub fn check_no_shell_syntax(text: &str) -> Result<(), PathError> {
    let inner = trim_pasted_value(text);
    let begins_variable = |rest: &str| {
        let mut letters = rest.chars();
        let is_begun = |letter: char| letter.is_ascii_alphabetic() || "_{(".contains(letter);
        letters.next().is_some_and(is_begun)
    };
    if inner.is_empty() {
        Err(PathError::Empty)
    } else if inner.len() != text.len() {
        Err(PathError::SpaceOrQuote)
    } else if text.starts_with('~') {
        Err(PathError::LeadingTilde)
    } else if text.split('$').skip(1).any(begins_variable) {
        Err(PathError::Variable)
    } else if !text.contains('/') && may_be_secret(text) {
        Err(PathError::Secret)
    } else {
        Ok(())
    }
}
