//! Which signals stop a server, and which do not.

use crate::commands::{is_alive, read, wait_until};
use crate::runner::{BlockedOutput, RunningProcess, free_ports, output, program, signal};
use crate::terminal::Terminal;
use std::fs::{self, File};
use std::process::Command;

#[test]
fn sighup_reloads_certificates_and_the_signals_of_hooks_end_no_server() {
    let folder = tempfile::tempdir().expect("there is room");
    let path = |name| folder.path().join(name).display().to_string();
    let (config, log, port) = (path("tenure.toml"), path("log"), free_ports());
    let [http, client, peer] = [0, 1, 2].map(|above| format!("127.0.0.1:{}", port + above));
    let settings = format!(
        "data = 'data'\ntls = 'tls'\n[listen]\nhttp = '{http}'\nclient = '{client}'\npeer = '{peer}'\n"
    );
    fs::write(&config, settings).expect("there is room");
    fs::create_dir(path("tls")).expect("there is room");
    let mut serve = crate::runner::tenure(&["serve", "--bootstrap", "--look-every", "1h"]);
    serve.args(["--config", &config]);
    let server = RunningProcess::run(serve.stderr(File::create(&log).expect("there is room")));
    let serves = || output(&["ls", "--root", &config]).status.success();
    wait_until("it serves", serves);
    for name in ["-USR1", "-USR2", "-XFSZ", "-PIPE", "-HUP"] {
        signal(name, server.child.id());
    }
    wait_until("it reloads", || {
        read(&log).contains("the certificates were read again")
    });
    assert!(serves());
    assert!(server.stop());
}

#[test]
fn a_server_stops_when_its_terminal_is_closed() {
    let folder = tempfile::tempdir().expect("there is room");
    let mut serve = Command::new("setsid");
    serve.args(["--ctty", program(), "serve", "--dev"]);
    serve.args(["--port", &free_ports().to_string(), "--data"]);
    let mut terminal = Terminal::run(serve.arg(folder.path()).env("TENURE_LOG", "info"));
    terminal.wait_for("one development server");
    signal("-HUP", terminal.id());
    terminal.wait_for("SIGHUP: the server goes on");
    terminal.close();
    wait_until("it stops", || !is_alive(&terminal.id().to_string()));
}

#[test]
fn a_server_whose_output_blocks_serves_and_stops_at_a_signal() {
    let blocked = BlockedOutput::new();
    for servers in ["1", "3"] {
        let folder = tempfile::tempdir().expect("there is room");
        let port = free_ports();
        let mut serve = crate::runner::tenure(&["serve", "--dev", "--servers", servers]);
        serve.args(["--port", &port.to_string(), "--data"]);
        let server = RunningProcess::run_with_output(serve.arg(folder.path()), blocked.stdio());
        let endpoint = format!("127.0.0.1:{port}");
        let serves = || output(&["ls", "--endpoints", &endpoint]).status.success();
        wait_until("it serves", serves);
        assert!(server.stop(), "{servers}");
    }
}
