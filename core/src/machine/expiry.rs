//! Ends what is due, in bounded pieces (rule 42).

use super::Machine;
use super::answer::Event;
use super::state::{Ending, Grant, Request, Session, Ticket, Work};
use super::table::Ref;
use super::work_queue::Item;
use crate::time::ClusterTime;
use alloc::vec::Vec;

/// A record whose time has ended. If several end at the same time, they are handled in this order.
#[derive(Clone, Copy, Debug)]
pub(super) enum Due {
    Session(Ref<Session>),
    Lease(Ref<Grant>),
    Ticket(Ref<Ticket>),
    Answer(Ref<Request>),
    Item(Ref<Item>),
}

impl Machine {
    /// Does the work that earlier entries had no room for, in order. Workers that can't search would
    /// be deferred again and again, and leave no room for what is due.
    pub(super) fn work_off(&mut self, events: &mut Vec<Event>) {
        while !self.budget.is_used_up()
            && self.budget.may_pass_channels()
            && let Some(work) = self.work.pop_front()
        {
            match work {
                Work::Session(session) => self.strip(session, events),
                Work::Queue(queue_at) => {
                    self.queues.set_in_work(queue_at, false);
                    self.woken.push_back(self.queues.at(queue_at).lock);
                    self.wake(false, events);
                }
            }
        }
    }

    /// Ends what is due, as far as the entry has room. The rest stays first in its heap and counts
    /// as ended for every command. The next entry is due at once for it.
    pub(super) fn expire(&mut self, events: &mut Vec<Event>) {
        while !self.budget.is_used_up()
            && let Some((due_at, due)) = self.first_due()
            && due_at <= self.stamp
        {
            match due {
                Due::Session(session) => {
                    self.spend(1);
                    self.end_session(session, Ending::Expired, events);
                }
                Due::Lease(grant) => {
                    self.spend(self.grants.keys_held(grant));
                    self.lose(grant, events);
                }
                Due::Ticket(ticket) => {
                    self.spend(self.keys_wanted(ticket));
                    self.fail(ticket, events);
                }
                Due::Answer(request) => {
                    self.spend(1);
                    self.requests.forget(request);
                }
                Due::Item(item) => {
                    self.spend(1);
                    self.item_due(item);
                }
            }
            self.wake(false, events);
        }
    }

    /// The first record that is due, and when.
    pub(super) fn first_due(&self) -> Option<(ClusterTime, Due)> {
        let session = self.sessions.next_due().map(|at| {
            let deadline = self.sessions.at(at).deadline;
            (self.grace.effective(deadline), Due::Session(at))
        });
        let lease = self.grants.next_due().map(|at| {
            let deadline = self.grants.at(at).deadline();
            (self.grace.effective(deadline), Due::Lease(at))
        });
        let ticket = self.tickets.next_due();
        let ticket = ticket.map(|at| (self.tickets.at(at).deadline, Due::Ticket(at)));
        let answer = self.requests.next_due();
        let answer = answer.map(|at| (self.requests.at(at).forget_at, Due::Answer(at)));
        let item = self.items.next_due();
        let item = item.map(|at| (self.items.at(at).until, Due::Item(at)));
        let all = [session, lease, ticket, answer, item];
        // For equal times `min_by_key` returns the first.
        all.into_iter().flatten().min_by_key(|(due_at, _)| *due_at)
    }
}
