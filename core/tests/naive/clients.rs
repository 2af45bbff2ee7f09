//! What the clients know, and the commands that drawn steps mean for them.

mod callers;
mod claims;
mod invalid;
mod metadata;
mod servers;
mod taints;

use crate::model::commands::make_non_retry;
use crate::observe::{Observation, ReadTargets};
use crate::strategy::{RequestSpec, RetryKind, Sender, TimedRequest};
use bytes::Bytes;
use callers::Caller;
use claims::{grace_of, lease_of, revoke_delay_of, ttl_of};
use servers::RetryableGrant;
use taints::TaintCandidates;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{
    Boot, ChangeId, Fence, NodeId, RequestId, SessionId, TicketId, Version, ZoneId,
};
use tenure_core::base::time::ClusterTime;
use tenure_core::config::{Access, Change};
use tenure_core::protocol::answer::{Answer, Event, Grant};
use tenure_core::protocol::command::{
    Cause, Command, CommandId, Configure, Force, Kill, Mode, Operation, RetryIdentity, Validity,
};
use tenure_core::protocol::key::{Key, Value};
use tenure_core::protocol::lock_set::LockSet;

/// Drawn numbers from here on mean the grant that is being changed.
const CHANGES: u8 = 5;

/// How many tickets are read after each entry.
const TICKETS_OBSERVED: usize = 24;

/// What a renewal can name of a lease.
pub(crate) struct Lease {
    pub(crate) grant: (ZoneId, Fence),
    pub(crate) ends: u64,
    pub(crate) renewals: u32,
}

pub(crate) struct Clients {
    pub(crate) known: ReadTargets,
    level: Level,
    window: u64,
    /// The living grants are the last ones.
    grants: Vec<Grant>,
    living: usize,
    leases: Vec<Lease>,
    /// The requests for waiting claims.
    requests: Vec<(TicketId, CommandId)>,
    /// The waiting claims of clients that can ask again, and the answers with their grants.
    named_tickets: Vec<(TicketId, Option<SessionId>)>,
    named_grants: Vec<RetryableGrant>,
    /// The waiting claims without an offer.
    waiting: Vec<(ZoneId, Key, TicketId)>,
    /// The versions of what is written on locks.
    written: Vec<(ZoneId, Key, Version)>,
    taint_candidates: TaintCandidates,
    /// The last known change of the configuration.
    configured: ChangeId,
    /// The last grant that an operator revoked, or that waits for a conversion.
    changes: Option<(ZoneId, Fence)>,
    /// Conversions of grants that live with a session, made by any client.
    converts: Vec<(ZoneId, TicketId, SessionId)>,
    callers: Vec<Caller>,
    sent: Vec<Command>,
    command_ids: u64,
    names: u128,
}

impl Clients {
    pub(crate) fn new(zones: &[ZoneId], window: u64, level: Level) -> Self {
        let path = |path| Key::from_path(path).expect("a path");
        let pairs = [
            ("env", Value::String("prod".to_owned())),
            ("shard", Value::U8(1)),
        ];
        let pairs = Key::from_pairs(&pairs).expect("pairs");
        Self {
            known: ReadTargets {
                zones: zones.to_vec(),
                keys: vec![path("dev/a"), path("dev/b"), path("pool"), pairs],
                ..ReadTargets::default()
            },
            level,
            window,
            grants: Vec::new(),
            leases: Vec::new(),
            requests: Vec::new(),
            named_tickets: Vec::new(),
            named_grants: Vec::new(),
            living: 0,
            waiting: Vec::new(),
            written: Vec::new(),
            taint_candidates: TaintCandidates::default(),
            configured: ChangeId::new(0),
            changes: None,
            converts: Vec::new(),
            callers: Vec::new(),
            sent: Vec::new(),
            command_ids: 0,
            names: 0,
        }
    }

    pub(crate) const fn set_level(&mut self, level: Level) {
        self.level = level;
    }

    /// Sorts the living grants and sessions to the end, where they are drawn first.
    pub(crate) fn on_observation(&mut self, at: &Observation, leases: Vec<Lease>) {
        self.leases = leases;
        let holds = |zone: ZoneId, fence: Fence| {
            let here = at.locks.iter().filter(|(of, _)| *of == zone);
            let mut holders = here.flat_map(|(_, lock)| &lock.holders);
            holders.any(|holder| holder.fence == fence)
        };
        let lives = |grant: &Grant| holds(grant.zone, grant.fence);
        self.grants.sort_by_key(lives);
        self.living = self.grants.iter().filter(|grant| lives(grant)).count();
        let lines = at.locks.iter().flat_map(|(zone, lock)| {
            let line = at.wait_queue(*zone, &lock.key).into_iter();
            line.map(|id| (*zone, lock.key.clone(), id))
        });
        self.waiting = lines.collect();
        let written = at.locks.iter().filter_map(|(zone, lock)| {
            let metadata = lock.card.as_ref()?;
            Some((*zone, lock.key.clone(), metadata.version))
        });
        self.written = written.collect();
        self.taint_candidates = TaintCandidates::from_observation(at);
        self.update_callers(at);
        self.known.tickets.sort_by_key(|(zone, id)| {
            let view = at.ticket(*zone, *id);
            (view.is_some(), view.is_some_and(|view| view.offered))
        });
    }

    /// Updates what the clients know from the events of an entry.
    pub(crate) fn on_events(&mut self, commands: &[Command], events: &[Event]) {
        self.record_retryable(commands, events);
        for event in events {
            match event {
                Event::Answered { command_id, answer } => {
                    let request = commands
                        .iter()
                        .find(|command| command.command_id == *command_id);
                    if let Some(request) = request {
                        self.on_answer(request, answer);
                    }
                }
                Event::Ended {
                    answer: Answer::Granted(grant),
                    ..
                } => self.on_grant(grant),
                Event::Ended { .. }
                | Event::Offered { .. }
                | Event::PassedOver { .. }
                | Event::Lost { .. }
                | Event::Revoked { .. }
                | Event::SessionExpired { .. }
                | Event::SessionKilled { .. } => {}
            }
        }
    }

    fn on_answer(&mut self, request: &Command, answer: &Answer) {
        match answer {
            Answer::Granted(grant) => self.on_grant(grant),
            Answer::Offered { ticket } => self.requests.push((*ticket, request.command_id)),
            Answer::Queued { ticket, .. } => {
                self.on_ticket(request.zone, *ticket);
                self.requests.push((*ticket, request.command_id));
                if let Operation::Convert(convert) = &request.operation {
                    self.changes = Some((request.zone, convert.fence));
                    let session = self.session_with(request.zone, convert.fence);
                    let converts = session.map(|id| (request.zone, *ticket, id));
                    self.converts.extend(converts);
                }
            }
            Answer::Forced {
                fence, hard: false, ..
            } => self.changes = Some((request.zone, *fence)),
            Answer::Configured { config_version } => {
                self.configured = self.configured.max(config_version.change)
            }
            Answer::SessionOpened { session, .. } => self.on_session_opened(request, *session),
            _ => {}
        }
    }

    /// The session with which a grant lives.
    fn session_with(&self, zone: ZoneId, fence: Fence) -> Option<SessionId> {
        let mut all = self.grants.iter();
        let found = all.find(|one| (one.zone, one.fence) == (zone, fence));
        found.and_then(|grant| grant.session)
    }

    fn on_grant(&mut self, grant: &Grant) {
        let known = |one: &Grant| (one.zone, one.fence) == (grant.zone, grant.fence);
        if !self.grants.iter().any(known) {
            self.grants.push(grant.clone());
        }
    }

    fn on_ticket(&mut self, zone: ZoneId, ticket: TicketId) {
        if self.known.tickets.contains(&(zone, ticket)) {
            return;
        }
        self.known.tickets.push((zone, ticket));
        if self.known.tickets.len() > TICKETS_OBSERVED {
            self.known.tickets.remove(0);
        }
    }

    fn on_session_opened(&mut self, request: &Command, session: SessionId) {
        let zone = request.zone;
        let threads = matches!(
            request.operation,
            Operation::OpenSession { threads: true, .. }
        );
        if self.known.sessions.contains(&(zone, session)) {
            return;
        }
        self.known.sessions.push((zone, session));
        self.callers.push(Caller::new(zone, session, threads));
    }

    /// The command that a drawn request means in an entry of this time. `None` if nothing exists
    /// yet that it could refer to.
    pub(crate) fn command(&mut self, timed: &TimedRequest, now: u64) -> Option<Command> {
        let spec = &timed.spec;
        if let RequestSpec::Forwarded { nth } = spec {
            return self.nth_sent(*nth).cloned();
        }
        let mut command = match spec {
            RequestSpec::Again { nth, how } => self.retry_command(*nth, how)?,
            _ => self.request(spec)?,
        };
        if self.is_busy(&command) {
            return None;
        }
        let command_id = self.command_id(spec);
        // Only the server that took a request reports that its client is gone.
        let node = match command.operation {
            Operation::Unheard { .. } => command.command_id.node,
            _ => command_id.node,
        };
        command.command_id = CommandId { node, ..command_id };
        self.set_times(&mut command, timed, now);
        self.sent.push(command.clone());
        Some(command)
    }

    fn withdrawal(&mut self, skipped: u8) -> Option<Command> {
        let keys = self.sent.iter().rev().filter_map(|it| match it.client {
            RetryIdentity::Key(key) => Some((it.zone, key)),
            RetryIdentity::None | RetryIdentity::Session { .. } => None,
        });
        let (zone, key) = keys.take(usize::from(skipped).max(1)).last()?;
        let claim = RequestId::new(key.get() + u128::from(skipped == 0));
        Some(self.command_from(&Sender::Anonymous, zone, Operation::Withdraw { claim }))
    }

    fn request(&mut self, spec: &RequestSpec) -> Option<Command> {
        Some(match spec {
            RequestSpec::Acquire(claim) => self.claim(claim),
            RequestSpec::Release { .. }
            | RequestSpec::ReleaseAtLeast { .. }
            | RequestSpec::Adopt { .. }
            | RequestSpec::Transfer { .. }
            | RequestSpec::Renew { .. }
            | RequestSpec::Convert { .. }
            | RequestSpec::Force { .. } => return self.grant_command(spec),
            RequestSpec::Cancel { sender, ticket } => {
                let (zone, ticket) = self.pick_ticket(*ticket)?;
                self.command_from(sender, zone, Operation::Cancel { ticket })
            }
            RequestSpec::Withdraw(skipped) => return self.withdrawal(*skipped),
            RequestSpec::Confirm { ticket, .. } => {
                let (zone, ticket) = self.pick_ticket(*ticket)?;
                self.command_from(&Sender::Anonymous, zone, Operation::Confirm { ticket })
            }
            RequestSpec::ExpireOffer {
                ticket,
                is_present_offer,
            } => return self.offer_expiry(*ticket, *is_present_offer),
            RequestSpec::ExtendOffer(ticket) => return self.offer_extension(*ticket),
            RequestSpec::Left {
                ticket,
                by,
                known_request,
                returns,
            } => {
                let (zone, ticket) = self.pick_ticket(*ticket)?;
                let left = Operation::CallerLeft {
                    ticket,
                    last: self.last_request(ticket, *by, *known_request)?,
                    returns: *returns,
                };
                self.command_from(&Sender::Anonymous, zone, left)
            }
            RequestSpec::Undelivered { answer } => return self.undelivered_report(*answer),
            RequestSpec::Open { .. }
            | RequestSpec::KeepAlive { .. }
            | RequestSpec::Detach { .. }
            | RequestSpec::Close { .. }
            | RequestSpec::Kill { .. } => return self.session_command(spec),
            RequestSpec::Resize {
                sender,
                zone,
                key,
                capacity,
            } => {
                // Mostly the lock that is shared by permits.
                let key = self.known.keys[if *key < 6 { 2 } else { usize::from(*key) % 4 }].clone();
                let capacity = u32::from(*capacity);
                self.command_from(sender, zone_of(*zone), Operation::Resize { key, capacity })
            }
            RequestSpec::Write(writing) => return self.write_command(writing),
            RequestSpec::Taint(spec) => return self.taint_command(spec),
            RequestSpec::Edit(spec) => return self.edit_command(spec),
            RequestSpec::Access(choice) => self.access_command(*choice),
            RequestSpec::Pass {
                sender,
                grant,
                key,
                fence,
            } => {
                let (zone, pass) = self.gate_operation(*grant, *key, *fence)?;
                self.command_from(sender, zone, pass)
            }
            RequestSpec::Wrong { sender, kind } => self.invalid_command(sender, *kind),
            RequestSpec::Again { .. } | RequestSpec::Forwarded { .. } => return None,
        })
    }

    fn offer_extension(&mut self, ticket: u8) -> Option<Command> {
        let (zone, ticket) = self.pick_ticket(ticket)?;
        Some(self.command_from(&Sender::Anonymous, zone, Operation::ExtendOffer { ticket }))
    }

    fn offer_expiry(&mut self, ticket: u8, is_present_offer: bool) -> Option<Command> {
        let picked = self.pick_ticket(ticket);
        let (zone, ticket) = picked.filter(|_| self.level >= Level::VERSION_0_3)?;
        let until = match is_present_offer {
            true => ClusterTime::MAX,
            false => ClusterTime::ZERO,
        };
        let expiry = Operation::ExpireOffer { ticket, until };
        Some(self.command_from(&Sender::Anonymous, zone, expiry))
    }

    fn handover_command(&mut self, spec: &RequestSpec) -> Option<Command> {
        let has_handover = self.level >= Level::VERSION_0_3;
        Some(match spec {
            RequestSpec::ReleaseAtLeast {
                sender,
                grant,
                time,
            } if has_handover => {
                let (zone, fence, key) = self.pick_grant(*grant, 0)?;
                self.changes = Some((zone, fence));
                let at_least_ms = ttl_of(*time);
                self.command_from(
                    sender,
                    zone,
                    Operation::ReleaseAtLeast {
                        key,
                        fence,
                        at_least_ms,
                    },
                )
            }
            RequestSpec::Adopt { sender, grant, key } if has_handover => {
                let (zone, fence, key) = self.pick_grant(*grant, *key)?;
                self.command_from(sender, zone, Operation::Adopt { key, fence })
            }
            _ => return None,
        })
    }

    fn grant_command(&mut self, spec: &RequestSpec) -> Option<Command> {
        Some(match spec {
            RequestSpec::Release {
                sender,
                grant,
                key,
                all,
            } => {
                let (zone, fence, key) = self.pick_grant(*grant, *key)?;
                let all = *all;
                self.command_from(sender, zone, Operation::Release { key, fence, all })
            }
            RequestSpec::Transfer {
                sender,
                grant,
                key,
                ticket,
            } => {
                let (zone, transfer) = self.transfer_operation(*grant, *key, *ticket)?;
                self.command_from(sender, zone, transfer)
            }
            RequestSpec::Renew {
                sender, grant, ttl, ..
            } => {
                let (zone, fence, key) = self.pick_grant(*grant, 0)?;
                let ttl_ms = ttl.map(lease_of);
                self.command_from(sender, zone, Operation::Renew { key, fence, ttl_ms })
            }
            RequestSpec::Convert {
                sender,
                grant,
                parts,
                wait,
            } => {
                let (zone, convert) = self.convert(*grant, parts, *wait)?;
                self.command_from(sender, zone, Operation::Convert(convert))
            }
            RequestSpec::Force {
                sender,
                grant,
                key,
                after,
            } => {
                // Operators often revoke a grant that is revoked already or being converted.
                let grant = match (after, grant) {
                    (Some(_), 3..=5) => CHANGES,
                    _ => *grant,
                };
                let (zone, fence, key) = self.pick_grant(grant, *key)?;
                let force = Force {
                    key,
                    fence,
                    after_ms: after.map(revoke_delay_of),
                    cause: cause("it hangs"),
                };
                self.command_from(sender, zone, Operation::Force(force))
            }
            _ => return self.handover_command(spec),
        })
    }

    fn session_command(&mut self, spec: &RequestSpec) -> Option<Command> {
        Some(match spec {
            RequestSpec::Open {
                sender,
                zone,
                ttl,
                name,
                threads,
                grace,
            } => {
                let identifier = [Bytes::new(), Bytes::from(vec![b'0' + name])];
                let open = Operation::OpenSession {
                    ttl_ms: 4 * ttl_of(1 + *ttl),
                    identifier: identifier[usize::from(*name > 0)].clone(),
                    threads: *threads,
                    grace_ms: grace.map(grace_of),
                };
                self.command_from(sender, zone_of(*zone), open)
            }
            RequestSpec::KeepAlive { session, .. } => {
                let (zone, session) = self.pick_session(*session)?;
                self.command_from(&Sender::Anonymous, zone, Operation::KeepAlive { session })
            }
            RequestSpec::Detach { session, .. } => {
                let (zone, session) = self.pick_session(*session)?;
                self.command_from(&Sender::Anonymous, zone, Operation::Detach { session })
            }
            RequestSpec::Close { sender, session } => {
                let (zone, session) = self.pick_session(*session)?;
                self.command_from(sender, zone, Operation::CloseSession { session })
            }
            RequestSpec::Kill { sender, session } => {
                let (zone, session) = self.pick_session(*session)?;
                let cause = cause("it hangs");
                self.command_from(sender, zone, Operation::Kill(Kill { session, cause }))
            }
            _ => return None,
        })
    }

    /// Sends an earlier request again under its name, or another request under that name.
    fn retry_command(&self, nth: u8, how: &RetryKind) -> Option<Command> {
        let mut command = self.nth_sent(nth)?.clone();
        match how {
            RetryKind::Same => {}
            RetryKind::OtherWait => match &mut command.operation {
                Operation::Acquire(claim) => claim.wait_ms += 1000,
                Operation::Convert(convert) => convert.wait_ms += 1000,
                _ => return None,
            },
            RetryKind::OtherLocks => match &mut command.operation {
                Operation::Acquire(claim) if claim.any.is_some() => {
                    claim.any = Some(nth);
                    claim.parts = LockSet::one(self.known.keys[1].clone(), Mode::Exclusive);
                }
                _ => return None,
            },
            RetryKind::Pool(change) => match &mut command.operation {
                Operation::Acquire(claim) if claim.any.is_some() => {
                    self.change_pool(claim, *change);
                }
                _ => return None,
            },
            RetryKind::OtherRequest => make_non_retry(&mut command.operation, &self.known.keys)?,
        }
        Some(command)
    }

    /// The zone is open most of the time. Otherwise little else would happen.
    fn access_command(&self, choice: u8) -> Command {
        let access = match choice {
            0 => Access::Draining,
            1 => Access::Frozen,
            _ => Access::Open,
        };
        let name = "default".to_owned();
        let configure = Operation::Configure(Configure {
            expect: self.configured,
            by: "olga".to_owned(),
            change: Change::Access { name, access },
        });
        command(zone_of(0), RetryIdentity::None, configure)
    }

    /// One of the last grants, the one that is being changed, an old one, or one that never
    /// existed. It is named by one of its keys or by another key.
    fn pick_grant(&self, nth: u8, key: u8) -> Option<(ZoneId, Fence, Key)> {
        let count = self.grants.len();
        let changes = |one: &Grant| Some((one.zone, one.fence)) == self.changes;
        let back = match nth {
            CHANGES => self.grants.iter().rev().position(changes).unwrap_or(5),
            0..CHANGES => usize::from(nth) % self.living.max(1),
            _ => count / 2,
        };
        let grant = self
            .grants
            .get(count.checked_sub(1 + back % count.max(1))?)?;
        let never = Fence::new(grant.fence.get() + (1 << 40));
        let fence = if nth == 7 { never } else { grant.fence };
        let key = match key {
            7 => self.known.keys[0].clone(),
            _ => {
                let mut parts = grant.parts.iter();
                parts
                    .nth(usize::from(key) % grant.parts.count())?
                    .key
                    .clone()
            }
        };
        Some((grant.zone, fence, key))
    }

    fn pick_ticket(&self, nth: u8) -> Option<(ZoneId, TicketId)> {
        self.known
            .tickets
            .iter()
            .rev()
            .nth(usize::from(nth))
            .copied()
    }

    /// Mostly a lock for which a client waits, and the ticket of that client.
    fn transfer_operation(&self, grant: u8, key: u8, ticket: u8) -> Option<(ZoneId, Operation)> {
        let nth = usize::from(ticket).checked_rem(self.waiting.len());
        let found = nth.filter(|_| grant < CHANGES).and_then(|nth| {
            let (zone, key, to) = self.waiting[nth].clone();
            let living = self.grants.iter().rev().take(self.living);
            let has = |one: &&Grant| one.zone == zone && one.parts.of(&key).is_some();
            let holders: Vec<Fence> = living.filter(has).map(|one| one.fence).collect();
            let fence = holders[usize::from(grant).checked_rem(holders.len())?];
            Some((zone, Operation::Transfer { key, fence, to }))
        });
        found.or_else(|| {
            let (zone, fence, key) = self.pick_grant(grant, key)?;
            let (_, to) = self.pick_ticket(ticket)?;
            Some((zone, Operation::Transfer { key, fence, to }))
        })
    }

    fn nth_sent(&self, nth: u8) -> Option<&Command> {
        self.sent.iter().rev().nth(usize::from(nth))
    }
}

/// A command that has not reached a server yet.
pub(crate) const fn command(zone: ZoneId, client: RetryIdentity, operation: Operation) -> Command {
    let command_id = CommandId {
        node: NodeId::new(1),
        boot: Boot::new(1),
        seq: 0,
    };
    Command {
        validity: Validity::ALWAYS,
        zone,
        principal: Bytes::new(),
        client,
        command_id,
        operation,
    }
}

/// Mostly the first zone, and rarely one for which there is no room.
const fn zone_of(choice: u8) -> ZoneId {
    ZoneId::new(match choice {
        0..=29 => 0,
        30..=38 => 1,
        _ => 2,
    })
}

pub(crate) fn cause(reason: &str) -> Cause {
    Cause {
        by: "olga".to_owned(),
        reason: reason.to_owned(),
    }
}
