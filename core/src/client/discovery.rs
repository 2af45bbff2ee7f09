//! Decides when the client checks and uses the addresses that servers have told it.
//!
//! It checks all of them after an attempt has failed, so a healthy client opens no further
//! connection. Only a client whose connection is forwarded checks those of the owner without a
//! failure, in order to move there.

use super::learned_addresses::LearnedAddresses;
use super::link::Target;
use super::{Client, LatencyProbe, Output, random_index};
use crate::base::ids::ClusterId;
use crate::base::time::HostTime;
use crate::wire::client::MemberList;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;
use serde::{Deserialize, Serialize};

/// The pause before a search for the owner. A program that ends earlier makes no further connection.
const SEARCH_PAUSE_MIN: Duration = Duration::from_secs(1);
/// The pause doubles up to this while searches follow each other, as when each move fails.
const SEARCH_PAUSE_MAX: Duration = Duration::from_secs(60);

/// What a client does with the addresses that servers tell it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Discovery {
    /// It uses only the configured addresses.
    Off,
    /// It uses them when its server fails.
    AfterFailure,
    /// It also leaves a server that forwards its connection, for one of the zone's owner.
    Full,
}

/// The servers that take clients, in the group at the configured addresses.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Members {
    /// The ID of the cluster.
    pub cluster: ClusterId,
    /// The ID of the group. In a cluster without further groups it is that of the cluster.
    pub group: ClusterId,
    /// The addresses for native clients.
    pub native: Vec<String>,
    /// The addresses for HTTP.
    pub http: Vec<String>,
    /// The configured endpoint at which the client is connected. `None` if it uses a learned address.
    pub endpoint: Option<String>,
    route: Option<Route>,
}

/// How a client has last reached its zone.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
struct Route {
    zone: String,
    server: Target,
    /// `None` if the zone belongs to the group at the configured addresses.
    owner: Option<OwnerAddresses>,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
struct OwnerAddresses {
    group: ClusterId,
    native: Vec<String>,
}

/// The searches for a server of the group that owns the zone.
#[derive(Debug, Default)]
pub(super) struct OwnerSearch {
    /// The group to which the current connection is forwarded.
    owner: Option<ClusterId>,
    /// When its addresses are to be probed. `None` once that has begun.
    begin_at: Option<HostTime>,
    /// When the last search was planned.
    planned_at: Option<HostTime>,
    /// The pause before the last search.
    pause: Duration,
}

impl OwnerSearch {
    fn plan(&mut self, owner: ClusterId, now: HostTime) -> HostTime {
        let is_recent = |at| now.since(at) < 2 * SEARCH_PAUSE_MAX;
        self.pause = if self.planned_at.is_some_and(is_recent) {
            SEARCH_PAUSE_MAX.min(2 * self.pause)
        } else {
            SEARCH_PAUSE_MIN
        };
        self.planned_at = Some(now);
        self.owner = Some(owner);
        *self.begin_at.insert(now.plus(self.pause))
    }

    pub(super) const fn cancel(&mut self) {
        self.owner = None;
        self.begin_at = None;
    }
}

impl Client {
    /// Begins with the members that an earlier client with the same settings has learned, and at the
    /// server that it has used for this zone. Call it before the first step.
    pub fn inherit_members(&mut self, members: Members) {
        let is_expected = self
            .settings
            .cluster
            .is_none_or(|expected| expected == members.cluster);
        if !is_expected || self.settings.discovery == Discovery::Off {
            return;
        }
        self.cluster = Some(members.cluster);
        self.configured.set_group(members.group);
        self.learned.learn(members.group, members.native.clone());
        let route = members.route.clone();
        if let Some(route) = route.filter(|route| route.zone == self.settings.zone) {
            if let Some(owner) = route.owner {
                self.learned.learn(owner.group, owner.native);
            }
            self.switch_to_server(route.server);
        }
        self.members = Some(members);
    }

    /// The time that the API key has left, once for each warning of the server.
    pub const fn take_key_expiry(&mut self) -> Option<Duration> {
        self.connection.take_key_expiry()
    }

    /// Whether a server has said that it runs with `--dev`. It says so before it serves a request.
    pub const fn is_server_dev(&self) -> bool {
        self.is_dev
    }

    /// The number of configured addresses, counting each address of a resolved name.
    pub fn configured_address_count(&self) -> usize {
        self.configured.count()
    }

    /// Begins the probe for an [`Output::Probe`]. It gets a result only at a server of this group.
    pub fn new_probe_of_group(&self, group: ClusterId) -> LatencyProbe {
        self.new_probe().in_group(group)
    }

    /// Whether the client may use the server that has sent a hello with this cluster. A learned
    /// address must lead to its group, and not to a restored copy, which has the same cluster.
    pub(super) fn accept_server(&mut self, cluster: ClusterId) -> bool {
        let group = self.connection.group().unwrap_or(cluster);
        if let Some(expected) = self.link.target().group {
            return group == expected && self.cluster == Some(cluster);
        }
        if self
            .settings
            .cluster
            .is_some_and(|expected| expected != cluster)
        {
            return false;
        }
        if self.cluster.replace(cluster) != Some(cluster) {
            self.learned = LearnedAddresses::default();
            self.members = None;
        }
        self.configured.set_group(group);
        true
    }

    pub(super) fn read_member_lists(&mut self) {
        while let Some(list) = self.connection.take_member_list() {
            self.is_dev = self.connection.is_dev();
            if self.settings.discovery != Discovery::Off {
                self.on_member_list(list);
            }
        }
    }

    fn on_member_list(&mut self, list: MemberList) {
        let Some(cluster) = self.cluster else {
            return;
        };
        let group = list.group.unwrap_or(cluster);
        // The clients of a zone spread over its servers.
        let mut names = list.native.clone();
        let first = random_index(&mut self.rng, names.len());
        names.rotate_left(first);
        self.learned.learn(group, names);
        if list.is_owner && self.settings.discovery == Discovery::Full {
            let begin_at = self.owner_search.plan(group, self.now);
            self.schedule_wake(begin_at);
        }
        self.report_members(cluster, list);
    }

    fn report_members(&mut self, cluster: ClusterId, list: MemberList) {
        let group = list.group.unwrap_or(cluster);
        let mut route = Route {
            zone: self.settings.zone.clone(),
            server: self.link.target().clone(),
            owner: None,
        };
        if !list.is_owner && self.configured.group() == Some(group) {
            self.members = Some(Members {
                cluster,
                group,
                native: list.native,
                http: list.http,
                endpoint: self.configured.endpoint_of(&route.server.address).cloned(),
                route: Some(route),
            });
        } else if let Some(members) = &mut self.members {
            let native = list.native;
            route.owner = Some(OwnerAddresses { group, native });
            members.route = Some(route);
        }
        self.out.extend(self.members.clone().map(Output::Members));
    }

    pub(super) fn tick_owner_search(&mut self) {
        let Some(begin_at) = self.owner_search.begin_at else {
            return;
        };
        if self.now < begin_at {
            return self.schedule_wake(begin_at);
        }
        self.owner_search.begin_at = None;
        let owner = self.owner_search.owner;
        self.learned.forget_results(|_| true);
        let probes = self
            .learned
            .begin_probes(self.now, |_, group| Some(group) == owner);
        self.out
            .extend(probes.map(|(name, group)| Output::Probe { name, group }));
    }

    /// The server of the zone's owner that a search has found.
    pub(super) fn found_owner(&self) -> Option<Target> {
        let search = &self.owner_search;
        let owner = search.owner.filter(|_| search.begin_at.is_none())?;
        self.learned.first_reached(owner)
    }

    /// Probes the learned addresses, except those that the client tries anyway.
    pub(super) fn probe_learned_addresses(&mut self) {
        let is_new = |name: &str, _| self.configured.endpoint_of(name).is_none();
        let probes = self.learned.begin_probes(self.now, is_new);
        self.out
            .extend(probes.map(|(name, group)| Output::Probe { name, group }));
    }

    pub(super) fn on_probed(&mut self, name: &str, reached: Option<String>) {
        self.learned.on_probed(name, reached);
        if self.link.may_give_way()
            && let Some(target) = self.learned.any_reached()
        {
            self.redirect_attempt(target);
        }
    }

    pub(super) fn on_resolved(&mut self, name: &str, addresses: Vec<String>) {
        self.configured.resolve(name, addresses);
        let target = self.link.target();
        if target.group.is_some() {
            return;
        }
        match self.configured.has_address(&target.address) {
            true => self.configured.move_to(&target.address),
            false => self.replace_outdated_target(self.configured.current()),
        }
    }
}
