//! Asks the servers for the closures of random periods, page by page, and then for their statistics.

use super::questions::log_end;
use crate::check::log_replay::history::{AskedPeriod, Selection};
use crate::run::coverage::Mark;
use crate::workload::ZONE;
use crate::world::{World, lock_key};
use bytes::Bytes;
use std::collections::BTreeSet;
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::history_record::RecordReader;
use tenure_core::query::{
    ClaimFilter, ClosurePeriod, HistoryAccess, LiveClaimQuery, LivePart, Scope,
    selector_including_reserved,
};
use tenure_history::{Filter, Period, Statistics, ZoneView};

const MINUTE_MS: u64 = 60_000;
/// The share of ticks with a question. Each one reads most records of the run several times.
const QUESTION_PPM: u64 = 250_000;

/// A question to one server, with what its pages have said so far.
#[derive(Debug)]
pub(super) struct PeriodQuestion {
    asked: AskedPeriod,
    /// Divides the period into two adjacent ones.
    middle: TimeOfDay,
    part: LivePart,
    closures: Vec<ClosurePeriod>,
}

impl PeriodQuestion {
    fn scope(&self) -> Scope {
        match &self.asked.selection {
            Selection::Locks(all) if all.len() == 1 => Scope::Lock(all[0].clone()),
            _ => Scope::Locks {
                prefix: Bytes::new(),
                selector: selector_including_reserved(None),
            },
        }
    }

    fn claims(&self) -> ClaimFilter {
        let pool = match &self.asked.selection {
            Selection::Locks(all) if all.len() > 1 => Some(all.clone()),
            _ => None,
        };
        ClaimFilter {
            pool,
            ..ClaimFilter::default()
        }
    }

    fn filter(&self, access: &HistoryAccess) -> Filter {
        Filter::new(self.scope(), access).of_claims(self.claims())
    }
}

fn minute_around(time: TimeOfDay) -> Period {
    let start = time.as_millis() / MINUTE_MS * MINUTE_MS;
    Period {
        from: TimeOfDay::from_millis(start),
        to: TimeOfDay::from_millis(start + MINUTE_MS - 1),
    }
}

fn total_times(statistics: &Statistics) -> [u64; 3] {
    let all = statistics.overlap;
    [all.held, all.waited, all.closed].map(|it| it.total_ms)
}

impl World {
    pub(super) fn ask_about_period(&mut self) {
        if !self.histories.rand.chance(QUESTION_PPM) {
            return;
        }
        let mut times = [(); 3].map(|()| self.draw_past_time());
        times.sort_unstable();
        let [Some(from), Some(middle), Some(to)] = times else {
            return;
        };
        let rand = &mut self.histories.rand;
        let locks = (0..rand.below(3)).map(|_| lock_key(rand.index(self.plan.load.keys)));
        let locks = BTreeSet::from_iter(locks);
        let selection = match locks.is_empty() {
            true => Selection::Zone,
            false => Selection::Locks(Vec::from_iter(locks)),
        };
        for server in 0..self.servers.len() {
            self.ask_for_part(PeriodQuestion {
                asked: AskedPeriod {
                    server,
                    selection: selection.clone(),
                    period: Period { from, to },
                    is_complete: true,
                },
                middle,
                part: LivePart::Closures(0),
                closures: Vec::new(),
            });
        }
    }

    fn ask_for_part(&mut self, question: PeriodQuestion) {
        let live = LiveClaimQuery {
            filter: question.claims(),
            began: TimeOfDay::ZERO..=question.asked.period.to,
            part: question.part,
            limit: self.histories.rand.log_uniform(1, 100) as usize,
        };
        if let Some(tag) = self.send_history_query(question.asked.server, question.scope(), live) {
            self.histories.period_questions.insert(tag, question);
        }
    }

    /// Searches the store for the part that the node has answered.
    pub(super) fn search_period(&mut self, question: PeriodQuestion, access: &HistoryAccess) {
        let index = question.asked.server;
        let Some(mut store) = self.histories.servers[index].store.take() else {
            return;
        };
        let mut view = store.view(ZONE);
        if question.part == LivePart::Statistics {
            self.check_times(&question, access, &mut view);
            self.check_refusal_counts(&question, access, &mut view);
        } else {
            self.read_closures(question, access, &mut view);
        }
        store.record_damage(&view);
        self.histories.servers[index].store = Some(store);
    }

    /// Notes whether the searches of `view` can have missed anything.
    fn apply_coverage(&mut self, asked: &mut AskedPeriod, access: &HistoryAccess, view: &ZoneView) {
        let coverage = view.coverage(log_end(access, self.now));
        asked.is_complete &= coverage.is_complete(asked.period.from, TimeOfDay::MAX);
        self.checkers.errors.check(
            asked.is_complete || self.histories.servers[asked.server].may_have_gaps,
            "a crash costs no history",
            || format!("{asked:?}: {coverage:?}"),
        );
    }

    fn read_closures(
        &mut self,
        mut question: PeriodQuestion,
        access: &HistoryAccess,
        view: &mut ZoneView,
    ) {
        let lasting = access.live.closures.clone();
        let page = view.find_closures(&question.filter(access), question.asked.period, lasting);
        self.apply_coverage(&mut question.asked, access, view);
        question.closures.extend(page.claims().values().cloned());
        question.part = page
            .next_cursor()
            .map_or(LivePart::Statistics, LivePart::Closures);
        if question.part == LivePart::Statistics {
            self.checkers.replay.check_past_closures(
                &question.asked,
                &question.closures,
                &mut self.checkers.errors,
                &mut self.marks,
            );
        }
        self.ask_for_part(question);
    }

    fn check_times(
        &mut self,
        question: &PeriodQuestion,
        access: &HistoryAccess,
        view: &mut ZoneView,
    ) {
        let mut asked = question.asked.clone();
        let filter = question.filter(access);
        let now = log_end(access, self.now).time;
        let mut read =
            |from, to| view.statistics(&filter, Period { from, to }, 1, &access.live, now);
        let first = read(asked.period.from, question.middle);
        let second = read(question.middle, asked.period.to);
        let whole = read(asked.period.from, asked.period.to);
        self.apply_coverage(&mut asked, access, view);
        let errors = &mut self.checkers.errors;
        if asked.is_complete {
            let sums = [0, 1, 2].map(|it| total_times(&first)[it] + total_times(&second)[it]);
            errors.check(
                sums == total_times(&whole),
                "the times of adjacent periods add up",
                || {
                    format!(
                        "{asked:?} at {:?}: {sums:?} and {:?}",
                        question.middle, whole.overlap
                    )
                },
            );
            self.marks
                .hit_if(!sums.contains(&0), Mark::HistoryTimesAdded);
        }
        for told in [first, second, whole] {
            self.checkers.replay.check_past_times(&asked, &told, errors);
        }
    }

    /// Refusals are exact only for whole minutes.
    fn check_refusal_counts(
        &mut self,
        question: &PeriodQuestion,
        access: &HistoryAccess,
        view: &mut ZoneView,
    ) {
        let period = minute_around(question.asked.period.from);
        let mut asked = AskedPeriod {
            period,
            ..question.asked.clone()
        };
        let now = log_end(access, self.now).time;
        let told = view
            .statistics(&question.filter(access), period, 1, &access.live, now)
            .refusals;
        self.apply_coverage(&mut asked, access, view);
        let replay = &self.checkers.replay;
        let unrecorded =
            RecordReader::new(&access.live.refusals).find_map(|it| it.closure_or_refusal_start());
        // If the node had no refusals, the store may add some that came after its answer.
        let last = unrecorded.map_or(replay.applied_slot(), |_| access.slot);
        let marks = &mut self.marks;
        replay.check_past_refusals(
            &asked,
            access.slot..=last,
            &told,
            &mut self.checkers.errors,
            marks,
        );
        if asked.is_complete
            && let Some(group) = told.groups.first()
        {
            let crashed_at = self.histories.servers[asked.server].crashed_at;
            marks.hit_if(unrecorded > Some(period.to), Mark::HistoryRefusalsStored);
            marks.hit_if(
                group.counts.first < crashed_at,
                Mark::HistoryRefusalsSurvived,
            );
        }
    }
}
