//! The output of the commands: tables for people, or JSON for scripts.

use crate::output::escape::escape;
use crate::output::exit::{Code, Exit};
use crate::output::lock_view;
use clap::ValueEnum;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::fmt::Display;
use std::io::{ErrorKind, IsTerminal as _, Write as _};
use std::time::Duration;
use tenure_client::{
    Blocker, Cause, Explained, Fence, Forced, Grant, Key, Killed, LockSet, Mode, Part, Renewal,
    Seen, codes,
};
use tenure_core::base::limits::BLOCKERS_SHOWN_MAX;
use tenure_core::base::token::TokenText;
use tenure_core::base::value_parsers::has_invisible_char;

/// The exit status with which shells report a process that SIGPIPE ended.
const BROKEN_PIPE: i32 = 141;

/// Prints a grant with its token. In a pipe, standard output gets only the token, and standard
/// error the rest.
pub(crate) fn print_grant(
    grant: &Grant,
    token: &TokenText,
    output: OutputFormat,
) -> Result<(), Exit> {
    let (fence, ttl, name) = (grant.fence, grant.remaining_ms, grant.key());
    if output == OutputFormat::Json {
        return print_line(json!({
            "lock": name.to_string(),
            "token": token.to_string(),
            "fence": fence.get(),
            "ttl_ms": ttl,
            "holder": utf8_lossy(&grant.holder),
            "all": lock_set_to_json(&grant.parts),
        }));
    }
    let mode = format_mode(grant.parts.first().mode);
    let ends = ttl.map_or_else(String::new, |ttl| {
        format!("   for {}", format_duration(ttl))
    });
    let first = format!("{}   {mode}   fence {fence}{ends}", format_lock_name(name));
    let lines = std::iter::once(first).chain(other_lock_names(&grant.parts));
    if std::io::stdout().is_terminal() {
        return print_lines(lines.chain([format!("  token   {token}")]));
    }
    // This allows `T=$(tenure acquire …)`.
    lines.for_each(|text| eprintln!("{text}"));
    print_line(token)
}

/// The locks of a claim besides the first one, which names it.
fn other_lock_names(parts: &LockSet) -> impl Iterator<Item = String> {
    let others = parts.iter().skip(1);
    others.map(|part| {
        format!(
            "  and     {}   {}",
            format_lock_name(&part.key),
            format_mode(part.mode)
        )
    })
}

fn lock_set_to_json(parts: &LockSet) -> Vec<Value> {
    let part = |part: &Part| add_mode_to_json(json!({ "lock": part.key.to_string() }), part.mode);
    parts.iter().map(part).collect()
}

/// Adds the mode of a lock.
pub(crate) fn add_mode_to_json(mut value: Value, mode: Mode) -> Value {
    value["mode"] = mode.name().into();
    if let Mode::Permits { n, capacity } = mode {
        value["permits"] = n.into();
        value["capacity"] = capacity.into();
    }
    value
}

/// Prints a renewed lease.
pub(crate) fn print_renewal(
    name: &Key,
    renewal: &Renewal,
    output: OutputFormat,
) -> Result<(), Exit> {
    let (renewed, remaining_ms) = (renewal.renewed, renewal.remaining.map(to_millis));
    let (ttl_ms, revoked_ms) = (to_millis(renewed.ttl), renewed.revoked.map(to_millis));
    if output == OutputFormat::Json {
        return print_line(json!({
            "lock": name.to_string(),
            "ttl_ms": ttl_ms,
            "revoked_ms": revoked_ms,
            "renewal": renewal.number,
            "remaining_ms": remaining_ms,
        }));
    }
    print_line(format!(
        "{}   for {}",
        format_lock_name(name),
        format_duration(ttl_ms)
    ))?;
    if let Some((left, number)) = remaining_ms.zip(renewal.number) {
        let (left, ttl) = (format_duration(left), format!("--ttl {ttl_ms}ms"));
        print_line(format!(
            "  it still expires in {left}, as promised before; to shorten that, renew with {ttl} --follows {number}"
        ))?;
    }
    let revoked = |left| format!("  revoked: it ends in {left}, and renewals do not extend it");
    print_lines(revoked_ms.map(format_duration_rounded_up).map(revoked))
}

/// Prints a grant after its modes were changed.
pub(crate) fn print_conversion(
    parts: &LockSet,
    fence: Fence,
    output: OutputFormat,
) -> Result<(), Exit> {
    let first = parts.first();
    if output == OutputFormat::Json {
        return print_line(json!({
            "lock": first.key.to_string(),
            "fence": fence.get(),
            "all": lock_set_to_json(parts),
        }));
    }
    let mode = format_mode(first.mode);
    print_line(format!(
        "{}   {mode}   fence {fence}",
        format_lock_name(&first.key)
    ))?;
    print_lines(other_lock_names(parts))
}

/// Warns people that an answer may be outdated. Programs do not read standard error.
pub(crate) fn warn_if_stale<T>(seen: &Seen<T>) {
    if seen.is_stale {
        print_stale_warning();
    }
}

/// Says that one server answered alone.
pub(crate) fn print_stale_warning() {
    eprintln!("tenure: this is the last state that one server knows; it may be outdated");
}

/// Prints the dry run of a request. If it would be refused, the command fails as if it had been.
/// `limits` is a further field of the JSON.
pub(crate) fn print_dry_run_result(
    explained: &Explained,
    limits: Option<Value>,
    output: OutputFormat,
) -> Result<(), Exit> {
    let (would, position, no, by) = match explained {
        Explained::Get(_) => ("get", None, None, &[][..]),
        Explained::Wait { position, by } => ("wait", Some(*position), None, &**by),
        Explained::Do { ends } => ("do", None, None, &**ends),
        Explained::Fail(no) => ("fail", None, Some(no), &*no.by),
    };
    if output == OutputFormat::Json {
        let mut json = json!({
            "would": would,
            "position": position,
            "code": no.and_then(|no| codes::by_number(no.code)).map(|code| code.name),
            "detail": no.map(|no| &no.text),
            "holders": by.iter().map(blocker_to_json).collect::<Vec<_>>(),
        });
        if let Some(limits) = limits {
            json["limits"] = limits;
        }
        print_line(json)?;
    }
    if let Some(no) = no {
        let message = format!("it would be refused: {}{}", no.text, format_holders(by));
        return Err(Exit::refused(message));
    }
    if output == OutputFormat::Json {
        return Ok(());
    }
    print_line(match explained {
        Explained::Get(parts) => {
            let names = join_with(
                parts.iter().map(|part| format_lock_name(&part.key)),
                " and ",
            );
            format!("The claim would get {names} at once.")
        }
        Explained::Do { ends } if ends.is_empty() => {
            "The request would succeed, and no holder would lose a lock.".to_owned()
        }
        Explained::Do { .. } => "The request would succeed, and end this grant:".to_owned(),
        Explained::Wait { position, .. } => {
            let ordinal = format_ordinal(*position);
            format!("The claim would wait, as the {ordinal} in the queue.")
        }
        Explained::Fail(no) => no.text.clone(),
    })?;
    for holder in by {
        let (holder_name, fence) = (terminal_safe_text(&holder.holder), holder.fence);
        print_line(format!("  held by   {holder_name}   fence {fence}"))?;
    }
    print_lines((by.len() >= BLOCKERS_SHOWN_MAX).then(|| lock_view::truncated_list_line(by.len())))
}

pub(crate) fn blocker_to_json(by: &Blocker) -> Value {
    json!({ "holder": utf8_lossy(&by.holder), "fence": by.fence.get() })
}

/// Prints a grant that was taken from its holder, or that was revoked and ends after `after_ms`.
/// `others` are the other locks of its claim.
pub(crate) fn print_force_unlock_result(
    name: &Key,
    others: &[Key],
    forced: &Forced,
    after_ms: Option<u64>,
    output: OutputFormat,
) -> Result<(), Exit> {
    let (holder, fence) = (terminal_safe_text(&forced.holder), forced.fence);
    let remaining_ms = forced.remaining.map(to_millis);
    if output == OutputFormat::Json {
        return print_line(json!({
            "lock": name.to_string(),
            "fence": fence.get(),
            "hard": forced.hard,
            "holder": utf8_lossy(&forced.holder),
            "remaining_ms": remaining_ms,
            "others": others.iter().map(ToString::to_string).collect::<Vec<_>>(),
        }));
    }
    let how = if forced.hard { "taken" } else { "revoked" };
    let name = format_lock_name(name);
    print_line(format!("{name}   {how} from {holder}   fence {fence}"))?;
    print_lines(lock_view::sibling_locks_line(others))?;
    if !forced.hard {
        let left = remaining_ms.unwrap_or_default();
        let note = match left > after_ms.unwrap_or_default() {
            true => " (its current lease lasts that long)",
            false => "",
        };
        let left = format_duration_rounded_up(left);
        return print_line(format!(
            "  it ends in {left}, or when its holder releases it{note}"
        ));
    }
    let until = remaining_ms.map(|left| format!("for up to {}", format_duration_rounded_up(left)));
    let until = until.as_deref().unwrap_or("forever");
    print_line(format!(
        "  this client may still rely on the lock {until}: only a system that checks fencing tokens refuses its writes"
    ))
}

/// Prints a session that was ended.
pub(crate) fn print_killed_session(killed: &Killed, output: OutputFormat) -> Result<(), Exit> {
    let (session, client) = (
        killed.session.to_hex(),
        terminal_safe_text(&killed.identifier),
    );
    let remaining_ms = to_millis(killed.remaining);
    if output == OutputFormat::Json {
        return print_line(json!({
            "session": session,
            "hard": true,
            "identifier": utf8_lossy(&killed.identifier),
            "remaining_ms": remaining_ms,
        }));
    }
    print_line(format!("session {session}   ended   {client}").trim_end())?;
    print_line(format!(
        "  its client may still rely on its locks for up to {}: only a system that checks fencing tokens refuses its writes",
        format_duration_rounded_up(remaining_ms)
    ))
}

pub(crate) fn to_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

pub(crate) fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(crate) fn format_mode(mode: Mode) -> String {
    if let Mode::Permits { n, capacity } = mode {
        return format!("{n} of {capacity}");
    }
    mode.name().to_owned()
}

/// A user's text for people to read: it cannot move the cursor, forge a line or hide a character.
pub(crate) fn terminal_safe_text(bytes: impl AsRef<[u8]>) -> String {
    escape(&utf8_lossy(&bytes), &[])
}

/// A user's text for JSON.
pub(crate) fn utf8_lossy(bytes: &impl AsRef<[u8]>) -> Cow<'_, str> {
    String::from_utf8_lossy(bytes.as_ref())
}

/// Output with escapes for the invisible characters that names of locks and JSON may contain. The
/// line ends, tabs and colours of this program stay.
pub(crate) fn escape_invisible(text: &str) -> String {
    escape(text, &['\n', '\t', '\u{1b}'])
}

/// A text of an answer, made safe by [`terminal_safe_text`].
pub(crate) fn safe_json_text(value: &Value) -> String {
    terminal_safe_text(value.as_str().unwrap_or_default())
}

/// The elements of a list in an answer. Empty if the value is no list.
pub(crate) fn array_or_empty(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The reason for an event, after the operator who caused it, if there is one.
pub(crate) fn format_event_cause(cause: &Cause) -> String {
    let parts = [&cause.by, &cause.reason].into_iter();
    join_with(
        parts
            .filter(|part| !part.is_empty())
            .map(terminal_safe_text),
        ": ",
    )
}

/// The name of a lock for people to read and to paste into a command. With an invisible character
/// it is in quotes, since only there an escape is read.
pub(crate) fn format_lock_name(key: &Key) -> String {
    let name = key.to_string();
    match has_invisible_char(&name) {
        true => key.in_quotes(),
        false => name,
    }
}

/// The name of a lock in an answer over HTTP, as [`format_lock_name`] shows it.
pub(crate) fn format_json_lock_name(value: &Value) -> String {
    let key = Key::from_text(value.as_str().unwrap_or_default());
    key.map_or_else(|_| safe_json_text(value), |key| format_lock_name(&key))
}

/// A duration in milliseconds, or `-` if there is none.
pub(crate) fn format_optional_duration(millis: Option<u64>) -> String {
    millis.map_or_else(|| "-".to_owned(), format_duration)
}

pub(crate) fn format_duration(millis: u64) -> String {
    let seconds = Duration::from_millis(millis).as_secs();
    match seconds {
        0 => format!("{millis} ms"),
        1..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..345_600 => format!("{} h", seconds / 3600),
        _ => format!("{} d", seconds / 86_400),
    }
}

/// An upper limit for a duration. It is rounded up, so that an operator waits long enough.
pub(crate) fn format_duration_rounded_up(millis: u64) -> String {
    let unit = match millis {
        0..1_000 => 1,
        1_000..120_000 => 1_000,
        120_000..7_200_000 => 60_000,
        7_200_000..345_600_000 => 3_600_000,
        _ => 86_400_000,
    };
    format_duration(millis.next_multiple_of(unit))
}

pub(crate) fn format_ordinal(position: u64) -> String {
    let ending = match (position % 10, position % 100) {
        (_, 11..=13) => "th",
        (1, _) => "st",
        (2, _) => "nd",
        (3, _) => "rd",
        _ => "th",
    };
    format!("{position}{ending}")
}

/// Prints one line. If the reader has closed the pipe (`tenure ls | head`), the command ends like
/// other programs do.
pub(crate) fn print_line(text: impl Display) -> Result<(), Exit> {
    // Standard output gets the text in one piece, which saves system calls.
    let text = escape_invisible(&text.to_string());
    match writeln!(std::io::stdout(), "{text}") {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => std::process::exit(BROKEN_PIPE),
        printed => printed.map_err(Exit::with_subject(Code::System, "standard output")),
    }
}

/// Prints each of these as a line.
pub(crate) fn print_lines(all: impl IntoIterator<Item: Display>) -> Result<(), Exit> {
    all.into_iter().try_for_each(print_line)
}

/// All of these, with the separator between them.
pub(crate) fn join_with(all: impl IntoIterator<Item: Display>, separator: &str) -> String {
    let all: Vec<String> = all.into_iter().map(|one| one.to_string()).collect();
    all.join(separator)
}

/// The end of a message that lists the holders.
pub(crate) fn format_holders(by: &[Blocker]) -> String {
    let each = by.iter().map(|by| {
        let held = format!(
            "{} under fence {}",
            terminal_safe_text(&by.holder),
            by.fence
        );
        match by.delay_ms {
            Some(left) => format!("{held}, lost, free in {}", format_duration_rounded_up(left)),
            None => held,
        }
    });
    let more = (by.len() == BLOCKERS_SHOWN_MAX).then(|| "perhaps others".to_owned());
    match join_with(each.chain(more), ", ") {
        none if none.is_empty() => none,
        holders => format!(": {holders}"),
    }
}

/// How to print.
#[derive(Clone, Copy, Debug, Eq, PartialEq, ValueEnum)]
pub(crate) enum OutputFormat {
    Table,
    Json,
}

#[cfg(test)]
mod tests {
    use super::{format_duration, format_duration_rounded_up, format_ordinal, terminal_safe_text};

    #[test]
    fn untrusted_text_is_printed_without_control_characters() {
        assert_eq!(
            terminal_safe_text(b"bob\x1b[2J\nroot"),
            r"bob\u001b[2J\nroot"
        );
    }

    #[test]
    fn times_and_positions_are_printed_for_people() {
        let times: Vec<String> = [7, 1000, 119_999, 120_000, 7_200_000]
            .map(format_duration)
            .into();
        assert_eq!(times, ["7 ms", "1 s", "119 s", "2 min", "2 h"]);
        let bounds: Vec<String> = [7, 1_001, 119_999, 120_001, 299_999, 7_200_001]
            .map(format_duration_rounded_up)
            .into();
        assert_eq!(bounds, ["7 ms", "2 s", "2 min", "3 min", "5 min", "3 h"]);
        let almost_a_year = 365 * 86_400_000 - 1;
        assert_eq!(
            [format_duration, format_duration_rounded_up].map(|it| it(almost_a_year)),
            ["364 d", "365 d"]
        );
        let ordinals: Vec<String> = [1, 2, 3, 4, 11, 12, 13, 21, 112].map(format_ordinal).into();
        let expected = [
            "1st", "2nd", "3rd", "4th", "11th", "12th", "13th", "21st", "112th",
        ];
        assert_eq!(ordinals, expected);
    }
}
