//! What skipped channels cost, and that a search which takes several entries has the same result.

use super::workers::job;
use super::*;
use crate::base::limits::{CLAIM_LIMITS_MAX, SEARCH_STEPS_MAX, SELECTORS_MAX, WORKER_KINDS_MAX};
use crate::machine::store::RELIST_VISITS;
use crate::protocol::log_codec;
use core::ops::Range;
use core::task::Poll;

mod budgets;
mod pair_index;
mod progress;
mod random_commands;
mod reviews;
mod wait_timeouts;

/// With two more pairs, a channel is not indexed.
const FILLER: &str = "a=0u8, b=0u8, c=0u8, d=0u8, e=0u8, f=0u8, g=0u8, h=0u8, i=0u8, j=0u8, k=0u8, l=0u8, m=0u8, o=0u8, p=0u8";
const OUTDATED: Answer = Answer::Refused(Refusal::Outdated);
/// The most visits to records in an entry that searches.
const ENTRY_VISITS_MAX: u64 = (40 + RELIST_VISITS as u64) * SEARCH_STEPS_MAX as u64;

fn channel_of(text: &str) -> Key {
    Key::channel("q", Some(&pairs(text))).unwrap()
}

fn push_to(text: &str, priority: u8) -> Operation {
    let how = PushOptions {
        priority,
        ..PushOptions::default()
    };
    let mut item = push("", text, how);
    if let Operation::Push { channel, .. } = &mut item {
        *channel = channel_of(text);
    }
    item
}

fn taint(text: &str, taints: &str) -> Operation {
    Operation::Write(Write {
        taints: Some(Tags::from_text(taints).unwrap_or(Tags::NONE)),
        ..Write::on(channel_of(text))
    })
}

fn take_by(selector: &str, order: ChannelOrder, wait_ms: u64) -> Operation {
    Operation::Acquire(worker(selector, order, wait_ms))
}

/// A world in which each zone may make one step of a search in an entry.
fn slow_world() -> World {
    World::with_limits(Limits {
        search_steps: 1,
        ..Limits::default()
    })
}

impl World {
    fn load(&mut self, commands: impl Iterator<Item = Operation>) {
        let all: Vec<_> = commands.map(|it| (RetryIdentity::None, it)).collect();
        for some in all.chunks(1000) {
            self.batch(some);
        }
    }

    fn has_work(&self) -> bool {
        self.machine.next_deadline() == Some(self.machine.stamp())
    }

    /// Applies one entry, whose work must be bounded.
    fn assert_bounded<T>(&mut self, entry: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.machine.total_record_visits();
        let result = entry(self);
        let visits = self.machine.total_record_visits() - before;
        assert!(self.audits || visits <= ENTRY_VISITS_MAX, "{visits}");
        result
    }

    /// Proposes a command until it is decided, as a server does.
    fn decide(&mut self, client: RetryIdentity, operation: &Operation) -> (Answer, Vec<Event>) {
        let mut all = Vec::new();
        for _ in 0..1000 {
            let (answer, events) =
                self.assert_bounded(|world| world.execute_with_events(client, operation.clone()));
            all.extend(events);
            if answer != OUTDATED {
                return (answer, all);
            }
        }
        panic!("{operation:?} is never decided");
    }

    /// Applies entries until no work is left.
    fn finish_work(&mut self) -> Vec<Event> {
        let mut all = Vec::new();
        for _ in 0..1000 {
            if !self.has_work() {
                return all;
            }
            all.extend(self.assert_bounded(|world| world.advance(0)));
        }
        panic!("the work never ends");
    }

    fn acquire_granted(&mut self, operation: &Operation) -> Granted {
        match self.decide(RetryIdentity::None, operation).0 {
            Answer::Granted(grant) => grant,
            other => panic!("{other:?}"),
        }
    }

    fn run(&mut self, operation: &Operation) -> Vec<Event> {
        let (_, mut events) = self.decide(RetryIdentity::None, operation);
        events.extend(self.finish_work());
        events
    }

    /// The visits to records that an action causes when it is done for the second time.
    fn cost(&mut self, mut action: impl FnMut(&mut Self)) -> u64 {
        action(self);
        let before = self.machine.total_record_visits();
        action(self);
        self.machine.total_record_visits() - before
    }

    /// Pushes items for a host that has no worker. Their channels have too many pairs for the index, so that
    /// every search comes to them.
    fn push_unwanted(&mut self, numbers: Range<usize>) {
        self.load(numbers.map(|n| push_to(&format!(r#"{FILLER}, host="down", n={n}u32"#), 0)));
    }
}

/// The costs of takes and releases beside skipped channels and kinds of idle workers. The last two are
/// those of an unrelated claim and release: the visits to other records, and those to locks.
fn costs(channels: usize, kinds: usize) -> Vec<u64> {
    let mut world = World::new();
    world.audits = false;
    world.set_limit("per-tenant", "tenant", 1);
    world.set_limit("per-site", "site", 1);
    let mut holder = world.acquire_granted(&job(r#"tenant="big""#, 0));
    world.acquire_granted(&job(r#"site="full""#, 0));
    let skipped = [
        r#"host="up", tenant="big""#,
        r#"host="up", site="full", tenant="free""#,
        r#"host="down""#,
        r#"host="up", tainted=1u8"#,
    ];
    let name = |n: usize| format!("{}, n={n}u32", skipped[n % 4]);
    world.load((0..channels).map(|n| push_to(&name(n), (n % 3) as u8)));
    world.load(
        (3..channels)
            .step_by(4)
            .map(|n| taint(&name(n), "{gpu=1u8}")),
    );
    let idle = |n| take_by(&format!("idle={n}u32"), ChannelOrder::ALL[n % 4], 3_600_000);
    for n in 0..kinds {
        world.run(&idle(n));
    }
    let mut costs = Vec::new();
    for order in ChannelOrder::ALL {
        let take = take_by(r#"host="up""#, order, 0);
        let no_item = Answer::Refused(Refusal::NoItem);
        costs.push(
            world.cost(|world| assert_eq!(world.decide(RetryIdentity::None, &take).0, no_item)),
        );
        costs.push(world.cost(|world| {
            world.run(&push_to(r#"host="up", tenant="small""#, 0));
            let grant = world.acquire_granted(&take);
            assert_eq!(grant.key(), &channel_of(r#"host="up", tenant="small""#));
            world.run(&done(&grant));
        }));
        // The permit for which a quarter of the channels wait comes back, and is taken again.
        costs.push(world.cost(|world| {
            world.run(&release_grant(&holder));
            holder = world.acquire_granted(&take);
            assert_eq!(world.decide(RetryIdentity::None, &take).0, no_item);
        }));
    }
    let unrelated = |world: &mut World| {
        let grant = world.acquire_granted(&job(r#"tenant="other""#, 0));
        world.run(&release_grant(&grant));
    };
    unrelated(&mut world);
    let before = (
        world.machine.total_record_visits(),
        world.machine.locks.visits(),
    );
    unrelated(&mut world);
    let of_locks = world.machine.locks.visits() - before.1;
    costs.extend([
        world.machine.total_record_visits() - before.0 - of_locks,
        of_locks,
    ]);
    costs
}

fn assert_at_most_twice(few: &[u64], many: &[u64]) {
    let mut both = few.iter().zip(many);
    assert!(both.all(|(few, many)| *many <= 2 * few), "{few:?} {many:?}");
}

#[test]
fn takes_and_releases_cost_the_same_beside_a_hundred_times_the_skipped_channels() {
    let few = if crate::base::test_case_counts::is_full_size() {
        1000
    } else {
        100
    };
    assert_at_most_twice(&costs(few, 1), &costs(100 * few - 1, 1));
}

#[test]
fn the_same_holds_beside_all_kinds_of_workers_which_an_unrelated_release_does_not_wake() {
    let (few, many) = (costs(100, SELECTORS_MAX), costs(400, SELECTORS_MAX));
    assert_at_most_twice(&few, &many);
    let unrelated = |costs: &[u64]| *costs.last_chunk::<2>().unwrap();
    let (alone, beside) = (unrelated(&costs(100, 1)), unrelated(&many));
    assert_eq!(alone[0], beside[0]);
    // Each kind of worker has a lock. The claim adds and removes two locks, each by a binary search among all.
    let deeper = 4 * u64::from(SELECTORS_MAX.ilog2());
    assert!(beside[1] <= alone[1] + deeper, "{alone:?} {beside:?}");
}

#[test]
fn many_groups_that_have_room_cost_only_the_first_takes() {
    let cost = |tenants: usize| {
        let mut world = World::new();
        world.audits = false;
        world.set_limit("per-tenant", "tenant", 0);
        let name = |n| format!("n={n}u32, tenant={}u32", n % tenants);
        world.load((0..2 * tenants).map(|n| push_to(&name(n), 0)));
        world.run(&take());
        world.run(&set("per-tenant", "tenant", Some(1)));
        let mut next = 0;
        let mut take_next = |world: &mut World| {
            let grant = world.acquire_granted(&take());
            assert_eq!(grant.key(), &channel_of(&name(next)));
            world.run(&done(&grant));
            next += 1;
        };
        world.cost(&mut take_next);
        [world.cost(take_next)]
    };
    assert_at_most_twice(&cost(20), &cost(5000));
}

#[test]
fn an_unfinished_take_is_not_remembered_as_answered() {
    let mut world = slow_world();
    let id = world.session(60_000, "worker");
    let numbered = RetryIdentity::Session {
        id,
        seq: RequestSeq::new(1),
        done_through: RequestSeq::new(0),
    };
    world.push_unwanted(0..3);
    for (client, host) in [(key(1), r#"host="a""#), (numbered, r#"host="b""#)] {
        world.run(&push_to(host, 0));
        let take = take_by(host, ChannelOrder::Oldest, 0);
        for _ in 0..2 {
            assert_eq!(world.execute(client, take.clone()), OUTDATED);
            world.restart();
        }
        assert_eq!(world.granted(client, take).key(), &channel_of(host));
    }
}

/// A worker waits, and has just begun a search of many entries for an item of the tenant `a`. `claim` has
/// come after it, and before the permit came back.
fn searching_worker(claim: Option<Operation>) -> (World, TicketId) {
    let mut world = slow_world();
    world.set_limit("per-tenant", "tenant", 1);
    let holder = world.acquire_granted(&job(r#"tenant="a""#, 0));
    let (worker, _) = world.queued(RetryIdentity::None, wait(r#"host="up""#));
    world.push_unwanted(0..20);
    world.run(&push_to(r#"host="up", tenant="a""#, 0));
    claim.map(|claim| world.queued(RetryIdentity::None, claim));
    world.execute(RetryIdentity::None, release_grant(&holder));
    assert!(world.has_work());
    world.restart();
    (world, worker)
}

#[test]
fn no_later_claim_overtakes_a_worker_whose_search_is_unfinished() {
    let (mut world, worker) = searching_worker(Some(job(r#"tenant="a""#, 60_000)));
    assert_eq!(offers(&world.finish_work()), [worker]);
    let later_worker = take_by(r#"tenant="a""#, ChannelOrder::RoundRobin, 0);
    for new in [job(r#"tenant="a""#, 0), later_worker] {
        let (mut world, worker) = searching_worker(None);
        let (answer, events) = world.decide(RetryIdentity::None, &new);
        assert!(matches!(answer, Answer::Refused(_)), "{answer:?}");
        assert_eq!(offers(&events), [worker]);
    }
}

#[test]
fn a_take_behind_an_unfinished_search_gets_the_item_that_is_left() {
    let (mut world, _) = searching_worker(None);
    world.execute(RetryIdentity::None, push_to(r#"host="up""#, 0));
    let grant = world.acquire_granted(&take_by(r#"host="up""#, ChannelOrder::Oldest, 0));
    assert_eq!(grant.key(), &channel_of(r#"host="up""#));
}

#[test]
fn a_search_does_not_delay_those_of_another_zone() {
    let mut world = World::new();
    world.audits = false;
    world.set_limit("paused", "host", 0);
    world.push_unwanted(0..4 * SEARCH_STEPS_MAX);
    world.run(&wait(""));
    world.execute(RetryIdentity::None, set("paused/x", "x", Some(0)));
    world.zone = 1;
    world.push_unwanted(0..SEARCH_STEPS_MAX / 8);
    world.execute(RetryIdentity::None, push_to(r#"host="up""#, 0));
    world.granted(
        RetryIdentity::None,
        take_by(r#"host="up""#, ChannelOrder::Oldest, 0),
    );
    assert!(world.has_work());
}

#[test]
fn a_kind_of_worker_does_not_inherit_the_verdicts_of_one_that_it_replaces() {
    let mut world = World::new();
    world.push_unwanted(0..20);
    world.run(&wait("idle=any"));
    world.audits = false;
    for n in 0..WORKER_KINDS_MAX {
        world.run(&take_by(&format!("other={n}u32"), ChannelOrder::Oldest, 0));
    }
    world.audits = true;
    world.restart();
    let kinds = world.machine.items.worker_kinds_in(ZoneId::new(0));
    assert_eq!((kinds.len(), kinds[0].id.number), (WORKER_KINDS_MAX, 1));
    for n in [18, 19] {
        let grant = world.acquire_granted(&take_by("n>=18u32", ChannelOrder::Oldest, 0));
        assert_eq!(
            grant.key(),
            &channel_of(&format!(r#"{FILLER}, host="down", n={n}u32"#))
        );
    }
}

#[test]
fn a_channel_with_too_many_limits_returns_when_one_is_removed() {
    let mut world = World::new();
    let names = |bits: usize| {
        let set = (0..7).filter(|bit| bits >> bit & 1 == 1);
        let names: Vec<String> = set.map(|bit| format!("p{bit}=1u8")).collect();
        names.join(", ")
    };
    for n in 0..=CLAIM_LIMITS_MAX {
        world.set_limit(&n.to_string(), &names(n + 1), 1);
    }
    world.run(&push_to(&names(127), 0));
    let (worker, _) = world.queued(RetryIdentity::None, wait(""));
    world.restart();
    let events = world.run(&Operation::RemoveLimit { name: "0".into() });
    assert_eq!(offers(&events), [worker]);
}

/// The outcome of a dry run that must take several short slices.
fn explained(world: &mut World, operation: &Operation) -> DryRun {
    let command = world.encode(Validity::ALWAYS, RetryIdentity::None, operation.clone());
    let (command, machine) = (log_codec::decode(&command).unwrap(), &world.machine);
    let (mut scan, mut slices) = (None, 0);
    loop {
        let slice = || machine.resume_dry_run(&command, &mut scan, &mut ReadBudget::new(4096));
        let (outcome, visits) = machine.measure_record_visits(slice);
        assert!(visits < SEARCH_STEPS_MAX * 4, "{visits}");
        if let Poll::Ready(outcome) = outcome {
            assert!(slices > 2, "{outcome:?}");
            return outcome;
        }
        slices += 1;
    }
}

#[test]
fn a_dry_run_past_many_channels_takes_slices_and_names_the_channel_of_the_take() {
    for order in ChannelOrder::ALL {
        let mut world = World::new();
        world.audits = false;
        world.set_limit("per-tenant", "tenant", 0);
        world.load((0..2000).map(|n| push_to(&format!("n={n}u32"), 9)));
        world.run(&push_to(r#"host="up", tenant=1u8"#, 9));
        let take = take_by("host=any", order, 0); // an equality would need no scan
        assert_eq!(explained(&mut world, &take), DryRun::Fail(Refusal::NoItem));
        for (n, priority) in [(0, 0), (1, 2), (0, 5)] {
            world.run(&push_to(&format!(r#"host="up", n={n}u8"#), priority));
        }
        let outcome = explained(&mut world, &take);
        assert_eq!(
            outcome,
            DryRun::Get(world.acquire_granted(&take).parts),
            "{order:?}"
        );
    }
}

#[test]
fn a_channel_whose_item_failed_goes_behind_those_that_were_ready() {
    let orders = [
        (Level::IN_TIME, ["a1", "a2", "b1"]),
        (Level::LATEST, ["b1", "a1", "a2"]),
    ];
    for (level, order) in orders {
        let mut world = World::at_level(level, Limits::default());
        world.push_all(&["a1", "a2", "b1"]);
        let grant = world.take("a1");
        world.retry_ms(&grant);
        world.advance(1000);
        world.restart();
        assert_eq!(world.drain(ChannelOrder::Oldest), order);
    }
}

#[test]
fn a_reopening_ends_with_its_groups_although_no_worker_searches() {
    let (mut world, zone) = (World::new(), ZoneId::new(0));
    world.set_limit("paused", "name", 0);
    let item = world.push("a", "", PushOptions::default());
    assert!(world.is_idle());
    world.set_limit("paused", "name", 1);
    world.run(&Operation::RemoveLimit {
        name: "paused".into(),
    });
    assert!(world.machine.items.has_groups_to_reopen(zone));
    let queue = queue();
    world.run(&Operation::DropItem { queue, item });
    assert!(!world.machine.items.has_groups_to_reopen(zone));
}
