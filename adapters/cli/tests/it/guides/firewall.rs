//! An address at which jobs reach the native port of a server, and no other.

use super::site::Site;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::{io, thread};
use tenure_tests::loopback::private_address;

/// Forwards one port of another host to `server`, and returns its address.
pub(super) fn forward_port(server: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind((private_address(), 0)).expect("a port is free");
    let address = listener.local_addr().expect("it is bound");
    thread::spawn(move || -> io::Result<()> {
        loop {
            let near = listener.accept()?.0;
            let far = TcpStream::connect(server)?;
            copy_in_background(near.try_clone()?, far.try_clone()?);
            copy_in_background(far, near);
        }
    });
    address
}

fn copy_in_background(mut from: TcpStream, mut to: TcpStream) {
    thread::spawn(move || {
        drop(to.set_nodelay(true));
        drop(io::copy(&mut from, &mut to));
        drop(to.shutdown(Shutdown::Both));
    });
}

#[test]
fn a_job_behind_the_firewall_cannot_use_http() {
    let site = Site::behind_firewall("tenure user add ci --allow 'lock *'");
    site.start("job", "tenure lock a -- true").expect_exit(0);
    let history = "tenure history a --holders";
    site.start("job", &format!("{history} --patience 1s"))
        .expect_exit(75);
    assert!(site.run(history).contains("released"));
}
