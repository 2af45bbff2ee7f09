//! The output of `top`.

use crate::commands::paged_list::ListRow;
use crate::connect::cluster_status::ClusterState;
use crate::output::duration::format_optional_duration;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::lock_fields::format_json_lock_name;
use crate::output::lock_view::format_holder_body;
use crate::output::table::{TablePrinter, TextColor, colorize, truncate_to_width};
use crate::output::text::join_with;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use tenure_client::{Key, QueueView};
use tenure_core::base::time::HostTime;
use tenure_core::protocol::key::{KeyKind, LIMIT_NAME};
use tenure_server::bodies::{LockBody, StatusBody};

/// How many holders are named that keep other clients waiting.
const BLOCKERS_SHOWN: usize = 3;

/// The order of the locks. The servers always choose the locks with the longest queues.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(super) enum LockSortOrder {
    #[default]
    WaiterCount,
    LongestWait,
    HoldTime,
}

/// The state that the servers reported at one time.
pub(super) struct ClusterSample {
    /// `None` if the user may not read it.
    pub(super) servers: Option<ClusterState>,
    pub(super) locks: Vec<LockRow>,
    pub(super) queues: Vec<QueueView>,
    pub(super) sampled_at: HostTime,
}

/// A lock with its holder and its waiting clients.
#[derive(Debug)]
pub(super) struct LockRow {
    name: String,
    waiting: u64,
    longest_wait_ms: Option<u64>,
    held_ms: Option<u64>,
    remaining_ms: Option<u64>,
    /// The holder that keeps the others waiting: the first one, or during a lock delay the one that
    /// lost the lock, or a taint. Empty while the lock goes to the next client.
    holder: String,
    /// The number of further holders.
    other_holders: usize,
}

impl LockRow {
    pub(super) fn new(lock: &LockBody) -> Self {
        let holder = lock.holders.first();
        let lost = lock.lost.first();
        let left_ms = holder.and_then(|holder| holder.remaining_ms);
        Self {
            name: format_json_lock_name(&lock.lock),
            waiting: lock.waiting,
            longest_wait_ms: lock.waiters.iter().map(|waiter| waiter.waiting_ms).max(),
            held_ms: holder.map(|holder| holder.held_ms),
            remaining_ms: left_ms.or_else(|| lost?.lock_delay_remaining_ms),
            holder: match (holder, lost) {
                (Some(holder), _) => format_holder_body(holder),
                (None, Some(lost)) => format!("{} (lock delay)", terminal_safe_text(&*lost.holder)),
                _ if lock.waiters.first().is_some_and(|waiter| waiter.tainted) => {
                    "a taint".to_owned()
                }
                _ => String::new(),
            },
            other_holders: lock.holders.len().saturating_sub(1),
        }
    }

    /// What the waiting clients wait for: a limit, an item or the holder.
    fn blocker_label(&self) -> String {
        let Ok(key) = Key::from_text(&self.name) else {
            return self.holder.clone();
        };
        let limit = key.pairs().into_iter().find(|(name, _)| name == LIMIT_NAME);
        match limit {
            Some((_, tenure_client::Value::String(limit))) => {
                format!("limit {}", terminal_safe_text(limit))
            }
            _ if key.kind() == KeyKind::Workers => format!("items of {}", key.queue()),
            _ => self.holder.clone(),
        }
    }

    fn cells(&self) -> [String; 6] {
        let holder = match self.other_holders {
            0 => self.holder.clone(),
            others => format!("{} and {others} more", self.holder),
        };
        [
            self.waiting.to_string(),
            format_optional_duration(self.longest_wait_ms),
            format_optional_duration(self.held_ms),
            format_optional_duration(self.remaining_ms),
            self.name.clone(),
            holder,
        ]
    }
}

/// The last known state, and how to show it.
#[derive(Default)]
pub(super) struct TopView {
    previous: Option<ClusterSample>,
    latest: Option<ClusterSample>,
    /// Why there is no newer state.
    pub(super) error: Option<Exit>,
    pub(super) sort: LockSortOrder,
}

impl TopView {
    pub(super) fn update(&mut self, seen: Result<ClusterSample, Exit>) {
        match seen {
            Ok(seen) => {
                self.previous = self.latest.replace(seen);
                self.error = None;
            }
            Err(problem) => self.error = Some(problem),
        }
    }

    /// The output, with at most `count` lines, each cut at `width`.
    pub(super) fn render(&self, width: Option<u16>, count: usize) -> Vec<String> {
        let width = width.map(usize::from);
        let fit = |text: &str, tone| {
            let text =
                width.map_or_else(|| text.to_owned(), |width| truncate_to_width(text, width));
            colorize(&text, tone)
        };
        let mut lines = Vec::new();
        if let Some(problem) = &self.error {
            lines.push(fit(&format!("not up to date: {problem}"), TextColor::Bad));
        }
        let Some(seen) = &self.latest else {
            lines.truncate(count);
            return lines;
        };
        if let Some(servers) = &seen.servers {
            let (second, tone) = match format_server_problems(servers) {
                none if none.is_empty() => (format_disks(servers), TextColor::Good),
                troubles => (troubles, TextColor::Bad),
            };
            lines.push(fit(&self.cluster_summary(servers, seen), tone));
            lines.push(fit(&second, TextColor::Plain));
        } else {
            let hint = "the servers are not shown: that needs the permission `read *` in all zones";
            lines.push(fit(hint, TextColor::Plain));
        }
        // All servers report the same numbers, except those that are behind.
        let servers = seen.servers.as_ref();
        let waiting = servers.map_or(0, |servers| servers.max_reported(|status| status.tickets));
        lines.push(fit(
            &format_top_blockers(&seen.locks, waiting),
            TextColor::Plain,
        ));
        lines.push(String::new());
        // Most of the lines are for locks.
        let queues = seen.queues.iter().take(count / 5).map(QueueView::cells);
        let queues: Vec<_> = queues.collect();
        if !queues.is_empty() {
            lines.extend(TablePrinter::with_max_width(QueueView::HEAD, width).format_rows(&queues));
            lines.push(String::new());
        }
        let mut table = TablePrinter::with_max_width(
            ["WAIT", "LONGEST", "HELD", "LEFT", "LOCK", "HOLDER"],
            width,
        );
        let free_lines = count.saturating_sub(lines.len() + 1);
        let mut locks: Vec<_> = seen.locks.iter().collect();
        match self.sort {
            LockSortOrder::WaiterCount => {} // as the server has them
            LockSortOrder::LongestWait => locks.sort_by_key(|lock| Reverse(lock.longest_wait_ms)),
            LockSortOrder::HoldTime => locks.sort_by_key(|lock| Reverse(lock.held_ms)),
        }
        let rows: Vec<_> = locks
            .into_iter()
            .take(free_lines)
            .map(LockRow::cells)
            .collect();
        lines.extend(table.format_rows(&rows));
        lines.truncate(count);
        lines
    }

    pub(super) fn keyboard_help_line(&self, width: u16) -> String {
        let key = |sort, name: &str| match sort == self.sort {
            true => format!("[{name}]"),
            false => format!(" {name} "),
        };
        let waiting = key(LockSortOrder::WaiterCount, "w: most waiting");
        let longest = key(LockSortOrder::LongestWait, "l: longest wait");
        let held = key(LockSortOrder::HoldTime, "h: held longest");
        let keys = format!("{waiting} {longest} {held}  q: quit");
        colorize(&truncate_to_width(&keys, width.into()), TextColor::Header)
    }

    /// The leader, the number of running servers, and the load.
    fn cluster_summary(&self, servers: &ClusterState, seen: &ClusterSample) -> String {
        let leads = servers.leader().map_or_else(
            || "NO LEADER: last known state".to_owned(),
            |leader| format!("server {leader} leads"),
        );
        let up = servers.up_servers().count();
        let all = servers.servers.len();
        let rate = self
            .previous
            .as_ref()
            .and_then(|before| lock_changes_per_second(before, seen));
        let rate = rate.map_or_else(String::new, |rate| format!("   {rate:.0} changes/s"));
        format!(
            "{leads}, {up} of {all} up{rate}   {} locks   {} waiting   {} sessions",
            servers.max_reported(|status| status.locks),
            servers.max_reported(|status| status.tickets),
            servers.max_reported(|status| status.sessions)
        )
    }
}

/// Changes of locks per second, as counted by a server that answered both times.
fn lock_changes_per_second(before: &ClusterSample, now: &ClusterSample) -> Option<f64> {
    let since = |(id, now): (u64, &StatusBody)| {
        let mut before = before.servers.as_ref()?.up_servers();
        let (_, before) = before.find(|(before, _)| *before == id)?;
        now.lock_changes.checked_sub(before.lock_changes)
    };
    let changes = now.servers.as_ref()?.up_servers().filter_map(since).max()?;
    let seconds = now.sampled_at.since(before.sampled_at).as_secs_f64();
    (seconds > 0.0).then(|| changes as f64 / seconds)
}

/// Problems of single servers. `tenure doctor` tells more.
fn format_server_problems(servers: &ClusterState) -> String {
    let down = servers.down_servers();
    let down = down.map(|(server, reason)| format!("server {} is down: {reason}", server.id));
    let lost = servers
        .up_servers()
        .filter(|(_, status)| status.leader.is_none());
    let lost = lost.map(|(id, _)| format!("server {id} knows no leader"));
    let full = servers.up_servers().filter(|(_, status)| status.disk.full);
    let full = full.map(|(id, _)| format!("the disk of server {id} is full"));
    terminal_safe_text(join_with(down.chain(lost).chain(full), "; "))
}

/// The speed and the free space of the disks: every change waits for a sync.
fn format_disks(servers: &ClusterState) -> String {
    let free = servers
        .up_servers()
        .map(|(_, status)| status.disk.free_bytes)
        .min();
    let slowest = servers.slowest_sync_ms();
    let free = free.unwrap_or_default() >> 30;
    format!("disks: {slowest:.1} ms a sync, {free} GiB free")
}

/// The holders that keep most clients waiting. `waiting` is the number of waiting clients in all
/// zones.
fn format_top_blockers(locks: &[LockRow], waiting: u64) -> String {
    let mut by = BTreeMap::<String, u64>::new();
    for lock in locks.iter().filter(|lock| lock.waiting > 0) {
        *by.entry(lock.blocker_label()).or_default() += lock.waiting;
    }
    let handed_on = by
        .remove("")
        .map(|waiting| format!("{waiting} for reserved locks"));
    let mut by: Vec<_> = by.into_iter().collect();
    by.sort_by_key(|(_, waiting)| Reverse(*waiting));
    let each = by.iter().take(BLOCKERS_SHOWN);
    let each = each.map(|(holder, waiting)| format!("{waiting} for {holder}"));
    let more = (by.len() > BLOCKERS_SHOWN).then(|| "…".to_owned());
    let all: Vec<_> = each.chain(more).chain(handed_on).collect();
    match (all.is_empty(), waiting) {
        (false, _) => format!("waiting clients: {}", all.join(", ")),
        (true, 0) => "no client waits".to_owned(),
        (true, waiting) => format!("{waiting} clients wait in other zones (--zone)"),
    }
}

#[cfg(test)]
mod tests;
