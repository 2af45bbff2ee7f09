//! A relay for TCP that can forget its connections, as a firewall does.

use rustix::net::sockopt::set_socket_linger;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

/// How often a connection looks whether it is forgotten.
const POLL: Duration = Duration::from_millis(50);

pub(super) struct Firewall {
    address: SocketAddr,
    has_forgotten: Arc<AtomicBool>,
}

impl Firewall {
    pub(super) fn before(server: SocketAddr) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
        let address = listener.local_addr().expect("it is bound");
        let has_forgotten = Arc::<AtomicBool>::default();
        let shared = Arc::clone(&has_forgotten);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let has_forgotten = Arc::clone(&shared);
                thread::spawn(move || relay(&client, server, &has_forgotten));
            }
        });
        Self {
            address,
            has_forgotten,
        }
    }

    pub(super) const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The server gets a reset on each connection. Clients get nothing any more.
    pub(super) fn forget_connections(&self) {
        self.has_forgotten.store(true, Ordering::SeqCst);
    }
}

fn relay(mut client: &TcpStream, server: SocketAddr, has_forgotten: &AtomicBool) {
    if let Ok(server) = TcpStream::connect(server) {
        thread::scope(|scope| {
            scope.spawn(|| copy(client, &server, has_forgotten));
            copy(&server, client, has_forgotten);
        });
        if has_forgotten.load(Ordering::SeqCst) {
            set_socket_linger(&server, Some(Duration::ZERO)).expect("it is open");
        }
    }
    client.set_read_timeout(None).expect("it is open");
    while matches!(client.read(&mut [0; 4096]), Ok(1..)) {}
}

fn copy(mut from: &TcpStream, mut to: &TcpStream, has_forgotten: &AtomicBool) {
    from.set_read_timeout(Some(POLL)).expect("it is open");
    to.set_nodelay(true).expect("it is open");
    let mut piece = [0; 4096];
    loop {
        match from.read(&mut piece) {
            _ if has_forgotten.load(Ordering::SeqCst) => return,
            Ok(len @ 1..) if to.write_all(&piece[..len]).is_ok() => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Ok(_) | Err(_) => return drop(to.shutdown(Shutdown::Write)),
        }
    }
}
