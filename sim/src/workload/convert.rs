//! A client that converts a lock to another mode, or to another number of permits. As soon as it
//! asks, it relies only on what both modes allow, because the conversion may take effect long
//! before the answer arrives.

use super::operation::{Op, OpKind};
use super::{Client, ClientAction, ClientContext, HeldGrant, WakeReason, ZONE, lease_validity_ns};
use crate::Nanos;
use crate::check::lease_validity::ReceivedGrant;
use crate::check::lock_holders::with_converted_part;
use crate::scenario::MS;
use tenure_core::base::ids::Fence;
use tenure_core::node::input::{ClientRequest, Convert, Token};
use tenure_core::protocol::answer::{Answer, Grant, Refusal};
use tenure_core::protocol::command::{Lifetime, Mode};
use tenure_core::protocol::key::KeyKind;
use tenure_core::protocol::lock_set::{LockSet, Part};

/// The modes that are converted into each other, from the weakest to the strongest.
const LADDER: [Mode; 4] = [
    Mode::Null,
    Mode::ConcurrentRead,
    Mode::Shared,
    Mode::Exclusive,
];
/// How often a client asks for a stronger mode, if there is one.
const MORE_PPM: u64 = 800_000;
/// How often a client waits for a stronger mode, and how long, in milliseconds.
const WAIT_PPM: u64 = 500_000;
const WAIT_MS: (u64, u64) = (50, 2_000);
/// When a renewal is due during a conversion, the client tries it again after this time.
const RENEW_AFTER: Nanos = 100 * MS;

/// A grant and the modes to which the client asked to convert it.
#[derive(Clone, Debug)]
pub(super) struct Conversion {
    held: HeldGrant,
    to: LockSet,
}

impl Conversion {
    pub(super) const fn locks(&self) -> &LockSet {
        &self.to
    }

    pub(super) const fn fence(&self) -> Fence {
        self.held.fence
    }
}

/// Whether a grant may be converted: it is for plain locks, not re-entrant, and ends with its lease
/// or session, so that no grant is left if the result stays unknown.
fn is_convertible(held: &HeldGrant) -> bool {
    let ends = matches!(held.life, Lifetime::Lease { .. } | Lifetime::Session);
    let is_plain = held.parts.iter().all(|it| it.key.kind() == KeyKind::Plain);
    // A repeated answer shows the present capacity, which may have been lowered below the grant's permits.
    let fits = |part: &Part| !matches!(part.mode, Mode::Permits { n, capacity } if n > capacity);
    ends && is_plain
        && held.parts.iter().all(fits)
        && held.entries == 0
        && !held.releasing
        && !held.forgotten
}

impl Client {
    /// Converts a held lock from time to time. Returns whether it did.
    pub(super) fn maybe_convert(&mut self, scene: &mut ClientContext<'_>) -> bool {
        if !self.convert_rand.chance(self.knobs.convert_ppm) {
            return false;
        }
        let closing = self.is_closing_session();
        if !closing && self.maybe_convert_to_same(scene) {
            return true;
        }
        let Some(at) = self.held.iter().position(is_convertible) else {
            return false;
        };
        let part = self.held[at].parts.first().clone();
        let Some((mode, is_less)) = self.random_other_mode(part.mode).filter(|_| !closing) else {
            return false;
        };
        // A late conversion to the present mode would undo this one, under another fencing token.
        if is_less && self.same_mode_conversions.contains(&self.held[at].fence) {
            return false;
        }
        let part = Part { mode, ..part };
        let waits = !is_less && self.convert_rand.chance(WAIT_PPM);
        let wait_ms = if waits {
            self.convert_rand.log_uniform(WAIT_MS.0, WAIT_MS.1)
        } else {
            0
        };
        let held = self.held.remove(at);
        if is_less {
            self.rely_on_weaker_mode(&held, &part, scene);
        }
        let to = with_converted_part(&held.parts, &part);
        let proof = &held.proof;
        let request = ClientRequest::Convert(Convert {
            parts: to.clone(),
            fence: held.fence,
            session: proof.session,
            token: proof.token,
            bound: None,
            wait_ms,
        });
        let name = self.next_identity();
        let change = Conversion { held, to };
        self.start_operation(OpKind::Convert(Box::new(change)), name, request, scene);
        true
    }

    /// While a conversion waits, asks for the modes that the client has already. That changes
    /// nothing, whatever happens to the other request. Returns whether it did.
    fn maybe_convert_to_same(&mut self, scene: &mut ClientContext<'_>) -> bool {
        let waiting = self.ops.values().find_map(|op| match &op.kind {
            OpKind::Convert(change) if op.ticket.is_some() => Some(change.held.clone()),
            _ => None,
        });
        let Some(held) = waiting else { return false };
        let request = ClientRequest::Convert(Convert {
            parts: held.parts,
            fence: held.fence,
            session: held.proof.session,
            token: held.proof.token,
            bound: None,
            wait_ms: 0,
        });
        let name = self.next_identity();
        self.same_mode_conversions.push(held.fence);
        self.start_operation(OpKind::ConvertToSame(held.fence), name, request, scene);
        true
    }

    pub(super) fn on_converted_to_same(&mut self, fence: Fence) {
        let conversions = &mut self.same_mode_conversions;
        if let Some(at) = conversions.iter().position(|other| *other == fence) {
            conversions.swap_remove(at);
        }
    }

    /// Another mode or number of permits, and whether it is weaker.
    fn random_other_mode(&mut self, had: Mode) -> Option<(Mode, bool)> {
        if let Mode::Permits { n: had, capacity } = had {
            let others = capacity.checked_sub(1).filter(|others| *others > 0)?;
            let n = self.convert_rand.range(1, others.into()) as u32;
            let n = if n < had { n } else { n + 1 };
            return Some((Mode::Permits { n, capacity }, n < had));
        }
        let had = LADDER.iter().position(|mode| *mode == had)?;
        let strength = self.random_other_mode_index(had);
        Some((LADDER[strength], strength < had))
    }

    /// Mostly a stronger mode: most locks are taken in the strongest one, and the client wants that
    /// back.
    fn random_other_mode_index(&mut self, had: usize) -> usize {
        let above = LADDER.len() - 1 - had;
        let is_above = above > 0 && (had == 0 || self.convert_rand.chance(MORE_PPM));
        if is_above {
            had + 1 + self.convert_rand.index(above)
        } else {
            self.convert_rand.index(had)
        }
    }

    fn rely_on_weaker_mode(&self, held: &HeldGrant, part: &Part, scene: &mut ClientContext<'_>) {
        let checkers = &mut *scene.checkers;
        checkers.validity.on_downgraded(ZONE, held.fence, part);
        checkers
            .calls
            .on_downgrade_requested(self.index, &part.key, scene.now, held.fence, part.mode);
    }

    /// Whether a grant is being converted.
    pub(super) fn is_converting(&self, fence: Fence) -> bool {
        let is_it =
            |op: &Op| matches!(&op.kind, OpKind::Convert(change) if change.held.fence == fence);
        self.ops.values().any(is_it)
    }

    /// Renews a grant after its conversion.
    pub(super) fn renew_converted(&self, fence: Fence, scene: &mut ClientContext<'_>) {
        if self.is_converting(fence) {
            let at = scene.now + RENEW_AFTER;
            let reason = WakeReason::Renew { fence };
            scene.actions.push(ClientAction::Wake { at, reason });
        }
    }

    /// The client closes its session, which also ends the grants that are being converted.
    pub(super) fn stop_converting(&self, scene: &mut ClientContext<'_>) {
        for op in self.ops.values() {
            if let OpKind::Convert(change) = &op.kind
                && change.held.life == Lifetime::Session
            {
                scene
                    .checkers
                    .validity
                    .on_abandoned(ZONE, change.held.fence);
            }
        }
    }

    /// A conversion was answered, and the client believes in its result.
    pub(super) fn on_converted(
        &mut self,
        change: &Conversion,
        answer: &Answer,
        token: Option<Token>,
        first_sent: u64,
        scene: &mut ClientContext<'_>,
    ) {
        let held = &change.held;
        match answer {
            Answer::Granted(grant) => {
                if let Some(token) = token {
                    self.on_upgraded(held, grant, token, first_sent, scene);
                }
            }
            Answer::Converted { .. } => self.on_converted_in_place(held, &change.to, scene),
            Answer::Refused(Refusal::NotHeld) => {
                let errors = &mut scene.checkers.errors;
                let local = self.clock.read(scene.now).as_nanos() + errors.clock_slack;
                let is_over = held.until <= local || !self.is_grant_session_open(held);
                errors.check(
                    is_over || scene.checkers.validity.is_forced(ZONE, held.fence),
                    "nothing ends while its holder relies on it",
                    || format!("{} was not held when it was converted", held.fence),
                );
            }
            Answer::Refused(
                Refusal::Held { .. }
                | Refusal::WaitTimeout { .. }
                | Refusal::UpgradeDeadlock { .. }
                | Refusal::Deadlock { .. }
                | Refusal::HasCapacity { .. }
                | Refusal::Revoked
                | Refusal::Cancelled
                | Refusal::ZoneClosed,
            ) => self.on_converted_in_place(held, &held.parts, scene),
            // Another attempt may still take effect, so the client lets the grant expire.
            _ => {}
        }
    }

    /// Whether the grant's session, if it lives with one, is still open for the client.
    fn is_grant_session_open(&self, held: &HeldGrant) -> bool {
        let session = self.session.as_ref().filter(|session| !session.closing);
        let is_its = session.is_some_and(|session| Some(session.id) == held.proof.session);
        held.life != Lifetime::Session || is_its
    }

    /// The client has a new grant, for the remaining life of the old one.
    fn on_upgraded(
        &mut self,
        held: &HeldGrant,
        grant: &Grant,
        token: Token,
        first_sent: u64,
        scene: &mut ClientContext<'_>,
    ) {
        if held.life == Lifetime::Session {
            return self.record_held_grant(grant, token, first_sent, scene);
        }
        let left = grant.remaining_ms.map_or(0, lease_validity_ns);
        let until = held.until.max(first_sent.saturating_add(left));
        self.rely_on_grant(grant, token, until, scene);
    }

    /// The client has the same grant, with these parts.
    fn on_converted_in_place(
        &mut self,
        held: &HeldGrant,
        parts: &LockSet,
        scene: &mut ClientContext<'_>,
    ) {
        if !self.is_grant_session_open(held) {
            return;
        }
        let until = self.valid_until(scene, held.until);
        let errors = &mut scene.checkers.errors;
        let beliefs = &mut scene.checkers.validity;
        let received = ReceivedGrant {
            id: (ZONE, held.fence),
            parts,
            until,
        };
        beliefs.on_grant_received(scene.now, self.index, received, errors);
        self.held.push(HeldGrant {
            parts: parts.clone(),
            ..held.clone()
        });
    }
}
