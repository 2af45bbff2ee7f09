//! Random commands that do not wait for the work of earlier ones, beside a machine from a snapshot.

use super::*;
use crate::config::{Change, Right, Rule, UserQuota, Verb};
use crate::machine::tests::snapshots::WrittenSnapshot;
use crate::protocol::command;
use crate::protocol::key::parse_pattern;
use crate::protocol::log_codec::{self, LevelNotice};
use alloc::collections::{BTreeMap, BTreeSet};
use proptest::prelude::proptest;

const HOUR_MS: u64 = 3_600_000;

struct Run {
    world: World,
    twin: Machine,
    rng: Rng,
    session: SessionId,
    sent: u64,
    has_rule: bool,
    /// The waiting claims and their zones.
    waiting: BTreeMap<TicketId, u32>,
    offered: Vec<TicketId>,
    grants: Vec<Granted>,
    /// The commands of the user without rights, its claims, and those that a change has forbidden.
    of_ann: BTreeSet<u64>,
    claims_of_ann: BTreeSet<TicketId>,
    forbidden: BTreeSet<TicketId>,
    removals: BTreeSet<u64>,
    zones: BTreeMap<u64, u32>,
}

impl Run {
    fn random_below(&mut self, bound: u8) -> u8 {
        self.rng.below(bound.into()).try_into().unwrap()
    }

    fn random_index(&mut self, len: usize) -> usize {
        self.rng.below(len as u64).try_into().unwrap()
    }

    fn random_ticket(&mut self) -> TicketId {
        let nth = self.random_index(self.waiting.len().max(1));
        let found = self.waiting.iter().nth(nth);
        let (ticket, zone) = found.map(|(a, b)| (*a, *b)).unwrap_or_default();
        self.world.zone = zone;
        ticket
    }

    fn claim(&mut self, text: &str) -> (RetryIdentity, Operation) {
        let wait_ms = [0, 20, 300, HOUR_MS, HOUR_MS][self.random_index(5)];
        let (host, n) = (
            self.random_below(5),
            1 + u32::from(self.random_below(5) / 4),
        );
        let selector = format!("host={host}u8");
        let selector = if host == 4 { "" } else { &selector };
        let mut acquire = match self.random_below(2) {
            0 => worker(selector, ChannelOrder::ALL[self.random_index(4)], 0),
            _ => Acquire::of(LockSet::one(pairs(text).limited(n).unwrap(), Shared), LEASE),
        };
        (acquire.wait_ms, acquire.priority) = (wait_ms, self.random_below(10) / 9);
        self.sent += 1;
        let client = match self.random_below(3) {
            0 if self.world.zone == 0 => {
                acquire.life = Lifetime::Session;
                numbered(self.session, self.sent, self.sent - 1)
            }
            1 => key(self.sent.into()),
            _ => RetryIdentity::None,
        };
        if client.session().is_none() && self.random_below(3) == 0 {
            self.world.principal = "ann";
            self.of_ann.insert(self.world.seq + 1);
        }
        (client, Operation::Acquire(acquire))
    }

    fn change_of_rights(&mut self) -> Operation {
        let right = Right {
            verb: Verb::Lock,
            locks: parse_pattern("other").unwrap(),
            zone: None,
            quota: UserQuota::NONE,
        };
        let user = "ann".into();
        let change = if self.has_rule {
            self.removals.insert(self.world.seq + 1);
            Change::Disallow(Rule { user, right })
        } else {
            Change::Allow(Rule { user, right })
        };
        let (expect, by) = (
            self.world.machine.shared_config().version().change,
            "bob".into(),
        );
        Operation::Configure(command::Configure { expect, by, change })
    }

    fn random_command(&mut self) -> (RetryIdentity, Operation) {
        (self.world.zone, self.world.principal) = (u32::from(self.random_below(8) / 7), "");
        let (host, site, tenant) = (
            self.random_below(3),
            self.random_below(2),
            self.random_below(12),
        );
        let text = format!("host={host}u8, site={site}u8, tenant={tenant}u8");
        let max = u32::from(self.random_below(3));
        let operation = match self.random_below(50) {
            0..8 => push_to(&text, self.random_below(3)),
            8..26 => return self.claim(&text),
            26 => taint(&text, if max == 0 { "{gpu=1u8}" } else { "" }),
            27..30 => set("per-tenant", "tenant", Some(max.max(site.into()))),
            30 => set("per-site", "site", Some(3 * max + 1)),
            31 => set("per-tenant/own", "host=0u8", Some(max)),
            32 => set("per-tenant/one", "tenant=1u8", Some(max)),
            33 if site == 0 => set("all", r#"_queue="q""#, Some(4 * max)),
            33 | 34 => {
                let names = ["per-tenant/own", "per-tenant/one", "per-site", "all"];
                let name = names.get(usize::from(tenant % 4)).filter(|_| tenant < 11);
                let name = (*name.unwrap_or(&"per-tenant")).into();
                Operation::RemoveLimit { name }
            }
            35 => self.change_of_rights(),
            36 => Operation::Cancel {
                ticket: self.random_ticket(),
            },
            37 => Operation::CallerLeft {
                ticket: self.random_ticket(),
                last: self.world.seq,
                returns: max == 0,
            },
            38 => Operation::Confirm {
                ticket: self.random_ticket(),
            },
            _ if self.grants.is_empty() => take(),
            _ => {
                let nth = self.random_index(self.grants.len());
                let grant = self.grants.swap_remove(nth);
                self.world.zone = grant.zone.get();
                match max {
                    _ if grant.key().queue().is_empty() => release_grant(&grant),
                    0 => release_grant(&grant),
                    1 if site == 0 => fail(&grant),
                    _ => done(&grant),
                }
            }
        };
        (RetryIdentity::None, operation)
    }

    fn record_event(&mut self, event: Event) {
        match event {
            Event::Answered { command_id, answer } => match answer {
                Answer::Queued { ticket, .. } => {
                    self.waiting.insert(ticket, self.zones[&command_id.seq]);
                    if self.of_ann.contains(&command_id.seq) {
                        self.claims_of_ann.insert(ticket);
                    }
                }
                Answer::Granted(grant) => self.grants.push(grant),
                Answer::Configured { .. } => {
                    self.has_rule = !self.removals.contains(&command_id.seq);
                    if !self.has_rule {
                        self.forbidden.append(&mut self.claims_of_ann);
                    }
                }
                _ => {}
            },
            Event::Offered { ticket } | Event::PassedOver { ticket } => self.offered.push(ticket),
            Event::Ended { ticket, answer } => {
                self.waiting.remove(&ticket);
                if let Answer::Granted(grant) = answer {
                    assert!(!self.forbidden.contains(&ticket));
                    self.grants.push(grant);
                }
            }
            _ => {}
        }
    }

    fn encode(&mut self, client: RetryIdentity, operation: Operation) -> Bytes {
        self.zones.insert(self.world.seq + 1, self.world.zone);
        self.world.encode(Validity::ALWAYS, client, operation)
    }

    fn apply(&mut self, commands: &[Bytes]) {
        let entry = Entry::new(EntryKind::Batch, self.world.stamp(), commands);
        let (events, mut same) = (self.world.apply(&entry), Vec::new());
        let slot = self.world.machine.applied();
        self.twin.apply(slot, &entry, &mut same);
        assert_eq!(events, same);
        events
            .into_iter()
            .for_each(|event| self.record_event(event));
    }

    fn step(&mut self) {
        let mut commands = Vec::new();
        for ticket in core::mem::take(&mut self.offered) {
            if let (Some(zone), 1..) = (self.waiting.get(&ticket).copied(), self.random_below(12)) {
                (self.world.zone, self.world.principal) = (zone, "");
                commands.push(self.encode(RetryIdentity::None, Operation::Confirm { ticket }));
            }
        }
        for _ in 0..self.random_below(7) {
            let (client, operation) = self.random_command();
            commands.push(self.encode(client, operation));
        }
        self.world.ms += [0, 1, 1, 4, 12, 150][self.random_index(6)];
        self.apply(&commands);
        if self.random_below(8) == 0 {
            assert_eq!(self.twin.state_hash(), self.world.machine.state_hash());
            self.restore_twin();
        }
    }

    fn restore_twin(&mut self) {
        let limits = self.world.machine.limits;
        self.twin = WrittenSnapshot::from_machine(&mut self.twin)
            .restored(limits, 7)
            .unwrap();
    }

    fn finish_work(&mut self, gap_ms: u64) {
        for _ in 0..3000 {
            if !self.world.has_work() {
                return assert_eq!(self.world.machine.audit(), Ok(()));
            }
            self.world.ms += gap_ms;
            self.apply(&[]);
        }
        panic!("the work never ends");
    }
}

fn run(seed: u32) {
    let mut world = config::world();
    world.machine.limits.expiry_batch = [1, 2, 5, 256][seed as usize % 4];
    world.machine.limits.search_steps = [1, 6, 64][seed as usize % 3];
    let level = [Level::IN_TIME, Level::LATEST][usize::from(!seed.is_multiple_of(5))];
    world.lead(Fence::new(1 << 20), level);
    world.principal = "";
    world.set_limit("per-tenant", "tenant", 1);
    let session = world.session(HOUR_MS, "s");
    let limits = world.machine.limits;
    let twin = WrittenSnapshot::from_machine(&mut world.machine)
        .restored(limits, 7)
        .unwrap();
    let mut run = Run {
        world,
        twin,
        rng: Rng::new(Seed::new(seed.into())),
        session,
        sent: 0,
        has_rule: false,
        waiting: BTreeMap::new(),
        offered: Vec::new(),
        grants: Vec::new(),
        of_ann: BTreeSet::new(),
        claims_of_ann: BTreeSet::new(),
        forbidden: BTreeSet::new(),
        removals: BTreeSet::new(),
        zones: BTreeMap::new(),
    };
    for number in 1..=300 {
        run.world.audits = number % 4 == 0;
        run.step();
        if number == 100 {
            let level = Level::SENDER_TIME.get();
            run.apply(&[log_codec::encode_level_notice(LevelNotice::Raise { level })]);
        }
        if number % 30 == 0 {
            run.world.audits = false;
            run.finish_work([0, 3, 20][number / 30 % 3]);
        }
    }
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(8))]

    #[test]
    fn mixed_work_ends_and_a_machine_from_a_snapshot_agrees(seed: u32) {
        run(seed);
    }
}
