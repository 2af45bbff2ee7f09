//! Types the tutorial's commands for machines without systemd. `tests/packaging` types the others.

use super::{Shell, root};
use std::fs;
use tenure_tests::network::in_network_namespace;

#[test]
fn a_cluster_starts_without_systemd() {
    in_network_namespace("manual::tutorial::a_cluster_starts_without_systemd", || {
        let mut shell = Shell::new();
        let addresses =
            "ip link set lo up && for n in 1 2 3; do ip addr add 10.0.0.$n/24 dev lo; done";
        shell.run(addresses, "");
        let page =
            fs::read_to_string(root().join("docs/start/first-cluster.md")).expect("it is text");
        let (_, section) = page
            .split_once("## Without systemd")
            .expect("it is a heading");
        shell.run_commands(section.split("```").nth(1).expect("it has a block"));
        assert_eq!(shell.servers.len(), 3);
        assert!(shell.folder.path().join("deploy.sh.input").exists());
    });
}
