//! The promises about grants, offers and refusals.

use super::claims::{Claim, ClaimTarget, Worker};
use super::{Allocation, Ledger, LiveGrant};
use crate::invariants::{Checked, Violation, ensure};
use crate::work::clients::PAIRS;
use crate::work::limits::Need;
use crate::work::{Pace, ZONE};
use tenure_core::base::ids::TicketId;
use tenure_core::machine::Machine;
use tenure_core::protocol::answer::{Answer, Event, Grant, Refusal};
use tenure_core::protocol::command::{Command, Operation};
use tenure_core::protocol::key::Key;
use tenure_core::query::{self, ChannelOrder, ItemView};

impl Ledger {
    /// Follows the answer to a claim.
    pub(super) fn on_claim_answered(&mut self, command: &Command, answer: &Answer) -> Checked {
        let Operation::Acquire(acquire) = &command.operation else {
            return Ok(());
        };
        let new = Claim::new(acquire, self.now, None);
        match answer {
            Answer::Granted(grant) if !grant.replayed => self.on_grant(&new, grant),
            Answer::Queued { ticket, .. }
                if self.waiting.iter().all(|it| it.ticket() != *ticket) =>
            {
                let mut claim = Claim::new(acquire, self.now, Some(*ticket));
                claim.lacked = self.lacking_resources(&claim);
                self.waiting.push(claim);
                Ok(())
            }
            Answer::Refused(Refusal::Limited { .. } | Refusal::NoItem | Refusal::Held { .. })
                if self.pace == Pace::Calm =>
            {
                let is_right = match acquire.wait_ms {
                    0 => !self.is_servable(&new, &self.items.ready()),
                    _ => self.is_too_large(&new),
                };
                ensure(is_right, "a refusal has a reason", || format!("{new:?}"))?;
                self.check_limit_named(&new, answer)
            }
            _ => Ok(()),
        }
    }

    fn is_too_large(&self, claim: &Claim) -> bool {
        self.needs(claim, None).iter().any(|need| need.n > need.max)
    }

    fn check_limit_named(&self, claim: &Claim, answer: &Answer) -> Checked {
        let Answer::Refused(Refusal::Limited { limit, .. }) = answer else {
            return Ok(());
        };
        let is_named = |need: &Need| {
            let used = self.used(|other| other.resource == need.resource);
            need.limit() == Some(limit.limit()) && limit.used == u64::from(used)
        };
        let is_its_own = self.needs(claim, None).iter().any(is_named);
        let promise = "a refusal names a limit of the claim, with its use";
        ensure(is_its_own, promise, || format!("{limit:?}"))
    }

    /// Removes a claim from the waiting ones.
    pub(super) fn remove_claim(&mut self, ticket: TicketId) -> Result<Claim, Violation> {
        let found = self.waiting.iter().position(|it| it.ticket() == ticket);
        let at = found.ok_or_else(|| Violation("a wait ends once", ticket.to_string()))?;
        Ok(self.waiting.remove(at))
    }

    pub(super) fn on_ticket_ended(&mut self, ticket: TicketId, answer: &Answer) -> Checked {
        let claim = self.remove_claim(ticket)?;
        match (answer, &claim.wish) {
            (Answer::Granted(grant), wish) => {
                match wish {
                    ClaimTarget::Item(_) => self.count_coverage("a waiting worker gets an item"),
                    ClaimTarget::Locks(_, Some(_)) => {
                        self.count_coverage("a waiting claim gets permits")
                    }
                    ClaimTarget::Locks(_, None) => {}
                }
                self.on_grant(&claim, grant)
            }
            (Answer::Refused(Refusal::Tainted { .. }), _) => {
                let promise = "only a taint by name ends a wait";
                ensure(self.is_refused_by_taint(&claim), promise, || {
                    format!("{claim:?}")
                })
            }
            (Answer::Refused(Refusal::Limited { .. }), _) => {
                let promise = "a limit ends a wait only if the claim can never fit";
                ensure(self.is_too_large(&claim), promise, || format!("{claim:?}"))
            }
            _ => Ok(()),
        }
    }

    /// Follows an offer. `later` are the events after it, and `machine` has applied the entry.
    pub(super) fn on_offer(
        &mut self,
        ticket: TicketId,
        later: &[Event],
        machine: &Machine,
    ) -> Checked {
        let mut claim = self.remove_claim(ticket)?;
        let channel = match &claim.wish {
            ClaimTarget::Item(worker) => offered_channel(ticket, worker, later, machine),
            ClaimTarget::Locks(..) => None,
        };
        if channel.is_some() {
            self.count_coverage("an item is offered");
        }
        let share = self.serve(&claim, channel)?;
        claim.set_offer(share);
        self.waiting.push(claim);
        Ok(())
    }

    fn on_grant(&mut self, claim: &Claim, grant: &Grant) -> Checked {
        let channel = matches!(claim.wish, ClaimTarget::Item(_)).then(|| grant.key().clone());
        let mut share = match claim.offer() {
            Some(offer) => {
                self.check_confirmation(claim, offer)?;
                offer.clone()
            }
            None => self.serve(claim, channel)?,
        };
        if let Some(channel) = share.channel.as_ref().filter(|_| self.pace == Pace::Calm) {
            let is_ready = self.items.take(channel, grant.fence, &grant.holder);
            ensure(is_ready, "a worker gets an item", || format!("{grant:?}"))?;
        }
        self.spend_rates(grant.fence, &mut share);
        self.held.push(LiveGrant {
            fence: grant.fence,
            share,
            session: grant.session,
            delay_ms: grant.delay_ms,
            free_from: None,
        });
        Ok(())
    }

    /// Checks that a claim may be offered or granted its locks, and returns them.
    fn serve(&mut self, claim: &Claim, channel: Option<Key>) -> Result<Allocation, Violation> {
        let needs = self.needs(claim, channel.as_ref());
        let full = needs.iter().find(|need| !self.has_capacity(need));
        let promise = match full.and_then(|need| self.period_of(need)) {
            Some(_) => "a rate grants at most its maximum in any period",
            None => "no limit is exceeded, and no lock or channel has two holders",
        };
        ensure(full.is_none(), promise, || format!("{full:?}"))?;
        let is_tainted = self.is_tainted_for(claim, &needs);
        ensure(!is_tainted, "no grant past a taint", || {
            format!("{claim:?}")
        })?;
        let is_alike = |other: &&Claim| self.is_in_order && other.wish == claim.wish;
        let passed = self.claims_ahead(claim).find(is_alike);
        let promise = "equal claims are served in turn";
        ensure(passed.is_none(), promise, || format!("{passed:?}"))?;
        let mut limits = needs.iter().filter_map(Need::limit);
        if limits.any(|name| name.contains('/')) {
            self.count_coverage("an override counts");
        }
        if let (ClaimTarget::Item(worker), Some(channel)) = (&claim.wish, &channel) {
            let promise = "a worker gets a channel that it accepts";
            ensure(self.accepts(worker, channel), promise, || {
                channel.to_string()
            })?;
            match self.is_in_order {
                true => self.check_choice(claim, worker, channel)?,
                false => self.overdue.clear(),
            }
        }
        Ok(Allocation { needs, channel })
    }

    /// Checks the order among channels.
    fn check_choice(&mut self, claim: &Claim, worker: &Worker, chosen: &Key) -> Checked {
        // An earlier claim may be about to take a counter that has room.
        let needed = self
            .claims_ahead(claim)
            .flat_map(|other| self.needs(other, None));
        let needed: Vec<_> = needed.map(|need| need.resource).collect();
        let is_free = |need: &Need| self.has_capacity(need) && !needed.contains(&need.resource);
        let is_open = |key: &Key| self.needs(claim, Some(key)).iter().all(is_free);
        let mut open = self.items.ready();
        open.retain(|ItemView { channel, .. }| {
            channel == chosen || self.accepts(worker, channel) && is_open(channel)
        });
        if worker.order == ChannelOrder::Priority {
            open.sort_by_key(|item| 9 - item.priority);
        }
        let open: Vec<Key> = open.into_iter().map(|item| item.channel).collect();
        if open.len() > 1 {
            self.count_coverage(&format!("chosen among several: {}", worker.order.name()));
        }
        let is_right = match worker.order {
            ChannelOrder::Oldest | ChannelOrder::Priority => open.first() == Some(chosen),
            ChannelOrder::Random => open.contains(chosen),
            ChannelOrder::RoundRobin => self.is_fair_turn(worker, chosen, &open),
        };
        let details = || format!("{worker:?} gets {chosen} of {open:?}");
        ensure(is_right, "a worker gets the next channel", details)
    }

    /// Whether a round robin returns to a channel only after all that it could have taken meanwhile.
    fn is_fair_turn(&mut self, worker: &Worker, chosen: &Key, open: &[Key]) -> bool {
        let mut is_fair = true;
        let all = self.overdue.iter_mut();
        for ((_, channel), overdue) in all.filter(|((of, _), _)| of == worker) {
            let overdue = overdue.get_or_insert_with(|| open.to_vec());
            overdue.retain(|key| open.contains(key) && key != chosen);
            is_fair &= channel != chosen || overdue.is_empty();
        }
        let turn = (worker.clone(), chosen.clone());
        self.overdue.retain(|(earlier, _)| *earlier != turn);
        self.overdue.push((turn, None));
        is_fair
    }
}

/// The channel that is offered to a worker. `None` if the offer ends unused in the same entry.
fn offered_channel(
    offered: TicketId,
    worker: &Worker,
    later: &[Event],
    machine: &Machine,
) -> Option<Key> {
    for event in later {
        match event {
            Event::Ended {
                ticket,
                answer: Answer::Granted(grant),
            } if *ticket == offered => return Some(grant.key().clone()),
            Event::Ended { ticket, .. } | Event::PassedOver { ticket } if *ticket == offered => {
                return None;
            }
            _ => {}
        }
    }
    let channel = |pairs| Key::channel(&worker.queue, Key::from_pair_list(pairs).ok().as_ref());
    PAIRS.into_iter().flat_map(channel).find(|channel| {
        let lock = query::inspect_lock(machine, ZONE, channel, machine.stamp());
        lock.waiters.iter().any(|waiter| waiter.ticket == offered)
    })
}
