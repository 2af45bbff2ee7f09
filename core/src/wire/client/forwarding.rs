//! Hands a connection over to the group that owns its zone.
//!
//! A connection belongs to the group of the first zone that it uses. Until then the server records
//! the client's commands. If the zone is another group's, it sends them there, so that the registers
//! are the same, and from then on only copies bytes. It must not even answer a `PING`, since a pong
//! tells a client that its connection lock still holds.

use super::{
    Command, Param, StreamError, opcodes as n, parse_next_command, put_execute, put_int, put_text,
};
use crate::base::ids::ZoneId;
use crate::config::{Member, Principal};
use alloc::vec::Vec;
use bytes::{Buf, BufMut, BytesMut};
use core::task::Poll;

/// A connection that sends more before it uses a zone is not forwarded. Any request fits.
const RECORDED_BYTES_MAX: usize = 64 << 10;

/// The commands of a connection that has used no zone.
#[derive(Debug, Default)]
pub(super) struct Prologue {
    commands: BytesMut,
    /// How many of them a server answers.
    answers: usize,
}

/// A connection whose first zone belongs to another group.
#[derive(Debug)]
pub struct Handover {
    zone: ZoneId,
    principal: Principal,
    prologue: Prologue,
}

impl Prologue {
    /// Adds a command with its bytes. A request that this server answers must not be executed twice,
    /// and a `PING` has the same effect on the registers. Returns false if there is no room.
    pub(super) fn record(&mut self, command: Command<'_>, bytes: &[u8]) -> bool {
        let is_answered = command.param == Param::Nothing && command.number != n::ADD_KEY;
        match is_answered && command.number != n::RESET {
            true => put_execute(&mut self.commands, n::PING),
            false => self.commands.put_slice(bytes),
        }
        self.answers += usize::from(is_answered);
        self.commands.len() <= RECORDED_BYTES_MAX
    }

    pub(super) const fn into_handover(self, zone: ZoneId, principal: Principal) -> Handover {
        Handover {
            zone,
            principal,
            prologue: self,
        }
    }
}

impl Handover {
    /// The zone of the request that comes next.
    pub const fn zone(&self) -> ZoneId {
        self.zone
    }

    /// What the client has proved, or the API key that it has sent.
    pub const fn principal(&self) -> Principal {
        self.principal
    }

    /// Writes what the owner gets first. `client` describes the client. Returns the number of the
    /// owner's answers that the client must not get. The owner gives all of them only if it accepts.
    pub fn write_prologue(&self, client: &str, out: &mut BytesMut) -> usize {
        put_int(out, n::FORWARDED_ZONE, self.zone.get().into());
        put_text(out, n::FORWARDED_FOR, client.as_bytes());
        put_execute(out, n::PING);
        out.put_slice(&self.prologue.commands);
        self.prologue.answers + [n::HELLO, n::PONG].len()
    }

    /// Writes what the client gets before the owner's first answer: where it can connect without a detour.
    pub fn write_owner_addresses(servers: &[Member], out: &mut BytesMut) {
        let addresses = Vec::from_iter(servers.iter().map(|it| it.client.as_str()));
        put_text(out, n::OWNER_ADDRESSES, addresses.join(",").as_bytes());
    }

    /// Removes up to `count` answers from the front of `bytes`. Returns how many are still to come. The
    /// ID of the owner's group is for the client, and is added to `kept`.
    pub fn skip_answers(
        mut count: usize,
        bytes: &mut BytesMut,
        kept: &mut BytesMut,
    ) -> Result<usize, StreamError> {
        while count > 0
            && let Some((command, len)) = parse_next_command(bytes)?
        {
            count -= usize::from(command.param == Param::Nothing);
            match command.number {
                n::GROUP_ID => kept.put(bytes.split_to(len)),
                _ => bytes.advance(len),
            }
        }
        Ok(count)
    }
}

/// The zone and the client, if the first bytes of a connection say that it is forwarded. `Pending`
/// if more bytes are needed to know.
pub fn read_forwarded_for(bytes: &[u8]) -> Poll<Option<(ZoneId, &[u8])>> {
    let start = n::FORWARDED_ZONE.to_be_bytes();
    if !bytes
        .iter()
        .zip(start)
        .all(|(byte, expected)| *byte == expected)
    {
        return Poll::Ready(None);
    }
    let Ok(Some((zone, len))) = parse_next_command(bytes) else {
        return Poll::Pending;
    };
    let client = match parse_next_command(bytes.get(len..).unwrap_or_default()) {
        Ok(None) => return Poll::Pending,
        Ok(Some((client, _))) if client.number == n::FORWARDED_FOR => client.param,
        Ok(Some(_)) | Err(_) => Param::Nothing,
    };
    let (Param::Int(zone), Param::Text(client)) = (zone.param, client) else {
        return Poll::Ready(None);
    };
    Poll::Ready(
        u32::try_from(zone)
            .ok()
            .map(|zone| (ZoneId::new(zone), client)),
    )
}
