//! A key or a right that was acknowledged before a request arrived is not refused, unless the log has
//! removed it since. Clients do not repeat such a refusal, so a server that is behind must not give it.

use crate::check::Violations;
use crate::check::rights::{may_edit, may_lock};
use crate::run::coverage::{Mark, Marks};
use std::collections::BTreeMap;
use tenure_core::base::ids::{Slot, Tag};
use tenure_core::config::{
    Enforcement, KeyHash, Principal, Rights, SharedConfig, Unauthenticated, Verb,
};
use tenure_core::node::input::{ClientRequest, Request};
use tenure_core::node::output::{DeniedTarget, Failure};
use tenure_core::protocol::tag_edit::TagEdit;

#[derive(Debug)]
struct UserRequest {
    key: KeyHash,
    /// The highest slot in any answer before the request arrived.
    acknowledged: Slot,
    edit: Option<Box<TagEdit>>,
}

/// The rights over time, and the requests of users.
#[derive(Debug, Default)]
pub struct RefusalChecker {
    /// The rights from each slot on at which they changed.
    versions: Vec<(Slot, Rights)>,
    requests: BTreeMap<Tag, UserRequest>,
}

impl RefusalChecker {
    /// Records the rights after the entry of `slot`.
    pub(in crate::check::log_replay) fn record_rights(
        &mut self,
        slot: Slot,
        shared: &SharedConfig,
    ) {
        let last = self.versions.last();
        if last.is_none_or(|(_, last)| last != shared.rights()) {
            self.versions.push((slot, shared.rights().clone()));
        }
    }

    /// A request arrives at a server that has applied the rights `known`.
    pub fn on_request(
        &mut self,
        tag: Tag,
        request: &Request,
        acknowledged: Slot,
        known: &Rights,
        marks: &mut Marks,
    ) {
        let Principal::Key(key) = request.principal else {
            return;
        };
        let edit = match &request.body {
            ClientRequest::EditTags { edit } => Some(Box::new(edit.clone())),
            _ => None,
        };
        self.requests.insert(
            tag,
            UserRequest {
                key,
                acknowledged,
                edit,
            },
        );
        let allows = |rights: &Rights| allows_request(rights, key, &request.body);
        let is_behind = self.holds_since(acknowledged, allows) && !allows(known);
        marks.hit_if(is_behind, Mark::RightUnknownAtServer);
    }

    /// A server fails a request.
    pub fn on_failed(&mut self, tag: Tag, failure: &Failure, errors: &mut Violations) {
        let Some(request) = self.requests.remove(&tag) else {
            return;
        };
        let is_wrong = |rights: &Rights| match failure {
            Failure::Unauthenticated(Unauthenticated::UnknownKey) => {
                user_of(rights, request.key).is_some()
            }
            Failure::Forbidden(forbidden) if request.edit.is_some() => request
                .edit
                .iter()
                .any(|edit| may_edit(rights, &forbidden.user, edit)),
            Failure::Forbidden(forbidden) if forbidden.verb == Verb::Lock => {
                matches!(&forbidden.target, DeniedTarget::Lock(lock) if may_lock(rights, &forbidden.user, lock))
            }
            _ => false,
        };
        errors.check(
            !self.holds_since(request.acknowledged, is_wrong),
            "an acknowledged key or right is not refused",
            || format!("{failure:?} after slot {}", request.acknowledged),
        );
    }

    /// Whether the rights at `slot` and all later ones fulfil a condition.
    pub(in crate::check::log_replay) fn holds_since(
        &self,
        slot: Slot,
        condition: impl Fn(&Rights) -> bool,
    ) -> bool {
        let later = self.versions.partition_point(|(from, _)| *from <= slot);
        later.checked_sub(1).is_some_and(|first| {
            self.versions[first..]
                .iter()
                .all(|(_, rights)| condition(rights))
        })
    }
}

fn user_of(rights: &Rights, key: KeyHash) -> Option<&str> {
    let record = rights.keys().iter().find(|record| record.hash == key)?;
    Some(&record.user)
}

/// Whether the key is known, and for a claim whether its user may have the locks.
fn allows_request(rights: &Rights, key: KeyHash, request: &ClientRequest) -> bool {
    user_of(rights, key).is_some_and(|user| match request {
        ClientRequest::Acquire(acquire) if rights.enforcement() == Enforcement::On => acquire
            .parts
            .iter()
            .all(|part| may_lock(rights, user, &part.key)),
        _ => true,
    })
}
