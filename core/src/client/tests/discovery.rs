//! Which addresses a client tries: those of a name, the members, and the owner of its zone.

use super::*;
use crate::wire::client::{Handover, opcodes};
use core::ops::ControlFlow;

const HOME: ClusterId = ClusterId([7; 16]);
const OTHER: ClusterId = ClusterId([8; 16]);

fn member(server: u64) -> Member {
    Member {
        node: NodeId::new(server + 1),
        client: format!("{server}"),
        ..Member::default()
    }
}

fn config_of(cluster: ClusterId, servers: &[u64]) -> Config {
    let members: Vec<Member> = servers.iter().copied().map(member).collect();
    Config::new(cluster, members[0].node, members).unwrap()
}

impl World {
    /// A client that was given server 0, and holds a lock at a cluster of the servers 0, 1 and 2.
    fn of_three(discovery: Discovery) -> Self {
        let mut world = Self::from_settings(Settings {
            discovery,
            cluster: None,
            ..settings(1, None)
        });
        world.config = config_of(HOME, &[0, 1, 2]);
        world.call(acquire(Lifetime::Static, 0));
        world.answer(&granted(Lifetime::Static));
        world
    }

    /// The servers whose probes have been requested since the last call.
    fn take_probes(&mut self) -> Vec<usize> {
        let probed = |output| match output {
            Output::Probe { name, .. } => name.parse().ok(),
            _ => None,
        };
        let mut probes = Vec::from_iter(self.take_outputs().into_iter().filter_map(probed));
        probes.sort_unstable();
        probes
    }

    fn end_probe(&mut self, server: usize, is_reached: bool) {
        let name = format!("{server}");
        let reached = is_reached.then(|| name.clone());
        self.step(Input::Probed { name, reached });
    }

    fn resolve(&mut self, name: &str, addresses: &[&str]) {
        let addresses = addresses.iter().copied().map(String::from).collect();
        let name = name.into();
        self.step(Input::Resolved { name, addresses });
    }

    /// The server says that it forwards the connection to the servers 5 and 6.
    fn forward_to(&mut self, group: ClusterId) {
        let mut bytes = BytesMut::from(&opcodes::GROUP_ID.to_be_bytes()[..]);
        bytes.extend(group.0);
        Handover::write_owner_addresses(&[5, 6].map(member), &mut bytes);
        let link = self.connection.as_ref().unwrap().0;
        let bytes = bytes.freeze();
        self.step(Input::Received { link, bytes });
    }

    /// A client whose only endpoint is the name 9, which is being looked up.
    fn with_name() -> Self {
        let mut world = Self::new(1, None);
        world.dead = vec![9];
        world.servers.clear();
        let settings = Settings {
            endpoints: vec!["9".into()],
            ..settings(1, None)
        };
        world.client = Client::new(settings, Seed::new(1), BEGAN);
        world.step(Input::Tick);
        world
    }
}

#[test]
fn each_address_of_a_name_has_its_turn_however_the_name_server_orders_them() {
    let mut world = World::with_name();
    world.resolve("9", &["1", "2", "3"]);
    for order in [["2", "1", "3"], ["3", "2", "1"], ["1", "3", "2"]] {
        world.advance(6_000);
        world.resolve("9", &order);
        world.fail_over();
    }
    assert_eq!(world.servers, [9, 1, 2, 3, 1]);
}

#[test]
fn an_attempt_at_an_address_that_its_name_has_lost_is_given_up_but_not_a_connection() {
    let mut world = World::with_name();
    world.dead.push(1);
    world.resolve("9", &["1"]);
    world.resolve("9", &["2"]);
    world.resolve("9", &["3"]);
    assert_eq!(world.servers, [9, 1, 2]);
}

#[test]
fn an_address_that_refuses_costs_no_pause_within_a_round() {
    let mut world = World::new(3, None);
    world.unreachable = true;
    world.fail_over();
    for _ in 0..1_000 {
        world.advance(10);
        assert_eq!(world.servers.len() % 3, 0, "a round takes no time");
    }
    assert!((15..45).contains(&world.servers.len()));
}

#[test]
fn members_are_probed_only_after_a_failure_and_used_only_after_a_probe() {
    let mut world = World::of_three(Discovery::Full);
    world.advance(60_000);
    assert_eq!(world.take_probes(), []);
    world.dead = vec![0];
    world.fail_over();
    assert_eq!(world.take_probes(), [1, 2]);
    world.end_probe(1, false);
    world.advance(5_000);
    assert!(world.servers.iter().all(|server| *server == 0));
    assert!(!world.take_probes().contains(&2), "its probe still runs");
    world.end_probe(2, true);
    assert_eq!(world.server(), 2, "the silent address is not waited for");
    let made = world.servers.len();
    world.end_probe(1, true);
    world.advance(60_000);
    assert_eq!(
        world.servers.len(),
        made,
        "a member that works stays in use"
    );
}

#[test]
fn an_old_result_of_a_probe_does_not_count() {
    let mut world = World::of_three(Discovery::Full);
    world.advance(6_000);
    world.fail_over();
    world.advance(100);
    world.end_probe(1, true);
    world.advance(6_000);
    world.take_probes();
    world.fail_over();
    world.advance(100);
    assert_eq!(world.servers, [0, 0, 0]);
    assert_eq!(world.take_probes(), [1]);
}

#[test]
fn the_configured_address_gets_every_second_attempt() {
    let mut world = World::of_three(Discovery::Full);
    world.dead = vec![0, 1, 2];
    world.fail_over();
    for _ in 0..300 {
        for server in world.take_probes() {
            world.end_probe(server, true);
        }
        world.advance(100);
    }
    assert!(world.servers.iter().filter(|it| **it != 0).count() > 3);
    assert!(world.servers.windows(2).all(|two| two.contains(&0)));
}

#[test]
fn a_holder_follows_a_change_of_the_members() {
    let mut world = World::of_three(Discovery::Full);
    world.take_outputs();
    let shared = world.config.shared();
    let moved = Member {
        client: "4".into(),
        ..member(2)
    };
    let seen = shared.version().change;
    let shared = shared.apply(
        Slot::new(5),
        ClusterTime::ZERO,
        "ann",
        seen,
        &Change::Member(moved),
    );
    world.config.set_shared(shared.unwrap());
    world.advance(6_000);
    let [Output::Members(members)] = &world.take_outputs()[..] else {
        panic!("one change is told once");
    };
    assert_eq!(members.native, ["0", "1", "4"]);
    assert_eq!(members.endpoint.as_deref(), Some("0"));
    world.fail_over();
    assert_eq!(world.take_probes(), [1, 4]);
}

#[test]
fn a_client_can_begin_with_the_members_that_an_earlier_one_has_learned() {
    let mut world = World::of_three(Discovery::Full);
    let Output::Members(members) = world.take_outputs().remove(0) else {
        panic!("the members come before the answer");
    };
    world.dead = vec![0];
    world.client = Client::new(settings(1, None), Seed::new(2), world.now);
    world.client.inherit_members(members);
    world.advance(2_000);
    assert_eq!(world.take_probes(), [1, 2]);
    world.end_probe(1, true);
    world.call(acquire(LEASE, 0));
    assert_eq!(world.server(), 1);
    assert_eq!(world.requests.len(), 1);
}

#[test]
fn without_discovery_nothing_is_probed() {
    let mut world = World::of_three(Discovery::Off);
    world.forward_to(OTHER);
    world.advance(6_000);
    world.fail_over();
    assert_eq!(world.take_probes(), []);
}

#[test]
fn the_members_of_another_cluster_are_forgotten() {
    let mut world = World::of_three(Discovery::Full);
    world.config = config_of(OTHER, &[0]);
    world.advance(6_000);
    world.fail_over();
    for server in world.take_probes() {
        world.end_probe(server, false);
    }
    world.advance(6_000);
    world.fail_over();
    assert_eq!(world.take_probes(), []);
}

#[test]
fn it_moves_to_the_owner_with_open_requests_but_not_while_a_claim_waits() {
    let mut world = World::new(1, None);
    world.call(acquire(LEASE, 60_000));
    let number = world.requests.remove(0).number;
    world.reply(number, &queued());
    world.forward_to(HOME);
    world.advance(1_000);
    assert_eq!(world.take_probes(), [5, 6]);
    world.end_probe(5, false);
    world.end_probe(6, true);
    world.call(ClientCall::Request(ClientRequest::Servers));
    assert_eq!(world.servers, [0]);
    world.reply(number, &granted(LEASE));
    world.advance(1_000);
    assert_eq!(world.servers, [0, 6]);
}

#[test]
fn all_addresses_of_the_owner_are_kept_beside_the_members() {
    let mut world = World::of_three(Discovery::AfterFailure);
    world.forward_to(OTHER);
    world.advance(6_000);
    assert_eq!(world.take_probes(), [], "it stays with the forwarder");
    world.fail_over();
    assert_eq!(world.take_probes(), [1, 2, 5, 6]);
}

#[test]
fn a_learned_address_counts_only_if_it_leads_to_the_named_group() {
    let mut world = World::new(1, None);
    world.forward_to(OTHER);
    // The servers of this test have the client's cluster, and are in no other group.
    let mut probe = world.client.new_probe_of_group(OTHER);
    let [mut hello, mut sent] = Default::default();
    ServerConnection::new(Principal::Local, &config(), &mut hello);
    let result = probe.read(BEGAN, &mut hello, &mut sent);
    assert_eq!(result, ControlFlow::Break(None));
    assert!(sent.is_empty());
    world.advance(1_000);
    world.end_probe(5, true);
    world.end_probe(6, false);
    world.advance(200);
    assert_eq!(world.servers, [0, 5, 0]);
}

#[test]
fn the_pause_before_a_search_for_the_owner_doubles_while_searches_follow_each_other() {
    let mut world = World::new(1, None);
    let pauses = [0, 0, 0, 0, 0, 0, 0, 120].map(|rest| {
        world.advance(rest * 1_000);
        world.forward_to(OTHER);
        let pause = (1..100).find(|_| {
            world.advance(1_000);
            !world.take_probes().is_empty()
        });
        world.end_probe(5, false);
        world.end_probe(6, false);
        pause.unwrap()
    });
    assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 1]);
}

#[test]
fn an_address_that_two_endpoints_have_gets_one_turn() {
    let mut world = World::with_name();
    let settings = Settings {
        endpoints: ["9", "1", "2", "3"].map(String::from).into(),
        ..settings(1, None)
    };
    world.client = Client::new(settings, Seed::new(1), BEGAN);
    world.resolve("9", &["1"]);
    world.servers.clear();
    for _ in 0..6 {
        world.advance(6_000);
        world.fail_over();
        world.resolve("9", &["1"]);
    }
    for round in world.servers.chunks(3) {
        assert!([1, 2, 3].iter().all(|it| round.contains(it)), "{round:?}");
    }
}

#[test]
fn a_client_begins_at_the_server_and_with_the_owner_of_an_earlier_one_in_its_zone() {
    let mut world = World::of_three(Discovery::AfterFailure);
    world.dead = vec![0];
    world.fail_over();
    world.end_probe(2, true);
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    world.forward_to(OTHER);
    let Some(Output::Members(members)) = world.take_outputs().pop() else {
        panic!("the owner is reported");
    };
    for (zone, first, probes) in [("", 2, &[1, 2, 5, 6][..]), ("other", 0, &[1, 2])] {
        let settings = Settings {
            zone: zone.into(),
            ..settings(1, None)
        };
        world.client = Client::new(settings, Seed::new(2), world.now);
        world.client.inherit_members(members.clone());
        world.servers.clear();
        world.dead = vec![0, 2];
        world.advance(2_000);
        assert_eq!(world.servers[0], first);
        assert_eq!(world.take_probes(), probes);
    }
}
