//! The events of a run, by time.

use super::failure_patterns::PatternStep;
use super::history::PendingSearch;
use crate::Nanos;
use crate::hardware::net::Frame;
use crate::server::DiskDone;
use crate::workload::WakeReason;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use tenure_core::base::ids::{Fence, Tag};
use tenure_core::node::input::Request;
use tenure_core::node::output::Reply;
use tenure_core::protocol::key::Key;

/// An event of a run.
#[derive(Debug)]
pub(super) enum Event {
    /// A frame arrives.
    Frame(Box<Frame>),
    /// A server learns that a connection was made or lost.
    Link {
        server: usize,
        start: u64,
        peer: usize,
        up: bool,
    },
    /// A server runs a round.
    Run { server: usize, start: u64 },
    /// An operation on a server's disk is done.
    Disk {
        server: usize,
        start: u64,
        done: DiskDone,
    },
    /// A server is started.
    PowerOn { server: usize },
    /// A server stops, to start with support for a higher level.
    Upgrade { server: usize },
    /// A client's request arrives.
    Request {
        server: usize,
        tag: Tag,
        request: Box<Request>,
        /// When the client sent it.
        sent: Nanos,
    },
    /// A server learns that a client no longer waits for a request.
    Disconnected { server: usize, tag: Tag },
    /// A client's connection was closed.
    Closed { server: usize, conn: u64 },
    /// An answer arrives at a client.
    Reply {
        client: usize,
        tag: Tag,
        reply: Box<Reply>,
    },
    /// A client wakes.
    Client {
        client: usize,
        crashes: u64,
        reason: WakeReason,
    },
    /// A write arrives at the storage behind a lock.
    Store { key: Key, fence: Fence },
    /// A client decides what to do next.
    Decision { client: usize },
    /// The nemesis causes its next fault.
    Fault,
    /// The next step of a stable pattern, if it is still the one with this number.
    Pattern { number: u64, step: PatternStep },
    /// The operator who closed the zone checks whether to open it again.
    Reopen,
    /// The operator checks whether users have their intended rights.
    Rights,
    /// The servers are asked about their history, and one does its background work.
    HistoryTick,
    /// A server searches its history, after its node has answered.
    HistorySearch(Box<PendingSearch>),
    /// The safety phase ends.
    Heal,
    /// Clients stop beginning new requests.
    Drain,
    /// What is chosen until now must be known to all healthy servers at the end.
    Settle,
}

#[derive(Debug)]
struct ScheduledEvent {
    at: Nanos,
    number: u64,
    event: Event,
}

impl PartialEq for ScheduledEvent {
    fn eq(&self, other: &Self) -> bool {
        (self.at, self.number) == (other.at, other.number)
    }
}

impl Eq for ScheduledEvent {}

impl PartialOrd for ScheduledEvent {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for ScheduledEvent {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.at, self.number).cmp(&(other.at, other.number))
    }
}

/// The future events, ordered by time. Events at the same time keep the order in which they were
/// added.
#[derive(Debug, Default)]
pub(super) struct EventQueue {
    due: BinaryHeap<Reverse<ScheduledEvent>>,
    number: u64,
}

impl EventQueue {
    /// Adds an event at the time `at`.
    pub(super) fn push(&mut self, at: Nanos, event: Event) {
        self.number += 1;
        let number = self.number;
        self.due.push(Reverse(ScheduledEvent { at, number, event }));
    }

    /// Removes the next event.
    pub(super) fn pop(&mut self) -> Option<(Nanos, Event)> {
        let Reverse(due) = self.due.pop()?;
        Some((due.at, due.event))
    }
}
