//! One direction of the link between two servers.

use super::Frame;
use crate::Nanos;
use crate::run::coverage::{Mark, Marks};
use crate::scenario::SECOND;
use std::collections::VecDeque;
use tenure_core::replica::message::Message;

/// The most frames that a link remembers for replays.
const OLD_MAX: usize = 128;

/// The kind of message that a link loses.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum LostMessageKind {
    /// `Prepare` messages.
    Prepares,
    /// `Accept` messages.
    Accepts,
}

/// One direction of the link between two servers.
#[derive(Clone, Debug, Default)]
pub(super) struct Link {
    pub(super) cut: bool,
    /// The link fails and recovers in turns of the first length, until the second moment.
    flaps: Option<(Nanos, Nanos)>,
    /// The link is clogged from the first to the second moment.
    clogged: Option<(Nanos, Nanos)>,
    /// The receiver takes one frame in each interval of the first length, until the second moment.
    slow: Option<(Nanos, Nanos)>,
    /// The delay of frames in hundredths of the usual one.
    pub(super) slowness: u64,
    pub(super) bytes_max: Option<usize>,
    /// The bytes per second that the link carries; no limit if zero.
    pub(super) bytes_per_s: u64,
    /// When the link has sent its last frame.
    free_at: Nanos,
    pub(super) loss: Option<LostMessageKind>,
    pub(super) last_arrival: Nanos,
    /// The arrival times of the frames in transit.
    in_transit: VecDeque<Nanos>,
    replayable: VecDeque<Frame>,
}

impl Link {
    pub(super) fn clog(&mut self, from: Nanos, until: Nanos) {
        self.clogged = Some((from, until));
    }

    pub(super) fn flap(&mut self, turn: Nanos, until: Nanos) {
        self.flaps = Some((turn.max(1), until));
    }

    pub(super) fn throttle_receiver(&mut self, gap: Nanos, until: Nanos) {
        self.slow = Some((gap, until));
    }

    /// Whether a frame that is sent now is lost, because the link is cut or flapping.
    pub(super) fn is_down(&self, now: Nanos, marks: &mut Marks) -> bool {
        if self.cut {
            marks.hit(Mark::Partition);
            return true;
        }
        let flapped = self
            .flaps
            .is_some_and(|(turn, until)| now < until && now / turn % 2 == 1);
        marks.hit_if(flapped, Mark::Flap);
        flapped
    }

    /// Whether the link loses this kind of message.
    pub(super) const fn is_dropping(&self, message: &Message) -> bool {
        match self.loss {
            Some(LostMessageKind::Prepares) => matches!(message, Message::Prepare { .. }),
            Some(LostMessageKind::Accepts) => matches!(message, Message::Accept { .. }),
            None => false,
        }
    }

    pub(super) fn is_send_queue_full(&mut self, now: Nanos, frames_max: usize) -> bool {
        while self.in_transit.front().is_some_and(|at| *at <= now) {
            self.in_transit.pop_front();
        }
        self.in_transit.len() >= frames_max
    }

    /// When the link has sent a frame of so many bytes, after all earlier ones.
    pub(super) fn transmit(&mut self, now: Nanos, bytes: usize, marks: &mut Marks) -> Nanos {
        if self.bytes_per_s == 0 {
            return now;
        }
        marks.hit_if(self.free_at > now, Mark::Narrow);
        let takes = (bytes as u64).saturating_mul(SECOND) / self.bytes_per_s;
        self.free_at = self.free_at.max(now) + takes;
        self.free_at
    }

    /// Whether more than `bytes_max` bytes wait for the link already.
    pub(super) fn is_congested(&self, now: Nanos, bytes_max: u64) -> bool {
        let waits = self.free_at.saturating_sub(now);
        u128::from(waits) * u128::from(self.bytes_per_s)
            > u128::from(bytes_max) * u128::from(SECOND)
    }

    /// When a frame arrives that would arrive at `at` without a clog or a slow receiver.
    pub(super) fn delayed_arrival(&mut self, now: Nanos, at: Nanos, marks: &mut Marks) -> Nanos {
        let mut at = at;
        if let Some((from, until)) = self.clogged
            && (from..until).contains(&now)
        {
            marks.hit(Mark::Clog);
            at = at.max(until);
        }
        if let Some((gap, until)) = self.slow
            && now < until
            && at < self.last_arrival + gap
        {
            marks.hit(Mark::SlowReader);
            at = self.last_arrival + gap;
        }
        at
    }

    pub(super) fn record_arrival(&mut self, at: Nanos) {
        self.last_arrival = self.last_arrival.max(at);
        let position = self.in_transit.partition_point(|other| *other <= at);
        self.in_transit.insert(position, at);
    }

    pub(super) fn store_for_replay(&mut self, frame: Frame) {
        if self.replayable.len() == OLD_MAX {
            self.replayable.pop_front();
        }
        self.replayable.push_back(frame);
    }

    pub(super) fn frame_to_replay(&self, random: usize) -> Option<&Frame> {
        self.replayable
            .get(random.checked_rem(self.replayable.len())?)
    }
}
