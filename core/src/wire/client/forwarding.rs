//! Hands a connection over to the group that owns its zone.
//!
//! A connection belongs to the group of the first zone that it uses. Until then the server records
//! the client's commands. If the zone is another group's, it sends them there, so that the registers
//! are the same, and from then on only copies them, with their age. It must not even answer a `PING`, since a pong
//! tells a client that its connection lock still holds.

use super::member_lists::put_addresses;
use super::{
    Command, Param, StreamError, opcodes as n, parse_next_command, put_execute, put_int, put_text,
};
use crate::base::ids::ZoneId;
use crate::config::{Member, Principal};
use crate::node::input::{ClientRequest, Request};
use alloc::boxed::Box;
use bytes::{Buf, BufMut, BytesMut};
use core::task::Poll;
use core::time::Duration;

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
    /// The request that comes next, unless it is invalid.
    request: Option<Box<Request>>,
}

/// Passes the commands of a forwarded connection on to the owner.
#[derive(Debug, Default)]
pub struct CommandRelay {
    /// The last value of `FORWARDED_AGE_MS`.
    age_ms: u32,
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

    pub(super) fn recorded_bytes(&self) -> usize {
        self.commands.len()
    }

    pub(super) const fn into_handover(
        self,
        zone: ZoneId,
        principal: Principal,
        request: Option<Box<Request>>,
    ) -> Handover {
        Handover {
            zone,
            principal,
            prologue: self,
            request,
        }
    }
}

impl CommandRelay {
    /// Moves the complete commands of `input` to `out`. They have waited at this server for `age`.
    pub fn relay(&mut self, input: &mut BytesMut, age: Duration, out: &mut BytesMut) {
        let age_ms = u32::try_from(age.as_millis()).unwrap_or(u32::MAX);
        if age_ms != self.age_ms {
            put_int(out, n::FORWARDED_AGE_MS, age_ms.into());
            self.age_ms = age_ms;
        }
        let mut rest = input.as_ref();
        let incomplete = loop {
            match parse_next_command(rest) {
                Ok(Some((_, len))) => rest.advance(len),
                Ok(None) => break rest.len(),
                Err(_) => break 0, // the owner reports it, and closes the connection
            }
        };
        out.put(input.split_to(input.len() - incomplete));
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

    /// The request that comes next, in a form that changes nothing. The node refuses it with
    /// `NotReady::OtherGroup` if the client may learn that the zone exists. `None` if it is invalid.
    pub fn dry_run(&self) -> Option<Request> {
        let mut request = *self.request.clone()?;
        if !request.body.is_query() {
            let body = Box::new(request.body);
            let is_stale = true;
            request.body = ClientRequest::Explain { body, is_stale };
        }
        Some(request)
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
        let servers = servers.iter().filter(|server| server.is_advertised());
        put_addresses(
            out,
            n::OWNER_ADDRESSES,
            servers.map(|server| &*server.client),
        );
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_age_goes_between_two_commands_wherever_a_read_ends() {
        let commands = |ages: [Option<u64>; 2]| {
            let mut out = BytesMut::new();
            for age in ages {
                age.into_iter()
                    .for_each(|age| put_int(&mut out, n::FORWARDED_AGE_MS, age));
                put_text(&mut out, n::LOCK_NAME, b"a");
            }
            out
        };
        let sent = commands([None, None]);
        for cut in sent.len() / 2..sent.len() {
            let [mut input, mut out] = Default::default();
            let mut relay = CommandRelay::default();
            let (first, second) = sent.split_at(cut);
            for (piece, age_ms) in [(first, 0), (second, 7)] {
                BytesMut::extend_from_slice(&mut input, piece);
                relay.relay(&mut input, Duration::from_millis(age_ms), &mut out);
            }
            assert_eq!(out, commands([None, Some(7)]));
        }
    }
}
