//! Servers of a later version send what this client does not know.

use super::*;
use crate::node::input::{Query, Watch, WatchTarget};
use crate::node::output::{LogPoint, QueryResult};
use crate::query::{
    Claim, Claimant, DetailedEventPage, EventId, EventPage, EventQuery, HolderView, LockEvent,
    LockEventKind, LockView, Scope,
};
use crate::wire::client::{ServerMessage, opcodes};
use crate::wire::codes;

impl World {
    /// The server answers with another value in a register of one byte.
    fn answer_with(&mut self, reply: &Reply, register: u16, known: u8, value: u8) {
        let number = self.requests.remove(0).number;
        let (link, connection) = self.connection.as_mut().unwrap();
        let (link, mut out) = (*link, BytesMut::new());
        assert!(connection.write_reply(&config(), number, reply, &mut out));
        let [high, low] = register.to_be_bytes();
        let at = out.windows(3).position(|three| three == [high, low, known]);
        out[at.expect("the answer sets it") + 2] = value;
        let bytes = out.freeze();
        self.step(Input::Received { link, bytes });
    }
}

fn holder() -> World {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    world.take_outputs();
    world
}

#[test]
fn an_event_of_a_new_kind_is_stepped_over() {
    let mut world = holder();
    let moment = |number| EventId {
        slot: Slot::new(9),
        number,
    };
    let transition = |number, kind| LockEvent {
        moment: moment(number),
        stamp: ClusterTime::ZERO,
        key: path(),
        what: kind,
        claim: Claim::Grant(FENCE),
        mode: Mode::Exclusive,
        delay_ms: 0,
        holder: Bytes::new(),
        cause: None,
    };
    let call = world.call(ClientCall::Request(ClientRequest::Watch(Watch {
        what: WatchTarget::Locks(EventQuery {
            of: Scope::Lock(path()),
            after: Some(moment(0)),
            limit: 10,
        }),
        wait_ms: 15_000,
    })));
    let known = transition(2, LockEventKind::Granted);
    let page = EventPage {
        transitions: vec![transition(1, LockEventKind::Written), known.clone()],
        upto: moment(2),
        is_cut: false,
    };
    let (slot, stamp) = (Slot::new(9), ClusterTime::ZERO);
    let of_user = |name: &'static str| Claimant {
        user: name.into(),
        owner: "qa".into(),
    };
    let page = DetailedEventPage::new(page, vec![of_user("ann"), of_user("bob")]);
    world.answer_with(
        &Reply::Read(LogPoint { slot, stamp }, QueryResult::Events(page)),
        opcodes::EVENT,
        12,
        13,
    );
    let outputs = world.take_outputs();
    let [
        Output::Answer {
            call: of,
            result: Ok(ServerMessage::Events { page, .. }),
        },
    ] = &outputs[..]
    else {
        panic!("{outputs:?}")
    };
    assert_eq!(*of, call);
    assert_eq!(Vec::from_iter(page.events()), [(&known, &of_user("bob"))]);
    assert!(page.is_cut, "its user asks how the lock is");
    assert_eq!(world.servers.len(), 1);
    assert!(world.validity_ms().is_some());
}

#[test]
fn a_query_whose_answer_is_not_understood_fails_alone() {
    let mut world = holder();
    let call = world.call(ClientCall::Request(ClientRequest::Read(Query::Inspect {
        key: path(),
    })));
    let view = LockView {
        key: path(),
        holders: vec![HolderView {
            user: Bytes::new(),
            owner: Bytes::new(),
            holder: Bytes::new(),
            mode: Mode::Shared,
            fence: FENCE,
            session: None,
            held_ms: 1,
            remaining_ms: None,
            revoked_ms: None,
            entered: 0,
            others: vec![],
        }],
        delays: vec![],
        waiters: vec![],
        waiting: 0,
        card: None,
        tainted_prefix: None,
    };
    let (slot, stamp) = (Slot::new(9), ClusterTime::ZERO);
    world.answer_with(
        &Reply::Read(LogPoint { slot, stamp }, QueryResult::Lock(view)),
        opcodes::LOCK_MODE,
        1,
        99,
    );
    match failure_of(&world, call) {
        Some(Failed::Rejected(no)) => assert_eq!(no.code, codes::UNSUPPORTED.number),
        other => panic!("{other:?}"),
    }
    assert_eq!(world.servers.len(), 1);
}
