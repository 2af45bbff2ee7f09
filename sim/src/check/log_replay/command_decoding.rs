//! The commands of an entry.

use super::super::Violations;
use bytes::Bytes;
use std::collections::BTreeMap;
use tenure_core::entry::{Entry, EntryKind};
use tenure_core::protocol::command::{Command, CommandId, Operation, RetryIdentity};
use tenure_core::protocol::log_codec;

/// Whether the answer is remembered under the request's key (rule 15).
pub(super) const fn is_answer_remembered(command: &Command) -> bool {
    let renews = matches!(
        command.operation,
        Operation::Renew { .. } | Operation::KeepAlive { .. }
    );
    matches!(command.client, RetryIdentity::Key(_)) && !renews
}

pub(super) fn decode_commands(
    entry: &Entry,
    errors: &mut Violations,
) -> BTreeMap<CommandId, Command> {
    let mut commands = BTreeMap::new();
    if entry.kind() != EntryKind::Batch {
        return commands;
    }
    let is_command = |bytes: &&[u8]| {
        log_codec::decode_time_notice(bytes).is_none()
            && log_codec::decode_level_notice(bytes).is_none()
    };
    for bytes in entry.commands().filter(is_command) {
        match log_codec::decode(&Bytes::copy_from_slice(bytes)) {
            Ok(command) => {
                commands.insert(command.command_id, command);
            }
            Err(error) => errors.record("the log holds commands", format!("{error:?}")),
        }
    }
    commands
}
