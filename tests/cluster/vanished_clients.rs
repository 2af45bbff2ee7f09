//! Clients whose machine disappears without closing its connections.

use std::time::{Duration, Instant};
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::native::Native;
use tenure_tests::network::in_network_namespace;

/// How long the server may take to notice, as the manual says, with some time for a busy machine.
const NOTICED: Duration = Duration::from_secs(30);
/// Far below the 30 s for which a claim can keep its position without a caller.
const DECIDED: Duration = Duration::from_secs(5);
const LOCK: &str = "/v1/locks/a";

/// The connection is cut without a reset or an end at either side. The lock does not go to the
/// client behind it.
#[test]
fn a_lock_is_not_kept_for_a_machine_that_vanished() {
    let name = "vanished_clients::a_lock_is_not_kept_for_a_machine_that_vanished";
    in_network_namespace(name, || {
        let mut members = Members::in_network(1);
        let mut command = members.command(1);
        let logs = "info,tenure_http=debug,tenure_tcp=debug";
        members.start_with(1, command.arg("--bootstrap").env("TENURE_LOG", logs));
        members.leader(PATIENCE);
        let address = members.http(1);
        let connect = || Http::connect(address, PATIENCE).expect("it listens");
        let send = |method: &str, headers: &[(&str, &str)]| {
            let answer = connect().request(method, LOCK, headers, PATIENCE);
            answer.expect("it answers").json()
        };
        let held = send("POST", &[]);
        let mut waits = connect();
        let sent = waits.send_request("POST", &format!("{LOCK}?ttl=none&wait=1h"), &[], "");
        sent.expect("it is connected");
        wait_until("it waits", || send("GET", &[])["waiting"] == 1);
        let _idle = Native::connect(members.client(1), PATIENCE).expect("it listens");
        let sent = members.process(1).line_count();
        members.network().cut(1);
        let begun = Instant::now();
        for ended in ["an HTTP connection ended", "a client disconnected"] {
            let left = NOTICED.saturating_sub(begun.elapsed());
            let is_it = |line: &str| line.contains(ended).then_some(());
            members
                .process(1)
                .wait_for_line_after(sent, left, ended, is_it);
        }
        members.network().heal(1);

        // The server logs the end of the connection before the log has decided the cancellation.
        let healed = Instant::now();
        wait_until("its caller is gone", || send("GET", &[])["waiting"] == 0);
        assert!(healed.elapsed() < DECIDED, "it was not cancelled at once");
        let token = held["token"].as_str().expect("it is granted");
        send("DELETE", &[("Lock-Token", token)]);
        assert_eq!(send("GET", &[])["state"], "free");
    });
}
