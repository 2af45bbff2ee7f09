//! Requests in scripts: clients ask for the lock of the page, and an operator asks for other
//! members.

use super::ScriptedCluster;
use crate::server::{member_entry, node_id};
use crate::workload::membership_operator;
use bytes::Bytes;
use tenure_core::base::hash::hash64;
use tenure_core::base::ids::{RequestId, Tag, TraceId, ZoneId};
use tenure_core::config::{Change, Principal};
use tenure_core::node::input::{ClientRequest, Input, Query, Request, RequestTiming};
use tenure_core::protocol::command::{Acquire, Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;

impl ScriptedCluster {
    /// The connection of the client with this name, which stays the same.
    fn client_connection(&mut self, name: &str) -> u64 {
        let known = self.clients.iter().position(|other| other == name);
        let index = known.unwrap_or_else(|| {
            self.clients.push(name.to_owned());
            self.clients.len() - 1
        });
        index as u64
    }

    /// The request key of a client's claim of the lock, which stays the same.
    fn request_id(&self, conn: u64) -> RequestId {
        let lock = u128::from(hash64(self.lock.as_bytes()));
        RequestId::new((lock << 64) | (u128::from(conn) + 1))
    }

    /// A client asks a server for the lock.
    pub fn acquire(&mut self, client: &str, number: usize, ttl_ms: u64, wait_ms: u64) {
        let conn = self.client_connection(client);
        let request = Request {
            zone: ZoneId::new(0),
            principal: Principal::Local,
            on_behalf_of: None,
            client: RetryIdentity::Key(self.request_id(conn)),
            trace: TraceId::default(),
            from: None,
            claimant: None,
            timing: RequestTiming::default(),
            body: ClientRequest::Acquire(Acquire {
                wait_ms,
                holder: Bytes::copy_from_slice(client.as_bytes()),
                ..Acquire::of(
                    LockSet::one(self.lock_key(), Mode::Exclusive),
                    Lifetime::Lease { ttl_ms },
                )
            }),
        };
        self.record_event(number - 1, &format!("{client} asks for the lock"));
        let tag = Tag { conn, request: 1 };
        self.push_input(number - 1, Input::request(tag, request));
        self.run_until_idle();
    }

    /// A client reads the lock at a server.
    pub fn read_lock(&mut self, client: &str, number: usize) {
        self.record_event(number - 1, &format!("{client} asks who holds the lock"));
        self.send_query(
            client,
            number,
            Query::Inspect {
                key: self.lock_key(),
            },
        );
        self.run_until_idle();
    }

    /// Puts a client's query into the inbox of a server.
    pub(super) fn send_query(&mut self, client: &str, number: usize, query: Query) {
        let conn = self.client_connection(client);
        let request = Request {
            zone: ZoneId::new(0),
            principal: Principal::Local,
            on_behalf_of: None,
            client: RetryIdentity::None,
            trace: TraceId::default(),
            from: None,
            claimant: None,
            timing: RequestTiming::default(),
            body: ClientRequest::Read(query),
        };
        let tag = Tag { conn, request: 2 };
        self.push_input(number - 1, Input::request(tag, request));
    }

    fn lock_key(&self) -> Key {
        Key::from_path(&self.lock).unwrap_or_else(|error| panic!("a key: {error}"))
    }

    /// A client with a grant writes to the storage behind the lock, with its fence.
    pub fn write_with_fence(&mut self, client: &str) {
        let Some(fence) = self.fences.get(client).copied() else {
            panic!("{client} was granted nothing");
        };
        let word = if fence < self.store_fence {
            "refuses"
        } else {
            "takes"
        };
        self.store_fence = self.store_fence.max(fence);
        let sentence =
            format!("#           the store {word} a write of {client} under fence {fence}\n");
        self.text.push_str(&sentence);
    }

    /// An operator asks a server to add `newcomer` as a voter, and starts the newcomer.
    pub fn add_voter(&mut self, newcomer: usize, number: usize) {
        let change = Change::Add(member_entry(newcomer - 1, false));
        self.request_config_change(number, change, &format!("let {newcomer} vote"));
        self.checkers.replay_chosen_entries(&mut self.marks);
        self.servers[newcomer - 1].joined = Some(self.checkers.replay.shared_config().clone());
        self.power_on(newcomer);
    }

    /// An operator asks a server to drain `member`.
    pub fn drain_member(&mut self, member: usize, number: usize) {
        let node = node_id(member - 1);
        let change = Change::Drain { node, drains: true };
        self.request_config_change(number, change, &format!("drain {member}"));
    }

    /// An operator asks a server to remove `member` from the cluster.
    pub fn remove_member(&mut self, member: usize, number: usize) {
        let node = node_id(member - 1);
        self.request_config_change(number, Change::Remove { node }, &format!("remove {member}"));
    }

    fn request_config_change(&mut self, number: usize, change: Change, wish: &str) {
        self.checkers.replay_chosen_entries(&mut self.marks);
        let request = membership_operator::config_change_request(
            self.checkers.replay.shared_config(),
            change,
            1,
        );
        self.record_event(number - 1, &format!("the operator asks it to {wish}"));
        self.push_input(number - 1, request);
        self.run_until_idle();
    }
}
