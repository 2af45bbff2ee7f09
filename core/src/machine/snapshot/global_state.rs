//! The state outside the tables, as bytes. It is small, and is written as a whole when a snapshot
//! starts.

use super::history_state::{read_refusal_rows, write_refusal_rows};
use super::limit_reviews::{read_limit_review, write_limit_review};
use super::pools;
use super::primitives::{ReadResult, SnapshotReadError, StateReader, StateWriter};
use super::taints::{read_taint_review, write_taint_review};
use super::versions::{
    VERSION, VERSION_OF_FIRST_LEVEL, VERSION_WITH_COUNTS, VERSION_WITH_OWNERS, VERSION_WITH_POOLS,
    VERSION_WITH_TIME_OF_DAY, VERSION_WITH_USERS,
};
use crate::base::feature_level::Level;
use crate::base::ids::{
    Ballot, Boot, Epoch, Fence, NodeId, Round, SessionId, Slot, TicketId, ZoneId,
};
use crate::base::limits::{CLOCK_STEPS_MAX, CONFIG_BYTES_MAX, KILLED_SESSIONS_MAX};
use crate::base::time::{ClusterTime, TimeOfDay};
use crate::config::SharedConfig;
use crate::entry::LeadershipStart;
use crate::machine::access::waiting_claim_recheck::RecheckPass;
use crate::machine::delivery::applied_commands::AppliedCommands;
use crate::machine::snapshot::versions::format_version;
use crate::machine::store::records::{DeferredTask, FailoverGrace, Zone};
use crate::machine::view::history::wall_clock::{ClockStep, WallClock};
use crate::machine::{Machine, SLOT_MAX, len_to_u64};
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// The bits of a server's applied commands are written in groups of this many words, each with a
/// mask before it.
const WORDS_PER_MASK: usize = 64;
/// Marks a pass over the waiting claims, which can only be the first item of work.
const RECHECK: u8 = 4;

/// Leaves out the zones that are not `included`.
pub(super) fn write_global_state(
    to: &mut StateWriter<'_>,
    machine: &Machine,
    included: impl Fn(ZoneId) -> bool,
) {
    let is_first = machine.level == Level::FIRST;
    to.u16(format_version(machine));
    to.u64(machine.applied.get());
    to.stamp(machine.stamp);
    to.u64(machine.digest);
    to.u64(machine.unreadable_count);
    to.u64(machine.snapshots.log_bytes_since_due());
    to.u64(machine.fence_floor.get());
    write_leadership_start(to, machine.leader_start);
    write_failover_grace(to, &machine.grace);
    write_shared_config(to, &machine.shared);
    if !is_first {
        to.u16(machine.level.get());
    }
    if machine.level >= Level::SENDER_TIME {
        write_wall_clock(to, &machine.wall_clock, machine.level);
    }
    if machine.level >= Level::VERSION_0_5 {
        to.bool(machine.was_founded_with_tunnel);
    }
    let zones = machine.zones.iter().filter(|(id, _)| included(**id));
    to.list_len(zones.clone().count());
    for (id, zone) in zones {
        to.u32(id.get());
        to.u64(zone.fence.get());
        to.list_len(zone.killed.len());
        zone.killed.iter().for_each(|id| to.u128(id.get()));
        if machine.level >= Level::VERSION_0_4 {
            write_refusal_rows(to, &zone.refusals);
        }
    }
    to.list_len(machine.applied_commands.len());
    for (node, window) in &machine.applied_commands {
        to.u64(node.get());
        write_applied_commands(to, window, !is_first);
    }
    let deferred = Vec::from_iter(machine.deferred.iter_of_zones(&included));
    to.list_len(usize::from(machine.recheck.is_some()) + deferred.len());
    machine
        .recheck
        .iter()
        .for_each(|pass| write_recheck_pass(to, machine, pass));
    for work in deferred {
        write_deferred_task(to, machine, *work);
    }
}

fn write_leadership_start(to: &mut StateWriter<'_>, start: LeadershipStart) {
    to.u64(start.ballot.epoch.get());
    to.u64(start.ballot.round.get());
    to.u64(start.ballot.node.get());
    to.u64(start.slot.get());
}

fn read_leadership_start(from: &mut StateReader<'_>) -> ReadResult<LeadershipStart> {
    let ballot = Ballot {
        epoch: Epoch::new(from.counter()?),
        round: Round::new(from.counter()?),
        node: NodeId::new(from.u64()?),
    };
    let slot = Slot::new(from.u64()?);
    Ok(LeadershipStart { ballot, slot })
}

fn write_failover_grace(to: &mut StateWriter<'_>, grace: &FailoverGrace) {
    to.stamp(grace.from);
    to.stamp(grace.until);
    to.bool(grace.started_at.is_some());
    to.stamp(grace.started_at.unwrap_or_default());
}

/// Reads the numbers, which come first.
pub(super) fn read_version_and_globals(
    from: &mut StateReader<'_>,
    machine: &mut Machine,
) -> ReadResult<()> {
    let found = from.u16()?;
    if !(VERSION_OF_FIRST_LEVEL..=VERSION).contains(&found) {
        return Err(SnapshotReadError::UnknownVersion { found });
    }
    from.version = found;
    machine.applied = Slot::new(from.u64()?);
    if machine.applied > SLOT_MAX {
        return from.invalid_value_error(8, "a slot below 2^51", machine.applied.get());
    }
    machine.stamp = from.stamp()?;
    machine.digest = from.u64()?;
    machine.unreadable_count = from.counter()?;
    machine.snapshots.log_bytes = from.counter()?;
    machine.fence_floor = Fence::new(from.counter()?);
    machine.leader_start = read_leadership_start(from)?;
    if machine.leader_start.slot > machine.applied {
        return from.invalid_value_error(
            8,
            "a slot that was applied",
            machine.leader_start.slot.get(),
        );
    }
    machine.grace = read_failover_grace(from)?;
    machine.shared = read_shared_config(from)?;
    machine.level = read_cluster_level(from)?;
    if from.version >= VERSION_WITH_TIME_OF_DAY {
        machine.wall_clock = read_wall_clock(from)?;
    }
    machine.was_founded_with_tunnel = from.version >= VERSION_WITH_POOLS && from.bool()?;
    Ok(())
}

fn write_wall_clock(to: &mut StateWriter<'_>, clock: &WallClock, level: Level) {
    to.list_len(clock.steps().len());
    for step in clock.steps() {
        to.stamp(step.after);
        to.u64(step.origin.as_millis());
        to.u64(step.floor.as_millis());
        if level >= Level::VERSION_0_3 {
            to.stamp(step.floor_rises_from);
        }
    }
}

fn read_wall_clock(from: &mut StateReader<'_>) -> ReadResult<WallClock> {
    let count = from.list_len(len_to_u64(CLOCK_STEPS_MAX), "as many as are remembered")?;
    let read_step = |_| {
        Ok(ClockStep {
            after: from.stamp()?,
            origin: TimeOfDay::from_millis(from.u64()?),
            floor: TimeOfDay::from_millis(from.u64()?),
            floor_rises_from: if from.version >= VERSION_WITH_OWNERS {
                from.stamp()?
            } else {
                ClusterTime::MAX
            },
        })
    };
    match WallClock::from_steps((0..count).map(read_step).collect::<ReadResult<_>>()?) {
        Some(clock) => Ok(clock),
        None => from.invalid_value_error(24, "steps of the clock in order", count.into()),
    }
}

fn read_cluster_level(from: &mut StateReader<'_>) -> ReadResult<Level> {
    if from.version < VERSION_WITH_USERS {
        return Ok(Level::FIRST);
    }
    let number = from.u16()?;
    let expected = match from.version {
        VERSION => Level::VERSION_0_6,
        VERSION_WITH_POOLS => Level::VERSION_0_5,
        VERSION_WITH_COUNTS => Level::VERSION_0_4,
        VERSION_WITH_OWNERS => Level::VERSION_0_3,
        VERSION_WITH_TIME_OF_DAY => Level::SENDER_TIME,
        _ => Level::IN_TIME,
    };
    match Level::new(number).filter(|level| *level > Level::FIRST) {
        Some(level) if level == expected => Ok(level),
        Some(_) => from.invalid_value_error(2, "a level that writes this version", number.into()),
        None => from.invalid_value_error(2, "a level that this program supports", number.into()),
    }
}

/// A machine outside a cluster, as in tests, has no configuration.
fn write_shared_config(to: &mut StateWriter<'_>, shared: &SharedConfig) {
    if shared.members().is_empty() {
        to.long_string(&[]);
    } else {
        to.long_string(&shared.encode());
    }
}

fn read_shared_config(from: &mut StateReader<'_>) -> ReadResult<SharedConfig> {
    let bytes = from.long_string(CONFIG_BYTES_MAX)?;
    if bytes.is_empty() {
        return Ok(SharedConfig::default());
    }
    let len = bytes.len();
    SharedConfig::parse(bytes)
        .or_else(|_| from.invalid_value_error(len, "a shared configuration", len_to_u64(len)))
}

fn read_failover_grace(from: &mut StateReader<'_>) -> ReadResult<FailoverGrace> {
    let from_stamp = from.stamp()?;
    let until = from.stamp()?;
    let has_started = from.bool()?;
    let started_at = from.stamp()?;
    if !has_started && started_at != ClusterTime::ZERO {
        return from.invalid_value_error(8, "zero, for no grace was given", started_at.as_nanos());
    }
    Ok(FailoverGrace {
        from: from_stamp,
        until,
        started_at: has_started.then_some(started_at),
    })
}

/// Reads one zone. Zones are ordered by number.
pub(super) fn read_zone(from: &mut StateReader<'_>, machine: &mut Machine) -> ReadResult<()> {
    let id = ZoneId::new(from.u32()?);
    if machine.zones.keys().next_back() >= Some(&id) {
        return from.invalid_value_error(4, "a zone after the one before", id.get().into());
    }
    let zone = Zone {
        fence: Fence::new(from.counter()?),
        killed: read_killed_sessions(from)?,
        refusals: read_refusal_rows(from)?,
    };
    machine.zones.insert(id, zone);
    Ok(())
}

/// Reads the last sessions that operators ended.
fn read_killed_sessions(from: &mut StateReader<'_>) -> ReadResult<VecDeque<SessionId>> {
    let count = from.list_len(len_to_u64(KILLED_SESSIONS_MAX), "as many as are remembered")?;
    let killed = (0..count).map(|_| from.u128().map(SessionId::new));
    killed.collect()
}

/// A zero word of the window takes only a bit in its group's mask.
fn write_applied_commands(to: &mut StateWriter<'_>, window: &AppliedCommands, with_status: bool) {
    to.u64(window.boot.get());
    to.u64(window.highest);
    if with_status {
        to.bool(window.unresponsive);
    }
    for words in window.seen.chunks(WORDS_PER_MASK) {
        let marks = (0..).zip(words).filter(|(_, word)| **word != 0);
        to.u64(marks.fold(0, |mask, (bit, _)| mask | 1 << bit));
        let marked = words.iter().filter(|word| **word != 0);
        marked.for_each(|word| to.u64(*word));
    }
}

/// Reads one server's window. Windows are ordered by server number.
pub(super) fn read_applied_commands(
    from: &mut StateReader<'_>,
    machine: &mut Machine,
) -> ReadResult<()> {
    let node = NodeId::new(from.u64()?);
    if machine.applied_commands.keys().next_back() >= Some(&node) {
        return from.invalid_value_error(8, "a server after the one before", node.get());
    }
    let mut window = AppliedCommands {
        boot: Boot::new(from.u64()?),
        highest: from.u64()?,
        unresponsive: from.version >= VERSION_WITH_USERS && from.bool()?,
        ..AppliedCommands::default()
    };
    for words in window.seen.chunks_mut(WORDS_PER_MASK) {
        let mask = from.u64()?;
        for (bit, word) in (0..).zip(words) {
            if mask >> bit & 1 == 1 {
                *word = from.u64()?;
                if *word == 0 {
                    return from.invalid_value_error(8, "a word that is not zero", 0);
                }
            }
        }
    }
    machine.applied_commands.insert(node, window);
    Ok(())
}

fn write_deferred_task(to: &mut StateWriter<'_>, machine: &Machine, work: DeferredTask) {
    match work {
        DeferredTask::Queue(queue) => {
            to.u8(1);
            to.record_ref(queue);
        }
        DeferredTask::Session(session) => {
            to.u8(2);
            to.record_ref(session);
        }
        DeferredTask::Review(zone, limit_id) => {
            to.u8(3);
            write_limit_review(to, machine, zone, limit_id);
        }
        DeferredTask::TaintReview(zone) => {
            to.u8(5);
            write_taint_review(to, machine, zone);
        }
        DeferredTask::DeviceSweep(zone) => {
            to.u8(6);
            pools::write_sweep(to, machine, zone);
        }
    }
}

fn write_recheck_pass(to: &mut StateWriter<'_>, machine: &Machine, recheck: &RecheckPass) {
    to.u8(RECHECK);
    pools::write_removed_users(to, &machine.removed_users);
    to.bool(recheck.rights_lost);
    to.bool(recheck.servers_lost);
    to.u64(recheck.end_id.get());
    to.u32(recheck.last_checked.0.get());
    to.u64(recheck.last_checked.1.get());
    to.bool(recheck.needs_rerun);
}

fn read_recheck_pass(from: &mut StateReader<'_>) -> ReadResult<RecheckPass> {
    Ok(RecheckPass {
        rights_lost: from.bool()?,
        servers_lost: from.bool()?,
        end_id: TicketId::new(from.u64()?),
        last_checked: (ZoneId::new(from.u32()?), TicketId::new(from.u64()?)),
        needs_rerun: from.bool()?,
    })
}

/// Reads one item of pending work. Items are in the order in which they will be done.
pub(super) fn read_deferred_task(
    from: &mut StateReader<'_>,
    machine: &mut Machine,
) -> ReadResult<()> {
    let work = match from.u8()? {
        1 => DeferredTask::Queue(from.record_ref()?),
        2 => DeferredTask::Session(from.record_ref()?),
        RECHECK
            if from.version >= VERSION_WITH_TIME_OF_DAY
                && machine.recheck.is_none()
                && machine.deferred.is_empty() =>
        {
            machine.removed_users = pools::read_removed_users(from)?;
            machine.recheck = Some(read_recheck_pass(from)?);
            return Ok(());
        }
        3 if from.version >= VERSION_WITH_TIME_OF_DAY => read_limit_review(from, machine)?,
        5 if from.version >= VERSION_WITH_OWNERS => read_taint_review(from, machine)?,
        6 if from.version >= VERSION_WITH_POOLS => pools::read_sweep(from, machine)?,
        other => {
            return from.invalid_value_error(
                1,
                "a kind of work that this version has",
                other.into(),
            );
        }
    };
    machine.deferred.push(ZoneId::default(), work);
    Ok(())
}
