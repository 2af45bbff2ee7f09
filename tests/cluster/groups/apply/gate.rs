//! A proxy that holds each HTTP request of a command until the test has decided its fate.

use super::*;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use tenure_tests::loopback::free_ports;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Verdict {
    Pass,
    LoseAnswer,
    /// The command is killed, and the request is lost.
    KillBefore,
    /// The command is killed, and the request still arrives.
    KillAfter,
}

struct HeldRequest {
    is_change: bool,
    verdict: Sender<Verdict>,
}

pub(super) struct Gate {
    http_port: u16,
    requests: Receiver<HeldRequest>,
}

impl Gate {
    pub(super) fn before(groups: &Groups) -> Self {
        let (sender, requests) = channel();
        let http_port = free_ports();
        for (port, server) in [
            (http_port, groups.http(HOME)),
            (http_port + 1, groups.client(HOME)),
        ] {
            let listener = TcpListener::bind(("127.0.0.1", port)).expect("it is free");
            let sender = sender.clone();
            thread::spawn(move || {
                for client in listener.incoming().flatten() {
                    let sender = sender.clone();
                    thread::spawn(move || relay(client, server, &sender));
                }
            });
        }
        Self {
            http_port,
            requests,
        }
    }

    /// Runs a command that must succeed. Returns its output, unless it was killed.
    pub(super) fn run(
        &self,
        groups: &Groups,
        words: &str,
        mut decide: impl FnMut(bool) -> Verdict,
    ) -> Option<String> {
        let mut command = groups.command(tenure(), HOME, words);
        command.env(
            "TENURE_ENDPOINTS",
            format!("127.0.0.1:{}", self.http_port + 1),
        );
        let mut process = Process::start(command.env("TENURE_DISCOVERY", "off"));
        while !process.has_exited() {
            let Ok(request) = self.requests.recv_timeout(Duration::from_millis(5)) else {
                continue;
            };
            let verdict = decide(request.is_change);
            let kills = matches!(verdict, Verdict::KillBefore | Verdict::KillAfter);
            if kills {
                process.kill();
            }
            request.verdict.send(verdict).expect("the relay waits");
            if kills {
                return None;
            }
        }
        assert!(
            process.wait_for_exit(PATIENCE).success(),
            "{}",
            process.output()
        );
        Some(process.output())
    }
}

fn relay(mut client: TcpStream, server: SocketAddr, test: &Sender<HeldRequest>) -> io::Result<()> {
    let mut server = TcpStream::connect(server)?;
    client.set_nodelay(true)?;
    let (mut from, mut to) = (server.try_clone()?, client.try_clone()?);
    thread::spawn(move || io::copy(&mut from, &mut to));
    let mut buffer = [0; 8192];
    while let Ok(length @ 1..) = client.read(&mut buffer) {
        let bytes = &buffer[..length];
        let mut verdict = Verdict::Pass;
        if text(bytes).contains(" /v1/") {
            let (sender, receiver) = channel();
            let request = HeldRequest {
                is_change: !bytes.starts_with(b"GET"),
                verdict: sender,
            };
            test.send(request).map_err(io::Error::other)?;
            verdict = receiver.recv().map_err(io::Error::other)?;
        }
        match verdict {
            Verdict::Pass => server.write_all(bytes)?,
            Verdict::KillBefore => break,
            Verdict::LoseAnswer | Verdict::KillAfter => {
                drop(client.shutdown(Shutdown::Both));
                return server.write_all(bytes);
            }
        }
    }
    server.shutdown(Shutdown::Both)
}
