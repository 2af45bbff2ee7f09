//! Compares the numbers in `docs/reference/bounds.md` with the constants that this crate can see.

use super::manual::read_page;
use crate::request::body_reader::BODY_TIMEOUT;
use crate::request::field_reader::{BODY_BYTES_MAX, ITEM_BODY_BYTES_MAX};
use tenure_core::base::limits::*;

macro_rules! rows {
    ($($label:literal: $($constant:expr),+;)*) => {
        /// The first cell of a row, and the numbers in its second cell.
        const ROWS: &[(&str, &[i128])] = &[$(($label, &[$($constant as i128),+])),*];
    };
}

rows! {
    "A path, or the name of a pair": NAME_BYTES_MAX;
    "The value of a pair, or of a lock": VALUE_BYTES_MAX;
    "Pairs in a name, without reserved pairs": KEY_PAIRS_MAX, KEY_BYTES_MAX;
    "The name of a holder": HOLDER_BYTES_MAX;
    "The name of an owner": OWNER_BYTES_MAX;
    "The name of a user, with any `On-Behalf-Of`": PRINCIPAL_BYTES_MAX;
    "The name of a zone or group": ZONE_NAME_BYTES_MAX;
    "The name of a limit, override or work queue": LIMIT_NAME_BYTES_MAX;
    "A session's identifier": IDENTIFIER_BYTES_MAX;
    "A reason": REASON_BYTES_MAX;
    "A lock's ttl": TTL_MS_MIN, LEASE_MS_MAX;
    "A session's ttl": TTL_MS_MIN, TTL_MS_MAX;
    "A fixed end (`expires`)": TTL_MS_MIN, FIXED_MS_MAX;
    "A grace period": GRACE_MS_MIN;
    "A minimum time (`at_least`)": TTL_MS_MAX;
    "A lock delay": LOCK_DELAY_MS_MAX;
    "A claim's wait": WAIT_MS_MAX;
    "The notice of a revocation": NOTICE_MS_MAX;
    "A wait for events": WATCH_MS_MAX;
    "How long an `Idempotency-Key` is remembered": DEDUPE_MS;
    "Locks in a claim": CLAIM_KEYS_MAX, KEY_BYTES_MAX;
    "A semaphore's capacity, or a limit's maximum": PERMITS_MAX;
    "Priority": PRIORITY_MAX;
    "Labels, taints or tolerated taints": KEY_PAIRS_MAX, TAGS_BYTES_MAX;
    "Re-entries of a lock": ENTRIES_MAX;
    "Unconfirmed responses of a session": SESSION_WINDOW;
    "Revoked or forced grants of a session": TAKEN_MAX;
    "Holders and claims in a deadlock check": DEADLOCK_VISITS_MAX;
    "The pairs of a limit, a job or a channel": PAIRS_BYTES_MAX;
    "Limits and overrides that apply to a claim": CLAIM_LIMITS_MAX;
    "The period of a rate limit": RATE_PERIOD_MS_MAX;
    "An item's data": ITEM_BYTES_MAX;
    "An item's delay": ITEM_DELAY_MS_MAX;
    "Items in a work queue, including failed items": QUEUE_ITEMS_MAX, QUEUE_BYTES_MAX;
    "Locks, counted for each holder and waiter": LOCKS_MAX;
    "Entries of wait queues": TICKETS_MAX;
    "Sessions": SESSIONS_MAX;
    "Remembered idempotency keys": DEDUPE_MAX;
    "Values, labels and taints": METADATA_BYTES_MAX;
    "Prefixes with taints": TAINTED_PREFIXES_MAX;
    "Limits and overrides": LIMITS_MAX;
    "Items of all work queues": ZONE_ITEM_BYTES_MAX;
    "Kinds of waiting workers": SELECTORS_MAX;
    "Kinds of waiting claims for pools": SELECTORS_MAX;
    "A selector": SELECTOR_BYTES_MAX, SELECTOR_TERMS_MAX, SELECTOR_DEPTH_MAX;
    "Pairs to sort by": ORDER_NAMES_MAX;
    "Rows on a page": PAGE_MAX;
    "`election_timeout`": ELECTION_TIMEOUT_MIN.as_millis(), ELECTION_TIMEOUT_MAX.as_millis();
    "Claims shown with a lock": HOLDERS_SHOWN_MAX, WAITERS_SHOWN_MAX;
    "Recent events in a server's memory": HISTORY_MAX, HISTORY_BYTES_MAX;
    "`history_size`": HISTORY_SIZE_MIN, HISTORY_SIZE_MAX;
    "`history_age`": HISTORY_AGE_MS_MAX;
    "Members of a group, including observers": MEMBERS_MAX;
    "Groups besides `home`": GROUPS_MAX;
    "Zones": ZONES_MAX;
    "A move": MOVE_ZONES_MAX, MOVE_PAUSE_MS_MAX;
    "Permissions of all users": RULES_MAX;
    "API keys": API_KEYS_MAX, API_KEY_MS_MAX;
    "Removed API keys that cannot be added again": WITHDRAWN_KEYS_MAX;
    "Trust rules": TRUST_RULES_MAX, TRUST_RULE_BYTES_MAX, SIGNED_KEY_MS_MAX;
    "Open invitations": INVITES_MAX, INVITE_MS_MAX;
    "A server's address": ADDRESS_BYTES_MAX;
    "A server's location": LOCATION_BYTES_MAX;
    "The shared configuration": CONFIG_CONTENT_BYTES_MAX;
    "A body": BODY_BYTES_MAX, ITEM_BODY_BYTES_MAX;
    "The time to send a body": BODY_TIMEOUT.as_millis();
    "The time until open requests fail, if the server is cut off": CUT_OFF_NOTICE.as_millis();
    "Waiting claims": WAITING_MAX;
    "Clients that watch events": WATCHES_MAX;
}

/// The numbers in a text, with sizes in bytes and times in milliseconds.
fn numbers(text: &str) -> Vec<i128> {
    let text = text.replace([',', '.'], "");
    let words = Vec::from_iter(text.split(' '));
    let numbers = words.windows(2).filter_map(|pair| {
        let unit = match pair[1] {
            "KiB" => 1 << 10,
            "MiB" => 1 << 20,
            "GiB" => 1 << 30,
            "s" => 1000,
            "min" => 60_000,
            "h" => 3_600_000,
            "days" => 24 * 3_600_000,
            "years" => 365 * 24 * 3_600_000,
            _ => 1,
        };
        Some(pair[0].parse::<i128>().ok()? * unit)
    });
    numbers.collect()
}

#[test]
fn the_page_of_bounds_agrees_with_the_constants() {
    let page = read_page("docs/reference/bounds.md");
    for (label, constants) in ROWS {
        let start = format!("| {label} | ");
        let cell = page.lines().find_map(|row| row.strip_prefix(&start));
        assert_eq!(cell.map(numbers).as_deref(), Some(*constants), "{label}");
    }
}
