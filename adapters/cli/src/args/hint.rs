//! Hints for arguments that are refused.

use clap::Error;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use tenure_core::values::may_be_secret;

/// Commands of other programs, with the matching ones of this program.
const OTHER_COMMANDS: [(&str, &str); 4] = [
    (
        "unlock",
        "`tenure release` releases your lock, `tenure force-unlock` takes a lock from its holder",
    ),
    ("list", "`tenure ls` lists the locks"),
    (
        "status",
        "`tenure doctor` checks the servers, `tenure show NAME` shows the holders of a lock",
    ),
    ("version", "`tenure --version` prints it"),
];

/// Adds a hint to an error, if there is one.
pub(crate) fn hinted(mut error: Error) -> Error {
    hide_secrets(&mut error);
    if let Some(hint) = hint(&error) {
        error.remove(ContextKind::SuggestedSubcommand);
        let hint = ContextValue::StyledStrs(vec![hint.into()]);
        error.insert(ContextKind::Suggested, hint);
    }
    error
}

/// Hides secrets in the error. It repeats the refused argument and may end up in a log, so it must
/// not contain a token.
fn hide_secrets(error: &mut Error) {
    let is_of_token = matches!(error.get(ContextKind::InvalidArg),
        Some(ContextValue::String(arg)) if arg.starts_with("--token "));
    for kind in [
        ContextKind::InvalidValue,
        ContextKind::InvalidArg,
        ContextKind::InvalidSubcommand,
    ] {
        let is_secret = matches!(error.get(kind), Some(ContextValue::String(text))
            if may_be_secret(text) || (is_of_token && kind == ContextKind::InvalidValue));
        if is_secret {
            error.insert(kind, ContextValue::String("…".to_owned()));
        }
    }
}

fn hint(error: &Error) -> Option<&'static str> {
    match (error.kind(), error.get(ContextKind::InvalidSubcommand)) {
        (ErrorKind::InvalidSubcommand, Some(ContextValue::String(verb))) => {
            let known = OTHER_COMMANDS.iter().find(|(other, _)| other == verb);
            known.map(|(_, hint)| *hint)
        }
        (ErrorKind::MissingRequiredArgument, _) => {
            let missing = error.get(ContextKind::InvalidArg)?.to_string();
            let hint = match error.get(ContextKind::Usage) {
                Some(usage) if usage.to_string().contains(" work ") => {
                    "put `--` before the command: tenure work deploys -- ./apply.sh"
                }
                _ => "put `--` before the command: tenure lock deploy -- ./deploy.sh",
            };
            missing.contains("<CMD>").then_some(hint)
        }
        _ => None,
    }
}
