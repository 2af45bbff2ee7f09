//! What the clients know, and the commands that drawn steps mean for them.

use super::strategy::{Dice, RequestSpec, Verb};
use super::{Pace, QUEUES, ZONE};
use crate::clients::{cause, command};
use crate::input::Input;
use bytes::Bytes;
use tenure_core::base::ids::{ItemId, NodeId, RequestId, RequestSeq, SessionId, TicketId};
use tenure_core::config::{Access, Change};
use tenure_core::machine::Machine;
use tenure_core::protocol::answer::{Answer, Event, Grant};
use tenure_core::protocol::command::{
    Acquire, Command, Configure, Convert, Force, Kill, Lifetime, Mode, Operation, RetryIdentity,
    Write,
};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};
use tenure_core::protocol::tag_edit::TagEdit;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::{self, ChannelOrder, Group, ItemView, Selector};

/// The pairs of claims for limits, and of channels.
pub(super) const PAIRS: [&str; 5] = [
    r#"repo="web", user="ann""#,
    r#"repo="web", user="bob""#,
    r#"repo="api", user="ann""#,
    r#"repo="api", user="bob""#,
    r#"repo="web""#,
];

/// The pairs that workers select.
pub(super) const SELECTED: [&str; 2] = [r#"repo="web""#, r#"user="bob""#];

const RATE: (&str, &str) = ("rate", "repo");
const RATE_OVERRIDE: (&str, &str) = ("rate/web", r#"repo="web""#);

/// Names and groups. The last three conflict with others.
const LIMITS: [(&str, &str); 15] = [
    ("repo", "repo"),
    ("user", "user"),
    ("web", r#"repo="web", user"#),
    ("queue", "_queue"),
    ("repo/web", r#"repo="web""#),
    ("repo/bob", r#"user="bob""#),
    ("user/api", r#"repo="api""#),
    ("queue/api", r#"repo="api""#),
    RATE,
    ("rate/bob", r#"user="bob""#),
    RATE_OVERRIDE,
    ("rate-of-items", "_queue"),
    ("twin", "repo"),
    ("user", "user, repo"),
    ("web/api", r#"repo="api""#),
];

pub(super) struct Clients {
    pace: Pace,
    /// The number of the last command.
    sent: u64,
    grants: Vec<Grant>,
    /// The waiting claims, each with its first command.
    waiting: Vec<(TicketId, Command)>,
    /// The sessions, each with the number of its last request.
    sessions: Vec<(SessionId, u64)>,
    /// The items, each with its channel.
    items: Vec<(ItemId, Key)>,
}

impl Clients {
    pub(super) const fn new(pace: Pace) -> Self {
        Self {
            pace,
            sent: 0,
            grants: Vec::new(),
            waiting: Vec::new(),
            sessions: Vec::new(),
            items: Vec::new(),
        }
    }

    /// Updates what the clients know after an entry.
    pub(super) fn on_events(
        &mut self,
        input: &Input,
        events: &[Event],
        machine: &Machine,
        items: &[ItemView],
    ) {
        for event in events {
            let (Event::Answered { answer, .. } | Event::Ended { answer, .. }) = event else {
                continue;
            };
            match (answer, input.command_of(event)) {
                (Answer::Granted(grant), _) => {
                    self.grants.retain(|known| known.fence != grant.fence);
                    self.grants.push(grant.clone());
                }
                (Answer::Queued { ticket, .. }, Some(request))
                    if self.waiting.iter().all(|(known, _)| known != ticket) =>
                {
                    self.waiting.push((*ticket, request.clone()));
                }
                (Answer::SessionOpened { session, .. }, _) => self.sessions.push((*session, 0)),
                _ => {}
            }
        }
        let verify =
            |it: &Grant| query::verify_fence(machine, ZONE, it.key(), it.fence, machine.stamp());
        self.grants.retain(|grant| verify(grant).held.is_some());
        self.waiting
            .retain(|(ticket, _)| machine.ticket_view(ZONE, *ticket).is_some());
        self.sessions
            .retain(|(session, _)| machine.has_session(ZONE, *session));
        self.items = items.iter().map(|it| (it.id, it.channel.clone())).collect();
    }

    /// The commands of an entry. The first one changes nothing: its answer separates the events that time
    /// causes from those of the commands.
    pub(super) fn commands(&mut self, requests: &[RequestSpec], machine: &Machine) -> Vec<Command> {
        let ticket = TicketId::new(1);
        let mark = command(ZONE, RetryIdentity::None, Operation::Cancel { ticket });
        let mut all = Vec::from_iter((!requests.is_empty()).then_some(mark));
        for spec in requests {
            all.extend(self.command(spec.verb, &mut Dice::from_request(spec), machine));
        }
        for command in &mut all {
            self.sent += 1;
            command.command_id.seq = self.sent;
            if command.client == RetryIdentity::Key(RequestId::new(0)) {
                command.client = RetryIdentity::Key(RequestId::new(self.sent.into()));
            }
        }
        all
    }

    fn command(&mut self, verb: Verb, dice: &mut Dice, machine: &Machine) -> Option<Command> {
        let operation = match verb {
            Verb::Lock | Verb::Limited | Verb::Take => return Some(self.claim(verb, dice)),
            Verb::Again | Verb::Confirm | Verb::Left | Verb::Cancel => {
                return self.ticket_command(verb, dice, machine);
            }
            Verb::Convert | Verb::Transfer | Verb::Resize if self.pace != Pace::Wild => {
                return None;
            }
            Verb::Release | Verb::Renew | Verb::Force | Verb::Done | Verb::Fail => {
                self.grant_operation(verb, dice)?
            }
            Verb::Adopt | Verb::Convert | Verb::Transfer => self.grant_operation(verb, dice)?,
            Verb::Open | Verb::Close | Verb::Kill => self.session_operation(verb, dice)?,
            Verb::SetRate => {
                let (name, group) = dice.one_of([RATE, RATE_OVERRIDE]);
                set_limit(name, group, dice)
            }
            Verb::Push => self.push(dice),
            Verb::Retry | Verb::Drop => {
                let (item, channel) = dice.among(&self.items)?;
                let queue = Key::channel(channel.queue(), None).expect("a name");
                match verb {
                    Verb::Retry => Operation::RetryItem { queue, item },
                    _ => Operation::DropItem { queue, item },
                }
            }
            Verb::SetLimit | Verb::RemoveLimit | Verb::Taint | Verb::Resize | Verb::Access => {
                operator_operation(verb, dice, machine)
            }
        };
        let is_keyed = !matches!(verb, Verb::Access | Verb::Renew) && dice.one_in(4);
        let client = if is_keyed {
            NEW_KEY
        } else {
            RetryIdentity::None
        };
        Some(command(ZONE, client, operation))
    }

    fn client(&mut self, dice: &mut Dice) -> RetryIdentity {
        let nth = dice.among(&Vec::from_iter(0..self.sessions.len()));
        let Some(nth) = nth.filter(|_| dice.one_in(2)) else {
            return dice.one_of([RetryIdentity::None, NEW_KEY]);
        };
        let (id, last) = &mut self.sessions[nth];
        *last += 1;
        RetryIdentity::Session {
            id: *id,
            seq: RequestSeq::new(*last),
            done_through: RequestSeq::new(last.saturating_sub(8)),
        }
    }

    fn claim(&mut self, verb: Verb, dice: &mut Dice) -> Command {
        let (client, is_wild) = (self.client(dice), self.pace == Pace::Wild);
        let lease = Lifetime::Lease {
            ttl_ms: dice.one_of([500, 1200, 3000, 10_000]),
        };
        let life = match client {
            RetryIdentity::Session { .. } if is_wild => {
                dice.one_of([Lifetime::Session, Lifetime::Static, lease])
            }
            RetryIdentity::Session { .. } => dice.one_of([Lifetime::Session, lease]),
            _ if dice.one_in(16) => Lifetime::Static,
            _ => lease,
        };
        let parts = match verb {
            Verb::Take => next_item(dice),
            _ => self.locks(verb, dice),
        };
        let claim = Acquire {
            wait_ms: dice.one_of([0, 0, 700, 3000, 9000, 60_000]),
            delay_ms: dice.one_of([0, 0, 0, 400, 3000]),
            priority: dice.one_in(6).into(),
            tolerates: taints(dice.one_in(6)),
            ..Acquire::of(parts, life)
        };
        let mut claim = command(ZONE, client, Operation::Acquire(claim));
        claim.command_id.node = NodeId::new(dice.one_of([1, 2]));
        claim
    }

    fn locks(&self, verb: Verb, dice: &mut Dice) -> LockSet {
        let (mut parts, is_wild) = (Vec::new(), self.pace == Pace::Wild);
        if matches!(verb, Verb::Limited) {
            let key = pairs(dice).limited(dice.one_of([1, 1, 1, 2]));
            let (key, mode) = (key.expect("pairs"), Mode::Shared);
            parts.push(Part { key, mode });
        }
        if parts.is_empty() || dice.one_in(3) {
            let (key, mode) = (path(dice.one_of(["a", "b"])), mode(dice));
            parts.push(Part { key, mode });
        }
        if is_wild && dice.one_in(3) {
            let (key, mode) = (path("pool"), Mode::Permits { n: 1, capacity: 2 });
            parts.push(Part { key, mode });
        }
        LockSet::new(parts).expect("a claim")
    }

    /// Some pushes replace the item that a worker has.
    fn push(&self, dice: &mut Dice) -> Operation {
        let held = self.grants.iter().map(Grant::key);
        let held = Vec::from_iter(held.filter(|key| !key.queue().is_empty()));
        let taken = dice.among(&held).filter(|_| dice.one_in(4));
        Operation::Push {
            channel: taken.cloned().unwrap_or_else(|| channel(dice)),
            data: Bytes::from(format!("{} {}", self.sent, dice.one_of(["a", "b", "c"]))),
            replace: taken.is_some() || dice.one_in(4),
            delay_ms: dice.one_of([0, 0, 0, 0, 300, 2000]),
            priority: dice.one_of([0, 0, 1, 9]),
            attempts: dice.one_of([0, 1, 2, 3]),
            retries_last: dice.one_in(3),
        }
    }

    /// A command of the client that waits, or of its server.
    fn ticket_command(&self, verb: Verb, dice: &mut Dice, machine: &Machine) -> Option<Command> {
        let fits = |(ticket, first): &&(TicketId, Command)| match verb {
            Verb::Again => first.client != RetryIdentity::None,
            Verb::Confirm => {
                let view = machine.ticket_view(ZONE, *ticket);
                view.is_some_and(|view| view.offered || view.passed_over)
            }
            _ => true,
        };
        let (ticket, first) = dice.among(&Vec::from_iter(self.waiting.iter().filter(fits)))?;
        let operation = match verb {
            Verb::Again => return Some(first.clone()),
            Verb::Confirm => Operation::Confirm { ticket: *ticket },
            Verb::Left => Operation::CallerLeft {
                ticket: *ticket,
                last: self.sent,
                returns: dice.one_in(3),
            },
            _ => Operation::Cancel { ticket: *ticket },
        };
        Some(Command {
            client: RetryIdentity::None,
            operation,
            ..first.clone()
        })
    }

    fn grant_operation(&self, verb: Verb, dice: &mut Dice) -> Option<Operation> {
        let needs_item = matches!(verb, Verb::Done | Verb::Fail) && !dice.one_in(10);
        let fits = |grant: &&Grant| !needs_item || !grant.key().queue().is_empty();
        let grant = dice.among(&Vec::from_iter(self.grants.iter().filter(fits)))?;
        let key = dice.among(&Vec::from_iter(grant.parts.iter()))?.key.clone();
        let (fence, ttl_ms, all) = (grant.fence, None, false);
        Some(match verb {
            Verb::Release => Operation::Release { key, fence, all },
            Verb::Renew => Operation::Renew { key, fence, ttl_ms },
            Verb::Adopt => Operation::Adopt { key, fence },
            Verb::Done => Operation::Complete { key, fence },
            Verb::Fail => Operation::FailAttempt { key, fence },
            Verb::Transfer => {
                let (to, _) = dice.among(&self.waiting)?;
                Operation::Transfer { key, fence, to }
            }
            Verb::Convert => Operation::Convert(Convert {
                fence,
                parts: LockSet::one(key, mode(dice)),
                wait_ms: 3000,
            }),
            _ => Operation::Force(Force {
                key,
                fence,
                after_ms: dice.one_of([None, None, Some(300)]),
                cause: cause("it hangs"),
            }),
        })
    }

    fn session_operation(&self, verb: Verb, dice: &mut Dice) -> Option<Operation> {
        if matches!(verb, Verb::Open) {
            return Some(Operation::OpenSession {
                ttl_ms: dice.one_of([3000, 10_000, 30_000]),
                identifier: Bytes::new(),
                threads: dice.one_in(2),
                grace_ms: None,
            });
        }
        let ((session, _), cause) = (dice.among(&self.sessions)?, cause("it hangs"));
        Some(match verb {
            Verb::Close => Operation::CloseSession { session },
            _ => Operation::Kill(Kill { session, cause }),
        })
    }
}

/// A client with a key, which becomes the number of its command.
const NEW_KEY: RetryIdentity = RetryIdentity::Key(RequestId::new(0));

fn operator_operation(verb: Verb, dice: &mut Dice, machine: &Machine) -> Operation {
    let (name, group) = dice.one_of(LIMITS);
    match verb {
        Verb::SetLimit => set_limit(name, group, dice),
        Verb::RemoveLimit => Operation::RemoveLimit {
            name: name.to_owned(),
        },
        Verb::Taint => write_taints(dice, machine),
        Verb::Resize => Operation::Resize {
            key: path("pool"),
            capacity: dice.one_of([1, 2, 3]),
        },
        _ => {
            let closes = machine.shared_config().access(ZONE) == Access::Open && dice.one_in(10);
            let closed = dice.one_of([Access::Draining, Access::Frozen]);
            Operation::Configure(Configure {
                expect: machine.shared_config().version().change,
                by: "olga".to_owned(),
                change: Change::Access {
                    name: "default".to_owned(),
                    access: if closes { closed } else { Access::Open },
                },
            })
        }
    }
}

/// Mostly the name tells whether it is a rate.
fn set_limit(name: &str, group: &str, dice: &mut Dice) -> Operation {
    let has_period = name.starts_with("rate") != dice.one_in(10);
    let name = name.to_owned();
    let group = Group::from_text(group).expect("a group");
    let max = dice.one_of([0, 1, 1, 1, 2, 2, 2, 2, 3, 3, 3, 4]);
    let max = (!dice.one_in(8)).then_some(max);
    if !has_period {
        return Operation::SetLimit { name, group, max };
    }
    Operation::SetRateLimit {
        name,
        group,
        max,
        period_ms: dice.one_of([2000, 2000, 2000, 700]),
    }
}

/// Mostly on what is offered or on a channel, or else on an ordinary lock or on all paths.
fn write_taints(dice: &mut Dice, machine: &Machine) -> Operation {
    let taints = taints(dice.one_in(3));
    let key = match dice.one_in(8) {
        true => Key::for_path_prefix("").expect("a prefix"),
        false if dice.one_in(4) => path("a"),
        false => offered_lock(machine).unwrap_or_else(|| channel(dice)),
    };
    if dice.one_in(3) {
        let removed = taints.is_empty().then_some("down");
        let edit = TagEdit::taints(key, taints).removing(removed.as_slice());
        return Operation::EditTags {
            edit: edit.expect("a name"),
        };
    }
    if key.path_prefix().is_some() {
        return Operation::TaintPrefix {
            prefix: key,
            taints,
        };
    }
    Operation::Write(Write {
        taints: Some(taints),
        ..Write::on(key)
    })
}

/// An ordinary lock, or a channel of the first queue, that is offered to a claim.
fn offered_lock(machine: &Machine) -> Option<Key> {
    let channel = |pairs| Key::channel(QUEUES[0], Key::from_pair_list(pairs).ok().as_ref());
    let channels = PAIRS.into_iter().flat_map(channel);
    [path("a")].into_iter().chain(channels).find(|key| {
        let lock = query::inspect_lock(machine, ZONE, key, machine.stamp());
        let first = lock
            .waiters
            .first()
            .and_then(|it| machine.ticket_view(ZONE, it.ticket));
        first.is_some_and(|it| it.offered)
    })
}

fn next_item(dice: &mut Dice) -> LockSet {
    let selected = dice.one_of(SELECTED);
    let selected = dice.one_in(4).then_some(selected);
    let selector = selected.map(|text| Selector::parse(text).expect("a selector"));
    let order = dice.one_of(ChannelOrder::ALL);
    LockSet::next_item(queue(dice), selector.as_ref(), order).expect("a name")
}

/// Mostly the first queue.
fn queue(dice: &mut Dice) -> &'static str {
    QUEUES[usize::from(dice.one_in(6))]
}

fn channel(dice: &mut Dice) -> Key {
    Key::channel(queue(dice), Some(&pairs(dice))).expect("a channel")
}

fn pairs(dice: &mut Dice) -> Key {
    Key::from_pair_list(dice.one_of(PAIRS)).expect("pairs")
}

fn path(path: &str) -> Key {
    Key::from_path(path).expect("a path")
}

fn mode(dice: &mut Dice) -> Mode {
    dice.one_of([Mode::Exclusive, Mode::Shared])
}

/// The only taint, or none.
fn taints(is_down: bool) -> Tags {
    let down = || Tags::from_text(r#"{down="yes"}"#).expect("a taint");
    if is_down { down() } else { Tags::NONE }
}
