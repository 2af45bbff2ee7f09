//! Describes the holders that block a request. The answer has only their names and fences, so the rest is
//! looked up. If a server is too old or too slow for that, it is left out.

use crate::output::duration::{format_duration, format_duration_rounded_up};
use crate::output::escape::terminal_safe_text;
use crate::output::lock_fields::format_lock_name;
use crate::output::lock_view::format_holder;
use crate::output::text::join_with;
use std::io::{IsTerminal as _, stdout};
use std::time::Duration;
use tenure_client::{Blocker, Client, Fence, HolderView, Key};
use tenure_core::base::limits::BLOCKERS_SHOWN_MAX;
use tenure_rt::clock;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// What a claim asks for.
pub(crate) enum ClaimedLocks {
    Pool,
    Named(Vec<Key>),
}

/// The holders among the blockers, and the waiting claim for which a free lock of a pool is kept.
pub(crate) fn split_kept_for(by: &[Blocker]) -> (&[Blocker], Option<&Blocker>) {
    match by.split_last() {
        Some((last, holders)) if last.is_waiter() => (holders, Some(last)),
        _ => (by, None),
    }
}

pub(crate) fn describe_kept_for(claim: &Blocker) -> String {
    format!(
        "a free device is kept for the earlier claim of {}",
        terminal_safe_text(&claim.holder)
    )
}

/// The end of a message that lists the holders.
pub(crate) async fn describe_blockers(
    client: &Client,
    by: &[Blocker],
    claim: Option<&ClaimedLocks>,
) -> String {
    let mut each = Vec::new();
    let (holders, kept_for) = split_kept_for(by);
    for holder in holders {
        each.push(describe_blocker(client, holder, claim).await);
    }
    each.extend((by.len() >= BLOCKERS_SHOWN_MAX).then(|| "perhaps others".to_owned()));
    each.extend(kept_for.map(describe_kept_for));
    match each.join("; ") {
        none if none.is_empty() => none,
        holders => format!(": {holders}"),
    }
}

/// A holder with its fence and its time left, and with its locks if the claim has several.
pub(crate) async fn describe_blocker(
    client: &Client,
    by: &Blocker,
    claim: Option<&ClaimedLocks>,
) -> String {
    let holder = find_holder(client, by.fence).await;
    let name = format_name(&by.holder, holder.as_ref());
    let name = if name.is_empty() { "a client" } else { &name };
    let mut text = format!("{name} under fence {}", by.fence);
    if let Some((claim, holder)) = claim.zip(holder.as_ref()) {
        let mut locks = holder.others.clone();
        if let ClaimedLocks::Named(named) = claim {
            locks.retain(|key| named.len() > 1 && named.contains(key));
        }
        if !locks.is_empty() {
            text += " on ";
            text += &join_with(locks.iter().map(format_lock_name), " and ");
        }
    }
    if let Some(left) = by.delay_ms {
        text += &format!(", ended, free in {}", format_duration_rounded_up(left));
    } else if let Some(left) = holder.and_then(|holder| holder.remaining_ms) {
        text += &format!(", {} left", format_duration(left));
    }
    text
}

/// The name of a holder, with its user and owner.
pub(crate) async fn name_blocker(client: &Client, by: &Blocker) -> String {
    format_name(&by.holder, find_holder(client, by.fence).await.as_ref())
}

/// In a pipe a row has only the name of a holder, since scripts split it into its fields.
pub(crate) fn rows_have_users() -> bool {
    stdout().is_terminal()
}

pub(crate) async fn name_holder_in_row(client: &Client, name: &[u8], fence: Fence) -> String {
    match rows_have_users() {
        true => format_name(name, find_holder(client, fence).await.as_ref()),
        false => terminal_safe_text(name),
    }
}

pub(crate) fn format_name(name: &[u8], holder: Option<&HolderView>) -> String {
    holder.map_or_else(|| terminal_safe_text(name), format_holder)
}

/// The holder, with all its locks in `others`.
async fn find_holder(client: &Client, fence: Fence) -> Option<HolderView> {
    let found = clock::timeout(LOOKUP_TIMEOUT, client.find_holder(fence)).await;
    let mut view = found?.ok()??;
    let mut holder = view.holders.pop()?;
    holder.others.insert(0, view.key);
    Some(holder)
}
