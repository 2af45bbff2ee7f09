//! Compares what servers say about the log with the log.

use super::super::Violations;
use super::LogReplay;
use crate::hardware::clock::DRIFT_PPM_MAX;
use tenure_core::base::ids::{Boot, NodeId, Slot};
use tenure_core::base::time::ClusterTime;
use tenure_core::config::{self, ConfigRelation};
use tenure_core::machine::{Machine, StateScope};
use tenure_core::protocol::answer::{Answer, Event, Refusal};
use tenure_core::protocol::command::Mode;

pub(super) mod effects_match_answers;
pub(super) mod grants_match_claims;
pub(super) mod outdated_refusals;

impl LogReplay {
    /// Checks that the configuration of a server is one that the log produced.
    pub fn check_config_version(
        &self,
        index: usize,
        mark: config::ConfigVersion,
        errors: &mut Violations,
    ) {
        let standing = self.machine.shared_config().relation_of(mark);
        let is_known = matches!(standing, ConfigRelation::Same | ConfigRelation::Behind);
        errors.check(
            is_known,
            "every configuration is one that the log made",
            || format!("server {} is at {mark}: {standing:?}", index + 1),
        );
    }

    /// Checks the machine of a server. Every machine must have the same configuration and time as
    /// the log, and a full one also the same rolling digest.
    pub fn check_server_machine(&self, server: usize, machine: &Machine, errors: &mut Violations) {
        let slot = machine.applied();
        let Some(index) = slot.get().checked_sub(1) else {
            return;
        };
        let Some(mine) = self.slots.get(index as usize) else {
            errors.record(
                "applied only what is chosen",
                format!("server {} applied {slot}", server + 1),
            );
            return;
        };
        let detail = || format!("server {} at slot {slot}", server + 1);
        let is_full = machine.scope() == StateScope::Full;
        let is_same = !is_full || mine.digest == machine.digest();
        errors.check(is_same, "equal logs give equal digests", detail);
        let known = (
            machine.shared_config().version(),
            machine.stamp(),
            machine.last_leader_start(),
        );
        let is_same = known == (mine.config_version, mine.stamp, mine.started);
        errors.check(is_same, "equal logs give equal configurations", detail);
    }

    /// A server answers a client with `answer`, decided at `slot`.
    pub fn on_reply(
        &mut self,
        node: NodeId,
        boot: Boot,
        slot: Slot,
        answer: &Answer,
        errors: &mut Violations,
    ) {
        self.reads.answered = self.reads.answered.max(slot);
        let index = slot.get().saturating_sub(1) as usize;
        let Some(applied) = self.slots.get(index) else {
            errors.record(
                "nothing is acknowledged before it is chosen",
                format!("slot {slot}"),
            );
            return;
        };
        let is_logged = applied.events.iter().any(|event| match event {
            Event::Answered {
                command_id,
                answer: other,
            } => command_id.node == node && command_id.boot == boot && is_told_as(other, answer),
            Event::Ended { answer: other, .. } => is_told_as(other, answer),
            Event::Offered { .. }
            | Event::PassedOver { .. }
            | Event::Lost { .. }
            | Event::SessionExpired { .. }
            | Event::Revoked { .. }
            | Event::SessionKilled { .. } => false,
        });
        let is_logged = is_logged || self.is_logged_offer(answer, index);
        let is_over = *answer == Answer::Refused(Refusal::Over);
        let is_logged = is_logged || is_over && self.has_ended_item_attempt(&applied.events);
        errors.check(is_logged, "what is acknowledged is in the log", || {
            format!(
                "server {node} answered {answer:?}; slot {slot} did {:?}",
                applied.events
            )
        });
        self.grants.on_reply(slot, answer, errors);
        if let Answer::Granted(grant) = answer {
            self.static_grants.on_delivered(grant);
        }
    }

    /// A server that installs a snapshot tells of the offers in the entries that it has skipped.
    fn is_logged_offer(&self, answer: &Answer, last_index: usize) -> bool {
        let Answer::Offered { ticket } = *answer else {
            return false;
        };
        let mut entries = self.slots[..=last_index].iter().rev();
        let prompts = [Event::Offered { ticket }, Event::PassedOver { ticket }];
        entries.any(|it| it.events.iter().any(|event| prompts.contains(event)))
    }

    /// A leader proposes at agreed time `stamp`, which must not be ahead of true time.
    pub fn check_stamp_not_ahead(&mut self, stamp: ClusterTime, errors: &mut Violations) {
        self.deadlines.on_proposed(stamp, errors.now);
        let drift_ppm = DRIFT_PPM_MAX.unsigned_abs();
        let (began, base) = *self.first_stamp.get_or_insert((errors.now, stamp));
        let elapsed = errors.now - began;
        let drift = elapsed / 1_000_000 * drift_ppm;
        let most = elapsed + drift + 1_000_000 + errors.clock_slack;
        let agreed = stamp.since(base).as_nanos() as u64;
        errors.check(
            agreed <= most,
            "agreed time is never ahead of true time",
            || {
                format!(
                    "{} ms agreed in {} ms",
                    agreed / 1_000_000,
                    elapsed / 1_000_000
                )
            },
        );
    }
}

/// Whether an answer is the logged one, perhaps without what its user may not see: the names of some
/// holders of permits, or the steps of a deadlock after the first.
fn is_told_as(logged: &Answer, told: &Answer) -> bool {
    if let Answer::Refused(Refusal::Deadlock { by: cycle }) = logged
        && let Answer::Refused(Refusal::Deadlock { by: shown }) = told
    {
        return shown == cycle || cycle.get(..1) == Some(shown);
    }
    let mut expected = logged.clone();
    if let Answer::Refused(Refusal::Limited { by, .. } | Refusal::WaitTimeout { by }) =
        &mut expected
        && let Answer::Refused(refusal) = told
    {
        for (blocker, shown) in by.iter_mut().zip(refusal.clone().into_holders()) {
            if shown.holder.is_empty() && matches!(shown.mode, Mode::Permits { .. }) {
                blocker.holder.clear();
            }
        }
    }
    expected == *told
}
