//! A TCP load balancer: one address for several servers.

use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{io, thread};

/// Passes each connection to the next of its servers in turn, without health checks. If that server
/// is dead, the client's connection is closed. The balancer ends when dropped.
#[derive(Debug)]
pub struct Balancer {
    address: SocketAddr,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    servers: Vec<SocketAddr>,
    delay: Duration,
    is_over: AtomicBool,
    open: Mutex<Open>,
}

#[derive(Debug, Default)]
struct Open {
    /// The server of each connection, in order.
    handed: Vec<SocketAddr>,
    streams: Vec<TcpStream>,
}

impl Shared {
    fn open(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Balancer {
    /// Starts a balancer, whose first connection goes to the first of `servers`.
    ///
    /// # Panics
    ///
    /// No port is free.
    pub fn start(servers: &[SocketAddr]) -> Self {
        Self::start_with_delay(servers, Duration::ZERO)
    }

    /// Like [`Self::start`], but holds back the first bytes of each connection, as a busy server does.
    ///
    /// # Panics
    ///
    /// No port is free.
    pub fn start_with_delay(servers: &[SocketAddr], delay: Duration) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
        let address = listener.local_addr().expect("it is bound");
        let shared = Arc::new(Shared {
            servers: servers.to_vec(),
            delay,
            is_over: AtomicBool::new(false),
            open: Mutex::default(),
        });
        let serving = Arc::clone(&shared);
        drop(thread::spawn(move || serve(&listener, &serving)));
        Self { address, shared }
    }

    /// The balancer's address, with a host name.
    pub fn name(&self) -> String {
        format!("localhost:{}", self.address.port())
    }

    /// The server of each connection so far, in order.
    pub fn chosen_servers(&self) -> Vec<SocketAddr> {
        self.shared.open().handed.clone()
    }
}

impl Drop for Balancer {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Ordering::SeqCst);
        drop(TcpStream::connect(self.address)); // wakes it to see the end
        for stream in &self.shared.open().streams {
            drop(stream.shutdown(Shutdown::Both));
        }
    }
}

fn serve(listener: &TcpListener, shared: &Shared) {
    for (turn, stream) in listener.incoming().enumerate() {
        if shared.is_over.load(Ordering::SeqCst) {
            return;
        }
        let server = shared.servers[turn % shared.servers.len()];
        shared.open().handed.push(server);
        let Ok(stream) = stream else {
            continue;
        };
        if let Ok(far) = TcpStream::connect(server) {
            drop(join(&stream, &far, shared));
        }
    }
}

/// Copies the bytes of two connections to each other until one of them ends.
fn join(near: &TcpStream, far: &TcpStream, shared: &Shared) -> io::Result<()> {
    for (from, to) in [(near, far), (far, near)] {
        from.set_nodelay(true)?;
        shared.open().streams.push(from.try_clone()?);
        let mut from = from.try_clone()?;
        let mut to = to.try_clone()?;
        let delay = shared.delay;
        drop(thread::spawn(move || {
            thread::sleep(delay);
            drop(io::copy(&mut from, &mut to));
            drop(from.shutdown(Shutdown::Both));
            drop(to.shutdown(Shutdown::Both));
        }));
    }
    Ok(())
}
