//! `login`, `top` and `doctor` behind a TCP load balancer.

use crate::suggested_commands::{ROOT, SecureServer, fails, shell, succeeds};
use serde_json::Value;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use tenure_tests::balancer::Balancer;

#[test]
fn a_user_needs_only_the_addresses_of_the_balancer() {
    let server = SecureServer::start();
    let here = server.folder.path();
    let key = succeeds(here, &format!("tenure user add ann --admin {ROOT}"));
    let balancers = [server.port, server.port + 1]
        .map(|port| Balancer::start(&[SocketAddr::from((Ipv4Addr::LOCALHOST, port))]));
    let [http, native] = balancers.each_ref().map(Balancer::name);
    // As in a private network, the addresses that the server reports lead nowhere.
    let [own_http, own_native] = [10, 11].map(|unused| server.port + unused);
    let hide = format!("http=127.0.0.1:{own_http} client=127.0.0.1:{own_native}");
    succeeds(here, &format!("tenure member set 1 {hide} {ROOT}"));

    let refusal = fails(here, &format!("echo {key} | tenure login {native}"));
    let advice = format!("tenure login {native},HOST:PORT");
    assert!(refusal.contains(&advice), "{refusal}");
    let login = advice.replace("HOST:PORT", &http);
    succeeds(here, &format!("echo {key} | {login}"));
    succeeds(here, "tenure lock a -- true");
    assert!(succeeds(here, "tenure member ls").contains("leads"));
    assert!(succeeds(here, "tenure top").starts_with("server 1 leads"));

    let doctor = shell(here, "tenure doctor -o json").output();
    let found = doctor.expect("there is a shell").stdout;
    let found: Value = serde_json::from_slice(&found).expect("it is JSON");
    let checks = found["checks"].as_array().expect("it is a list");
    let mut good = checks.iter().map(|check| &check["what"]);
    assert!(good.any(|what| what == "1 of 1 answer"), "{found}");
    // A slow disk or a busy machine causes only warnings.
    assert!(checks.iter().all(|it| it["state"] != "wrong"), "{found}");
}

#[test]
fn a_login_and_a_command_wait_for_handshakes_that_take_over_a_second() {
    let server = SecureServer::start();
    let here = server.folder.path();
    let key = succeeds(here, &format!("tenure user add ann --admin {ROOT}"));
    let address = |offset: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, server.port + offset));
    let slow = Balancer::start_with_delay(&[address(0)], Duration::from_millis(1100));
    let native = Balancer::start(&[address(1)]);
    let hide = format!("http={} client={}", address(10), address(11));
    succeeds(here, &format!("tenure member set 1 {hide} {ROOT}"));

    let addresses = format!("{},{}", native.name(), slow.name());
    succeeds(here, &format!("echo {key} | tenure login {addresses}"));
    assert!(succeeds(here, "tenure user ls").contains("ann"));

    // The login finds the server's own native port, although that is slow too.
    let own = Balancer::start_with_delay(&[address(1)], Duration::from_millis(1100));
    succeeds(here, &format!("tenure member set 1 client={}", own.name()));
    succeeds(here, &format!("echo {key} | tenure login {addresses}"));
    let saved = succeeds(here, "cat $(find . -name client.toml)");
    assert!(saved.contains(&own.name()), "{saved}");
}

#[test]
fn a_command_with_a_pattern_of_zones_works_if_its_first_connection_fails() {
    let server = SecureServer::start();
    let [dead, native] =
        [10, 1].map(|it| SocketAddr::from((Ipv4Addr::LOCALHOST, server.port + it)));
    // On loopback, a failed handshake is followed by an attempt without TLS.
    let balancer = Balancer::start(&[dead, native, native]);
    let add = format!("tenure user add ci --allow 'lock *' --zone '*' {ROOT}");
    let add = format!("{add} --endpoints {}", balancer.name());
    succeeds(server.folder.path(), &add);
    assert_eq!(balancer.chosen_servers()[0], dead);
}
