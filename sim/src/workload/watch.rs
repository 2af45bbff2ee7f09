//! A client that watches what happens to locks.

use super::operation::OpKind;
use super::{Client, ClientContext};
use crate::run::coverage::Mark;
use bytes::Bytes;
use tenure_core::node::input::{ClientRequest, Query, Watch, WatchTarget};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::key::Key;
use tenure_core::query::{EventPage, EventQuery, PositionView, Scope};

/// The most events in one answer.
const EVENTS: usize = 8;
/// How long a server waits for the next event.
const WAIT_MS: u64 = 300;

impl Client {
    /// Reads the lock history from the end of the last answer on, whichever server gave it: for all
    /// locks or for one, and with or without waiting. Nothing is drawn for that, as for all reads.
    pub(super) fn read_lock_events(&mut self, key: Key, scene: &mut ClientContext<'_>) {
        if self.reads / 3 % 4 == 3
            && let Some((_, ticket)) = self.seen_waiters.last()
        {
            let request = ClientRequest::Read(Query::Position { ticket: *ticket });
            return self.start_operation(OpKind::Position, RetryIdentity::None, request, scene);
        }
        let of = if self.reads.is_multiple_of(2) {
            let prefix = Bytes::new();
            let selector = None;
            Scope::Locks { prefix, selector }
        } else {
            Scope::Lock(key)
        };
        let after = Some(self.last_event);
        let limit = EVENTS;
        let query = EventQuery { of, after, limit };
        let request = match self.reads / 3 % 4 {
            0 => ClientRequest::Read(Query::Events(query.clone())),
            1 => ClientRequest::Stale(Query::Events(query.clone())),
            _ => ClientRequest::Watch(Watch {
                what: WatchTarget::Locks(query.clone()),
                wait_ms: WAIT_MS,
            }),
        };
        self.start_operation(OpKind::Watch(query), RetryIdentity::None, request, scene);
    }

    /// A server told the position of a waiting claim.
    pub(super) fn on_queue_position(
        &mut self,
        op: u64,
        position: Option<&PositionView>,
        scene: &mut ClientContext<'_>,
    ) {
        scene
            .marks
            .hit_if(position.is_some(), Mark::ToldWhereItStands);
        if let Some(position) = position {
            let ahead = u64::try_from(position.ahead.len()).unwrap_or(u64::MAX);
            scene.checkers.errors.check(
                ahead < position.position.max(1),
                "a blocker is ahead in the queue",
                || format!("{position:?}"),
            );
        }
        self.finish_operation(op, scene);
    }

    /// A server told events of locks.
    pub(super) fn on_lock_event_page(
        &mut self,
        op: u64,
        page: &EventPage,
        scene: &mut ClientContext<'_>,
    ) {
        let Some(op) = self.finish_operation(op, scene) else {
            return;
        };
        let OpKind::Watch(query) = op.kind else {
            return;
        };
        let has_events = !page.transitions.is_empty();
        scene.marks.hit_if(has_events, Mark::ToldWhatHappened);
        scene.marks.hit_if(page.is_cut, Mark::HistoryCut);
        let is_over = !has_events && matches!(op.request.body, ClientRequest::Watch(_));
        scene.marks.hit_if(is_over, Mark::NothingHappened);
        let checkers = &mut *scene.checkers;
        checkers
            .replay
            .check_event_page(&query, page, &mut checkers.errors);
        // After an answer about one lock, the client goes on from the last answer about all locks.
        if matches!(query.of, Scope::Locks { .. }) {
            self.last_event = self.last_event.max(page.upto);
        }
    }
}
