//! The command line against a server that allows waits of only 24 hours.

use std::process::Command;
use tenure_tests::binary::tenure;
use tenure_tests::members::{Members, wait_until};
use tenure_tests::release::Release;

/// The last level without long waits and waiting bookings.
const SHORT_WAITS_LEVEL: u8 = 5;

#[test]
#[ignore = "needs TENURE_RELEASES=all"]
fn a_released_server_serves_unlimited_waits_and_refuses_what_it_lacks() {
    let Some(release) = Release::built_at_level(SHORT_WAITS_LEVEL) else {
        return;
    };
    let mut members = Members::new(1);
    let mut serve = Command::new(release.program());
    serve.args(members.command(1).get_args()).arg("--bootstrap");
    members.start_with(1, &mut serve);
    let run = |line: &str| {
        let mut command = Command::new(tenure());
        command.env("TENURE_ENDPOINTS", members.client(1).to_string());
        command.args(line.split(' ')).output().expect("it runs")
    };
    wait_until("it serves", || run("label a os=14").status.success());
    for (line, code, text) in [
        ("lock --labels os=14 --pick round-robin -- true", 0, ""),
        ("lock a --grace 10s --newest runs=1 -- true", 0, ""),
        ("push jobs", 0, ""),
        ("work jobs --once -- true", 0, ""),
        ("acquire a --wait forever --ttl 1d --owner ann", 0, ""),
        ("renew a --ttl 1h --owner ann --shorten", 0, ""),
        ("explain a", 1, "it would wait"),
        ("acquire a --wait 2d", 2, "24h until all servers"),
        ("acquire a --ttl 1h --owner bob --when-free", 2, "upgrade"),
        ("ls --labels os>=13", 2, "upgrade"),
        ("lock --labels os>=13 -- true", 2, "upgrade"),
        ("cancel a --owner bob", 2, "upgrade"),
    ] {
        let output = run(line);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{line}: {errors}");
        assert!(errors.contains(text), "{line}: {errors}");
    }
}
