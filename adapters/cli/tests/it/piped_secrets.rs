//! A secret may come from a pipe, which can be read only once.

use crate::commands::Service;
use crate::process_tree::shell;
use std::fs;

/// The example of RFC 8410.
const PRIVATE_KEY: &str = "-----BEGIN PRIVATE KEY-----
MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC
-----END PRIVATE KEY-----
";

#[test]
fn every_command_reads_its_secrets_from_pipes() {
    let service = Service::start();
    let [api_key, private_key] = ["api.key", "private.pem"].map(|name| service.file(name));
    let key = service.run_ok(&["user", "add", "job", "--allow", "lock *"]);
    fs::write(&api_key, key).expect("there is room");
    fs::write(&private_key, PRIVATE_KEY).expect("there is room");
    service.run_line("push jobs --data 1");
    service.run_line("push jobs --data 2");
    let piped = format!(r#"env TENURE_API_KEY=@<(cat {api_key}) "$TENURE""#);
    let from_stdin = format!(r#"<{api_key} TENURE_API_KEY=@/dev/stdin "$TENURE""#);
    for (script, printed) in [
        (format!("{piped} whoami"), "job"),
        (format!("{piped} lock a -- echo ran"), "ran"),
        (format!("{from_stdin} lock a -- echo ran"), "ran"),
        (
            format!("{piped} lock a --key <(cat {private_key}) -- echo ran"),
            "ran",
        ),
        (
            format!(r#"{piped} lock a -- "$TENURE" whoami 2>&1"#),
            "A pipe can be read only once",
        ),
        (format!("{piped} work jobs --wait 0s -- cat"), "12"),
    ] {
        let output = shell(&service, &script).output().expect("it runs");
        let stdout = String::from_utf8_lossy(&output.stdout);
        assert!(stdout.contains(printed), "{script}: {output:?}");
    }
}
