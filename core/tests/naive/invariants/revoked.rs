//! Promises about revoked locks: no holder loses a lock while it may believe that it has it, and no
//! holder keeps it for longer than it was told.

use super::{Checked, Ledger, LiveGrant, Step, WaitingClaim, ensure};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Fence, SessionId, ZoneId};
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::answer::{Event, Loss, TakenGrant};
use tenure_core::protocol::command::{Command, Force, Lifetime, Operation};

const MS: u64 = 1_000_000;

/// A revoked grant.
pub(super) struct Revocation {
    /// The end of the grant. No renewal moves it.
    ends: u64,
    /// Until when the holder may believe that it has the lock, by all answers that it may have got.
    valid_until: u64,
}

impl Revocation {
    /// The remaining time, as it is reported. It may be zero in the entry that reports it.
    const fn left_ms(&self, now: u64) -> u64 {
        self.ends.saturating_sub(now) / MS
    }
}

impl Ledger {
    /// Records a revocation. The end is not before what the holder may believe, and not after an
    /// earlier revocation.
    pub(super) fn on_revoked(
        &mut self,
        step: &Step<'_>,
        command: &Command,
        fence: Fence,
        remaining_ms: Option<u64>,
    ) -> Checked {
        let details = || format!("{command:?}: {remaining_ms:?} ms");
        let (now, floor, zone) = (self.now, self.grace_floor(), command.zone);
        let requested = match &command.operation {
            Operation::Force(force) if force.fence == fence => force.after_ms.map(|ms| (force, ms)),
            _ => None,
        };
        let held = self.held_mut(zone, fence);
        let held = held.filter(|held| held.life != Lifetime::Static);
        let held = held.map(|held| (held.session, held.ends));
        let (Some((force, after_ms)), Some((session, ends))) = (requested, held) else {
            return ensure(false, "only what was looked at is wanted back", details);
        };
        let is_reported = has_operator_event(step, zone, force, now, remaining_ms);
        ensure(
            is_reported,
            "the operator of a revocation is recorded",
            details,
        )?;
        let waits = self.waiting_conversion(zone, fence).is_some();
        ensure(!waits, "a revoked grant is not upgraded", details)?;
        self.record_taken(session, fence);
        let valid_until = ends.into_iter().chain(self.session_ends(session)).min();
        let Some(valid_until) = valid_until else {
            return ensure(
                false,
                "a holder that cannot be notified is not asked to release",
                details,
            );
        };
        let held = self.held_mut(zone, fence).expect("it is held");
        let mut revocation = Revocation {
            ends: valid_until.max(now + after_ms * MS),
            valid_until,
        };
        // A repeated revocation never extends the time.
        if let Some(before) = held.revocation.take() {
            revocation.ends = revocation.ends.min(before.ends);
            revocation.valid_until = before.valid_until;
        }
        if session.is_some() {
            held.ends = Some(revocation.ends.max(floor));
        }
        let left = revocation.left_ms(now);
        held.revocation = Some(revocation);
        ensure(
            remaining_ms == Some(left),
            "a revoked grant lasts as long as was said, or as its holder may believe",
            || format!("{command:?}: {remaining_ms:?} ms, and not {left}"),
        )
    }

    /// Records a renewal. A lease lasts for its ttl from now, but no renewal moves the end of a
    /// revoked grant.
    pub(super) fn on_lease_renewed(
        &mut self,
        command: &Command,
        fence: Fence,
        ttl_ms: u64,
        remaining_ms: Option<u64>,
        revoked_ms: Option<u64>,
    ) -> Checked {
        let (now, floor) = (self.now, self.grace_floor());
        let counts = self.level >= Level::SENDER_TIME;
        let Some(held) = self.held_mut(command.zone, fence) else {
            return ensure(false, "only what is held is renewed", || format!("{fence}"));
        };
        let Lifetime::Lease { ttl_ms: own } = held.life else {
            return ensure(false, "only a lease is renewed", || format!("{fence}"));
        };
        let new = match command.operation {
            Operation::Renew { ttl_ms, .. } => ttl_ms,
            _ => None,
        };
        let whole = new.unwrap_or(own);
        let requested_end = now + whole * MS;
        let mut ends = requested_end;
        if let Some(revocation) = &mut held.revocation {
            ends = ends.min(revocation.ends);
            // The answer may be lost, but a holder that requests less believes less.
            revocation.valid_until = revocation
                .valid_until
                .min(requested_end)
                .max(now + ttl_ms * MS);
        }
        // A renewal shortens a lease only if it names the renewal before it. In the earlier levels
        // its server names the end instead.
        let known = command.validity.follows.map(ClusterTime::as_nanos);
        let is_next = match counts {
            true => {
                new.is_some()
                    && held.renewals.is_some()
                    && command.validity.renewal == held.renewals
            }
            false => known.is_none() || known == held.leased_until,
        };
        held.renewals = counts.then(|| held.renewals.unwrap_or(0) + 1);
        let stays = !is_next && Some(requested_end) < held.leased_until;
        if !stays {
            held.leased_until = Some(requested_end);
            held.ends = Some(ends.max(floor));
        }
        if !stays || counts {
            held.life = Lifetime::Lease { ttl_ms: whole };
        }
        ensure(
            remaining_ms.is_some() == (stays && counts),
            "a renewal tells if the end stays later",
            || format!("{fence}: {remaining_ms:?}"),
        )?;
        let left = held
            .revocation
            .as_ref()
            .map(|revocation| revocation.left_ms(now));
        ensure(
            ttl_ms == ends.saturating_sub(now) / MS && revoked_ms == left,
            "a renewal gives a ttl, or what is left of what is wanted back",
            || format!("{fence}: {ttl_ms} ms and {revoked_ms:?}, of {left:?}"),
        )
    }

    /// Checks that the holder of a revoked grant loses it only after it stopped believing in it.
    pub(super) fn check_validity_ended(&self, held: &LiveGrant, loss: &Loss) -> Checked {
        let valid_until = held
            .revocation
            .as_ref()
            .map_or(0, |revocation| revocation.valid_until);
        let hard = *loss != Loss::Expired;
        ensure(
            hard || valid_until <= self.now,
            "no grant ends while its holder may believe in it",
            || format!("{}: {valid_until}, {}", held.fence, self.now),
        )
    }

    /// A client without a connection believes in its locks only as long as its session lasts.
    pub(super) fn cap_validity(&mut self, session: SessionId, ends: u64) {
        let own = self.held.iter_mut();
        let own = own.filter(|held| held.session == Some(session));
        for revocation in own.filter_map(|held| held.revocation.as_mut()) {
            revocation.valid_until = revocation.valid_until.min(ends);
        }
    }

    /// Records a grant that a session must be told about until it releases the grant.
    pub(super) fn record_taken(&mut self, session: Option<SessionId>, fence: Fence) {
        let mut sessions = self.sessions.iter_mut();
        if let Some(session) = sessions.find(|one| Some(one.id) == session)
            && !session.taken.contains(&fence)
        {
            session.taken.push(fence);
        }
    }

    pub(super) fn forget_taken(&mut self, session: Option<SessionId>, fence: Fence) {
        let mut sessions = self.sessions.iter_mut();
        if let Some(session) = sessions.find(|one| Some(one.id) == session) {
            session.taken.retain(|taken| *taken != fence);
        }
    }

    /// Checks that a keep-alive reports all taken and revoked grants, with their remaining time.
    pub(super) fn check_taken_reported(
        &mut self,
        zone: ZoneId,
        session: SessionId,
        reported: &[TakenGrant],
    ) -> Checked {
        let now = self.now;
        let mut all = self.sessions.iter();
        let alive = all.find(|one| one.id == session).expect("it lives");
        let (lives, fences) = (alive.ends, alive.taken.clone());
        let mut taken = Vec::new();
        for fence in fences {
            let held = self.held_mut(zone, fence);
            let revocation = held.and_then(|held| held.revocation.as_mut());
            let remaining_ms = revocation
                .as_ref()
                .map_or(0, |revocation| revocation.left_ms(now));
            if let Some(revocation) = revocation {
                let reported_end = lives.min(now + remaining_ms * MS);
                revocation.valid_until = revocation.valid_until.max(reported_end);
            }
            taken.push(TakenGrant {
                fence,
                remaining_ms,
            });
        }
        ensure(taken == reported, "a session hears what was taken", || {
            format!("{taken:?}, and is told {reported:?}")
        })
    }
}

/// Whether the event for every server names the operator and the reason.
fn has_operator_event(
    step: &Step<'_>,
    zone: ZoneId,
    force: &Force,
    now: u64,
    remaining_ms: Option<u64>,
) -> bool {
    step.events.iter().any(|event| match event {
        Event::Revoked {
            zone: of,
            keys,
            fence,
            until,
            cause,
        } => {
            let left = until.as_nanos().saturating_sub(now) / MS;
            (*of, *fence, Some(left)) == (zone, force.fence, remaining_ms)
                && keys.contains(&force.key)
                && *cause == force.cause
        }
        _ => false,
    })
}

/// Whether the grant of a conversion was revoked in this entry, and that was reported before the
/// conversion ended.
pub(super) fn was_revoked_before(step: &Step<'_>, waiting: &WaitingClaim) -> bool {
    let is_end =
        |event: &&Event| matches!(event, Event::Ended { ticket, .. } if *ticket == waiting.id);
    let mut before = step.events.iter().take_while(|event| !is_end(event));
    before.any(|event| match event {
        Event::Revoked { zone, fence, .. } => {
            *zone == waiting.zone && Some(*fence) == waiting.converts
        }
        _ => false,
    })
}
