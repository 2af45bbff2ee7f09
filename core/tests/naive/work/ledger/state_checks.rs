//! The promises about the state after an entry.

use super::Ledger;
use super::claims::ClaimTarget;
use crate::invariants::{Checked, ensure};
use crate::run::check_same;
use crate::work::limits::{Need, overridden};
use crate::work::{Pace, ZONE, is_settled};
use tenure_core::config::PermittedLocks;
use tenure_core::machine::Machine;
use tenure_core::query::{self, ItemState, ItemView, LimitQuery};

impl Ledger {
    pub(super) fn check_state(&mut self, machine: &Machine, items: &[ItemView]) -> Checked {
        self.accounts.check(items, self.now)?;
        for case in self.items.take_coverage() {
            self.count_coverage(case);
        }
        if self.pace == Pace::Calm {
            check_same(
                "the model has the same items",
                &self.items.listed(),
                &items.to_vec(),
            )?;
        }
        // The round robin of a queue without items begins anew.
        self.overdue
            .retain(|((_, last), _)| items.iter().any(|it| it.channel.queue() == last.queue()));
        if !is_settled(machine) {
            self.count_coverage("work is left");
            return Ok(());
        }
        self.check_use(machine)?;
        self.check_workers(items)?;
        let tainted = self.waiting.iter().find(|it| self.is_refused_by_taint(it));
        let promise = "a taint by name ends waits for named locks";
        ensure(tainted.is_none(), promise, || format!("{tainted:?}"))?;
        let is_begun = |it: &ItemView| matches!(it.state, ItemState::Taken | ItemState::Retrying);
        let mut ready = items.to_vec();
        ready.retain(|item| {
            let mut own = items.iter().filter(|it| it.channel == item.channel);
            item.state == ItemState::Waiting && !own.any(is_begun)
        });
        let mut present = self.waiting.iter().filter(|claim| claim.is_present());
        let idle = present.find(|claim| self.is_servable(claim, &ready));
        ensure(
            idle.is_none(),
            "no claim or worker waits without a reason",
            || format!("{idle:?} beside {:#?}", self.held),
        )?;
        for case in self.reasons_to_wait(&ready) {
            self.count_coverage(case);
        }
        Ok(())
    }

    /// Checks that the limits count the permits of the grants and offers, and no others. So neither waiting
    /// nor an adoption spends a rate.
    fn check_use(&self, machine: &Machine) -> Checked {
        let page = query::list_limits(machine, ZONE, &LimitQuery::default(), &PermittedLocks::ALL);
        let rows = page.expect("a list").rows;
        let reported = rows.iter().map(|row| (&*row.name, row.max, row.used));
        let mut reported: Vec<_> = reported.collect();
        reported.sort_unstable();
        let used = |name| u64::from(self.used(|need| need.limit() == Some(name)));
        let known = self.rules.listed().into_iter();
        let known: Vec<_> = known.map(|(name, max)| (name, max, used(name))).collect();
        check_same("no permit is lost", &known, &reported)
    }

    /// Checks that each worker has one item of its channel, and that each taken item has a worker.
    fn check_workers(&self, items: &[ItemView]) -> Checked {
        let held = self.held.iter().filter(|held| held.free_from.is_none());
        let known = held.filter_map(|held| Some((Some(held.fence), held.share.channel.as_ref()?)));
        let taken = items.iter().filter(|item| item.state == ItemState::Taken);
        let mut reported: Vec<_> = taken.map(|item| (item.fence, &item.channel)).collect();
        reported.sort_by_key(|(fence, _)| *fence);
        check_same("a worker has one item", &known.collect(), &reported)
    }

    /// The situations in which claims wait.
    fn reasons_to_wait(&self, ready: &[ItemView]) -> Vec<&'static str> {
        let mut cases = Vec::new();
        if self.waiting.iter().any(|claim| claim.is_blocked_by_taint) {
            cases.push("a claim is set aside by a taint");
        }
        let is_spent = |need: &Need| {
            let mut spent = self.spent.iter();
            !self.has_capacity(need) && spent.any(|it| it.need.resource == need.resource)
        };
        let is_stopped_beside_override = |needs: &[Need]| {
            let open = needs.iter().filter(|it| self.has_capacity(it));
            let mut rates = open.filter_map(|it| overridden(it.limit()?));
            rates.any(|rate| {
                needs
                    .iter()
                    .any(|it| it.limit() == Some(rate) && is_spent(it))
            })
        };
        let is_over = |need: &Need| self.used(|it| it.resource == need.resource) > need.max;
        for claim in self.waiting.iter().filter(|claim| claim.is_present()) {
            let lacks = self.lacking_resources(claim);
            let has_moved = lacks.iter().all(|it| !claim.lacked.contains(it));
            if has_moved && !lacks.is_empty() && !claim.lacked.is_empty() {
                cases.push("a claim waits for another lock than at first");
            }
            if self.needs(claim, None).iter().any(is_spent) {
                cases.push("a claim is stopped by a rate");
            }
            if is_stopped_beside_override(&self.needs(claim, None)) {
                cases.push("a rate stops a claim that its stricter override admits");
            }
            let ClaimTarget::Item(worker) = &claim.wish else {
                continue;
            };
            let channels = ready.iter().map(|item| &item.channel);
            for channel in channels.filter(|channel| worker.selects(channel)) {
                let mut lost = self.held.iter().filter(|it| it.free_from > Some(self.now));
                let is_full = |need: &Need| need.limit().is_some() && !self.has_capacity(need);
                if !self.accepts(worker, channel) {
                    cases.push("a channel is stopped by a taint");
                } else if lost.any(|held| held.share.channel.as_ref() == Some(channel)) {
                    cases.push("a channel is stopped by a lock delay");
                } else if self.needs(claim, Some(channel)).iter().any(is_spent) {
                    cases.push("a channel is stopped by a rate");
                } else if self.needs(claim, Some(channel)).iter().any(is_full) {
                    cases.push("a channel is stopped by a limit");
                }
                if self.needs(claim, Some(channel)).iter().any(is_over) {
                    cases.push("a maximum is below its use");
                }
            }
        }
        cases
    }
}
