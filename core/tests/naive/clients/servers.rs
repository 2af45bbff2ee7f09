//! The servers that take the requests, and their numbers.

use super::{Clients, command};
use crate::strategy::{LATE, Recency, RequestSpec, Server, TimedRequest};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Boot, Fence, NodeId, SessionId, TicketId, ZoneId};
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::answer::{Answer, Event, Grant};
use tenure_core::protocol::command::{
    Command, CommandId, Lifetime, Operation, RetryIdentity, UndeliveredGrant, Validity,
};

/// After this many commands all servers restart, and number their commands from the beginning.
const COMMANDS_PER_BOOT: u64 = 64;

/// The answer to a client that can ask again: a grant.
pub(super) struct RetryableGrant {
    zone: ZoneId,
    fence: Fence,
    session: Option<SessionId>,
    /// The request, with the number 0 if it waited.
    request: CommandId,
}

impl Clients {
    /// Numbers a command. There is room between two numbers for late commands. Commands from before
    /// a restart of a server are ignored.
    pub(super) fn command_id(&mut self, spec: &RequestSpec) -> CommandId {
        self.command_ids += 1;
        let (node, late) = match spec {
            RequestSpec::KeepAlive { by, .. }
            | RequestSpec::Detach { by, .. }
            | RequestSpec::Confirm { by, .. }
            | RequestSpec::Left { by, .. } => {
                let Server { node, late } = *by;
                (
                    u64::from(node),
                    u64::from(late).min(self.command_ids % COMMANDS_PER_BOOT),
                )
            }
            _ => (1 + self.command_ids % 2, 0),
        };
        let nth = self.command_ids - late;
        CommandId {
            node: NodeId::new(node),
            boot: Boot::new(1 + nth / COMMANDS_PER_BOOT),
            seq: 1 + nth % COMMANDS_PER_BOOT * u64::from(LATE) + late,
        }
    }

    /// Sets until when a command may take effect. Commands that servers send on their own have no
    /// limit, and in the first level no command has one.
    pub(super) fn set_times(&self, command: &mut Command, timed: &TimedRequest, now: u64) {
        let is_from_server = matches!(
            command.operation,
            Operation::Confirm { .. }
                | Operation::ExtendOffer { .. }
                | Operation::ExpireOffer { .. }
                | Operation::Detach { .. }
                | Operation::CallerLeft { .. }
                | Operation::Unheard { .. }
        );
        command.validity = Validity::ALWAYS;
        if let Some(offset) = timed.until
            && !is_from_server
            && self.level >= Level::IN_TIME
        {
            command.validity.until = ClusterTime::from_nanos(now.saturating_add_signed(offset));
        }
        self.name_predecessor(command, &timed.spec);
    }

    /// Lets a renewal name what it follows: the present state of its lease, another one, or none.
    fn name_predecessor(&self, command: &mut Command, spec: &RequestSpec) {
        let (Operation::Renew { fence, .. }, RequestSpec::Renew { known_lease, .. }) =
            (&command.operation, spec)
        else {
            return;
        };
        let mut all = self.leases.iter();
        let lease = all.find(|lease| lease.grant == (command.zone, *fence));
        let (ends, renewals) = lease.map_or((0, 0), |lease| (lease.ends, lease.renewals));
        let (end, renewal) = match known_lease {
            Recency::Latest => (Some(ends), Some(renewals)),
            Recency::Previous => (Some(ends.saturating_sub(1)), renewals.checked_sub(1)),
            Recency::Impossible => (Some(0), Some(renewals + 1)),
            Recency::Unknown => (None, None),
        };
        // A command of an earlier level may be applied after the level has risen.
        if self.level >= Level::IN_TIME {
            command.validity.follows = end.map(ClusterTime::from_nanos);
        }
        if self.level >= Level::SENDER_TIME {
            command.validity.renewal = renewal;
        }
    }

    /// Records the claims and grants of clients that can retry.
    pub(super) fn record_retryable(&mut self, commands: &[Command], events: &[Event]) {
        for event in events {
            match event {
                Event::Answered { command_id, answer } => {
                    let request = commands.iter().find(|one| one.command_id == *command_id);
                    let client = request.map(|one| one.client);
                    let Some(client) = client.filter(|client| *client != RetryIdentity::None)
                    else {
                        continue;
                    };
                    let session = client.session();
                    match answer {
                        Answer::Queued { ticket, .. } => {
                            self.named_tickets.push((*ticket, session))
                        }
                        Answer::Granted(grant) => {
                            self.record_retryable_grant(grant, session, *command_id)
                        }
                        _ => {}
                    }
                }
                Event::Ended {
                    ticket,
                    answer: Answer::Granted(grant),
                } => {
                    let mut named = self.named_tickets.iter();
                    let Some((_, session)) = named.find(|(of, _)| of == ticket).copied() else {
                        continue;
                    };
                    let requests = self.requests.iter().filter(|(of, _)| of == ticket);
                    let command_ids: Vec<CommandId> = requests
                        .map(|(_, command_id)| CommandId {
                            seq: 0,
                            ..*command_id
                        })
                        .collect();
                    for command_id in command_ids {
                        self.record_retryable_grant(grant, session, command_id);
                    }
                }
                _ => {}
            }
        }
    }

    fn record_retryable_grant(
        &mut self,
        grant: &Grant,
        session: Option<SessionId>,
        request: CommandId,
    ) {
        self.named_grants.push(RetryableGrant {
            zone: grant.zone,
            fence: grant.fence,
            session,
            request,
        });
    }

    /// The report that a client did not get one of the last answers with a static grant.
    pub(super) fn undelivered_report(&self, nth: u8) -> Option<Command> {
        let living = self.grants.iter().rev().take(self.living);
        let endless = living.filter(|grant| grant.life == Lifetime::Static);
        let endless: Vec<(ZoneId, Fence)> =
            endless.map(|grant| (grant.zone, grant.fence)).collect();
        let last = self.named_grants.iter().rev();
        let last = last.filter(|named| endless.contains(&(named.zone, named.fence)));
        let last: Vec<&RetryableGrant> = last.collect();
        let nth = usize::from(nth).checked_rem(last.len());
        let named = last[nth.filter(|_| self.level >= Level::IN_TIME)?];
        let undelivered = Operation::Unheard(UndeliveredGrant {
            fence: named.fence,
            session: named.session,
            request: named.request.seq,
        });
        Some(Command {
            command_id: named.request,
            ..command(named.zone, RetryIdentity::None, undelivered)
        })
    }

    /// The number of the last request for a claim that this server took, or of an earlier one, or
    /// none.
    pub(super) fn last_request(&self, ticket: TicketId, by: Server, known: Recency) -> Option<u64> {
        if self.level < Level::IN_TIME {
            return None;
        }
        let here = |(of, command_id): &&(TicketId, CommandId)| {
            *of == ticket && command_id.node.get() == by.node.into()
        };
        let request = self.requests.iter().rev().find(here);
        let number = request.map_or(0, |(_, command_id)| command_id.seq);
        Some(match known {
            Recency::Latest => number,
            Recency::Previous => number.saturating_sub(1),
            Recency::Impossible | Recency::Unknown => 0,
        })
    }
}
