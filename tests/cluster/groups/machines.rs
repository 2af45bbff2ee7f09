//! Where the servers and clients of a test run.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use tenure_tests::loopback::free_ports;
use tenure_tests::network::Network;

const SERVERS_PER_BLOCK: usize = 10;
/// The namespaces that the servers after the first take in turn: enough for two groups of three.
const SHARED_NAMESPACES: usize = 6;
const CLIENT_NAMESPACE: usize = SHARED_NAMESPACES + 2;

pub(super) enum Machines {
    /// This machine, with the first port of each block for ten servers.
    Loopback(Vec<u16>),
    /// Network namespaces without TLS, which the test itself can reach.
    Plain(Network),
    /// Network namespaces with TLS. Clients run in one, too.
    Secure(Network),
}

/// The number of a server's namespace.
pub(super) const fn namespace_of(server: usize) -> usize {
    match server {
        0 => 1,
        _ => 2 + (server - 1) % SHARED_NAMESPACES,
    }
}

impl Machines {
    pub(super) fn plain() -> Self {
        Self::Plain(Network::new(SHARED_NAMESPACES + 1))
    }

    pub(super) fn secure() -> Self {
        Self::Secure(Network::remote(CLIENT_NAMESPACE))
    }

    pub(super) fn network(&self) -> &Network {
        match self {
            Self::Plain(network) | Self::Secure(network) => network,
            Self::Loopback(_) => panic!("loopback can't be cut"),
        }
    }

    /// Finds ports for this many servers.
    pub(super) fn reserve(&mut self, servers: usize) {
        if let Self::Loopback(first_ports) = self {
            first_ports.resize_with(servers.div_ceil(SERVERS_PER_BLOCK), free_ports);
        }
    }

    pub(super) fn http(&self, server: usize) -> SocketAddr {
        let (namespace, port) = (namespace_of(server), 7600 + 3 * server as u16);
        match self {
            Self::Loopback(first_ports) => {
                let offset = 3 * (server % SERVERS_PER_BLOCK) as u16;
                (
                    [127, 0, 0, 1],
                    first_ports[server / SERVERS_PER_BLOCK] + offset,
                )
                    .into()
            }
            Self::Plain(_) => (Network::address(namespace), port).into(),
            Self::Secure(_) => (Network::remote_address(namespace), port).into(),
        }
    }

    pub(super) fn server_command(&self, server: usize, program: &Path) -> Command {
        match self {
            Self::Loopback(_) => Command::new(program),
            Self::Plain(network) | Self::Secure(network) => {
                network.command(namespace_of(server), program)
            }
        }
    }

    pub(super) fn client_command(&self, program: &Path) -> Command {
        match self {
            Self::Loopback(_) | Self::Plain(_) => Command::new(program),
            Self::Secure(network) => network.command(CLIENT_NAMESPACE, program),
        }
    }
}
