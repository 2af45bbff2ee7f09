//! A relay that delays the bytes of TCP connections. Unlike `tc netem`, it needs no privileges and no
//! kernel module.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// Passes each connection at `from` on to `to`, with `delay` in each direction, until the process ends.
pub(super) fn start(from: SocketAddr, to: SocketAddr, delay: Duration) {
    let listener = TcpListener::bind(from).expect("the address is free");
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            // If the server does not listen yet, its peer connects again.
            drop(TcpStream::connect(to).and_then(|far| {
                forward(near.try_clone()?, far.try_clone()?, delay)?;
                forward(far, near, delay)
            }));
        }
    });
}

fn forward(mut from: TcpStream, mut to: TcpStream, delay: Duration) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (send, in_flight) = mpsc::channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(len @ 1..) = from.read(&mut buffer) {
            let piece = (Instant::now() + delay, buffer[..len].to_vec());
            if send.send(piece).is_err() {
                break;
            }
        }
    });
    thread::spawn(move || {
        for (due, bytes) in in_flight {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if to.write_all(&bytes).is_err() {
                break;
            }
        }
        drop(to.shutdown(Shutdown::Both));
    });
    Ok(())
}
