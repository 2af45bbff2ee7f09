//! Reduces a run that violates a property, as long as the same property is violated.
//!
//! Faults and client decisions are in lists (`scenario::Plan`), and random draws depend on their
//! moment, so an item can be removed without changing another one. The lists are reduced by delta
//! debugging (Zeller and Hildebrandt, Simplifying and Isolating Failure-Inducing Input, 2002).

use crate::run::case_file::RunCase;
use crate::run::runner::RunViolation;
use crate::run::trace::Verbosity;
use crate::scenario::{DecisionSchedule, Plan, PlannedFault, TinyLimits};
use std::time::{Duration, Instant};

/// The result of a reduction.
#[derive(Debug)]
pub struct ShrinkResult {
    /// The smallest run found.
    pub case: RunCase,
    /// The violation in that run.
    pub violation: RunViolation,
    /// The number of runs that the reduction needed.
    pub runs: u64,
}

/// Removes an option from a plan.
type Simplification = fn(&mut Plan);

/// The removable options, from the largest effect to the smallest.
const SIMPLER: &[Simplification] = &[
    |plan| plan.net.codec = false,
    |plan| plan.net.drop_ppm = 0,
    |plan| plan.net.duplicate_ppm = 0,
    |plan| plan.net.replay_ppm = 0,
    |plan| plan.net.reorder_ppm = 0,
    |plan| plan.net.heavy_tail_ppm = 0,
    |plan| plan.net.beat_drop_ppm = 0,
    |plan| plan.net.thin_ppm = 0,
    |plan| plan.net.spoil_ppm = 0,
    |plan| plan.net.under_way_max = 0,
    |plan| plan.net.asymmetry = 0,
    |plan| plan.net.bytes_per_s = 0,
    |plan| plan.host.sync_error_ppm = 0,
    |plan| plan.host.slow_sync_ppm = 0,
    |plan| plan.host.work_price = 0,
    |plan| plan.host.disk_blocks = false,
    |plan| plan.host.shuffle = false,
    |plan| plan.bad_clock = None,
    |plan| plan.load.duplicate_ppm = 0,
    |plan| plan.load.hang_up_ppm = 0,
    |plan| (plan.load.crash_ppm, plan.load.vanish_ppm) = (0, 0),
    |plan| plan.load.forge_ppm = 0,
    |plan| plan.load.read_ppm = 0,
    |plan| plan.load.wait_ppm = 0,
    |plan| plan.load.shared_ppm = 0,
    |plan| plan.load.modes_ppm = 0,
    |plan| plan.load.reenter_ppm = 0,
    |plan| plan.load.force_ppm = 0,
    |plan| plan.load.convert_ppm = 0,
    |plan| plan.load.delay_ppm = 0,
    |plan| plan.load.many_ppm = 0,
    |plan| plan.load.work_ppm = 0,
    |plan| plan.load.forget_ppm = 0,
    |plan| plan.load.keys = 1,
    |plan| plan.host.limits = TinyLimits::default(),
];

struct Shrinker {
    best: RunCase,
    violation: RunViolation,
    runs: u64,
    until: Instant,
}

/// The smallest run with the same violation as `case`; none if `case` has no violation.
pub fn shrink(case: RunCase, time: Duration) -> Option<ShrinkResult> {
    let broken = case.run(Verbosity::Silent).violation?;
    let mut search = Shrinker {
        best: case,
        violation: broken,
        runs: 1,
        until: Instant::now() + time,
    };
    loop {
        let before = search.plan_size();
        search.drop_after_violation();
        search.minimize_faults();
        search.minimize_decisions();
        search.minimize_servers_and_clients();
        for simpler in SIMPLER {
            search.try_change(*simpler);
        }
        if search.plan_size() == before || search.is_out_of_time() {
            break;
        }
    }
    let Shrinker {
        mut best,
        violation: broken,
        runs,
        ..
    } = search;
    best.law = Some(broken.property.clone());
    Some(ShrinkResult {
        case: best,
        violation: broken,
        runs,
    })
}

impl Shrinker {
    fn is_out_of_time(&self) -> bool {
        Instant::now() >= self.until
    }

    fn plan_size(&self) -> (usize, usize, usize, usize) {
        let plan = &self.best.plan;
        let clients = plan.load.clients;
        (
            plan.servers,
            clients,
            plan.faults.len(),
            self.best.decision_count(),
        )
    }

    /// Keeps the changed plan if it still violates the same property.
    fn try_change(&mut self, change: impl FnOnce(&mut Plan)) -> bool {
        if self.is_out_of_time() {
            return false;
        }
        let mut case = self.best.clone();
        change(&mut case.plan);
        if case.plan.validate().is_err() {
            return false;
        }
        self.runs += 1;
        match case.run(Verbosity::Silent).violation {
            Some(broken) if broken.is_same_bug(&self.violation) => {
                self.best = case;
                self.violation = broken;
                true
            }
            Some(_) | None => false,
        }
    }

    /// Removes everything after the violation.
    fn drop_after_violation(&mut self) {
        if let Some(end) = self.violation.at {
            self.try_change(|plan| {
                plan.faults.retain(|fault| fault.at <= end);
                for wishes in &mut plan.wishes {
                    wishes.0.retain(|at| *at <= end);
                }
            });
        }
    }

    fn minimize_faults(&mut self) {
        let faults = self.best.plan.faults.clone();
        minimize_failing_list(faults, |left: &[PlannedFault]| {
            let left = left.to_vec();
            self.try_change(|plan| plan.faults = left)
        });
    }

    fn minimize_decisions(&mut self) {
        let wishes = self.best.plan.wishes.iter().enumerate();
        let mut all: Vec<(usize, u64)> = wishes
            .flat_map(|(client, wishes)| wishes.0.iter().map(move |at| (client, *at)))
            .collect();
        all.sort_unstable_by_key(|(client, at)| (*at, *client));
        minimize_failing_list(all, |left: &[(usize, u64)]| {
            self.try_change(|plan| {
                plan.wishes = vec![DecisionSchedule::default(); plan.wishes.len()];
                for (client, at) in left {
                    plan.wishes[*client].0.push(*at);
                }
            })
        });
    }

    /// Removes servers, and clients without decisions at the end of the list.
    fn minimize_servers_and_clients(&mut self) {
        for servers in 1..self.best.plan.servers {
            if self.try_change(|plan| plan.servers = servers) {
                break;
            }
        }
        let wishes = &self.best.plan.wishes;
        let last = wishes.iter().rposition(|wishes| !wishes.0.is_empty());
        self.try_change(|plan| {
            plan.load.clients = last.map_or(0, |last| last + 1);
            plan.wishes.truncate(plan.load.clients);
        });
    }
}

/// The shortest part of `items`, in their order, for which `fails` still holds. Unless the time
/// runs out, every item of the result is necessary.
fn minimize_failing_list<T: Clone>(
    mut items: Vec<T>,
    mut fails: impl FnMut(&[T]) -> bool,
) -> Vec<T> {
    if items.is_empty() || fails(&[]) {
        return Vec::new();
    }
    let mut size = items.len().div_ceil(2);
    loop {
        let mut from = 0;
        let before = items.len();
        while from < items.len() {
            let to = (from + size).min(items.len());
            let rest = [&items[..from], &items[to..]].concat();
            if fails(&rest) {
                items = rest;
            } else {
                from = to;
            }
        }
        if size > 1 {
            size = size.div_ceil(2);
        } else if items.len() == before {
            return items;
        }
    }
}

#[cfg(test)]
mod tests;
