//! A client that lists locks.

use super::operation::OpKind;
use super::{Client, ClientContext};
use crate::run::coverage::Mark;
use tenure_core::base::ids::Slot;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::query::{Listing, Page};

/// The most locks in one page of a list.
const LISTED: usize = 64;

impl Client {
    pub(super) fn list_locks(&mut self, scene: &mut ClientContext<'_>) {
        let limit = LISTED;
        let listing = Listing {
            limit,
            ..Listing::default()
        };
        let request = ClientRequest::Read(Query::List(listing));
        self.start_operation(OpKind::Inspect, RetryIdentity::None, request, scene);
    }

    /// A page of a list was answered. Each of its locks is checked like a single read.
    pub(super) fn on_list_page(
        &mut self,
        op: u64,
        page: &Page,
        began: Slot,
        slot: Slot,
        scene: &mut ClientContext<'_>,
    ) {
        let Some(asked) = self.ops.get(&op) else {
            return;
        };
        if let ClientRequest::Read(Query::Pool(_)) = asked.request.body {
            self.finish_operation(op, scene);
            return self.on_pool_page(page, began, slot, scene);
        }
        scene.marks.hit_if(page.locks.len() > 1, Mark::Listed);
        let keys = page.locks.iter().map(|lock| &lock.key);
        scene.checkers.errors.check(
            keys.is_sorted_by(|one, next| one < next),
            "a list tells each lock once, in their order",
            || format!("{page:?}"),
        );
        for lock in &page.locks {
            self.on_lock_read(lock, began, slot, scene);
        }
        self.finish_operation(op, scene);
    }
}
