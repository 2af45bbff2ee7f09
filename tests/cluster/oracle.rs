//! Records what clients saw, and checks whether a lock service may behave like this. All times are
//! from the monotonic clock of this machine.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;
use tenure_core::protocol::command::Mode;

/// A grant, as its holder saw it.
#[derive(Clone, Debug)]
pub(crate) struct Held {
    pub(crate) fence: u64,
    pub(crate) mode: Mode,
    /// When the grant was received.
    pub(crate) from: Instant,
    /// When the release was sent, or the last moment at which the holder believed in the lock.
    pub(crate) to: Instant,
    pub(crate) entered: Option<Arrival>,
    /// The client, for messages.
    pub(crate) who: String,
}

impl fmt::Display for Held {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            fence,
            mode,
            from,
            to,
            entered,
            who,
        } = self;
        write!(
            f,
            "{who}: {mode:?}, fence {fence}, {from:?} to {to:?}, {entered:?}"
        )
    }
}

/// The position in the log at which a claim arrived.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Arrival {
    /// The claim was granted at this slot without waiting.
    Granted { slot: u64 },
    /// The claim got this ticket at this slot.
    Queued { slot: u64, ticket: u64 },
}

impl Arrival {
    /// Whether `self` came before `other`, as far as that can be known.
    fn is_before(self, other: Self) -> bool {
        match (self, other) {
            (Self::Queued { ticket, .. }, Self::Queued { ticket: other, .. }) => ticket < other,
            (Self::Granted { slot } | Self::Queued { slot, .. }, Self::Granted { slot: other }) => {
                slot < other
            }
            (Self::Granted { slot }, Self::Queued { slot: other, .. }) => slot < other,
        }
    }
}

/// A store for one key. It accepts writes with a fence, and refuses late ones.
#[derive(Debug, Default)]
struct Register {
    highest: u64,
}

/// What all clients saw.
#[derive(Debug, Default)]
pub(crate) struct Oracle {
    keys: Mutex<BTreeMap<String, Key>>,
    wrong: Mutex<Vec<String>>,
    tally: Mutex<BTreeMap<&'static str, u64>>,
}

#[derive(Debug, Default)]
struct Key {
    register: Register,
    held: Vec<Held>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Oracle {
    /// Records a broken promise.
    pub(crate) fn add_violation(&self, message: String) {
        eprintln!("WRONG: {message}");
        lock(&self.wrong).push(message);
    }

    /// Counts something that should happen sometimes.
    pub(crate) fn count(&self, counter: &'static str) {
        *lock(&self.tally).entry(counter).or_default() += 1;
    }

    /// How often this was counted.
    pub(crate) fn counted(&self, counter: &str) -> u64 {
        lock(&self.tally).get(counter).copied().unwrap_or(0)
    }

    pub(crate) fn tally(&self) -> String {
        format!("{:?}", lock(&self.tally))
    }

    /// Writes to the store of a key. Returns false if a higher fence has written.
    pub(crate) fn write(&self, key: &str, fence: u64) -> bool {
        let mut keys = lock(&self.keys);
        let register = &mut keys.entry(key.to_owned()).or_default().register;
        let is_taken = fence >= register.highest;
        register.highest = register.highest.max(fence);
        is_taken
    }

    /// The highest fence that wrote to the store of a key.
    pub(crate) fn highest(&self, key: &str) -> u64 {
        lock(&self.keys)
            .get(key)
            .map_or(0, |key| key.register.highest)
    }

    /// Records a grant that has ended.
    pub(crate) fn record_hold(&self, key: &str, held: Held) {
        lock(&self.keys)
            .entry(key.to_owned())
            .or_default()
            .held
            .push(held);
    }

    /// All broken promises, after the clients have finished.
    pub(crate) fn violations(&self) -> Vec<String> {
        let mut wrong = lock(&self.wrong).clone();
        for (name, key) in &mut *lock(&self.keys) {
            key.held.sort_by_key(|held| held.fence);
            wrong.extend(check_grants(&key.held).map(|message| format!("{name}: {message}")));
        }
        wrong
    }
}

/// The broken promises among these grants of one key, which are in the order of their fences.
fn check_grants(held: &[Held]) -> impl Iterator<Item = String> + '_ {
    let excludes = |a: &Held, b: &Held| a.mode == Mode::Exclusive || b.mode == Mode::Exclusive;
    // The latest end of all earlier grants, and of the exclusive ones.
    let mut latest: Option<&Held> = None;
    let mut latest_exclusive: Option<&Held> = None;
    held.iter().enumerate().filter_map(move |(index, now)| {
        let before = match now.mode {
            Mode::Exclusive => latest,
            Mode::Shared => latest_exclusive,
            mode => unreachable!("{mode:?} is not drawn"),
        };
        let later = |old: Option<&'_ Held>| old.is_none_or(|old| old.to < now.to);
        if later(latest) {
            latest = Some(now);
        }
        if now.mode == Mode::Exclusive && later(latest_exclusive) {
            latest_exclusive = Some(now);
        }
        if index > 0 && held[index - 1].fence == now.fence {
            return Some(format!("one fence, two grants: {now}"));
        }
        if let Some(before) = before.filter(|before| before.to > now.from) {
            return Some(format!("held by two, or fences fell:\n  {before}\n  {now}"));
        }
        // A few neighbours are enough, since an overtaken claim is granted soon after.
        let overtaken = held[index + 1..].iter().take(400).find(|after| {
            let entered = after.entered.zip(now.entered);
            excludes(now, after) && entered.is_some_and(|(after, now)| after.is_before(now))
        });
        overtaken.map(|after| format!("out of order: {after}\n  came before\n  {now}"))
    })
}

#[cfg(test)]
mod tests {
    use super::{Arrival, Held, Oracle};
    use std::time::{Duration, Instant};
    use tenure_core::protocol::command::Mode;

    struct Scenario {
        zero: Instant,
        oracle: Oracle,
    }

    impl Scenario {
        fn new() -> Self {
            Self {
                zero: Instant::now(),
                oracle: Oracle::default(),
            }
        }

        fn held(self, fence: u64, mode: Mode, from: u64, to: u64, entered: Arrival) -> Self {
            let at = |ms| self.zero + Duration::from_millis(ms);
            let held = Held {
                fence,
                mode,
                from: at(from),
                to: at(to),
                entered: Some(entered),
                who: String::new(),
            };
            self.oracle.record_hold("key", held);
            self
        }

        fn violations(&self) -> String {
            self.oracle.violations().join("\n")
        }
    }

    const fn at(slot: u64) -> Arrival {
        Arrival::Granted { slot }
    }

    const fn queued(slot: u64) -> Arrival {
        let ticket = slot << 12;
        Arrival::Queued { slot, ticket }
    }

    #[test]
    fn what_a_lock_service_may_show_is_not_wrong() {
        let story = Scenario::new()
            .held(1, Mode::Exclusive, 0, 10, at(1))
            .held(2, Mode::Shared, 10, 40, queued(2))
            .held(3, Mode::Shared, 20, 30, at(5))
            .held(9, Mode::Exclusive, 41, 50, queued(7));
        assert_eq!(story.violations(), "");
    }

    #[test]
    fn two_holders_at_a_time_are_wrong() {
        let two = Scenario::new().held(1, Mode::Exclusive, 0, 10, at(1)).held(
            2,
            Mode::Exclusive,
            9,
            12,
            at(2),
        );
        assert!(two.violations().contains("held by two"));
        let mixed = Scenario::new()
            .held(1, Mode::Shared, 0, 10, at(1))
            .held(2, Mode::Shared, 1, 2, at(2))
            .held(3, Mode::Exclusive, 9, 12, at(3));
        assert!(mixed.violations().contains("held by two"));
        let shared_last = Scenario::new().held(1, Mode::Exclusive, 0, 10, at(1)).held(
            2,
            Mode::Shared,
            9,
            12,
            at(2),
        );
        assert!(shared_last.violations().contains("held by two"));
    }

    #[test]
    fn fences_that_fall_or_repeat_are_wrong() {
        let falls = Scenario::new().held(2, Mode::Exclusive, 0, 10, at(1)).held(
            1,
            Mode::Exclusive,
            20,
            30,
            at(2),
        );
        assert!(falls.violations().contains("fences fell"));
        let repeats = Scenario::new().held(1, Mode::Exclusive, 0, 10, at(1)).held(
            1,
            Mode::Exclusive,
            20,
            30,
            at(2),
        );
        assert!(repeats.violations().contains("one fence"));
    }

    #[test]
    fn overtaking_is_wrong() {
        let tickets = Scenario::new()
            .held(1, Mode::Exclusive, 0, 10, queued(5))
            .held(2, Mode::Exclusive, 20, 30, queued(4));
        assert!(tickets.violations().contains("out of order"));
        let newcomer = Scenario::new().held(1, Mode::Exclusive, 0, 10, at(5)).held(
            2,
            Mode::Exclusive,
            20,
            30,
            queued(4),
        );
        assert!(newcomer.violations().contains("out of order"));
    }

    #[test]
    fn a_store_refuses_late_writes() {
        let oracle = Oracle::default();
        assert!(oracle.write("key", 1) && oracle.write("key", 3) && oracle.write("key", 3));
        assert!(!oracle.write("key", 2));
        assert_eq!(oracle.highest("key"), 3);
    }
}
