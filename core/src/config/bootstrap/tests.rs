//! Two members are never founded with different data directories: tries every order, loss and delay
//! of messages, with crashes and erased disks.

use super::*;
use crate::config::Member;
use alloc::collections::BTreeSet;
use alloc::string::ToString;
use alloc::vec;

fn config(me: u64, members: u64) -> Config {
    let member = |node| Member {
        node: NodeId::new(node),
        ..Member::default()
    };
    let members = (1..=members).map(member).collect();
    Config::new(ClusterId([7; 16]), NodeId::new(me), members).unwrap()
}

fn begin_bootstrap(me: u64, members: u64) -> Bootstrap {
    let config = config(me, members);
    Bootstrap::start_or_resume(config, None, Incarnation::new(10 * me)).unwrap()
}

fn founders(pairs: &[(u64, u64)]) -> Founders {
    let pair =
        |&(node, incarnation): &(u64, u64)| (NodeId::new(node), Incarnation::new(incarnation));
    let pairs: Vec<_> = pairs.iter().map(pair).collect();
    Founders::try_from(pairs).unwrap()
}

fn agreed(me: u64, with: &[(u64, u64)]) -> Bootstrap {
    let mut bootstrap = begin_bootstrap(me, 3);
    let record = bootstrap.record_to_persist().clone();
    bootstrap.on_record_durable(BootstrapRecord {
        agreed: Some(founders(with)),
        ..record
    });
    bootstrap
}

const ALL: [(u64, u64); 3] = [(1, 10), (2, 20), (3, 30)];

/// What server 1 does when servers 2 and 3 send these messages.
fn next_step(one: &Bootstrap, messages: &[BootstrapMessage]) -> BootstrapStep {
    let answer = |message: &BootstrapMessage| (message.node, message.clone());
    one.decide_next_step(&messages.iter().map(answer).collect())
}

fn message(of: &Bootstrap) -> BootstrapMessage {
    of.message_for(NodeId::new(1))
}

fn changed(of: &Bootstrap, change: impl Fn(&mut BootstrapMessage)) -> BootstrapMessage {
    let mut message = message(of);
    change(&mut message);
    message
}

#[test]
fn it_agrees_when_all_are_there_and_founds_when_all_agreed() {
    let mut one = begin_bootstrap(1, 3);
    let (two, three) = (begin_bootstrap(2, 3), begin_bootstrap(3, 3));
    let silent = (NodeId::new(3), BootstrapObstacle::NoAnswer);
    assert_eq!(
        next_step(&one, &[message(&two)]),
        BootstrapStep::Wait(vec![silent])
    );
    let BootstrapStep::Persist(record) = next_step(&one, &[message(&two), message(&three)]) else {
        panic!("all are there");
    };
    assert_eq!(record.agreed, Some(founders(&ALL)));
    one.on_record_durable(record);
    let not_yet = (NodeId::new(3), BootstrapObstacle::Incomplete);
    let two = agreed(2, &ALL);
    let wait = BootstrapStep::Wait(vec![not_yet]);
    assert_eq!(next_step(&one, &[message(&two), message(&three)]), wait);
    let three = agreed(3, &ALL);
    let found = BootstrapStep::Format(founders(&ALL));
    assert_eq!(next_step(&one, &[message(&two), message(&three)]), found);
    // A server that crashed between its record and its formatting.
    let founded = changed(&three, |message| {
        message.stage = BootstrapStage::Founded(Incarnation::new(10))
    });
    assert_eq!(next_step(&one, &[founded]), found);
}

#[test]
fn a_server_may_be_absent_after_it_agreed_and_not_before() {
    let (two, three) = (agreed(2, &ALL), agreed(3, &ALL));
    let mut one = begin_bootstrap(1, 3);
    one.on_message(&message(&three));
    let silent = BootstrapStep::Wait(vec![(NodeId::new(3), BootstrapObstacle::NoAnswer)]);
    assert_eq!(
        next_step(&one, &[message(&two)]),
        silent,
        "all must be there to agree"
    );
    let mut one = agreed(1, &ALL);
    one.on_message(&message(&begin_bootstrap(3, 3)));
    assert_eq!(next_step(&one, &[message(&two)]), silent);
    one.on_message(&message(&three));
    assert_eq!(
        next_step(&one, &[message(&two)]),
        BootstrapStep::Format(founders(&ALL))
    );
    // Its latest message replaces the earlier one.
    let wiped = changed(&three, |message| message.incarnation = Incarnation::new(31));
    assert!(matches!(
        next_step(&one, &[message(&two), wiped]),
        BootstrapStep::Wait(_)
    ));
}

#[test]
fn a_list_of_one_asks_no_server() {
    let mut one = begin_bootstrap(1, 1);
    let BootstrapStep::Persist(record) = next_step(&one, &[]) else {
        panic!("no other server is needed");
    };
    one.on_record_durable(record);
    assert_eq!(
        next_step(&one, &[]),
        BootstrapStep::Format(founders(&[(1, 10)]))
    );
}

#[test]
fn a_server_that_disagrees_is_named_with_the_reason() {
    let (one, two, three) = (
        begin_bootstrap(1, 3),
        begin_bootstrap(2, 3),
        begin_bootstrap(3, 3),
    );
    let disagreement =
        |one: &Bootstrap, three: BootstrapMessage| match next_step(one, &[message(&two), three]) {
            BootstrapStep::Wait(obstacles) => obstacles.last().unwrap().1.to_string(),
            step => panic!("{step:?}"),
        };
    let assert_reason = |one: &Bootstrap, three: BootstrapMessage, text: &str| {
        let found = disagreement(one, three);
        assert!(found.contains(text), "{found}");
    };
    let others = [(1, 11), (2, 20), (3, 30)];
    assert_reason(
        &one,
        changed(&three, |message| message.version = 2),
        "version 2",
    );
    let cluster = ClusterId([8; 16]);
    assert_reason(
        &one,
        changed(&three, |message| message.cluster = cluster),
        "another `cluster`",
    );
    assert_reason(
        &one,
        changed(&three, |message| message.list += 1),
        "another list",
    );
    let founded = |with| {
        changed(&three, |message| {
            message.stage = BootstrapStage::Founded(Incarnation::new(with))
        })
    };
    assert_reason(&one, founded(10), "lost the record");
    assert_reason(&one, founded(11), "other data directories");
    assert_reason(&one, message(&agreed(3, &others)), "other data directories");
    let one = agreed(1, &ALL);
    let wiped = changed(&three, |message| message.incarnation = Incarnation::new(31));
    assert_reason(&one, wiped, "restore that one");
    let others = [(1, 10), (2, 21), (3, 30)];
    assert_reason(&one, message(&agreed(3, &others)), "other data directories");
    let strange = changed(&three, |message| message.node = NodeId::new(2));
    let answers = BTreeMap::from([(NodeId::new(2), message(&two)), (NodeId::new(3), strange)]);
    let BootstrapStep::Wait(obstacles) = one.decide_next_step(&answers) else {
        panic!("another server answers");
    };
    let found = NodeId::new(2);
    assert_eq!(
        obstacles[1],
        (NodeId::new(3), BootstrapObstacle::Member { found })
    );
}

#[test]
fn what_was_kept_is_gone_on_with() {
    let fresh = Incarnation::new(99);
    let stored = BootstrapRecord {
        config_hash: 5,
        ..begin_bootstrap(1, 3).record_to_persist().clone()
    };
    // The file was corrected before any server was asked for more.
    let again = Bootstrap::start_or_resume(config(1, 3), Some(stored), fresh).unwrap();
    assert_eq!(
        again.record_to_persist(),
        begin_bootstrap(1, 3).record_to_persist()
    );
    let stored = agreed(1, &ALL).record_to_persist().clone();
    let again = Bootstrap::start_or_resume(config(1, 3), Some(stored.clone()), fresh).unwrap();
    assert_eq!(again.record_to_persist(), &stored);
    let other = Bootstrap::start_or_resume(config(1, 2), Some(stored), fresh);
    assert_eq!(other.unwrap_err(), MemberListMismatch);
}

#[test]
fn a_record_is_read_as_it_was_written_or_not_at_all() {
    for bootstrap in [begin_bootstrap(1, 3), agreed(1, &ALL)] {
        let bytes = bootstrap.record_to_persist().encode();
        assert_eq!(
            BootstrapRecord::parse(&bytes),
            Ok(bootstrap.record_to_persist().clone())
        );
        for len in 0..bytes.len() {
            assert!(
                BootstrapRecord::parse(&bytes[..len]).is_err(),
                "{len} bytes of it"
            );
        }
        for at in 0..bytes.len() {
            let mut bytes = bytes.clone();
            bytes[at] ^= 1;
            assert!(
                BootstrapRecord::parse(&bytes).is_err(),
                "byte {at} is another one"
            );
        }
    }
    let golden = [
        0x05, 0, 0, 0, 0, 0, 0, 0, 0x0a, 0, 0, 0, 0, 0, 0, 0, // list, incarnation
        0x01, 0, 0, 0, 0, 0, 0, 0, 0x0a, 0, 0, 0, 0, 0, 0, 0, // the only founder
    ];
    let record = BootstrapRecord {
        config_hash: 5,
        incarnation: Incarnation::new(10),
        agreed: Some(founders(&[(1, 10)])),
    };
    assert_eq!(record.encode()[8..], golden);
    let unordered = [(2, 20), (1, 10)].map(|(node, at)| (NodeId::new(node), Incarnation::new(at)));
    assert_eq!(Founders::try_from(unordered.to_vec()), Err(InvalidFounders));
}

/// The disk of one server: its record, and whether it is formatted.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
struct Disk {
    incarnation: Incarnation,
    agreed: Option<Founders>,
    founded: bool,
}

/// All disks, and all messages that were ever sent. Each of them may arrive at any time, and more
/// than once.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
struct World {
    disks: Vec<Disk>,
    sent: BTreeSet<(NodeId, Incarnation, BootstrapStage)>,
    /// The sets of founders with which any server was founded.
    founded: BTreeSet<Founders>,
    wipes: u64,
}

/// An error of a server, to check that the search would find it.
#[derive(Clone, Copy, Eq, PartialEq)]
enum InjectedBug {
    None,
    /// It founds when all others have answered, whether they agreed or not.
    FoundsAtOnce,
    /// It says that it agreed before that is durable, and then crashes.
    AgreesAgain,
}

impl World {
    fn new(members: u64) -> Self {
        let disk = |node| Disk {
            incarnation: Incarnation::new(10 * node),
            agreed: None,
            founded: false,
        };
        let mut world = Self {
            disks: (1..=members).map(disk).collect(),
            sent: BTreeSet::new(),
            founded: BTreeSet::new(),
            wipes: 0,
        };
        (0..world.disks.len()).for_each(|at| world.send_state(at));
        world
    }

    /// A running server sends its state. From then on that message may arrive.
    fn send_state(&mut self, at: usize) {
        let disk = &self.disks[at];
        let agreed = disk.agreed.clone();
        let stages = match agreed {
            Some(founders) if disk.founded => founders
                .0
                .values()
                .copied()
                .map(BootstrapStage::Founded)
                .collect(),
            Some(founders) => vec![BootstrapStage::Agreed(founders)],
            None => vec![BootstrapStage::Alone],
        };
        let (node, incarnation) = (node_at(at), disk.incarnation);
        self.sent
            .extend(stages.into_iter().map(|stage| (node, incarnation, stage)));
    }

    /// The server at `at` after a start. All that it knows is on its disk, so a crash needs no
    /// event of its own.
    fn bootstrap(&self, at: usize) -> Bootstrap {
        let members = self.disks.len() as u64;
        let config = config(node_at(at).get(), members);
        let disk = &self.disks[at];
        let record = BootstrapRecord {
            config_hash: config.shared().version().hash,
            incarnation: disk.incarnation,
            agreed: disk.agreed.clone(),
        };
        Bootstrap::start_or_resume(config, Some(record), Incarnation::default()).unwrap()
    }

    /// All combinations of answers that server `at` may receive: from each other server any of its
    /// messages, or none.
    fn message_combinations(&self, at: usize) -> Vec<BTreeMap<NodeId, BootstrapMessage>> {
        let mut rounds = vec![BTreeMap::new()];
        for other in (0..self.disks.len()).filter(|other| *other != at) {
            let from = node_at(other);
            let received: Vec<_> = self.sent.iter().filter(|sent| sent.0 == from).collect();
            let with = |round: &BTreeMap<NodeId, BootstrapMessage>| {
                let request = self.bootstrap(other).message_for(node_at(at));
                let answer = |(_, incarnation, stage): &&(NodeId, Incarnation, BootstrapStage)| {
                    let message = BootstrapMessage {
                        incarnation: *incarnation,
                        stage: stage.clone(),
                        ..request.clone()
                    };
                    let mut round = round.clone();
                    round.insert(from, message);
                    round
                };
                received.iter().map(answer).collect::<Vec<_>>()
            };
            let more: Vec<_> = rounds.iter().flat_map(with).collect();
            rounds.extend(more);
        }
        rounds
    }

    fn apply_step(&self, at: usize, step: BootstrapStep, lie: InjectedBug) -> Vec<Self> {
        let mut next = self.clone();
        let mut nexts = Vec::new();
        match step {
            BootstrapStep::Wait(_) => return nexts,
            BootstrapStep::Persist(record) if lie == InjectedBug::FoundsAtOnce => {
                next.founded.extend(record.agreed.clone());
                next.disks[at].agreed = record.agreed;
                next.disks[at].founded = true;
            }
            BootstrapStep::Persist(record) => {
                next.disks[at].agreed = record.agreed;
                if lie == InjectedBug::AgreesAgain {
                    let mut crashed = next.clone();
                    crashed.send_state(at);
                    crashed.disks[at].agreed = None;
                    nexts.push(crashed);
                }
            }
            BootstrapStep::Format(founders) => {
                next.founded.insert(founders);
                next.disks[at].founded = true;
            }
        }
        next.send_state(at);
        nexts.push(next);
        nexts
    }

    fn successors(&self, wipes_max: u64, lie: InjectedBug) -> Vec<Self> {
        let mut nexts = Vec::new();
        for at in 0..self.disks.len() {
            if !self.disks[at].founded {
                let bootstrap = self.bootstrap(at);
                let rounds = self.message_combinations(at).into_iter();
                nexts.extend(rounds.flat_map(|round| {
                    self.apply_step(at, bootstrap.decide_next_step(&round), lie)
                }));
            }
            if self.wipes < wipes_max {
                let mut next = self.clone();
                next.wipes += 1;
                next.disks[at] = Disk {
                    incarnation: Incarnation::new(10 * node_at(at).get() + next.wipes),
                    agreed: None,
                    founded: false,
                };
                next.send_state(at);
                nexts.push(next);
            }
        }
        nexts
    }

    fn is_safe(&self) -> bool {
        let of_disk = |disk: &Disk| disk.agreed.clone().filter(|_| disk.founded);
        let standing: BTreeSet<_> = self.disks.iter().filter_map(of_disk).collect();
        let apart = |one: &Founders, other: &Founders| {
            one == other
                || one
                    .0
                    .iter()
                    .all(|(node, at)| other.incarnation_of(*node) != Some(*at))
        };
        let mut pairs = self.founded.iter();
        standing.len() <= 1 && pairs.all(|one| self.founded.iter().all(|other| apart(one, other)))
    }
}

fn node_at(at: usize) -> NodeId {
    NodeId::new(at as u64 + 1)
}

/// Visits every reachable world. Returns their number, or `None` if one of them is wrong.
fn search(members: u64, wipes_max: u64, lie: InjectedBug) -> Option<usize> {
    let mut seen = BTreeSet::from([World::new(members)]);
    let mut left: Vec<World> = seen.iter().cloned().collect();
    let mut has_stood = false;
    while let Some(world) = left.pop() {
        if !world.is_safe() {
            return None;
        }
        has_stood |= world.disks.iter().all(|disk| disk.founded);
        for next in world.successors(wipes_max, lie) {
            if seen.insert(next.clone()) {
                left.push(next);
            }
        }
    }
    assert!(has_stood, "some worlds get as far as a cluster");
    Some(seen.len())
}

#[test]
fn at_most_one_cluster_comes_of_a_list_whatever_is_lost_late_or_wiped() {
    for (members, wipes) in [(1, 2), (2, 3), (3, 2)] {
        let worlds = search(members, wipes, InjectedBug::None);
        std::eprintln!("{members} members, {wipes} wiped disks: {worlds:?} worlds");
        assert!(worlds.is_some(), "{members} members, {wipes} wiped disks");
    }
}

#[test]
fn the_search_finds_a_server_that_bootstraps_too_soon() {
    assert_eq!(search(3, 1, InjectedBug::FoundsAtOnce), None);
    assert_eq!(search(3, 1, InjectedBug::AgreesAgain), None);
}
