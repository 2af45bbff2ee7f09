//! The notify protocol of systemd (`sd_notify(3)`): datagrams with lines of assignments.
//!
//! `READY=1` ends the start of the service, so it must not depend on other servers. Otherwise the
//! first server of three would be killed before the operator has started the second.

use super::server_state::{ServerState, Stage};
use crate::system::abstract_socket_address;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;
use tenure_rt::clock;
use tenure_rt::sync::watch;

/// The variable with the address of systemd's socket.
pub const NOTIFY_SOCKET: &str = "NOTIFY_SOCKET";

/// How often a starting server asks for more time, and how often a failed message is repeated.
const REPEAT_EVERY: Duration = Duration::from_secs(1);
/// The time that a starting server asks for.
const MORE_TIME: Duration = Duration::from_secs(30);

pub(super) struct SystemdSocket {
    socket: UnixDatagram,
    address: SocketAddr,
}

impl SystemdSocket {
    /// The socket that the environment names, if there is one. A server runs without it, too.
    pub(super) fn from_env() -> Option<Self> {
        let name = std::env::var_os(NOTIFY_SOCKET).filter(|name| !name.is_empty())?;
        Self::from_name(&name).inspect_err(warn_notify_failed).ok()
    }

    fn from_name(name: &OsStr) -> io::Result<Self> {
        let address = match name.as_bytes() {
            [b'@', name @ ..] => abstract_socket_address(name)?,
            [b'/', ..] => SocketAddr::from_pathname(name)?,
            _ => return Err(io::Error::other("expected an absolute path, or @NAME")),
        };
        let socket = UnixDatagram::unbound()?;
        socket.set_nonblocking(true)?;
        Ok(Self { socket, address })
    }

    /// Sends each state, until the server stops.
    pub(super) async fn send_states(self, mut states: watch::Receiver<ServerState>) {
        let mut has_started = false;
        let mut has_failed = false;
        let mut delivered = String::new();
        loop {
            let state = states.borrow_and_update().clone();
            let text = format_datagram(&state, has_started);
            if !has_started || text != delivered {
                match self.socket.send_to_addr(text.as_bytes(), &self.address) {
                    Ok(_) => {
                        has_started |= is_startup_complete(state.stage());
                        delivered = format_datagram(&state, has_started);
                    }
                    Err(error) if !std::mem::replace(&mut has_failed, true) => {
                        warn_notify_failed(&error)
                    }
                    Err(_) => {}
                }
            }
            if state.stage() == Stage::Stopping {
                return;
            }
            if let Some(Err(_)) = clock::timeout(REPEAT_EVERY, states.changed()).await {
                return;
            }
        }
    }
}

fn warn_notify_failed(error: &io::Error) {
    tracing::warn!(%error, "systemd can't be notified at {NOTIFY_SOCKET}");
}

const fn is_startup_complete(stage: Stage) -> bool {
    matches!(stage, Stage::Bootstrapping | Stage::Running)
}

/// The datagram for a state. `has_started` is whether systemd has got `READY=1`.
fn format_datagram(state: &ServerState, has_started: bool) -> String {
    let first = match state.stage() {
        Stage::Stopping => "STOPPING=1\n".to_owned(),
        _ if has_started => String::new(),
        stage if is_startup_complete(stage) => "READY=1\n".to_owned(),
        _ => format!("EXTEND_TIMEOUT_USEC={}\n", MORE_TIME.as_micros()),
    };
    match state.unready_reason() {
        // A line end would begin another assignment.
        Some(reason) => format!("{first}STATUS=not ready: {}\n", reason.replace('\n', " ")),
        None => format!("{first}STATUS=ready\n"),
    }
}
