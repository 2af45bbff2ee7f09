//! Reads the answers of the history page by page, and says what they do not cover.

use super::local_time::{format_local_time, format_period};
use super::{HistoryArgs, HistoryFormat};
use crate::args::time::format_time_start;
use crate::connect::http::{self, Api};
use crate::connect::pager::{Page, Pager};
use crate::connect::request::Retry;
use crate::connect::route::Route;
use crate::output::exit::Exit;
use crate::output::print::print_stale_warning;
use crate::output::response_reader::read_body;
use crate::output::text::join_with;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::time::Duration;
use tenure_client::codes;
use tenure_core::base::limits::HISTORY_PAGE_MAX;
use tenure_core::protocol::key::Key;
use tenure_rt::clock;
use tenure_server::bodies::{
    AskedPeriodBody, CoverageBody, KeptPeriodBody, PeriodBody, StatisticsBody,
};
use tenure_server::typed_time::TypedTime;

/// How much longer than the first server each further one may take. It may be down.
const OTHER_SERVER_TIMEOUT: Duration = Duration::from_secs(1);

/// The pages of one request.
pub(super) struct Pages<'a> {
    args: &'a HistoryArgs,
    /// The first one has the best history that was found.
    addresses: Vec<String>,
    /// The field of an answer that has the rows.
    list_name: &'static str,
    route: Route,
    pager: Pager,
    is_newest_first: bool,
    /// The period as the server has understood it.
    period: AskedPeriodBody,
    has_reserved_rows: bool,
    /// The servers whose answers were compared, if the first one lacked a part of the history.
    compared: Vec<String>,
    /// The coverage in the last page that was not complete.
    incomplete: Option<KeptPeriodBody>,
}

/// What one server has answered.
struct Answer {
    page: Page,
    coverage: CoverageBody,
    /// The number of rows, or of the grants in statistics.
    size: u64,
}

impl<'a> Pages<'a> {
    /// Prepares to read a list or the `statistics` with the options of the command, and with `more` parameters.
    pub(super) async fn open(
        args: &'a HistoryArgs,
        list_name: &'static str,
        more: &[(&str, Option<String>)],
    ) -> Result<Self, Exit> {
        let period = match args.at {
            // Servers before 0.3 take `at` for one millisecond.
            Some(TypedTime::Unit(span) | TypedTime::Range(span)) => [
                ("from", Some(format!("{:.3}", span.first))),
                ("to", Some(format!("{:.3}", span.last))),
            ],
            Some(age) => [("at", Some(format_time_start(age))), ("to", None)],
            None => [
                ("from", args.start().map(format_time_start)),
                ("to", args.end()?.map(format_time_start)),
            ],
        };
        Self::open_period(args, list_name, &[&period, more].concat()).await
    }

    /// Like [`Self::open`], with the period in `more`.
    pub(super) async fn open_period(
        args: &'a HistoryArgs,
        list_name: &'static str,
        more: &[(&str, Option<String>)],
    ) -> Result<Self, Exit> {
        let flag = |is_set: bool| is_set.then(|| "true".to_owned());
        let own = [
            ("lock", args.of.name.as_ref().map(ToString::to_string)),
            ("prefix", args.of.prefix.clone()),
            (
                "selector",
                args.of.selector.as_ref().map(ToString::to_string),
            ),
            ("labels", args.labels.as_ref().map(ToString::to_string)),
            ("limit_name", args.of_limit.clone()),
            ("queue", args.of_queue.clone()),
            ("reserved", flag(args.includes_reserved())),
            ("user", args.user.clone()),
            ("holder", args.holder.clone()),
            ("fence", args.fence.map(|fence| fence.to_string())),
            ("item", args.item.map(|item| item.to_string())),
            ("stale", flag(args.freshness.stale)),
        ];
        let addresses = http::responsive_addresses(&args.service).await?;
        let history = Route::own_zone(&args.service).await.segment("history");
        let resource = match list_name {
            "events" => history,
            name => history.segment(name),
        };
        let route = resource.fields(&own).fields(more);
        Ok(Self {
            args,
            addresses,
            list_name,
            pager: Pager::new(route.clone(), list_name, Retry::AtEachServer),
            route,
            is_newest_first: more.iter().any(|(name, _)| *name == "newest"),
            period: AskedPeriodBody::default(),
            has_reserved_rows: false,
            compared: Vec::new(),
            incomplete: None,
        })
    }

    /// The rows of the next page, for at most `limit` claims or events. `None` after the last page.
    pub(super) async fn next_rows<Row: DeserializeOwned>(
        &mut self,
        limit: Option<usize>,
    ) -> Result<Option<Vec<Row>>, Exit> {
        let Some(request) = self.pager.next_request() else {
            return Ok(None);
        };
        let limit = limit.unwrap_or(HISTORY_PAGE_MAX);
        let page = self.fetch(request.route.field("limit", limit)).await?;
        self.pager.advance(&page);
        self.has_reserved_rows |= page.json_rows().iter().any(is_reserved_row);
        page.rows().map(Some)
    }

    /// Asks for one row, and leaves it in the list.
    pub(super) async fn has_rows(&mut self) -> Result<bool, Exit> {
        let page = self.fetch(self.route.clone().field("limit", 1)).await?;
        Ok(!page.json_rows().is_empty())
    }

    /// Reads a resource that has only one page.
    pub(super) async fn read_whole<Body: DeserializeOwned>(&mut self) -> Result<Body, Exit> {
        read_body(&self.fetch(self.route.clone()).await?.json)
    }

    async fn fetch(&mut self, route: Route) -> Result<Page, Exit> {
        let began = clock::now();
        let mut answer = self.ask_new_enough_server(&route).await?;
        if self.compared.is_empty() && self.lacks_part_of_history(&answer) {
            let timeout = clock::now().since(began) * 2 + OTHER_SERVER_TIMEOUT;
            answer = self.find_best_answer(answer, &route, timeout).await;
        }
        if !answer.coverage.complete {
            self.incomplete = Some(answer.coverage.coverage);
        }
        self.period = answer.coverage.period;
        Ok(answer.page)
    }

    fn api(&self) -> Api {
        Api::at(&self.addresses, self.args.service.timeout())
    }

    async fn ask(&self, mut api: Api, route: Route) -> Result<Answer, Exit> {
        let page = Page::read(api.get(route).await?, self.list_name)?;
        let size = match self.list_name {
            "statistics" => read_body::<StatisticsBody>(&page.json)?.grants,
            _ => page.json_rows().len() as u64,
        };
        Ok(Answer {
            coverage: read_body(&page.json)?,
            page,
            size,
        })
    }

    /// A pool without locks is `not-found` too, but only as long as the request has its labels.
    async fn is_unknown_request(&self, exit: &Exit) -> bool {
        if !exit.is(codes::NOT_FOUND) || self.args.labels.is_none() {
            return exit.is(codes::NOT_FOUND) || exit.is(codes::UNKNOWN_FIELD);
        }
        let route = self.route.without_fields().field("limit", 1);
        let answer = self.ask(self.api(), route).await;
        answer.is_err_and(|exit| exit.is(codes::NOT_FOUND))
    }

    /// During an upgrade, only some servers know the request.
    async fn ask_new_enough_server(&mut self, route: &Route) -> Result<Answer, Exit> {
        for _ in 0..self.addresses.len().max(1) {
            match self.ask(self.api(), route.clone()).await {
                Err(exit) if self.is_unknown_request(&exit).await => self.addresses.rotate_left(1),
                answer => return answer,
            }
        }
        Err(Exit::refused(
            "the servers are too old for the request: upgrade them",
        ))
    }

    /// What is older than the history does not matter to the last events, if there are enough.
    fn lacks_part_of_history(&self, answer: &Answer) -> bool {
        let kept = &answer.coverage.coverage;
        let has_enough = self.is_newest_first && !answer.page.is_last();
        let lacks_part = !kept.gaps.is_empty() || kept.from.is_some() && !has_enough;
        !answer.coverage.complete && !kept.off && lacks_part
    }

    /// Asks the other servers until one has a complete answer. Otherwise takes that with the most rows.
    async fn find_best_answer(
        &mut self,
        mut best: Answer,
        route: &Route,
        timeout: Duration,
    ) -> Answer {
        let rank = |answer: &Answer| (answer.coverage.complete, answer.size);
        self.compared.extend(self.addresses.first().cloned());
        let mut best_index = 0;
        for (index, address) in self.addresses.iter().enumerate().skip(1) {
            let api = Api::at(std::slice::from_ref(address), timeout);
            let Ok(answer) = self.ask(api, route.clone()).await else {
                continue;
            };
            self.compared.push(address.clone());
            if rank(&answer) > rank(&best) {
                best = answer;
                best_index = index;
            }
            if best.coverage.complete {
                break;
            }
        }
        self.addresses.swap(0, best_index);
        best
    }

    pub(super) const fn period(&self) -> &AskedPeriodBody {
        &self.period
    }

    pub(super) const fn has_more(&self) -> bool {
        self.pager.has_more()
    }

    /// Whether the server's history begins with the cluster, and has no gap that matters.
    pub(super) const fn is_complete(&self) -> bool {
        self.incomplete.is_none()
    }

    /// Repeats on standard error which times the table is about.
    pub(super) fn print_period(&self) {
        let period = format_period(self.period.from.as_deref(), self.period.to.as_deref());
        if let Some(period) = period.filter(|_| self.args.output == HistoryFormat::Table) {
            eprintln!("tenure: {period}");
        }
    }

    /// Whether JSON lacks rows that a table would begin with.
    async fn omits_reserved_rows(&self) -> bool {
        let is_of_disk =
            self.args.needs_disk() || self.args.at.is_some() || self.args.start().is_some();
        if self.args.includes_reserved()
            || self.has_reserved_rows
            || self.args.of.name.is_some()
            || !is_of_disk
        {
            return false;
        }
        let route = self
            .route
            .clone()
            .field("reserved", true)
            .field("limit", HISTORY_PAGE_MAX);
        let answer = self.ask(self.api(), route).await;
        answer.is_ok_and(|answer| answer.page.json_rows().iter().any(is_reserved_row))
    }

    /// Says on standard error that the answers may be outdated, or may lack something. If
    /// `reaches_start` is false, what is older than the history does not matter.
    pub(super) async fn print_warnings(&self, reaches_start: bool) {
        if self.args.freshness.stale {
            print_stale_warning();
        }
        if self.omits_reserved_rows().await {
            eprintln!(
                "tenure: JSON leaves out limits, work queues and changes of the configuration: add --reserved"
            );
        }
        let Some(coverage) = &self.incomplete else {
            return;
        };
        if coverage.off {
            return eprintln!(
                "tenure: the answer may be incomplete, because the history is turned off (`tenure config show`), or some servers run a version without it"
            );
        }
        let start = coverage.from.as_deref().filter(|_| reaches_start);
        let start = start.map(|from| format!("it begins at {}", format_local_time(from)));
        let describe = |problem: &str, period: &PeriodBody| {
            let from = format_local_time(&period.from);
            format!("{problem} from {from} to {}", format_local_time(&period.to))
        };
        let gaps = coverage
            .gaps
            .iter()
            .map(|gap| describe("it has a gap", gap));
        let unreliable = coverage
            .unreliable
            .iter()
            .map(|period| describe("a clock was set back, so holders may be wrong", period));
        let lacks = join_with(start.into_iter().chain(gaps).chain(unreliable), "; ");
        if !lacks.is_empty() {
            let server = self.addresses.first().map_or("", String::as_str);
            eprintln!(
                "tenure: the answer may be incomplete, because of the history of {server}: {lacks}"
            );
        }
        if self.compared.len() > 1 && !lacks.is_empty() {
            eprintln!(
                "tenure: none of these servers has more: {}",
                self.compared.join(", ")
            );
        }
    }
}

/// Whether a row is about a limit, a work queue or the configuration.
fn is_reserved_row(row: &Value) -> bool {
    /// What the rows of all lists have in common.
    #[derive(Default, Deserialize)]
    struct Subject {
        lock: String,
    }
    let subject = Subject::deserialize(row).unwrap_or_default();
    let is_reserved = |name: &str| name.starts_with('_') && name != "_path";
    let key = Key::from_text(&subject.lock).ok();
    key.is_none_or(|key| key.pairs().iter().any(|(name, _)| is_reserved(name)))
}
