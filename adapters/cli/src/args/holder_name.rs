//! The default name of a holder: user, host, process and program. It leaves out the program's
//! arguments, which may contain secrets.

use crate::system;
use rustix::process::{Pid, getppid, getuid};
use std::convert::Infallible;
use std::ffi::OsStr;
use std::path::Path;
use tenure_core::base::limits::HOLDER_BYTES_MAX;

/// The holder's name for a process that runs `program`.
pub(crate) fn for_process(pid: Pid, program: &OsStr) -> String {
    let program = Path::new(program).file_name().unwrap_or(program);
    let user = current_user_name();
    let host = rustix::system::uname();
    let host = host.nodename().to_string_lossy();
    let program = program.to_string_lossy();
    let holder = format!("{user}@{host} pid {pid} {program}");
    let holder = holder.trim_end();
    holder[..holder.floor_char_boundary(HOLDER_BYTES_MAX)].to_owned()
}

/// Parses a holder's name. One that is too long loses its middle, since the end of a URL or a path
/// often tells holders apart.
pub(crate) fn parse(name: &str) -> Result<String, Infallible> {
    const GAP: &str = "…";
    if name.len() <= HOLDER_BYTES_MAX {
        return Ok(name.to_owned());
    }
    let half = (HOLDER_BYTES_MAX - GAP.len()) / 2;
    let start = &name[..name.floor_char_boundary(half)];
    let end = &name[name.ceil_char_boundary(name.len() - half)..];
    Ok(format!("{start}{GAP}{end}"))
}

/// The holder's name for the parent of this process, which still runs after this one has ended.
pub(crate) fn for_parent_process() -> String {
    let pid = getppid().unwrap_or_else(rustix::process::getpid);
    let program = system::process_name(pid).unwrap_or_default();
    for_process(pid, program.as_ref())
}

/// The name of the user, for the history of the configuration.
pub(crate) fn operator_name() -> String {
    for_process(rustix::process::getpid(), "".as_ref())
}

/// The name of the user, or else the user's number. `$USER` could have any value.
fn current_user_name() -> String {
    system::user_name().unwrap_or_else(|| format!("uid {}", getuid()))
}

#[cfg(test)]
mod tests {
    use super::for_process;
    use rustix::process::getpid;
    use std::ffi::OsStr;
    use tenure_core::base::limits::HOLDER_BYTES_MAX;

    #[test]
    fn a_holder_is_called_by_its_user_and_program() {
        let pid = getpid();
        let holder = for_process(pid, OsStr::new("/usr/bin/pg_dump"));
        assert!(holder.ends_with(&format!(" pid {pid} pg_dump")), "{holder}");
        let long = for_process(pid, OsStr::new(&"ä".repeat(200)));
        assert!(
            long.len() <= HOLDER_BYTES_MAX && long.ends_with('ä'),
            "{long}"
        );
    }
}
