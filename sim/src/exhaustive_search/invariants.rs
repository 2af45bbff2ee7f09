//! The properties that must hold in every state.

use super::model::{Server, World};
use std::collections::BTreeMap;
use tenure_core::base::ids::{Ballot, Slot};
use tenure_core::entry::EntryKind;
use tenure_core::replica::durable_state::Record;

pub(super) fn check_invariants(world: &World) -> Result<(), String> {
    let chosen = chosen_values(world)?;
    check_stop_sign_is_last(world, &chosen)?;
    check_later_proposals(world, &chosen)?;
    for server in &world.servers {
        check_decided_is_chosen(server, &chosen)?;
        check_no_accept_gap(server)?;
        server
            .replica
            .audit()
            .map_err(|broken| format!("a server's own invariants: {broken}"))?;
    }
    Ok(())
}

/// The chosen values, each with the lowest ballot under which it was chosen.
type ChosenValues = BTreeMap<Slot, (Ballot, u64)>;

/// The values that a majority of disks has under one ballot. There must be at most one for each
/// slot.
fn chosen_values(world: &World) -> Result<ChosenValues, String> {
    let mut votes: BTreeMap<(Slot, Ballot), (u64, usize)> = BTreeMap::new();
    for server in &world.servers {
        for record in server.durable_records() {
            if let Record::Accepted {
                ballot,
                slot,
                entry,
                ..
            } = record
            {
                let vote = votes.entry((*slot, *ballot)).or_insert((entry.hash(), 0));
                if vote.0 != entry.hash() {
                    return Err(format!(
                        "one value for one slot and ballot: {slot} under {ballot}"
                    ));
                }
                vote.1 += usize::from(voter_count(world, *ballot) > server.index);
            }
        }
    }
    let mut chosen = BTreeMap::new();
    for ((slot, ballot), (hash, voters)) in votes {
        let quorum = voter_count(world, ballot) / 2 + 1;
        if voters >= quorum && chosen.entry(slot).or_insert((ballot, hash)).1 != hash {
            return Err(format!(
                "agreement: slot {slot} has a second value under {ballot}"
            ));
        }
    }
    Ok(chosen)
}

/// The number of voters in the ballot's epoch. The last server of each epoch does not vote in the
/// next one.
fn voter_count(world: &World, ballot: Ballot) -> usize {
    let gone = usize::try_from(ballot.epoch.get().saturating_sub(1));
    world.servers.len().saturating_sub(gone.unwrap_or_default())
}

/// The stop-sign lemma: an epoch ends where its stop-sign is chosen (rule 28), and only one
/// stop-sign is chosen.
fn check_stop_sign_is_last(world: &World, chosen: &ChosenValues) -> Result<(), String> {
    for record in world.servers.iter().flat_map(|server| server.records()) {
        if let Record::Accepted { slot, entry, .. } = record
            && entry.kind() == EntryKind::Stop
            && let Some((under, hash)) = chosen.get(slot)
            && *hash == entry.hash()
        {
            let mut above = chosen.range(slot.next()..);
            if let Some((other, (ballot, _))) = above.find(|(_, (it, _))| it.epoch <= under.epoch) {
                return Err(format!(
                    "nothing is chosen above a stop-sign: {slot} stops {}, and {other} is chosen under {ballot}",
                    under.epoch
                ));
            }
        }
    }
    Ok(())
}

/// Every proposal above a chosen ballot has the chosen value: P2c of Paxos Made Simple, §2.2.
fn check_later_proposals(world: &World, chosen: &ChosenValues) -> Result<(), String> {
    for record in world.servers.iter().flat_map(|server| server.records()) {
        if let Record::Accepted {
            ballot,
            slot,
            entry,
            ..
        } = record
            && let Some((under, hash)) = chosen.get(slot)
            && ballot > under
            && entry.hash() != *hash
        {
            return Err(format!(
                "a later ballot proposes what is chosen: slot {slot} was chosen under {under}, {ballot} proposes another value"
            ));
        }
    }
    Ok(())
}

fn check_decided_is_chosen(server: &Server, chosen: &ChosenValues) -> Result<(), String> {
    let mut slot = Slot::new(1);
    while slot <= server.replica.decided() {
        let held = server.replica.decided_entry(slot).map(|entry| entry.hash());
        let known = chosen.get(&slot).map(|(_, hash)| hash);
        if known.is_none() || held.is_some_and(|held| Some(&held) != known) {
            let name = server.index + 1;
            return Err(format!(
                "decided only what a majority has on disk: server {name}, slot {slot}"
            ));
        }
        slot = slot.next();
    }
    Ok(())
}

/// The accept lemma: a server accepts a slot under a ballot only if it has accepted, or knows as
/// decided, every slot between the ballot's base and this one. So what a leader learns in phase 1
/// has no hole that could hide a value (rules 1 and 2, F7).
fn check_no_accept_gap(server: &Server) -> Result<(), String> {
    let image = server.durable_records();
    let has = |slot: Slot, ballot: Ballot| {
        slot <= server.replica.decided()
            || image.iter().any(|record| match record {
                Record::Accepted {
                    slot: held,
                    ballot: under,
                    ..
                } => *held == slot && *under == ballot,
                Record::Decided { slot: held, .. } => *held == slot,
                Record::DecidedHint { upto } => slot <= *upto,
            })
    };
    for record in image {
        if let Record::Accepted {
            ballot, base, slot, ..
        } = record
        {
            let mut before = base.next();
            while before < *slot {
                if !has(before, *ballot) {
                    let name = server.index + 1;
                    return Err(format!(
                        "accepts have no hole: server {name} has slot {slot} under {ballot}, not {before}"
                    ));
                }
                before = before.next();
            }
        }
    }
    Ok(())
}
