//! Sessions that depend on their client's connections (rules 17 and 18).
//!
//! A client states how long its session outlives its last connection. Each server that keeps the
//! session alive supports it until the ttl ends. When such a server has no connection of the client
//! any more, it supports the session only for that grace. The session ends when no server supports
//! it. So a connection to any server is enough. A server that dies reports nothing, and its support
//! ends with the ttl.
//!
//! A keep-alive counts from its arrival at the server. If it counted from its answer, the report of
//! an earlier connection's end, decided in between, would end a session that is alive.

use crate::base::ids::{Boot, NodeId, SessionId, ZoneId};
use crate::base::limits::SESSION_SERVERS_MAX;
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::lock::grant::millis_rounded_down;
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::command::CommandId;
use alloc::vec::Vec;
use core::time::Duration;

/// The servers that support a session which depends on connections.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(in crate::machine) struct SessionConnections {
    pub(in crate::machine) grace_ms: u32,
    /// The support of each server, ordered by server number.
    pub(in crate::machine) servers: Vec<ServerSupport>,
}

/// How long a server supports a session.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::machine) struct ServerSupport {
    /// The server's latest message about the session. Earlier ones that arrive late change nothing
    /// (rule 18).
    pub(in crate::machine) report: CommandId,
    pub(in crate::machine) until: ClusterTime,
}

impl SessionConnections {
    pub(in crate::machine) fn new(grace_ms: u64, report: CommandId, until: ClusterTime) -> Self {
        Self {
            grace_ms: u32::try_from(grace_ms).unwrap_or(u32::MAX),
            servers: Vec::from([ServerSupport { report, until }]),
        }
    }

    /// Takes a server's message about how long it supports the session, which may be shorter than
    /// before. Returns the session's end.
    pub(in crate::machine) fn record_support(
        &mut self,
        report: CommandId,
        until: ClusterTime,
    ) -> ClusterTime {
        let index = self.server_index(report.node);
        match self.servers.get_mut(index) {
            Some(known) if known.report.node == report.node => {
                if known.report < report {
                    *known = ServerSupport { report, until };
                }
            }
            _ => {
                self.servers.insert(index, ServerSupport { report, until });
                if self.servers.len() > SESSION_SERVERS_MAX {
                    self.evict_earliest_expiring();
                }
            }
        }
        self.deadline()
    }

    /// When the support of the last server ends.
    pub(in crate::machine) fn deadline(&self) -> ClusterTime {
        let all = self.servers.iter().map(|support| support.until);
        all.max().unwrap_or_default()
    }

    fn server_index(&self, node: NodeId) -> usize {
        self.servers
            .partition_point(|support| support.report.node < node)
    }

    fn evict_earliest_expiring(&mut self) {
        let all = self.servers.iter().enumerate();
        let weakest = all.min_by_key(|(_, support)| support.until);
        if let Some(at) = weakest.map(|(at, _)| at) {
            self.servers.remove(at);
        }
    }

    /// Until when `node` supports the session. Zero for a server that never did.
    fn supported_until(&self, node: NodeId) -> ClusterTime {
        let support = self.servers.get(self.server_index(node));
        let support = support.filter(|support| support.report.node == node);
        support.map_or(ClusterTime::ZERO, |support| support.until)
    }
}

impl Machine {
    /// Turns the support of all servers into one that no server can shorten. The servers of the group
    /// from which a session has moved may still answer its pings, and new ones have their numbers.
    pub(in crate::machine) fn seal_session_support(&mut self) {
        let node = NodeId::default();
        let boot = Boot::default();
        let seq = 0;
        let all = self.sessions.iter();
        let bound =
            all.filter(|(_, session)| session.connections.is_some() && session.ending.is_none());
        for at in Vec::from_iter(bound.map(|(at, _)| at)) {
            self.sessions.update(at, |session| {
                if let Some(connections) = &mut session.connections {
                    let report = CommandId { node, boot, seq };
                    let until = connections.deadline();
                    connections.servers = Vec::from([ServerSupport { report, until }]);
                }
            });
        }
    }

    /// Whether a session depends on its client's connections.
    pub(crate) fn is_connection_bound(&self, zone: ZoneId, session: SessionId) -> bool {
        self.session_grace_ms(zone, session).is_some()
    }

    /// How long a session outlives its client's last connection, in milliseconds. `None` if it does
    /// not depend on connections.
    pub(crate) fn session_grace_ms(&self, zone: ZoneId, session: SessionId) -> Option<u32> {
        let session = self.sessions.at(self.find_live_session(zone, session)?);
        Some(session.connections.as_ref()?.grace_ms)
    }

    /// Handles the report of a server that has no connection of a session's client any more. The
    /// server then supports the session only for the grace.
    pub(in crate::machine) fn on_session_disconnected(
        &mut self,
        zone: ZoneId,
        id: SessionId,
        report: CommandId,
    ) -> Result<Answer, Refusal> {
        let at = self
            .find_live_session(zone, id)
            .ok_or(Refusal::SessionGone)?;
        let now = self.stamp;
        self.sessions.update(at, |session| {
            if let Some(connections) = &mut session.connections {
                let grace = Duration::from_millis(connections.grace_ms.into());
                // This also counts for an unknown server, since its keep-alive may still be on its way.
                let until = connections
                    .supported_until(report.node)
                    .min(now.plus(grace));
                session.deadline = connections.record_support(report, until);
            }
        });
        let end = self.grace.effective_deadline(self.sessions.at(at).deadline);
        Ok(Answer::KeptAlive {
            session: id,
            ttl_ms: millis_rounded_down(end.since(now)),
            taken: Vec::new(),
        })
    }
}
