//! Snapshots that no machine wrote, under identifiers that fit them. Each is refused, or gives a
//! sound machine. A restored machine is not audited as a whole, so the code that restores it must
//! itself find every contradiction in the bytes.

use super::snapshots::WrittenSnapshot;
use super::workload::{Workload, entries, limits};
use super::*;
use crate::base::collections::record_table::Table;
use crate::machine::store::TableRecord;
use crate::machine::store::records::{
    self, Expiry, Grant, GrantState, Hold, KeyedRequest, QueueEntry, Session, SessionEnding, Ticket,
};
use proptest::prelude::*;

/// A change: its kind, the record that it affects, and a number. The number selects the field and a
/// second record.
type Change = (u8, usize, usize);

/// The record of the table that `choice` selects.
fn pick<T: Clone>(table: &Table<T>, choice: usize) -> Option<Ref<T>> {
    let index = choice.checked_rem(table.len())?;
    table.iter().nth(index).map(|(at, _)| at)
}

/// The two records that a change selects.
fn pick_two<T: Clone>(table: &Table<T>, (_, a, b): Change) -> Option<(Ref<T>, Ref<T>)> {
    Some((pick(table, a)?, pick(table, b)?))
}

/// Makes a record wrong, mostly by copying a field of another one.
fn corrupt_record(machine: &mut Machine, change: Change) -> Option<()> {
    let (kind, _, choice) = change;
    match kind % 6 {
        0 => corrupt_lock(machine, change),
        1 => corrupt_grant(machine, change),
        2 => corrupt_hold(machine, change),
        3 => corrupt_session(machine, change),
        4 => {
            let (at, from) = pick_two(KeyedRequest::table(machine), change)?;
            let other = KeyedRequest::table(machine).at(from).clone();
            let request = KeyedRequest::table_mut(machine).at_mut(at);
            match choice % 4 {
                0 => (request.id, request.zone) = (other.id, other.zone),
                1 => request.zone = other.zone,
                2 => request.outcome = other.outcome,
                _ => request.forget_at = other.forget_at,
            }
            Some(())
        }
        _ => corrupt_ticket(machine, change),
    }
}

fn corrupt_lock(machine: &mut Machine, change: Change) -> Option<()> {
    let (at, from) = pick_two(Lock::table(machine), change)?;
    let other = Lock::table(machine).at(from).clone();
    let lock = Lock::table_mut(machine).at_mut(at);
    match change.2 % 4 {
        0 => (lock.key, lock.zone) = (other.key, other.zone),
        1 => lock.zone = other.zone,
        2 => lock.counts = other.counts,
        _ => lock.key = other.key,
    }
    Some(())
}

fn corrupt_grant(machine: &mut Machine, change: Change) -> Option<()> {
    let (at, from) = pick_two(Grant::table(machine), change)?;
    let other = Grant::table(machine).at(from).clone();
    let grant = Grant::table_mut(machine).at_mut(at);
    match change.2 % 7 {
        6 => grant.entered = 1 - grant.entered.min(1),
        0 => (grant.fence, grant.zone) = (other.fence, other.zone),
        1 => grant.zone = other.zone,
        2 => grant.state = other.state,
        3 => grant.request = other.request,
        4 => grant.fence = grant.fence.next(),
        _ => {
            grant.state = GrantState::Held(Expiry::Lease(records::Lease {
                deadline: ClusterTime::MAX,
                ttl_ms: 1,
                renewal: None,
            }));
        }
    }
    Some(())
}

fn corrupt_hold(machine: &mut Machine, change: Change) -> Option<()> {
    let (at, from) = pick_two(Hold::table(machine), change)?;
    let other = Hold::table(machine).at(from).clone();
    let hold = Hold::table_mut(machine).at_mut(at);
    match change.2 % 4 {
        0 => hold.lock = other.lock,
        1 => hold.grant = other.grant,
        2 => (hold.lock, hold.grant) = (other.lock, other.grant),
        _ => hold.packed_mode = other.packed_mode,
    }
    Some(())
}

fn corrupt_session(machine: &mut Machine, change: Change) -> Option<()> {
    let (at, from) = pick_two(Session::table(machine), change)?;
    let other = Session::table(machine).at(from).clone();
    let session = Session::table_mut(machine).at_mut(at);
    match change.2 % 7 {
        5 => session.connections = other.connections,
        6 => session.deadline = other.deadline,
        0 => session.id = other.id,
        1 => session.identifier = other.identifier,
        2 => session.answers = other.answers,
        3 => session.done_through = other.done_through,
        _ => {
            session.ending = match session.ending {
                None => Some(SessionEnding::Closed),
                Some(_) => None,
            }
        }
    }
    Some(())
}

fn corrupt_ticket(machine: &mut Machine, change: Change) -> Option<()> {
    let (at, from) = pick_two(QueueEntry::table(machine), change)?;
    let other = QueueEntry::table(machine).at(from).clone();
    let entry = QueueEntry::table_mut(machine).at_mut(at);
    let ticket = entry.ticket;
    match change.2 % 8 {
        7 => {
            let other = Ticket::table(machine).at(other.ticket).action.clone();
            Ticket::table_mut(machine).at_mut(ticket).action = other;
        }
        0 => {
            let other = Ticket::table(machine).at(other.ticket).queued_at;
            Ticket::table_mut(machine).at_mut(ticket).since = other;
            Ticket::table_mut(machine).at_mut(ticket).queued_at = other;
        }
        1 => entry.queue = other.queue,
        2 => entry.ticket = other.ticket,
        3 => entry.packed_mode = other.packed_mode,
        4 => {
            let other = Ticket::table(machine).at(other.ticket).clone();
            let ticket = Ticket::table_mut(machine).at_mut(ticket);
            (ticket.id, ticket.requester) = (other.id, other.requester);
        }
        5 => {
            let ticket = Ticket::table_mut(machine).at_mut(ticket);
            ticket.offered = !ticket.offered;
        }
        _ => drop(machine.deferred.pop(ZoneId::default())),
    }
    Some(())
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(150))]

    #[test]
    fn what_is_believed_is_sound(
        limits in limits(),
        history in entries(),
        changes in prop::collection::vec((any::<u8>(), 0..8usize, any::<usize>()), 1..4),
    ) {
        let mut load = Workload::new(limits);
        for (time, choices) in &history {
            load.step(*time, choices);
        }
        for change in changes {
            corrupt_record(&mut load.machine, change);
        }
        let forged = WrittenSnapshot::from_machine(&mut load.machine);
        if let Ok(machine) = forged.restored(limits, 7) {
            prop_assert_eq!(machine.audit(), Ok(()));
        }
    }
}

/// Two records with the same name are refused. The error states the invariant that this breaks.
#[test]
fn a_name_is_that_of_one_record() {
    let mut world = World::with_limits(Limits::default());
    let sessions = [world.session(60_000, "one"), world.session(60_000, "two")];
    for (number, session) in (1..).zip(sessions) {
        let name = ["a", "b"][number - 1];
        world.granted(key(number as u128), lease(name));
        let held = acquire(["c", "d"][number - 1], Exclusive, Lifetime::Session, 0);
        world.granted(numbered(session, 1, 0), held);
        world.queued(RetryIdentity::None, acquire(name, Exclusive, LEASE, 60_000));
    }
    let written = WrittenSnapshot::from_machine(&mut world.machine);
    let refused = |kind, choice| {
        let mut machine = written.restored(Limits::default(), 1).unwrap();
        corrupt_record(&mut machine, (kind, 1, choice)).unwrap();
        let error = WrittenSnapshot::from_machine(&mut machine).restored(Limits::default(), 1);
        std::format!("{}", error.unwrap_err())
    };
    // Record 1 gets the name of record 0. The second number selects the field, and record 0.
    assert!(refused(0, 0).contains("a lock is found by its key"));
    assert!(refused(1, 0).contains("a grant is found by its fence"));
    assert!(refused(3, 0).contains("a session is found by its number"));
    assert!(refused(3, 8).contains("a session is found by what it calls itself"));
    assert!(refused(4, 0).contains("a request is found by its key"));
    assert!(refused(5, 4).contains("a ticket is found by its number"));
    assert!(refused(1, 5).contains("a lease ends"));
}
