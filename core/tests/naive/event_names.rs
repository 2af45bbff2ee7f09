//! Names for all events, so that a test can check that each occurs.

use crate::input::Input;
use crate::model::commands::answer_name;
use tenure_core::protocol::answer::{Answer, Event, Loss, Refusal, Table};
use tenure_core::protocol::command::{Command, Operation, RetryIdentity};

/// The name of every event. The only drawn changes of the configuration close and open a zone.
pub(crate) const EVENT_NAMES: &[&str] = &[
    "cancelled",
    "closed",
    "configured",
    "converted",
    "event: lost",
    "event: lost by force",
    "event: lost with a killed session",
    "event: offered",
    "event: passed over",
    "event: revoked",
    "event: session expired",
    "event: session killed",
    "forced",
    "gate taken away",
    "granted",
    "granted in a session, and not heard of",
    "granted, and not heard of",
    "granted: entered again",
    "granted: one of many",
    "granted: static, and expires",
    "handed on",
    "kept alive",
    "kept alive: revoked",
    "kept alive: taken",
    "killed",
    "lost by a server",
    "not handed on: converting",
    "not handed on: entered",
    "not handed on: held",
    "not handed on: no-such-ticket",
    "not handed on: not-held",
    "not handed on: revoked",
    "not handed on: tainted",
    "not handed on: zone-closed",
    "offered",
    "opened",
    "passed",
    "queued",
    "queued: one of many",
    "refused: a plain write on a prefix",
    "refused: all of many are tainted",
    "refused: config-moved",
    "refused: converting",
    "refused: deadlock",
    "refused: deadlock of a claim without a session",
    "refused: deadlock of a conversion without a session",
    "refused: entered",
    "refused: fence-behind",
    "refused: fence-changed",
    "refused: forgotten",
    "refused: has-capacity",
    "refused: held",
    "refused: held in a lock delay",
    "refused: owned",
    "refused: identifier-in-use",
    "refused: invalid",
    "refused: no-permits",
    "refused: no-such-session",
    "refused: no-such-ticket",
    "refused: not-covered",
    "refused: not-held",
    "refused: not-leased",
    "refused: outdated",
    "refused: over",
    "refused: quota of answers",
    "refused: quota of cards",
    "refused: quota of entries",
    "refused: quota of locks",
    "refused: quota of sessions",
    "refused: quota of taken",
    "refused: quota of tickets",
    "refused: quota of zones",
    "refused: request-id-reused",
    "refused: revoked",
    "refused: search-limit",
    "refused: session-busy",
    "refused: session-gone",
    "refused: session-killed",
    "refused: tainted",
    "refused: upgrade-deadlock",
    "refused: version-moved",
    "refused: wait-timeout",
    "refused: zone-closed",
    "released",
    "released: already",
    "released: once",
    "renewed",
    "renewed: revoked",
    "renewed: the end stays",
    "replayed",
    "replayed: one of many",
    "resized",
    "revoked",
    "wait ended: granted",
    "wait ended: granted: entered again",
    "wait ended: granted: static, and expires",
    "wait ended: refused: cancelled",
    "wait ended: refused: has-capacity",
    "wait ended: refused: not-covered",
    "wait ended: refused: not-held",
    "wait ended: refused: revoked",
    "wait ended: refused: session-gone",
    "wait ended: refused: session-killed",
    "wait ended: refused: upgrade-deadlock",
    "wait ended: refused: wait-timeout",
    "wait ended: refused: zone-closed",
    "written",
    "written: nothing is left",
];

/// The name of an event. Some refusals have several names, for different commands.
pub(crate) fn event_name(input: &Input, event: &Event) -> String {
    let word = match event {
        Event::Ended { answer, .. } => return format!("wait ended: {}", answer_name(answer)),
        Event::Answered { answer, .. } => {
            let request = input.command_of(event);
            let special = request.and_then(|command| special_name(command, answer));
            special.unwrap_or_else(|| answer_name(answer))
        }
        Event::Offered { .. } => "event: offered",
        Event::PassedOver { .. } => "event: passed over",
        Event::Lost { loss, .. } => match loss {
            Loss::Expired => "event: lost",
            Loss::Forced(_) => "event: lost by force",
            Loss::Killed => "event: lost with a killed session",
        },
        Event::Revoked { .. } => "event: revoked",
        Event::SessionExpired { .. } => "event: session expired",
        Event::SessionKilled { .. } => "event: session killed",
    };
    word.to_owned()
}

fn special_name(request: &Command, answer: &Answer) -> Option<&'static str> {
    if let Operation::Acquire(claim) = &request.operation
        && claim.any.is_some()
    {
        return any_of_answer_name(answer);
    }
    if let (Operation::Detach { .. }, Answer::KeptAlive { .. }) = (&request.operation, answer) {
        return Some("lost by a server");
    }
    if let (Operation::Unheard(undelivered), Answer::Renewed { .. }) = (&request.operation, answer)
    {
        return Some(match undelivered.session {
            None => "granted, and not heard of",
            Some(_) => "granted in a session, and not heard of",
        });
    }
    let Answer::Refused(refusal) = answer else {
        return None;
    };
    let in_session = matches!(request.client, RetryIdentity::Session { .. });
    Some(match (&request.operation, refusal) {
        (Operation::Transfer { .. }, Refusal::Held { .. }) => "not handed on: held",
        (Operation::Transfer { .. }, Refusal::NotHeld) => "not handed on: not-held",
        (Operation::Transfer { .. }, Refusal::Entered { .. }) => "not handed on: entered",
        (Operation::Transfer { .. }, Refusal::Converting) => "not handed on: converting",
        (Operation::Transfer { .. }, Refusal::Revoked) => "not handed on: revoked",
        (Operation::Transfer { .. }, Refusal::ZoneClosed) => "not handed on: zone-closed",
        (Operation::Transfer { .. }, Refusal::NoSuchTicket) => "not handed on: no-such-ticket",
        (Operation::Transfer { .. }, Refusal::Tainted { .. }) => "not handed on: tainted",
        (Operation::Write(write), Refusal::Invalid { .. }) if write.key.path_prefix().is_some() => {
            "refused: a plain write on a prefix"
        }
        (Operation::Acquire(_), Refusal::Deadlock { .. }) if !in_session => {
            "refused: deadlock of a claim without a session"
        }
        (Operation::Convert(_), Refusal::Deadlock { .. }) if !in_session => {
            "refused: deadlock of a conversion without a session"
        }
        _ => return None,
    })
}

/// The name of an answer to a claim for any of several locks.
const fn any_of_answer_name(answer: &Answer) -> Option<&'static str> {
    Some(match answer {
        Answer::Granted(grant) if grant.replayed => "replayed: one of many",
        Answer::Granted(_) => "granted: one of many",
        Answer::Queued { .. } => "queued: one of many",
        Answer::Refused(Refusal::Tainted { .. }) => "refused: all of many are tainted",
        _ => return None,
    })
}

pub(crate) const fn refusal_name(refusal: &Refusal) -> &'static str {
    match refusal {
        Refusal::Held { .. } => "refused: held",
        Refusal::WaitTimeout { .. } => "refused: wait-timeout",
        Refusal::Cancelled => "refused: cancelled",
        Refusal::NotHeld => "refused: not-held",
        Refusal::Over => "refused: over",
        Refusal::Outdated => "refused: outdated",
        Refusal::NotLeased => "refused: not-leased",
        Refusal::MetadataFull { .. } => panic!("only a node makes it"),
        Refusal::NoSuchTicket | Refusal::TicketHasLimits => "refused: no-such-ticket",
        Refusal::SessionGone => "refused: session-gone",
        Refusal::SessionKilled => "refused: session-killed",
        Refusal::NoSuchSession => "refused: no-such-session",
        Refusal::IdentifierInUse => "refused: identifier-in-use",
        Refusal::SessionBusy => "refused: session-busy",
        Refusal::Forgotten => "refused: forgotten",
        Refusal::RequestIdReused => "refused: request-id-reused",
        Refusal::Quota { what: table } => match table {
            Table::Locks => "refused: quota of locks",
            Table::Tickets => "refused: quota of tickets",
            Table::Sessions => "refused: quota of sessions",
            Table::Answers => "refused: quota of answers",
            Table::Zones => "refused: quota of zones",
            Table::Entries => "refused: quota of entries",
            Table::Taken => "refused: quota of taken",
            Table::Cards => "refused: quota of cards",
            Table::Rules => "refused: quota of limits",
            Table::Applying => "refused: quota of limits that apply",
            Table::QueueItems => "refused: quota of items",
            Table::QueueBytes => "refused: quota of a queue's bytes",
            Table::ItemBytes => "refused: quota of a zone's bytes",
            Table::Selectors => "refused: quota of selectors",
            Table::TaintedPrefixes => "refused: quota of tainted prefixes",
            Table::Tags => "refused: quota of tags",
        },
        Refusal::Limited { .. } => "refused: limited",
        Refusal::NoSuchLimit | Refusal::LimitNotApplicable { .. } => "refused: no-such-limit",
        Refusal::GroupInUse { .. } => "refused: group-in-use",
        Refusal::OtherGroup => "refused: other-group",
        Refusal::NoItem => "refused: no-item",
        Refusal::NoSuchItem => "refused: no-such-item",
        Refusal::ItemTaken => "refused: item-taken",
        Refusal::UserFull(_) => "refused: quota of a user",
        Refusal::HasCapacity { .. } => "refused: has-capacity",
        Refusal::NoPermits => "refused: no-permits",
        Refusal::NotCovered { .. } => "refused: not-covered",
        Refusal::Entered { .. } => "refused: entered",
        Refusal::Converting => "refused: converting",
        Refusal::Tainted { .. } => "refused: tainted",
        Refusal::VersionMoved { .. } => "refused: version-moved",
        Refusal::FenceBehind { .. } => "refused: fence-behind",
        Refusal::ZoneClosed | Refusal::RestoreFreeze { .. } => "refused: zone-closed",
        Refusal::Revoked => "refused: revoked",
        Refusal::Owned { .. } => "refused: owned",
        Refusal::UpgradeDeadlock { .. } => "refused: upgrade-deadlock",
        Refusal::FenceChanged { .. } => "refused: fence-changed",
        Refusal::Deadlock { .. } => "refused: deadlock",
        Refusal::SearchLimit => "refused: search-limit",
        Refusal::ConfigMoved { .. } => "refused: config-moved",
        Refusal::ConfigUnfit { .. } => "refused: config-unfit",
        Refusal::Invalid { .. } => "refused: invalid",
    }
}
