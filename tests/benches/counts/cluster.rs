//! The servers of a measurement, and their own counters.

use super::client::Protocol;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, wait_within};

/// How long a server may take to start or to answer. Valgrind slows it some fifty times.
pub(super) const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Cluster {
    pub(super) members: Members,
    size: usize,
}

impl Cluster {
    /// Starts servers, and waits until they use their highest level. `wrap` gets the command of each,
    /// and the folder of the cluster.
    pub(super) fn start(size: usize, wrap: impl Fn(Command, &Path) -> Command) -> Self {
        let mut members = Members::new(size);
        for server in 1..=size {
            let mut serve = members.command(server);
            serve.args((size == 1).then_some("--bootstrap"));
            let mut serve = wrap(serve, members.path());
            members.start_with(server, &mut serve);
        }
        members.leader(TIMEOUT);
        for server in 1..=size {
            wait_within(TIMEOUT, "the highest level", || {
                let http = Http::connect(members.http(server), TIMEOUT);
                let answer = http.and_then(|mut it| it.request("GET", "/v1/server", &[], TIMEOUT));
                let status = answer.map(|answer| answer.json()).unwrap_or_default();
                status["level"].is_u64() && status["level"] == status["program_level"]
            });
        }
        Self { members, size }
    }

    pub(super) const fn servers(&self) -> RangeInclusive<usize> {
        1..=self.size
    }

    /// The leader, and then the others by number.
    pub(super) fn servers_by_role(&mut self) -> Vec<usize> {
        let leader = self.members.leader(TIMEOUT);
        let mut servers = Vec::from_iter(self.servers());
        servers.sort_by_key(|server| *server != leader);
        servers
    }

    pub(super) fn address(&self, server: usize, protocol: Protocol) -> SocketAddr {
        match protocol {
            Protocol::Native => self.members.client(server),
            Protocol::Http => self.members.http(server),
        }
    }

    pub(super) fn applied_entries(&self, server: usize) -> u64 {
        let state = self.members.state(server, TIMEOUT);
        state.expect("it answers").applied.get()
    }

    /// NaN if the build lacks the metric.
    pub(super) fn sent_peer_messages(&self, server: usize) -> f64 {
        let mut http = Http::connect(self.members.http(server), TIMEOUT).expect("it listens");
        let answer = http.request("GET", "/metrics", &[], TIMEOUT);
        let metrics = answer.expect("it answers").body;
        let value = |line: &str| {
            line.strip_prefix("tenure_peer_messages_total ")?
                .parse()
                .ok()
        };
        metrics.lines().find_map(value).unwrap_or(f64::NAN)
    }
}
