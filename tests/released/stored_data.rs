//! Stored data opens completely: each lock, queue entry and session is there, and its client can
//! continue.

use crate::clients;
use crate::compare::assert_includes;
use crate::fixtures::{Server, Store};
use serde_json::Value;
use std::time::Duration;
use tenure_tests::loopback::private_address;
use tenure_tests::release::{GROUPS_LEVEL, Release};

/// Locks that become free soon after a start, and for how long they are held at least: one of a
/// client that disconnected, and one that was lost.
const SOON_FREE: [(&str, Duration); 2] = [
    ("connection", Duration::from_secs(8)),
    ("lost", Duration::from_secs(45)),
];

#[test]
fn a_log_alone_opens() {
    for release in Release::all() {
        opens_whole(release, "log");
    }
}

#[test]
fn only_the_first_start_warns_that_the_end_of_the_log_is_unknown() {
    for release in Release::all() {
        let (store, address) = (Store::from_release(release, "log"), private_address());
        // The release with groups also records the end of its log.
        for is_warned in [release.level() < GROUPS_LEVEL, false] {
            let server = Server::start_single(&store, address).wait_until_ready();
            let output = server.output_of_start();
            assert_eq!(output.contains("log-end is missing"), is_warned, "{output}");
            server.stop();
        }
    }
}

#[test]
fn a_snapshot_and_the_log_behind_it_open() {
    for release in Release::all() {
        opens_whole(release, "snapshot");
    }
}

#[test]
fn the_state_goes_on_from_a_snapshot_of_today() {
    let last = Release::all().pop().expect("there is a release");
    let (store, address) = (Store::from_release(last, "snapshot"), private_address());
    let server = Server::start_single(&store, address).wait_until_ready();
    let old = store.snapshots();
    // A claim whose client is disconnected ends after 30 s, and filling the log can take longer.
    let claim = "/v1/locks/leased?holder=dan&wait=24h";
    let waiter = server.begin("POST", claim, &[("Idempotency-Key", "dan")]);
    server.fill_log(|| store.snapshots() != old);
    server.stop();
    drop(waiter);
    let server = Server::start_single(&store, address).wait_until_ready();
    assert_views_unchanged(&store, &server);
    clients::check_credentials(&store, &server);
    clients::check_queue_order(&store, &server);
    server.stop();
}

#[test]
fn three_members_open() {
    for release in Release::all() {
        three_open_whole(release);
    }
}

fn three_open_whole(release: Release) {
    let (_addresses, store) = Store::three_from_release(release);
    let start = || [1, 2, 3].map(|member| Server::member(&store, member));
    let servers = start().map(Server::wait_until_ready);
    for server in &servers {
        assert_views_unchanged(&store, server);
    }
    clients::retry(&store, &servers[1]);
    clients::check_credentials(&store, &servers[2]);
    let before = locks(&servers[0]);
    for server in servers {
        server.stop();
    }
    let servers = start().map(Server::wait_until_ready);
    for server in &servers {
        assert_includes("locks", &before, &locks(server));
    }
    clients::check_queue_order(&store, &servers[0]);
    for server in servers {
        server.stop();
    }
}

fn opens_whole(release: Release, name: &str) {
    let (store, address) = (Store::from_release(release, name), private_address());
    let server = Server::start_single(&store, address).wait_until_ready();
    assert_views_unchanged(&store, &server);
    clients::retry(&store, &server);
    clients::check_credentials(&store, &server);
    let before = locks(&server);
    server.stop();
    let server = Server::start_single(&store, address).wait_until_ready();
    assert_includes("locks", &before, &locks(&server));
    clients::check_queue_order(&store, &server);
    server.stop();
}

/// Checks that everything is as it was when the data was written.
fn assert_views_unchanged(store: &Store, server: &Server) {
    for (target, old) in store.recorded_views() {
        let mut old = old.clone();
        let mut new = if target.starts_with('/') {
            server.request("GET", target, &[]).json()
        } else {
            server.printed(target)
        };
        let age = store.age();
        for view in [&mut old, &mut new] {
            remove_expirable(view, |least| age > least);
        }
        assert_includes(target, &old, &new);
    }
}

/// The static locks.
fn locks(server: &Server) -> Value {
    let mut locks = server.request("GET", "/v1/locks?limit=1000", &[]).json();
    remove_expirable(&mut locks, |_| true);
    locks
}

/// Removes the locks that may be free by now from a list, and from the configuration their count.
fn remove_expirable(view: &mut Value, may_be_free: impl Fn(Duration) -> bool) {
    if let Some(count) = view.pointer_mut("/zones/0/used/locks")
        && SOON_FREE.iter().any(|(_, least)| may_be_free(*least))
    {
        *count = Value::Null;
    }
    let pointer = if view.is_array() { "" } else { "/locks" };
    let Some(Value::Array(locks)) = view.pointer_mut(pointer) else {
        return;
    };
    let free = SOON_FREE.iter().filter(|(_, least)| may_be_free(*least));
    let free: Vec<&str> = free.map(|(name, _)| *name).collect();
    locks.retain(|lock| !free.iter().any(|name| lock["lock"] == **name));
}
