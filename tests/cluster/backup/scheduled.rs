//! What a job that saves backups relies on.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Output};
use tenure_core::base::ids::{ClusterId, Slot, SnapshotId};
use tenure_core::wal::backup_header::{BackupHeader, HEADER_BYTES};
use tenure_core::wal::snapshot_file::{self, SnapshotEncoder};
use tenure_tests::binary::tenure;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::process::Process;
use tenure_tests::release::{GROUPS_LEVEL, Release};
use tenure_tests::small_disk::{SmallDisk, with_small_disks};

fn command(members: &Members, key: Option<&str>, words: &[&str]) -> Command {
    let mut command = Command::new(tenure());
    command.env("TENURE_ENDPOINTS", members.client(1).to_string());
    command.envs(key.map(|key| ("TENURE_API_KEY", key)));
    command.args(words).current_dir(members.path());
    command
}

fn run(members: &Members, key: Option<&str>, words: &[&str]) -> Output {
    command(members, key, words).output().expect("it runs")
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).expect("it is text").trim()
}

fn unfinished_files(folder: &Path) -> usize {
    let entries = fs::read_dir(folder).expect("it is a folder").flatten();
    let is_unfinished = |name: &str| name.starts_with(".tenure-unfinished-");
    entries
        .filter(|it| is_unfinished(&it.file_name().to_string_lossy()))
        .count()
}

#[test]
fn the_permission_backup_allows_backups_and_nothing_else() {
    let members = Members::bootstrap(1);
    let add = |user, right| run(&members, None, &["user", "add", user, "--allow", right]).stdout;
    let reader = add("reader", "read *");
    let backup = add("nightly", " Backup ");
    let send = |key: &[u8], method, target| {
        let bearer = format!("Bearer {}", text(key));
        let mut http = Http::connect(members.http(1), PATIENCE).expect("it listens");
        let answer = http.request(method, target, &[("Authorization", &bearer)], PATIENCE);
        answer.expect("it answers")
    };
    let refused = run(&members, Some(text(&reader)), &["snapshot", "save", "a"]);
    assert_eq!(refused.status.code(), Some(77));
    assert!(
        text(&refused.stderr).contains("tenure user allow 'reader' backup"),
        "{refused:?}"
    );
    assert_eq!(send(&reader, "POST", "/v1/snapshot:confirm").status, 403);
    let piped = run(&members, Some(text(&backup)), &["snapshot", "save", "-"]);
    assert!(piped.status.success(), "{piped:?}");
    assert!(text(&run(&members, None, &["doctor"]).stdout).contains("no server knows of a backup"));

    let saved = run(&members, Some(text(&backup)), &["snapshot", "save", "a"]);
    assert!(
        saved.status.success() && saved.stderr.is_empty(),
        "{saved:?}"
    );
    assert!(text(&run(&members, None, &["doctor"]).stdout).contains("the last backup was saved"));
    for (method, target) in [
        ("GET", "/v1/locks"),
        ("POST", "/v1/locks/a"),
        ("GET", "/metrics"),
        ("POST", "/v1/users?user=other"),
    ] {
        assert_eq!(send(&backup, method, target).status, 403, "{target}");
    }
}

#[test]
#[ignore = "needs TENURE_RELEASES=all"]
fn the_permission_is_refused_while_a_server_could_not_read_it() {
    let Some(release) = Release::built_at_level(GROUPS_LEVEL) else {
        return;
    };
    let mut members = Members::new(2);
    let start_released = |members: &mut Members, member| {
        let mut released = Command::new(release.program());
        released
            .args(["serve", "--config"])
            .arg(members.config_file(member));
        members.start_with(member, &mut released);
    };
    start_released(&mut members, 1);
    start_released(&mut members, 2);
    members.leader(PATIENCE);
    wait_until("it saves a backup", || {
        let saved = run(&members, None, &["snapshot", "save", "a"]);
        assert!(!text(&saved.stderr).contains("warning"), "{saved:?}");
        saved.status.success()
    });
    members.kill(1);
    members.start(1);
    // The other server may still lead, and so name a leader before this one listens.
    wait_until("it listens", || {
        Http::connect(members.http(1), PATIENCE).is_ok()
    });
    members.leader(PATIENCE);
    let mut http = Http::connect(members.http(1), PATIENCE).expect("it listens");
    let answer = http.request("POST", "/v1/users?user=nightly&right=backup", &[], PATIENCE);
    let answer = answer.expect("it answers");
    assert!(
        answer.status >= 400 && answer.body.contains("upgrade"),
        "{answer:?}"
    );
}

#[test]
fn the_next_command_removes_the_file_of_one_that_was_killed() {
    let mut members = Members::bootstrap(1);
    members.signal(1, rustix::process::Signal::STOP);
    let mut killed = Process::start(&mut command(
        &members,
        None,
        &["snapshot", "save", "monday"],
    ));
    wait_until("it has a file", || unfinished_files(members.path()) == 1);
    killed.kill();
    members.signal(1, rustix::process::Signal::CONT);
    assert!(
        run(&members, None, &["snapshot", "save", "tuesday"])
            .status
            .success()
    );
    assert_eq!(unfinished_files(members.path()), 0);
}

/// A backup whose content begins like `real`, but with the next version.
fn backup_of_next_format(real: &[u8]) -> Vec<u8> {
    let start = HEADER_BYTES + snapshot_file::HEADER_BYTES + snapshot_file::PIECE_HEAD_BYTES;
    let mut content = real[start..start + 64].to_vec();
    content[VERSION_AT] += 1;
    let id = SnapshotId {
        slot: Slot::new(7),
        hash: 1,
    };
    let header = BackupHeader {
        cluster: ClusterId::default(),
        id,
        ..BackupHeader::decode(real).expect("it is one")
    };
    let (mut encoder, mut file) = SnapshotEncoder::begin(header.cluster, id.slot);
    for chunk in [&content[..], b"a later chunk"] {
        file.extend(encoder.add_chunk(chunk));
        file.extend(chunk);
    }
    [header.encode(), file, encoder.finish(id.hash).0].concat()
}

/// The position of the version in the content of a snapshot.
const VERSION_AT: usize = 0;

/// Saves `file` from a mock of a server that sends `backup`.
fn save_from_mock(backup: Vec<u8>, file: &Path) -> Output {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("it listens");
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(&stream);
            let is_http = reader
                .fill_buf()
                .is_ok_and(|it| it.starts_with(b"GET") || it.starts_with(b"POST"));
            let lines = reader
                .lines()
                .map_while(Result::ok)
                .take_while(|it| !it.is_empty());
            let head = if is_http {
                String::from_iter(lines)
            } else {
                String::new()
            };
            let body = if head.starts_with("GET /v1/snapshot ") {
                &backup[..]
            } else {
                b"{}"
            };
            let status = if is_http { "200 OK" } else { "400 Bad Request" };
            let head = format!(
                "HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n",
                body.len()
            );
            drop(stream.write_all(&[head.as_bytes(), body].concat()));
        }
    });
    super::snapshot(&["save", "--endpoints", &address.to_string()], file)
}

#[test]
fn a_backup_of_a_newer_format_is_kept_if_its_checksums_are_right() {
    let members = Members::bootstrap(1);
    let (file, _) = super::save(&members, ["--endpoints", &members.client(1).to_string()]);
    let newer = backup_of_next_format(&fs::read(&file).expect("it is there"));
    let saved = save_from_mock(newer.clone(), &file);
    assert!(
        saved.status.success() && text(&saved.stderr).contains("only the checksums"),
        "{saved:?}"
    );
    let status = super::snapshot(&["status"], &file);
    assert!(
        text(&status.stderr).ends_with("upgrade the program"),
        "{status:?}"
    );

    let mut damaged = newer.clone();
    damaged[newer.len() - snapshot_file::END_BYTES - 1] ^= 1;
    let refused = save_from_mock(damaged, &file);
    assert!(text(&refused.stderr).contains("damaged"), "{refused:?}");
    assert_eq!(fs::read(&file).expect("it is there"), newer);
    assert_eq!(unfinished_files(members.path()), 0);
}

#[test]
fn a_server_whose_snapshots_could_not_be_renamed_does_not_start() {
    with_small_disks(
        "backup::scheduled::a_server_whose_snapshots_could_not_be_renamed_does_not_start",
        || {
            for folder in ["snap", "tmp"] {
                let mut members = Members::new(1);
                let _disk = SmallDisk::mount(&members.data(1).join(folder), "100m");
                members.start(1);
                let (code, output) = members.wait_for_exit(1);
                assert!(
                    code == Some(78) && output.contains("on different volumes"),
                    "{output}"
                );
            }
        },
    );
}
