//! The files of a data directory: who may read them, and what happens if one is lost or changed.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use tenure_tests::binary::tenure;
use tenure_tests::http::{Http, Response};
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::skip::can_run;

mod faults;

/// A server whose token key is in its data directory. It does not run.
fn lone_server() -> Members {
    let server = Members::new(1);
    let text = server.listen_config(1);
    let text = text.replace("token_key = \"token.key\"\n", "");
    fs::write(server.config_file(1), text).expect("there is room");
    server
}

/// Starts a server with the usual umask. Returns its exit code and output if it ends before it is
/// ready.
fn start(server: &mut Members, flags: &[&str]) -> Result<(), (Option<i32>, String)> {
    let (serve, mut shell) = (server.command(1), Command::new("sh"));
    shell.args(["-c", "umask 022 && exec \"$@\"", "sh"]);
    shell.arg(serve.get_program()).args(serve.get_args());
    server.start_with(1, shell.args(flags));
    let (address, server) = (server.http(1), std::cell::RefCell::new(server));
    wait_until("the server is ready, or ends", || {
        let http = Http::connect(address, PATIENCE);
        let ready = http.and_then(|mut http| http.request("GET", "/readyz", &[], PATIENCE));
        ready.is_ok_and(|ready| ready.status == 200) || server.borrow_mut().process(1).has_exited()
    });
    let server = server.into_inner();
    match server.process(1).has_exited() {
        true => Err(server.wait_for_exit(1)),
        false => Ok(()),
    }
}

fn request(server: &Members, method: &str, target: &str, headers: &[(&str, &str)]) -> Response {
    let mut http = Http::connect(server.http(1), PATIENCE).expect("it listens");
    let answer = http.request(method, target, headers, PATIENCE);
    answer.expect("it answers")
}

/// Takes a static lock. Returns its fence and its token.
fn take(server: &Members, lock: &str) -> (u64, String) {
    let grant = request(server, "POST", &format!("/v1/locks/{lock}?ttl=none"), &[]).json();
    let token = grant["token"].as_str().expect("the lock is free");
    (grant["fence"].as_u64().expect("it has one"), token.into())
}

fn holder_of(server: &Members, lock: &str) -> Option<u64> {
    request(server, "GET", &format!("/v1/locks/{lock}"), &[]).json()["holders"][0]["fence"].as_u64()
}

/// Saves a backup in the server's folder. A running server makes a snapshot for it.
fn save(server: &Members, from: [&str; 2]) -> (PathBuf, Output) {
    let (file, mut command) = (server.path().join("backup"), Command::new(tenure()));
    command.args(["snapshot", "save"]).arg(&file).args(from);
    let output = command.output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    (file, output)
}

fn make_snapshot(server: &Members) {
    save(server, ["--endpoints", &server.client(1).to_string()]);
}

fn bootstrapped_server() -> Members {
    let mut server = lone_server();
    start(&mut server, &["--bootstrap"]).expect("it founds a cluster");
    server
}

/// The paths of all files and folders below `dir`, relative to it. A folder comes before its content.
fn walk(dir: &Path) -> Vec<PathBuf> {
    let mut all = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten() {
        let name = PathBuf::from(entry.expect("it is listed").file_name());
        all.extend(walk(&dir.join(&name)).iter().map(|below| name.join(below)));
        all.push(name);
    }
    all.sort();
    all
}

/// Copies a file or a folder. The zeros at the end of a file are not written, which saves time.
fn copy(from: &Path, to: &Path) {
    if from.is_dir() {
        fs::create_dir_all(to).expect("there is room");
        let top = walk(from).into_iter().filter(|at| at.iter().count() == 1);
        return top.for_each(|name| copy(&from.join(&name), &to.join(&name)));
    }
    let bytes = fs::read(from).expect("it is there");
    let file = File::create(to).expect("there is room");
    for (at, page) in (0..).step_by(4096).zip(bytes.chunks(4096)) {
        if page != [0; 4096] {
            file.write_all_at(page, at).expect("there is room");
        }
    }
    file.set_len(bytes.len() as u64).expect("there is room");
}

fn mode(path: &Path) -> Option<u32> {
    Some(path.metadata().ok()?.permissions().mode() & 0o777)
}

#[test]
fn other_accounts_can_read_nothing_in_a_new_directory_or_in_one_that_was_open() {
    let assert_closed = |data: &Path| {
        for path in walk(data).iter().map(|name| data.join(name)) {
            let closed = if path.is_dir() { 0o700 } else { 0o600 };
            // A segment that is being made changes its name.
            assert_eq!(mode(&path).unwrap_or(closed), closed, "{path:?}");
        }
    };
    let mut server = bootstrapped_server();
    let data = server.data(1);
    make_snapshot(&server);
    assert_eq!(mode(&data), Some(0o700));
    assert_closed(&data);

    server.kill(1);
    let all = walk(&data).into_iter().chain([PathBuf::new()]);
    for name in all.filter(|name| name != Path::new("token.key")) {
        let path = data.join(name);
        let open = if path.is_dir() { 0o755 } else { 0o644 };
        fs::set_permissions(path, Permissions::from_mode(open)).expect("the test owns it");
    }
    start(&mut server, &[]).expect("it starts");
    assert_eq!(mode(&data), Some(0o755), "an operator may have chosen it");
    assert_closed(&data);
}

#[test]
fn an_account_that_may_read_the_token_key_finds_the_servers_or_is_told_why_not() {
    const OTHER_ACCOUNT: u32 = 65534;
    if !can_run("root", || rustix::process::geteuid().is_root()) {
        return;
    }
    let mut server = bootstrapped_server();
    take(&server, "x");
    let (data, program) = (server.data(1), server.path().join("tenure"));
    let copied = Command::new("cp").arg(tenure()).arg(&program).status();
    assert!(copied.expect("it runs").success());
    let set_mode = |path: &Path, mode| {
        fs::set_permissions(path, Permissions::from_mode(mode)).expect("the test owns it");
    };
    set_mode(server.path(), 0o755);
    set_mode(&program, 0o755);
    let assert_lists = |flags: &[&str], code: i32, text: &str| {
        let mut command = Command::new(&program);
        command.args(["ls", "--root"]).arg(&data).args(flags);
        let output = command
            .uid(OTHER_ACCOUNT)
            .gid(OTHER_ACCOUNT)
            .output()
            .expect("it runs");
        let printed = [output.stdout, output.stderr].concat();
        let printed = String::from_utf8_lossy(&printed);
        assert_eq!(output.status.code(), Some(code), "{printed}");
        assert!(printed.contains(text), "{printed}");
    };

    assert_lists(&[], 78, "token.key: Permission denied");
    let key = data.join("token.key");
    std::os::unix::fs::chown(&key, None, Some(OTHER_ACCOUNT)).expect("root may");
    set_mode(&key, 0o640);
    set_mode(&data, 0o755);
    assert_lists(&[], 78, "add --endpoints");
    assert_lists(&["--endpoints", &server.client(1).to_string()], 0, "\nx ");
    server.kill(1);
    start(&mut server, &[]).expect("it starts");
    assert_lists(&[], 0, "\nx ");
}

#[test]
fn a_server_stops_when_a_file_that_it_writes_to_is_removed_or_replaced() {
    for (name, is_replaced) in [
        ("wal/00000001.seg", false),
        ("superblock", true),
        ("log-end", false),
    ] {
        let mut server = bootstrapped_server();
        let (file, other) = (server.data(1).join(name), server.path().join("other"));
        if is_replaced {
            copy(&file, &other);
            fs::rename(other, file).expect("the test owns it");
        } else {
            fs::remove_file(file).expect("it is there");
        }
        let (code, output) = server.wait_for_exit(1);
        assert_eq!(code, Some(70), "{output}");
        assert!(output.contains(&format!("{name} was removed")), "{output}");
    }
}

#[test]
fn a_running_server_whose_snapshots_were_removed_still_gives_a_backup() {
    let server = bootstrapped_server();
    make_snapshot(&server);
    take(&server, "x");
    for folder in ["snap", "tmp"] {
        fs::remove_dir_all(server.data(1).join(folder)).expect("it is there");
    }
    let metrics = request(&server, "GET", "/metrics", &[]).body;
    assert!(!metrics.contains("tenure_disk_free_bytes 0\n"), "{metrics}");
    make_snapshot(&server);
}

/// So it works on a disk that is read-only or full, and leaves no file of another user.
#[test]
fn a_backup_from_a_data_directory_changes_nothing_in_it() {
    let mut server = bootstrapped_server();
    let data = server.data(1);
    take(&server, "x");
    server.kill(1);
    // A start would make the first ones again, and remove the last ones.
    for name in ["LOCK", "wal/00000002.seg", "wal/00000003.seg"] {
        drop(fs::remove_file(data.join(name)));
    }
    drop(fs::remove_file(data.join("wal/00000004.seg")));
    fs::remove_dir(data.join("snap")).expect("it is empty");
    for name in ["tmp/9.snap", "wal/00000009.new"] {
        fs::write(data.join(name), "unfinished").expect("there is room");
    }
    let contents = || -> BTreeMap<_, _> {
        let content = |name: PathBuf| (name.clone(), fs::read(data.join(name)).ok());
        walk(&data).into_iter().map(content).collect()
    };
    let before = contents();
    save(&server, ["--data", &data.to_string_lossy()]);
    assert!(contents() == before, "{:?}", walk(&data));
}

#[test]
fn the_advice_for_a_log_without_its_end_leads_to_higher_fences() {
    let mut server = bootstrapped_server();
    let (data, segment) = (server.data(1), server.data(1).join("wal/00000001.seg"));
    let (fence, _) = take(&server, "kept");
    server.kill(1);
    let earlier = fs::read(&segment).expect("it is there");
    start(&mut server, &[]).expect("it starts");
    let (lost, _) = take(&server, "lost");
    server.kill(1);
    fs::write(&segment, earlier).expect("there is room");

    let (code, output) = start(&mut server, &[]).expect_err("a grant is lost");
    assert_eq!(code, Some(70), "{output}");
    assert!(output.contains("snapshot save FILE --data DIR"), "{output}");
    let (backup, saved) = save(&server, ["--data", &data.to_string_lossy()]);
    let warned = String::from_utf8_lossy(&saved.stderr);
    assert!(warned.contains("has lost its end"), "{warned}");
    let restored = Members::restored(1, &backup, &data.join("token.key"));
    assert_eq!(holder_of(&restored, "kept"), Some(fence));
    assert!(take(&restored, "lost").0 > lost);
}

#[test]
fn a_backup_and_doctor_tell_what_is_wrong_with_the_file_of_the_end() {
    let mut server = bootstrapped_server();
    take(&server, "x");
    server.kill(1);
    let data = server.data(1);
    let assert_reported = |problem: &str| {
        let (_, saved) = save(&server, ["--data", &data.to_string_lossy()]);
        let mut doctor = Command::new(tenure());
        doctor
            .args(["doctor", "--config"])
            .arg(server.config_file(1));
        for printed in [saved.stderr, doctor.output().expect("it runs").stdout] {
            let printed = String::from_utf8_lossy(&printed);
            assert!(printed.contains(problem), "{printed}");
        }
    };
    fs::write(data.join("log-end"), "").expect("there is room");
    assert_reported("log-end is damaged");
    fs::remove_file(data.join("log-end")).expect("it is there");
    assert_reported("log-end is missing");
}

#[test]
fn a_server_that_starts_with_its_line_to_join_names_its_lost_token_key() {
    let mut server = bootstrapped_server();
    server.kill(1);
    let (data, address) = (server.data(1), server.http(1).to_string());
    fs::remove_file(data.join("token.key")).expect("it is there");
    let mut serve = Command::new(tenure());
    serve.args(["serve", "--listen", &address, "--join", &address, "--data"]);
    server.start_with(1, serve.arg(&data));
    let (code, output) = server.wait_for_exit(1);
    assert_eq!(code, Some(78), "{output}");
    assert!(output.contains("token.key does not exist"), "{output}");
}

#[test]
fn a_token_key_that_was_dropped_between_two_starts_stays_dropped() {
    let mut server = bootstrapped_server();
    let [key, list] = ["token.key", "dropped-keys"].map(|name| server.data(1).join(name));
    let old = fs::read_to_string(&key).expect("it is there");
    let (new, wrong) = ("12".repeat(32), "34".repeat(32));
    let added = format!("{old}{new} new");
    // Neither a wrong file nor an abandoned rotation drops a key.
    for text in [&added, &wrong, &old, &added, &new] {
        server.kill(1);
        fs::write(&key, text).expect("there is room");
        start(&mut server, &[]).expect("it starts");
    }
    server.kill(1);
    fs::write(&key, old).expect("there is room");
    for reason in ["a rotation has dropped", "it is damaged"] {
        let (code, output) = start(&mut server, &[]).expect_err("it is refused");
        assert!(code == Some(78) && output.contains(reason), "{output}");
        let mut doctor = Command::new(tenure());
        doctor
            .args(["doctor", "--config"])
            .arg(server.config_file(1));
        let found = doctor.output().expect("it runs").stdout;
        assert!(String::from_utf8_lossy(&found).contains("a server can't start with"));
        fs::write(&list, "").expect("there is room");
    }
    fs::remove_file(list).expect("it is there");
    start(&mut server, &[]).expect("the advice works");
}
