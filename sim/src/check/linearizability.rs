//! Checks whether the calls of a run are linearizable: whether they have an order that agrees with
//! true time where one call ended before another began, and in which a sequential lock gives the
//! same answers.
//!
//! The search is that of Wing and Gong (Testing and Verifying Concurrent Objects, 1993) with Lowe's
//! memory of tried states (Testing for Linearizability, 2017). It does not see the log, and so it
//! also tests the checkers that do.
//!
//! Each lock is checked alone: a claim for several locks is a call in the history of each. The
//! checkers of the log verify that it takes all of them at one point.

use super::call_history::{Call, CallOutcome};
use super::lock_holders::are_modes_compatible;
use crate::Nanos;
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::ids::Fence;
use tenure_core::protocol::command::Mode;

/// The most steps in the search of one lock.
const TRIES_MAX: usize = 20_000;
/// The most calls of one lock that are checked, from its first on. Long histories take the search
/// longest, and the checkers of the log see every call.
const CALLS_MAX: usize = 250;

/// The result of a search.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Verdict {
    /// There is a sequential order.
    Linearizable,
    /// There is no sequential order. Holds the calls of the lock that have no place in one.
    NotLinearizable(String),
    /// The search was given up after too many steps.
    Unknown,
}

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
struct Holder {
    mode: Mode,
    endless: bool,
}

/// The state of a sequential lock.
#[derive(Clone, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
struct SequentialLock {
    last: Fence,
    /// The active grants. One that is not kept may have expired.
    holders: BTreeMap<Fence, Holder>,
}

impl SequentialLock {
    /// The lock after a call; none if the call can't have this answer.
    fn after_call(&self, outcome: &CallOutcome) -> Option<Self> {
        let mut next = self.clone();
        match outcome {
            CallOutcome::Granted {
                fence,
                mode,
                endless,
            } => {
                let meets = |holder: &Holder| !are_modes_compatible(holder.mode, *mode);
                let stands = |holder: &Holder| holder.endless && meets(holder);
                if *fence <= self.last || self.holders.values().any(stands) {
                    return None;
                }
                next.holders.retain(|_, holder| !meets(holder));
                let mode = *mode;
                let endless = *endless;
                next.holders.insert(*fence, Holder { mode, endless });
                next.last = *fence;
            }
            CallOutcome::Released {
                fence,
                was_ended: already,
            } => {
                if next.holders.remove(fence).is_none() && !already {
                    return None;
                }
            }
            CallOutcome::Converted { fence, mode } => {
                if let Some(holder) = next.holders.get_mut(fence) {
                    holder.mode = *mode;
                }
            }
            CallOutcome::Read { fences } => {
                let all_hold = fences.iter().all(|fence| self.holders.contains_key(fence));
                let mut endless = self.holders.iter().filter(|(_, holder)| holder.endless);
                if !all_hold || !endless.all(|(fence, _)| fences.contains(fence)) {
                    return None;
                }
            }
        }
        Some(next)
    }
}

/// Checks each lock alone: a history is linearizable if that of each object is (Herlihy and Wing,
/// 1990, theorem 1).
pub fn check_calls(calls: &[Call]) -> Verdict {
    let mut by_key: BTreeMap<_, Vec<&Call>> = BTreeMap::new();
    for call in calls {
        by_key.entry(&call.key).or_default().push(call);
    }
    let mut all_known = true;
    for calls in by_key.into_values() {
        match check_calls_of_lock(calls) {
            Verdict::Linearizable => {}
            Verdict::NotLinearizable(reason) => return Verdict::NotLinearizable(reason),
            Verdict::Unknown => all_known = false,
        }
    }
    if all_known {
        Verdict::Linearizable
    } else {
        Verdict::Unknown
    }
}

/// Removes from reads the grants that no client was told of.
fn strip_undelivered_grants(mut calls: Vec<Call>) -> Vec<Call> {
    let delivered: BTreeSet<Fence> = calls
        .iter()
        .filter_map(|call| match call.outcome {
            CallOutcome::Granted { fence, .. } => Some(fence),
            CallOutcome::Released { .. }
            | CallOutcome::Converted { .. }
            | CallOutcome::Read { .. } => None,
        })
        .collect();
    for call in &mut calls {
        if let CallOutcome::Read { fences } = &mut call.outcome {
            fences.retain(|fence| delivered.contains(fence));
        }
    }
    calls
}

/// The beginning of a long history: the calls that had ended by some moment, and releases and
/// conversions that had begun.
fn truncate_long_history(mut calls: Vec<Call>) -> Vec<Call> {
    calls.sort_by_key(|call| (call.called, end_time(call)));
    let Some(until) = calls.get(CALLS_MAX).map(|call| call.called) else {
        return calls;
    };
    calls.retain_mut(|call| {
        let is_open = end_time(call) > until;
        if is_open {
            call.returned = None;
        }
        let is_less = matches!(
            call.outcome,
            CallOutcome::Released { .. } | CallOutcome::Converted { .. }
        );
        !is_open || is_less && call.called <= until
    });
    calls
}

fn end_time(call: &Call) -> Nanos {
    call.returned.unwrap_or(Nanos::MAX)
}

/// One step of the search: the call that was placed, and the state before it.
struct SearchStep {
    call: usize,
    lock: SequentialLock,
}

fn check_calls_of_lock(calls: Vec<&Call>) -> Verdict {
    let calls =
        strip_undelivered_grants(truncate_long_history(calls.into_iter().cloned().collect()));
    let mut placed = vec![false; calls.len()];
    let mut lock = SequentialLock::default();
    let mut path: Vec<SearchStep> = Vec::new();
    let mut tried: BTreeSet<(Vec<u64>, SequentialLock)> = BTreeSet::new();
    let mut from = 0;
    let mut furthest = 0;
    for _ in 0..TRIES_MAX {
        let choice = next_call_candidates(&calls, &placed)
            .into_iter()
            .filter(|call| *call >= from)
            .find_map(|call| {
                let next = lock.after_call(&calls[call].outcome)?;
                placed[call] = true;
                let is_new = tried.insert((to_bitset(&placed), next.clone()));
                placed[call] = false;
                is_new.then_some((call, next))
            });
        if let Some((call, next)) = choice {
            let lock_before = std::mem::replace(&mut lock, next);
            placed[call] = true;
            path.push(SearchStep {
                call,
                lock: lock_before,
            });
            furthest = furthest.max(path.len());
            from = 0;
            if path.len() == calls.len() {
                return Verdict::Linearizable;
            }
        } else if let Some(last) = path.pop() {
            placed[last.call] = false;
            lock = last.lock;
            from = last.call + 1;
        } else if calls.is_empty() {
            return Verdict::Linearizable;
        } else {
            let stuck = calls.get(furthest).or(calls.last());
            return Verdict::NotLinearizable(format!(
                "{furthest} of {} calls can be placed, then about {stuck:?}",
                calls.len()
            ));
        }
    }
    Verdict::Unknown
}

/// The calls that may come next: no other unplaced call ended before they began.
fn next_call_candidates(calls: &[Call], placed: &[bool]) -> Vec<usize> {
    let open = || (0..calls.len()).filter(|call| !placed[*call]);
    // Calls are sorted by their beginnings, so no call that begins after the first end can end
    // sooner.
    let mut first_end = Nanos::MAX;
    let mut all = Vec::new();
    for call in open() {
        if calls[call].called > first_end {
            break;
        }
        first_end = first_end.min(end_time(&calls[call]));
        all.push(call);
    }
    all
}

fn to_bitset(placed: &[bool]) -> Vec<u64> {
    let word = |part: &[bool]| {
        let bits = part.iter().zip(0..);
        bits.fold(0, |word, (placed, bit)| word | u64::from(*placed) << bit)
    };
    placed.chunks(64).map(word).collect()
}

#[cfg(test)]
mod tests;
