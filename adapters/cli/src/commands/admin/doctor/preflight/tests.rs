use super::{check_open_file_limit, listen_error_advice, run_checks};
use crate::commands::admin::doctor::Severity;
use bytes::BytesMut;
use std::fs::{self, File, Permissions};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use tempfile::TempDir;
use tenure_rt::net::Listener;
use tenure_rt::{block_on, spawn};

/// A folder with a token key, and with the configuration of a server that is to join the member at
/// `member`.
fn folder(member: SocketAddr) -> TempDir {
    let folder = tempfile::tempdir().expect("there is room");
    let free = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
    let own = [free(), free(), free()];
    let own = own.map(|own| own.local_addr().expect("it listens"));
    let text = format!(
        "data = \"data\"\ntoken_key = \"key\"\n[listen]\npeer = \"{}\"\nclient = \"{}\"\nhttp = \"{}\"\n\
         [join]\naddresses = [\"{member}\"]\nid = 4\n",
        own[0], own[1], own[2]
    );
    fs::write(folder.path().join("t.toml"), text).expect("there is room");
    tenure_server::token_key::generate(&folder.path().join("key")).expect("it is made");
    folder
}

/// The problems that are found there.
async fn problems_in(folder: &Path) -> Vec<String> {
    let checks = run_checks(&folder.join("t.toml")).await.into_iter();
    let wrong = checks.filter(|check| check.state == Severity::Wrong);
    wrong.map(|check| check.what).collect()
}

#[test]
fn the_files_of_a_joining_server_are_checked_before_its_start() {
    let result = block_on(async {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let member = Listener::bind(any).await.expect("a port is free");
        let at = member.local_addr().expect("it listens");
        // A member with another token key.
        drop(spawn(async move {
            loop {
                let (incoming, _) = member.accept().await;
                let mut stream = incoming.handshake().await.expect("there is nothing to do");
                drop(stream.read(&mut BytesMut::new()).await);
                let answer = "HTTP/1.1 200 OK\r\n\r\n{\"keys\":[{\"kid\":\"another\"}]}";
                drop(stream.write_all(&mut BytesMut::from(answer)).await);
            }
        }));
        let folder = folder(at);
        let folder = folder.path();
        let other = format!("the server at {at} has another token key");
        assert_eq!(problems_in(folder).await, [other]);

        let key = folder.join("key");
        for (mode, problems) in [(0o644, 2), (0o660, 2), (0o440, 1), (0o640, 1)] {
            fs::set_permissions(&key, Permissions::from_mode(mode)).expect("it exists");
            assert_eq!(problems_in(folder).await.len(), problems, "{mode:o}");
        }
        fs::write(&key, "0".repeat(64)).expect("there is room");
        let weak = format!("{} does not contain a random key", key.display());
        assert!(problems_in(folder).await.contains(&weak));

        let data = folder.join("data");
        fs::create_dir(&data).expect("there is room");
        let lock = File::create(data.join("LOCK")).expect("there is room");
        lock.lock().expect("no process has it");
        let taken = format!("another process uses {}", data.display());
        assert!(problems_in(folder).await.contains(&taken));
        // Another test may be starting a process, which has the file open for a moment too.
        lock.unlock().expect("it is locked");
        assert!(!problems_in(folder).await.contains(&taken));

        fs::write(data.join("superblock"), "").expect("there is room");
        let damaged = format!("a server can't start with {}", data.display());
        assert!(problems_in(folder).await.contains(&damaged));
    });
    result.expect("there is a runtime");
}

#[test]
fn a_join_is_checked_also_if_the_empty_data_directory_exists() {
    let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
    let folder = folder(silent.local_addr().expect("it listens"));
    fs::create_dir(folder.path().join("data")).expect("there is room");
    let problems =
        block_on(async move { problems_in(folder.path()).await }).expect("there is a runtime");
    let expected = "no member of the cluster to join answers".to_owned();
    assert!(problems.contains(&expected), "{problems:?}");
}

#[test]
fn what_to_do_depends_on_why_the_server_cannot_listen() {
    let way_out = |kind: ErrorKind| listen_error_advice(&kind.into());
    assert!(way_out(ErrorKind::AddrInUse).contains("ss -ltnp"));
    assert!(way_out(ErrorKind::AddrNotAvailable).contains("address of this machine"));
    assert!(way_out(ErrorKind::PermissionDenied).contains("1024 or higher"));
}

#[test]
fn a_limit_that_leaves_no_room_for_clients_is_named() {
    let few = check_open_file_limit(1_024).expect("it is few");
    assert!(few.act.contains("LimitNOFILE"), "{few:?}");
    assert_eq!(check_open_file_limit(65_536), None);
}
