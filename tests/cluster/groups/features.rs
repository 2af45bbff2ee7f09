//! Groups together with direct clients, a balancer, the webhook, key rotation and the history.

use super::*;
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream, ToSocketAddrs as _};
use tenure_client::{Client, Options};
use tenure_rt::{block_on, clock};
use tenure_tests::balancer::Balancer;

/// Whether a client of this machine has a connection to `server`.
fn has_connection(server: SocketAddr) -> bool {
    let table = std::fs::read_to_string("/proc/net/tcp").expect("it is Linux");
    let established = format!(":{:04X} 01 ", server.port());
    table.lines().any(|row| row.contains(&established))
}

#[test]
fn a_forwarded_answer_names_the_owner_to_users_only() {
    let groups = Groups::start(&["--require-keys"], 1);
    let key = groups.operate(HOME, "user add ci --admin").0;
    let bearer = format!("Bearer {}", key.trim());
    let get = |server, path: &str| {
        groups.send(
            server,
            &format!("GET {path}"),
            &[("Authorization", &bearer)],
        )
    };
    for (server, owner, path) in [(HOME, 1, "/v1/zones/shop/locks"), (1, HOME, "/v1/locks")] {
        let (answer, ready) = (get(server, path), get(owner, "/readyz"));
        assert_eq!(
            answer.header("Tenure-Owner"),
            Some(&*groups.http(owner).to_string())
        );
        assert_eq!(answer.header("Tenure-Group"), ready.header("Tenure-Group"));
        assert_ne!(
            answer.header("Tenure-Group"),
            get(server, "/readyz").header("Tenure-Group")
        );
        assert_eq!(get(owner, path).header("Tenure-Owner"), None);
    }
    let ready = get(1, "/readyz");
    let meant = [
        ("Authorization", &*bearer),
        (
            "Tenure-Group",
            ready.header("Tenure-Group").expect("it has one"),
        ),
    ];
    for (server, path, status) in [
        (1, "zones/shop/locks", 200),
        (1, "locks", 200),
        (HOME, "locks", 503),
    ] {
        assert_eq!(
            groups
                .send(server, &format!("GET /v1/{path}"), &meant)
                .status,
            status
        );
    }
    assert_eq!(get(1, "/v1/users").header("Tenure-Owner"), None);
    groups.operate(HOME, "user remove ci");
    assert_eq!(
        get(HOME, "/v1/zones/shop/locks").header("Tenure-Owner"),
        None
    );
    let zones = groups.operate(HOME, "zone ls").0;
    let owners = Vec::from_iter(
        zones
            .lines()
            .filter_map(|row| row.split_whitespace().last()),
    );
    assert_eq!(owners, ["GROUP", "home", "perth"]);
}

#[test]
fn the_rust_client_goes_to_the_owner_and_then_needs_no_home() {
    let mut groups = Groups::home_only(&[]);
    groups.operate(HOME, "zone shop locks=1000");
    let home = groups.client(HOME);
    let checked = block_on(async {
        let options = Options::new([home.to_string()]).zone("shop");
        let client = Client::connect(options).expect("there is a server");
        let held = client
            .lock("a")
            .ttl(Duration::from_secs(300))
            .acquire()
            .await;
        let held = held.expect("it is free");
        for name in ["perth", "oslo"] {
            let owner = groups.add_group(name, 1).start;
            groups.move_zones("shop", name);
            let until = Instant::now() + PATIENCE;
            loop {
                let guard = client.lock("b").acquire().await.expect("it is free");
                guard.release().await.expect("it is held");
                if !has_connection(home) && has_connection(groups.client(owner)) {
                    break;
                }
                assert!(Instant::now() < until, "it stays at home");
                clock::sleep(Duration::from_millis(20)).await;
            }
        }
        groups.servers[HOME].kill();
        held.release().await.expect("the owner answers");
    });
    checked.expect("the runtime starts");
}

#[test]
fn clients_of_a_balancer_keep_their_locks_whichever_group_it_chooses() {
    let mut groups = Groups::start(&[], 1);
    groups.operate(HOME, "zone ci locks=1000");
    groups.add_group("oslo", 1);
    groups.move_zones("ci", "oslo");
    let balancer = |port: fn(&Groups, usize) -> SocketAddr| {
        Balancer::start(&[0, 1, 2].map(|it| port(&groups, it)))
    };
    let (native, http) = (balancer(Groups::client), balancer(Groups::http));
    for zone in ["default", "shop", "ci"] {
        for turn in 0..3 {
            let words = format!(
                "acquire a{turn} --ttl 1h --zone {zone} --endpoints {}",
                native.name()
            );
            let token = groups.operate(HOME, &words).0;
            let address = http
                .name()
                .to_socket_addrs()
                .expect("it resolves")
                .find(SocketAddr::is_ipv4);
            let mut connection =
                Http::connect(address.expect("it has one"), PATIENCE).expect("it listens");
            let (path, proof) = (
                format!("/v1/zones/{zone}/locks/a{turn}"),
                [("Lock-Token", token.trim())],
            );
            let renewed = connection
                .request("PATCH", &path, &proof, PATIENCE)
                .expect("it answers");
            assert_eq!(renewed.status, 200, "{}", renewed.body);
        }
    }
    for balancer in [native, http] {
        assert_eq!(BTreeSet::from_iter(balancer.chosen_servers()).len(), 3);
    }
}

#[test]
fn a_drained_server_forwards_no_new_client() {
    let groups = Groups::start(&[], 3);
    let members = groups.send(1, "GET /v1/server", &[]).json();
    groups.operate(1, &format!("member drain {}", members["id"]));
    wait_until("it is drained", || {
        groups.send(1, "GET /readyz", &[]).status == 503
    });
    let refused = groups.send(1, "POST /v1/locks/a", &[]);
    assert!(refused.body.contains("it is draining"), "{}", refused.body);
    assert!(!is_granted(&take(
        &mut groups.connect_native(1, "default"),
        "a"
    )));
    assert!(is_granted(&take(
        &mut groups.connect_native(2, "default"),
        "a"
    )));
}

#[test]
fn the_webhook_names_the_group_of_its_server_and_of_each_zone() {
    let receiver = TcpListener::bind(("127.0.0.1", 0)).expect("a port is free");
    let notify = format!(
        " --notify http://{}",
        receiver.local_addr().expect("it is bound")
    );
    let mut groups = Groups::home_only(&[]);
    groups.operate(HOME, "zone shop locks=1000");
    groups.start_invited("group invite perth --count 1", &notify);
    wait_until("it has joined", || groups.state_of("perth") == "waiting");
    groups.move_zones("shop", "perth");
    groups.wait_until_ready(1);
    let read_post = |connection: TcpStream| {
        let mut connection = BufReader::new(connection);
        let mut lines = connection.by_ref().lines().map_while(Result::ok);
        lines.find(String::is_empty)?;
        let bodies = serde_json::Deserializer::from_reader(connection.by_ref());
        let body = bodies.into_iter::<Value>().next()?.ok();
        let answer = b"HTTP/1.1 204 \r\n\r\n";
        connection.get_mut().write_all(answer).ok()?;
        body
    };
    let reader = std::thread::spawn(move || {
        let mut posts = receiver.incoming().flatten().filter_map(read_post);
        posts.find(|it| it["ready"] == true)
    });
    wait_until("the webhook reports the start", || reader.is_finished());
    let ready = reader.join().ok().flatten().expect("the listener goes on");
    let owners = [&ready, &ready["zones"][0], &ready["zones"][1]].map(|it| &it["group"]);
    assert_eq!(owners, ["perth", "home", "perth"]);
}

#[test]
fn a_founder_that_gets_the_new_token_key_goes_on_waiting() {
    let mut groups = Groups::home_only(&["--require-keys"]);
    groups.operate(HOME, "zone shop locks=1000");
    let founder = groups.add_group("perth", 1).start;
    let [home_key, own_key] = [HOME, founder].map(|it| groups.data(it).join("token.key"));
    // It would read the file while it is written.
    groups.servers[founder].kill();
    for step in ["add", "swap", "lose-locks --drop"] {
        groups.operate(HOME, &format!("token-key --{step} {}", home_key.display()));
        groups.restart(HOME);
        groups.wait_until_ready(HOME);
    }
    std::fs::copy(home_key, own_key).expect("there is room");
    groups.restart(founder);
    groups.move_zones("shop", "perth");
}

#[test]
fn the_history_comes_from_each_earlier_owner_and_is_complete_for_a_new_zone() {
    let mut groups = Groups::home_only(&[]);
    groups.operate(HOME, "zone shop locks=1000");
    groups.operate(HOME, "acquire first --zone shop --ttl 1h");
    let perth = groups.add_group("perth", 1).start;
    groups.move_zones("shop", "perth");
    let folder = groups.data(perth).join("history");
    wait_until("the first write has created it", || folder.exists());
    // From here on, this group has no history to pass on.
    groups.servers[perth].kill();
    std::fs::remove_dir_all(&folder).expect("it is there");
    std::fs::write(&folder, "").expect("there is room");
    groups.restart(perth);
    let oslo = groups.add_group("oslo", 1).start;
    groups.move_zones("shop", "oslo");
    let history = |zone| {
        groups
            .send(oslo, &format!("GET /v1/zones/{zone}/history"), &[])
            .json()
    };
    wait_until("home's part arrives", || {
        history("shop")["events"][0]["lock"] == "first"
    });

    let rome = groups.add_group("rome", 1).start;
    groups.operate(HOME, "zone ci locks=1000");
    groups.move_zones("ci", "rome");
    let is_complete = |zone| {
        groups
            .send(rome, &format!("GET /v1/zones/{zone}/history"), &[])
            .json()["complete"]
            == true
    };
    wait_until("the moved zone has no gap", || is_complete("ci"));
    groups.operate(HOME, "zone new group=rome");
    wait_until("the new zone has none", || is_complete("new"));
}
