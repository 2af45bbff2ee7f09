//! Measures the round trip to one server, on a connection of its own.

use super::Settings;
use crate::base::ids::{ClusterId, RequestId, TicketId};
use crate::base::time::HostTime;
use crate::node::input::{ClientRequest, Query};
use crate::protocol::command;
use crate::wire::client::{ClientConnection, ServerMessage};
use bytes::BytesMut;
use core::ops::ControlFlow;
use core::time::Duration;

/// How many pings a server gets. The fastest counts, since load only adds time.
const PINGS: u32 = 3;
/// The id of each request of a probe. Only one is open at a time.
const ID: RequestId = RequestId::new(1);

/// The measurement of one server. Only a server that could serve the client gets a result: it
/// belongs to the client's cluster, takes clients, accepts this one, and reaches a majority.
#[derive(Debug)]
pub struct LatencyProbe {
    settings: Settings,
    connection: ClientConnection,
    cluster: Option<ClusterId>,
    /// The group that the server must be in, if that matters.
    group: Option<ClusterId>,
    pings: u32,
    /// When the last ping was sent.
    sent: HostTime,
    min_rtt: Duration,
}

impl LatencyProbe {
    pub(super) fn new(settings: &Settings, cluster: Option<ClusterId>) -> Self {
        Self {
            settings: settings.clone(),
            connection: settings.new_connection(),
            cluster,
            group: None,
            pings: 0,
            sent: HostTime::ZERO,
            min_rtt: Duration::MAX,
        }
    }

    /// The same probe, for another connection.
    #[must_use]
    pub fn restarted(&self) -> Self {
        Self {
            group: self.group,
            ..Self::new(&self.settings, self.cluster)
        }
    }

    pub(super) fn in_group(self, group: ClusterId) -> Self {
        let group = Some(group);
        Self { group, ..self }
    }

    /// Takes the server's answers from `input`, and writes the next request to `output`. It breaks
    /// with the round trip, or with `None` if the server cannot serve the client.
    pub fn read(
        &mut self,
        now: HostTime,
        input: &mut BytesMut,
        output: &mut BytesMut,
    ) -> ControlFlow<Option<Duration>> {
        loop {
            match self.connection.read_response(input) {
                Ok(Some(response)) => self.on_response(now, &response.message, output)?,
                Ok(None) => return ControlFlow::Continue(()),
                Err(_) => return ControlFlow::Break(None),
            }
        }
    }

    fn on_response(
        &mut self,
        now: HostTime,
        message: &ServerMessage,
        output: &mut BytesMut,
    ) -> ControlFlow<Option<Duration>> {
        if matches!(message, ServerMessage::Hello { cluster, .. } if Some(*cluster) == self.cluster)
            && self
                .group
                .is_none_or(|expected| Some(expected) == self.connection.group().or(self.cluster))
        {
            // The cheapest read that needs a majority: no claim has this ticket.
            let ticket = TicketId::default();
            let request = ClientRequest::Read(Query::Position { ticket });
            self.connection
                .write_request(ID, &command::RetryIdentity::None, &request, output);
        } else if matches!(message, ServerMessage::Position(..) | ServerMessage::Pong) {
            if self.pings > 0 {
                self.min_rtt = self.min_rtt.min(now.since(self.sent));
            }
            if self.pings == PINGS {
                return ControlFlow::Break(Some(self.min_rtt));
            }
            (self.pings, self.sent) = (self.pings + 1, now);
            self.connection.write_ping(ID, output);
        } else if !matches!(message, ServerMessage::Authenticated { .. }) {
            return ControlFlow::Break(None);
        }
        ControlFlow::Continue(())
    }
}
