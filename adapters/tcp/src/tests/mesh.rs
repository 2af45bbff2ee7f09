//! Connections between servers, and servers that must not connect.

use super::{NoLog, exchange, listen, test};
use crate::{Mesh, PeerAddresses, StorePeers};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::ids::{Boot, ClusterId, Epoch, Incarnation, NodeId, Slot};
use tenure_core::base::time::{ClusterTime, HostTime};
use tenure_core::config::{Change, Config, Member, Membership, Role};
use tenure_core::node::input::Input;
use tenure_core::node::output::Output;
use tenure_core::replica::message::Message;
use tenure_core::wire::peer::{self, FrameBody, HelloRefusal, PeerHandshake};
use tenure_host::{
    Host, HostError, HostOptions, Metrics, NodeInterface, NodeSender, SyncMode, config_channel,
};
use tenure_rt::net::{Dialer, Listener};
use tenure_rt::{JoinHandle, clock, spawn};

mod rotation;

/// A node that records its inputs, and answers `CatchUp` with the next slot. It also announces the
/// configurations that a test provides.
struct Echo(Arc<Mutex<Vec<String>>>, Arc<Mutex<Vec<Config>>>);

impl NodeInterface for Echo {
    fn step(&mut self, _: HostTime, input: Input, out: &mut Vec<Output>) {
        let mut events = self.0.lock().expect("no test panics in it");
        match input {
            Input::Link { peer, up } => {
                events.push(format!("{peer} {}", if up { "up" } else { "down" }));
                if up {
                    out.push(Output::Send {
                        to: peer,
                        message: Message::CatchUp { from: Slot::new(1) },
                    });
                }
            }
            Input::Peer {
                from,
                message: Message::CatchUp { from: slot },
                ..
            } => {
                events.push(format!("{from} said {slot}"));
                if slot.get() < 5 {
                    out.push(Output::Send {
                        to: from,
                        message: Message::CatchUp { from: slot.next() },
                    });
                }
            }
            _ => {}
        }
        let mut configs = self.1.lock().expect("no test panics in it");
        out.extend(configs.drain(..).map(|config| Output::Configured {
            config: Box::new(config),
        }));
    }

    fn wake_at(&self) -> Option<HostTime> {
        None
    }
}

struct Server {
    events: Arc<Mutex<Vec<String>>>,
    next_configs: Arc<Mutex<Vec<Config>>>,
    sender: NodeSender,
    end: JoinHandle<Result<(), HostError>>,
}

impl Server {
    async fn wait_for(&self, expected: &str, count: usize) {
        let seen = clock::timeout(Duration::from_secs(20), async {
            while self.count(expected) < count {
                clock::sleep(Duration::from_millis(1)).await;
            }
        });
        let events = || self.events.lock().expect("no test panics in it").clone();
        assert!(
            seen.await.is_some(),
            "no {count} x {expected}: {:?}",
            events()
        );
    }

    /// Lets the node announce another configuration.
    async fn set_config(&self, config: Config) {
        self.next_configs
            .lock()
            .expect("no test panics in it")
            .push(config);
        // This input makes the host call the node.
        let linked = self.sender.report_link_state(NodeId::new(99), false).await;
        linked.expect("it runs");
    }

    fn count(&self, expected: &str) -> usize {
        let events = self.events.lock().expect("no test panics in it");
        events.iter().filter(|line| *line == expected).count()
    }
}

fn config(me: u64, cluster: u8, addresses: &[String]) -> Config {
    let member = |(number, address): (u64, &String)| Member {
        node: NodeId::new(number),
        peer: address.clone(),
        ..Member::default()
    };
    let members = (1..).zip(addresses).map(member).collect();
    Config::new(ClusterId([cluster; 16]), NodeId::new(me), members).expect("it is right")
}

fn start(config: &Config, listener: Listener, incarnation: u64) -> Server {
    start_with(config, listener, incarnation, Box::new(|_| Ok(())))
}

fn start_with(config: &Config, listener: Listener, incarnation: u64, store: StorePeers) -> Server {
    start_with_dialer(Dialer::PLAIN, config, listener, incarnation, store)
}

fn start_with_dialer(
    dialer: Dialer,
    config: &Config,
    listener: Listener,
    incarnation: u64,
    store: StorePeers,
) -> Server {
    let (sender, inbox) = NodeSender::new();
    let handshake = PeerHandshake::new(config.clone(), Incarnation::new(incarnation), Boot::new(1));
    let (publisher, published) = config_channel(config.clone());
    let contacts = PeerAddresses::default();
    let mesh = Mesh::start(
        contacts,
        dialer,
        published,
        handshake,
        store,
        listener,
        sender.clone(),
    );
    let events = Arc::<Mutex<Vec<String>>>::default();
    let options = HostOptions {
        me: config.me(),
        sync: SyncMode::Inline,
        metrics: Metrics::default(),
    };
    let next_configs = Arc::<Mutex<Vec<Config>>>::default();
    let echo = Echo(Arc::clone(&events), Arc::clone(&next_configs));
    let host = Host::new(echo, NoLog, mesh, inbox, options).with_publisher(publisher);
    Server {
        events,
        next_configs,
        sender,
        end: spawn(host.run()),
    }
}

async fn start_three() -> (Vec<Server>, Vec<String>) {
    let (mut listeners, mut addresses) = (Vec::new(), Vec::new());
    for _ in 0..3 {
        let (listener, address) = listen().await;
        listeners.push(listener);
        addresses.push(address);
    }
    let servers = (1..)
        .zip(listeners)
        .map(|(me, listener)| start(&config(me, 1, &addresses), listener, 100 + me));
    (servers.collect(), addresses)
}

#[test]
fn three_servers_meet_and_talk_both_ways() {
    test(async {
        let (servers, _) = start_three().await;
        for (me, server) in (1..).zip(&servers) {
            for peer in (1..=3).filter(|peer| *peer != me) {
                server.wait_for(&format!("{peer} up"), 1).await;
                server.wait_for(&format!("{peer} said 5"), 1).await;
                assert_eq!(server.count(&format!("{peer} up")), 1, "one connection");
            }
        }
    });
}

#[test]
fn a_server_that_stops_is_missed_at_once_and_found_again() {
    test(async {
        let (listener_1, address_1) = listen().await;
        let (listener_2, address_2) = listen().await;
        let addresses = [address_1, address_2];
        let two = start(&config(2, 1, &addresses), listener_2, 102);
        // A first start of server 1 has its own runtime. When that ends, its sockets close like
        // those of a killed process.
        let (config_1, again) = (config(1, 1, &addresses), config(1, 1, &addresses));
        drop(listener_1);
        let address: SocketAddr = addresses[0].parse().expect("it is an address");
        let (stop, stopped) = std::sync::mpsc::channel::<()>();
        let first = std::thread::spawn(move || {
            test(async {
                let listener = Listener::bind(address).await.expect("it is free again");
                let one = start(&config_1, listener, 101);
                one.wait_for("2 said 5", 1).await;
                while stopped.try_recv().is_err() {
                    clock::sleep(Duration::from_millis(1)).await;
                }
            });
        });
        two.wait_for("1 said 5", 1).await;
        assert_eq!(two.count("1 down"), 0);
        stop.send(()).expect("it runs");
        two.wait_for("1 down", 1).await;
        first.join().expect("it ends");
        let listener = Listener::bind(address).await.expect("it is free again");
        let one = start(&again, listener, 101);
        one.wait_for("2 said 5", 1).await;
        two.wait_for("1 up", 2).await;
    });
}

/// The server finds servers of another cluster at its peers' addresses. It keeps running, and
/// learns the new addresses.
#[test]
fn a_server_whose_peers_have_moved_finds_them_once_it_is_told_where() {
    test(async {
        let (servers, mut addresses) = start_three().await;
        let (listener_1, moved) = listen().await;
        let (listener_3, address_3) = listen().await;
        addresses[2] = address_3;
        let old = config(1, 9, &addresses);
        let three = start(&config(3, 9, &addresses), listener_3, 903);
        let one = start(&old, listener_1, 901);
        let moved = Change::Member(Member {
            peer: moved,
            ..old.members()[0].clone()
        });
        three.set_config(changed(&old, 3, &[moved])).await;
        three.wait_for("1 said 5", 1).await;
        one.wait_for("3 said 5", 1).await;
        assert_eq!(servers[0].count("3 down"), 0, "the others are not touched");
    });
}

/// Each server is at the address of another one. Two of the three connections are enough for a
/// majority of each server.
#[test]
fn servers_whose_addresses_are_mixed_up_find_each_other() {
    test(async {
        let (mut listeners, mut addresses) = (Vec::new(), Vec::new());
        for _ in 0..3 {
            let (listener, address) = listen().await;
            listeners.push(listener);
            addresses.push(address);
        }
        addresses.rotate_left(1);
        let servers = (1..).zip(listeners);
        let servers =
            servers.map(|(me, listener)| start(&config(me, 1, &addresses), listener, 100 + me));
        let servers: Vec<_> = servers.collect();
        for (server, peer) in [(0, 3), (1, 3), (2, 1), (2, 2)] {
            servers[server].wait_for(&format!("{peer} said 5"), 1).await;
        }
    });
}

#[test]
fn a_second_server_with_the_same_id_is_told_so_and_stops() {
    test(async {
        let (servers, mut addresses) = start_three().await;
        servers[0].wait_for("3 up", 1).await;
        servers[1].wait_for("3 up", 1).await;
        let (listener, address) = listen().await;
        let same = config(3, 1, &addresses);
        addresses[2] = address;
        let second = start(&same, listener, 999);
        let ended = clock::timeout(Duration::from_secs(20), second.end).await;
        let ended = ended.expect("it stops").expect("the task lives");
        let message = ended.expect_err("it can't serve").to_string();
        assert!(
            message.contains("server 3 is known with data directory"),
            "{message}"
        );
        assert_eq!(
            servers[0].count("3 down"),
            0,
            "the first one is not touched"
        );
        servers[0].sender.stop().await;
    });
}

#[test]
fn garbage_and_a_declared_length_of_4_gib_close_the_connection() {
    test(async {
        let (servers, addresses) = start_three().await;
        servers[0].wait_for("2 up", 1).await;
        let declared = [0xff_u8; 64];
        let http = b"GET / HTTP/1.1\r\nHost: a-server-that-speaks-something-else\r\n\r\n";
        for bytes in [&declared[..], http] {
            assert!(exchange(&addresses[0], bytes).await.is_empty());
        }
        assert_eq!(servers[0].count("2 down"), 0, "the others are not touched");
    });
}

#[test]
fn a_foreign_server_is_told_why_it_is_refused() {
    test(async {
        let (servers, addresses) = start_three().await;
        servers[0].wait_for("2 up", 1).await;
        let config = config(2, 7, &addresses);
        let handshake = PeerHandshake::new(config, Incarnation::new(5), Boot::new(1));
        let hello = FrameBody::Hello(handshake.hello(NodeId::new(1)));
        let message = peer::encode(&handshake.header(), &hello).to_bytes();
        let mut received = exchange(&addresses[0], &message).await;
        let frame = peer::decode(&mut received).expect("it is a frame");
        let refused = FrameBody::Refused(HelloRefusal::Cluster {
            expected: ClusterId([1; 16]),
            found: ClusterId([7; 16]),
        });
        assert_eq!(frame.expect("all of it came").body, refused);
    });
}

/// A server that refuses another one is not refused by it. So a foreign connection must not count
/// as a second wrong member.
#[test]
fn a_foreign_server_and_one_wrong_member_do_not_stop_a_server() {
    test(async {
        let (mut listeners, mut addresses) = (Vec::new(), Vec::new());
        for _ in 0..3 {
            let (listener, address) = listen().await;
            listeners.push(listener);
            addresses.push(address);
        }
        let mut listeners = listeners.into_iter();
        let mut next = || listeners.next().expect("there are three");
        // Member 1 belongs to another cluster, and refuses both others.
        let wrong = start(&config(1, 9, &addresses), next(), 101);
        let two = start(&config(2, 1, &addresses), next(), 102);
        let handshake =
            PeerHandshake::new(config(3, 7, &addresses), Incarnation::new(5), Boot::new(1));
        let three = start(&config(3, 1, &addresses), next(), 103);
        three.wait_for("2 up", 1).await;
        let hello = FrameBody::Hello(handshake.hello(NodeId::new(3)));
        let message = peer::encode(&handshake.header(), &hello).to_bytes();
        assert!(
            !exchange(&addresses[2], &message).await.is_empty(),
            "it is told why"
        );
        // Server 2 also connected to member 1. Both keep running.
        assert_eq!((two.count("3 down"), three.count("2 down")), (0, 0));
        two.sender.stop().await;
        three.wait_for("2 down", 1).await;
        assert!(!three.end.is_finished(), "it goes on alone");
        drop(wrong);
    });
}

/// The configuration of `config` after these changes, as `me` sees it.
fn changed(config: &Config, me: u64, changes: &[Change]) -> Config {
    let mut shared = config.shared().clone();
    for (slot, change) in (1..).zip(changes) {
        let expect = shared.version().change;
        let next = shared.apply(Slot::new(slot), ClusterTime::ZERO, "", expect, change);
        shared = next.expect("it fits");
    }
    let membership = shared.membership();
    Config::with_membership(NodeId::new(me), shared, membership)
}

fn observer(node: u64, address: &str) -> Change {
    Change::Add(Member {
        node: NodeId::new(node),
        peer: address.to_owned(),
        role: Role::Observer,
        ..Member::default()
    })
}

#[test]
fn a_joining_server_is_admitted_once_known_and_refused_once_removed() {
    test(async {
        let (listener_1, address_1) = listen().await;
        let (listener_2, address_2) = listen().await;
        let old = config(1, 1, &[address_1]);
        let one = start(&old, listener_1, 101);
        // The new server knows the first configuration of the cluster, and its own number 2.
        let two = start(&changed(&old, 2, &[]), listener_2, 102);
        let arrives = observer(2, &address_2);
        one.set_config(changed(&old, 1, std::slice::from_ref(&arrives)))
            .await;
        one.wait_for("2 said 5", 1).await;
        two.wait_for("1 said 5", 1).await;
        let leaves = Change::Remove {
            node: NodeId::new(2),
        };
        one.set_config(changed(&old, 1, &[arrives, leaves])).await;
        one.wait_for("2 down", 1).await;
        let ended = clock::timeout(Duration::from_secs(20), two.end).await;
        let ended = ended.expect("it stops").expect("the task lives");
        assert!(matches!(ended, Err(HostError::Removed(_))), "{ended:?}");
        assert_eq!(one.count("2 up"), 1, "it is not let in again");
    });
}

#[test]
fn a_server_that_moved_is_followed() {
    test(async {
        let (gone, address_1) = listen().await;
        let (listener_2, address_2) = listen().await;
        let (listener_1, new_address) = listen().await;
        // No server listens at the old address of server 1.
        drop(gone);
        let old = config(1, 1, &[address_1, address_2]);
        let one = start(&old, listener_1, 101);
        let two = start(&changed(&old, 2, &[]), listener_2, 102);
        let moved = Change::Member(Member {
            peer: new_address,
            ..old.members()[0].clone()
        });
        two.set_config(changed(&old, 2, &[moved])).await;
        two.wait_for("1 said 5", 1).await;
        one.wait_for("2 said 5", 1).await;
    });
}

/// Servers with higher numbers no longer connect to a removed member, so it connects to them.
#[test]
fn a_server_that_was_removed_while_it_was_away_hears_of_it() {
    test(async {
        let (mut listeners, mut addresses) = (Vec::new(), Vec::new());
        for _ in 0..3 {
            let (listener, address) = listen().await;
            listeners.push(listener);
            addresses.push(address);
        }
        let all = config(1, 1, &addresses);
        let gone = Change::Role {
            node: NodeId::new(1),
            role: Role::Observer,
        };
        let now = changed(&all, 2, &[gone]);
        let voters = now
            .membership()
            .seats()
            .iter()
            .filter(|seat| seat.node.get() > 1);
        let next = Membership::new(Epoch::new(2), Slot::new(2), voters.copied().collect());
        let shared = now.shared().after_stop_sign(
            Slot::new(2),
            ClusterTime::ZERO,
            &next.expect("two may lead"),
        );
        let leave = Change::Remove {
            node: NodeId::new(1),
        };
        let config_version = shared.version().change;
        let shared = shared.apply(Slot::new(3), ClusterTime::ZERO, "", config_version, &leave);
        let shared = shared.expect("it fits");
        let seen_by = |me| {
            let membership = shared.membership();
            Config::with_membership(NodeId::new(me), shared.clone(), membership)
        };
        let mut listeners = listeners.into_iter();
        let mut next = || listeners.next().expect("there are three");
        let one = start(&all, next(), 101);
        let others = [
            start(&seen_by(2), next(), 102),
            start(&seen_by(3), next(), 103),
        ];
        others[0].wait_for("3 up", 1).await;
        let ended = clock::timeout(Duration::from_secs(20), one.end).await;
        let ended = ended.expect("it stops").expect("the task lives");
        assert!(matches!(ended, Err(HostError::Removed(_))), "{ended:?}");
    });
}

/// How often data was to be stored, and the stored data, if there is space.
#[derive(Default)]
struct StoredPeers {
    attempts: usize,
    stored: Option<BTreeMap<NodeId, Incarnation>>,
}

fn store_on(page: Arc<Mutex<StoredPeers>>) -> StorePeers {
    Box::new(move |incarnations| {
        let mut page = page.lock().expect("no test panics in it");
        page.attempts += 1;
        let stored = page.stored.as_mut();
        let stored = stored.ok_or_else(|| io::Error::other("the disk is full"))?;
        stored.clone_from(incarnations);
        Ok(())
    })
}

#[test]
fn no_peer_is_let_in_that_is_not_remembered_first() {
    test(async {
        let (listener_1, address_1) = listen().await;
        let (listener_2, address_2) = listen().await;
        let all = config(1, 1, &[address_1, address_2]);
        let page = Arc::<Mutex<StoredPeers>>::default();
        let peers = || page.lock().expect("no test panics in it");
        let one = start_with(&all, listener_1, 101, store_on(Arc::clone(&page)));
        let two = start(&changed(&all, 2, &[]), listener_2, 102);
        while peers().attempts < 3 {
            clock::sleep(Duration::from_millis(1)).await;
        }
        assert_eq!((one.count("2 up"), two.count("1 up")), (0, 0));
        peers().stored = Some(BTreeMap::new());
        one.wait_for("2 said 5", 1).await;
        let expected = BTreeMap::from([(NodeId::new(2), Incarnation::new(102))]);
        assert_eq!(peers().stored, Some(expected));
    });
}

#[test]
fn the_node_runs_while_a_new_peer_is_recorded() {
    test(async {
        let (listener_1, address_1) = listen().await;
        let (listener_2, address_2) = listen().await;
        let all = config(1, 1, &[address_1, address_2]);
        let (begins, mut begun) = tenure_rt::sync::mpsc::channel(1);
        let (end, ends) = std::sync::mpsc::channel();
        let store = Box::new(move |_: &_| {
            let thread = std::thread::current().id();
            begins.try_send(thread).expect("there is one write");
            let ended = ends.recv_timeout(Duration::from_secs(20));
            ended.map_err(io::Error::other)
        });
        let one = start_with(&all, listener_1, 101, store);
        let _two = start(&changed(&all, 2, &[]), listener_2, 102);
        let writer = begun.recv().await.expect("the write begins");
        assert_ne!(writer, std::thread::current().id());
        assert_eq!(one.count("2 up"), 0);
        end.send(()).expect("the write waits");
        one.wait_for("2 said 5", 1).await;
    });
}

/// The removal of another member is not a reason to write.
#[test]
fn a_full_disk_keeps_out_no_peer_that_is_known() {
    test(async {
        let (mut listeners, mut addresses) = (Vec::new(), Vec::new());
        for _ in 0..4 {
            let (listener, address) = listen().await;
            listeners.push(listener);
            addresses.push(address);
        }
        let mut listeners = listeners.into_iter();
        let mut next = || listeners.next().expect("there are four");
        let old = config(1, 1, &addresses[..2]);
        let arrives = observer(3, &addresses[2]);
        let seen_by = |me| changed(&old, me, std::slice::from_ref(&arrives));
        let page = Arc::<Mutex<StoredPeers>>::default();
        let peers = || page.lock().expect("no test panics in it");
        peers().stored = Some(BTreeMap::new());
        let one = start_with(&seen_by(1), next(), 101, store_on(Arc::clone(&page)));
        let two = start(&seen_by(2), next(), 102);
        let three = start(&seen_by(3), next(), 103);
        one.wait_for("2 up", 1).await;
        one.wait_for("3 up", 1).await;
        let leaves = Change::Remove {
            node: NodeId::new(3),
        };
        one.set_config(changed(&old, 1, &[arrives.clone(), leaves]))
            .await;
        one.wait_for("3 down", 1).await;
        peers().stored = None;
        let attempts = peers().attempts;
        let again = start(&seen_by(2), next(), 102);
        one.wait_for("2 up", 2).await;
        assert_eq!(peers().attempts, attempts, "there is nothing new of it");
        drop((two, three, again));
    });
}
