//! The login that a release has saved goes on working.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use tenure_tests::binary::tenure;
use tenure_tests::loopback::free_ports;
use tenure_tests::members::wait_until;
use tenure_tests::process::Process;
use tenure_tests::release::{Release, SHARING_LEVEL, USERS_LEVEL};

/// A shell line in the user's home, in which `$0` is the program.
fn shell(program: &Path, home: &Path, line: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", line]).arg(program).current_dir(home);
    shell.env_clear().env("HOME", home);
    shell.env("TENURE_CLIENT_FILE", "/dev/null");
    shell
}

fn run(program: &Path, home: &Path, line: &str) -> Output {
    shell(program, home, line)
        .output()
        .expect("there is a shell")
}

#[test]
fn a_released_login_is_converted_or_else_used_as_it_is() {
    for release in Release::built_from_level(USERS_LEVEL) {
        let folder = tempfile::tempdir().expect("there is room");
        let home = folder.path();
        let old = &release.program();
        let succeeds = |program: &Path, line: &str| {
            let output = run(program, home, line);
            assert!(output.status.success(), "{line}: {output:?}");
        };
        let port = free_ports();
        let serve = format!("exec $0 serve --dev --tls --data data --port {port}");
        let _server = Process::start(&mut shell(old, home, &serve));
        wait_until("it serves", || {
            run(old, home, "$0 ls --root data").status.success()
        });
        succeeds(
            old,
            &format!("$0 user add ann --admin --root data | $0 login 127.0.0.1:{port}"),
        );
        let converted = home.join(".config/tenure/client.toml");
        let new = tenure();

        if release.level() < SHARING_LEVEL {
            // A limit on the size of files prevents the conversion, even for root.
            succeeds(new, "trap '' XFSZ; ulimit -f 0; exec $0 whoami");
            assert!(!converted.exists());
        }

        succeeds(new, "$0 whoami");
        let text = fs::read_to_string(&converted).expect("it was converted");
        assert!(text.contains(&format!("https://127.0.0.1:{port}")));
        succeeds(new, "$0 lock a -- /bin/true");
        succeeds(old, "$0 ls");
        succeeds(new, "$0 logout");
        assert!(!converted.exists() && !converted.with_file_name("login").exists());
    }
}
