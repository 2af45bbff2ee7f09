//! One cause has one exit code, whichever command meets it.

use crate::suggested_commands::{ROOT, SecureServer, shell, succeeds};
use std::path::Path;
use std::process::Stdio;

/// Runs all lines at once, and checks the exit code of each.
fn assert_codes(folder: &Path, cases: &[(i32, String)]) {
    let start = |(_, line): &(i32, String)| {
        let mut command = shell(folder, &format!("timeout 30 sh -c \"{line}\""));
        let command = command.stdout(Stdio::null()).stderr(Stdio::piped());
        command.spawn().expect("there is a shell")
    };
    let running: Vec<_> = cases.iter().map(start).collect();
    let mut wrong = Vec::new();
    for (child, (code, line)) in running.into_iter().zip(cases) {
        let output = child.wait_with_output().expect("it is a child");
        if output.status.code() != Some(*code) {
            let errors = String::from_utf8_lossy(&output.stderr);
            wrong.push(format!("{line}: {}, not {code}: {errors}", output.status));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn each_cause_has_the_same_exit_code_in_all_commands() {
    let server = SecureServer::start();
    let here = server.folder.path();
    let operate = |words: &str| succeeds(here, &format!("tenure {ROOT} {words}"));
    for setting in ["closed locks=none", "closed state=draining", "full locks=1"] {
        operate(&format!("zone {setting}"));
    }
    operate("acquire only --ttl 1h --zone full");
    let token = operate("acquire lost");
    let (fence, _) = token.split_once('.').expect("the fence is first");
    operate(&format!("force-unlock lost --fence {fence} --reason test"));
    let removed = operate("user add gone");
    operate("user rm gone");
    let foreign = format!("tnr_{:032}_{:032}", 0, 1);

    let as_root = |flags: &str| format!("tenure {ROOT} {flags}");
    // Nothing listens at the second address, as with the default endpoints.
    let [http, native, unused] = [0, 1, 10].map(|it| format!("127.0.0.1:{}", server.port + it));
    let with_key = |key: &str, timeout: &str| {
        format!("TENURE_API_KEY={key} tenure --endpoints {native},{unused} --patience {timeout}")
    };
    let new_work = ["acquire a", "lock a -- true", "push q"];
    let with_token = [
        "renew lost",
        "renew lost --shared",
        "release lost",
        "release lost --to 1",
    ];
    let any = [
        "lock a -- true",
        "work q -- true",
        "push q",
        "sessions",
        "top",
    ];
    let causes: [(i32, String, &[&str]); 7] = [
        (73, as_root("--zone closed"), &new_work),
        (73, as_root("--zone full"), &new_work[..2]),
        (
            74,
            format!("TENURE_TOKEN={token} {}", as_root("")),
            &with_token,
        ),
        (
            75,
            format!("tenure --endpoints {unused} --patience 100ms"),
            &["ls", "sessions"],
        ),
        (77, with_key("", "100ms"), &any),
        (77, with_key(&foreign, "100ms"), &any),
        (77, with_key(&removed, "20s"), &any),
    ];
    for (code, start, verbs) in causes {
        let lines = verbs.iter().map(|verb| (code, format!("{start} {verb}")));
        assert_codes(here, &Vec::from_iter(lines));
    }
    let login = |key| (77, format!("echo {key} | tenure login {http}"));
    assert_codes(here, &[removed, foreign].map(login));
}
