//! Asks the servers who held locks at random moments and who waited, in the steps of the HTTP routes: the
//! node gives the live claims, and a little later the store adds the ended ones and says what it covers.

use crate::Nanos;
use crate::check::log_replay::{Holders, Waiters, true_time_of_day};
use crate::run::coverage::Mark;
use crate::scenario::MS;
use crate::workload::ZONE;
use crate::workload::membership_operator::operator_request;
use crate::world::event_queue::Event;
use crate::world::{World, lock_key};
use bytes::Bytes;
use std::time::Duration;
use tenure_core::base::ids::{Fence, Slot, Tag, TicketId};
use tenure_core::base::time::TimeOfDay;
use tenure_core::node::input::Query;
use tenure_core::node::output::{QueryResult, Reply};
use tenure_core::protocol::history_record::LogPoint;
use tenure_core::query::{
    ClaimFilter, HistoryAccess, HistoryQuery, LiveClaimQuery, LivePart, Scope,
};
use tenure_history::{Filter, Period};

/// A question to one server, with what its pages have said so far.
#[derive(Clone, Debug)]
pub(super) struct Question {
    scope: Scope,
    time: TimeOfDay,
    page_len: usize,
    holders: Holders,
    /// They are asked for after the last page of holders.
    waiters: Option<Waiters>,
    is_complete: bool,
}

/// The answer of a node, with which its store is searched.
#[derive(Debug)]
pub(in crate::world) struct PendingSearch {
    server: usize,
    start: u64,
    tag: Tag,
    access: HistoryAccess,
}

/// How far a complete history must reach.
pub(super) fn log_end(access: &HistoryAccess, now: Nanos) -> LogPoint {
    LogPoint {
        slot: access.slot,
        time: true_time_of_day(now).max(access.time.unwrap_or_default()),
    }
}

impl World {
    /// The time of an entry, or the millisecond before or after it. A later entry was answered already, so
    /// the holders of that time can't change any more.
    pub(super) fn draw_past_time(&mut self) -> Option<TimeOfDay> {
        let replay = &self.checkers.replay;
        let rand = &mut self.histories.rand;
        let last = replay.reads.answered;
        let slot = Slot::new(last.get() - rand.log_uniform(1, last.get() + 1).min(last.get()));
        let time = replay.entry_times.time_of(slot);
        let time = time.plus(Duration::from_millis(rand.below(3)));
        let time = time.minus(Duration::from_millis(1));
        (time < replay.entry_times.time_of(last)).then_some(time)
    }

    pub(super) fn ask_all_servers(&mut self) {
        if self
            .plan
            .host
            .history
            .is_some_and(|it| it.asks_about_periods)
        {
            return self.ask_about_period();
        }
        let Some(time) = self.draw_past_time() else {
            return;
        };
        let rand = &mut self.histories.rand;
        let question = Question {
            scope: match rand.chance(300_000) {
                true => Scope::Lock(lock_key(rand.index(self.plan.load.keys))),
                false => Scope::Locks {
                    prefix: Bytes::new(),
                    selector: None,
                },
            },
            time,
            page_len: rand.log_uniform(1, 30) as usize,
            holders: Holders::new(),
            waiters: None,
            is_complete: true,
        };
        for index in 0..self.servers.len() {
            self.ask_for_page(index, question.clone(), LivePart::Grants(Fence::default()));
        }
    }

    fn ask_for_page(&mut self, index: usize, question: Question, part: LivePart) {
        let live = LiveClaimQuery {
            filter: ClaimFilter::default(),
            began: TimeOfDay::ZERO..=question.time,
            part,
            limit: question.page_len,
        };
        if let Some(tag) = self.send_history_query(index, question.scope.clone(), live) {
            self.histories.questions.insert(tag, question);
        }
    }

    /// `None` if the server does not run.
    pub(super) fn send_history_query(
        &mut self,
        index: usize,
        scope: Scope,
        live: LiveClaimQuery,
    ) -> Option<Tag> {
        let process = self.servers[index].process_ref()?;
        let times = &self.checkers.replay.entry_times;
        let has_passed = times.time_of(process.node.view().applied) > *live.began.end();
        let is_stale = has_passed && self.histories.rand.chance(500_000);
        let query = Query::History(Box::new(HistoryQuery {
            of: scope,
            live: Some(live),
        }));
        self.admin_requests += 1;
        let (tag, input) = operator_request(query.into_request(is_stale), self.admin_requests);
        self.push_input(index, input);
        Some(tag)
    }

    /// A node has answered a request. If it has refused a question, that ends.
    pub(super) fn on_history_reply(&mut self, server: usize, tag: Tag, reply: &Reply) {
        let Reply::Read(_, QueryResult::History(access)) = reply else {
            self.histories.questions.remove(&tag);
            self.histories.period_questions.remove(&tag);
            return;
        };
        let search = Box::new(PendingSearch {
            server,
            start: self.servers[server].start,
            tag,
            access: (**access).clone(),
        });
        let delay = self.histories.rand.log_uniform(10_000, 100 * MS);
        self.queue
            .push(self.now + delay, Event::HistorySearch(search));
    }

    /// Searches the store for a page, unless the server has crashed since the node's answer.
    pub(in crate::world) fn search_history(&mut self, search: PendingSearch) {
        let index = search.server;
        let access = search.access;
        let is_same_process = self.servers[index].start == search.start;
        let of_period = self.histories.period_questions.remove(&search.tag);
        if let Some(question) = of_period.filter(|_| is_same_process) {
            return self.search_period(question, &access);
        }
        let question = self.histories.questions.remove(&search.tag);
        let question = question.filter(|_| is_same_process);
        let store = self.histories.servers[index].store.as_mut();
        let Some((mut question, store)) = question.zip(store) else {
            return;
        };
        let period = Period::at(question.time);
        let filter = Filter::new(question.scope.clone(), &access);
        let mut view = store.view(ZONE);
        let end = log_end(&access, self.now);
        let next = if let Some(waiters) = &mut question.waiters {
            let page = view.find_waits(&filter, period, access.live.waits);
            for (ticket, wait) in page.claims() {
                let ends = wait.locks.values().filter_map(|it| it.end.as_ref());
                waiters.insert(*ticket, ends.map(|it| it.outcome).collect());
            }
            page.next_cursor().map(LivePart::Waits)
        } else {
            let page = view.find_grants(&filter, period, access.live.grants);
            for (fence, grant) in page.claims() {
                let holders = grant.locks.keys().map(|key| (key.clone(), *fence));
                question.holders.extend(holders);
            }
            question.waiters = page.next_cursor().is_none().then(Waiters::new);
            Some(
                page.next_cursor()
                    .map_or(LivePart::Waits(TicketId::default()), LivePart::Grants),
            )
        };
        question.is_complete &= view.coverage(end).is_complete(period.from, TimeOfDay::MAX);
        store.record_damage(&view);
        match next {
            Some(after) => self.ask_for_page(index, question, after),
            None => self.check_history_answer(index, &question),
        }
    }

    fn check_history_answer(&mut self, index: usize, question: &Question) {
        let history = &self.histories.servers[index];
        let errors = &mut self.checkers.errors;
        let time = question.time;
        let is_complete = question.is_complete;
        let replay = &self.checkers.replay;
        replay.check_past_holders(
            index,
            &question.scope,
            time,
            &question.holders,
            is_complete,
            errors,
        );
        let waiters = question.waiters.clone().unwrap_or_default();
        replay.check_past_waiters(&question.scope, time, &waiters, is_complete, errors);
        errors.check(
            is_complete || history.may_have_gaps,
            "a crash costs no history",
            || format!("server {}, {time:?}", index + 1),
        );
        self.marks.hit_if(!is_complete, Mark::HistoryIncomplete);
        if is_complete && !question.holders.is_empty() {
            self.marks.hit(Mark::HistoryComplete);
            let is_before_crash = time < history.crashed_at && !history.may_have_gaps;
            self.marks.hit_if(is_before_crash, Mark::HistorySurvived);
            let is_in_gap =
                (history.filled.after.time..history.filled.through.time).contains(&time);
            self.marks.hit_if(is_in_gap, Mark::HistoryFromPeer);
        }
    }
}
