//! Makes calls take turns, so that a burst stays within a server's bound for one connection.
//!
//! A queued call is not among the pending requests, so that their scans do not grow with the queue.
//! It leaves the queue by becoming one of them, also if it is only to fail.

use super::link::LinkPhase;
use super::pending_request::{PendingRequest, RequestPurpose};
use super::{CallId, Client};
use crate::base::ids::RequestId;
use crate::base::time::HostTime;
use crate::node::input::ClientRequest;
use crate::wire::client::REQUESTS_MAX;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

/// How many calls may expect a prompt answer before further ones are queued.
pub(super) const TURNS: usize = 2048;
/// The least time between two scans of the queue, and so the most by which a timeout is late.
const SCAN_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Lane {
    /// Calls that extend or end a grant. They go first, even if all turns are taken.
    Urgent,
    /// Other calls that a server answers at once.
    Prompt,
    /// Calls that may wait at a server.
    Waiting,
}

impl Lane {
    const ALL: [Self; 3] = [Self::Urgent, Self::Prompt, Self::Waiting];

    const fn of(pending: &PendingRequest) -> Self {
        use ClientRequest::{Adopt, Renew, Transfer};
        let keeps_grant = matches!(
            pending.request,
            Renew { .. } | Adopt { .. } | Transfer { .. }
        );
        if keeps_grant || pending.is_release() {
            Self::Urgent
        } else if pending.options.wait.is_zero() {
            Self::Prompt
        } else {
            Self::Waiting
        }
    }

    /// The number of open calls at which this lane stops. Each lane leaves room for those before
    /// it, and the first for the renewals of the client's own grants.
    pub(super) const fn open_calls_max(self) -> usize {
        match self {
            Self::Urgent => REQUESTS_MAX - 256,
            Self::Prompt => REQUESTS_MAX - 768,
            Self::Waiting => REQUESTS_MAX - 1024,
        }
    }
}

#[derive(Debug)]
struct QueuedCall {
    pending: PendingRequest,
    since: HostTime,
}

#[derive(Debug, Default)]
pub(super) struct Turns {
    queue: BTreeMap<(Lane, RequestId), QueuedCall>,
    taken: BTreeSet<CallId>,
    /// When a server last served a call, or owed no answer. Queued calls count their patience from
    /// then.
    served_at: HostTime,
    scanned_at: HostTime,
    /// No timeout or wait in the queue ends before this time.
    due_at: HostTime,
}

impl Turns {
    /// Frees the turn of a call that has ended, or waits in a server's queue.
    pub(super) fn end(&mut self, call: CallId) {
        self.taken.remove(&call);
    }

    pub(super) const fn on_served(&mut self, now: HostTime) {
        self.served_at = now;
    }

    /// The queued requests of the first lane, which include all releases.
    pub(super) fn urgent_requests(&self) -> impl Iterator<Item = &PendingRequest> {
        let urgent = self.queue.range(..(Lane::Prompt, RequestId::default()));
        urgent.map(|(_, queued)| &queued.pending)
    }

    fn first_of(&self, lane: Lane) -> Option<RequestId> {
        let (&(of, id), _) = self.queue.range((lane, RequestId::default())..).next()?;
        (of == lane).then_some(id)
    }
}

impl Client {
    /// Sends the request of a new call, or queues it.
    pub(super) fn send_or_queue(&mut self, id: RequestId, pending: PendingRequest) {
        let lane = Lane::of(&pending);
        // An automatic renewal must not overtake one that shortens the lease.
        let renews_own_grant = matches!(&pending.request,
            ClientRequest::Renew { proof, .. } if self.grants.contains_key(&proof.fence));
        if renews_own_grant || self.has_room_in(lane) {
            self.pending.insert(id, pending);
            return self.begin_turn(id);
        }
        let since = self.now;
        let queued = QueuedCall { pending, since };
        self.turns.due_at = self.turns.due_at.min(self.due_at(lane, &queued));
        self.turns.queue.insert((lane, id), queued);
    }

    fn has_room_in(&self, lane: Lane) -> bool {
        let open = self.calls.len() - self.turns.queue.len();
        open < lane.open_calls_max() && (lane == Lane::Urgent || self.turns.taken.len() < TURNS)
    }

    fn begin_turn(&mut self, id: RequestId) {
        let Some(pending) = self.pending.get(&id) else {
            return;
        };
        if let RequestPurpose::Call(call) = pending.purpose
            && !matches!(pending.request, ClientRequest::Watch(_))
        {
            self.turns.taken.insert(call);
        }
        let claims = matches!(pending.request, ClientRequest::Acquire(_));
        self.schedule_wake(pending.deadline);
        if claims {
            self.reopen_session();
        }
        self.send_request(id);
    }

    /// Starts the queued calls for which there is room, and ends those whose time is over.
    pub(super) fn serve_queue(&mut self) {
        if self.turns.queue.is_empty() {
            return;
        }
        self.fill_turns();
        if self.link.phase == LinkPhase::Ready && self.turns.taken.is_empty() {
            self.turns.on_served(self.now);
        }
        let scan_at = |turns: &Turns| turns.due_at.max(turns.scanned_at.plus(SCAN_INTERVAL));
        if self.now >= scan_at(&self.turns) {
            self.scan_queue();
            self.fill_turns();
        }
        self.schedule_wake(scan_at(&self.turns));
    }

    fn fill_turns(&mut self) {
        while let Some(id) = self.next_in_turn() {
            self.start_queued(id);
        }
    }

    fn next_in_turn(&self) -> Option<RequestId> {
        let first = |lane| self.turns.first_of(lane).filter(|_| self.has_room_in(lane));
        first(Lane::Urgent).or_else(|| Lane::ALL.into_iter().filter_map(first).min())
    }

    fn start_queued(&mut self, id: RequestId) {
        self.dequeue(id);
        if self
            .pending
            .get(&id)
            .is_some_and(|pending| pending.deadline <= self.now)
        {
            self.time_out_request(id); // a release goes on without its caller
        }
        let id = self.renumber_if_needed(id);
        self.begin_turn(id);
    }

    /// A call whose wait is over changes lanes, since only a server knows whether its lock is free.
    fn scan_queue(&mut self) {
        (self.turns.scanned_at, self.turns.due_at) = (self.now, HostTime::MAX);
        let mut due = Vec::new();
        for (&(lane, id), queued) in &self.turns.queue {
            match self.due_at(lane, queued) {
                at if at <= self.now => due.push((id, self.deadline_in_queue(queued))),
                at => self.turns.due_at = self.turns.due_at.min(at),
            }
        }
        for (id, deadline) in due {
            if deadline <= self.now {
                self.start_queued(id);
            } else if let Some(queued) = self.turns.queue.remove(&(Lane::Waiting, id)) {
                self.turns.queue.insert((Lane::Prompt, id), queued);
                self.turns.due_at = self.turns.due_at.min(deadline);
            }
        }
    }

    fn deadline_in_queue(&self, queued: &QueuedCall) -> HostTime {
        let start = queued.since.max(self.turns.served_at);
        let ends_at = queued.pending.options.ends_at.unwrap_or(HostTime::MAX);
        start.plus(self.settings.patience).min(ends_at)
    }

    fn due_at(&self, lane: Lane, queued: &QueuedCall) -> HostTime {
        let deadline = self.deadline_in_queue(queued);
        match lane {
            Lane::Waiting => deadline.min(queued.since.plus(queued.pending.options.wait)),
            Lane::Urgent | Lane::Prompt => deadline,
        }
    }

    /// Makes a queued call a pending request, without sending it. Returns whether it was queued.
    pub(super) fn dequeue(&mut self, id: RequestId) -> bool {
        let remove = |lane| self.turns.queue.remove(&(lane, id));
        let Some(mut queued) = Lane::ALL.into_iter().find_map(remove) else {
            return false;
        };
        queued.pending.deadline = self.deadline_in_queue(&queued);
        queued.pending.was_blocked = matches!(queued.pending.request, ClientRequest::Acquire(_));
        queued.pending.shorten_wait(self.now.since(queued.since));
        self.pending.insert(id, queued.pending);
        true
    }

    /// Makes queued calls pending requests, so that they fail with the others.
    pub(super) fn dequeue_failing(&mut self, fails: impl Fn(&PendingRequest) -> bool) {
        for ((_, id), queued) in self
            .turns
            .queue
            .extract_if(.., |_, waiting| fails(&waiting.pending))
        {
            self.pending.insert(id, queued.pending);
        }
    }
}
