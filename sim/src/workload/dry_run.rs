//! A client that asks for a dry run before it sends a similar request.

use super::operation::OpKind;
use super::{Client, ClientContext, ZONE};
use tenure_core::base::ids::{Boot, NodeId, Slot};
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::command::{
    Command, CommandId, Convert, Operation, RetryIdentity, Validity,
};
use tenure_core::query::DryRun;

/// The command id that a dry run has for the checkers. Its value does not matter.
const COMMAND_ID: CommandId = CommandId {
    node: NodeId::new(1),
    boot: Boot::new(u64::MAX),
    seq: 1,
};

/// The log operation of a request, for the checkers.
fn to_log_operation(request: &ClientRequest) -> Option<Operation> {
    Some(match request.clone() {
        ClientRequest::Acquire(acquire) => Operation::Acquire(acquire),
        ClientRequest::Release { proof, all } => Operation::Release {
            key: proof.key,
            fence: proof.fence,
            all,
        },
        ClientRequest::ReleaseAtLeast { proof, at_least_ms } => Operation::ReleaseAtLeast {
            key: proof.key,
            fence: proof.fence,
            at_least_ms,
        },
        ClientRequest::Adopt { proof } => Operation::Adopt {
            key: proof.key,
            fence: proof.fence,
        },
        ClientRequest::Transfer { proof, to } => Operation::Transfer {
            key: proof.key,
            fence: proof.fence,
            to,
        },
        ClientRequest::Convert(convert) => Operation::Convert(Convert {
            fence: convert.fence,
            parts: convert.parts,
            wait_ms: convert.wait_ms,
        }),
        ClientRequest::Complete { proof } => Operation::Complete {
            key: proof.key,
            fence: proof.fence,
        },
        ClientRequest::Cancel { ticket } => Operation::Cancel { ticket },
        ClientRequest::CancelBooking { owner, key, pool } => {
            Operation::CancelBooking { owner, key, pool }
        }
        ClientRequest::CloseSession { session } => Operation::CloseSession { session },
        ClientRequest::Force(force) => Operation::Force(force),
        ClientRequest::Kill(kill) => Operation::Kill(kill),
        ClientRequest::EditTags { edit } => Operation::EditTags { edit },
        _ => return None,
    })
}

impl Client {
    /// Asks for a dry run before one request in eight. Nothing is drawn for that, so the other
    /// draws of a seed stay the same.
    pub(super) fn maybe_dry_run(
        &mut self,
        doing: &OpKind,
        request: &ClientRequest,
        scene: &mut ClientContext<'_>,
    ) {
        let may_fail = match doing {
            OpKind::EditTags { .. } => !self.user.is_empty(),
            _ => matches!(doing, OpKind::Forge),
        };
        if scene.draining || may_fail || !self.serial.is_multiple_of(8) {
            return;
        }
        let Some(operation) = to_log_operation(request) else {
            return;
        };
        let client = match doing {
            OpKind::Booking => RetryIdentity::Key(self.next_request_id()),
            _ => self.next_identity(),
        };
        let command = Command {
            validity: Validity::ALWAYS,
            zone: ZONE,
            principal: self.user.clone(),
            client,
            command_id: COMMAND_ID,
            operation,
        };
        scene.checkers.replay.on_dry_run_requested(&command);
        let request = Box::new(request.clone());
        let is_stale = false;
        let request = ClientRequest::Explain {
            body: request,
            is_stale,
        };
        self.start_operation(OpKind::DryRun(Box::new(command)), client, request, scene);
    }

    /// A dry run was answered.
    pub(super) fn on_dry_run_answered(
        &mut self,
        op: u64,
        outcome: &DryRun,
        began: Slot,
        slot: Slot,
        scene: &mut ClientContext<'_>,
    ) {
        let Some(op) = self.finish_operation(op, scene) else {
            return;
        };
        let checkers = &mut *scene.checkers;
        checkers.errors.check(
            slot >= began,
            "a read sees what was answered before it",
            || format!("{outcome:?} at {slot}, answers had spoken of {began}"),
        );
        if let OpKind::DryRun(command) = &op.kind {
            let history = &mut checkers.replay;
            let errors = &mut checkers.errors;
            history.on_dry_run_answered(slot, command, outcome, errors, scene.marks);
        }
    }
}
