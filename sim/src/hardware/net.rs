//! The simulated network between servers: faults of single frames, and of whole links.
//!
//! A frame belongs to a connection between two processes. It never reaches a process that was
//! started after it was sent, but it may arrive after its sender has died.

mod link;

use crate::Nanos;
use crate::rand::Rand;
use crate::run::coverage::{Mark, Marks};
use link::Link;
pub use link::LostMessageKind;
use serde::{Deserialize, Serialize};
use tenure_core::base::ids::Boot;
use tenure_core::replica::message::Message;

/// The faults of frames. Probabilities are parts of a million.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct NetKnobs {
    /// The shortest delay of a frame.
    pub delay_min: Nanos,
    /// The mean of the random delay on top.
    pub delay_mean: Nanos,
    /// How often a frame is lost.
    pub drop_ppm: u64,
    /// How often a frame is delivered twice.
    pub duplicate_ppm: u64,
    /// How often an old frame of the same connection is delivered again.
    pub replay_ppm: u64,
    /// How often a frame may overtake earlier ones.
    pub reorder_ppm: u64,
    /// How often a frame takes a hundred times longer.
    pub heavy_tail_ppm: u64,
    /// How often a ping or its answer is lost. These are small, and have no queue of their own.
    pub beat_drop_ppm: u64,
    /// How often an accept or a prepare reaches only as many servers as a quorum needs.
    pub thin_ppm: u64,
    /// The most frames in transit on one link; the sender drops more. No limit if zero.
    pub under_way_max: usize,
    /// The delay of one direction is up to so many times that of another.
    pub asymmetry: u64,
    /// How often a byte of a snapshot chunk changes on its way, without being noticed by the
    /// network.
    pub corrupt_ppm: u64,
    /// The largest distance between two servers, as a delay in one direction. It stays after the
    /// faults.
    #[serde(default)]
    pub distance: Nanos,
    /// Bytes per second of narrow links, some of which carry up to fifty times as many; no limit if
    /// zero.
    #[serde(default)]
    pub bytes_per_s: u64,
    /// Whether frames are encoded and decoded by the real protocol.
    pub codec: bool,
    /// How often an encoded frame arrives damaged.
    pub spoil_ppm: u64,
}

/// A frame in transit.
#[derive(Clone, Debug)]
pub struct Frame {
    /// The index of the sending server.
    pub from: usize,
    /// The index of the receiving server.
    pub to: usize,
    /// The start of the sender that sent the frame.
    pub from_boot: Boot,
    /// The start of the receiver for which the frame was sent. The simulated world counts these,
    /// because a server that lost its disk counts its own starts anew.
    pub to_start: u64,
    /// The message.
    pub message: Message,
    /// Whether this is a replay of an earlier frame.
    pub is_replay: bool,
}

impl Frame {
    /// The frame as a replay.
    const fn into_replay(mut self) -> Self {
        self.is_replay = true;
        self
    }
}

/// The size of a frame without its entries.
const HEAD_BYTES: usize = 100;
/// The most bytes that wait for a link, as in `adapters/tcp`; the sender drops more.
const WAITING_BYTES_MAX: u64 = 8 << 20;

/// The range of the draw that selects a frame to replay. It does not depend on how many the link
/// remembers.
const OLD_DRAWS: usize = 1 << 20;

/// The links between all servers.
#[derive(Clone, Debug)]
pub struct Net {
    knobs: NetKnobs,
    rand: Rand,
    servers: usize,
    links: Vec<Link>,
    /// The distance between each two servers, as a delay in one direction.
    distances: Vec<Nanos>,
}

impl Net {
    /// A network of `servers` without broken links.
    pub fn new(seed: u64, servers: usize, knobs: NetKnobs) -> Self {
        let mut rand = Rand::stream(seed, "net");
        let mut links = vec![Link::default(); servers * servers];
        for link in &mut links {
            link.slowness = 100 * rand.log_uniform(1, knobs.asymmetry.max(1));
        }
        let mut rates = Rand::stream(seed, "rates");
        for link in &mut links {
            let rate = knobs.bytes_per_s.saturating_mul(rates.log_uniform(1, 50));
            link.bytes_per_s = if rates.chance(700_000) { rate } else { 0 };
        }
        let distances = draw_link_latencies(seed, servers, knobs.distance);
        Self {
            knobs,
            rand,
            servers,
            links,
            distances,
        }
    }

    /// The faults of frames.
    pub const fn knobs(&self) -> &NetKnobs {
        &self.knobs
    }

    fn link(&mut self, from: usize, to: usize) -> &mut Link {
        &mut self.links[from * self.servers + to]
    }

    /// Whether the link from `from` to `to` is not cut.
    pub fn is_link_open(&self, from: usize, to: usize) -> bool {
        !self.links[from * self.servers + to].cut
    }

    /// Cuts one direction of a link, or restores it.
    pub fn set_link_cut(&mut self, from: usize, to: usize, cut: bool) {
        self.link(from, to).cut = cut;
    }

    /// Holds back the frames of one direction that are sent between these moments. They arrive in a
    /// burst at the end.
    pub fn clog_link(&mut self, from: usize, to: usize, begin: Nanos, until: Nanos) {
        self.link(from, to).clog(begin, until);
    }

    /// Makes one direction fail and recover in turns.
    pub fn flap_link(&mut self, from: usize, to: usize, turn: Nanos, until: Nanos) {
        self.link(from, to).flap(turn, until);
    }

    /// Makes the receiver of a link take only one frame in each `gap`.
    pub fn throttle_receiver(&mut self, from: usize, to: usize, gap: Nanos, until: Nanos) {
        self.link(from, to).throttle_receiver(gap, until);
    }

    /// Drops frames with more bytes of entries than this, like a path with a broken MTU.
    pub fn drop_large_frames(&mut self, from: usize, to: usize, bytes_max: Option<usize>) {
        self.link(from, to).bytes_max = bytes_max;
    }

    /// Drops one kind of message in one direction.
    pub fn drop_message_kind(&mut self, from: usize, to: usize, loss: Option<LostMessageKind>) {
        self.link(from, to).loss = loss;
    }

    /// Repairs all links. From then on frames only have a short delay.
    pub fn heal(&mut self) {
        self.knobs = NetKnobs {
            delay_min: self.knobs.delay_min.min(1_000_000),
            delay_mean: self.knobs.delay_mean.min(500_000),
            codec: self.knobs.codec,
            distance: self.knobs.distance,
            ..NetKnobs::default()
        };
        // Frames that a clogged link held back still arrive late, but delay no others.
        self.links.fill(Link::default());
    }

    /// Sends `frame`. Returns the frames that arrive because of it, and when.
    pub fn send(&mut self, now: Nanos, frame: Frame, marks: &mut Marks) -> Vec<(Nanos, Frame)> {
        self.rand.seek_to_time(now);
        let from = frame.from;
        let to = frame.to;
        let index = from * self.servers + to;
        let mut arrivals = Vec::new();
        if self.links[index].is_down(now, marks) {
            return arrivals;
        }
        if let Some(bytes_max) = self.links[index].bytes_max
            && entry_bytes(&frame.message) > bytes_max
        {
            marks.hit(Mark::BlackHole);
            return arrivals;
        }
        if self.links[index].is_dropping(&frame.message) {
            return arrivals;
        }
        if self.rand.chance(self.knobs.replay_ppm)
            && let Some(again) = self.links[index]
                .frame_to_replay(self.rand.index(OLD_DRAWS))
                .cloned()
            && again.to_start == frame.to_start
        {
            marks.hit(Mark::Replay);
            marks.hit_if(again.from_boot < frame.from_boot, Mark::StaleBoot);
            let at = now + self.draw_delay(index, marks);
            arrivals.push((at, again.into_replay()));
        }
        if self.knobs.replay_ppm > 0 {
            self.links[index].store_for_replay(frame.clone());
        }
        if self.is_frame_lost(now, index, &frame, marks) {
            return arrivals;
        }
        if self.rand.chance(self.knobs.duplicate_ppm) {
            marks.hit(Mark::Duplicate);
            let at = now + self.draw_delay(index, marks);
            arrivals.push((at, frame.clone()));
        }
        let bytes = HEAD_BYTES + entry_bytes(&frame.message);
        let at = self.arrival_time(now, index, bytes, marks);
        let frame = self.maybe_corrupt_chunk(frame, marks);
        arrivals.push((at, frame));
        arrivals
    }

    /// Sometimes changes a byte of a snapshot chunk.
    fn maybe_corrupt_chunk(&mut self, mut frame: Frame, marks: &mut Marks) -> Frame {
        if let Message::SnapshotChunk { bytes, .. } = &mut frame.message
            && self.rand.chance(self.knobs.corrupt_ppm)
        {
            marks.hit(Mark::ChunkCorrupted);
            let mut changed = bytes.to_vec();
            let at = self.rand.index(changed.len());
            changed[at] ^= 1 << self.rand.below(8);
            *bytes = changed.into();
        }
        frame
    }

    fn is_frame_lost(
        &mut self,
        now: Nanos,
        index: usize,
        frame: &Frame,
        marks: &mut Marks,
    ) -> bool {
        let knobs = &self.knobs;
        let is_beat = matches!(frame.message, Message::Ping { .. } | Message::Pong { .. });
        let frames_max = knobs.under_way_max;
        let cause = if self.rand.chance(knobs.drop_ppm) {
            Mark::Drop
        } else if is_beat && self.rand.chance(knobs.beat_drop_ppm) {
            Mark::BeatDrop
        } else if self.is_beyond_quorum(now, frame) {
            Mark::Thinned
        } else if frames_max > 0 && self.links[index].is_send_queue_full(now, frames_max)
            || self.links[index].is_congested(now, WAITING_BYTES_MAX)
        {
            Mark::Overflow
        } else {
            return false;
        };
        marks.hit(cause);
        true
    }

    /// Whether `frame` is for a server beyond those that a quorum needs. These servers change from
    /// moment to moment, and are the same for all frames of one moment.
    fn is_beyond_quorum(&self, now: Nanos, frame: &Frame) -> bool {
        let thins = matches!(
            frame.message,
            Message::Accept { .. } | Message::Prepare { .. }
        );
        if !thins || self.knobs.thin_ppm == 0 {
            return false;
        }
        let mut rand = self.rand.clone();
        let mut draws = rand.seek_to_time(now).clone();
        let needed = self.servers / 2;
        let position =
            (frame.to + self.servers - frame.from + draws.index(self.servers)) % self.servers;
        draws.chance(self.knobs.thin_ppm) && position >= needed
    }

    fn arrival_time(&mut self, now: Nanos, index: usize, bytes: usize, marks: &mut Marks) -> Nanos {
        let left = self.links[index].transmit(now, bytes, marks);
        let at = left + self.draw_delay(index, marks);
        let link = &mut self.links[index];
        let mut at = link.delayed_arrival(now, at, marks);
        if at <= link.last_arrival {
            if self.rand.chance(self.knobs.reorder_ppm) {
                marks.hit(Mark::Reorder);
            } else {
                at = link.last_arrival + 1;
            }
        }
        link.record_arrival(at);
        at
    }

    fn draw_delay(&mut self, index: usize, marks: &mut Marks) -> Nanos {
        let mut delay = self.rand.exponential(self.knobs.delay_mean);
        let slowness = self.links[index].slowness;
        if slowness > 100 {
            marks.hit(Mark::Asymmetry);
            delay = delay.saturating_mul(slowness) / 100;
        }
        if self.rand.chance(self.knobs.heavy_tail_ppm) {
            marks.hit(Mark::HeavyTail);
            delay = delay.saturating_mul(100).min(3_000_000_000);
        }
        let distance = self.distances[index];
        marks.hit_if(distance > 0, Mark::FarApart);
        distance + self.knobs.delay_min + delay
    }
}

/// Draws the distances, which are the same in both directions. Each is at least half of `most`, so
/// that no two servers are near each other.
fn draw_link_latencies(seed: u64, servers: usize, most: Nanos) -> Vec<Nanos> {
    let mut rand = Rand::stream(seed, "distances");
    let mut distances = vec![0; servers * servers];
    for (from, to) in (0..servers).flat_map(|from| (0..from).map(move |to| (from, to))) {
        let distance = rand.range(most / 2, most);
        distances[from * servers + to] = distance;
        distances[to * servers + from] = distance;
    }
    distances
}

/// The bytes of the entries in a message, which make a frame large.
fn entry_bytes(message: &Message) -> usize {
    match message {
        Message::Accept { entries, .. } | Message::Decided { entries, .. } => {
            entries.iter().map(|entry| entry.bytes().len()).sum()
        }
        Message::Promise { reports, .. } => {
            let bytes =
                |report: &tenure_core::replica::message::AcceptedReport| report.entry.bytes().len();
            reports.iter().map(bytes).sum()
        }
        Message::Forward { proposals } => proposals
            .iter()
            .map(|proposal| proposal.command.len())
            .sum(),
        Message::SnapshotChunk { bytes, .. } => bytes.len(),
        Message::Ping { .. }
        | Message::Pong { .. }
        | Message::PreVote { .. }
        | Message::PreVoteReply { .. }
        | Message::Prepare { .. }
        | Message::Accepted { .. }
        | Message::Nack { .. }
        | Message::CatchUp { .. }
        | Message::SnapshotOffer { .. }
        | Message::SnapshotGet { .. }
        | Message::SnapshotNeeded { .. }
        | Message::ReadIndex { .. }
        | Message::ReadAt { .. }
        | Message::HandOver { .. }
        | Message::TakeOver { .. }
        | Message::Outranked { .. }
        | Message::Refuse { .. } => 0,
    }
}
