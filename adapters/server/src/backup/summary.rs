//! What a backup contains and what its restore loses, in words for operators.

use super::{Backup, token_key_fingerprint};
use std::time::Duration;
use tenure_core::node::Secrets;
use tenure_rt::clock;
use time::UtcDateTime;

/// A backup that is dated no further ahead than this needs no warning: a restore can wait so long.
const CLOCK_TOLERANCE: Duration = Duration::from_mins(1);

fn format_rfc3339(since_1970: Duration) -> String {
    let seconds = i64::try_from(since_1970.as_secs()).unwrap_or(i64::MAX);
    let at = UtcDateTime::from_unix_timestamp(seconds).unwrap_or(UtcDateTime::MAX);
    let (hour, minute, second) = at.as_hms();
    format!("{}T{hour:02}:{minute:02}:{second:02}Z", at.date())
}

impl Backup {
    /// When the backup was made, as RFC 3339 writes it.
    pub fn created_at(&self) -> String {
        format_rfc3339(self.header.created_at)
    }

    /// A warning if this machine would not restore the backup because of its date.
    pub fn clock_warning(&self) -> Option<String> {
        let now = clock::since_1970();
        (self.header.created_at > now + CLOCK_TOLERANCE).then(|| self.future_date_message(now))
    }

    /// What it means that the backup is dated after `now`, and what to do.
    pub(super) fn future_date_message(&self, now: Duration) -> String {
        format!(
            "this machine's clock is earlier than the backup ({} and {}), which prevents a restore: fencing \
             tokens could repeat. Correct the clock that is wrong. If that is the server's clock, also run `tenure snapshot \
             set-age FILE TIME`, with at least the true age of the backup, such as 48h",
            format_rfc3339(now),
            self.created_at()
        )
    }

    /// The names of the zones that other groups own.
    pub fn missing_zones(&self) -> Vec<&str> {
        let shared = self.machine.shared_config();
        let others = shared
            .zones()
            .iter()
            .filter(|(id, _)| !shared.directory().owns(**id));
        others.map(|(_, zone)| zone.name.as_str()).collect()
    }

    /// The longest ttl in the backup, with its lock delay.
    pub fn longest_ttl_ms(&self) -> Option<u64> {
        self.machine.longest_ttl_ms()
    }

    /// How many records of each kind the backup has.
    pub fn record_counts(&self) -> [(&'static str, usize); 7] {
        let machine = &self.machine;
        [
            (
                "zones",
                machine.shared_config().zones().len() - self.missing_zones().len(),
            ),
            ("grants", machine.grants_len()),
            ("sessions", machine.sessions_len()),
            ("waiting", machine.tickets_len()),
            ("values", machine.metadata_len()),
            ("limits", machine.limits_len()),
            ("items", machine.items_len()),
        ]
    }

    /// What a cluster that is restored from the backup lacks, one sentence each.
    pub fn restore_loss_warnings(&self) -> Vec<String> {
        let slot = self.header.id.slot;
        let machine = &self.machine;
        let sessions = machine.sessions_len();
        let waiting = machine.tickets_len();
        let mut losses = vec![
            format!(
                "Every change after index {slot} is lost: grants, releases, values, gates, items, and changes of users."
            ),
            "A client may rely on a lock of the old cluster until its ttl expires, and on a static lock indefinitely."
                .to_owned(),
            format!(
                "All sessions end with their locks ({sessions}), and all waiting claims ({waiting}). An item that a session had taken loses an attempt."
            ),
            "The other members, invitations and the history are gone.".to_owned(),
        ];
        losses.extend(
            machine
                .describe_waiting_bookings()
                .map(|booking| format!("The waiting booking of {booking} is cancelled.")),
        );
        let undecided = self.header.undecided;
        if undecided > 0 {
            let first = slot.get().saturating_sub(undecided) + 1;
            losses.push(format!(
                "The entries from index {first} on are kept as one server accepted them. After a change of leader the old cluster may have decided others."
            ));
        }
        let directory = machine.shared_config().directory();
        if !directory.is_empty() {
            let name = directory.name_of(directory.own_group());
            losses.push(format!("Only the zones of group {name} are back. Those of other groups are in their own backups."));
        }
        let members_min = machine.shared_config().policy().members_min;
        if members_min > 1 {
            losses.push(format!(
                "members_min={members_min} is unset, so that the first server can serve alone."
            ));
        }
        losses
    }

    /// What is lost because the new cluster has the token keys `secrets`.
    pub fn token_key_change_warning(&self, secrets: &Secrets) -> Option<String> {
        let cause = match self.header.token_key {
            Some(mark)
                if secrets
                    .per_key()
                    .any(|one| token_key_fingerprint(&one) == mark) =>
            {
                return None;
            }
            Some(_) => "The token key is not that of the backup:",
            None => "Unless the token key is that of the old cluster,",
        };
        Some(format!(
            "{cause} API keys, ca.crt and the tokens of restored locks do not work."
        ))
    }
}
