//! Loopback addresses and ports that no other process uses.

use rustix::net::sockopt::set_socket_reuseaddr;
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, socket_with};
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::atomic::{AtomicU8, Ordering};

/// The number of ports for three development servers.
const BLOCK: u16 = 30;
/// Where blocks begin: apart from the default ports, from those of `tenure bench`, and from those
/// that the kernel gives to any connection at any time, from 32768 on.
const BLOCKS: [Range<u16>; 3] = [8_000..19_970, 30_100..32_700, 2_000..7_500];

static NEXT: AtomicU8 = AtomicU8::new(1);

/// An address in 127.0.0.0/8 that only this process uses. So its ports are free, and stay free
/// while a server is down.
///
/// # Panics
///
/// There is no loopback interface.
pub fn private_address() -> IpAddr {
    let [_, _, high, low] = std::process::id().to_be_bytes();
    loop {
        let last = NEXT.fetch_add(1, Ordering::Relaxed);
        let address = Ipv4Addr::new(127, high | 0x80, low, last);
        // An earlier process with the same number may have left something behind.
        if is_free(address, 7600) {
            return address.into();
        }
        assert!(last < 250, "no address of this process is free");
    }
}

/// The first of 30 free ports of 127.0.0.1. No other test gets them while this process runs.
///
/// # Panics
///
/// No such ports are left.
pub fn free_ports() -> u16 {
    let blocks = BLOCKS.into_iter();
    let mut firsts = blocks.flat_map(|firsts| firsts.step_by(BLOCK.into()));
    let are_free = |first| (first..first + BLOCK).all(|port| is_free(Ipv4Addr::LOCALHOST, port));
    let found = firsts.find(|first| reserve(*first) && are_free(*first));
    found.expect("some ports are free")
}

/// Takes a name that one socket of the machine can have, until this process ends.
fn reserve(first: u16) -> bool {
    let name = SocketAddr::from_abstract_name(format!("tenure-test-ports-{first}"));
    let reserved = UnixDatagram::bind_addr(&name.expect("the name is short"));
    reserved.map(std::mem::forget).is_ok()
}

/// Whether a server can listen there. The trial socket does not listen itself: a child that another
/// thread is starting has a copy of it for a moment, and would keep the server from the port.
fn is_free(address: Ipv4Addr, port: u16) -> bool {
    let (family, flags) = (AddressFamily::INET, SocketFlags::CLOEXEC);
    let socket = socket_with(family, SocketType::STREAM, flags, None).expect("there is a socket");
    set_socket_reuseaddr(&socket, true).expect("it has this option");
    bind(&socket, &SocketAddrV4::new(address, port)).is_ok()
}
