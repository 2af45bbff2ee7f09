//! Finds locks without a ttl that keep other clients waiting.

use super::{Check, ClusterFindings, alerts};
use crate::output::duration::format_duration;
use crate::output::lock_view::format_holder_body;
use tenure_server::bodies::LockBody;
use tenure_server::console::shell_quote;

/// How long a lock without a timeout may be held without a warning while others wait for it.
const STUCK_MS: u64 = 600_000;

pub(super) fn run_checks(found: &ClusterFindings) -> Vec<Check> {
    found.locks.iter().filter_map(check_stuck_lock).collect()
}

/// The result for a lock whose holder need not renew it. If the holder dies, the lock stays held.
fn check_stuck_lock(lock: &LockBody) -> Option<Check> {
    let holder = lock.holders.first()?;
    let is_endless = holder.remaining_ms.is_none() && holder.session.is_none();
    let is_stuck = is_endless && lock.waiting > 0 && holder.held_ms > STUCK_MS;
    let name = &lock.lock;
    let waiting = lock.waiting;
    let fence = holder.fence;
    let holder_name = format_holder_body(holder);
    let since = format_duration(holder.held_ms);
    is_stuck.then(|| {
        let word = shell_quote::quote(name);
        let summary = format!("{waiting} clients wait for {name}, which {holder_name} has held for {since}");
        alerts::STUCK_LOCK.warning(summary)
            .with_cause("it has no ttl: if its holder is dead, the lock is never released")
            .with_fix(format!("check whether the holder still runs; if not: tenure force-unlock {word} --fence {fence} --reason 'the holder is gone'"))
    })
}
