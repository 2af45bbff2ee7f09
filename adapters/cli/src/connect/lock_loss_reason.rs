//! Finds out how a grant ended before it was released.

use crate::output::lock_fields::format_event_cause;
use tenure_client::{Claim, Client, EventQuery, Fence, Key, LockEventKind, Scope};
use tenure_core::base::limits::HISTORY_PAGE_MAX;

/// How the holder lost the grant. `None` if the holder released it, perhaps without getting the
/// answer.
pub(crate) async fn find_loss_reason(client: &Client, key: Key, fence: Fence) -> Option<String> {
    let query = EventQuery {
        of: Scope::Lock(key),
        after: None,
        limit: HISTORY_PAGE_MAX,
    };
    let page = match client.history(query).await {
        Ok(seen) => seen.value,
        Err(error) => return Some(format!("the reason is unknown ({error})")),
    };
    let events = page.transitions.iter().rev();
    let mut reason = "the servers no longer have the reason";
    for event in events.filter(|event| event.claim == Claim::Grant(fence)) {
        let cause = event.cause.as_ref().map(format_event_cause);
        let cause = cause.map_or_else(String::new, |cause| format!(" by {cause}"));
        match event.what {
            LockEventKind::Released | LockEventKind::Replaced => return None,
            LockEventKind::Expired => reason = "it expired",
            LockEventKind::Revoked => return Some(format!("it was revoked{cause}")),
            LockEventKind::Forced => return Some(format!("it was taken{cause}")),
            LockEventKind::Killed => return Some(format!("its session was ended{cause}")),
            LockEventKind::Waits
            | LockEventKind::Left
            | LockEventKind::Granted
            | LockEventKind::Converted
            | LockEventKind::Freed
            | LockEventKind::Written => {}
        }
    }
    Some(reason.to_owned())
}
