//! `--root` beside the development server of the README.

use super::Shell;
use crate::tls::output_text;
use tenure_tests::network::in_network_namespace;

#[test]
fn root_changes_no_other_cluster_in_silence() {
    in_network_namespace(
        "manual::root_access::root_changes_no_other_cluster_in_silence",
        || {
            let mut shell = Shell::new();
            shell.run("ip link set lo up && ip addr add 10.0.0.1/24 dev lo", "");
            shell.serve("tenure serve --dev");
            shell.serve(
                "tenure serve --bootstrap --listen 0.0.0.0:7700 --advertise 10.0.0.1 --data secure",
            );
            shell.serve("tenure serve --bootstrap --listen 127.0.0.1:7800 --data plain");
            for (root, port) in [("tenure-dev", 7601), ("secure", 7701), ("plain", 7801)] {
                shell.run(
                    &format!("tenure ls --root {root} --endpoints 127.0.0.1:{port}"),
                    "",
                );
            }
            for (root, reason) in [("secure", "without TLS"), ("plain", "a development server")] {
                for words in [
                    "acquire job --endpoints 127.0.0.1:7600",
                    "lock job -- true",
                    "snapshot save backup",
                ] {
                    let line = format!("TENURE_ENDPOINTS=127.0.0.1 tenure --root {root} {words}");
                    let output = shell.command(&line).output().expect("there is a shell");
                    let text = output_text(&output);
                    assert!(
                        output.status.code() == Some(78) && text.contains(reason),
                        "{line}: {text}"
                    );
                }
            }
            let warned = shell.run(
                "tenure ls --root tenure-dev --endpoints 127.0.0.1:7801 2>&1",
                "",
            );
            assert!(warned.contains("not a server of the cluster"), "{warned}");
        },
    );
}
