//! The nemesis, which causes faults.

use super::event_queue::Event;
use super::{Phase, World};
use crate::hardware::clock::DRIFT_PPM_MAX;
use crate::run::coverage::Mark;
use crate::scenario::{Fault, MS, SECOND};
use crate::server::{Server, node_id};
use tenure_core::base::limits::ELECTION_TIMEOUT_MIN;
use tenure_core::config::Change;
use tenure_core::node::input::Input;

/// If two leaders are isolated within this time, it counts as one fault, because the second had
/// just begun.
const SOON: crate::Nanos = 2 * SECOND;

impl World {
    /// Schedules the next fault of the list.
    pub(super) fn schedule_next_fault(&mut self) {
        if let Some(fault) = self.faults.front() {
            self.queue.push(fault.at, Event::Fault);
        }
    }

    /// Causes the next fault of the list.
    pub(super) fn inject_next_fault(&mut self) {
        if let Some(fault) = self.faults.pop_front()
            && self.phase == Phase::Safety
        {
            self.inject_fault(fault.trouble);
        }
        self.schedule_next_fault();
    }

    fn random_server(&mut self) -> usize {
        self.nemesis.index(self.servers.len())
    }

    /// A server that believes that it leads, or any if there is none.
    fn leader_or_random_server(&mut self) -> usize {
        let leads = |index: &usize| {
            let process = self.servers[*index].process_ref();
            process.is_some_and(|process| process.node.view().role == "leader")
        };
        let leaders: Vec<usize> = (0..self.servers.len()).filter(leads).collect();
        self.marks.hit_if(leaders.len() > 1, Mark::TwoLeaders);
        if leaders.is_empty() {
            return self.random_server();
        }
        leaders[self.nemesis.index(leaders.len())]
    }

    fn inject_fault(&mut self, fault: Fault) {
        let stall = MS + self.nemesis.exponential(self.plan.nemesis.stall_mean);
        let any = self.random_server();
        match fault {
            Fault::Crash => self.schedule_crash_loop(any, 0),
            Fault::RestartLoop => {
                let loops = self.nemesis.range(2, 6);
                self.schedule_crash_loop(any, loops);
            }
            Fault::CrashLeader => {
                let leader = self.leader_or_random_server();
                self.schedule_crash_loop(leader, 0);
            }
            Fault::PowerCut => {
                self.for_each_server(|world, index| world.crash_server(index, Mark::PowerCut))
            }
            Fault::PowerCutsInWrites => self.plan_power_cuts(any),
            Fault::Pause => self.pause_server(any, stall),
            Fault::PauseLeader => self.pause_leader(),
            Fault::PauseAll => self.for_each_server(|world, at| world.pause_server(at, stall)),
            Fault::PauseLong | Fault::HoldRequests | Fault::HoldRequestsLong => {
                self.delay_requests(fault, any);
            }
            Fault::SlowCpu => self.slow_down_cpu(any, stall),
            Fault::SlowDisk => {
                self.marks.hit(Mark::SlowDisk);
                self.servers[any].slow_disk_until = self.now + stall;
            }
            Fault::Isolate => self.isolate_server(any),
            Fault::IsolateLeader => {
                let leader = self.leader_or_random_server();
                self.isolate_server(leader);
            }
            Fault::CutOneWay
            | Fault::CutSome
            | Fault::CutAll
            | Fault::Mend
            | Fault::Clog
            | Fault::Swizzle
            | Fault::Flap
            | Fault::SlowReader
            | Fault::BlackHole => self.inject_link_fault(fault, any, stall),
            Fault::HandOver => self.request_leader_transfer(any),
            Fault::HandOverStorm => {
                self.marks.hit(Mark::HandOverStorm);
                self.for_each_server(Self::request_leader_transfer);
            }
            Fault::AddMember
            | Fault::RemoveMember
            | Fault::ReplaceMember
            | Fault::ChangeRole
            | Fault::Drain
            | Fault::TakeBack
            | Fault::Invite
            | Fault::StuckLearner => self.change_members(fault),
            Fault::ChangeElectionTimeout => self.change_election_timeout(),
            Fault::CloseZone => self.close_zone(),
            Fault::ChangeRight => self.change_intended_rights(),
            Fault::Wipe => self.wipe_disk(any),
            Fault::SetBack => self.roll_back_disk(any),
            Fault::SetBackAndRestart => self.roll_back_or_restart(any),
            Fault::Damage => self.corrupt_disk(any),
            Fault::LowSpace => self.fill_or_free_disk(any),
            Fault::LowSpaces => self.for_each_server(Self::fill_or_free_disk),
            Fault::ClockFreeze => self.freeze_clock(stall),
            Fault::ClockJump | Fault::ClockBack | Fault::ClockRate => {
                self.inject_clock_fault(fault)
            }
        }
        self.trace_event(any, fault_name(fault));
    }

    fn change_election_timeout(&mut self) {
        let timeout = self.plan.draw_election_timeout(&mut self.nemesis);
        let shared = self.checkers.replay.shared_config().clone();
        let server = self.server_for_operator(&shared);
        self.request_config_change(server, &shared, Change::ElectionTimeout(timeout));
    }

    fn slow_down_cpu(&mut self, index: usize, stall: crate::Nanos) {
        self.marks.hit(Mark::SlowCpu);
        self.servers[index].slow_cpu_until = self.now + stall;
    }

    fn pause_leader(&mut self) {
        let leader = self.leader_or_random_server();
        let duration = self.nemesis.range(180, 440) * MS;
        self.pause_server(leader, duration);
    }

    /// An operator asks a server for another leader.
    fn request_leader_transfer(&mut self, server: usize) {
        let is_named = self.nemesis.chance(500_000);
        let to = is_named.then(|| node_id(self.random_server()));
        self.push_input_if_running(server, Input::HandOver { to });
    }

    /// Causes a fault of links, of one server or of any.
    fn inject_link_fault(&mut self, fault: Fault, any: usize, stall: crate::Nanos) {
        match fault {
            Fault::CutOneWay => self.cut_one_way(any),
            Fault::CutSome => self.cut_random_links(),
            Fault::CutAll => {
                self.marks.hit(Mark::CutAll);
                self.for_each_server(Self::isolate_server);
            }
            Fault::Clog => {
                let other = self.random_server();
                self.net.clog_link(any, other, self.now, self.now + stall);
            }
            Fault::Swizzle => self.swizzle_random_links(stall),
            Fault::Flap => self.flap_random_links(stall),
            Fault::SlowReader => {
                let gap = self.nemesis.log_uniform(100_000, 20 * MS);
                let until = self.now + stall;
                self.for_each_server(|world, other| {
                    world.net.throttle_receiver(other, any, gap, until)
                });
            }
            Fault::BlackHole => {
                let bytes_max = self.nemesis.log_uniform(20, 2_000) as usize;
                self.for_each_server(|world, other| {
                    world.net.drop_large_frames(any, other, Some(bytes_max))
                });
            }
            _ => self.repair_links(),
        }
    }

    fn for_each_server(&mut self, act: impl Fn(&mut Self, usize)) {
        for index in 0..self.servers.len() {
            act(self, index);
        }
    }

    /// Lets a server crash at one of its next effects, and soon after each of its next `loops`
    /// starts.
    fn schedule_crash_loop(&mut self, index: usize, loops: u64) {
        let server = &mut self.servers[index];
        server.crash_in = Some(self.nemesis.below(24));
        server.crash_loops = loops;
    }

    fn cut_one_way(&mut self, from: usize) {
        let to = self.random_server();
        if from != to {
            self.marks.hit(Mark::OneWay);
            self.net.set_link_cut(from, to, true);
        }
    }

    /// Gives an input to a server, if it runs.
    pub(super) fn push_input_if_running(&mut self, index: usize, input: Input) {
        if self.servers[index].process_ref().is_some() {
            self.push_input(index, input);
        }
    }

    /// Another program fills the disk, or frees space.
    fn fill_or_free_disk(&mut self, index: usize) {
        let is_taken = self.nemesis.chance(600_000);
        let segments = self.nemesis.below(3) * self.plan.host.segment_bytes;
        let rest = self.nemesis.log_uniform(1, self.plan.host.segment_bytes);
        let growth = is_taken.then_some(segments + rest);
        self.servers[index].disk.limit_growth(growth);
        self.schedule_round(index, self.now);
    }

    /// Pauses a server's process. Its inputs wait.
    pub(super) fn pause_server(&mut self, index: usize, stall: crate::Nanos) {
        let until = self.now + stall;
        if let Some(process) = self.servers[index].process() {
            self.marks.hit(Mark::Pause);
            let leads = process.node.view().role == "leader";
            self.marks.hit_if(leads, Mark::LeaderPause);
            // The clock of a host counts the pause, so the process sees a jump.
            let is_long = stall > ELECTION_TIMEOUT_MIN.as_nanos() as crate::Nanos;
            self.marks.hit_if(is_long, Mark::ClockSuspend);
            process.busy_until = process.busy_until.max(until);
        }
    }

    pub(super) fn isolate_server(&mut self, index: usize) {
        self.mark_member_change_fault(index);
        self.mark_repeated_isolation(index);
        for other in 0..self.servers.len() {
            if other != index {
                self.net.set_link_cut(index, other, true);
                self.net.set_link_cut(other, index, true);
                if self.nemesis.chance(300_000) {
                    self.notify_link_state(other, index, false);
                    self.notify_link_state(index, other, false);
                }
            }
        }
    }

    /// Marks that one leader is isolated soon after another one was.
    fn mark_repeated_isolation(&mut self, index: usize) {
        if self.phase == Phase::Safety && self.servers[index].is_leader() {
            let last = self.leader_isolated.replace((index, self.now));
            let again = last.is_some_and(|(other, at)| other != index && self.now - at < SOON);
            self.marks.hit_if(again, Mark::LeadersIsolated);
        }
    }

    pub(super) fn cut_random_links(&mut self) {
        for from in 0..self.servers.len() {
            for to in 0..from {
                if self.nemesis.chance(400_000) {
                    self.net.set_link_cut(from, to, true);
                    self.net.set_link_cut(to, from, true);
                }
            }
        }
    }

    /// Clogs some of the links one by one, and releases them in another order (FoundationDB's
    /// swizzle-clogging).
    fn swizzle_random_links(&mut self, stall: crate::Nanos) {
        self.marks.hit(Mark::Swizzle);
        let servers = self.servers.len();
        let mut links: Vec<(usize, usize)> = (0..servers)
            .flat_map(|from| (0..servers).map(move |to| (from, to)))
            .filter(|(from, to)| from != to)
            .collect();
        self.nemesis.shuffle(&mut links);
        links.truncate(self.nemesis.index(links.len() + 1));
        let step = stall / (links.len() as u64 + 1);
        let mut ends: Vec<u64> = (0..links.len() as u64).collect();
        self.nemesis.shuffle(&mut ends);
        for (((sender, receiver), begin), end) in links.into_iter().zip(0..).zip(ends) {
            let from = self.now + begin * step;
            let until = self.now + stall + end * step;
            self.net.clog_link(sender, receiver, from, until);
        }
    }

    fn flap_random_links(&mut self, stall: crate::Nanos) {
        let turn = self.nemesis.log_uniform(10 * MS, 400 * MS);
        for from in 0..self.servers.len() {
            for to in 0..self.servers.len() {
                if self.nemesis.chance(400_000) {
                    self.net.flap_link(from, to, turn, self.now + stall);
                }
            }
        }
    }

    /// Plans the next crash of a server that is in a restart loop.
    pub(super) fn continue_crash_loop(&mut self, index: usize) {
        let effects = self.nemesis.below(40);
        let server = &mut self.servers[index];
        if server.crash_loops > 0 && self.phase == Phase::Safety {
            server.crash_loops -= 1;
            server.crash_in = Some(effects);
            self.marks.hit(Mark::RestartLoop);
        }
    }

    pub(super) fn repair_links(&mut self) {
        for from in 0..self.servers.len() {
            for to in 0..self.servers.len() {
                self.net.set_link_cut(from, to, false);
                self.net.drop_large_frames(from, to, None);
                self.net.drop_message_kind(from, to, None);
            }
        }
    }

    /// Only one clock may leave its specification, because a majority of wrong clocks outvotes the
    /// right one.
    fn inject_clock_fault(&mut self, fault: Fault) {
        let Some(bad) = self.plan.bad_clock else {
            return;
        };
        let by = self.nemesis.log_uniform(MS, 3_600 * SECOND);
        let rate = self.nemesis.range(0, 1_000_000) as i64 - 500_000;
        let clock = &mut self.servers[bad].clock;
        if fault == Fault::ClockJump {
            self.marks.hit(Mark::ClockJump);
            clock.jump_forward(self.now, by);
        } else if fault == Fault::ClockBack {
            self.marks.hit(Mark::ClockBack);
            clock.jump_back(self.now, by.min(5 * SECOND));
        } else {
            self.marks.hit(Mark::ClockRate);
            clock.set_rate(self.now, rate);
        }
        self.schedule_next_round(bad);
    }

    /// Stops the one bad clock for a while. It continues from the same time.
    fn freeze_clock(&mut self, stall: crate::Nanos) {
        if let Some(bad) = self.plan.bad_clock {
            let serves = self.servers[bad].process_ref().is_some();
            self.marks.hit_if(serves, Mark::ClockFreeze);
            self.servers[bad].clock.freeze(self.now, self.now + stall);
            self.schedule_next_round(bad);
        }
    }

    /// Bends a clock only while its server follows. What a leader's clock may cause is another
    /// property.
    pub(super) fn skew_follower_clock(&mut self, index: usize, leads: bool) {
        if let Some(bent_ppm) = self.plan.bent_ppm
            && self.plan.bad_clock == Some(index)
            && self.phase == Phase::Safety
        {
            self.marks.hit(Mark::ClockRate);
            let rate = if leads { 0 } else { bent_ppm };
            self.servers[index].clock.set_rate(self.now, rate);
            self.schedule_next_round(index);
        }
    }

    /// The safety phase ends. From now on a majority is healthy, and the other servers stay as they
    /// are.
    pub(super) fn begin_liveness_phase(&mut self) {
        let servers = self.servers.len();
        self.healthy = self.draw_healthy_servers();
        self.phase = Phase::Liveness;
        self.net.heal();
        for index in 0..servers {
            let is_core = self.healthy.contains(&index);
            if !is_core && self.servers[index].disk.files().next().is_some() {
                self.fail_server_permanently(index);
                continue;
            }
            let drift = DRIFT_PPM_MAX / 2;
            self.servers[index].clock.repair(self.now, drift);
            self.servers[index].crash_in = None;
            self.servers[index].repair_disk_and_cpu();
            self.servers[index].disk.limit_growth(None);
            if !is_core {
                continue; // it never ran: it starts when it is needed, and is healthy
            }
            if let Some(process) = self.servers[index].process() {
                process.busy_until = process.busy_until.min(self.now);
                process.run_at = None;
            }
            self.queue
                .push(self.now + 10 * MS, Event::PowerOn { server: index });
            self.schedule_round(index, self.now);
        }
        let drain = self.plan.client_drain_time();
        self.queue.push(drain, Event::Drain);
        let settle = self.now + self.plan.liveness - 3 * SECOND;
        self.queue.push(settle, Event::Settle);
        self.trace_event(0, "heal");
    }

    /// Draws the healthy servers: a majority of the voters or more, and all or none of the other
    /// running members.
    fn draw_healthy_servers(&mut self) -> Vec<usize> {
        let mut all: Vec<usize> = (0..self.servers.len()).collect();
        self.nemesis.shuffle(&mut all);
        let may_come = |server: &Server| {
            !server.has_lost_data()
                && !server.is_removed
                && (server.is_founder() || server.joined.is_some())
        };
        all.retain(|index| may_come(&self.servers[*index]));
        self.checkers.replay_chosen_entries(&mut self.marks);
        let membership = self.checkers.replay.shared_config().membership();
        let votes = |index: &usize| membership.role(node_id(*index)).is_some();
        let (mut voters, others): (Vec<usize>, Vec<usize>) = all.into_iter().partition(votes);
        let quorum = membership.quorum();
        let most = membership.seats().len();
        let size = self.nemesis.range(quorum as u64, most as u64) as usize;
        self.marks.hit_if(
            size < most && self.plan.host.founders.is_some(),
            Mark::MinorityStaysAway,
        );
        let away = voters.split_off(size.min(voters.len()));
        let is_begun = self.has_voter_aware_of_epoch(&voters);
        let all_of_them = self.nemesis.chance(500_000);
        voters.extend(others.into_iter().filter(|_| all_of_them || !is_begun));
        voters.extend(away.into_iter().filter(|_| !is_begun));
        voters
    }

    /// Leaves a server dead, or disconnected until the end.
    fn fail_server_permanently(&mut self, index: usize) {
        self.servers[index].is_excluded = true;
        if self.nemesis.chance(500_000) {
            self.crash_server(index, Mark::Crash);
        }
        self.isolate_server(index);
    }
}

const fn fault_name(fault: Fault) -> &'static str {
    match fault {
        Fault::Crash => "will crash",
        Fault::CrashLeader => "leader will crash",
        Fault::PowerCut => "power cut",
        Fault::PowerCutsInWrites => "will lose power in its next writes",
        Fault::Pause => "pause",
        Fault::PauseLeader => "pause leader",
        Fault::PauseAll => "pause all",
        Fault::PauseLong => "pause for minutes",
        Fault::HoldRequests => "requests are held back",
        Fault::HoldRequestsLong => "requests are held back for minutes",
        Fault::RestartLoop => "crashes in a loop",
        Fault::SlowCpu => "slow processor",
        Fault::SlowDisk => "slow disk",
        Fault::Isolate => "isolate",
        Fault::IsolateLeader => "isolate leader",
        Fault::CutOneWay => "cut one way",
        Fault::CutSome => "cut some links",
        Fault::CutAll => "cut all links",
        Fault::Mend => "mend links",
        Fault::Clog => "clog",
        Fault::Swizzle => "swizzle",
        Fault::Flap => "links flap",
        Fault::SlowReader => "slow reader",
        Fault::BlackHole => "black hole",
        Fault::HandOver => "hand over",
        Fault::HandOverStorm => "hand over, all of them",
        Fault::StuckLearner => "learner is cut off",
        Fault::Invite => "operator invites a member",
        Fault::AddMember => "operator adds a member",
        Fault::RemoveMember => "operator removes a member",
        Fault::ReplaceMember => "operator replaces a member",
        Fault::ChangeRole => "operator changes a role",
        Fault::Drain => "operator drains a server, or no more",
        Fault::TakeBack => "operator takes a wish back",
        Fault::ChangeElectionTimeout => "operator changes the election timeout",
        Fault::CloseZone => "operator closes the zone",
        Fault::ChangeRight => "operator changes a right",
        Fault::Wipe => "disk is lost",
        Fault::SetBack => "disk is copied, or its copy put back",
        Fault::SetBackAndRestart => "disk is copied or put back, or its server restarts",
        Fault::Damage => "disk is damaged",
        Fault::LowSpace => "space changes",
        Fault::LowSpaces => "space changes on all",
        Fault::ClockJump => "clock jumps",
        Fault::ClockBack => "clock steps back",
        Fault::ClockRate => "clock runs wild",
        Fault::ClockFreeze => "clock stands still",
    }
}
