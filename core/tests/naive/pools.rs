//! Holds each grant and offer of a device against `oracle`. The machine may choose among equally good devices.
//!
//! Claims name only two candidates, which need not match. With a budget of one, commands arrive in the middle
//! of sweeps and reviews. The machine is replaced by its snapshot after each entry.

use crate::input::{Input, Kind};
use crate::run::restored;
use crate::seeds;
use oracle::{Claim, DEVICE_COUNT, LABELS, Lab, Lease, SELECTORS, Wanted};
use proptest::prelude::*;
use std::collections::BTreeMap;
use steps::{NewClaim, Step, Waiting};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Boot, NodeId, RequestId, TicketId, ZoneId};
use tenure_core::base::limits::{LEASE_MS_MAX, WAIT_MS_MAX};
use tenure_core::machine::{Limits, Machine};
use tenure_core::protocol::answer::{Answer, Event, Grant, Refusal};
use tenure_core::protocol::command::{
    Acquire, Command, CommandId, Lifetime, Mode, Operation, RetryIdentity, Validity, Write,
};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::pool::Pool;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::Selector;

mod oracle;
mod steps;

const TAINT: &str = "broken=yes";

fn key_of(device: usize) -> Key {
    Key::from_path(&format!("d/{device}")).unwrap()
}

fn devices_of(locks: &LockSet) -> Vec<usize> {
    (0..DEVICE_COUNT)
        .filter(|it| locks.of(&key_of(*it)).is_some())
        .collect()
}

fn request_for(new: &NewClaim, owner: String) -> Acquire {
    let ttl_ms = if new.is_long { LEASE_MS_MAX } else { 3_000_000 };
    let naming = |devices: Vec<usize>| Acquire {
        wait_ms: if new.waiting == Waiting::Never {
            0
        } else {
            WAIT_MS_MAX
        },
        owner: Some(owner.into()),
        ..Acquire::of(
            LockSet::alike(devices.into_iter().map(key_of), Mode::Exclusive).unwrap(),
            Lifetime::Lease { ttl_ms },
        )
    };
    let detached = new.waiting == Waiting::Detached;
    match &new.wanted {
        Wanted::Named(names) => Acquire {
            tolerates: Tags::from_text(TAINT).unwrap(),
            detached: detached && names.len() == 1,
            ..naming(names.clone())
        },
        Wanted::Pool { selector, count } => Acquire {
            any: u8::try_from(new.candidate % 2).ok(),
            count: u8::try_from(*count).ok(),
            pool: Pool::with_labels(Selector::parse(SELECTORS[*selector]).unwrap()).map(Box::new),
            detached,
            ..naming(
                (new.candidate..)
                    .take(2.max(*count))
                    .map(|it| it % DEVICE_COUNT)
                    .collect(),
            )
        },
    }
}

struct Run {
    machine: Machine,
    limits: Limits,
    now: u64,
    lab: Lab,
    /// The lab after the last entry.
    before: Lab,
    requests: BTreeMap<TicketId, Command>,
}

impl Run {
    fn new(expiry_batch: usize) -> Self {
        let limits = Limits {
            expiry_batch,
            history: 64,
            ..Limits::default()
        };
        let mut run = Self {
            machine: Machine::with_limits(limits),
            limits,
            now: 0,
            lab: Lab::default(),
            before: Lab::default(),
            requests: BTreeMap::new(),
        };
        run.apply(Kind::Lead, None);
        for (device, label) in [1, 2, 1, 3, 1, 2].into_iter().enumerate() {
            run.step(&Step::Label { device, label });
        }
        run
    }

    fn command(&self, client: RetryIdentity, operation: Operation) -> Command {
        let command_id = CommandId {
            node: NodeId::new(1),
            boot: Boot::new(1),
            seq: self.machine.applied().get(),
        };
        Command {
            zone: ZoneId::default(),
            principal: "".into(),
            client,
            command_id,
            validity: Validity::ALWAYS,
            operation,
        }
    }

    fn execute(&mut self, operation: Operation) {
        self.apply(
            Kind::Batch,
            Some(self.command(RetryIdentity::None, operation)),
        );
    }

    fn step(&mut self, step: &Step) {
        let tickets = self.lab.claims.iter().map(|it| it.ticket);
        let nth = |number: usize| tickets.cycle().nth(number);
        match *step {
            Step::Claim(ref new) => self.claim(new),
            Step::Release(device) => {
                let Some(Lease { fence, .. }) = self.lab.devices[device].lease else {
                    return;
                };
                self.lab.end_lease(fence);
                self.execute(Operation::Release {
                    key: key_of(device),
                    fence,
                    all: true,
                });
            }
            Step::Label { device, label } => {
                self.lab.devices[device].label = label;
                self.execute(Operation::Write(Write {
                    labels: Tags::from_text(LABELS[label]).ok(),
                    ..Write::on(key_of(device))
                }));
            }
            Step::Taint { device, is_set } => {
                self.lab.devices[device].is_tainted = is_set;
                let taints = Tags::from_text(if is_set { TAINT } else { "" }).ok();
                self.execute(Operation::Write(Write {
                    taints,
                    ..Write::on(key_of(device))
                }));
            }
            Step::Confirm(number) => {
                let offered = self.lab.claims.iter().filter(|it| !it.offer.is_empty());
                let Some(ticket) = offered.cycle().nth(number).map(|it| it.ticket) else {
                    return;
                };
                self.execute(Operation::Confirm { ticket });
            }
            Step::Cancel(number) => {
                let Some(ticket) = nth(number) else { return };
                self.execute(Operation::Cancel { ticket });
            }
            Step::Disconnect(number) => {
                let Some(ticket) = nth(number) else { return };
                self.execute(Operation::CallerLeft {
                    ticket,
                    last: self.machine.applied().get(),
                    returns: false,
                });
            }
            Step::Retry(number) => {
                let Some(first) = nth(number).map(|it| self.requests[&it].clone()) else {
                    return;
                };
                self.apply(
                    Kind::Batch,
                    Some(self.command(first.client, first.operation)),
                );
            }
            Step::Wait(seconds) => {
                self.now += seconds * 1_000_000_000;
                let is_finished = (0..5_000).any(|_| {
                    self.apply(Kind::Noop, None);
                    self.is_idle()
                });
                assert!(is_finished, "all work ends");
            }
        }
    }

    fn is_idle(&self) -> bool {
        self.machine.next_deadline() != Some(self.machine.stamp())
    }

    fn claim(&mut self, new: &NewClaim) {
        let claim = Claim {
            ticket: TicketId::default(),
            wanted: new.wanted.clone(),
            since: self.now + 1,
            is_long: new.is_long,
            is_away: false,
            offer: Vec::new(),
        };
        let must_get = self.is_idle() && self.lab.can_serve(&claim);
        self.lab.claims.push(claim);
        let client = RetryIdentity::Key(RequestId::new(self.now.into()));
        let request = Operation::Acquire(request_for(new, self.now.to_string()));
        let answer = self.apply(Kind::Batch, Some(self.command(client, request)));
        assert!(
            !(must_get && matches!(answer, Some(Answer::Refused(_)))),
            "no claim is refused beside a free device: {answer:?}"
        );
    }

    /// Applies an entry, follows its events, and checks them. Returns the answer to its command.
    fn apply(&mut self, kind: Kind, command: Option<Command>) -> Option<Answer> {
        self.now += 1;
        let input = Input {
            kind,
            stamp: self.now,
            commands: Vec::from_iter(command),
        };
        let mut events = Vec::new();
        self.machine.apply(
            self.machine.applied().next(),
            &input.entry(1, Level::LATEST),
            &mut events,
        );
        assert_eq!(self.machine.audit(), Ok(()));
        self.machine.begin_snapshot();
        self.machine = restored(&mut self.machine, self.limits);
        let mut served = Vec::new();
        let mut result = None;
        for event in events {
            match event {
                Event::Lost { fence, .. } => self.lab.end_lease(fence),
                Event::Ended { ticket, answer } => served.extend(self.end_claim(ticket, &answer)),
                Event::Answered { answer, .. } => {
                    served.extend(self.on_answer(&input.commands[0], &answer));
                    result = Some(answer);
                }
                _ => {}
            }
        }
        for claim in &mut self.lab.claims {
            let view = self.machine.ticket_view(ZoneId::default(), claim.ticket);
            claim.is_away = view.as_ref().is_none_or(|it| it.passed_over);
            let offer = view
                .filter(|it| it.offered)
                .map(|it| devices_of(&it.parts))
                .unwrap_or_default();
            if offer != std::mem::replace(&mut claim.offer, offer.clone()) && !offer.is_empty() {
                served.push(claim.clone());
            }
        }
        self.check(&served);
        self.before = self.lab.clone();
        result
    }

    fn on_answer(&mut self, command: &Command, answer: &Answer) -> Option<Claim> {
        assert!(
            !matches!(answer, Answer::Refused(Refusal::Invalid { .. })),
            "{answer:?}"
        );
        let new = self
            .lab
            .claims
            .last_mut()
            .filter(|it| it.ticket == TicketId::default())?;
        let (Answer::Queued { ticket, .. } | Answer::BookingQueued { ticket, .. }) = answer else {
            return self.end_claim(TicketId::default(), answer);
        };
        new.ticket = *ticket;
        self.requests.insert(*ticket, command.clone());
        None
    }

    /// Returns the claim with its devices as an offer, if it got them without one.
    fn end_claim(&mut self, ticket: TicketId, answer: &Answer) -> Option<Claim> {
        let claim = self
            .lab
            .claims
            .extract_if(.., |it| it.ticket == ticket)
            .next()
            .unwrap();
        let Answer::Granted(Grant { parts, fence, .. }) = answer else {
            return None;
        };
        let offer = devices_of(parts);
        for device in &offer {
            let lease = Lease {
                fence: *fence,
                since: self.now,
                is_long: claim.is_long,
            };
            assert!(self.lab.devices[*device].lease.replace(lease).is_none());
        }
        self.check_devices_match(&claim, &offer);
        (offer != claim.offer).then_some(Claim { offer, ..claim })
    }

    /// An entry first continues earlier work, so a claim may have been served before its command.
    fn check_devices_match(&self, claim: &Claim, devices: &[usize]) {
        let all_match = |lab: &Lab| devices.iter().all(|it| lab.can_use(claim, *it));
        assert!(
            devices.len() == claim.count() && (all_match(&self.lab) || all_match(&self.before)),
            "a claim gets matching devices: {claim:?} {devices:?}"
        );
    }

    fn check(&self, served: &[Claim]) {
        for claim in served {
            self.check_devices_match(claim, &claim.offer);
            for device in &claim.offer {
                let mut overtaken = self.lab.needed_before(claim, *device);
                overtaken.retain(|it| self.before.needed_before(claim, *device).contains(it));
                assert_eq!(
                    overtaken,
                    [],
                    "claims are served in order: {claim:?} {:?}",
                    self.lab
                );
            }
        }
        let missed = self.lab.claims.iter().find(|it| self.lab.can_serve(it));
        assert!(
            !self.is_idle() || missed.is_none(),
            "no device is idle beside its claim: {missed:?} {:?}",
            self.lab
        );
    }
}

proptest! {
    #![proptest_config(seeds::config(48))]

    #[test]
    fn a_pool_keeps_its_promise_with_any_budget(steps in steps::steps(), budget in prop::sample::select(&[1, 1, 4, 256][..])) {
        let mut run = Run::new(budget);
        for step in steps.iter().chain([&Step::Wait(0)]) {
            run.step(step);
        }
    }
}
