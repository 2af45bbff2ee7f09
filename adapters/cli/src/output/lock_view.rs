//! Formats the state of a lock: as text, as a row of a table, and as JSON.

use crate::output::duration::{format_duration, format_optional_duration};
use crate::output::escape::terminal_safe_text;
use crate::output::lock_fields::{
    add_mode_to_json, format_json_lock_name, format_lock_name, format_mode, format_prefix,
};
use crate::output::text::{format_ordinal, join_with, utf8_lossy};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tenure_client::{
    Blocker, Fence, HolderView, Key, LockView, MetadataView, SessionId, Version, WaiterView,
};
use tenure_core::base::hex::to_hex;
use tenure_core::base::limits::HOLDERS_SHOWN_MAX;
use tenure_core::protocol::key::KeyKind;
use tenure_server::bodies::{HolderBody, LockBody};

/// The output of `show`. The users and owners of waiters come from `details`, an answer over HTTP.
pub(crate) fn format_lines(view: &LockView, details: Option<&LockBody>) -> Vec<String> {
    let name = format_lock_name(&view.key);
    let body = LockBody::of(view);
    let state = match &*view.holders {
        [] if !view.delays.is_empty() => "closed by a lock delay or a minimum time".to_owned(),
        [] if has_idle_workers(&body) => "workers wait for an item".to_owned(),
        [] if view.is_kept() && waits_only_for_taints(&body) => {
            "no holder; clients wait until a taint is removed".to_owned()
        }
        [] if view.is_kept() => "no holder, but clients wait".to_owned(),
        [] if !taints(&body).is_empty() => "tainted".to_owned(),
        [] => "free".to_owned(),
        [one] => format!("{}   fence {}", format_mode_or_permits(&body), one.fence),
        many => format!(
            "{}   {} holders",
            format_mode_or_permits(&body),
            format_holder_count(many)
        ),
    };
    let mut lines = vec![format!("{name}   {state}")];
    for holder in &view.holders {
        lines.push(holder_line(holder, view.holders.len() > 1));
        lines.extend(sibling_locks_line(&holder.others));
    }
    if view.holders.len() >= HOLDERS_SHOWN_MAX {
        lines.push(truncated_list_line(HOLDERS_SHOWN_MAX));
    }
    lines.extend(view.delays.iter().map(|lost| {
        let holder_name = terminal_safe_text(&lost.holder);
        let left = format_duration(lost.delay_ms.unwrap_or_default());
        format!(
            "  last held {holder_name}   fence {}   free in {left}",
            lost.fence
        )
    }));
    lines.extend(
        (1..)
            .zip(&view.waiters)
            .map(|(index, waiter)| waiter_line(index, waiter, details)),
    );
    let listed = u64::try_from(view.waiters.len()).unwrap_or(u64::MAX);
    if let more @ 1.. = view.waiting.saturating_sub(listed) {
        lines.push(format!("  and {more} more waiting"));
    }
    lines.extend(view.card.iter().flat_map(metadata_lines));
    lines.extend(view.tainted_prefix.iter().map(|prefix| {
        let taints = terminal_safe_text(prefix.taints.to_string());
        format!("  tainted   {}   {taints}", format_prefix(&prefix.prefix))
    }));
    lines
}

fn waits_only_for_taints(lock: &LockBody) -> bool {
    lock.waiters.first().is_some_and(|first| first.tainted)
}

fn has_idle_workers(lock: &LockBody) -> bool {
    lock.waiting > 0 && Key::from_text(&lock.lock).is_ok_and(|key| key.kind() == KeyKind::Workers)
}

/// The other locks of the same claim, which end with this one.
pub(crate) fn sibling_locks_line(others: &[Key]) -> Option<String> {
    let names = join_with(others.iter().map(format_lock_name), ", ");
    (!others.is_empty())
        .then(|| format!("  with      {names}: one claim, whose locks end together"))
}

/// The line that says that a list is incomplete.
pub(crate) fn truncated_list_line(listed: usize) -> String {
    format!("  and perhaps more: only {listed} are shown")
}

fn format_holder_count(holders: &[HolderView]) -> String {
    match holders.len() {
        HOLDERS_SHOWN_MAX.. => format!("{HOLDERS_SHOWN_MAX} or more"),
        count => count.to_string(),
    }
}

/// The mode in which a lock is held, or how many of its permits are taken.
fn format_mode_or_permits(lock: &LockBody) -> String {
    let modes = lock.holders.iter().map(|holder| &holder.mode);
    if let Some(capacity) = modes.clone().rev().find_map(|mode| mode.capacity) {
        let taken: u64 = modes.filter_map(|mode| mode.permits).map(u64::from).sum();
        return format!("{taken} of {capacity}");
    }
    let names = BTreeSet::from_iter(modes.map(|mode| &mode.mode));
    terminal_safe_text(join_with(names, "+"))
}

/// The name of a holder, with its user and owner if it has them.
pub(crate) fn format_holder(holder: &HolderView) -> String {
    format_holder_names(&holder.holder, &holder.user, &holder.owner)
}

/// Like [`format_holder`], for a lock in an answer over HTTP.
pub(crate) fn format_holder_body(held: &HolderBody) -> String {
    let [holder, user, owner] = [&held.holder, &held.user, &held.owner].map(|name| name.as_bytes());
    format_holder_names(holder, user, owner)
}

/// Leaves out a user whose name is that of the holder.
pub(crate) fn format_holder_names(holder: &[u8], user: &[u8], owner: &[u8]) -> String {
    let user =
        (!user.is_empty() && user != holder).then(|| format!("user {}", terminal_safe_text(user)));
    let owner = (!owner.is_empty()).then(|| format!("owner {}", terminal_safe_text(owner)));
    match join_with(user.into_iter().chain(owner), ", ") {
        none if none.is_empty() => terminal_safe_text(holder),
        names => format!("{} ({names})", terminal_safe_text(holder)),
    }
}

/// One of several holders is shown with its fence.
fn holder_line(holder: &HolderView, is_one_of_many: bool) -> String {
    let mut line = format!("  held by   {}", format_holder(holder));
    let mut append = |words: String| line += &format!("   {words}");
    if is_one_of_many {
        append(format!(
            "{}   fence {}",
            format_mode(holder.mode),
            holder.fence
        ));
    }
    append(format!("{} ago", format_duration(holder.held_ms)));
    if let Some(left) = holder.remaining_ms {
        append(format!("{} left", format_duration(left)));
    }
    if let Some(left) = holder.revoked_ms {
        append(format!("revoked, ends in {}", format_duration(left)));
    }
    if let Some(session) = holder.session {
        append(format!("session {}", session.to_hex()));
    }
    line
}

/// `index` counts from 1. It stands for the position while the lock is offered, or if the server does not tell that.
fn waiter_line(index: u64, waiter: &WaiterView, details: Option<&LockBody>) -> String {
    let mut all = details.iter().flat_map(|lock| &lock.waiters);
    let named = all.find(|other| other.ticket == waiter.ticket.to_string());
    let position = named
        .and_then(|other| other.claim_position)
        .filter(|position| *position > 0)
        .unwrap_or(index);
    let holder_name = match named {
        Some(named) => format_holder_names(
            &waiter.holder,
            named.user.as_bytes(),
            named.owner.as_bytes(),
        ),
        None => terminal_safe_text(&waiter.holder),
    };
    let since = format_duration(waiter.waiting_ms);
    let reason = match waiter.is_tainted {
        true => " for a taint to be removed",
        false => "",
    };
    let priority = match waiter.priority {
        0 => String::new(),
        priority => format!("   priority {priority}"),
    };
    let position = format_ordinal(position);
    let ticket = waiter.ticket;
    format!("  {position:<7}   {holder_name}   waiting {since}{reason}{priority}   ticket {ticket}")
}

/// The value, labels and taints of a lock, and its gate.
fn metadata_lines(metadata: &MetadataView) -> impl Iterator<Item = String> {
    let written = format!("  written   {}", terminal_safe_text(&metadata.value));
    let mut written = written.trim_end().to_owned();
    for (name, tags) in [("labels", &metadata.labels), ("taints", &metadata.taints)] {
        if !tags.is_empty() {
            written += &format!("   {name} {}", terminal_safe_text(tags.to_string()));
        }
    }
    let written = (metadata.version > Version::default()).then_some(written);
    let gate =
        (metadata.gate > Fence::default()).then(|| format!("  gate      fence {}", metadata.gate));
    written.into_iter().chain(gate)
}

/// The taints of the lock itself, and those of its prefix.
fn taints<'a>(lock: &'a LockBody) -> Vec<&'a String> {
    let own = lock.written.iter().flat_map(|written| &written.taints);
    Vec::from_iter(own.chain(lock.tainted_prefix.iter().map(|prefix| &prefix.taints)))
}

/// The columns of [`to_row`].
pub(crate) const COLUMNS: [&str; 5] = ["LOCK", "MODE", "LEFT", "WAITING", "HOLDER"];

/// A row of `ls`.
pub(crate) fn to_row(lock: &LockBody) -> [String; 5] {
    let taints = taints(lock);
    let is_tainted = !taints.is_empty() && (lock.waiting == 0 || waits_only_for_taints(lock));
    let mode = match &*lock.holders {
        [] if !lock.lost.is_empty() => "delayed".to_owned(),
        [] if has_idle_workers(lock) => "no item".to_owned(),
        [] if is_tainted => "tainted".to_owned(),
        [] if lock.state == "kept" => "reserved".to_owned(),
        [] => "free".to_owned(),
        _ => format_mode_or_permits(lock),
    };
    let (left_ms, mut holder) = match (lock.holders.first(), lock.lost.first()) {
        (Some(first), _) => (first.remaining_ms, format_holder_body(first)),
        (None, Some(lost)) => (
            lost.lock_delay_remaining_ms,
            terminal_safe_text(&*lost.holder),
        ),
        (None, None) => (None, String::new()),
    };
    if lock.holders.len() > 1 {
        holder += &format!(" and {} more", lock.holders.len() - 1);
    }
    let mut notes = Vec::from_iter(Some(holder).filter(|name| !name.is_empty()));
    for pairs in taints {
        notes.push(format!("taints {}", terminal_safe_text(pairs)));
    }
    [
        format_json_lock_name(&lock.lock),
        mode,
        format_optional_duration(left_ms),
        lock.waiting.to_string(),
        notes.join("   "),
    ]
}

/// The output of `show -o json` and `ls -o json`.
pub(crate) fn to_json(view: &LockView) -> Value {
    let holder = |holder: &HolderView| {
        let value = json!({
            "holder": utf8_lossy(&holder.holder),
            "user": (!holder.user.is_empty()).then(|| utf8_lossy(&holder.user)),
            "owner": (!holder.owner.is_empty()).then(|| utf8_lossy(&holder.owner)),
            "fence": holder.fence.get(),
            "session": holder.session.map(SessionId::to_hex),
            "held_ms": holder.held_ms,
            "remaining_ms": holder.remaining_ms,
            "expected_end_ms": holder.expected_end_ms(),
            "revoked_ms": holder.revoked_ms,
            "others": holder.others.iter().map(ToString::to_string).collect::<Vec<_>>(),
        });
        add_mode_to_json(value, holder.mode)
    };
    let waiter = |waiter: &WaiterView| {
        let value = json!({
            "holder": utf8_lossy(&waiter.holder),
            "ticket": waiter.ticket.to_string(),
            "waiting_ms": waiter.waiting_ms,
            "priority": waiter.priority,
            "tainted": waiter.is_tainted,
        });
        add_mode_to_json(value, waiter.mode)
    };
    let lost = |lost: &Blocker| {
        let value = json!({
            "holder": utf8_lossy(&lost.holder),
            "fence": lost.fence.get(),
            "lock_delay_remaining_ms": lost.delay_ms,
        });
        add_mode_to_json(value, lost.mode)
    };
    let metadata = |metadata: &MetadataView| {
        json!({
            "version": metadata.version.to_string(),
            "value": str::from_utf8(&metadata.value).ok(),
            "value_hex": str::from_utf8(&metadata.value).is_err().then(|| to_hex(&metadata.value)),
            "fence": metadata.fence.get(),
            "labels": metadata.labels.to_string(),
            "taints": metadata.taints.to_string(),
        })
    };
    let written = view.card.as_ref();
    let written = written.filter(|metadata| metadata.version > Version::default());
    let gate = view.card.as_ref().map(|metadata| metadata.gate.get());
    json!({
        "lock": view.key.to_string(),
        "holders": view.holders.iter().map(holder).collect::<Vec<_>>(),
        "lost": view.delays.iter().map(lost).collect::<Vec<_>>(),
        "waiters": view.waiters.iter().map(waiter).collect::<Vec<_>>(),
        "waiting": view.waiting,
        "written": written.map(metadata),
        "gate": gate.filter(|gate| *gate > 0),
        "tainted_prefix": view.tainted_prefix.as_ref().map(|prefix| json!({ "prefix": prefix.prefix, "taints": prefix.taints.to_string() })),
    })
}

#[cfg(test)]
mod tests;
