//! What must hold across groups. A restore goes back to earlier locks and items, so after the loss of a
//! group only the owners of zones, fences, and what is older than the backup are checked.

use super::servers::address_of;
use super::tasks::Process;
use super::{GroupWorld, ZONES};
use crate::Nanos;
use crate::run::coverage::Mark;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::ids::{ChangeId, ClusterId, Fence, ServerGroupId, ZoneId};
use tenure_core::config::{
    Change, GroupChange, GroupStage, MoveOutcome, MovePlan, MoveStep, SharedConfig,
};
use tenure_core::machine::{LockView, Machine};

pub(super) type Lock = (ZoneId, &'static str);

/// How long a grant is valid, as its holder counts it.
#[derive(Clone, Copy, Debug)]
pub(super) struct GrantValidity {
    fence: Fence,
    until: Nanos,
    /// It also ends with this process.
    server: Option<Process>,
}

#[derive(Debug, Default)]
pub(super) struct Checks {
    pub(super) answered: u64,
    /// How many steps all moves have made.
    pub(super) move_steps: u64,
    /// The newest configuration that any server of each cluster has applied.
    configs: BTreeMap<ClusterId, SharedConfig>,
    lost: BTreeSet<ClusterId>,
    /// The clusters that restores have made, and the times to which they went back.
    pub(super) restores: BTreeMap<ClusterId, Nanos>,
    /// The newest change of home whose client got no warning that a group lacks it.
    confirmed_change: ChangeId,
    /// The validity of the latest grant of each lock, and since when its holder has had it.
    validities: BTreeMap<Lock, (GrantValidity, Nanos)>,
    fences: BTreeMap<Lock, Fence>,
    /// The names of claims whose clients were told that they did not get the lock, and when.
    refused: BTreeMap<Bytes, Nanos>,
    open_items: BTreeSet<(ZoneId, Bytes)>,
}

impl GrantValidity {
    pub(super) const fn lease(fence: Fence, until: Nanos) -> Self {
        let server = None;
        Self {
            fence,
            until,
            server,
        }
    }

    pub(super) const fn connection(fence: Fence, until: Nanos, server: Process) -> Self {
        let server = Some(server);
        Self {
            fence,
            until,
            server,
        }
    }
}

impl Checks {
    pub(super) fn on_cluster_lost(&mut self, cluster: ClusterId) {
        self.lost.insert(cluster);
        self.configs.remove(&cluster);
    }

    pub(super) fn is_lost(&self, cluster: ClusterId) -> bool {
        self.lost.contains(&cluster)
    }

    /// The cluster as which the group with this name runs.
    pub(super) fn cluster_of_group(&self, name: &str) -> Option<ClusterId> {
        let mut all = self.configs.values();
        let found = all.find(|it| it.directory().name_of(it.directory().own_group()) == name);
        found.map(SharedConfig::cluster)
    }

    pub(super) fn lost_clusters(&self) -> Vec<ClusterId> {
        self.lost.iter().copied().collect()
    }

    pub(super) fn config_of(&self, cluster: ClusterId) -> Option<&SharedConfig> {
        self.configs.get(&cluster)
    }

    pub(super) fn has_losses(&self) -> bool {
        !self.lost.is_empty()
    }

    pub(super) fn highest_fence(&self, lock: Lock) -> Fence {
        self.fences.get(&lock).copied().unwrap_or_default()
    }

    pub(super) fn end_validity(&mut self, lock: Lock, fence: Fence) {
        if self
            .validities
            .get(&lock)
            .is_some_and(|it| it.0.fence == fence)
        {
            self.validities.remove(&lock);
        }
    }

    pub(super) fn on_pushed(&mut self, zone: ZoneId, data: Bytes) {
        self.open_items.insert((zone, data));
    }

    fn groups_serving(&self, zone: ZoneId) -> Vec<ServerGroupId> {
        let directories = self.configs.values().map(SharedConfig::directory);
        directories
            .filter(|it| it.serves(zone))
            .map(|it| it.own_group())
            .collect()
    }
}

impl GroupWorld {
    fn check_unless_lost(
        &mut self,
        holds: bool,
        property: &'static str,
        detail: impl FnOnce() -> String,
    ) {
        self.errors
            .check(holds || self.checks.has_losses(), property, detail);
    }

    fn is_valid(&self, validity: GrantValidity) -> bool {
        self.now < validity.until && validity.server.is_none_or(|it| self.is_running(it))
    }

    fn valid_grant(&self, lock: Lock) -> Option<(GrantValidity, Nanos)> {
        self.checks
            .validities
            .get(&lock)
            .copied()
            .filter(|it| self.is_valid(it.0))
    }

    /// After a step of a server, which may have a new configuration.
    pub(super) fn check_ownership(&mut self, server: usize) {
        let Some(shared) = self.servers[server].shared_config() else {
            return;
        };
        if self.checks.is_lost(shared.cluster()) {
            return;
        }
        let known = self.checks.configs.get(&shared.cluster());
        if known.is_some_and(|it| it.version().change >= shared.version().change) {
            return;
        }
        let shared = shared.clone();
        let had_ended = known.and_then(ended_move);
        if let Some(change) = shared.history().next_back().map(|it| &it.change) {
            self.record(server, || format!("{change:?}"));
            let is_step = matches!(
                change,
                Change::Group(GroupChange::PlanMove(_) | GroupChange::Move(..))
            );
            self.checks.move_steps += u64::from(is_step);
            let is_replaced = matches!(
                change,
                Change::Group(GroupChange::Move(_, MoveStep::ReplaceOffer(..)))
            );
            self.marks.hit_if(is_replaced, Mark::MoveOfferReplaced);
        }
        if shared.directory().is_home() && ended_move(&shared) != had_ended {
            self.mark_ended_move(&shared);
        }
        self.track_move(&shared);
        self.checks.configs.insert(shared.cluster(), shared);
        self.check_confirmed_change();
        for zone in ZONES {
            let groups = self.checks.groups_serving(zone);
            let detail = || format!("zone {zone}: {groups:?}");
            self.errors
                .check(groups.len() <= 1, "at most one group serves a zone", detail);
        }
    }

    pub(super) fn on_change_confirmed(&mut self, change: ChangeId) {
        self.checks.confirmed_change = change.max(self.checks.confirmed_change);
        self.marks.hit(Mark::GroupCopyConfirmed);
        self.check_confirmed_change();
    }

    fn check_confirmed_change(&mut self) {
        let confirmed = self.checks.confirmed_change;
        let serves = |it: &&SharedConfig| ZONES.iter().any(|zone| it.directory().serves(*zone));
        let mut serving = self.checks.configs.values().filter(serves);
        let lagging = serving.find(|it| it.last_change_of_home() < confirmed);
        let lagging = lagging.map(|it| it.directory().own_group());
        let property = "a change without a warning counts in all groups";
        self.check_unless_lost(lagging.is_none(), property, || {
            format!("{confirmed}: {lagging:?}")
        });
    }

    fn on_move_committed(&mut self, home: &SharedConfig, plan: &MovePlan) {
        let servers = home.directory().servers_of(plan.target).iter();
        let servers = Vec::from_iter(servers.map(|it| &self.servers[address_of(it)]));
        let is_distant = servers.iter().any(|it| it.distance > 0);
        let is_open = servers.iter().all(|it| it.closed_port.is_none());
        let have_copies = servers
            .iter()
            .all(|it| it.copy.is_some() || it.is_stopped_for_good);
        self.marks.hit_if(is_distant, Mark::MoveToDistantGroup);
        self.marks
            .hit_if(plan.zones.contains(&ZoneId::default()), Mark::MoveOfDefault);
        let property = "zones move only to servers that can be reached";
        self.errors.check(is_open, property, || format!("{plan:?}"));
        let property = "each founder has its copy at the commit";
        self.check_unless_lost(have_copies, property, || format!("{plan:?}"));
    }

    fn mark_ended_move(&mut self, home: &SharedConfig) {
        let Some(ended) = home.directory().last_move() else {
            return;
        };
        let pause_ms = ended.outcome().and_then(MoveOutcome::pause_ms);
        let is_late = pause_ms.is_some_and(|it| it + 10 >= ended.plan().max_pause_ms);
        self.marks.hit_if(is_late, Mark::MoveCommittedLate);
        if pause_ms.is_some() {
            self.on_move_committed(home, ended.plan());
        }
        match ended.outcome() {
            Some(MoveOutcome::Cancelled) => self.marks.hit(Mark::MoveCancelled),
            Some(MoveOutcome::Committed { .. }) if ended.source() == ServerGroupId::HOME => {
                self.marks.hit(Mark::MoveFromHome);
            }
            Some(MoveOutcome::Committed { .. }) => self.marks.hit(Mark::MoveFromGroup),
            Some(MoveOutcome::CopiesDiffer) => {
                self.errors.record("all copies are equal", String::new())
            }
            Some(_) => self.marks.hit(Mark::MoveAborted),
            None => {}
        }
    }

    /// `floor` is the highest fence that any client had got when the claim was first sent.
    pub(super) fn on_granted(&mut self, lock: Lock, fence: Fence, floor: Fence) {
        let detail = || format!("{lock:?}: {fence} after {floor}");
        self.errors
            .check(fence > floor, "fences rise across groups", detail);
        let highest = self.checks.fences.entry(lock).or_default();
        *highest = fence.max(*highest);
        let other = self.valid_grant(lock).filter(|it| it.0.fence < fence);
        self.check_unless_lost(other.is_none(), ONE_HOLDER, || {
            format!("{lock:?}: {fence}, and {other:?}")
        });
    }

    pub(super) fn record_validity(&mut self, lock: Lock, validity: GrantValidity) {
        if !self.is_valid(validity) {
            return;
        }
        let highest = self.checks.highest_fence(lock);
        self.check_unless_lost(validity.fence == highest, ONE_HOLDER, || {
            format!("{lock:?}: {highest}, and {validity:?}")
        });
        let known = self
            .checks
            .validities
            .get(&lock)
            .filter(|it| it.0.fence == validity.fence);
        let since = known.map_or(self.now, |it| it.1);
        self.checks.validities.insert(lock, (validity, since));
    }

    pub(super) fn on_refused(&mut self, holder: Bytes) {
        self.checks.refused.insert(holder, self.now);
    }

    pub(super) fn check_read(&mut self, lock: Lock, view: &LockView, sent: Nanos) {
        let held = self.valid_grant(lock).filter(|it| it.1 < sent);
        let is_shown =
            held.is_none_or(|(it, _)| view.holders.iter().any(|holder| holder.fence == it.fence));
        self.check_unless_lost(is_shown, "a read shows the holder", || {
            format!("{lock:?}: {held:?}")
        });
        let holders = view.holders.iter().map(|it| &it.holder);
        let mut claims = holders.chain(view.waiters.iter().map(|it| &it.holder));
        let refused = claims.find(|it| {
            self.checks
                .refused
                .get(*it)
                .is_some_and(|told| *told < sent)
        });
        self.check_unless_lost(
            refused.is_none(),
            "a refused claim does not come back",
            || format!("{lock:?}: {refused:?}"),
        );
    }

    pub(super) fn on_completed(&mut self, zone: ZoneId, data: &Bytes) {
        let was_open = self.checks.open_items.remove(&(zone, data.clone()));
        self.check_unless_lost(was_open, "an item is done once", || {
            format!("zone {zone}: {data:?}")
        });
    }

    /// Why the groups are not at rest, if they are not.
    pub(super) fn unsettled_reason(&self) -> Option<String> {
        let Some(home) = self
            .checks
            .configs
            .get(&self.home)
            .map(SharedConfig::directory)
        else {
            return Some("home is lost".into());
        };
        if let Some(running) = home.running_move() {
            return Some(format!("{running:?}"));
        }
        for zone in ZONES {
            let owner = home.owner_of(zone);
            let serving = self.checks.groups_serving(zone);
            let is_forgotten = home.stage_of(owner) == GroupStage::Forgotten;
            if serving != Vec::from_iter((!is_forgotten).then_some(owner)) {
                return Some(format!(
                    "zone {zone} of group {owner} is served by {serving:?}"
                ));
            }
        }
        let newest = self.checks.configs[&self.home].version().change;
        let mut groups = home
            .groups()
            .values()
            .filter_map(|it| self.checks.configs.get(&it.cluster()));
        if let Some(lagging) = groups.find(|it| it.last_change_of_home() < newest) {
            return Some(format!(
                "group {} lacks change {newest}",
                lagging.directory().own_group()
            ));
        }
        let mut servers = self
            .servers
            .iter()
            .enumerate()
            .filter(|(_, it)| !it.is_stopped_for_good);
        servers.find_map(|(index, server)| {
            let is_waiting =
                server.is_founder && server.copy.is_some() && !self.checks.has_losses();
            let machine = server.node.as_ref().map(|it| it.view().machine);
            let is_busy = is_waiting || machine.is_some_and(has_foreign_records);
            is_busy.then(|| format!("server {index} has a copy, or records of another group"))
        })
    }

    pub(super) fn check_final_items(&mut self) {
        for zone in ZONES {
            let machines = self
                .servers
                .iter()
                .filter_map(|it| Some(it.node.as_ref()?.view().machine));
            let owners = machines.filter(|it| it.shared_config().directory().serves(zone));
            let queues = owners.max_by_key(|it| it.applied()).into_iter();
            let queues = queues.flat_map(|it| it.work_queue_views(it.stamp()));
            let stored: u64 = queues
                .filter(|it| it.0 == zone)
                .map(|it| it.1.depth + it.1.failed)
                .sum();
            let open = self
                .checks
                .open_items
                .iter()
                .filter(|it| it.0 == zone)
                .count();
            let detail = || format!("zone {zone}: {stored} of {open}");
            self.check_unless_lost(stored == open as u64, "no item is lost or doubled", detail);
        }
    }
}

const ONE_HOLDER: &str = "a lock has one holder across groups";

fn ended_move(shared: &SharedConfig) -> Option<ChangeId> {
    let last = shared.directory().last_move()?;
    last.outcome().map(|_| last.id())
}

fn has_foreign_records(machine: &Machine) -> bool {
    let directory = machine.shared_config().directory();
    let mut usage = machine
        .shared_config()
        .zones()
        .keys()
        .zip(machine.zone_usage());
    usage.any(|(zone, used)| !directory.owns(*zone) && used.locks + used.sessions > 0)
}
