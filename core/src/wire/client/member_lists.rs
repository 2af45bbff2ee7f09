//! Tells a client where the servers are. The lists travel between the answers, so they need no
//! request.

use super::{Command, Param, opcodes as n, put_flag, put_text, truncate_text};
use crate::base::ids::ClusterId;
use crate::base::limits::MEMBERS_MAX;
use crate::config::{Config, ConfigVersion};
use crate::node::output::{Failure, Reply};
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::BytesMut;

/// The most lists that wait for the client: the two of a forwarded connection, and one change.
const UNREAD_LISTS_MAX: usize = 3;

/// The servers of one group that take clients.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct MemberList {
    /// The ID of the group. `None` if the cluster has no further groups.
    pub group: Option<ClusterId>,
    /// The addresses for native clients.
    pub native: Vec<String>,
    /// The addresses for HTTP. Empty if `is_owner` is set.
    pub http: Vec<String>,
    /// Whether this is the group to which the server forwards the connection.
    pub is_owner: bool,
}

/// The server's half.
#[derive(Debug, Default)]
pub(super) struct MemberListWriter {
    is_wanted: bool,
    is_dev: bool,
    /// Whether the node has served a request of the connection's user.
    is_user_proved: bool,
    sent: Option<ConfigVersion>,
}

impl MemberListWriter {
    pub(super) const fn set_wanted(&mut self, is_wanted: bool) {
        self.is_wanted = is_wanted;
    }

    pub(super) const fn is_wanted(&self) -> bool {
        self.is_wanted
    }

    pub(super) const fn set_dev(&mut self, is_dev: bool) {
        self.is_dev = is_dev;
    }

    pub(super) const fn on_reply(&mut self, reply: &Reply) {
        if matches!(reply, Reply::Failed(Failure::Unauthenticated(_))) {
            self.is_user_proved = false;
        } else if !matches!(reply, Reply::Failed(_)) {
            self.is_user_proved = true;
        }
    }

    /// Writes the members, if the client wants them, may know them, and has not got them for this
    /// configuration. A client that `is_local` needs no user.
    pub(super) fn write_if_due(&mut self, config: &Config, is_local: bool, out: &mut BytesMut) {
        if !self.is_wanted || !(is_local || self.is_user_proved) {
            return;
        }
        let version = config.shared().version();
        if self.sent.replace(version) == Some(version) {
            return;
        }
        let members = config
            .members()
            .iter()
            .filter(|member| member.is_advertised());
        put_flag(out, n::DEV, self.is_dev);
        put_addresses(
            out,
            n::MEMBER_HTTP_ADDRESSES,
            members.clone().map(|member| &*member.http),
        );
        put_addresses(
            out,
            n::MEMBER_ADDRESSES,
            members.map(|member| &*member.client),
        );
    }
}

pub(super) fn put_addresses<'a>(
    out: &mut BytesMut,
    number: u16,
    addresses: impl Iterator<Item = &'a str>,
) {
    let text = Vec::from_iter(addresses).join(",");
    put_text(out, number, truncate_text(number, text.as_bytes()));
}

/// The client's half. It keeps the registers that describe the connection, and not an answer.
#[derive(Debug, Default)]
pub(super) struct MemberListReader {
    group: Option<ClusterId>,
    is_dev: bool,
    http: Vec<String>,
    unread: VecDeque<MemberList>,
}

impl MemberListReader {
    pub(super) const fn group(&self) -> Option<ClusterId> {
        self.group
    }

    pub(super) const fn is_dev(&self) -> bool {
        self.is_dev
    }

    pub(super) fn take(&mut self) -> Option<MemberList> {
        self.unread.pop_front()
    }

    pub(super) fn read(&mut self, command: Command<'_>) {
        match (command.number, command.param) {
            (n::GROUP_ID, Param::Fixed(id)) => self.group = id.try_into().ok().map(ClusterId),
            (n::DEV, Param::Int(flag)) => self.is_dev = flag == 1,
            (n::MEMBER_HTTP_ADDRESSES, Param::Text(text)) => self.http = read_addresses(text),
            (n::MEMBER_ADDRESSES | n::OWNER_ADDRESSES, Param::Text(text)) => {
                if self.unread.len() == UNREAD_LISTS_MAX {
                    self.unread.pop_front();
                }
                self.unread.push_back(MemberList {
                    group: self.group,
                    native: read_addresses(text),
                    http: core::mem::take(&mut self.http),
                    is_owner: command.number == n::OWNER_ADDRESSES,
                });
            }
            _ => {}
        }
    }
}

fn read_addresses(text: &[u8]) -> Vec<String> {
    let addresses = str::from_utf8(text).unwrap_or_default().split(',');
    let addresses = addresses.filter(|address| !address.is_empty());
    addresses.take(MEMBERS_MAX).map(String::from).collect()
}
