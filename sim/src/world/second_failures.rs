//! Faults that hit a server before it has recovered from the last one. Random crashes seldom do,
//! because a recovery takes only a few effects.

use super::{Phase, World};
use crate::run::coverage::Mark;
use crate::server::DiskDone;
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::node::output::Output;
use tenure_core::replica::message::Message;

/// The faults that wait for their moment.
#[derive(Debug, Default)]
pub(super) struct SecondFailures {
    power_cuts: BTreeMap<usize, PowerCuts>,
    /// The servers that crash before they tell a leader what they have.
    before_report: BTreeSet<usize>,
}

/// The power cuts that are planned for one server.
#[derive(Debug)]
struct PowerCuts {
    /// How many of its next groups are cut at random.
    left: u64,
    /// Whether one more cut keeps whole records and nothing after them. Few groups allow that.
    leaves_unsealed_tail: bool,
}

impl World {
    pub(super) fn plan_power_cuts(&mut self, index: usize) {
        let cuts = PowerCuts {
            left: self.nemesis.range(0, 3),
            leaves_unsealed_tail: true,
        };
        self.second_failures.power_cuts.insert(index, cuts);
    }

    /// Cuts the power before a sync of the log ends, if that is planned. Returns whether it did.
    pub(super) fn loses_power_before(&mut self, index: usize, done: DiskDone) -> bool {
        let planned = self.second_failures.power_cuts.get_mut(&index);
        let Some(cuts) = planned.filter(|_| self.phase == Phase::Safety) else {
            return false;
        };
        let server = &mut self.servers[index];
        if server.is_zeroing_tail() && self.crashes.chance(200_000) {
            self.marks.hit(Mark::PowerCutInZeroing);
        } else if done != DiskDone::Group {
            return false;
        } else if server.had_unsealed_tail {
            // If many sectors were lost, their zeros would show that the group is torn.
            let lost = self.crashes.index(2);
            server.tear_group(|sector| sector != lost);
            self.marks.hit(Mark::PowerCutOverUnsealed);
        } else if cuts.leaves_unsealed_tail
            && let Some(end) = server.sector_between_records()
        {
            cuts.leaves_unsealed_tail = false;
            server.tear_group(|sector| sector < end);
        } else if cuts.left > 0 {
            cuts.left -= 1;
        } else {
            return false;
        }
        self.crash_server(index, Mark::PowerCutInGroup);
        true
    }

    /// Sets back the disk of a follower, or restarts a server to which that has happened. The leader
    /// stays, since only it remembers what the follower had.
    pub(super) fn roll_back_or_restart(&mut self, index: usize) {
        if self.servers[index].is_leader() {
            return;
        }
        if self.has_partial_data_loss(index) {
            return self.crash_server(index, Mark::Crash);
        }
        self.roll_back_disk(index);
        if self.has_partial_data_loss(index) && self.nemesis.chance(700_000) {
            self.second_failures.before_report.insert(index);
        }
    }

    /// Crashes a server instead of its first report, if that is planned. Returns whether it did.
    pub(super) fn crashes_before_report(&mut self, index: usize, output: &Output) -> bool {
        let is_report = matches!(
            output,
            Output::Send {
                message: Message::Accepted { .. } | Message::Nack { .. },
                ..
            }
        );
        let is_due = is_report && self.second_failures.before_report.remove(&index);
        if is_due {
            self.crash_server(index, Mark::Crash);
        }
        is_due
    }
}
