//! The event history that servers report: it tells what happened, without gaps.

use crate::check::Violations;
use crate::check::log_replay::LogReplay;
use crate::workload::ZONE;
use tenure_core::base::feature_level::Level;
use tenure_core::config::PermittedLocks;
use tenure_core::protocol::answer::Event;
use tenure_core::protocol::command::Cause;
use tenure_core::query::{
    EventId, EventPage, EventQuery, LockEvent, LockEventKind, list_lock_events,
};

impl LogReplay {
    /// Below level 4, a server that restarts while a session's locks are freed cannot tell who killed it.
    pub(in crate::check::log_replay) fn record_unsaved_kill_causes(
        &mut self,
        level: Level,
        events: &[Event],
    ) {
        if level >= Level::VERSION_0_3 {
            return;
        }
        for event in events {
            if let Event::SessionKilled { cause, .. } = event {
                self.past.unsaved_kill_causes.push(cause.clone());
            }
        }
    }

    /// A client got a page of the history of some locks.
    pub fn check_event_page(&self, query: &EventQuery, page: &EventPage, errors: &mut Violations) {
        let query_after = query.after.unwrap_or_default();
        let first = page.transitions.first().map(|first| first.moment);
        let after = match first {
            // The server may have forgotten earlier events. It says so.
            Some(first) if page.is_cut => EventId {
                number: first.number - 1,
                ..first
            },
            _ => query_after,
        };
        errors.check(
            page.upto >= query_after,
            "a watcher never goes back",
            || format!("after {query_after}, upto {}", page.upto),
        );
        let truth = list_lock_events(
            &self.machine,
            ZONE,
            &EventQuery {
                of: query.of.clone(),
                after: Some(after),
                limit: page.transitions.len() + 1,
            },
            &PermittedLocks::ALL,
        );
        if truth.is_cut || page.is_cut && first.is_none() {
            return;
        }
        let truth = truth.transitions.into_iter();
        let mut truth: Vec<LockEvent> = truth.filter(|one| one.moment <= page.upto).collect();
        for (event, told) in truth.iter_mut().zip(&page.transitions) {
            let is_unsaved = |cause: &mut Cause| self.past.unsaved_kill_causes.contains(cause);
            if told.cause.is_none()
                && matches!(told.what, LockEventKind::Killed | LockEventKind::Left)
            {
                event.cause.take_if(is_unsaved);
            }
        }
        errors.check(
            truth == page.transitions,
            "what is told of the past is all that happened",
            || format!("{query:?}: told {page:?}, the log says {truth:?}"),
        );
    }
}
