//! A leader notices a follower that has less after a restart than it acknowledged before, however often
//! it has restarted. It does not trust that follower again (rule 7).

use crate::check::Violations;
use crate::run::coverage::{Mark, Marks};
use crate::server::{Process, Server};
use std::collections::BTreeMap;
use tenure_core::base::ids::{Ballot, Boot, NodeId, Slot};
use tenure_core::node::input::Input;
use tenure_core::node::output::{OperatorEvent, Output};
use tenure_core::replica::message::Message;

/// A follower tells a leader how far its log reaches.
#[derive(Clone, Copy, Debug)]
pub(super) struct FollowerReport {
    from: NodeId,
    start: PeerStart,
    ballot: Ballot,
    upto: Slot,
    /// Whether it acknowledges slots that the leader has proposed, and does not ask for others.
    is_acknowledgement: bool,
}

/// The latest start of a peer that a process has heard.
#[derive(Clone, Copy, Debug, Default)]
struct PeerStart {
    boot: Boot,
    /// How many starts of the peer the process has heard.
    count: u64,
}

/// What a leader was told by a follower.
#[derive(Clone, Copy, Debug, Default)]
struct FollowerRecord {
    /// The start of the last report, by [`PeerStart::count`].
    start: u64,
    acknowledged: Slot,
    is_reverted: bool,
}

/// What one process has heard.
#[derive(Debug, Default)]
struct Heard {
    boot: Boot,
    starts: BTreeMap<NodeId, PeerStart>,
    followers: BTreeMap<(Ballot, NodeId), FollowerRecord>,
}

/// Follows the messages that each server reads.
#[derive(Debug, Default)]
pub(super) struct RevertChecker(BTreeMap<usize, Heard>);

fn led_ballot(process: &Process) -> Option<Ballot> {
    let view = process.node.view();
    (view.role == "leader").then_some(view.ballot)
}

impl RevertChecker {
    /// The reports among the inputs of the next round, if they are for the ballot that the server leads.
    pub(super) fn before_round(
        &mut self,
        server: &Server,
        inputs_max: usize,
    ) -> Vec<FollowerReport> {
        let Some(process) = server.process_ref() else {
            return Vec::new();
        };
        let heard = self.0.entry(server.index).or_default();
        if heard.boot != process.boot {
            *heard = Heard {
                boot: process.boot,
                ..Heard::default()
            };
        }
        let inputs = process.inbox.iter().take(inputs_max);
        inputs
            .filter_map(|input| heard.read(process, input))
            .collect()
    }

    /// Checks that the round has reported each follower whose disk went back.
    pub(super) fn after_round(
        &mut self,
        server: &Server,
        reports: &[FollowerReport],
        outputs: &[Output],
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let Some(process) = server.process_ref() else {
            return;
        };
        let heard = self.0.entry(server.index).or_default();
        for report in reports {
            let follower = heard
                .followers
                .entry((report.ballot, report.from))
                .or_default();
            follower.add(report, marks);
            if !follower.is_reverted || !counts_votes_of(process, report) {
                continue;
            }
            let is_noticed = outputs.iter().any(|output| {
                matches!(output, Output::Event(OperatorEvent::Reverted { peer, .. }) if *peer == report.from)
            });
            errors.check(is_noticed, "a leader notices a disk that went back", || {
                format!("server {}: {report:?} after {follower:?}", server.index + 1)
            });
        }
    }
}

/// Whether a process still leads the ballot of a report, and its sender is a voter.
fn counts_votes_of(process: &Process, report: &FollowerReport) -> bool {
    let membership = process.node.view().machine.shared_config().membership();
    led_ballot(process) == Some(report.ballot) && membership.role(report.from).is_some()
}

impl Heard {
    fn read(&mut self, process: &Process, input: &Input) -> Option<FollowerReport> {
        let Input::Peer {
            from,
            boot,
            message,
        } = input
        else {
            return None;
        };
        let start = self.starts.entry(*from).or_default();
        if *boot < start.boot {
            return None;
        }
        start.count += u64::from(*boot > start.boot);
        start.boot = *boot;
        let report = match *message {
            Message::Accepted { ballot, upto } => FollowerReport {
                from: *from,
                start: *start,
                ballot,
                upto,
                is_acknowledgement: upto <= process.node.view().accepted,
            },
            Message::Nack {
                ballot,
                first_missing,
                ..
            } => FollowerReport {
                from: *from,
                start: *start,
                ballot,
                upto: first_missing.before(),
                is_acknowledgement: false,
            },
            _ => return None,
        };
        (led_ballot(process) == Some(report.ballot)).then_some(report)
    }
}

impl FollowerRecord {
    /// Only the first report of a start is compared. Later ones may overtake each other.
    fn add(&mut self, report: &FollowerReport, marks: &mut Marks) {
        let restarts = report.start.count - self.start;
        self.start = report.start.count;
        if self.is_reverted {
            return marks.hit_if(restarts > 0, Mark::RevertedStartsAgain);
        }
        if restarts > 0 && report.upto < self.acknowledged {
            self.is_reverted = true;
            return marks.hit_if(restarts > 1, Mark::RevertAfterTwoStarts);
        }
        if restarts > 0 {
            self.acknowledged = Slot::new(0);
        }
        if report.is_acknowledgement {
            self.acknowledged = self.acknowledged.max(report.upto);
        }
    }
}
