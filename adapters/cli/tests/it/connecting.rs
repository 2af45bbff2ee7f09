//! Commands find their cluster, and keep it while its servers change.

use crate::commands::{Service, wait_until};
use crate::runner::{RunningProcess, assert_fails, free_ports};
use crate::suggested_commands::{ROOT, SecureServer, fails, printed, run, shell, succeeds};
use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;
use tenure_tests::balancer::Balancer;
use tenure_tests::loopback::private_address;
use tenure_tests::members::Members;
use tenure_tests::network::in_network_namespace;

fn start(folder: &Path, line: &str) -> RunningProcess {
    RunningProcess::run(shell(folder, &format!("exec env {line}")).stderr(Stdio::null()))
}

#[test]
#[ignore = "needs network namespaces"]
fn the_default_address_gets_one_warning_unless_its_server_is_for_development() {
    let name =
        "connecting::the_default_address_gets_one_warning_unless_its_server_is_for_development";
    in_network_namespace(name, || {
        let folder = tempfile::tempdir().expect("there is room");
        let here = folder.path();
        succeeds(here, "PATH=$PATH:/usr/sbin:/sbin ip link set lo up");
        let warnings = |line: &str| {
            let output = run(here, &format!("tenure {line}"));
            assert!(output.status.success(), "{line}: {}", printed(&output));
            printed(&output).matches("no cluster is configured").count()
        };
        let wait_for_server =
            || wait_until("it serves", || run(here, "tenure ls").status.success());
        let dev = start(here, "tenure serve --dev");
        wait_for_server();
        assert_eq!(warnings("lock a --quiet -- true"), 0);
        assert!(dev.stop());

        let _server = start(
            here,
            "tenure serve --bootstrap --listen 127.0.0.1:7600 --data data",
        );
        wait_for_server();
        for line in [
            "lock a --quiet -- true",
            "push q -d 1",
            "push q -d 2",
            "work q --wait 0s -- true; test $? = 73",
            "member ls",
        ] {
            assert_eq!(warnings(line), 1, "{line}");
        }
        assert_eq!(warnings("ls --root data"), 0);
        assert_eq!(warnings("ls --endpoints 127.0.0.1:7601"), 0);
    });
}

#[test]
fn the_file_of_the_machine_gives_address_key_and_zone() {
    let server = SecureServer::start();
    let here = server.folder.path();
    succeeds(here, &format!("tenure zone prod locks=none {ROOT}"));
    succeeds(
        here,
        &format!("mkdir etc; tenure user add cron --zone prod --allow 'lock *' {ROOT} >etc/key"),
    );
    let settings = format!(
        "urls = 'https://127.0.0.1:{}'\napi_key = '@key'\nzone = 'prod'\ncolour = 1",
        server.port
    );
    fs::write(here.join("etc/client.toml"), settings).expect("there is room");
    let line = format!(
        "TENURE_CLIENT_FILE=etc/client.toml tenure lock job -q -- tenure ls --zone prod {ROOT} 2>&1"
    );
    let output = succeeds(here, &line);
    assert!(output.contains("job"), "{output}");
    assert_eq!(output.matches("`colour` is ignored").count(), 1, "{output}");
    let missing = run(here, "TENURE_CLIENT_FILE=missing tenure ls");
    assert_eq!(missing.status.code(), Some(78), "{}", printed(&missing));
}

#[test]
fn a_login_follows_the_members_and_keeps_its_balancer_and_zone() {
    let server = SecureServer::start();
    let here = server.folder.path();
    let key = succeeds(here, &format!("tenure user add ann --admin {ROOT}"));
    let at = |port| [([127, 0, 0, 1], port).into()];
    let balancers = [server.port, server.port + 1].map(|port| Balancer::start(&at(port)));
    let [http, native] = balancers.each_ref().map(Balancer::name);
    let login = format!("echo {key} | tenure login {http},{native}");
    let file = here.join(".config/tenure/client.toml");
    succeeds(
        here,
        &format!("{login}; echo 'zone = \"default\"' >>.config/tenure/client.toml; {login}"),
    );

    let moved = format!("127.0.0.1:{}", free_ports());
    succeeds(here, &format!("tenure member set 1 client={moved}"));
    let own = format!("127.0.0.1:{}", server.port + 1);
    let saved = || fs::read_to_string(&file).expect("it is there");
    // The former address stays as long as the command happens to choose it.
    wait_until("the former address is gone", || {
        succeeds(here, "tenure ls");
        !saved().contains(&own)
    });
    for part in [&moved, &native, &format!("https://{http}"), "zone = "] {
        assert!(saved().contains(part), "{part}");
    }
    let mode = fs::metadata(&file)
        .expect("it is there")
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600);
    succeeds(here, "tenure logout");
    assert!(!file.exists());
}

/// Each item has a keeper of its own, and the second one begins when the only given server is gone.
#[test]
fn a_worker_that_was_given_one_server_goes_on_at_the_others() {
    let mut members = Members::new(3);
    members.start_all();
    let here = &members.path().to_owned();
    let [first, second] = [1, 2].map(|member| format!("--endpoints {}", members.client(member)));
    let mut worker = start(here, &format!("tenure work q {first} -- sh -c 'cat; echo'"));
    succeeds(here, &format!("tenure push q -d before {second}"));
    worker.line_with("before");
    members.kill(1);
    for item in ["after", "later"] {
        succeeds(
            here,
            &format!("tenure push q -d {item} {second} --patience 30s"),
        );
        worker.line_with(item);
    }
}

#[test]
fn a_worker_keeps_its_settings_while_their_files_are_replaced() {
    let server = SecureServer::start();
    let here = server.folder.path();
    succeeds(here, &format!("tenure zone prod locks=none {ROOT}"));
    succeeds(here, &format!("tenure user add ann --admin {ROOT} >key"));
    let settings = format!(
        "urls = '127.0.0.1:{}'\napi_key = '@~/key'\nzone = 'prod'",
        server.port
    );
    fs::create_dir(here.join("etc")).expect("there is room");
    fs::write(here.join("etc/client.toml"), settings).expect("there is room");
    let mut worker = start(
        here,
        "TENURE_CLIENT_FILE=etc/client.toml tenure work q -- sh -c ': >key; : >etc/client.toml; cat; echo'",
    );
    for item in ["before", "after"] {
        succeeds(here, &format!("tenure push q -d {item} --zone prod {ROOT}"));
        worker.line_with(item);
    }
}

#[test]
fn a_lock_closes_its_session_before_it_exits() {
    let server = SecureServer::start();
    let here = server.folder.path();
    let lock = format!("tenure lock a --grace 60s --ttl 90s --holder job {ROOT} -- true");
    succeeds(here, &format!("{lock} && {lock}"));
}

#[test]
fn https_forbids_a_plain_connection_wherever_the_address_is_given() {
    let mut members = Members::new(1);
    members.start_all();
    let here = &members.path().to_owned();
    let at = members.client(1);
    let key = succeeds(
        here,
        &format!("tenure user add ann --admin --endpoints {at}"),
    );
    for line in [
        "TENURE_API_KEY=$KEY tenure ls --endpoints $AT --patience 2s",
        "TENURE_API_KEY=$KEY TENURE_ENDPOINTS=$AT tenure ls --patience 2s",
        "echo $KEY | tenure login $AT",
    ] {
        let refusal = fails(here, &format!("KEY={key} AT=https://{at}; {line}"));
        assert!(refusal.contains("the address has https://"), "{refusal}");
    }
}

#[test]
fn without_discovery_commands_and_the_login_use_only_the_given_addresses() {
    let server = SecureServer::start();
    let here = server.folder.path();
    let key = succeeds(here, &format!("tenure user add ann --admin {ROOT}"));
    let at = |port| [([127, 0, 0, 1], port).into()];
    let balancers = [server.port, server.port + 1].map(|port| Balancer::start(&at(port)));
    let [http, native] = balancers.each_ref().map(Balancer::name);
    let bypass = TcpListener::bind((private_address(), 0)).expect("the address is this test's");
    let own = bypass.local_addr().expect("it is bound");
    succeeds(here, &format!("tenure member set 1 http={own} {ROOT}"));
    let login = format!("echo {key} | tenure login {http},{native}");
    succeeds(
        here,
        &format!("export TENURE_DISCOVERY=off; {login} && tenure user ls"),
    );
    let saved = succeeds(here, "cat .config/tenure/client.toml");
    assert!(!saved.contains(&own.to_string()), "{saved}");
    bypass.set_nonblocking(true).expect("it is a socket");
    bypass.accept().expect_err("no command has connected");
}

/// A library that gives every name the addresses in `$ADDRESSES`, always in one order.
const RESOLVER: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
int getaddrinfo(const char *name, const char *port, const struct addrinfo *hints, struct addrinfo **found) {
    __typeof__(getaddrinfo) *system = dlsym(RTLD_NEXT, "getaddrinfo");
    char *rest = strdup(getenv("ADDRESSES"));
    for (char *one; (one = strsep(&rest, ",")); )
        for (system(one, port, hints, found); *found; ) found = &(*found)->ai_next;
    return 0;
}
"#;

#[test]
fn commands_go_on_at_the_next_address_of_a_name() {
    let mut members = Members::new(3);
    members.start_all();
    let here = &members.path().to_owned();
    fs::write(here.join("resolver.c"), RESOLVER).expect("there is room");
    succeeds(here, "cc -shared -fPIC -o resolver.so resolver.c -ldl");
    // The name's first address accepts connections, and never answers.
    let good = members.client(2);
    let hung = private_address();
    let ports = [good.port() - 1, good.port()];
    let _hung =
        ports.map(|port| TcpListener::bind((hung, port)).expect("the address is this test's"));
    let tenure = format!(
        "LD_PRELOAD=./resolver.so ADDRESSES={hung},{} TENURE_DISCOVERY=off TENURE_ENDPOINTS=locks.test:{} tenure",
        good.ip(),
        good.port()
    );
    succeeds(here, &format!("{tenure} lock a --patience 30s -- true"));
    // Only the name leads to the HTTP port.
    for member in 1..=3 {
        let nowhere = format!("http={}:{member}", good.ip());
        members.run_member_command(&["set"], &[&member.to_string(), &nowhere]);
    }
    succeeds(here, &format!("{tenure} zone new locks=1 --patience 30s"));
    let report = printed(&run(here, &format!("{tenure} doctor")));
    assert!(
        !report.contains("no server answers at locks.test"),
        "{report}"
    );
}

#[test]
fn the_commands_of_an_isolated_test_reach_only_test_servers() {
    let real = Service::start();
    let test = Service::start();
    let url = format!("http://{}", test.http());
    let isolated = |service: &Service, words: &[&str]| {
        let mut command = service.command(words);
        command.env("TENURE_TEST_SERVERS", &url);
        command
    };
    let data = real.file("data");
    for mut command in [
        isolated(&real, &["acquire", "a"]),
        isolated(&test, &["acquire", "a", "--endpoints", &real.http()]),
        isolated(&real, &["zone", "shop", "locks=1", "--root", &data]),
    ] {
        assert_fails(&command.output().expect("it runs"), 78, &["no test server"]);
    }
    let mut blocked = isolated(&test, &["ls"]);
    blocked.env("TENURE_CLIENT_FILE", "/blocked-in-isolated-tests/");
    assert_fails(
        &blocked.output().expect("it runs"),
        78,
        &["start a test server"],
    );
    assert_eq!(real.run_ok(&["show", "a"]), "a   free\n");
    for address in [&url, &test.endpoint] {
        let output = isolated(&real, &["ls", "--endpoints", address]).output();
        assert!(output.expect("it runs").status.success(), "{address}");
    }
}
