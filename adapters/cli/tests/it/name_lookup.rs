//! Servers and commands with name servers that are slow, or do not answer.

use crate::commands::wait_until;
use crate::runner::{RunningProcess, free_ports, output, tenure};
use std::fs;
use std::process::Command;
use tempfile::TempDir;

/// A library that replaces the resolver of programs that load it. Every name is 127.0.0.1, after
/// longer than any timeout for connecting. If `$NO_ANSWER` is set, a look-up of the second server
/// creates that file and hangs.
const RESOLVER: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
int getaddrinfo(const char *name, const char *port, const struct addrinfo *hints, struct addrinfo **found) {
    __typeof__(getaddrinfo) *system = dlsym(RTLD_NEXT, "getaddrinfo");
    if (getenv("NO_ANSWER") && !strcmp(name, "server-2.test"))
        for (creat(getenv("NO_ANSWER"), 0600);;) pause();
    if (!getenv("NO_ANSWER")) usleep(2200000);
    return system("127.0.0.1", port, hints, found);
}
"#;

/// The files of two servers that know each other by name.
struct NamedServers {
    folder: TempDir,
    port: u16,
}

impl NamedServers {
    fn new() -> Self {
        let (folder, port) = (tempfile::tempdir().expect("there is room"), free_ports());
        let site = Self { folder, port };
        let [source, library] = ["resolver.c", "resolver.so"].map(|name| site.file(name));
        fs::write(&source, RESOLVER).expect("there is room");
        let mut compile = Command::new("cc");
        compile.args(["-shared", "-fPIC", "-o", &library, &source, "-ldl"]);
        assert!(compile.status().expect("there is a C compiler").success());
        assert!(output(&["token-key", &site.file("key")]).status.success());
        let members = [1, 2].map(|id| {
            let [http, client, peer] = [0, 1, 2].map(|above| site.address(id, above));
            format!("{id} = {{ http = '{http}', client = '{client}', peer = '{peer}' }}\n")
        });
        for id in [1, 2] {
            let settings = format!(
                "cluster = 'names'\nid = {id}\ndata = 'data-{id}'\ntoken_key = 'key'\n[members]\n{}",
                members.concat()
            );
            fs::write(site.file(&format!("{id}.toml")), settings).expect("there is room");
        }
        site
    }

    fn file(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    fn address(&self, id: u16, above: u16) -> String {
        format!("server-{id}.test:{}", self.port + 10 * id + above)
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = tenure(args);
        command.env("LD_PRELOAD", self.file("resolver.so"));
        command
    }

    fn server(&self, id: u16) -> Command {
        let mut command = self.command(&["serve", "--config", &self.file(&format!("{id}.toml"))]);
        command.env("TENURE_LOG", "error");
        command
    }
}

#[test]
fn servers_and_commands_connect_although_look_ups_are_slow() {
    let site = NamedServers::new();
    let _servers = [1, 2].map(|id| RunningProcess::run(&mut site.server(id)));
    // One command uses the native protocol, and one HTTP.
    for args in [&["acquire", "job"], &["member", "ls"]] {
        let mut command = site.command(args);
        command.args(["--patience", "60s", "--endpoints", &site.address(1, 1)]);
        let output = command.output().expect("it runs");
        assert!(output.status.success(), "{output:?}");
    }
}

#[test]
fn a_look_up_without_an_answer_delays_no_exit() {
    let site = NamedServers::new();
    let marker = site.file("asked");
    let mut server = RunningProcess::run(site.server(1).env("NO_ANSWER", &marker));
    wait_until("it looks up its peer", || {
        fs::exists(&marker).is_ok_and(|it| it)
    });
    let pid = server.child.id();
    crate::runner::signal("-TERM", pid);
    wait_until("it exits", || !crate::commands::is_alive(&pid.to_string()));
    assert!(server.child.wait().expect("it is a child").success());
}
