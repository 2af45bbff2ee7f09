//! Holds each grant and offer of a device against `oracle`. The machine may choose among equally good devices.
//!
//! Claims name only two candidates, which need not match. With a budget of one, commands arrive in the middle
//! of sweeps and reviews. The machine is replaced by its snapshot after each entry. Meanwhile an admin makes
//! every kind of change, and a claim may end only for a reason that the oracle knows.

use crate::input::{Input, Kind, Log, remove_later_commands};
use crate::run::{cluster, restored};
use crate::seeds;
use access::{KEY_USERS, Permission, SIGN_IN_USER, account_of};
use changes::{CHANGE_NAMES, Edit, name_of};
use oracle::{Claim, DEVICE_COUNT, LABELS, Lab, Lease, SELECTORS, Wanted};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use std::collections::{BTreeMap, BTreeSet};
use steps::{NewClaim, Step, Waiting};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Boot, NodeId, RequestId, TicketId, ZoneId};
use tenure_core::base::limits::{LEASE_MS_MAX, PRIORITY_MAX, WAIT_MS_MAX};
use tenure_core::config::{Access, Verb};
use tenure_core::machine::{Limits, Machine};
use tenure_core::protocol::answer::{Answer, Event, Grant, Refusal};
use tenure_core::protocol::command::{
    Acquire, Command, CommandId, Configure, Lifetime, Mode, Operation, RetryIdentity, Validity,
    Write,
};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::pool::Pool;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::Selector;

mod access;
mod changes;
mod oracle;
mod steps;

const TAINT: &str = "broken=yes";

fn key_of(device: usize) -> Key {
    Key::from_path(&format!("d/{}/{device}", device / 3)).unwrap()
}

fn devices_of(locks: &LockSet) -> Vec<usize> {
    (0..DEVICE_COUNT)
        .filter(|it| locks.of(&key_of(*it)).is_some())
        .collect()
}

/// `None` if a server would refuse the request, for lack of a permission.
fn request_for(new: &NewClaim, owner: String, lab: &Lab) -> Option<Acquire> {
    let ttl_ms = if new.is_long { LEASE_MS_MAX } else { 3_000_000 };
    let naming = |devices: Vec<usize>| Acquire {
        wait_ms: if new.waiting == Waiting::Never {
            0
        } else {
            WAIT_MS_MAX
        },
        owner: Some(owner.into()),
        priority: new.priority,
        ..Acquire::of(
            LockSet::alike(devices.into_iter().map(key_of), Mode::Exclusive).unwrap(),
            Lifetime::Lease { ttl_ms },
        )
    };
    let detached = new.waiting == Waiting::Detached;
    let is_permitted = |device: &usize| lab.settings.permits(new.user, *device);
    let mut request = match &new.wanted {
        Wanted::Named(names) => Acquire {
            tolerates: Tags::from_text(TAINT).unwrap(),
            detached: detached && names.len() == 1,
            ..naming(names.iter().all(is_permitted).then(|| names.clone())?)
        },
        Wanted::Pool { selector, count } => {
            let all = (0..DEVICE_COUNT).map(|step| (new.candidate + step) % DEVICE_COUNT);
            let candidates = Vec::from_iter(all.filter(is_permitted).take(2.max(*count)));
            Acquire {
                any: u8::try_from(new.candidate % 2).ok(),
                count: u8::try_from(*count).ok(),
                pool: Pool::with_labels(Selector::parse(SELECTORS[*selector]).unwrap())
                    .map(Box::new),
                detached,
                ..naming((candidates.len() >= *count).then_some(candidates)?)
            }
        }
    };
    if request.detached && account_of(new.user) == SIGN_IN_USER {
        request.trust_rule = lab.settings.trust_rule;
    }
    lab.settings.authenticates(new.user).then_some(request)
}

struct Run {
    machine: Machine,
    limits: Limits,
    now: u64,
    lab: Lab,
    /// The lab after the last entry.
    before: Lab,
    requests: BTreeMap<TicketId, Command>,
    level: Level,
    /// Whether time passes in this step, so that any claim may end.
    is_time_passing: bool,
    /// The cases that have occurred, and the changes that were made while claims waited.
    marks: BTreeSet<&'static str>,
    inputs: Vec<Input>,
}

impl Run {
    fn new(level: Level, expiry_batch: usize, permissions: &[Permission]) -> Self {
        let limits = Limits {
            expiry_batch,
            history: 64,
            ..Limits::default()
        };
        let mut run = Self {
            machine: Machine::with_limits(limits).with_genesis(cluster()),
            limits,
            now: 0,
            lab: Lab::default(),
            before: Lab::default(),
            requests: BTreeMap::new(),
            level,
            is_time_passing: false,
            marks: BTreeSet::new(),
            inputs: Vec::new(),
        };
        run.apply(Kind::Lead, None, None);
        for (device, label) in [1, 2, 1, 3, 1, 2].into_iter().enumerate() {
            run.step(&Step::Label { device, label });
        }
        let keys = (0..KEY_USERS.len()).map(|user| Edit::AddKey {
            user,
            is_only: false,
        });
        for edit in keys
            .chain([Edit::Trust])
            .chain(permissions.iter().copied().map(Edit::Allow))
        {
            run.configure(edit);
        }
        run
    }

    fn command(&self, user: &'static str, client: RetryIdentity, operation: Operation) -> Command {
        let command_id = CommandId {
            node: NodeId::new(1),
            boot: Boot::new(1),
            seq: self.machine.applied().get(),
        };
        Command {
            zone: ZoneId::default(),
            principal: user.into(),
            client,
            command_id,
            validity: Validity::ALWAYS,
            operation,
        }
    }

    fn execute(&mut self, operation: Operation) {
        let command = self.command(access::LOCAL, RetryIdentity::None, operation);
        self.apply(Kind::Batch, Some(command), None);
    }

    fn configure(&mut self, edit: Edit) {
        let config = self.machine.shared_config();
        let Some(change) = edit.to_change(&self.lab, config) else {
            return;
        };
        let configure = Operation::Configure(Configure {
            expect: config.version().change,
            by: "olga".into(),
            change,
        });
        let command = self.command(access::LOCAL, RetryIdentity::None, configure);
        self.apply(Kind::Batch, Some(command), Some(edit));
    }

    fn retry(&mut self, ticket: TicketId) {
        let claim = self.lab.claim(ticket);
        if claim.is_surely_permitted(&self.lab.settings)
            && self.lab.settings.authenticates(claim.user)
        {
            let first = self.requests[&ticket].clone();
            let command = self.command(claim.user, first.client, first.operation);
            self.apply(Kind::Batch, Some(command), None);
        }
    }

    fn wait(&mut self, seconds: u64) {
        self.now += seconds * 1_000_000_000;
        self.is_time_passing = seconds > 0;
        let is_finished = (0..5_000).any(|_| {
            self.apply(Kind::Noop, None, None);
            self.is_idle()
        });
        assert!(is_finished, "all work ends");
        self.is_time_passing = false;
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
            Step::Retry(number) => nth(number)
                .into_iter()
                .for_each(|ticket| self.retry(ticket)),
            Step::Configure(edit) => self.configure(edit),
            Step::Upgrade => {
                self.level = Level::LATEST;
                self.lab.resuming_at_level_6.clear();
                self.apply(Kind::Upgrade, None, None);
            }
            Step::Wait(seconds) => self.wait(seconds),
        }
    }

    fn is_idle(&self) -> bool {
        self.machine.next_deadline() != Some(self.machine.stamp())
    }

    fn claim(&mut self, new: &NewClaim) {
        let Some(request) = request_for(new, self.now.to_string(), &self.lab) else {
            return;
        };
        let claim = Claim {
            ticket: TicketId::default(),
            user: new.user,
            wanted: new.wanted.clone(),
            since: self.now + 1,
            turn: self.now + 1 + u64::from(PRIORITY_MAX - new.priority) * 60_000_000_000,
            is_long: new.is_long,
            is_booking: request.detached,
            may_end: false,
            must_end: false,
            is_away: false,
            offer: Vec::new(),
        };
        let before = self.is_idle().then(|| self.lab.clone());
        self.lab.claims.push(claim.clone());
        let client = RetryIdentity::Key(RequestId::new(self.now.into()));
        let command = self.command(new.user, client, Operation::Acquire(request));
        let answer = self.apply(Kind::Batch, Some(command), None).unwrap();
        if let Some(before) = before {
            self.check_answer_to_claim(&before, &claim, &answer);
        }
    }

    /// `lab` is the state that the claim has met.
    fn check_answer_to_claim(&mut self, lab: &Lab, claim: &Claim, answer: &Answer) {
        let settings = &lab.settings;
        let fits = |device: usize| {
            lab.lock_count(claim.user) + claim.count() <= settings.max_locks(claim.user, device)
        };
        let is_open = settings.access == Access::Open;
        let has_room = lab.has_room(claim.user, claim.count());
        let is_right = match (answer, &claim.wanted) {
            (Answer::Refused(Refusal::ZoneClosed), _) => !is_open,
            (Answer::Refused(Refusal::Quota { .. }), _) => settings.has_zone_quota,
            (Answer::Refused(Refusal::UserFull(_)), wanted) => {
                self.marks.insert("user-quota");
                match wanted {
                    Wanted::Named(names) => !names.iter().copied().all(fits),
                    Wanted::Pool { .. } => !has_room,
                }
            }
            (Answer::Refused(_), _) => !(is_open && has_room && lab.can_serve(claim)),
            (Answer::Granted(grant), _) => {
                is_open && devices_of(&grant.parts).into_iter().all(fits)
            }
            (_, Wanted::Named(names)) => is_open && names.iter().copied().all(fits),
            (_, Wanted::Pool { .. }) => {
                is_open
                    && (0..DEVICE_COUNT)
                        .any(|device| settings.permits(claim.user, device) && fits(device))
            }
        };
        assert!(
            is_right,
            "a claim is refused only for a reason, and never beyond a quota: {answer:?} {claim:?} {lab:?}"
        );
    }

    /// Applies an entry, follows its events, and checks them. Returns the answer to its command.
    fn apply(
        &mut self,
        kind: Kind,
        command: Option<Command>,
        edit: Option<Edit>,
    ) -> Option<Answer> {
        self.now += 1;
        let input = Input {
            kind,
            stamp: self.now,
            commands: Vec::from_iter(command),
        };
        let mut events = Vec::new();
        self.machine.apply(
            self.machine.applied().next(),
            &input.entry(1, self.level),
            &mut events,
        );
        self.inputs.push(input.clone());
        assert_eq!(self.machine.audit(), Ok(()));
        self.machine.begin_snapshot();
        self.machine = restored(&mut self.machine, self.limits);
        let is_configured = |event: &Event| {
            matches!(
                event,
                Event::Answered {
                    answer: Answer::Configured { .. },
                    ..
                }
            )
        };
        if let Some(edit) = edit.filter(|_| events.iter().any(is_configured)) {
            self.on_configured(edit);
        }
        let mut served = Vec::new();
        let mut result = None;
        for event in events {
            match event {
                Event::Lost { fence, .. } => self.lab.end_lease(fence),
                Event::Ended { ticket, answer } => {
                    self.check_reason_of_end(ticket, &answer, &input);
                    served.extend(self.end_claim(ticket, &answer));
                }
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
        if self.is_idle() {
            self.check_forbidden_claims_have_ended();
            self.lab.resuming_at_level_6.clear();
        }
        self.check(&served);
        self.before = self.lab.clone();
        result
    }

    fn on_configured(&mut self, edit: Edit) {
        let config = self.machine.shared_config();
        edit.apply_to(&mut self.lab, config, self.machine.level());
        let change = &config.history().next_back().unwrap().change;
        self.marks
            .extend(name_of(change).filter(|_| !self.lab.claims.is_empty()));
    }

    fn check_reason_of_end(&mut self, ticket: TicketId, answer: &Answer, input: &Input) {
        let claim = self.lab.claim(ticket);
        let is_cancelled = input
            .commands
            .iter()
            .any(|command| command.operation == Operation::Cancel { ticket });
        let either = [&self.before.settings, &self.lab.settings];
        let is_right = match answer {
            Answer::Granted(_) => true,
            _ if is_cancelled || self.is_time_passing => true,
            Answer::Refused(Refusal::ZoneClosed) => {
                self.marks.insert("ended-by-freeze");
                !claim.is_booking
                    && either
                        .iter()
                        .any(|settings| settings.access == Access::Frozen)
            }
            _ => {
                self.marks.insert(if claim.must_end {
                    "ended-by-removal"
                } else {
                    "ended-by-permission"
                });
                claim.may_end
                    || claim.is_booking
                        && either
                            .iter()
                            .any(|settings| !claim.is_surely_permitted(settings))
            }
        };
        assert!(
            is_right,
            "a claim ends only for a reason: {answer:?} {claim:?} {:?}",
            self.lab
        );
    }

    fn check_forbidden_claims_have_ended(&mut self) {
        for claim in &mut self.lab.claims {
            let is_forbidden = matches!(claim.wanted, Wanted::Named(_))
                && !claim.is_surely_permitted(&self.lab.settings);
            assert!(
                !claim.must_end && !is_forbidden,
                "a claim ends with its user or permission: {claim:?}"
            );
            claim.may_end = false;
        }
        self.lab.removed_at_level_6.clear();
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
                user: claim.user,
                since: if self.machine.level() >= Level::VERSION_0_6 {
                    claim.since
                } else {
                    self.now
                },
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
            let was_doomed = self
                .before
                .claims
                .iter()
                .any(|old| old.ticket == claim.ticket && old.must_end);
            let is_frozen = [&self.before, &self.lab]
                .iter()
                .all(|lab| lab.settings.access == Access::Frozen);
            assert!(
                !was_doomed && !is_frozen,
                "no removed user or frozen zone is served: {claim:?}"
            );
            for device in &claim.offer {
                let mut overtaken = self.lab.entitled_before(claim, *device);
                overtaken
                    .retain(|ticket| self.before.entitled_before(claim, *device).contains(ticket));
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

/// Pools exist from level 6 on.
fn run_history(level: Level, budget: usize, permissions: &[Permission], steps: &[Step]) -> Run {
    let mut run = Run::new(level, budget, permissions);
    for step in steps.iter().chain([&Step::Wait(0)]) {
        run.step(step);
    }
    run
}

/// The logs of histories without an upgrade.
pub(crate) fn logs(level: Level) -> impl Strategy<Value = Log> {
    let budgets = prop::sample::select(&[1, 4, 256][..]);
    let histories = (budgets, steps::first_permissions(), steps::steps());
    histories.prop_map(move |(budget, permissions, mut steps)| {
        steps.retain(|step| !matches!(step, Step::Upgrade));
        let mut run = run_history(level, budget, &permissions, &steps);
        for input in &mut run.inputs {
            remove_later_commands(&mut input.commands, level);
        }
        Log {
            level,
            limits: run.limits,
            inputs: run.inputs,
        }
    })
}

proptest! {
    #![proptest_config(seeds::config(96))]

    #[test]
    fn a_pool_keeps_its_promise_with_any_budget(
        level in prop::sample::select(&[Level::VERSION_0_5, Level::LATEST, Level::LATEST][..]),
        budget in prop::sample::select(&[1, 1, 4, 256][..]),
        permissions in steps::first_permissions(),
        steps in steps::steps(),
    ) {
        run_history(level, budget, &permissions, &steps);
    }
}

#[test]
fn every_change_meets_waiting_claims() {
    let cases = "user-quota ended-by-freeze ended-by-removal ended-by-permission";
    let mut missing = BTreeSet::from_iter(CHANGE_NAMES.split(' ').chain(cases.split(' ')));
    let mut runner = seeds::fixed_runner();
    let histories = (steps::first_permissions(), steps::steps());
    let is_complete = (0..2_000).any(|_| {
        let (permissions, steps) = histories.new_tree(&mut runner).unwrap().current();
        missing = &missing - &run_history(Level::LATEST, 256, &permissions, &steps).marks;
        missing.is_empty()
    });
    assert!(is_complete, "{missing:?} never occur");
}

/// With a budget of one, device 0 is released before the review has resumed its booking.
#[test]
fn only_level_6_lets_a_pool_claim_overtake_a_booking_that_resumes() {
    let booking = |user, wanted, candidate| {
        Step::Claim(NewClaim {
            user,
            priority: 0,
            wanted,
            candidate,
            waiting: Waiting::Detached,
            is_long: false,
        })
    };
    let pool = |selector, count| Wanted::Pool { selector, count };
    let steps = [
        booking("dfs", Wanted::Named(vec![3, 5]), 0),
        booking("ann", pool(0, 2), 3),
        Step::Configure(Edit::Other {
            kind: 16,
            choice: 1,
        }),
        booking("dfs", pool(2, 1), 1),
        Step::Release(2),
        booking("ann", Wanted::Named(vec![4]), 0),
        booking("qa-1", Wanted::Named(vec![0]), 0),
        Step::Configure(Edit::Access(Access::Frozen)),
        booking("dfs", pool(2, 3), 2),
        Step::Configure(Edit::Access(Access::Open)),
        booking("ann", pool(2, 2), 2),
        Step::Release(4),
    ];
    let everyone_may_lock = Permission {
        user: 0,
        verb: Verb::Lock,
        locks: 0,
        names_zone: false,
        max_locks: None,
        covers_sign_ins: false,
    };
    let holder_at = |level| {
        let run = run_history(level, 1, &[everyone_may_lock], &steps);
        run.lab.devices[0].lease.map(|lease| lease.user)
    };
    assert_eq!(holder_at(Level::VERSION_0_5), Some("ann"));
    assert_eq!(holder_at(Level::VERSION_0_6), Some("qa-1"));
}
