//! Counts the holders of a lock, and decides which may hold it together: the six classical modes, and
//! permits.
//!
//! | held, requested | NL | CR | CW | PR | PW | EX |
//! |---|---|---|---|---|---|---|
//! | NL | yes | yes | yes | yes | yes | yes |
//! | CR | yes | yes | yes | yes | yes | |
//! | CW | yes | yes | yes | | | |
//! | PR | yes | yes | | yes | | |
//! | PW | yes | yes | | | | |
//! | EX | yes | | | | | |
//!
//! (VAX/VMS System Services, "Lock management": Snaman and Thiel, The VAX/VMS Distributed Lock
//! Manager, Digital Technical Journal 5, 1987, table 1.)
//!
//! The first claim sets the capacity of a lock with permits, so a pool needs no setup. A claim that
//! names another capacity is refused, so a typing error makes no second pool. Reducing a pool takes
//! no permits back, because their holders are at work.

use super::records::Lock;
use crate::base::limits::PERMITS_MAX;
use crate::machine::Machine;
use crate::protocol::command::Mode;

/// The number of modes.
const MODES: usize = 6;
/// The number of the mode `Exclusive`.
const EXCLUSIVE: u32 = 5;

/// The mode of a hold or a queue entry in four bytes: the number of a mode, or a number of permits.
/// The capacity is stored with the lock.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::machine) struct PackedMode(u32);

impl PackedMode {
    pub(in crate::machine) const EXCLUSIVE: Self = Self(EXCLUSIVE);

    pub(in crate::machine) const fn from_mode(mode: Mode) -> Self {
        Self(match mode {
            Mode::Null => 0,
            Mode::ConcurrentRead => 1,
            Mode::ConcurrentWrite => 2,
            Mode::Shared => 3,
            Mode::ProtectedWrite => 4,
            Mode::Exclusive => EXCLUSIVE,
            Mode::Permits { n, .. } => n.saturating_add(EXCLUSIVE),
        })
    }

    /// The mode, for a lock with this capacity.
    pub(in crate::machine) const fn to_mode(self, capacity: Option<u32>) -> Mode {
        match self.0 {
            0 => Mode::Null,
            1 => Mode::ConcurrentRead,
            2 => Mode::ConcurrentWrite,
            3 => Mode::Shared,
            4 => Mode::ProtectedWrite,
            EXCLUSIVE => Mode::Exclusive,
            more => Mode::Permits {
                n: more - EXCLUSIVE,
                capacity: match capacity {
                    Some(capacity) => capacity,
                    None => 0,
                },
            },
        }
    }

    /// The number of permits. `None` for a mode.
    pub(in crate::machine) const fn permits(self) -> Option<u32> {
        match self.0 {
            0..=EXCLUSIVE => None,
            more => Some(more - EXCLUSIVE),
        }
    }

    /// The number in snapshots.
    pub(in crate::machine) const fn raw(self) -> u32 {
        self.0
    }

    pub(in crate::machine) const fn from_raw(raw: u32) -> Option<Self> {
        if raw > PERMITS_MAX + EXCLUSIVE {
            None
        } else {
            Some(Self(raw))
        }
    }

    fn compatibility_index(self) -> usize {
        usize::try_from(self.0).unwrap_or(MODES)
    }
}

/// For each mode, the modes that may be held together with it, as a bit for each number.
const COMPATIBLE_MODES: [u8; MODES] = [
    0b11_1111, 0b01_1111, 0b00_0111, 0b00_1011, 0b00_0011, 0b00_0001,
];

/// Whether two modes may be held together. Permits may, within the capacity.
pub(in crate::machine) fn are_compatible(a: PackedMode, b: PackedMode) -> bool {
    match (COMPATIBLE_MODES.get(a.compatibility_index()), b.permits()) {
        (Some(beside), None) => beside >> b.compatibility_index() & 1 == 1,
        (None, Some(_)) => true,
        (Some(_), Some(_)) | (None, None) => false,
    }
}

/// Whether a holder in one mode also has the rights of the other. That is so if every mode that is
/// compatible with the first is compatible with the second. Permits cover nothing, because each
/// claim takes its own.
pub(in crate::machine) fn mode_covers(held: PackedMode, requested: PackedMode) -> bool {
    match (
        COMPATIBLE_MODES.get(held.compatibility_index()),
        COMPATIBLE_MODES.get(requested.compatibility_index()),
    ) {
        (Some(held), Some(requested)) => held & !requested == 0,
        (Some(_) | None, Some(_) | None) => false,
    }
}

/// The modes, each after those that cover it.
const BY_STRENGTH: [Mode; MODES] = [
    Mode::Exclusive,
    Mode::ProtectedWrite,
    Mode::Shared,
    Mode::ConcurrentWrite,
    Mode::ConcurrentRead,
    Mode::Null,
];

impl Mode {
    /// The rights that a holder has in any case if it holds a lock in one of two modes and does not
    /// know which. That is the strongest mode that both cover, or the smaller number of permits. A
    /// lock never changes between permits and modes while it is held.
    #[must_use]
    pub fn common(self, other: Self) -> Self {
        if let (Self::Permits { n, capacity }, Self::Permits { n: other, .. }) = (self, other) {
            let n = n.min(other);
            return Self::Permits { n, capacity };
        }
        let both = [self, other].map(PackedMode::from_mode);
        let covered = |mode: &Self| {
            both.iter()
                .all(|one| mode_covers(*one, PackedMode::from_mode(*mode)))
        };
        BY_STRENGTH.into_iter().find(covered).unwrap_or(self)
    }
}

/// Counts the holders of a lock and the claims that it is offered to. A lock has no such record if
/// there is at most one, with an exclusive mode.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(in crate::machine) enum HolderCounts {
    /// The number of holders in each mode.
    Modes([u32; MODES]),
    Permits {
        capacity: u32,
        /// The permits in use. They exceed the capacity only after it was reduced, or while a
        /// holder is offered more permits.
        taken: u64,
    },
}

impl HolderCounts {
    /// The counts for a lock that is free, or `taken` by one exclusive holder.
    pub(in crate::machine) fn for_modes(taken: bool) -> Self {
        Self::Modes([0, 0, 0, 0, 0, u32::from(taken)])
    }

    pub(in crate::machine) const fn for_permits(capacity: u32) -> Self {
        Self::Permits { capacity, taken: 0 }
    }

    /// Whether another claim fits in, or whether a holder could have `packed_mode` instead of its `old`
    /// one.
    pub(in crate::machine) fn can_admit(
        &self,
        packed_mode: PackedMode,
        old: Option<PackedMode>,
    ) -> bool {
        match self {
            Self::Modes(counts) => (0..).zip(counts).all(|(mode, count)| {
                let own = u32::from(old == Some(PackedMode(mode)));
                *count <= own || are_compatible(PackedMode(mode), packed_mode)
            }),
            Self::Permits { capacity, taken } => packed_mode.permits().is_some_and(|n| {
                let own = old.and_then(PackedMode::permits).unwrap_or(0);
                let others = taken.saturating_sub(u64::from(own));
                // After a reduction more permits may be in use than exist. A holder that wants no
                // more still fits.
                n <= own || others + u64::from(n) <= u64::from(*capacity)
            }),
        }
    }

    fn adjust_for_mode(&mut self, packed_mode: PackedMode, change: impl Fn(u64) -> Option<u64>) {
        let changed = match (&mut *self, packed_mode.permits()) {
            (Self::Modes(counts), None) => counts
                .get_mut(packed_mode.compatibility_index())
                .and_then(|count| {
                    let changed = change(u64::from(*count))?;
                    *count = u32::try_from(changed).ok()?;
                    Some(())
                }),
            (Self::Permits { taken, .. }, Some(_)) => change(*taken).map(|changed| {
                *taken = changed;
            }),
            (Self::Modes(_), Some(_)) | (Self::Permits { .. }, None) => None,
        };
        assert!(
            changed.is_some(),
            "a lock is shared in modes or by permits, and each is counted once"
        );
    }

    pub(in crate::machine) fn add(&mut self, packed_mode: PackedMode) {
        let n = u64::from(packed_mode.permits().unwrap_or(1));
        self.adjust_for_mode(packed_mode, |count| count.checked_add(n));
    }

    /// Returns true if the record is no longer needed.
    pub(in crate::machine) fn remove(&mut self, packed_mode: PackedMode) -> bool {
        let n = u64::from(packed_mode.permits().unwrap_or(1));
        self.adjust_for_mode(packed_mode, |count| count.checked_sub(n));
        match self {
            Self::Modes([shared @ .., _]) => shared.iter().all(|count| *count == 0),
            Self::Permits { .. } => false,
        }
    }
}

/// The requested and the held modes of all conversions that wait for one lock. Two conversions that
/// each wait for what the other holds would wait forever, and these numbers show whether that
/// happens.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(in crate::machine) struct ConversionCounts {
    /// The number of conversions to each mode.
    targets: [u32; MODES],
    /// The permits that the converting grants hold.
    held: u64,
}

impl ConversionCounts {
    pub(in crate::machine) fn add(&mut self, old: PackedMode, new: PackedMode) {
        self.adjust(old, new, |count, n| count.checked_add(n));
    }

    pub(in crate::machine) fn remove(&mut self, old: PackedMode, new: PackedMode) {
        self.adjust(old, new, |count, n| count.checked_sub(n));
    }

    fn adjust(
        &mut self,
        old: PackedMode,
        new: PackedMode,
        change: impl Fn(u64, u64) -> Option<u64>,
    ) {
        let counted = match old.permits() {
            Some(n) => change(self.held, n.into()).map(|held| self.held = held),
            None => self
                .targets
                .get_mut(new.compatibility_index())
                .and_then(|count| {
                    let changed = change(u64::from(*count), 1)?;
                    *count = u32::try_from(changed).ok()?;
                    Some(())
                }),
        };
        assert!(counted.is_some(), "a conversion is counted once");
    }

    /// Whether a conversion waits for holders in this mode.
    pub(in crate::machine) fn is_blocked_by_mode(&self, held: PackedMode) -> bool {
        let mut targets = (0..).zip(&self.targets);
        targets.any(|(mode, count)| *count > 0 && !are_compatible(PackedMode(mode), held))
    }

    /// The permits of the other converting grants, if one of them has `own` permits.
    pub(in crate::machine) const fn permits_of_others(&self, own: u64) -> u64 {
        self.held.saturating_sub(own)
    }
}

impl Machine {
    /// Whether the first claim of a queue could get the lock, or a holder `packed_mode` instead of its
    /// `old` one.
    pub(in crate::machine) fn can_lock_admit_mode(
        &self,
        lock: &Lock,
        packed_mode: PackedMode,
        old: Option<PackedMode>,
    ) -> bool {
        match self.locks.holder_counts(lock) {
            Some(counts) => counts.can_admit(packed_mode, old),
            None => {
                let is_its_own = old.is_some() || !self.queues.is_held_or_offered(lock);
                is_its_own || are_compatible(PackedMode::EXCLUSIVE, packed_mode)
            }
        }
    }
}

#[cfg(test)]
mod tests;
