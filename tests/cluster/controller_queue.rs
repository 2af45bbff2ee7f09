//! The work queue of a controller: a channel for each object, whose item is its newest version.
//! Workers fail and crash, and the leader is killed.

use crate::kill::assert_same_digests;
use crate::limits::{HeldInterval, client_of, is_outage_error, wait_for_count};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_client::{
    Client, Fence, ItemGuard, ItemId, ItemView, Key, Paging, Tags, TakeRequest, Write, codes,
};
use tenure_rt::{JoinHandle, block_on, lock, spawn};
use tenure_tests::members::{Members, PATIENCE};

const QUEUE: &str = "objects";
const CHANNELS: usize = 10_000;
/// The number of workers, and of pushes at once.
const AT_ONCE: usize = 100;
/// The items that a worker has when it crashes.
const CRASHED: usize = 20;
const TAINTED: [usize; 3] = [0, 5_001, 9_999];

/// An attempt of a worker that did not crash.
#[derive(Clone, Debug)]
struct Attempt {
    item: ItemId,
    fence: Fence,
    version: u8,
    number: u32,
    held: HeldInterval,
    is_done: bool,
}

/// The attempts for each channel.
type Attempts = Arc<Mutex<BTreeMap<usize, Vec<Attempt>>>>;

/// The versions that a channel gets. The second replaces the first while it waits, and the third
/// comes while workers run.
fn has_version(channel: usize, version: u8) -> bool {
    channel.is_multiple_of([1, 4, 10][usize::from(version) - 1])
}

/// The number of attempts that fail for each item of a channel.
const fn failures(channel: usize) -> u32 {
    match channel {
        100 => 2,
        _ if channel.is_multiple_of(97) => 1,
        _ => 0,
    }
}

fn pairs(channel: usize) -> Key {
    let text = format!(
        r#"kind="web", namespace="n{}", name="{channel}""#,
        channel % 7
    );
    Key::from_pair_list(&text).expect("they are pairs")
}

/// The channel and the version in the data of an item.
fn content(item: &ItemView) -> (usize, u8) {
    let (channel, version) = serde_json::from_slice(&item.data).expect("it is JSON");
    assert_eq!(item.channel.own_pairs(), Some(pairs(channel)));
    (channel, version)
}

#[test]
fn the_last_update_of_each_channel_is_done_despite_crashes() {
    let mut members = Members::new(3);
    members.start_all();
    let attempts = Attempts::default();
    let crashed = block_on(run(&mut members, &attempts)).expect("the runtime starts");
    let mut attempts = lock(&attempts);
    assert_eq!(attempts.len(), CHANNELS);
    let (mut fences, mut done) = (BTreeSet::new(), BTreeSet::new());
    for (&channel, all) in attempts.iter_mut() {
        all.sort_by_key(|attempt| attempt.fence);
        let most = HeldInterval::most_at_once(all.iter().map(|attempt| attempt.held));
        assert!(most <= 1, "one worker at a time: {all:?}");
        assert!(all.is_sorted_by_key(|attempt| attempt.version), "{all:?}");
        let newest = (1..=3).rfind(|version| has_version(channel, *version));
        let last = all.last().filter(|attempt| attempt.is_done);
        assert_eq!(last.map(|it| it.version), newest, "{channel}: {all:?}");
        for attempt in all.iter() {
            assert!(fences.insert(attempt.fence), "a fence twice: {all:?}");
            assert!(!attempt.is_done || done.insert(attempt.item), "{all:?}");
            assert!(attempt.version > 1 || !has_version(channel, 2), "{all:?}");
        }
    }
    for channel in crashed.into_iter().filter(|it| !has_version(*it, 3)) {
        assert!(attempts[&channel][0].number > 1, "a crash is an attempt");
    }
    assert_same_digests(&members, &[1, 2, 3]);
}

/// Returns the channels whose items a worker had when it crashed.
async fn run(members: &mut Members, attempts: &Attempts) -> Vec<usize> {
    let client = client_of(members, 0);
    assert_eq!(push_all(client.clone(), 1).await, 0);
    assert_eq!(push_all(client.clone(), 2).await, CHANNELS / 4);
    let taints = Tags::from_text(r#"{node="drained"}"#).expect("they are pairs");
    for channel in TAINTED {
        let key = Key::channel(QUEUE, Some(&pairs(channel))).expect("it is a channel");
        let taints = Some(taints.clone());
        let write = Write {
            taints,
            ..Write::on(key)
        };
        client.write(write).await.expect("it is valid");
    }
    let crashed = crash(members);
    let clients = [0, 1, 2].map(|first| client_of(members, first));
    let requests = clients.iter().cycle().map(|client| client.take(QUEUE));
    let workers = requests.map(|request| spawn(work(request, Arc::clone(attempts))));
    let mut workers: Vec<JoinHandle<()>> = workers.take(AT_ONCE).collect();
    for round in 1..=2 {
        let begun = async || lock(attempts).len();
        wait_for_count("the channels", CHANNELS * round / 4, begun).await;
        let updates = (round == 1).then(|| spawn(push_all(client.clone(), 3)));
        let leader = members.leader(PATIENCE);
        members.kill(leader);
        members.start(leader);
        if let Some(updates) = updates {
            updates.await.expect("it did not panic");
        }
    }
    let gone = async || (2 * CHANNELS).saturating_sub(items_left(&client).await);
    wait_for_count("the items", 2 * CHANNELS - TAINTED.len(), gone).await;
    let is_begun = |channel| lock(attempts).contains_key(channel);
    assert!(!TAINTED.iter().any(is_begun), "taints keep workers out");
    let tolerant = client.take(QUEUE).tolerates(taints);
    workers.push(spawn(work(tolerant, Arc::clone(attempts))));
    wait_for_count("the tainted items", 2 * CHANNELS, gone).await;
    let reported = async || {
        let is_done = |all: &&Vec<Attempt>| all.iter().any(|attempt| attempt.is_done);
        lock(attempts).values().filter(is_done).count()
    };
    wait_for_count("the reports", CHANNELS, reported).await;
    assert!(!workers.iter().any(JoinHandle::is_finished), "one panicked");
    crashed
}

/// Pushes a version to all channels that get it. Returns how many items were replaced.
async fn push_all(client: Client, version: u8) -> usize {
    let channels: Vec<usize> = (0..CHANNELS)
        .filter(|it| has_version(*it, version))
        .collect();
    let mut replaced = 0;
    for some in channels.chunks(AT_ONCE) {
        let pushes = some.iter().map(|&channel| {
            let push = client.push(QUEUE, format!("[{channel},{version}]"));
            spawn(push.channel(pairs(channel)).replace().attempts(0).send())
        });
        for push in pushes.collect::<Vec<_>>() {
            let pushed = push.await.expect("it did not panic");
            replaced += usize::from(pushed.expect("there is room").replaced);
        }
    }
    replaced
}

/// Takes items on a runtime that then ends, so that they are neither renewed nor released. Returns
/// their channels.
fn crash(members: &Members) -> Vec<usize> {
    let take = async {
        let (client, mut channels) = (client_of(members, 1), Vec::new());
        for _ in 0..CRASHED {
            let taken = client.take(QUEUE).ttl(Duration::from_secs(5)).acquire();
            let taken = taken.await.expect("items are ready");
            channels.push(content(taken.item()).0);
            std::mem::forget(taken);
        }
        channels
    };
    let channels = std::thread::scope(|scope| scope.spawn(|| block_on(take)).join());
    let channels = channels.expect("it did not panic");
    channels.expect("the runtime starts")
}

async fn work(request: TakeRequest, attempts: Attempts) {
    loop {
        match request.clone().wait(PATIENCE).acquire().await {
            Ok(taken) => attempt(taken, &attempts).await,
            Err(error) => assert!(
                is_outage_error(&error) || error.is(codes::NO_ITEM),
                "{error}"
            ),
        }
    }
}

async fn attempt(taken: ItemGuard, attempts: &Attempts) {
    let ((channel, version), item) = (content(taken.item()), taken.item());
    let mut attempt = Attempt {
        item: item.id,
        fence: taken.fence(),
        version,
        number: item.attempts,
        held: HeldInterval::measure(&taken).await,
        is_done: item.attempts > failures(channel),
    };
    let reported = match attempt.is_done {
        true => taken.done().await,
        false => taken.fail().await.map(|next| assert!(next.is_some())),
    };
    if let Err(error) = reported {
        assert!(error.is(codes::NOT_HELD), "{error}");
        attempt.is_done = false;
    }
    lock(attempts).entry(channel).or_default().push(attempt);
}

async fn items_left(client: &Client) -> usize {
    let queues = client.list_queues(Paging::default()).await;
    let queues = queues.expect("a server answers").value.rows;
    assert!(queues.iter().all(|queue| queue.failed == 0), "{queues:?}");
    let left: u64 = queues.iter().map(|queue| queue.depth + queue.taken).sum();
    usize::try_from(left).expect("it is small")
}
