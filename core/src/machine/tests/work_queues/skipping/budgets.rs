//! The same random history with a tiny and with a huge budget for searches.

use super::*;
use alloc::collections::BTreeMap;

const TENANTS: u64 = 12;

/// A machine, and what its clients have been told, by the number of their command.
struct Run {
    world: World,
    rng: Rng,
    waiting: BTreeMap<TicketId, usize>,
    grants: BTreeMap<usize, Granted>,
    outcomes: BTreeMap<usize, String>,
}

impl Run {
    fn random_below(&mut self, bound: u64) -> u64 {
        self.rng.below(bound)
    }

    fn random_pairs(&mut self) -> String {
        let (host, site, tenant) = (
            self.random_below(3),
            self.random_below(2),
            self.random_below(TENANTS),
        );
        format!("host={host}u8, site={site}u8, tenant={tenant}u8")
    }

    fn random_operation(&mut self) -> Operation {
        let (text, wait_ms) = (self.random_pairs(), self.random_below(2) * 3_600_000);
        let (host, max) = (self.random_below(5), self.random_below(3) as u32);
        match self.random_below(32) {
            0..9 => push_to(&text, max as u8),
            9..18 => {
                let selector = format!("host={host}u8");
                let selector = if host == 4 { "" } else { &selector };
                take_by(
                    selector,
                    ChannelOrder::ALL[self.random_below(4) as usize],
                    wait_ms,
                )
            }
            18..20 => job(&text, wait_ms),
            20 => taint(&text, if max == 0 { "{gpu=1u8}" } else { "" }),
            21 | 22 => set("per-tenant", "tenant", Some(max)),
            23 => set("per-site", "site", Some(3 * max + 1)),
            24 => set("per-tenant/own", "host=0u8", Some(max)),
            25 => {
                let name = ["per-tenant/own", "per-site", "per-tenant"][max as usize].into();
                Operation::RemoveLimit { name }
            }
            _ => {
                let nth = self.random_below(self.grants.len().max(1) as u64) as usize;
                let number = self.grants.keys().nth(nth).copied();
                match number.and_then(|number| self.grants.remove(&number)) {
                    Some(grant) if max > 0 && !grant.key().queue().is_empty() => done(&grant),
                    Some(grant) => release_grant(&grant),
                    None => take(),
                }
            }
        }
    }

    fn record_answer(&mut self, number: usize, answer: Answer) {
        let outcome = match answer {
            Answer::Queued { ticket, .. } => {
                self.waiting.insert(ticket, number);
                "waits".into()
            }
            Answer::Granted(grant) => {
                let key = grant.key().to_string();
                self.grants.insert(number, grant);
                key
            }
            Answer::Refused(refusal) => format!("{:?}", core::mem::discriminant(&refusal)),
            _ => return,
        };
        self.outcomes.insert(number, outcome);
    }

    /// Applies a command and all that it causes. Offers are confirmed in the order of arrival.
    fn step(&mut self, number: usize) -> Operation {
        let operation = self.random_operation();
        let (answer, mut events) = self.world.decide(RetryIdentity::None, &operation);
        self.record_answer(number, answer);
        if number.is_multiple_of(16) {
            self.world.restart();
        }
        events.extend(self.world.finish_work());
        let mut offered = offers(&events);
        offered.sort();
        for ticket in offered {
            events.extend(self.world.run(&Operation::Confirm { ticket }));
        }
        for (ticket, answer) in ended_tickets(&events) {
            self.record_answer(self.waiting[&ticket], answer);
        }
        operation
    }
}

/// A machine with a backlog behind a limit.
fn begin(seed: u64, search_steps: usize) -> Run {
    let mut run = Run {
        world: World::with_limits(Limits {
            search_steps,
            ..Limits::default()
        }),
        rng: Rng::new(Seed::new(seed)),
        waiting: BTreeMap::new(),
        grants: BTreeMap::new(),
        outcomes: BTreeMap::new(),
    };
    run.world.audits = false;
    run.world.set_limit("per-tenant", "tenant", 0);
    let backlog: Vec<String> = (0..40).map(|_| run.random_pairs()).collect();
    run.world.load(backlog.iter().map(|text| push_to(text, 0)));
    run
}

#[test]
fn a_tiny_budget_delays_results_and_changes_none() {
    for seed in crate::base::test_case_counts::sample_cases(0..24) {
        let (mut tiny, mut huge) = (begin(seed, 1), begin(seed, 1 << 30));
        for number in 0..200 {
            let (operation, _) = (tiny.step(number), huge.step(number));
            let both = tiny.outcomes.iter().zip(&huge.outcomes);
            let different: Vec<_> = both.filter(|(tiny, huge)| tiny != huge).collect();
            assert_eq!(different, [], "seed {seed}, step {number}: {operation:?}");
        }
        assert!(tiny.world.machine.applied() > huge.world.machine.applied());
    }
}
