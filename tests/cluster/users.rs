//! Users and their rights, through the command line and the clients, at servers with TLS.

use crate::tls::{Cluster, authority_of, options, output_text, text};
use serde_json::Value;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Output};
use std::time::Duration;
use tenure_client::{Client, Options, codes};
use tenure_rt::block_on;
use tenure_rt::net::{Dialer, OnLoopback};
use tenure_rt::tls::Connector;
use tenure_service::{Claim, Error, Key, LockService as _, Native};
use tenure_tests::binary::tenure;
use tenure_tests::files::{Access, Files, Refused};
use tenure_tests::members::{PATIENCE, wait_until};

mod unauthenticated;
mod zone_choice;

impl Cluster {
    /// Runs a command as an operator, which must succeed. Returns its output.
    fn change(&self, words: &[&str]) -> String {
        let output = self.run_as_operator(words);
        assert!(
            output.status.success(),
            "{words:?}: {}",
            output_text(&output)
        );
        text(&output.stdout)
    }

    fn run_as(&self, api_key: &str, words: &[&str]) -> Output {
        let mut command = self.tenure(words);
        command
            .env("TENURE_API_KEY", api_key)
            .output()
            .expect("it runs")
    }

    /// Lets a shell run the command in a refusal, as an admin who pastes it.
    fn run_suggested(&self, refusal: &str, admin: &str) {
        let (_, advice) = refusal
            .split_once("an admin can allow it: ")
            .expect(refusal);
        let advice = advice.trim_end();
        let script = format!("tenure() {{ \"$0\" \"$@\"; }}; {advice}");
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).arg(tenure());
        shell.env("TENURE_ENDPOINTS", self.endpoints().join(","));
        let output = shell
            .env("TENURE_API_KEY", admin)
            .output()
            .expect("it runs");
        assert!(
            output.status.success(),
            "{advice}: {}",
            output_text(&output)
        );
    }
}

#[track_caller]
fn assert_done(output: &Output) {
    assert!(output.status.success(), "{}", output_text(output));
}

#[track_caller]
fn assert_refused(output: &Output, reason: &str) {
    assert!(
        !output.status.success() && output_text(output).contains(reason),
        "{output:?}"
    );
}

#[test]
fn the_command_in_a_refusal_allows_the_request() {
    let cluster = Cluster::start(1);
    let admin = cluster.api_key(&["user", "add", "ann", "--admin"]);
    let key = cluster.api_key(&["user", "add", "ci job"]);
    cluster.change(&["zone", "prod", "locks=10"]);
    let requests: [&[&str]; 10] = [
        &["acquire", "billing/7"],
        &["acquire", "billing/7", "--zone", "prod"],
        &["acquire", "ann's $file"],
        &["acquire", "{env=\"prod\", shard=5u8}"],
        &["acquire", "stars/*"],
        &["acquire", "\" spaces \""],
        &["acquire", "{_team=\"db\"}"],
        &["show", "other"],
        &["config", "show"],
        &["zone", "prod", "locks=20"],
    ];
    for words in requests {
        let refused = cluster.run_as(&key, words);
        assert_refused(&refused, "(forbidden)");
        // The command allows the lock that was refused, and no other.
        assert_refused(
            &cluster.run_as(&key, &["acquire", "stars/1"]),
            "(forbidden)",
        );
        cluster.run_suggested(&text(&refused.stderr), &admin);
        assert_done(&cluster.run_as(&key, words));
    }
}

#[test]
fn a_server_without_a_majority_is_not_reported_as_hanging() {
    let mut cluster = Cluster::start(3);
    let key = cluster.api_key(&["user", "add", "ci", "--allow", "lock *"]);
    assert_done(&cluster.run_as(&key, &["acquire", "a"]));
    cluster.servers.truncate(1);
    wait_until("the last server stops serving", || {
        let refused = cluster.run_as(&key, &["acquire", "b", "--patience", "1s"]);
        output_text(&refused).contains("cut off from a majority")
    });
}

#[test]
fn a_drained_server_does_not_tell_which_zones_exist() {
    let cluster = Cluster::start(3);
    let key = cluster.api_key(&["user", "add", "ci", "--allow", "lock deploy/*"]);
    cluster.change(&["zone", "hidden", "locks=10"]);
    cluster.change(&["member", "drain", "1"]);
    let get = |path: &str| {
        let url = format!("https://127.0.0.1:{}{path}", cluster.port);
        let mut curl = Command::new("curl");
        curl.args(["-sk", "--noproxy", "*", "--oauth2-bearer", &key, &url]);
        output_text(&curl.output().expect("it runs"))
    };
    wait_until("server 1 is drained", || get("/readyz").contains("drain"));
    let ask = |zone: &str| get(&format!("/v1/zones/{zone}/locks/a")).replace(zone, "ZONE");
    let hidden = ask("hidden");
    assert!(hidden.contains("forbidden"), "{hidden}");
    assert_eq!(ask("absent"), hidden);
}

#[test]
fn a_worker_can_renew_with_the_right_that_its_refusal_names() {
    let cluster = Cluster::start(1);
    let admin = cluster.api_key(&["user", "add", "ann", "--admin"]);
    let key = cluster.api_key(&["user", "add", "worker"]);
    cluster.change(&["push", "mails", "to=\"ann\"", "--data", "hello"]);
    let work = || cluster.run_as(&key, &["work", "mails", "--once", "--", "true"]);
    cluster.run_suggested(&text(&work().stderr), &admin);
    assert_done(&work());
    // A renewal needs the right for the item's channel.
    let channel = "{_queue=\"mails\", to=\"ann\"}";
    cluster.change(&["explain", channel, "--as", "worker"]);
}

#[test]
fn explain_decides_about_reserved_names_as_the_servers_do() {
    let cluster = Cluster::start(1);
    let users: [(&str, &[&str]); 3] = [
        ("all", &["--allow", "lock *"]),
        ("named", &["--allow", "lock {_team=\"db\", *}"]),
        ("ann", &["--admin"]),
    ];
    for (user, right) in users {
        let key = cluster.api_key(&[&["user", "add", user], right].concat());
        let lock = format!("{{_team=\"db\", of=\"{user}\"}}");
        let explained = cluster.run_as_operator(&["explain", &lock, "--as", user]);
        let done = cluster.run_as(&key, &["acquire", &lock]);
        let allowed = [explained, done].map(|output| output.status.success());
        assert_eq!(allowed, [user != "all"; 2], "{user}");
    }
}

#[test]
fn rights_limits_and_api_keys_change_by_commands() {
    let cluster = Cluster::start(1);
    let old = cluster.api_key(&["user", "add", "ci"]);
    let take = |key: &str, lock: &str| {
        cluster.run_as(key, &["acquire", lock, "--ttl", "1h", "--patience", "2s"])
    };
    let allow =
        |limits: &[&str]| cluster.change(&[&["user", "allow", "ci", "lock a/*"], limits].concat());
    allow(&["--max-locks", "1"]);
    assert_done(&take(&old, "a/1"));
    assert_refused(&take(&old, "a/2"), "(quota)");
    allow(&["--rate", "2"]);
    let listed = cluster.change(&["user", "ls"]);
    assert!(
        listed.contains("lock a/* (at most 1 locks, 2/s)"),
        "{listed}"
    );
    allow(&["--max-locks", "none"]);
    assert_done(&take(&old, "a/2"));
    // Tenure's clients wait and repeat such a request, and curl shows the refusal.
    let locks = format!("https://127.0.0.1:{}/v1/locks/a/fast/[1-20]", cluster.port);
    let mut curl = Command::new("curl");
    curl.args([
        "-sk",
        "--noproxy",
        "*",
        "-X",
        "POST",
        "--oauth2-bearer",
        &old,
        &locks,
    ]);
    let answers = output_text(&curl.output().expect("it runs"));
    assert!(
        answers.contains("ci may start 2 changes a second"),
        "{answers}"
    );
    allow(&["--rate", "none"]);

    let second = cluster.api_key(&["user", "key", "ci"]);
    assert_done(&take(&old, "a/3"));
    assert_done(&take(&second, "a/4"));
    let only = cluster.api_key(&["user", "key", "ci", "--only"]);
    assert_refused(&take(&old, "a/5"), "unknown API key");
    assert_refused(&take(&second, "a/5"), "unknown API key");
    assert_done(&take(&only, "a/5"));
    cluster.change(&["user", "disallow", "ci", "lock a/*"]);
    assert_refused(&take(&only, "a/6"), "user ci may not lock a/6");
}

#[test]
fn explain_says_of_a_user_what_the_servers_tell_that_user() {
    let cluster = Cluster::start(1);
    cluster.change(&["zone", "prod", "locks=10"]);
    let key = cluster.api_key(&["user", "add", "ci", "--allow", "lock deploy/*"]);
    cluster.change(&["user", "allow", "c*", "lock build", "--zone", "*"]);
    cluster.change(&[
        "user",
        "allow",
        "*",
        "lock cache/*",
        "--zone",
        "prod",
        "--max-locks",
        "3",
    ]);
    cluster.change(&["user", "allow", "ci", "read billing/*"]);
    cluster.change(&["user", "allow", "ci", "lock {e=1u8,f=1u8}"]);
    let explain = |claim: &str, user: Option<&str>| {
        let words: Vec<&str> = ["explain"].into_iter().chain(claim.split(' ')).collect();
        match user {
            Some(user) => cluster.run_as_operator(&[&words[..], &["--as", user]].concat()),
            None => cluster.run_as(&key, &words),
        }
    };
    for (claim, is_allowed) in [
        ("deploy/prod build", true),
        ("build cache/1 --zone prod", true),
        ("deploy/prod --zone prod", false),
        ("cache/1", false),
        ("billing/7", false),
        ("build --and shared:billing/7", false),
        ("build --or billing/7", false),
        ("{e=1u8,f=1u8}", true),
        ("{e=1u8,f=1u8} --overlap", false),
    ] {
        let (own, explained) = (explain(claim, None), explain(claim, Some("ci")));
        assert_eq!(
            own.status.success(),
            is_allowed,
            "{claim}: {}",
            output_text(&own)
        );
        assert_eq!(
            explained.status.code(),
            own.status.code(),
            "{claim}: {}",
            output_text(&explained)
        );
        // Only the operator has given `--root`, which the advised command then has too.
        let root = format!(" --root {}", cluster.folder.path().display());
        let has_command = text(&own.stderr).contains("tenure user allow");
        let flag = if has_command { &root } else { "" };
        let reason = text(&own.stderr)
            .replace("tenure: ", "")
            .replace(" (forbidden)", "")
            .replace('\n', &format!("{flag}\n"));
        assert!(
            text(&explained.stderr).ends_with(&reason),
            "{claim}: {}",
            output_text(&explained)
        );
    }
    // A right with limits does not pass to the users of a service.
    assert_done(&explain("deploy/prod", Some("ci+alice")));
    assert_refused(&explain("cache/1 --zone prod", Some("ci+alice")), "'ci+*'");
    let json = explain("billing/7 -o json", Some("ci")).stdout;
    let json: Value = serde_json::from_slice(&json).expect("it is JSON");
    assert_eq!([&json["would"], &json["code"]], ["fail", "forbidden"]);
    assert_refused(&explain("build --as ann", None), "what all zones share");
    cluster.change(&["config", "set", "rights=warn"]);
    let warned = explain("billing/7", Some("ci"));
    assert!(
        warned.status.success() && output_text(&warned).contains("rights=warn"),
        "{warned:?}"
    );
}

#[test]
fn a_certificate_of_a_user_counts_as_its_api_key() {
    let cluster = Cluster::start(1);
    let [first, second, none] =
        ["first", "second", "none"].map(|name| cluster.path(name).display().to_string());
    let curl = |file: &str, lock: &str| {
        let url = format!("https://127.0.0.1:{}/v1/locks/{lock}", cluster.port);
        let mut curl = Command::new("curl");
        curl.args([
            "-sS",
            "--noproxy",
            "*",
            "--cert",
            file,
            "--cacert",
            file,
            "-X",
            "POST",
            &url,
        ]);
        output_text(&curl.output().expect("it runs"))
    };
    let assert_contains = |answer: String, part: &str| assert!(answer.contains(part), "{answer}");
    cluster.change(&[
        "user",
        "add",
        "web",
        "--allow",
        "lock cart/*",
        "--cert",
        &first,
    ]);
    let mode = std::fs::metadata(&first)
        .expect("it is there")
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600);
    assert_contains(curl(&first, "cart/1"), "\"token\":");
    assert_contains(curl(&first, "billing/7"), "user web may not lock billing/7");
    assert!(!cluster.change(&["user", "ls"]).contains("(old)"));

    let other = cluster.api_key(&["user", "add", "other"]);
    let pem = std::fs::read(&first).expect("it is there");
    let connector = Connector::certified(authority_of(&other), &pem, &pem).expect("they match");
    let native = Options::new(cluster.endpoints()).dialer(Dialer::with(connector, OnLoopback::Tls));
    let taken = block_on(async {
        Client::connect(native)?
            .lock("cart/2")
            .acquire()
            .await
            .map(drop)
    });
    taken.expect("there is a runtime").expect("it is free");

    // A command that fails changes no file and no key.
    assert_refused(
        &cluster.run_as_operator(&["user", "key", "web", "--only", "--cert", &first]),
        "exists",
    );
    assert_refused(
        &cluster.run_as_operator(&["user", "key", "unknown", "--cert", &none]),
        "no user",
    );
    assert!(!cluster.path("none").exists());
    assert_contains(curl(&first, "cart/3"), "\"token\":");

    cluster.change(&["user", "key", "web", "--only", "--cert", &second]);
    assert_contains(curl(&first, "cart/4"), "unknown API key");
    assert_contains(curl(&second, "cart/4"), "\"token\":");
    cluster.change(&["user", "rm", "web"]);
    assert_contains(curl(&second, "cart/5"), "unknown API key");
}

#[test]
fn an_operator_reads_the_configuration_without_a_majority() {
    let mut cluster = Cluster::start(3);
    let admin = cluster.api_key(&["user", "add", "ann", "--admin"]);
    cluster.servers[0].wait_for_line(PATIENCE, "the user", |line| {
        line.contains("ann has a new").then_some(())
    });
    assert_eq!(cluster.run_as_operator(&["user", "ls"]).stderr, b"");
    cluster.servers.truncate(1);
    let brief = |words: &[&'static str]| [words, &["--patience", "1s"]].concat();
    wait_until("the majority is lost", || {
        !cluster
            .run_as(&admin, &brief(&["user", "ls"]))
            .status
            .success()
    });
    for (words, expected) in [
        (["user", "ls"], "ann"),
        (["member", "ls"], " down "),
        (["config", "show"], "members_min"),
        (["config", "history"], "api_key"),
    ] {
        let output = cluster.run_as_operator(&brief(&words));
        assert_done(&output);
        assert!(text(&output.stdout).contains(expected), "{output:?}");
        assert!(
            text(&output.stderr).contains("may be outdated"),
            "{output:?}"
        );
    }
}

#[test]
fn a_server_that_restarts_alone_knows_the_last_change_of_users() {
    let mut cluster = Cluster::start(2);
    let [ann, bob] = ["ann", "bob"].map(|user| cluster.api_key(&["user", "add", user, "--admin"]));
    cluster.change(&["user", "rm", "ann"]);
    cluster.servers[0].wait_for_line(PATIENCE, "the removal", |line| {
        line.contains("ann was removed").then_some(())
    });
    // This needs both servers, so they have synced all that came before.
    cluster.change(&["acquire", "later"]);
    cluster.servers.clear();
    cluster.servers.push(cluster.serve(1));
    let list_as = |api_key| cluster.run_as(api_key, &["ls", "--stale", "--patience", "1s"]);
    wait_until("bob is known", || list_as(&bob).status.success());
    assert!(!list_as(&ann).status.success());
}

#[test]
fn each_user_of_a_service_has_the_limits() {
    let cluster = Cluster::start(1);
    let key = cluster.api_key(&["user", "add", "dfs"]);
    cluster.change(&["user", "allow", "dfs+*", "lock home/*", "--max-locks", "1"]);
    block_on(async {
        let [alice, bob] = ["alice", "bob"].map(|user| {
            let options = options(cluster.endpoints(), &key).on_behalf_of(user);
            Client::connect(options).expect("it has endpoints")
        });
        let first = alice.lock("home/1").acquire().await.expect("it is free");
        let refused = alice
            .lock("home/2")
            .acquire()
            .await
            .expect_err("she has one");
        assert!(refused.is(codes::QUOTA), "{refused}");
        let _second = bob.lock("home/2").acquire().await.expect("bob has none");
        let refused = bob
            .lock("billing/7")
            .acquire()
            .await
            .expect_err("dfs may not");
        assert!(
            refused.to_string().contains("user dfs+bob may not lock"),
            "{refused}"
        );
        first.release().await.expect("it is hers");
        let _third = alice.lock("home/3").acquire().await.expect("she has none");
    })
    .expect("there is a runtime");
}

/// The users of the file server have passes, and no API keys.
#[test]
fn only_the_file_server_reaches_the_locks_of_its_files() {
    let cluster = Cluster::start(1);
    let dfs = cluster.api_key(&["user", "add", "dfs", "--allow", "lock files/*"]);
    let stranger = cluster.api_key(&["user", "add", "ci", "--allow", "lock deploy/*"]);
    let connect = |options| Native::new(Client::connect(options).expect("it has endpoints"));
    let refusal = |error| match error {
        Error::Refused { code, .. } => code,
        error => panic!("{error}"),
    };
    block_on(async {
        let ttl = Duration::from_secs(600);
        let files = Files::new(connect(options(cluster.endpoints(), &dfs)), ttl);
        let pass = files
            .open("ann", "plan", Access::Write, Duration::ZERO)
            .await;
        let pass = pass.expect("it is free");
        assert_eq!(files.write("plan", pass, b"one").await, Ok(()));

        let keyless = connect(options(cluster.endpoints(), &dfs).api_key(""));
        let other = connect(options(cluster.endpoints(), &stranger));
        for (locks, code) in [(&keyless, "unauthenticated"), (&other, "forbidden")] {
            for lock in ["files/plan", "files/free"] {
                let key = Key::from_path(lock).expect("it is short");
                let taken = locks.acquire(Claim::of(key.clone())).await;
                assert_eq!(taken.map(drop).map_err(refusal), Err(code.into()));
                assert_eq!(
                    locks.query(&key).await.map(drop).map_err(refusal),
                    Err(code.into())
                );
            }
        }
        // Even its pass lets no user of the file server in.
        let closed = Files::new(keyless, ttl).close("plan", pass).await;
        assert!(
            matches!(closed, Err(Refused::NoService(Error::Refused { .. }))),
            "{closed:?}"
        );
        let fence = pass.fence.to_string();
        let force = [
            "force-unlock",
            "files/plan",
            "--fence",
            &fence,
            "--reason",
            "mine",
        ];
        assert_refused(&cluster.run_as(&stranger, &force), "(forbidden)");

        assert_eq!(files.read("plan", pass).await, Ok(b"one".to_vec()));
        assert_eq!(files.close("plan", pass).await, Ok(false));
    })
    .expect("there is a runtime");
}
