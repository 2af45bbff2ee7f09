//! The connections between programs and servers.

use super::{Conn, Event, MS, World};
use bytes::{Bytes, BytesMut};
use std::collections::BTreeSet;
use tenure_core::base::ids::Tag;
use tenure_core::client::Input as ToClient;
use tenure_core::config::Principal;
use tenure_core::node::input::Input;
use tenure_core::wire::client::ServerConnection;

pub(super) struct SimConnection {
    pub(super) server: usize,
    number: u64,
    /// The connection loses all bytes until then.
    pub(super) dead: u64,
    /// The connection loses the server's bytes until then.
    pub(super) mute: u64,
    /// What the program sends is held back until then, even if the program disconnects.
    pub(super) held: u64,
    /// Whether the program has disconnected, while its bytes are still held back.
    is_left: bool,
    /// When the last byte arrives, in each direction. Later bytes arrive after it.
    last: [u64; 2],
    /// Whether bytes were lost, in each direction. As with TCP, no later ones arrive then.
    has_gap: [bool; 2],
}

impl World {
    pub(super) fn on_connect(&mut self, conn: Conn, server: usize) {
        let (at, link) = conn;
        if self.users[at].link != Some((link, server)) {
            return;
        }
        if self.cut[at] > self.now {
            return self.step_user(at, ToClient::Down { link });
        }
        let number = self.next;
        let line = SimConnection {
            server,
            number,
            dead: 0,
            mute: 0,
            held: 0,
            is_left: false,
            last: [0; 2],
            has_gap: [false; 2],
        };
        self.lines.insert(conn, line);
        let mut hello = BytesMut::new();
        let of = &mut self.servers[server];
        let connection = ServerConnection::new(Principal::Local, &of.config, &mut hello);
        of.connections.insert(number, (conn, connection));
        self.step_user(at, ToClient::Connected { link });
        self.transmit(conn, 1, hello.freeze());
    }

    /// A probe has a result if the server can serve the program at its end.
    pub(super) fn on_probe_end(&mut self, at: usize, server: usize) {
        let of = &self.servers[server];
        let is_served = self.now >= of.paused.max(of.alone).max(self.cut[at]);
        let name = server.to_string();
        let reached = is_served.then(|| name.clone());
        self.step_user(at, ToClient::Probed { name, reached });
    }

    /// Sends bytes on a connection. They arrive in order, and are sometimes late or lost.
    pub(super) fn transmit(&mut self, conn: Conn, direction: usize, bytes: Bytes) {
        let slow = self.rand.below(50) == 0;
        let delay = self
            .rand
            .range(MS / 10, if slow { 600 * MS } else { 3 * MS });
        let Some(line) = self.lines.get_mut(&conn) else {
            return;
        };
        let (held, mute) = [(line.held, 0), (0, line.mute)][direction];
        let dead = line.dead.max(mute).max(self.cut[conn.0]);
        line.has_gap[direction] |= dead > self.now && !bytes.is_empty();
        if line.has_gap[direction] || bytes.is_empty() {
            return;
        }
        let last = &mut line.last[direction];
        *last = (*last).max(self.now.max(held) + delay);
        let when = *last;
        let event = match direction {
            0 => Event::ToServer(conn, bytes),
            _ => Event::ToUser(conn, bytes),
        };
        self.schedule_at(when, event);
    }

    pub(super) fn on_server_receive(&mut self, conn: Conn, bytes: &Bytes) {
        let Some(line) = self.lines.get(&conn) else {
            return;
        };
        let (at, number, is_left) = (line.server, line.number, line.is_left);
        let server = &mut self.servers[at];
        let Some((_, connection)) = server.connections.get_mut(&number) else {
            return;
        };
        let (mut input, mut requests, mut out) =
            (BytesMut::from(&bytes[..]), Vec::new(), BytesMut::new());
        let read = connection.read_requests(&server.config, &mut input, &mut requests, &mut out);
        assert!(read.is_ok(), "a server can read what a client sends");
        self.transmit(conn, 1, out.freeze());
        for one in requests {
            self.seen.late_requests += u64::from(is_left);
            let (request, tag) = (
                one.request,
                Tag {
                    conn: number,
                    request: one.number,
                },
            );
            self.step_node(at, Input::request(tag, *request));
        }
    }

    /// Bytes arrive at a program, unless it has disconnected.
    pub(super) fn on_client_receive(&mut self, conn: Conn, bytes: Bytes) {
        if self.lines.get(&conn).is_some_and(|line| !line.is_left) {
            let (at, link) = conn;
            self.step_user(at, ToClient::Received { link, bytes });
        }
    }

    /// A program disconnects. Its server learns it after the bytes that are held back.
    pub(super) fn on_disconnect(&mut self, conn: Conn) {
        match self.lines.get_mut(&conn) {
            Some(line) if line.held > self.now => {
                line.is_left = true;
                let when = line.last[0].max(line.held) + 20 * MS;
                self.schedule_at(when, Event::Closes(conn));
            }
            Some(_) | None => self.close(conn),
        }
    }

    /// The connections that their programs still use.
    pub(super) fn connections_in_use(&self) -> Vec<Conn> {
        let used = self.lines.iter().filter(|(_, line)| !line.is_left);
        used.map(|(conn, _)| *conn).collect()
    }

    /// Closes a connection. The server learns it at once.
    pub(super) fn close(&mut self, conn: Conn) {
        let Some(line) = self.lines.remove(&conn) else {
            return;
        };
        let Some((_, connection)) = self.servers[line.server].connections.remove(&line.number)
        else {
            return;
        };
        let open: BTreeSet<u64> = connection.open_request_numbers().collect();
        for request in open {
            let tag = Tag {
                conn: line.number,
                request,
            };
            self.step_node(
                line.server,
                Input::Gone {
                    tag,
                    returns: false,
                },
            );
        }
        let conn = line.number;
        self.step_node(line.server, Input::Closed { conn });
    }

    pub(super) fn break_connection(&mut self, conn: Conn) {
        self.close(conn);
        let (at, link) = conn;
        self.step_user(at, ToClient::Down { link });
    }
}
