//! Queries. For a linearizable one this server asks the leader for a slot. Once it has applied that
//! slot, the query joins the stale ones in the `backlog`, which `budget` answers within a budget.

use super::Node;
use super::admission::outdated_refusals::Freshness;
use super::input::{Query, Request};
use super::output::Failure;
use crate::base::collections::visit_counting_map::CountedMap;
use crate::base::ids::{Boot, Slot, Tag, ZoneId};
use crate::base::limits::{
    FORWARD_RETRY, REQUEST_TIMEOUT, STRANGER_READ_INTERVAL, STRANGER_SHARE_OF_READS,
};
use crate::base::time::{ClusterTime, HostTime};
use crate::config::Identity;
use alloc::boxed::Box;
use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use backlog::QueryBacklog;
use core::time::Duration;

mod backlog;
mod budget;
mod fair_query_order;
mod query_replies;

#[derive(Debug)]
struct PendingQuery {
    read: DeferredRead,
    arrived_at: HostTime,
    /// Tells it from an earlier query with the same tag, whose batch must not answer it.
    number: u64,
}

/// What is answered once this server is up to date.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly all are queries")]
enum DeferredRead {
    Query((Identity, ZoneId), Query),
    /// Whether the ticket, session or fence in this request exists.
    UnappliedId(Box<Request>),
    /// A request that the state of this server refuses.
    Request(Box<Request>),
}

/// What this server knows about the sender of a deferred request.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Sender {
    Authenticated,
    /// Its API key is unknown. Anybody can send such requests, so they have limits of their own.
    Stranger,
}

/// Queries that share one request to the leader.
#[derive(Debug)]
struct ReadBatch {
    /// The tags and numbers of the queries. Some of their callers may have gone.
    queries: Vec<(Tag, u64)>,
    sent_at: HostTime,
    /// The leader's answer. The state at this slot or later answers the queries.
    read_index: Option<(Slot, ClusterTime)>,
}

#[derive(Debug, Default)]
pub(super) struct PendingReads {
    /// The number of the last batch. Each start has numbers of its own (see
    /// [`Boot::first_query_number`]), so that an answer to a batch of an earlier start never matches
    /// (etcd #21399).
    nonce: u64,
    queries: CountedMap<Tag, Box<PendingQuery>>,
    /// The queries for the next batch.
    unsent: Vec<(Tag, u64)>,
    /// Those of `queries` that are from strangers.
    strangers: BTreeSet<Tag>,
    /// Requests of strangers that wait for a batch of others, or for `next_stranger_batch_at`.
    unsent_strangers: Vec<(Tag, u64)>,
    next_stranger_batch_at: HostTime,
    /// The number of the last query.
    last_number: u64,
    batches: BTreeMap<u64, ReadBatch>,
    /// How long to wait for the leader before this server asks again. It is twice the leader's last
    /// response time, and doubles when no answer comes. The leader may be far away, and an answer
    /// to an earlier attempt no longer counts.
    retry_timeout: Duration,
    check_at: Option<HostTime>,
    backlog: QueryBacklog,
    /// The work that queries have counted themselves, in all rounds.
    work: u64,
    /// When to continue with the backlog.
    resume_at: Option<HostTime>,
}

impl PendingReads {
    pub(super) fn new(boot: Boot) -> Self {
        Self {
            nonce: boot.first_query_number(),
            retry_timeout: FORWARD_RETRY,
            ..Self::default()
        }
    }

    /// The number of queries that wait for the leader or for its slot.
    pub(super) fn len(&self) -> usize {
        self.queries.len()
    }

    /// The number of queries that wait for a budget or for their connection.
    pub(super) fn backlog_len(&self) -> usize {
        self.backlog.len()
    }

    pub(super) fn total_query_work(&self) -> u64 {
        self.work + self.queries.visit_count()
    }

    pub(super) fn add_query(
        &mut self,
        tag: Tag,
        identity: Identity,
        zone: ZoneId,
        query: Query,
        born: HostTime,
    ) {
        self.add(
            tag,
            DeferredRead::Query((identity, zone), query),
            Sender::Authenticated,
            born,
        );
    }

    fn add(&mut self, tag: Tag, question: DeferredRead, sender: Sender, born: HostTime) {
        self.check_at = self.check_at.or(Some(born.plus(FORWARD_RETRY)));
        self.last_number += 1;
        let number = self.last_number;
        let query = PendingQuery {
            read: question,
            arrived_at: born,
            number,
        };
        self.queries.insert(tag, Box::new(query));
        match sender {
            Sender::Authenticated => self.unsent.push((tag, number)),
            Sender::Stranger => {
                self.strangers.insert(tag);
                self.unsent_strangers.push((tag, number));
            }
        }
    }

    /// Whether another read of such a sender fits, if there may be `max` in all.
    fn has_room_for(&self, sender: Sender, max: usize) -> bool {
        // A stranger that disconnects leaves its place in the list until the next batch.
        let strangers = self.strangers.len().max(self.unsent_strangers.len());
        self.len() < max
            && (sender == Sender::Authenticated
                || strangers < max.div_ceil(STRANGER_SHARE_OF_READS))
    }

    /// Adds the requests of strangers to the next batch, if there is one anyway, or one is due for them.
    fn add_strangers_to_batch(&mut self, now: HostTime) {
        if !self.unsent_strangers.is_empty()
            && (!self.unsent.is_empty() || now >= self.next_stranger_batch_at)
        {
            self.unsent.append(&mut self.unsent_strangers);
            self.next_stranger_batch_at = now.plus(STRANGER_READ_INTERVAL);
        }
    }

    pub(super) fn cancel_query(&mut self, tag: Tag) {
        self.backlog.remove(tag);
        self.queries.remove(&tag);
        self.strangers.remove(&tag);
    }

    /// Repeats all unanswered queries under a new nonce, because the leader has changed.
    pub(super) fn requeue_for_new_leader(&mut self) {
        let is_unanswered = |batch: &ReadBatch| batch.read_index.is_none();
        self.requeue_batches(is_unanswered);
    }

    /// Removes the queries that have waited at least this long.
    fn take_expired(&mut self, now: HostTime, timeout: Duration) -> Vec<Tag> {
        let mut late = Vec::new();
        self.queries.retain(|tag, query| {
            let is_late = now.since(query.arrived_at) >= timeout;
            late.extend(is_late.then_some(*tag));
            !is_late
        });
        self.strangers.retain(|tag| self.queries.contains_key(tag));
        let batches = self.batches.values_mut().map(|batch| &mut batch.queries);
        for tags in batches.chain(core::iter::once(&mut self.unsent)) {
            tags.retain(|(tag, _)| self.queries.contains_key(tag));
        }
        self.batches.retain(|_, batch| !batch.queries.is_empty());
        late
    }

    pub(super) fn on_read_index(
        &mut self,
        nonce: u64,
        slot: Slot,
        stamp: ClusterTime,
        now: HostTime,
    ) {
        if let Some(batch) = self.batches.get_mut(&nonce) {
            batch.read_index = Some((slot, stamp));
            self.retry_timeout = FORWARD_RETRY.max(now.since(batch.sent_at) * 2);
        }
    }

    /// Takes back the queries that the leader has not answered in time, so that they are asked
    /// again.
    fn requeue_overdue(&mut self, now: HostTime) {
        let timeout = self.retry_timeout;
        let is_overdue =
            |batch: &ReadBatch| batch.read_index.is_none() && now.since(batch.sent_at) >= timeout;
        if self.batches.values().any(is_overdue) {
            self.retry_timeout = REQUEST_TIMEOUT.min(timeout * 2);
            self.requeue_batches(is_overdue);
        }
    }

    fn requeue_batches(&mut self, which: impl Fn(&ReadBatch) -> bool) {
        for (_, batch) in self.batches.extract_if(.., |_, batch| which(batch)) {
            self.unsent.extend(batch.queries);
        }
    }

    pub(super) fn wake_at(&self) -> Option<HostTime> {
        let of_strangers =
            (!self.unsent_strangers.is_empty()).then_some(self.next_stranger_batch_at);
        let times = [self.check_at, self.resume_at, of_strangers];
        times.into_iter().flatten().min()
    }
}

impl Node {
    /// Answers a request with a number that this server does not know, when it is up to date.
    pub(super) fn defer_unapplied_id_reply(&mut self, tag: Tag, request: Box<Request>) {
        self.defer_until_caught_up(
            tag,
            DeferredRead::UnappliedId(request),
            Sender::Authenticated,
        );
    }

    /// Checks a request again when this server is up to date.
    pub(super) fn defer_request(&mut self, tag: Tag, mut request: Box<Request>, sender: Sender) {
        request.timing.arrived = Some(self.arrival_time(&request));
        self.defer_until_caught_up(tag, DeferredRead::Request(request), sender);
    }

    fn defer_until_caught_up(&mut self, tag: Tag, question: DeferredRead, sender: Sender) {
        if let Err(failure) = self.check_leader_available() {
            return self.reply_failure(tag, failure);
        }
        if !self.reads.has_room_for(sender, self.limits.queues.reads) {
            return self.reply_failure(tag, Failure::Busy);
        }
        self.reads.add(tag, question, sender, self.now);
    }

    pub(super) fn request_read_index(&mut self) {
        self.reads.add_strangers_to_batch(self.now);
        // Without a leader the queries wait, and go to the next leader at once.
        if self.reads.unsent.is_empty() || self.replica.leader().is_none() {
            return;
        }
        self.reads.nonce += 1;
        let queries = core::mem::take(&mut self.reads.unsent);
        let batch = ReadBatch {
            queries,
            sent_at: self.now,
            read_index: None,
        };
        self.reads.batches.insert(self.reads.nonce, batch);
        self.replica.begin_read(self.reads.nonce, &mut self.effects);
    }

    pub(super) fn serve_confirmed_reads(&mut self) {
        let applied = self.machine.applied();
        let is_ready =
            |batch: &ReadBatch| batch.read_index.is_some_and(|(slot, _)| slot <= applied);
        let ready = self
            .reads
            .batches
            .extract_if(.., |_, batch| is_ready(batch));
        for (_, batch) in ready.collect::<Vec<_>>() {
            let (_, stamp) = batch.read_index.unwrap_or_default();
            for (tag, number) in batch.queries {
                let Entry::Occupied(queued) = self.reads.queries.entry(tag) else {
                    continue;
                };
                if queued.get().number != number {
                    continue;
                }
                let read = queued.remove().read;
                self.reads.strangers.remove(&tag);
                match read {
                    DeferredRead::Query(by, query) => {
                        self.serve_query(tag, &by.0, by.1, query, stamp)
                    }
                    DeferredRead::UnappliedId(queued) => {
                        self.reply(tag, self.unapplied_id_reply(&queued))
                    }
                    DeferredRead::Request(request) => {
                        self.on_request(tag, request, Freshness::CaughtUp)
                    }
                }
            }
        }
    }

    pub(super) fn tick_reads(&mut self) {
        self.tick_backlog();
        let now = self.now;
        if self.reads.check_at.is_none_or(|at| now < at) && !self.lacks_leader() {
            return;
        }
        let timeout = if self.lacks_leader() {
            Duration::ZERO
        } else {
            REQUEST_TIMEOUT
        };
        for tag in self.reads.take_expired(now, timeout) {
            self.reply_failure(tag, Failure::NoQuorum);
        }
        self.reads.requeue_overdue(now);
        self.request_read_index();
        self.reads.check_at = (self.reads.len() > 0).then(|| now.plus(FORWARD_RETRY));
    }
}

#[cfg(test)]
mod tests;
