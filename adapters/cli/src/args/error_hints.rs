//! Hints for arguments that are refused.

use crate::output::escape::terminal_safe_text;
use clap::Error;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use std::ffi::OsString;
use tenure_core::base::value_parsers::may_be_secret;

/// Commands that users know from other programs: the command before them, if any, their names, and
/// what to use instead.
const TIPS: [(&str, &str, &str); 20] = [
    ("", "unlock rm remove del delete", UNLOCK),
    (
        "",
        "get describe inspect",
        "`tenure show NAME` shows a lock, and `tenure ls` lists the locks",
    ),
    ("", "locks ps", "`tenure ls` lists the locks"),
    (
        "",
        "put set tag untaint cordon uncordon freeze",
        "`tenure write` writes a value on a lock; `tenure label` and `tenure taint` set and remove pairs",
    ),
    (
        "",
        "run exec",
        "`tenure lock NAME -- CMD` runs a command under a lock",
    ),
    (
        "",
        "elect",
        "`tenure lock NAME --value TEXT -- CMD` runs a leader, and `tenure observe NAME` follows it",
    ),
    (
        "",
        "status health info endpoint",
        "`tenure doctor` checks the servers, and `tenure show NAME` shows the holders of a lock",
    ),
    (
        "",
        "events log logs",
        "`tenure history` shows past events, and `tenure watch` new ones",
    ),
    (
        "",
        "session lease leases",
        "`tenure sessions` lists the sessions, and `tenure ls` the locks",
    ),
    (
        "",
        "item queues",
        "`tenure items` lists the work queues, and `tenure items QUEUE` their items",
    ),
    (
        "",
        "role auth",
        "`tenure user allow` gives a permission, and `tenure whoami` shows yours",
    ),
    ("", "backup", "`tenure snapshot save FILE` saves a backup"),
    ("", "restore", RESTORE),
    ("", "version", "`tenure --version` prints the version"),
    ("snapshot", "restore", RESTORE),
    (
        "snapshot",
        "ls list rm remove delete",
        "backups are ordinary files; `tenure snapshot status FILE` checks one",
    ),
    (
        "config",
        "ls list get view",
        "`tenure config show` prints the configuration",
    ),
    (
        "member",
        "update",
        "`tenure member set` changes the addresses of a server",
    ),
    (
        "user",
        "grant grant-role revoke revoke-role",
        "`tenure user allow` gives a permission, and `tenure user disallow` removes it",
    ),
    ("user", "passwd", "`tenure user key` creates a new API key"),
];

/// Options that users know from `flock`, `consul lock` and `etcdctl lock`, and what a claim takes instead.
const CLAIM_OPTION_TIPS: [(&str, &str); 7] = [
    ("--timeout", WAIT),
    (
        "-n --nb --nonblock --nonblocking --no-wait --nowait",
        "`--wait 0s` fails at once if the lock is held, and `--permits 1/N` allows N holders",
    ),
    ("-s", "`--shared` takes a shared lock"),
    ("-x -e --exclusive", "a lock is exclusive by default"),
    (
        "-c --command --shell",
        "a shell runs a whole line: `tenure lock NAME -- sh -c '…'`",
    ),
    (
        "-E --conflict-exit-code --child-exit-code",
        "the exit status is 73 if the lock is held, 124 if the wait ended, and otherwise that of the command",
    ),
    (
        "--tree --recursive --prefix -r",
        "names have no hierarchy: to lock a folder, let all clients add `--and cw:FOLDER` for each folder above their lock",
    ),
];

const WAIT: &str = "`--wait TIME` limits the wait for the lock";
const UNLOCK: &str = "`tenure release` releases your own lock; `tenure revoke` and `tenure force-unlock` take one from its holder";
const RESTORE: &str = "a new server starts from a backup: see `--restore` in `tenure serve --help`";

#[cfg(test)]
pub(crate) fn all_hint_texts() -> impl Iterator<Item = String> {
    let of_options = CLAIM_OPTION_TIPS.map(|(_, tip)| tip);
    let all = TIPS.map(|(.., tip)| tip).into_iter().chain(of_options);
    all.map(str::to_owned)
}

/// Adds a hint to the error for the arguments `typed`, if there is one.
pub(crate) fn add_hint(mut error: Error, typed: &[OsString]) -> Error {
    hide_secrets(&mut error);
    // After `--`, a mistaken option would become the name of a lock.
    let tips = error.get(ContextKind::Suggested);
    if tips.is_some_and(|tip| tip.to_string().contains("as a value")) {
        error.remove(ContextKind::Suggested);
    }
    if let Some(hint) = find_hint_for_error(&error, typed) {
        error.remove(ContextKind::SuggestedSubcommand);
        // The usage would show the suggested option too.
        if error.remove(ContextKind::SuggestedArg).is_some() {
            error.remove(ContextKind::Usage);
        }
        let hint = ContextValue::StyledStrs(vec![hint.into()]);
        error.insert(ContextKind::Suggested, hint);
    }
    error
}

/// Hides secrets in the error. It repeats the refused argument and may end up in a log, so it must
/// not contain a token. Invisible characters in the argument are escaped.
fn hide_secrets(error: &mut Error) {
    let is_of_token = matches!(error.get(ContextKind::InvalidArg),
        Some(ContextValue::String(arg)) if arg.starts_with("--token "));
    for kind in [
        ContextKind::InvalidValue,
        ContextKind::InvalidArg,
        ContextKind::InvalidSubcommand,
    ] {
        let Some(ContextValue::String(word)) = error.get(kind) else {
            continue;
        };
        let is_secret = may_be_secret(word) || (is_of_token && kind == ContextKind::InvalidValue);
        let escaped = terminal_safe_text(if is_secret { "…" } else { word });
        error.insert(kind, ContextValue::String(escaped));
    }
}

fn find_hint_for_error(error: &Error, typed: &[OsString]) -> Option<&'static str> {
    let first = typed.first()?.to_str()?;
    match (error.kind(), error.get(ContextKind::InvalidSubcommand)) {
        (ErrorKind::InvalidSubcommand, Some(ContextValue::String(verb))) => {
            let before = if first == verb || first == "help" {
                ""
            } else {
                first
            };
            let mut tips = TIPS.into_iter().filter(|(command, ..)| *command == before);
            let tip = tips.find(|(_, names, _)| names.split(' ').any(|name| name == verb));
            tip.map(|(.., tip)| tip)
        }
        (ErrorKind::MissingRequiredArgument, _) => {
            let missing = error.get(ContextKind::InvalidArg)?.to_string();
            if matches!(first, "release" | "renew") && missing.contains("--token") {
                return Some(
                    "if the lock was taken with an owner, `--owner NAME` replaces the token",
                );
            }
            let hint = match (first, typed.get(1).and_then(|word| word.to_str())) {
                ("work", _) => "put `--` before the command: tenure work deploys -- ./apply.sh",
                (_, Some("ls" | "list")) => "`tenure ls` lists the locks",
                (_, Some("rm" | "remove")) => UNLOCK,
                _ => "put `--` before the command: tenure lock deploy -- ./deploy.sh",
            };
            missing.contains("<CMD>").then_some(hint)
        }
        (ErrorKind::UnknownArgument, _) => {
            let unknown = error.get(ContextKind::InvalidArg)?.to_string();
            let mut tips = CLAIM_OPTION_TIPS.into_iter();
            if matches!(first, "lock" | "acquire" | "explain")
                && let Some((_, tip)) =
                    tips.find(|(names, _)| names.split(' ').any(|name| name == unknown))
            {
                return Some(tip);
            }
            match (first, &*unknown) {
                ("lock", "--owner") => Some(
                    "`tenure acquire NAME --owner OWNER` books a lock, and `--holder TEXT` names a holder",
                ),
                ("acquire", "--at-least") => Some("give `--at-least` to `tenure release`"),
                ("renew", "--expires") => Some("`--ttl TIME` extends a lock that has a ttl"),
                (_, "--json") => Some("commands that print tables take `-o json`"),
                _ => (unknown.contains('=') && !unknown.starts_with('-'))
                    .then_some("separate pairs by commas, without spaces: repo=web,user=ann"),
            }
        }
        // Consul's `-timeout` is read as `-t imeout`.
        (ErrorKind::ValueValidation, _) => {
            let value = error.get(ContextKind::InvalidValue)?.to_string();
            value.starts_with("imeout").then_some(WAIT)
        }
        _ => None,
    }
}
