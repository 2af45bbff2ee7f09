//! A holder, as a refusal shows it.

use crate::response::json_document::{BlockerBody, documents, utf8_lossy};
use std::borrow::Cow;
use tenure_core::base::ids::Fence;
use tenure_core::protocol::answer::{Blocker, Refusal};
use tenure_core::protocol::command::Mode;
use tenure_core::query::{HolderView, LockView};

/// A holder from a refusal, with what a later query has found out about it.
#[derive(Debug)]
pub(crate) struct BlockingHolder {
    blocker: Blocker,
    details: Option<HolderView>,
    /// Empty unless the refused claim has several locks.
    locks: Vec<String>,
}

impl BlockingHolder {
    pub(super) const fn new(blocker: Blocker) -> Self {
        Self {
            blocker,
            details: None,
            locks: Vec::new(),
        }
    }

    pub(crate) const fn fence(&self) -> Fence {
        self.blocker.fence
    }

    pub(crate) const fn has_permits(&self) -> bool {
        matches!(self.blocker.mode, Mode::Permits { .. })
    }

    /// `view` is the answer to `Query::Holder`.
    pub(crate) fn add_details(&mut self, mut view: LockView, shows_locks: bool) {
        self.details = view.holders.pop();
        if let Some(details) = self.details.as_ref().filter(|_| shows_locks) {
            let keys = std::iter::once(&view.key).chain(&details.others);
            self.locks = keys.map(ToString::to_string).collect();
        }
    }
}

/// Removes the waiting claim for which a free device is kept, and returns its name.
pub(super) fn take_kept_for(by: &mut Vec<Blocker>) -> Option<String> {
    let waiter = by.pop_if(|blocker| blocker.is_waiter())?;
    Some(utf8_lossy(&waiter.holder).into_owned())
}

/// A refusal, as errors and dry runs show it.
pub(super) struct RefusalText {
    pub(super) detail: String,
    pub(super) holders: Vec<Blocker>,
    pub(super) kept_for: Option<String>,
}

impl RefusalText {
    pub(super) fn of(mut refusal: Refusal) -> Self {
        let kept_for = match &mut refusal {
            Refusal::Held { by } | Refusal::WaitTimeout { by } => take_kept_for(by),
            _ => None,
        };
        let kept_text = kept_for
            .as_ref()
            .map(|name| format!("a free device is kept for an earlier claim, of {name:?}"));
        let detail = match (&refusal, kept_text) {
            (Refusal::Held { .. }, Some(kept_text)) => kept_text,
            (_, Some(kept_text)) => format!("{refusal}: {kept_text}"),
            (Refusal::Owned { by }, None) if by.is_empty() => {
                "this owner already waits for the lock or pool: cancel that booking first"
                    .to_owned()
            }
            (_, None) => refusal.to_string(),
        };
        Self {
            detail,
            holders: refusal.into_holders(),
            kept_for,
        }
    }
}

documents! {
    struct BlockingHolderBody<'a> of(holder: &'a BlockingHolder) {
        #[serde(flatten)]
        blocker: BlockerBody<'a> = BlockerBody::of(&holder.blocker),
        /// The user who claimed the lock, if the client had an API key.
        user?: Cow<'a, str> = utf8_lossy(holder.details.as_ref().map_or(&[], |details| &details.user)),
        /// The owner that its claim named.
        owner?: Cow<'a, str> = utf8_lossy(holder.details.as_ref().map_or(&[], |details| &details.owner)),
        /// The time until the grant expires, unless it is renewed.
        remaining_ms?: Option<u64> = holder.details.as_ref().and_then(|details| details.remaining_ms),
        /// Its locks, if the refused claim has several.
        locks?: Vec<String> = holder.locks.clone(),
    }
}
