//! Slow disks and slow links.

use super::*;

/// A promise is written to four copies of the superblock, one after another.
const SYNCS_OF_A_PROMISE: u32 = 4;

type InFlight = (u64, u64, Boot, Message);

/// Records on their way to a disk, one group at a time.
#[derive(Debug)]
struct PendingWrites {
    done_at: HostTime,
    through: RecordNo,
    /// The last record for the next group.
    next: Option<RecordNo>,
}

/// How long disks and links take, and what is on its way.
#[derive(Debug, Default)]
pub(super) struct Latencies {
    /// How long a sync takes on each slow disk.
    syncs: BTreeMap<u64, Duration>,
    promising: BTreeMap<u64, (HostTime, Ballot, Option<Membership>)>,
    storing: BTreeMap<u64, PendingWrites>,
    /// How long a message takes from one server to another.
    one_way: Duration,
    travelling: VecDeque<(HostTime, InFlight)>,
}

impl Latencies {
    /// The next message that has arrived by now.
    pub(super) fn next_message(
        &mut self,
        now: HostTime,
        sent: &mut VecDeque<InFlight>,
    ) -> Option<InFlight> {
        if self.one_way.is_zero() {
            return sent.pop_front();
        }
        let at = now.plus(self.one_way);
        let leave = sent.drain(..).map(|message| (at, message));
        self.travelling.extend(leave);
        let next = self.travelling.pop_front_if(|(at, _)| *at <= now);
        next.map(|(_, message)| message)
    }

    /// Whether the promise waits for a slow disk. Otherwise it is durable at once.
    pub(super) fn delay_promise(
        &mut self,
        node: u64,
        now: HostTime,
        ballot: Ballot,
        membership: Option<&Membership>,
    ) -> bool {
        let sync = self.syncs.get(&node);
        if let Some(sync) = sync {
            let at = now.plus(*sync * SYNCS_OF_A_PROMISE);
            self.promising
                .insert(node, (at, ballot, membership.cloned()));
        }
        sync.is_some()
    }

    /// Whether records up to `through` wait for a slow disk. Otherwise they are durable at once.
    pub(super) fn delay_records(&mut self, node: u64, now: HostTime, through: RecordNo) -> bool {
        if let Some(storing) = self.storing.get_mut(&node) {
            storing.next = Some(through);
            return true;
        }
        let sync = self.syncs.get(&node);
        if let Some(sync) = sync {
            let storing = PendingWrites {
                done_at: now.plus(*sync),
                through,
                next: None,
            };
            self.storing.insert(node, storing);
        }
        sync.is_some()
    }

    /// The process of `node` has ended, so its pending writes are lost.
    pub(super) fn drop_pending_writes(&mut self, node: u64) {
        self.promising.remove(&node);
        self.storing.remove(&node);
    }

    /// When the next write or message arrives.
    pub(super) fn wake_times(&self) -> impl Iterator<Item = HostTime> {
        let promises = self.promising.values().map(|(at, ..)| *at);
        let records = self.storing.values().map(|storing| storing.done_at);
        let words = self.travelling.front().map(|(at, _)| *at);
        promises.chain(records).chain(words)
    }
}

impl World {
    /// Makes a sync on the disk of `node` take this long, and a promise four times as long.
    pub(super) fn slow_disk(&mut self, node: u64, sync: Duration) {
        self.slowness.syncs.insert(node, sync);
    }

    /// Makes each message take this long from one server to another.
    pub(super) fn set_link_latency(&mut self, one_way: Duration) {
        self.slowness.one_way = one_way;
    }

    /// Tells servers which writes are durable by now.
    pub(super) fn complete_syncs(&mut self) {
        let now = self.now;
        let promising = &mut self.slowness.promising;
        let done = promising.extract_if(.., |_, (at, ..)| *at <= now);
        for (node, (_, ballot, membership)) in done.collect::<Vec<_>>() {
            let disk = self.disks.get_mut(&node).unwrap();
            disk.promised = ballot;
            disk.membership = membership.or(disk.membership.take());
            self.step(node, Input::Promised { ballot });
        }
        let storing = &mut self.slowness.storing;
        let done = storing.extract_if(.., |_, storing| storing.done_at <= now);
        for (node, PendingWrites { through, next, .. }) in done.collect::<Vec<_>>() {
            if let Some(next) = next {
                self.slowness.delay_records(node, now, next);
            }
            self.step(node, Input::Durable { through });
        }
    }
}
