//! The commands that use the service.

use crate::runner::{RunningProcess, assert_fails, free_ports, output, program, signal, tenure};
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// A server and its addresses.
pub(crate) struct Service {
    pub(crate) server: RunningProcess,
    pub(crate) endpoint: String,
    /// The port for HTTP.
    port: u16,
    folder: TempDir,
}

impl Service {
    pub(crate) fn start() -> Self {
        let folder = tempfile::tempdir().expect("there is room");
        let port = free_ports();
        Self {
            server: Self::serve(&folder, port),
            endpoint: format!("127.0.0.1:{}", port + 1),
            port,
            folder,
        }
    }

    fn serve(folder: &TempDir, port: u16) -> RunningProcess {
        let data = folder.path().join("data");
        let (data, base) = (data.to_str().expect("it is text"), port.to_string());
        let mut server =
            RunningProcess::start(&["serve", "--dev", "--data", data, "--port", &base]);
        server.line_with("one development server");
        server
    }

    pub(crate) fn kill_server(&mut self) {
        self.server.child.kill().expect("it runs");
        self.server.child.wait().expect("it is a child");
    }

    /// Starts the server again, with its data and addresses.
    pub(crate) fn start_server(&mut self) {
        self.server = Self::serve(&self.folder, self.port);
    }

    /// The address for HTTP.
    pub(crate) fn http(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    pub(crate) fn command(&self, words: &[&str]) -> Command {
        let mut command = tenure(words);
        command.env("TENURE_ENDPOINTS", &self.endpoint);
        command
    }

    /// The program as a service manager starts it: in its own session, without a terminal.
    pub(crate) fn command_in_session(&self, words: &[&str]) -> Command {
        let mut command = Command::new("setsid");
        command.arg(program()).args(words);
        command.env("TENURE_ENDPOINTS", &self.endpoint);
        command.env_remove("TENURE_LOG");
        command
    }

    pub(crate) fn run(&self, words: &[&str]) -> Output {
        self.command(words).output().expect("the binary runs")
    }

    /// The output of a command, which must succeed.
    pub(crate) fn run_ok(&self, words: &[&str]) -> String {
        let output = self.run(words);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{words:?}: {errors}");
        String::from_utf8(output.stdout).expect("it is text")
    }

    pub(crate) fn file(&self, name: &str) -> String {
        let path = self.folder.path().join(name);
        path.to_str().expect("it is text").to_owned()
    }
}

pub(crate) fn token_of(printed: &str) -> String {
    let json: serde_json::Value = serde_json::from_str(printed).expect("it is JSON");
    json["token"].as_str().expect("it has a token").to_owned()
}

/// Waits until the condition is true.
pub(crate) fn wait_until(label: &str, condition: impl Fn() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < Duration::from_secs(30), "never: {label}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Works in `T=$(tenure acquire job)`: only the token goes to standard output.
#[test]
fn in_a_pipe_a_token_is_alone() {
    let service = Service::start();
    let taken = service.run(&["acquire", "job"]);
    let token = String::from_utf8(taken.stdout).expect("it is text");
    let stderr = String::from_utf8_lossy(&taken.stderr);
    assert!(stderr.starts_with("job   exclusive   fence "), "{stderr}");
    let release = ["release", "job", "--token", token.trim_end()];
    assert_eq!(service.run_ok(&release), "Released.\n");
}

pub(crate) fn is_alive(pid: &str) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let state = stat.rsplit(')').next().unwrap_or_default().trim_start();
    !state.is_empty() && !state.starts_with('Z')
}

pub(crate) fn read(path: &str) -> String {
    fs::read_to_string(path)
        .unwrap_or_default()
        .trim()
        .to_owned()
}

#[test]
fn a_lock_is_taken_shown_listed_and_given_back() {
    let service = Service::start();
    let words = ["acquire", "deploy/prod", "--holder", "alice", "-o", "json"];
    let token = token_of(&service.run_ok(&words));

    let view = service.run_ok(&["show", "deploy/prod"]);
    assert!(
        view.starts_with("deploy/prod   exclusive   fence "),
        "{view}"
    );
    assert!(view.contains("held by   alice"), "{view}");
    for words in [&["show", "deploy/prod", "--stale"][..], &["ls", "--stale"]] {
        let stale = service.run(words);
        let (stdout, warned) = (stale.stdout, stale.stderr);
        assert!(
            String::from_utf8_lossy(&stdout).contains("alice"),
            "{words:?}"
        );
        assert!(String::from_utf8_lossy(&warned).contains("it may be outdated"));
    }
    let listed = service.run_ok(&["ls", "deploy"]);
    assert!(
        listed.contains("deploy/prod") && listed.contains("alice"),
        "{listed}"
    );
    assert_eq!(
        service.run_ok(&["ls", "else"]).lines().count(),
        1,
        "the head alone"
    );

    let held = service.run(&["acquire", "deploy/prod", "--holder", "bob"]);
    assert_fails(&held, 73, &["the lock is held", "alice under fence"]);
    let waited = service.run(&["acquire", "deploy/prod", "--wait", "50ms"]);
    assert_fails(&waited, 124, &["the wait ended", "alice"]);

    let wrong = format!("1{token}");
    let forged = service.run(&["release", "deploy/prod", "--token", &wrong]);
    assert_fails(
        &forged,
        1,
        &["the proof is wrong", "belongs to another lock"],
    );
    let words = ["release", "deploy/prod", "--token", &token];
    assert_eq!(service.run_ok(&words), "Released.\n");
    assert_eq!(service.run_ok(&words), "The lock had already ended.\n");
    assert_eq!(
        service.run_ok(&["show", "deploy/prod"]),
        "deploy/prod   free\n"
    );
    assert!(service.server.stop());
}

/// A new version of a program takes over from the old one, ahead of a client that has waited
/// longer.
#[test]
fn a_lock_is_handed_on() {
    let service = Service::start();
    let words = ["acquire", "leader", "--holder", "web-1", "-o", "json"];
    let token = token_of(&service.run_ok(&words));
    let waits = |name| {
        let words = ["acquire", "leader", "--holder", name, "--wait", "60s"];
        let mut command = service.command(&words);
        command.stdout(Stdio::piped()).spawn().expect("it runs")
    };
    let waiting = |count| {
        let view = service.run_ok(&["show", "leader", "-o", "json"]);
        let view: serde_json::Value = serde_json::from_str(&view).expect("it is JSON");
        let waiters = view["waiters"].as_array().expect("a list").clone();
        (waiters.len() == count).then_some(waiters)
    };
    let mut bob = waits("bob");
    wait_until("bob waits", || waiting(1).is_some());
    let web = waits("web-2");
    wait_until("web-2 waits", || waiting(2).is_some());
    let waiters = waiting(2).expect("they wait on");
    let ticket = waiters[1]["ticket"].as_str().expect("it has one");
    let view = service.run_ok(&["show", "leader"]);
    assert!(view.contains(&format!("ticket {ticket}")), "{view}");
    let hand = ["release", "leader", "--token", &token, "--to"];
    let refused = service.run(&[&hand[..], &["7"]].concat());
    assert_fails(&refused, 1, &["there is no such ticket"]);
    assert_eq!(
        service.run_ok(&[&hand[..], &[ticket]].concat()),
        "Transferred.\n"
    );
    let web = web.wait_with_output().expect("it ends");
    assert!(web.status.success());
    assert!(
        service
            .run_ok(&["show", "leader"])
            .contains("held by   web-2")
    );
    bob.kill().expect("it waits on");
    bob.wait().expect("it ends");
}

/// The events show the holder, the operator who took the lock, and the reason. Further events
/// follow.
#[test]
fn what_became_of_a_lock_is_told() {
    let service = Service::start();
    let words = ["acquire", "a", "--holder", "alice", "-o", "json"];
    service.run_ok(&words);
    let view = service.run_ok(&["show", "a", "-o", "json"]);
    let view: serde_json::Value = serde_json::from_str(&view).expect("it is JSON");
    let fence = view["holders"][0]["fence"].to_string();
    let mut command = service.command(&["watch", "--since", "0"]);
    let mut follows = command.stdout(Stdio::piped()).spawn().expect("it runs");
    let lines = follows.stdout.take().expect("it is piped");
    let mut lines = BufReader::new(lines).lines().map_while(Result::ok);
    let first = lines.nth(1).expect("after the head it tells what was");
    assert!(first.contains("  granted  a "), "{first}");
    let unlock = ["force-unlock", "a", "--fence", &fence];
    let cause = ["--by", "olga", "--reason", "its host is gone"];
    service.run_ok(&[&unlock[..], &cause].concat());
    let next = lines.next().expect("it tells what happens");
    assert!(next.contains("  forced   a "), "{next}");
    assert!(next.ends_with("  olga: its host is gone"), "{next}");
    follows.kill().expect("it goes on");
    follows.wait().expect("it ends");
    let past = service.run_ok(&["history", "a"]);
    let past: Vec<&str> = past.lines().collect();
    assert!(past[1].contains("  alice  ") && past[1].ends_with(&format!("fence {fence}")));
    assert_eq!(past.len(), 3);
    let of_another = service.run_ok(&["history", "b"]);
    assert_eq!(of_another.lines().count(), 1, "the head alone");
}

#[test]
fn invalid_arguments_change_nothing() {
    let service = Service::start();
    let banana = service.run(&["acquire", "a", "--ttl", "banana"]);
    let error = String::from_utf8_lossy(&banana.stderr).into_owned();
    assert_eq!(banana.status.code(), Some(2));
    assert!(
        error.contains("invalid value 'banana' for '--ttl <TIME>'"),
        "{error}"
    );
    assert!(error.contains("expected a duration, such as"), "{error}");
    let long = "x".repeat(2048);
    for words in [&["acquire", &long][..], &["release", "a", "--token", "17"]] {
        assert_eq!(service.run(words).status.code(), Some(2));
    }
    assert_eq!(
        service.run_ok(&["ls"]).lines().count(),
        1,
        "no lock was taken"
    );
}

#[test]
fn an_operator_reads_changes_and_reads_again() {
    let service = Service::start();
    let config = service.run_ok(&["config", "show"]);
    assert!(config.contains("change 0 "), "{config}");
    let members = service.run_ok(&["member", "ls"]);
    assert!(members.contains("\n1   leads  voter "), "{members}");

    let set = ["config", "set", "members_min=1", "--expect", "0"];
    assert!(service.run_ok(&set).starts_with("Change "));
    assert_fails(&service.run(&set), 1, &["config-moved"]);
    let wrong = service.run(&["config", "set", "quorum=1"]);
    assert_fails(&wrong, 2, &["members_min", "unknown-field"]);
    let wrong = service.run(&["config", "set", "members_min"]);
    assert_fails(&wrong, 2, &["NAME=VALUE"]);

    service.run_ok(&["member", "set", "1", "location=au.perth"]);
    service.run_ok(&["zone", "prod", "locks=100"]);
    let history = service.run_ok(&["config", "history"]);
    let lines: Vec<&str> = history.lines().collect();
    assert_eq!(lines.len(), 4, "{history}");
    assert!(
        lines[1].contains("prod") && lines[3].contains("members_min"),
        "{history}"
    );
    let user = Command::new("id").arg("-un").output();
    let user = String::from_utf8(user.expect("it runs").stdout).expect("it is text");
    // An account from a directory service is shown by its number.
    let accounts = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let local = |line: &str| line.split(':').next() == Some(user.trim_end());
    let by = match accounts.lines().any(local) {
        true => format!("{}@", user.trim_end()),
        false => format!("uid {}@", rustix::process::getuid()),
    };
    assert!(lines[1].contains(&by), "{history}");
    let config = service.run_ok(&["config", "show", "-o", "json"]);
    let config: serde_json::Value = serde_json::from_str(&config).expect("it is JSON");
    assert_eq!(config["members"][0]["location"], "au.perth");
    assert_eq!(config["zones"][1]["locks"], 100);
    service.run_ok(&["zone", "default", "state=frozen"]);
    assert!(service.run_ok(&["config", "show"]).contains("frozen"));
    let refused = service.run(&["acquire", "job", "--wait", "1m"]);
    assert_fails(&refused, 73, &["zone-closed"]);
    service.run_ok(&["zone", "default", "state=open"]);
    service.run_ok(&["acquire", "job"]);
    let alone = service.run(&["member", "transfer"]);
    assert_fails(
        &alone,
        1,
        &["server 1 still leads", "no other server can take over"],
    );
    assert_eq!(
        service.run_ok(&["member", "transfer", "1"]),
        "Server 1 leads.\n"
    );
    assert!(service.server.stop());
}

#[test]
fn a_leader_transfer_names_the_leader() {
    let folder = tempfile::tempdir().expect("there is room");
    let data = folder.path().join("data");
    let (data, port) = (data.to_str().expect("it is text"), free_ports());
    let base = port.to_string();
    let words = [
        "serve",
        "--dev",
        "--servers",
        "3",
        "--data",
        data,
        "--port",
        &base,
    ];
    let mut server = RunningProcess::start(&words);
    server.line_with("leads");
    let service = Service {
        server,
        endpoint: format!("127.0.0.1:{}", port + 1),
        port,
        folder,
    };
    for to in ["2", "3", "1"] {
        let stdout = service.run_ok(&["member", "transfer", to]);
        assert_eq!(stdout, format!("Server {to} leads.\n"));
    }
    let stdout = service.run_ok(&["member", "transfer"]);
    assert!(
        ["Server 2 leads.\n", "Server 3 leads.\n"].contains(&&*stdout),
        "{stdout}"
    );
    let refused = service.run(&["member", "transfer", "9"]);
    assert_fails(&refused, 2, &["expected the id of a member"]);
    assert!(service.server.stop());
}

#[test]
fn without_a_service_it_says_so() {
    let endpoint = format!("127.0.0.1:{}", free_ports());
    let began = Instant::now();
    let refused = output(&["show", "a", "--endpoints", &endpoint]);
    assert!(began.elapsed().as_secs() < 8, "it does not wait for 10 s");
    let listens = format!("no server listens at {endpoint}");
    assert_fails(&refused, 75, &[&listens, "TENURE_ENDPOINTS", "servers run"]);
    let words = [
        "lock",
        "a",
        "--try",
        "--endpoints",
        &endpoint,
        "--patience",
        "200ms",
        "--",
        "true",
    ];
    assert_fails(&output(&words), 75, &["no server answered in time"]);
}

#[test]
fn a_command_runs_under_its_lock_and_its_status_passes_through() {
    let service = Service::start();
    let script = "echo $LOCK_NAME $LOCK_FENCE $LOCK_TOKEN; exit 7";
    let ran = service.run(&["lock", "job", "--", "sh", "-c", script]);
    assert_eq!(ran.status.code(), Some(7));
    let stdout = String::from_utf8(ran.stdout).expect("it is text");
    let words: Vec<&str> = stdout.split_whitespace().collect();
    assert_eq!(words.len(), 3, "{stdout}");
    assert_eq!(words[0], "job");
    assert!(words[2].starts_with(&format!("{}.", words[1])), "{stdout}");
    assert_eq!(service.run_ok(&["show", "job"]), "job   free\n");
    let missing = service.run(&["lock", "job", "--", "/no/such/command"]);
    assert_fails(&missing, 127, &["/no/such/command"]);
    assert_eq!(service.run_ok(&["show", "job"]), "job   free\n");
    let killed = service.run(&["lock", "job", "--", "sh", "-c", "kill -KILL $$"]);
    assert_eq!(killed.status.code(), Some(137));
}

pub(crate) fn start_locked(service: &Service, words: &[&str], script: &str) -> Child {
    let mut command = service.command(&[words, &["--", "sh", "-c", script]].concat());
    let started = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
    started.expect("the binary runs")
}

#[test]
fn the_second_command_waits_for_the_first_and_a_third_does_not() {
    let service = Service::start();
    let (go, log) = (service.file("go"), service.file("log"));
    let script =
        format!("echo first >>{log}; while [ ! -e {go} ]; do sleep 0.01; done; echo done >>{log}");
    let mut first = start_locked(&service, &["lock", "job", "--holder", "first"], &script);
    wait_until("the first runs", || read(&log) == "first");
    let mut second = start_locked(&service, &["lock", "job"], &format!("echo second >>{log}"));
    wait_until("the second waits", || {
        service.run_ok(&["show", "job"]).contains("1st")
    });
    let waits = service.run_ok(&["queue", "j"]);
    assert!(
        waits
            .lines()
            .nth(1)
            .is_some_and(|line| line.ends_with("  job    first")),
        "{waits}"
    );
    let mut stderr = String::new();
    let errors = second.stderr.take().expect("it is piped");
    let mut errors = BufReader::new(errors);
    let read_result = errors.read_line(&mut stderr);
    assert!(
        read_result.is_ok() && stderr.contains("waiting for job, held by first under fence"),
        "{stderr}"
    );
    let third = service.run(&["lock", "job", "--try", "--", "true"]);
    assert_fails(&third, 73, &["the lock is held", "first under fence"]);
    fs::write(&go, "").expect("there is room");
    assert!(first.wait().expect("it is a child").success());
    assert!(second.wait().expect("it is a child").success());
    assert_eq!(read(&log), "first\ndone\nsecond");
}

#[test]
fn a_command_and_all_it_started_end_before_the_lock_is_lost() {
    let service = Service::start();
    let pids = ["leader", "child", "strayed"].map(|name| service.file(name));
    let [leader, child, strayed] = &pids;
    // One child stays in the group and one leaves it. Both ignore SIGTERM.
    let script = format!(
        "trap '' TERM; echo $$ >{leader}; (echo $$ >/dev/null; sh -c 'echo $$ >{child}; sleep 60') & \
         setsid sh -c 'echo $$ >{strayed}; sleep 60' & wait; wait"
    );
    // The wrapper's margin grows with the ttl, and must outlast a pause of a busy machine.
    let ttl = Duration::from_secs(6);
    let option = format!("--ttl={}s", ttl.as_secs());
    let mut locked = start_locked(&service, &["lock", "job", &option], &script);
    wait_until("all of them run", || {
        pids.iter().all(|file| !read(file).is_empty())
    });
    let began = Instant::now();
    // A stopped server neither refuses connections nor answers.
    signal("-STOP", service.server.child.id());
    let status = locked.wait().expect("it is a child");
    let took = began.elapsed();
    let alive: Vec<_> = pids.iter().filter(|file| is_alive(&read(file))).collect();
    signal("-CONT", service.server.child.id());
    assert_eq!(status.code(), Some(74));
    assert!(took < ttl, "the lock may be another's by then: {took:?}");
    assert!(alive.is_empty(), "{alive:?}");
}

#[test]
fn a_killed_wrapper_takes_its_command_along() {
    let service = Service::start();
    let pid = service.file("pid");
    let script = format!("echo $$ >{pid}; exec sleep 60");
    let mut locked = start_locked(&service, &["lock", "job"], &script);
    wait_until("the command runs", || !read(&pid).is_empty());
    assert!(is_alive(&read(&pid)));
    locked.kill().expect("it is a child");
    locked.wait().expect("it is a child");
    wait_until("the kernel killed the command", || !is_alive(&read(&pid)));
}

/// Its connection ends with it, so its ttl does not matter.
#[test]
fn the_lock_of_a_killed_wrapper_soon_goes_to_another_client() {
    let service = Service::start();
    let pid = service.file("pid");
    let script = format!("echo $$ >{pid}; exec sleep 600");
    let words = ["lock", "job", "--ttl", "10m", "--grace", "2s"];
    let mut locked = start_locked(&service, &words, &script);
    wait_until("the command runs", || !read(&pid).is_empty());
    let held = service.run(&["acquire", "job", "--wait", "3s"]);
    assert_fails(&held, 124, &["the wait ended"]);
    locked.kill().expect("it is a child");
    locked.wait().expect("it is a child");
    service.run_ok(&["acquire", "job", "--wait", "1m"]);
}

#[test]
fn a_wrapper_that_is_asked_to_stop_asks_its_command_and_gives_the_lock_back() {
    let service = Service::start();
    let log = service.file("said");
    let script = format!(
        "trap 'echo bye >>{log}; exit 3' TERM; echo hi >{log}; while :; do sleep 0.01; done"
    );
    let mut locked = start_locked(&service, &["lock", "job"], &script);
    wait_until("the command runs", || read(&log) == "hi");
    signal("-TERM", locked.id());
    assert_eq!(locked.wait().expect("it is a child").code(), Some(3));
    assert_eq!(read(&log), "hi\nbye");
    assert_eq!(service.run_ok(&["show", "job"]), "job   free\n");
    assert!(Path::new(&log).exists());
}
