//! A client that reaches only the HTTP ports, and knows one server.

use super::*;
use tenure_tests::network::in_network_namespace;

#[test]
fn a_holder_goes_on_at_another_server() {
    in_network_namespace(
        "groups::http_ports::a_holder_goes_on_at_another_server",
        || {
            let mut groups = Groups::home_on(Machines::secure(), tenure(), &[]);
            groups.add_two_home_servers();
            let key = groups.operate(HOME, "user add ci --allow lock+*").0;
            for server in 0..3 {
                let rule = format!(
                    "rule add ipproto tcp dport {} prohibit",
                    groups.client(server).port()
                );
                let added = groups
                    .machines
                    .client_command(Path::new("ip"))
                    .args(rule.split(' '))
                    .status();
                assert!(added.expect("it runs").success());
            }
            let lock = |server: usize, words: &str| {
                let mut command = groups.command(
                    tenure(),
                    server,
                    &format!("lock a --endpoints {} {words}", groups.http(server)),
                );
                Process::start(command.env("TENURE_API_KEY", key.trim()))
            };
            let kill = format!("--ttl 1h -- sh -c kill+-9+{}", groups.servers[2].id());
            // Only a release at another server frees the lock.
            for (server, words) in [(2, kill.as_str()), (HOME, "--try -- true")] {
                let mut process = lock(server, words);
                assert!(
                    process.wait_for_exit(PATIENCE).success(),
                    "{}",
                    process.output()
                );
            }
        },
    );
}
