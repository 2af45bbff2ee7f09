//! A third party asks whether a grant holds, by its fence or by its token.

use super::*;
use crate::base::ids::{Fence, RequestSeq, SessionId};
use crate::node::input::{Proof, Token, Verify};
use crate::node::output::{QueryResult, Verification};
use crate::protocol::answer::Grant;
use crate::protocol::lock_set::Part;
use crate::query::Verdict;

fn cluster() -> World {
    let mut world = World::new(3);
    world.run(MS * 100);
    world
}

fn path(path: &str) -> Key {
    Key::from_path(path).unwrap()
}

fn granted(world: &World, tag: Tag) -> (Grant, Token) {
    match world.reply(tag) {
        Some(Reply::Decided {
            answer: Answer::Granted(grant),
            token: Some(token),
            ..
        }) => (grant.clone(), *token),
        other => panic!("no grant: {other:?}"),
    }
}

/// The answer of the second server.
fn request_verify(world: &mut World, verify: Verify) -> Reply {
    let tag = world.submit(
        2,
        RetryIdentity::None,
        ClientRequest::Read(Query::Verify(verify)),
    );
    world.run(MS * 100);
    world.reply(tag).cloned().expect("it is answered")
}

fn verdict(world: &mut World, verify: Verify) -> Verdict {
    match request_verify(world, verify) {
        Reply::Read(_, QueryResult::Verdict(Verification { verdict, .. })) => verdict,
        other => panic!("no verdict: {other:?}"),
    }
}

/// One claim on two locks, after another claim.
fn claim(world: &mut World, client: RetryIdentity, life: Lifetime) -> (Grant, Token) {
    let part = |name| Part {
        key: path(name),
        mode: Mode::Exclusive,
    };
    let acquire = Acquire {
        holder: Bytes::from_static(b"ann"),
        ..Acquire::of(
            LockSet::new(alloc::vec![part("b"), part("a")]).unwrap(),
            life,
        )
    };
    let tag = world.submit(1, client, ClientRequest::Acquire(acquire));
    world.run(MS * 10);
    granted(world, tag)
}

#[test]
fn a_fence_or_a_token_tells_whether_a_grant_holds_any_of_its_locks() {
    let mut world = cluster();
    let before = world.nodes[&1].view().accepted;
    let (grant, token) = claim(&mut world, RetryIdentity::None, Lifetime::Static);
    let accepted = world.nodes[&1].view().accepted;
    assert!(accepted > before, "the claim is in the log");
    for name in ["a", "b"] {
        for token in [None, Some(token)] {
            let verify = Verify {
                token,
                ..Verify::fence(path(name), grant.fence)
            };
            let verdict = verdict(&mut world, verify);
            let holder = verdict.held.expect("it holds");
            assert_eq!(
                (&holder.holder[..], holder.fence),
                (&b"ann"[..], grant.fence)
            );
            assert_eq!(
                (verdict.key, verdict.highest),
                (path(name), Some(grant.fence))
            );
        }
    }
    let other = Verify::fence(path("a"), Fence::new(grant.fence.get() - 1));
    let other = verdict(&mut world, other);
    assert_eq!((other.held, other.highest), (None, Some(grant.fence)));
    assert_eq!(
        world.nodes[&1].view().accepted,
        accepted,
        "a question is no entry in the log"
    );
}

#[test]
fn a_wrong_token_is_refused() {
    let mut world = cluster();
    let (grant, token) = claim(&mut world, RetryIdentity::None, Lifetime::Static);
    let mut wrong = token;
    wrong.0[0] ^= 1;
    let (fence, none) = (grant.fence, Fence::new(grant.fence.get() + 1));
    let by_token = |key, fence, token| Verify {
        token: Some(token),
        ..Verify::fence(path(key), fence)
    };
    for key in ["a", "b"] {
        let refused = request_verify(&mut world, by_token(key, fence, wrong));
        assert_eq!(refused, Reply::Failed(Failure::BadProof), "{key}");
    }
    // For a grant that does not hold, no token is checked.
    for (key, fence, token) in [("a", none, token), ("c", fence, token), ("c", none, wrong)] {
        assert_eq!(verdict(&mut world, by_token(key, fence, token)).held, None);
    }
}

/// The token of a session's grant is bound to the session. A third party need not know which
/// session that is.
#[test]
fn a_sessions_token_is_right_without_its_session() {
    let mut world = cluster();
    let open = ClientRequest::OpenSession {
        ttl_ms: 10_000,
        identifier: Bytes::new(),
        threads: false,
        grace_ms: None,
    };
    let tag = world.submit(1, RetryIdentity::None, open);
    world.run(MS * 10);
    let Answer::SessionOpened { session, .. } = world.answer(tag).clone() else {
        panic!("no session");
    };
    let client = RetryIdentity::Session {
        id: session,
        seq: RequestSeq::new(1),
        done_through: RequestSeq::new(0),
    };
    let (grant, token) = claim(&mut world, client, Lifetime::Session);
    let by_token = |session: Option<SessionId>| Verify {
        token: Some(token),
        session,
        ..Verify::fence(path("b"), grant.fence)
    };
    assert!(verdict(&mut world, by_token(None)).held.is_some());
    let other = Some(SessionId::new(session.get() ^ 1));
    assert!(verdict(&mut world, by_token(other)).held.is_some());
}

/// A storage that gets the token of a former holder learns that the grant has ended, and not that
/// the token is wrong.
#[test]
fn the_token_of_an_ended_grant_verifies_as_not_held() {
    let mut world = cluster();
    let (grant, token) = claim(&mut world, RetryIdentity::None, Lifetime::Static);
    let proof = Proof::of(&grant, token);
    let tag = world.submit(
        3,
        RetryIdentity::None,
        ClientRequest::release(proof.clone()),
    );
    world.run(MS * 10);
    assert!(matches!(world.answer(tag), Answer::Released { .. }));
    for (key, session) in [("a", None), ("b", None), ("a", Some(SessionId::new(7)))] {
        let verify = Verify {
            key: path(key),
            session,
            ..Verify::from(proof.clone())
        };
        let ended = verdict(&mut world, verify);
        assert_eq!((ended.held, ended.highest), (None, None));
    }
}
