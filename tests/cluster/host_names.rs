//! Members with host names, and a balancer in front of all members.

use crate::bootstrap::acquire_lock;
use crate::kill::assert_same_digests;
use crate::membership::{list_members, wait_until_voter};
use std::fs;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tenure_client::{Client, GrantEvent, Key, Options, SessionOptions};
use tenure_rt::block_on;
use tenure_tests::balancer::Balancer;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE};

/// A name that the resolver knows without a file or a server: the old notation of IP addresses, in
/// one, two or four parts. Tenure treats it as a host name, and each member has another one.
fn host_name(address: SocketAddr, how: usize) -> String {
    let SocketAddr::V4(v4) = address else {
        panic!("tests are on 127.0.0.0/8");
    };
    let [a, b, c, d] = v4.ip().octets();
    let all = u32::from_be_bytes([a, b, c, d]);
    let port = address.port();
    match how % 3 {
        0 => format!("0x{a:x}.0x{b:x}.{c}.{d}:{port}"),
        1 => format!("{a}.{}:{port}", all & 0x00ff_ffff),
        _ => format!("{all}:{port}"),
    }
}

/// Without TLS, a server refuses pages under names that a website could have pointed to it.
#[test]
fn a_browser_opens_a_server_only_by_its_names() {
    let mut members = Members::new(1);
    let config = format!("names = [\"locks.example\"]\n{}", members.listen_config(1));
    fs::write(members.config_file(1), config).expect("there is room");
    members.start_all();
    for (host, status) in [("Locks.example:7600", 200), ("other.example:7600", 400)] {
        let mut http = Http::connect(members.http(1), PATIENCE).expect("it listens");
        let request =
            format!("GET /v1/locks HTTP/1.1\r\nHost: {host}\r\nOrigin: http://{host}\r\n\r\n");
        http.send_raw(request.as_bytes()).expect("it listens");
        let answer = http.receive(Instant::now() + PATIENCE).expect("it answers");
        assert_eq!(answer.status, status, "{answer:?}");
    }
}

#[test]
fn members_that_are_listed_by_names_find_each_other() {
    let mut members = Members::new(3);
    for member in 1..=3 {
        let mut text = members.config("kill", member);
        for other in 1..=3 {
            for at in [
                members.peer(other),
                members.client(other),
                members.http(other),
            ] {
                text = text.replace(&at.to_string(), &host_name(at, other));
            }
        }
        assert!(!text.contains(&members.peer(1).to_string()));
        fs::write(members.config_file(member), text).expect("it can be written");
    }
    members.start_all();
    acquire_lock(&members, 1, "a");
    let dead = members.leader(PATIENCE);
    members.kill(dead);
    let left = members.leader_except(dead, PATIENCE);
    acquire_lock(&members, left, "b");
    let listed = list_members(&members, left).expect("it leads");
    assert_eq!(listed["members"][0]["peer"], host_name(members.peer(1), 1));
    members.start(dead);
    acquire_lock(&members, dead, "c");
    assert_same_digests(&members, &[1, 2, 3]);
}

/// Its first request goes to a dead server, and the next to one that does not lead.
#[test]
fn a_server_joins_through_a_balancer_whichever_member_it_meets() {
    let mut members = Members::bootstrap(4);
    for newcomer in [2, 3] {
        members.invite(newcomer, &[]);
        members.start(newcomer);
        wait_until_voter(&members, newcomer);
    }
    let leader = members.leader(PATIENCE);
    let follower = 1 + leader % 3;
    let dead = members.http(9);
    let servers = [dead, members.http(follower), members.http(leader)];
    let balancer = Balancer::start(&servers);
    let text = fs::read_to_string(members.config_file(4)).expect("it is there");
    let listed = text.lines().find(|line| line.starts_with("addresses"));
    let one = format!("addresses = [{:?}]", balancer.name());
    let text = text.replace(listed.expect("it joins"), &one);
    fs::write(members.config_file(4), text).expect("it can be written");
    members.invite(4, &[]);
    members.start(4);
    wait_until_voter(&members, 4);
    // The follower is enough, unless the request meets a change of leader, as on a slow disk.
    let has_changed = members.leader(PATIENCE) != leader;
    let (mut handed, output) = (balancer.chosen_servers(), members.output());
    if has_changed || output.contains("transfers its lead") {
        handed.truncate(2);
    }
    assert_eq!(handed, servers[..2], "{output}");
    drop(balancer);
    // The address through which it joined is not needed any more.
    members.kill(4);
    members.start(4);
    acquire_lock(&members, 4, "a");
}

#[test]
fn a_client_that_knows_only_a_balancer_keeps_its_lock_while_members_die() {
    let mut members = Members::new(3);
    members.start_all();
    let servers = [1, 2, 3].map(|member| members.client(member));
    let balancer = Balancer::start(&servers);
    let session = SessionOptions {
        ttl: Duration::from_secs(20),
        identifier: String::new(),
        one_thread: false,
        grace: None,
    };
    let options = Options::new([balancer.name()])
        .discovery(false)
        .session(session);
    block_on(async {
        let client = Client::connect(options.patience(PATIENCE)).expect("the options are good");
        let guard = client.lock("a").acquire().await.expect("it is free");
        for _ in 0..2 {
            let chosen = balancer.chosen_servers().last().copied();
            let chosen = (1..=3).find(|member| Some(members.client(*member)) == chosen);
            let chosen = chosen.expect("it has a connection to a member");
            members.kill(chosen);
            let key = Key::from_path("a").expect("it is a path");
            let seen = client.inspect(key).await.expect("another one answers");
            assert_eq!(seen.value.holders[0].fence, guard.fence());
            assert!(matches!(guard.news(), GrantEvent::Until(Some(_))));
            members.start(chosen);
            members.leader(PATIENCE);
        }
        assert!(
            balancer.chosen_servers().len() >= 3,
            "{:?}",
            balancer.chosen_servers()
        );
        guard.release().await.expect("it is held");
    })
    .expect("the runtime starts");
}
