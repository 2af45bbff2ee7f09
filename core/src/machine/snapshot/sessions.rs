//! Sessions as bytes.

use super::lock_records::SnapshotRecord;
use super::operator_cause::{read_operator_cause, write_operator_cause};
use super::primitives::{ReadResult, StateReader, StateWriter};
use super::retry_outcomes::{read_session_answers, write_session_answers};
use super::versions::VERSION_WITH_OWNERS;
use crate::base::collections::record_table::Ref;
use crate::base::ids::{Fence, RequestSeq, SessionId, ZoneId};
use crate::base::limits::{IDENTIFIER_BYTES_MAX, SESSION_SERVERS_MAX, TAKEN_MAX};
use crate::machine::delivery::session_connections::{ServerSupport, SessionConnections};
use crate::machine::len_to_u64;
use crate::machine::store::records::{Session, SessionEnding, SessionKill};
use alloc::boxed::Box;
use alloc::vec::Vec;

/// A flag in the byte of the session's end: the client has several threads.
const THREADS: u8 = 4;
/// A flag in the same byte: the session depends on its client's connections.
const CONNECTED: u8 = 8;
/// A flag in the same byte: a user opened the session.
const OWNED: u8 = 16;
/// The end of a session that is followed by the operator who caused it.
const KILLED_BY: u8 = 3 | 32;

impl SnapshotRecord for Session {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u128(self.id.get());
        to.u32(self.zone.get());
        to.u32(self.ttl_ms);
        to.stamp(self.deadline);
        to.u64(self.done_through.get());
        let kill = self.kill.as_ref().filter(|kill| kill.is_agreed);
        let ending = match self.ending {
            None => 0,
            Some(SessionEnding::Expired) => 1,
            Some(SessionEnding::Closed) => 2,
            Some(SessionEnding::Killed) => kill.map_or(3, |_| KILLED_BY),
        };
        let threads = if self.multithreaded { THREADS } else { 0 };
        let connected = self.connections.as_ref().map_or(0, |_| CONNECTED);
        let owned = if self.owner > 0 { OWNED } else { 0 };
        to.u8(ending | threads | connected | owned);
        if let Some(kill) = kill {
            write_operator_cause(to, &kill.operator);
        }
        if self.owner > 0 {
            to.u64(self.owner);
        }
        if let Some(connections) = &self.connections {
            write_connections(to, connections);
        }
        to.string(&self.identifier);
        to.list_len(self.taken.len());
        self.taken.iter().for_each(|fence| to.u64(fence.get()));
        write_session_answers(to, &self.answers);
    }

    fn read_from(from: &mut StateReader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        let id = SessionId::new(from.u128()?);
        let zone = ZoneId::new(from.u32()?);
        let ttl_ms = from.u32()?;
        let deadline = from.stamp()?;
        let done_through = RequestSeq::new(from.u64()?);
        let state = from.u8()?;
        let is_connected = state & CONNECTED != 0;
        let is_owned = state & OWNED != 0;
        let ending = match state & !(THREADS | CONNECTED | OWNED) {
            0 => None,
            1 => Some(SessionEnding::Expired),
            2 => Some(SessionEnding::Closed),
            3 => Some(SessionEnding::Killed),
            KILLED_BY if from.version >= VERSION_WITH_OWNERS => Some(SessionEnding::Killed),
            _ => {
                return from.invalid_value_error(
                    1,
                    "a session's end, 0 to 3, and 4, 8 and 16",
                    state.into(),
                );
            }
        };
        Ok(Self {
            id,
            zone,
            ttl_ms,
            deadline,
            done_through,
            ending,
            kill: (state & KILLED_BY == KILLED_BY)
                .then(|| read_kill(from))
                .transpose()?,
            late_joins: 0,
            kept_alive: None,
            multithreaded: state & THREADS != 0,
            owner: if is_owned { read_owner_hash(from)? } else { 0 },
            connections: is_connected.then(|| read_connections(from)).transpose()?,
            identifier: from.string(IDENTIFIER_BYTES_MAX)?.into(),
            taken: read_taken_grants(from)?,
            answers: read_session_answers(from)?,
            grants: None,
            tickets: None,
        })
    }
}

fn read_kill(from: &mut StateReader<'_>) -> ReadResult<Box<SessionKill>> {
    Ok(Box::new(SessionKill {
        operator: read_operator_cause(from)?,
        is_agreed: true,
    }))
}

/// Reads the hash of the user that opened a session. Without a user there is none.
fn read_owner_hash(from: &mut StateReader<'_>) -> ReadResult<u64> {
    match from.u64()? {
        0 => from.invalid_value_error(8, "the hash of a user", 0),
        owner => Ok(owner),
    }
}

fn write_connections(to: &mut StateWriter<'_>, connections: &SessionConnections) {
    to.u32(connections.grace_ms);
    to.list_len(connections.servers.len());
    for support in &connections.servers {
        to.command_id(support.report);
        to.stamp(support.until);
    }
}

/// Reads which servers support a session. They are ordered by server number.
fn read_connections(from: &mut StateReader<'_>) -> ReadResult<Box<SessionConnections>> {
    let grace_ms = from.u32()?;
    let count = from.list_len(
        len_to_u64(SESSION_SERVERS_MAX),
        "as many as hold up one session",
    )?;
    let mut servers: Vec<ServerSupport> = Vec::new();
    for _ in 0..count {
        let report = from.command_id()?;
        if servers.last().map(|last| last.report.node) >= Some(report.node) {
            return from.invalid_value_error(
                24,
                "a server after the one before",
                report.node.get(),
            );
        }
        let until = from.stamp()?;
        servers.push(ServerSupport { report, until });
    }
    Ok(Box::new(SessionConnections { grace_ms, servers }))
}

/// Reads the grants that operators took from a session or revoked.
fn read_taken_grants(from: &mut StateReader<'_>) -> ReadResult<Vec<Fence>> {
    let count = from.list_len(
        len_to_u64(TAKEN_MAX),
        "as many as are taken from one session",
    )?;
    (0..count).map(|_| from.u64().map(Fence::new)).collect()
}
