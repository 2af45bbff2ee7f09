//! Locks that were acknowledged before all servers are killed, and that must still exist
//! afterwards.

use crate::clients::{
    AcquireOutcome, Claim, Grant, HttpClient, NativeClient, RepeatableClaim, RepeatableRequest,
    Servers,
};
use std::sync::Arc;
use std::time::Duration;
use tenure_core::base::ids::{Fence, SessionId};
use tenure_core::protocol::command::{Lifetime, Mode};

const LOCKS: u64 = 16;
const WAIT: Duration = Duration::from_secs(3600);

/// Static locks; sessions, each with its own lock and a position in the queue of a static lock; and
/// behind each a waiting claim that only has an `Idempotency-Key`.
pub(crate) struct DurableLocks {
    /// The client that took the static locks and checks them.
    owner: NativeClient,
    stands: Vec<LockWithWaiters>,
}

struct LockWithWaiters {
    lock: Grant,
    session: NativeClient,
    own: Grant,
    waiting: (u64, Claim, RepeatableClaim),
    keyed: HttpClient,
    behind: (u64, Claim, RepeatableRequest),
}

fn claim(key: String, life: Lifetime, wait: Duration) -> Claim {
    Claim {
        key,
        mode: Mode::Exclusive,
        life,
        wait,
    }
}

fn granted(ended: AcquireOutcome) -> Grant {
    match ended {
        AcquireOutcome::Granted(grant) => grant,
        AcquireOutcome::Refused(code) => panic!("refused with {code}"),
        AcquireOutcome::NoAnswer(reason) => panic!("{reason}"),
    }
}

impl DurableLocks {
    pub(crate) fn prepare(servers: &Servers, seed: u64) -> Self {
        let mut owner = NativeClient::new(servers, seed, "owner".to_owned());
        let stands = (0..LOCKS).map(|number| {
            let name = |kind: &str| format!("{kind}{number}");
            let lock = claim(format!("static/{number}"), Lifetime::Static, Duration::ZERO);
            let lock = granted(owner.acquire(&lock).0);
            let mut session = NativeClient::new(servers, seed, name("session"));
            session
                .open_session(&name("keeps"))
                .expect("a session opens");
            let own = claim(format!("own/{number}"), Lifetime::Session, Duration::ZERO);
            let own = granted(session.acquire(&own).0);
            let waits = claim(lock.key.clone(), Lifetime::Session, WAIT);
            let (ticket, again) = session.queue(&waits).expect("it waits");
            // A client that was told to ask again may be away for longer than one that was
            // disconnected.
            let mut keyed = HttpClient::new(servers, seed, name("keyed"), Arc::default());
            let lease = Lifetime::Lease { ttl_ms: 60_000 };
            let behind = claim(lock.key.clone(), lease, WAIT);
            let (second, retry) = keyed.queue(&behind).expect("it waits");
            assert!(ticket < second, "tickets rise");
            LockWithWaiters {
                lock,
                session,
                own,
                waiting: (ticket, waits, again),
                keyed,
                behind: (second, behind, retry),
            }
        });
        let stands = stands.collect();
        Self { owner, stands }
    }

    /// Checks that everything still exists.
    pub(crate) fn check(&mut self) {
        for stand in &mut self.stands {
            let view = self.owner.inspect(&stand.lock.key).expect("it is seen");
            let fences: Vec<Fence> = view.holders.iter().map(|held| held.fence).collect();
            assert_eq!(fences, [Fence::new(stand.lock.fence)], "{view:?}");
            let tickets: Vec<u64> = view.waiters.iter().map(|wait| wait.ticket.get()).collect();
            assert_eq!(tickets, [stand.waiting.0, stand.behind.0], "{view:?}");

            stand.session.keep_alive().expect("the session lives");
            let (id, _) = stand.session.session().expect("it is one");
            let view = self.owner.inspect(&stand.own.key).expect("it is seen");
            let held: Vec<(Fence, Option<SessionId>)> = view
                .holders
                .iter()
                .map(|held| (held.fence, held.session))
                .collect();
            assert_eq!(held, [(Fence::new(stand.own.fence), Some(id))], "{view:?}");
        }
    }

    /// Releases the static locks with their old tokens, and checks that the waiting claims get them
    /// in order.
    pub(crate) fn finish(mut self) {
        for stand in &mut self.stands {
            let released = self.owner.release(&stand.lock, true).expect("it is ours");
            assert!(!released.already, "{:?}", stand.lock);
            let (_, claim, again) = &stand.waiting;
            let first = granted(stand.session.resume_claim(claim, again));
            assert!(first.fence > stand.lock.fence, "fences rise: {first:?}");
            let (_, claim, again) = &stand.behind;
            let early = stand.session.inspect(&stand.lock.key).expect("it is seen");
            assert_eq!(
                early.waiting, 1,
                "the second waits for the first: {early:?}"
            );
            let released = stand.session.release(&first, false).expect("it is ours");
            assert!(!released.already, "{first:?}");
            let second = granted(stand.keyed.resume_claim(claim, again));
            assert!(second.fence > first.fence, "fences rise: {second:?}");
            let released = stand.session.release(&stand.own, false);
            assert!(!released.expect("it is ours").already, "{:?}", stand.own);
        }
    }
}
