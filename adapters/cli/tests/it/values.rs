//! Values as people type and paste them.

use crate::commands::Service;
use crate::runner::{output, tenure};

#[test]
fn a_list_and_a_token_are_read_as_they_are_pasted() {
    let service = Service::start();
    let both = format!("127.0.0.1:9, {}\r", service.endpoint);
    let listed = tenure(&["ls", "--endpoints", &both]).output();
    assert!(listed.expect("the binary runs").status.success());
    let token = service.run_ok(&["acquire", "a"]);
    let quoted = format!("\"{}\"\r", token.trim_end());
    let mut renew = service.command(&["renew", "a"]);
    let renewed = renew.env("TENURE_TOKEN", quoted).output();
    assert!(renewed.expect("the binary runs").status.success());
    let invited = service.run(&["member", "invite", "ttl=3600"]);
    let stderr = String::from_utf8_lossy(&invited.stderr);
    assert!(
        stderr.contains("ttl=3600 has no unit: it means 3600ms"),
        "{stderr}"
    );
    service.run_ok(&["member", "invite", "ttl=3600s"]);
    let members = service.run_ok(&["member", "ls"]);
    assert!(
        members.contains("for 35") || members.contains("for 3600 s"),
        "{members}"
    );
    let granted = service.run(&["acquire", "Mu\u{308}ller", "--ttl", "30000"]);
    let stderr = String::from_utf8_lossy(&granted.stderr);
    assert!(granted.status.success(), "{stderr}");
    for expected in [
        "30000 has no unit: it means 30000ms",
        "an accent as a separate character",
    ] {
        assert!(stderr.contains(expected), "{stderr}");
    }
}

/// Many people can read the log of a job.
#[test]
fn a_refusal_says_what_to_write_and_no_secret() {
    let secret = "0f".repeat(32);
    let token = format!("17.{secret}");
    let cut = &token[..20];
    let cases: &[(&[&str], &str)] = &[
        (&["renew", "a", "--token", cut], "not a token"),
        (&["release", "a", &token], "unexpected argument"),
        (&["member", "invite", &secret], "expected NAME=VALUE"),
        (
            &[
                "serve",
                "--listen",
                "localhost:7600",
                "--data",
                "d",
                "--token-key",
                &secret,
            ],
            "--token-key: this is a secret",
        ),
        (&["acquire", "a", "--ttl", "30"], "write 30s"),
        (&["acquire", "jobs\r"], r#"write '"jobs\u{d}"'"#),
        (
            &["serve", "--listen", "127.0.0.1:0", "--data", "d"],
            "port 0",
        ),
        (
            &[
                "serve",
                "--bootstrap",
                "--listen",
                "localhost:7600",
                "--data",
                "~/d",
            ],
            "the whole path",
        ),
    ];
    for (words, hint) in cases {
        let refused = output(words);
        let stderr = String::from_utf8_lossy(&refused.stderr);
        assert_eq!(refused.status.code(), Some(2), "{stderr}");
        assert!(stderr.contains(hint), "no {hint:?} in {stderr}");
        assert!(
            !stderr.contains(&secret) && !stderr.contains(cut),
            "{stderr}"
        );
    }
    let mut loud = tenure(&["serve", "--dev"]);
    let refused = loud.env("TENURE_LOG", "verbose").output();
    let refused = refused.expect("the binary runs");
    let stderr = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(2), "{stderr}");
    assert!(stderr.contains("`verbose` is not a level"), "{stderr}");
}

#[test]
fn an_empty_variable_counts_as_unset() {
    let service = Service::start();
    let token = service.run_ok(&["acquire", "a"]);
    let (fence, _) = token.split_once('.').expect("the fence is first");
    let missing = service.file("missing.toml");
    for (words, code) in [
        (&["lock", "b", "--", "true"][..], 0),
        (&["verify", "a", "--fence", fence], 0),
        (&["serve", "--config", &missing], 78),
    ] {
        let mut command = tenure(words);
        for name in "ENDPOINTS ZONE ROOT API_KEY TOKEN LOG LOG_FORMAT".split(' ') {
            command.env(format!("TENURE_{name}"), "");
        }
        command.env("XDG_CONFIG_HOME", service.file("no-login"));
        let output = command.env("TENURE_URLS", &service.endpoint).output();
        let output = output.expect("the binary runs");
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
}
