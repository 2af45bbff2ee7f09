//! Claims for two overlapping limits in parallel, while servers are killed.

use crate::kill::assert_same_digests;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_client::{Client, Error, Group, Guard, HostTime, Key, Options, codes};
use tenure_rt::{block_on, clock, lease_clock, lock, spawn};
use tenure_tests::members::{Members, PATIENCE};

/// Longer than the test, so that no expiry gives back a permit that was lost.
const TTL: Duration = Duration::from_secs(3600);

/// The limits, each with its group, its maximum and the checks that it applies to.
const RULES: [(&str, &str, u32, [usize; 2]); 2] = [
    ("rule1", "key1, key2", 3, [0, 1]),
    ("rule2", r#""other key""#, 1, [0, 2]),
];
const CHECKS: [&str; 3] = [
    r#"key1="string1", key2="string2", "other key"="string3""#,
    r#"key1="string1", key2="string2""#,
    r#""other key"="string3""#,
];
/// The checks that each task makes in turn, and how many it makes.
const TASKS: [(&[usize], usize); 3] = [(&[1], 200), (&[0, 2], 46), (&[2, 1, 0], 45)];
const TASKS_OF_A_KIND: usize = 7;

/// A time in which a client could rely on its grant.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeldInterval {
    from: HostTime,
    until: HostTime,
}

impl HeldInterval {
    /// Holds a grant for a moment.
    pub(crate) async fn measure(guard: &Guard) -> Self {
        let from = lease_clock::now();
        clock::sleep(Duration::from_millis(2)).await;
        let until = lease_clock::now().min(guard.until().unwrap_or(HostTime::MAX));
        Self { from, until }
    }

    /// The greatest number of these intervals that have a time in common.
    pub(crate) fn most_at_once(all: impl Iterator<Item = Self>) -> i64 {
        let all = all.filter(|held| held.from < held.until);
        let mut steps: Vec<_> = all.flat_map(|it| [(it.from, 1), (it.until, -1)]).collect();
        steps.sort_unstable();
        let sums = steps.iter().scan(0, |sum, (_, step)| {
            *sum += step;
            Some(*sum)
        });
        sums.max().unwrap_or(0)
    }
}

/// A client of three servers, which prefers the one with this number.
pub(crate) fn client_of(members: &Members, first: usize) -> Client {
    let servers = (first..first + 3).map(|at| members.client(at % 3 + 1).to_string());
    Client::connect(Options::new(servers).patience(3 * PATIENCE)).expect("there are servers")
}

/// Waits until a count has reached its goal. Fails if it stands still for long.
pub(crate) async fn wait_for_count(label: &str, goal: usize, count: impl AsyncFn() -> usize) {
    let (mut last, mut since) = (0, clock::now());
    while last < goal {
        clock::sleep(Duration::from_millis(20)).await;
        let now = count().await;
        if std::mem::replace(&mut last, now) != now {
            since = clock::now();
        }
        let is_stuck = clock::now().since(since) > 3 * PATIENCE;
        assert!(!is_stuck, "{label} stand at {last} of {goal}");
    }
}

/// Whether a claim failed only because servers were killed.
pub(crate) fn is_outage_error(error: &Error) -> bool {
    error.is_no_service() || error.is(codes::OVER)
}

fn pairs(check: usize) -> Key {
    Key::from_pair_list(CHECKS[check]).expect("they are pairs")
}

#[test]
fn no_limit_is_exceeded_and_no_permit_is_lost_while_servers_are_killed() {
    let mut members = Members::new(3);
    members.start_all();
    let held = block_on(run(&mut members)).expect("the runtime starts");
    for (name, _, max, checks) in RULES {
        let counted = held.iter().filter(|(check, _)| checks.contains(check));
        let most = HeldInterval::most_at_once(counted.map(|(_, held)| *held));
        assert_eq!(most, i64::from(max), "the most holders of {name}");
    }
    assert_same_digests(&members, &[1, 2, 3]);
}

async fn run(members: &mut Members) -> Vec<(usize, HeldInterval)> {
    let operator = client_of(members, 0);
    for (name, group, max, _) in RULES {
        let group = Group::from_text(group).expect("it is a group");
        let set = operator.set_limit(name, group, Some(max)).await;
        assert!(set.expect("it is valid"), "{name} is new");
    }
    let held = Arc::new(Mutex::new(Vec::new()));
    let tasks = TASKS.repeat(TASKS_OF_A_KIND);
    let total: usize = tasks.iter().map(|(_, count)| count).sum();
    let tasks = tasks
        .into_iter()
        .enumerate()
        .map(|(number, (checks, count))| {
            let (client, held) = (client_of(members, number / 3), Arc::clone(&held));
            spawn(async move {
                for &check in checks.iter().cycle().take(count) {
                    let interval = hold(&client, check).await;
                    lock(&held).push((check, interval));
                }
                client.finish().await;
            })
        });
    let tasks: Vec<_> = tasks.collect();
    for round in 1..=5 {
        wait_for_count("the checks", total * round / 6, async || lock(&held).len()).await;
        let leader = members.leader(PATIENCE);
        let killed = match round {
            2 => vec![leader % 3 + 1],
            4 => vec![1, 2, 3],
            _ => vec![leader],
        };
        killed.iter().for_each(|member| members.kill(*member));
        killed.iter().for_each(|member| members.start(*member));
    }
    wait_for_count("the checks", total, async || lock(&held).len()).await;
    for task in tasks {
        task.await.expect("it did not panic");
    }
    assert_permits_free(&operator).await;
    lock(&held).clone()
}

async fn hold(client: &Client, check: usize) -> HeldInterval {
    loop {
        let request = client.limits(&pairs(check), 1).ttl(TTL).wait(TTL);
        match request.acquire().await {
            Ok(guard) => {
                let held = HeldInterval::measure(&guard).await;
                guard.release().await.expect("a server answers");
                return held;
            }
            Err(error) => assert!(is_outage_error(&error), "check {check}: {error}"),
        }
    }
}

async fn assert_permits_free(client: &Client) {
    let limits = client.explain_limits(pairs(0)).await.expect("it answers");
    let uses = limits.iter().map(|limit| (limit.used, limit.waiting));
    assert_eq!(Vec::from_iter(uses), [(0, 0); 2], "{limits:?}");
    for (name, _, max, [_, check]) in RULES {
        let all = client.limits(&pairs(check), max).acquire().await;
        let all = all.expect("all permits are free");
        let more = client.limits(&pairs(0), 1).acquire().await;
        let more = more.expect_err("there is no room");
        assert!(more.is_held() && more.to_string().contains(name), "{more}");
        all.release().await.expect("it is held");
    }
}
