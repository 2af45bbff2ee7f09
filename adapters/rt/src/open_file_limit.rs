//! The limit for open files and connections of this process.

use rustix::process::{Resource, getrlimit, setrlimit};

/// The limit to ask for if there is no hard limit. macOS has none by default, but refuses an infinite
/// soft limit (Apple's `setrlimit(2)`, "Compatibility").
const OPEN_MAX: u64 = 10_240;

/// Raises the limit as far as the system allows, and returns it.
///
/// The initial limit is often 1,024. This is only for old programs that cannot handle more, and a
/// higher limit costs nothing.
pub fn raise() -> usize {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit
        .maximum
        .or(limit.current.map(|current| current.max(OPEN_MAX)));
    // This fails only if the whole system allows less by now. Then the limit does not change.
    let raised = setrlimit(Resource::Nofile, limit).map(|()| limit);
    let now = raised.unwrap_or_else(|_| getrlimit(Resource::Nofile));
    now.current
        .map_or(usize::MAX, |most| most.try_into().unwrap_or(usize::MAX))
}
