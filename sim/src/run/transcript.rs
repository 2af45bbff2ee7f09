//! A run as text in a stable format, with one event per line in fixed columns. `docs/internals/testing.md`
//! explains the columns by number.

use crate::Nanos;
use crate::server::Server;
use tenure_core::base::ids::Slot;
use tenure_core::entry::{Entry, EntryKind};
use tenure_core::node::output::{LogPoint, OperatorEvent, Output, QueryResult, Reply};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::log_codec;
use tenure_core::replica::message::AcceptedReport;
use tenure_core::replica::message::Message;

/// The heading of the columns.
pub const HEAD: &str = "\
#     1      2     3        4          5             6      7
#  time, s server role    ballot promised/accepted/ log/   event
#                                chosen/applied     durable";

/// One line: the state of `server`, and an event.
pub fn format_line(now: Nanos, server: &Server, event: &str) -> String {
    let seconds = now / 1_000_000_000;
    let micros = now % 1_000_000_000 / 1_000;
    let time = format!("{seconds:>3}.{micros:06}");
    let name = server.index + 1;
    let Some(process) = server.process_ref() else {
        let role = if server.is_booting() { "opens" } else { "down" };
        let line = format!(
            "{time}  {name}  {role:<9}  {:<6} {:<15} {:<6} {event}",
            "-", "-", "-"
        );
        return line.trim_end().to_owned();
    };
    let view = process.node.view();
    let accepted = view.accepted;
    let chosen = view.decided;
    let applied = view.applied;
    let slots = format!("{}/{accepted}/{chosen}/{applied}", view.promised);
    let (tail, durable) = process.storage.appended_and_durable();
    let disk = format!("{tail}/{durable}");
    let role = view.role;
    let ballot = view.ballot.to_string();
    format!("{time}  {name}  {role:<9}  {ballot:<6} {slots:<15} {disk:<6} {event}")
}

/// Describes an output of a server; none for frequent events that mean little: pings, records
/// (their group is reported when it is durable) and hints.
pub fn describe_output(output: &Output) -> Option<String> {
    match output {
        Output::Send { to, message } => {
            describe_message(message).map(|text| format!("-> {to}  {text}"))
        }
        Output::Reply { reply, .. } => Some(format!("answers {}", describe_reply(reply))),
        Output::Promise {
            ballot,
            membership: None,
        } => Some(format!("writes promise {ballot}")),
        Output::Promise {
            ballot: _,
            membership: Some(next),
        } => Some(format!("writes epoch {}", next.epoch())),
        Output::Event(OperatorEvent::Leading { ballot }) => Some(format!("leads under {ballot}")),
        Output::Event(OperatorEvent::Epoch { membership }) => {
            let voters = membership.seats().iter().map(|seat| seat.node.to_string());
            let voters: Vec<String> = voters.collect();
            let epoch = membership.epoch();
            Some(format!("begins epoch {epoch}: {} vote", voters.join(" ")))
        }
        Output::Event(OperatorEvent::HandingOver { to, .. }) => Some(format!("hands over to {to}")),
        Output::Event(OperatorEvent::ClockOff { node, .. }) => {
            Some(format!("finds the clock of {node} wrong"))
        }
        Output::Event(OperatorEvent::Forced { fence, .. }) => {
            Some(format!("hears that {fence} was taken"))
        }
        Output::Event(OperatorEvent::Revoked { fence, .. }) => {
            Some(format!("hears that {fence} is wanted back"))
        }
        Output::Event(OperatorEvent::Killed { session, .. }) => {
            Some(format!("hears that session {session} was ended"))
        }
        Output::Event(OperatorEvent::KeepsLeading { .. }) => Some("is not relieved".to_owned()),
        Output::Configured { config } => {
            Some(format!("has configuration {}", config.shared().version()))
        }
        Output::Halt { reason } => Some(format!("halts: {reason}")),
        Output::Load { from, upto } => Some(format!("reads its log {from} to {upto}")),
        Output::Event(OperatorEvent::Fetching { id, from }) => {
            Some(format!("fetches the snapshot to {} from {from}", id.slot))
        }
        Output::Event(OperatorEvent::Installed { id }) => {
            Some(format!("goes on from the snapshot to {}", id.slot))
        }
        Output::Event(OperatorEvent::BadSnapshot { id, .. }) => {
            Some(format!("refuses snapshot {id}"))
        }
        Output::Event(OperatorEvent::SnapshotFailed { id }) => {
            Some(format!("keeps no snapshot {id}"))
        }
        Output::Truncate { upto, .. } => Some(format!("truncates its log to {upto}")),
        Output::Append { .. }
        | Output::SnapshotChunk { .. }
        | Output::SnapshotAbandoned
        | Output::SnapshotDone { .. }
        | Output::LoadChunk { .. }
        | Output::StoreLevel { .. }
        | Output::History(_)
        | Output::Retire(_)
        | Output::Event(
            OperatorEvent::Following { .. }
            | OperatorEvent::Decided { .. }
            | OperatorEvent::Ended(_)
            | OperatorEvent::Reverted { .. }
            | OperatorEvent::WrongProof { .. }
            | OperatorEvent::Audited(_),
        ) => None,
    }
}

/// Describes a message; none for a ping and its answer.
pub fn describe_message(message: &Message) -> Option<String> {
    if matches!(message, Message::Ping { .. } | Message::Pong { .. }) {
        return None;
    }
    if let Message::Prepare { ballot, .. } = message {
        return Some(format!("prepare {ballot}"));
    }
    if let Message::Promise {
        ballot,
        decided,
        reports,
        ..
    } = message
    {
        let reports = describe_accepted_reports(reports);
        return Some(format!(
            "promise {ballot}: chosen to {decided}, then {reports}"
        ));
    }
    if let Message::Accept {
        ballot,
        first,
        entries,
        commit,
        ..
    } = message
    {
        let entries = describe_entries(*first, entries);
        return Some(format!("accept {ballot}: {entries}; chosen to {commit}"));
    }
    if let Message::Accepted { ballot, upto } = message {
        return Some(format!("accepted {ballot} to {upto}"));
    }
    if let Message::Nack {
        ballot,
        promised,
        first_missing: want,
    } = message
    {
        return Some(if ballot == promised {
            format!("asks for accepts of {ballot} from {want}")
        } else {
            format!("refuses {ballot}: promised {promised}")
        });
    }
    if let Message::PreVote { ballot, .. } = message {
        return Some(format!("would you vote for {ballot}?"));
    }
    if let Message::PreVoteReply {
        ballot, granted, ..
    } = message
    {
        let word = if *granted { "would" } else { "would not" };
        return Some(format!("{word} vote for {ballot}"));
    }
    if let Message::Decided { first, entries, .. } = message {
        return Some(format!("chosen is {}", describe_entries(*first, entries)));
    }
    let text = describe_read_message(message).or_else(|| describe_snapshot_message(message));
    text.or_else(|| Some(variant_name(message).to_lowercase()))
}

fn describe_accepted_reports(reports: &[AcceptedReport]) -> String {
    if reports.is_empty() {
        return "nothing".to_owned();
    }
    let describe = |report: &AcceptedReport| {
        let entry = describe_entry(&report.entry);
        format!("{}@{} {entry}", report.slot, report.ballot)
    };
    reports.iter().map(describe).collect::<Vec<_>>().join(", ")
}

fn describe_read_message(message: &Message) -> Option<String> {
    if let Message::ReadIndex { .. } = message {
        return Some("asks what a read must see".to_owned());
    }
    if let Message::ReadAt { slot, .. } = message {
        return Some(format!("a read must see slot {slot}"));
    }
    if let Message::Outranked { promised, .. } = message {
        return Some(format!("a server promised {promised}"));
    }
    None
}

fn describe_snapshot_message(message: &Message) -> Option<String> {
    if let Message::SnapshotOffer { id, chunks } = message {
        return Some(format!("has snapshot to {}, of {chunks} chunks", id.slot));
    }
    if let Message::SnapshotGet { index, .. } = message {
        return Some(format!("asks for chunk {index}"));
    }
    if let Message::SnapshotChunk { index, bytes, .. } = message {
        return Some(format!("chunk {index}, {} bytes", bytes.len()));
    }
    if let Message::CatchUp { from } = message {
        return Some(format!("asks for what is chosen from {from}"));
    }
    None
}

fn describe_entries(first: Slot, entries: &[Entry]) -> String {
    let mut runs: Vec<(u64, u64, String)> = Vec::new();
    for (slot, entry) in (first.get()..).zip(entries) {
        let text = describe_entry(entry);
        match runs.last_mut() {
            Some((_, last, before)) if *before == text => *last = slot,
            Some(_) | None => runs.push((slot, slot, text)),
        }
    }
    let words = runs.iter().map(|(first, last, text)| {
        if first == last {
            format!("{first} {text}")
        } else {
            format!("{first} to {last} {text}")
        }
    });
    let words: Vec<String> = words.collect();
    if words.is_empty() {
        "nothing new".to_owned()
    } else {
        words.join(", ")
    }
}

/// Describes an entry in one or two words.
pub fn describe_entry(entry: &Entry) -> String {
    match entry.kind() {
        EntryKind::Noop => "noop".to_owned(),
        EntryKind::LeaderStart => "start".to_owned(),
        EntryKind::Stop => "stop".to_owned(),
        EntryKind::Batch => {
            let name = |bytes: &[u8]| {
                let command = log_codec::decode(&bytes::Bytes::copy_from_slice(bytes));
                command.map_or_else(
                    |_| "?".to_owned(),
                    |command| variant_name(&command.operation).to_lowercase(),
                )
            };
            let names: Vec<String> = entry.commands().map(name).collect();
            if names.is_empty() {
                "time".to_owned()
            } else {
                names.join("+")
            }
        }
    }
}

fn describe_reply(reply: &Reply) -> String {
    if let Reply::Decided { answer, slot, .. } = reply {
        if let Answer::Granted(grant) = answer {
            return format!("granted, fence {} (slot {slot})", grant.fence);
        }
        return format!("{} (slot {slot})", variant_name(answer).to_lowercase());
    }
    if let Reply::Read(LogPoint { slot, .. }, QueryResult::Lock(view)) = reply {
        let holder = view.holders.first().map(|holder| &holder.holder);
        let holder = holder.map_or("no client".into(), |name| String::from_utf8_lossy(name));
        return format!("held by {holder} (slot {slot})");
    }
    if let Reply::Failed(failure) = reply {
        let reason = failure.to_string();
        let end = reason.find(';').unwrap_or(reason.len());
        return format!("not: {}", &reason[..end]);
    }
    if let Reply::Read(_, result) = reply {
        return variant_name(result).to_lowercase();
    }
    variant_name(reply).to_lowercase()
}

fn variant_name(value: &impl std::fmt::Debug) -> String {
    let text = format!("{value:?}");
    let end = text.find(|c: char| !c.is_alphanumeric());
    text[..end.unwrap_or(text.len())].to_owned()
}
