//! The table of compatible modes from docs/use/advanced-locks.md.

use tenure_core::protocol::command::Mode;

const MODES: [Mode; 6] = [
    Mode::Null,
    Mode::ConcurrentRead,
    Mode::ConcurrentWrite,
    Mode::Shared,
    Mode::ProtectedWrite,
    Mode::Exclusive,
];

/// A row for each held mode, and a letter for each requested one, in the order above.
const TABLE: [&str; 6] = [
    "yyyyyy", // NL
    "yyyyy-", // CR
    "yyy---", // CW
    "yy-y--", // PR
    "yy----", // PW
    "y-----", // EX
];

/// Whether two claims may hold a lock together in these modes. Permits and modes never do. Whether
/// there are enough permits is checked elsewhere.
pub(crate) fn compatible(held: Mode, requested: Mode) -> bool {
    if let (Mode::Permits { .. }, Mode::Permits { .. }) = (held, requested) {
        return true;
    }
    let at = |mode| MODES.iter().position(|known| *known == mode);
    match (at(held), at(requested)) {
        (Some(row), Some(column)) => TABLE[row].as_bytes()[column] == b'y',
        _ => false,
    }
}

/// Whether the held mode excludes every mode that the requested one excludes. Permits cover
/// nothing.
pub(crate) fn covers(held: Mode, requested: Mode) -> bool {
    let known = |mode| MODES.contains(&mode);
    let excluded = |mode| MODES.iter().filter(move |m| !compatible(mode, **m));
    known(held) && known(requested) && excluded(requested).all(|other| !compatible(held, *other))
}
