//! Operators, who add groups and move zones to them.

use super::host::Host;
use super::servers::address_of;
use super::tasks::{Simulation, request};
use super::{ZONES, founder};
use crate::Nanos;
use crate::run::coverage::Mark;
use crate::scenario::{MS, SECOND};
use tenure_core::base::ids::{ChangeId, ClusterId, ServerGroupId, SnapshotId, ZoneId};
use tenure_core::config::{
    Change, ConfigAt, GroupChange, GroupStage, Member, MovePlan, Quota, SharedConfig,
};
use tenure_core::groups::{self, CopyAudience, ServerPort};
use tenure_core::node::input::{Admin, ClientRequest, Query};
use tenure_core::node::output::{ConfigView, LogPoint, QueryResult, Reply};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Configure, RetryIdentity};

const GROUPS: u8 = 3;
const TIMEOUT: Nanos = 500 * MS;

impl Simulation {
    /// A request that concerns no zone.
    pub(super) async fn ask_server(&self, server: usize, body: ClientRequest) -> Option<Reply> {
        let request = request(ZoneId::default(), RetryIdentity::None, body);
        self.call(self.connect(server), request, TIMEOUT).await
    }

    pub(super) async fn make_snapshot(&self, server: usize) -> Option<SnapshotId> {
        let reply = self.ask_server(server, ClientRequest::Read(Query::Snapshot));
        match reply.await? {
            Reply::Read(_, QueryResult::Snapshot(id)) => Some(id),
            _ => None,
        }
    }

    pub(super) async fn read_config(&self, server: usize) -> Option<ConfigAt> {
        let reply = self.ask_server(server, ClientRequest::Read(Query::Config));
        config_in(reply.await?)
    }

    /// Reads the configuration of home at any of its servers, which it returns too.
    pub(super) async fn read_home(&self) -> (usize, ConfigAt) {
        loop {
            let home = self.world().home;
            let servers = self.world().servers_of(home);
            let server = self.choose(&servers).expect("home has servers");
            if let Some(config) = self.read_config(server).await {
                return (server, config);
            }
            self.sleep(20 * MS).await;
        }
    }

    /// Asks for a change of `shared`. Returns whether it is known to be made.
    pub(super) async fn change(
        &self,
        server: usize,
        shared: &SharedConfig,
        change: Change,
    ) -> bool {
        let expect = shared.version().change;
        let by = String::new();
        let configure = Admin::Configure(Configure { expect, by, change });
        let reply = self
            .ask_server(server, ClientRequest::Admin(configure))
            .await;
        matches!(
            reply,
            Some(Reply::Decided {
                answer: Answer::Configured { .. },
                ..
            })
        )
    }

    /// Does what `tenure group forget` does. Returns whether the group is known to be forgotten.
    pub(super) async fn try_to_forget(&self, id: ServerGroupId) -> bool {
        let (server, (shared, _)) = self.read_home().await;
        let host = Host::of(self, server);
        let node = host.clone();
        let check = async move { groups::require_stopped(&node, &shared, id).await };
        let Some(Ok(stopped)) = host.execute(7 * SECOND, check).await else {
            return false;
        };
        let Some((shared, _)) = self.read_config(server).await else {
            return false;
        };
        match stopped.forget_in(&shared) {
            Ok(change) => self.change(server, &shared, Change::Group(change)).await,
            Err(_) => false,
        }
    }

    /// Makes changes at home, until `next` has none. Returns the last configuration.
    pub(super) async fn change_home(
        &self,
        mut next: impl FnMut(&SharedConfig) -> Option<Change>,
    ) -> SharedConfig {
        loop {
            let (server, (shared, _)) = self.read_home().await;
            let Some(change) = next(&shared) else {
                return shared;
            };
            if !self.change(server, &shared, change).await {
                self.sleep(20 * MS).await;
            }
        }
    }
}

fn config_in(reply: Reply) -> Option<ConfigAt> {
    match reply {
        Reply::Read(LogPoint { stamp, .. }, QueryResult::Config(ConfigView { shared, .. })) => {
            Some((*shared, stamp))
        }
        _ => None,
    }
}

pub(super) async fn create_zones(sim: &Simulation) {
    let next_zone = |shared: &SharedConfig| {
        let name = format!("zone-{}", shared.zones().len());
        let quota = Quota::default();
        (shared.zones().len() < ZONES.len()).then_some(Change::Zone { name, quota })
    };
    sim.change_home(next_zone).await;
}

/// Adds one group after another, and repeats each move until it succeeds.
pub(super) async fn add_groups(sim: Simulation) {
    for number in 1..=GROUPS {
        sim.sleep(sim.draw(300 * MS, 2 * SECOND)).await;
        let Some(target) = invite_group(&sim, number).await else {
            return;
        };
        loop {
            let (server, (shared, _)) = sim.read_home().await;
            match shared.directory().stage_of(target) {
                GroupStage::Waiting if sim.world().has_faults() => {
                    plan_move(&sim, server, &shared, target).await;
                }
                GroupStage::Receiving if has_closed_port(&sim, &shared, target) => {
                    sim.world().marks.hit(Mark::MoveToClosedPort);
                    sim.sleep(sim.draw(300 * MS, 3 * SECOND)).await;
                    cancel_running_move(&sim).await;
                    break;
                }
                GroupStage::Receiving => {}
                _ => break,
            }
            sim.sleep(sim.draw(MS, 300 * MS)).await;
        }
    }
}

fn has_closed_port(sim: &Simulation, home: &SharedConfig, group: ServerGroupId) -> bool {
    let mut servers = home.directory().servers_of(group).iter();
    servers.any(|it| sim.world().servers[address_of(it)].closed_port.is_some())
}

async fn cancel_running_move(sim: &Simulation) {
    let (server, (shared, _)) = sim.read_home().await;
    if let Some(running) = shared.directory().running_move() {
        let id = running.id();
        let source = shared.directory().servers_of(running.source()).first();
        let source = source.filter(|_| running.has_begun() && sim.chance(500_000));
        // A founder answers no operator before its node has started.
        let source = source.map(address_of);
        let source = source.filter(|it| sim.world().servers[*it].config.is_some());
        let host = Host::of(sim, source.unwrap_or(server));
        let node = host.clone();
        host.execute(SECOND, async move { groups::cancel_move(&node, id).await })
            .await;
    }
}

/// Cancels moves at any of their steps.
pub(super) async fn cancel_moves(sim: Simulation) {
    while sim.world().has_faults() {
        sim.sleep(sim.draw(100 * MS, 4 * SECOND)).await;
        cancel_running_move(&sim).await;
    }
}

/// Makes changes that all groups must copy, and waits for the copies as the server of a client does.
pub(super) async fn change_zones(sim: Simulation) {
    while sim.world().has_faults() {
        sim.sleep(sim.draw(100 * MS, 3 * SECOND)).await;
        let (server, (shared, _)) = sim.read_home().await;
        let change = Change::Zone {
            name: "zone-1".into(),
            quota: Quota {
                locks: Some(sim.draw(1 << 20, 1 << 30)),
                ..Quota::default()
            },
        };
        if !sim.change(server, &shared, change).await {
            continue;
        }
        let host = Host::of(&sim, server);
        let node = host.clone();
        let copies =
            async move { groups::copy_to_groups(&node, CopyAudience::RunningAndReceiving).await };
        if matches!(host.execute(6 * SECOND, copies).await, Some(Ok(lacking)) if lacking.is_empty())
        {
            sim.world()
                .on_change_confirmed(ChangeId::new(shared.version().change.get() + 1));
        }
    }
}

/// Plans moves to any group at any time.
pub(super) async fn compete(sim: Simulation) {
    while sim.world().has_faults() {
        let (server, (shared, _)) = sim.read_home().await;
        let groups = Vec::from_iter(shared.directory().groups().keys().copied());
        if let Some(target) = sim.choose(&groups) {
            let is_running = shared.directory().running_move().is_some();
            sim.world().marks.hit_if(is_running, Mark::MovesCompete);
            plan_move(&sim, server, &shared, target).await;
        }
        sim.sleep(sim.draw(10 * MS, SECOND)).await;
    }
}

/// Returns the number of the group. `None` if it is too late, or home was restored meanwhile.
async fn invite_group(sim: &Simulation, number: u8) -> Option<ServerGroupId> {
    let count = if sim.chance(250_000) { 1 } else { 3 };
    let founders = Vec::from_iter((1..=count).map(|it| sim.world().add_server(it)));
    let next_change = |shared: &SharedConfig| {
        // A group's ID comes from its secret, which a real server never repeats.
        let mut secrets = (number + 1..).step_by(GROUPS.into());
        let secret = secrets.find(|it| !sim.world().checks.is_lost(ClusterId([*it; 16])))?;
        next_invite_change(shared, number, [secret; 32], &founders)
            .filter(|_| sim.world().has_faults())
    };
    let shared = sim.change_home(next_change).await;
    let id = shared.directory().group_named(&group_name(number))?;
    let genesis = shared.group_genesis(id).ok();
    let genesis = genesis.filter(|it| it.members().len() == founders.len())?;
    let distance = u64::from(sim.chance(150_000)) * sim.draw(20 * MS, 225 * MS);
    for founder in &founders {
        sim.world().servers[address_of(founder)].distance = distance;
    }
    if sim.chance(100_000) {
        let ports = [ServerPort::Http, ServerPort::Native, ServerPort::Peer];
        // A single server needs no peers.
        let port = sim.choose(&ports[..ports.len() - usize::from(count == 1)]);
        sim.world().servers[address_of(&founders[0])].closed_port = port;
    }
    founder::start_founders(sim, &genesis);
    Some(id)
}

fn group_name(number: u8) -> String {
    format!("group-{number}")
}

/// The invitation of a group, or the joining of its next founder.
pub(super) fn next_invite_change(
    home: &SharedConfig,
    number: u8,
    secret_hash: [u8; 32],
    founders: &[Member],
) -> Option<Change> {
    let directory = home.directory();
    let name = group_name(number);
    let change = match directory.invited_group(&secret_hash) {
        Some(id) => GroupChange::Join {
            secret_hash,
            member: founders
                .get(directory.groups()[&id].servers().len())?
                .clone(),
        },
        None if directory.group_named(&name).is_some() => return None,
        None => GroupChange::Invite {
            name,
            secret_hash,
            count: founders.len() as u8,
            ttl_ms: 3_600_000,
        },
    };
    Some(Change::Group(change))
}

async fn plan_move(sim: &Simulation, server: usize, shared: &SharedConfig, target: ServerGroupId) {
    let owner_of = |zone: &ZoneId| shared.directory().owner_of(*zone);
    let first = sim.choose(&ZONES).expect("there are zones");
    let joins = |zone: &ZoneId| owner_of(zone) == owner_of(&first) && sim.chance(350_000);
    let plan = MovePlan {
        zones: ZONES.into_iter().filter(joins).chain([first]).collect(),
        target,
        max_pause_ms: sim.draw(30, 5_000),
    };
    let change = Change::Group(GroupChange::PlanMove(plan));
    sim.change(server, shared, change).await;
}
