//! Replacing a server, and the advice that leads to a cluster.

use crate::commands::wait_until;
use crate::runner::{RunningProcess, free_ports, signal};
use crate::suggested_commands::{
    ROOT, SecureServer, fails, printed, run, shell, succeeds, suggested_command,
};
use std::path::Path;
use std::process::Stdio;
use tenure_tests::members::{Members, PATIENCE};

/// Three servers, the number of a follower, and the flag that names the leader.
fn start_three() -> (Members, usize, String) {
    let mut members = Members::new(3);
    members.start_all();
    let leader = members.leader(PATIENCE);
    let knows_leader = |member| {
        let state = members.state(member, PATIENCE);
        state.is_some_and(|it| it.leader.is_some())
    };
    wait_until("all know the leader", || (1..=3).all(knows_leader));
    let flag = format!("--endpoints {}", members.client(leader));
    (members, leader % 3 + 1, flag)
}

fn serve(folder: &Path, line: &str) -> RunningProcess {
    RunningProcess::run(shell(folder, &format!("exec {line}")).stderr(Stdio::piped()))
}

/// Addresses at which no server listens.
fn unused_addresses() -> [String; 3] {
    let port = free_ports();
    let kinds = [("http", 0), ("client", 1), ("peer", 2)];
    kinds.map(|(kind, above)| format!("{kind}=127.0.0.1:{}", port + above))
}

#[test]
fn a_server_that_only_its_peers_can_reach_is_not_replaced() {
    let (members, old, flag) = start_three();
    let here = members.path();
    let [http, client, _] = unused_addresses();
    succeeds(
        here,
        &format!("tenure member set {old} {http} {client} {flag}"),
    );
    let ls = format!("tenure member ls {flag} | tr -s ' '");
    wait_until("it does not answer", || {
        succeeds(here, &ls).contains(&format!("\n{old} down "))
    });
    let refusal = fails(here, &format!("tenure member replace {old} {flag}"));
    assert!(refusal.contains("receive its messages"), "{refusal}");
    let listed = succeeds(here, &ls);
    assert!(
        !listed.contains("leaves") && !listed.contains("invitation"),
        "{listed}"
    );
}

#[test]
fn the_advice_leads_past_members_min_to_a_successor_at_the_same_location() {
    let (mut members, old, flag) = start_three();
    let here = &members.path().to_owned();
    succeeds(here, &format!("tenure config set members_min=3 {flag}"));
    succeeds(
        here,
        &format!("tenure member set {old} location='au.alice springs' {flag}"),
    );
    members.kill(old);
    let refusal = fails(here, &format!("tenure member remove {old} {flag}"));
    let replace = format!("tenure member replace {old} {flag}");
    assert_eq!(fails(here, &replace), refusal);
    succeeds(here, suggested_command(&refusal, "tenure config set"));

    let replaced = run(here, &replace);
    let output = printed(&replaced);
    assert!(
        output.contains("for PORT") && output.contains("for FILE"),
        "{output}"
    );
    let join = String::from_utf8_lossy(&replaced.stdout).replace("--data DIR", "--data new");
    let join = join.replace(":PORT", &format!(":{}", free_ports()));
    let _new = serve(here, &join.replace("key FILE", "key token.key"));
    wait_until("the successor has the location", || {
        let listed = printed(&run(here, &format!("tenure member ls {flag}")));
        let mut rows = listed.lines();
        rows.any(|row| row.starts_with("4 ") && row.contains("au.alice springs"))
    });
}

#[test]
fn a_server_gets_only_one_successor() {
    let (members, old, flag) = start_three();
    let here = members.path();
    succeeds(
        here,
        &format!("tenure member set {old} location=au.perth {flag}"),
    );
    let replace = |id: usize, at: &str| format!("tenure member replace {id} {at} {flag}");
    let [first, second] = [(); 2].map(|()| unused_addresses().join(" "));
    succeeds(here, &replace(old, &first));
    assert!(succeeds(here, &replace(old, &first)).contains("already added"));
    let refusal = fails(here, &replace(old, &second));
    assert_eq!(fails(here, &replace(old, "")), refusal);
    assert_eq!(fails(here, &replace(4, "")), refusal);

    succeeds(here, suggested_command(&refusal, "tenure member remove"));
    succeeds(here, &replace(old, &second));
    let new = succeeds(
        here,
        &format!("tenure member ls {flag} | grep 'becomes voter'"),
    );
    assert!(new.starts_with("5 ") && new.ends_with("au.perth"), "{new}");
    assert_eq!(new.lines().count(), 1, "{new}");
    assert!(fails(here, &replace(4, &second)).contains("tenure member add"));
}

#[test]
fn development_servers_start_without_the_one_that_was_replaced() {
    let folder = tempfile::tempdir().expect("there is room");
    let (here, port) = (folder.path(), free_ports());
    let line = format!("tenure serve --dev --servers 3 --port {port}");
    let mut servers = serve(here, &line);
    let third = servers.line_with("server 3   pid");
    servers.line_with("leads");
    let pid = third
        .split_whitespace()
        .nth(3)
        .and_then(|it| it.parse().ok());
    signal("-KILL", pid.expect("it is a number"));
    let listed = || printed(&run(here, "tenure member ls --root tenure-dev | tr -s ' '"));
    let has_leader = |listed: &str| listed.contains("\n1 leads") || listed.contains("\n2 leads");
    wait_until("another server leads", || has_leader(&listed()));
    succeeds(here, "tenure member replace 3 --root tenure-dev");
    wait_until("it is removed", || {
        let listed = listed();
        has_leader(&listed) && !listed.contains("\n3 ")
    });
    assert!(servers.stop());

    let mut servers = serve(here, &line);
    servers.line_with("Server 3 was removed");
    succeeds(here, "tenure acquire a --root tenure-dev");
    assert!(servers.stop());
}

#[test]
fn a_cluster_on_loopback_says_that_it_has_no_tls_and_how_to_join() {
    let folder = tempfile::tempdir().expect("there is room");
    let (here, port) = (folder.path(), free_ports());
    let line = format!("tenure serve --bootstrap --listen 127.0.0.1:{port} --data one");
    let mut first = serve(here, &line);
    assert!(first.line_with("no TLS").contains("--require-keys"));
    wait_until("it leads", || {
        printed(&run(here, "tenure member ls --root one")).contains("leads")
    });
    let stderr = succeeds(here, "tenure member invite --root one 2>&1 >invitation");
    let join = suggested_command(&stderr, "tenure serve").replace("INVITATION", "@invitation");
    let join = join.replace(":PORT", &format!(":{}", free_ports()));
    let _second = serve(
        here,
        &join.replace("DIR", "two").replace("FILE", "one/token.key"),
    );
    wait_until("it has joined", || {
        printed(&run(here, "tenure member ls --root one")).contains("\n2 ")
    });
}

#[test]
fn doctor_advises_a_new_login_if_the_saved_one_names_a_former_member() {
    let server = SecureServer::start();
    let here = server.folder.path();
    let key = succeeds(here, &format!("tenure user add ann --admin {}", ROOT));
    succeeds(
        here,
        &format!("echo {key} | tenure login 127.0.0.1:{}", server.port),
    );
    let file = here.join(".config/tenure/client.toml");
    let saved = std::fs::read_to_string(&file).expect("it was saved");
    let former = format!("endpoints = ['127.0.0.1:{}', ", free_ports());
    std::fs::write(file, saved.replace("endpoints = [", &former)).expect("there is room");

    let found = fails(here, "tenure doctor");
    succeeds(
        here,
        &format!("echo {key} | {}", suggested_command(&found, "tenure login")),
    );
    let found = printed(&run(here, "tenure doctor"));
    assert!(
        found.contains("answer at the configured endpoints"),
        "{found}"
    );
}

#[test]
fn token_key_takes_no_verb_for_a_file_and_says_what_it_creates() {
    let folder = tempfile::tempdir().expect("there is room");
    let here = folder.path();
    assert!(fails(here, "tenure token-key ls").contains("./ls"));
    assert!(!here.join("ls").exists());
    assert!(succeeds(here, "tenure token-key ./ls 2>&1").contains("token key in ./ls"));
}

#[test]
fn the_address_of_another_member_causes_a_warning() {
    let (members, changed, flag) = start_three();
    let other = changed % 3 + 1;
    for (owner, warns) in [(other, true), (changed, false)] {
        let line = format!(
            "tenure member set {changed} client={} {flag} 2>&1",
            members.client(owner)
        );
        let output = succeeds(members.path(), &line);
        assert_eq!(output.contains("also has the address"), warns, "{output}");
    }
}
