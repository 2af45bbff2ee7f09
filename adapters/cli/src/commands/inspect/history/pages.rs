//! Reads the answers of the history page by page, and says what they do not cover.

use super::local_time::{format_local_time, format_period};
use super::{HistoryArgs, HistoryFormat};
use crate::args::time::format_time_start;
use crate::connect::http::{self, percent_encode};
use crate::output::exit::Exit;
use crate::output::print::print_stale_warning;
use crate::output::response_reader::{array_or_empty, str_or_empty};
use crate::output::text::join_with;
use serde_json::Value;
use std::time::Duration;
use tenure_client::codes;
use tenure_core::base::limits::HISTORY_PAGE_MAX;
use tenure_core::protocol::key::Key;
use tenure_rt::clock;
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
    path: String,
    /// What the address of the next page has in addition. `None` after the last page.
    cursor: Option<String>,
    /// The period as the server has understood it.
    period: Value,
    has_reserved_rows: bool,
    /// The servers whose answers were compared, if the first one lacked a part of the history.
    compared: Vec<String>,
    /// The coverage in the last page that was not complete.
    incomplete: Option<Value>,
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
            ("fence", args.fence.map(|it| it.to_string())),
            ("item", args.item.map(|it| it.to_string())),
            ("stale", flag(args.freshness.stale)),
        ];
        let given = own
            .iter()
            .chain(more)
            .filter_map(|(name, value)| Some((name, value.as_ref()?)));
        let query = join_with(
            given.map(|(name, value)| format!("{name}={}", percent_encode(value))),
            "&",
        );
        let resource = match list_name {
            "events" => format!("history?{query}"),
            name => format!("history/{name}?{query}"),
        };
        Ok(Self {
            args,
            addresses: http::responsive_addresses(&args.service).await?,
            list_name,
            path: http::zone_path(&args.service, &resource).await,
            cursor: Some(String::new()),
            period: Value::Null,
            has_reserved_rows: false,
            compared: Vec::new(),
            incomplete: None,
        })
    }

    /// The rows of the next page, for at most `limit` claims or events. `None` after the last page.
    pub(super) async fn next_rows(
        &mut self,
        limit: Option<usize>,
    ) -> Result<Option<Vec<Value>>, Exit> {
        let Some(cursor) = &self.cursor else {
            return Ok(None);
        };
        let limit = limit.unwrap_or(HISTORY_PAGE_MAX);
        let page = self.fetch(&format!("&limit={limit}{cursor}")).await?;
        self.cursor = page["cursor"]
            .as_str()
            .map(|it| format!("&cursor={}", percent_encode(it)));
        let rows = array_or_empty(&page[self.list_name]);
        self.has_reserved_rows |= rows.iter().any(is_reserved_row);
        Ok(Some(rows.to_vec()))
    }

    /// A page with the first row.
    pub(super) async fn peek(&mut self) -> Result<Value, Exit> {
        self.fetch("&limit=1").await
    }

    /// Reads the resource, with `suffix` at the end of its address.
    pub(super) async fn fetch(&mut self, suffix: &str) -> Result<Value, Exit> {
        let path = self.path_with(suffix);
        let began = clock::now();
        let mut page = self.get_from_new_enough_server(&path).await?;
        if self.compared.is_empty() && self.lacks_part_of_history(&page) {
            let timeout = clock::now().since(began) * 2 + OTHER_SERVER_TIMEOUT;
            page = self.find_best_answer(page, &path, timeout).await;
        }
        if page["complete"] != true {
            self.incomplete = Some(page["coverage"].clone());
        }
        self.period = page["period"].clone();
        Ok(page)
    }

    /// A pool without locks is `not-found` too, but only as long as the request has its labels.
    async fn is_unknown_request(&self, exit: &Exit) -> bool {
        if !exit.is(codes::NOT_FOUND) || self.args.labels.is_none() {
            return exit.is(codes::NOT_FOUND) || exit.is(codes::UNKNOWN_FIELD);
        }
        let route = self.path.split('?').next().unwrap_or_default();
        let timeout = self.args.service.timeout();
        let answer =
            http::get_from_any(&self.addresses, timeout, &format!("{route}?limit=1")).await;
        answer.is_err_and(|it| it.is(codes::NOT_FOUND))
    }

    /// During an upgrade, only some servers know the request.
    async fn get_from_new_enough_server(&mut self, path: &str) -> Result<Value, Exit> {
        for _ in 0..self.addresses.len().max(1) {
            match http::get_from_any(&self.addresses, self.args.service.timeout(), path).await {
                Err(exit) if self.is_unknown_request(&exit).await => self.addresses.rotate_left(1),
                answer => return answer,
            }
        }
        Err(Exit::refused(
            "the servers are too old for the request: upgrade them",
        ))
    }

    fn path_with(&self, suffix: &str) -> String {
        format!("{}{suffix}", self.path).replacen("?&", "?", 1)
    }

    /// What is older than the history does not matter to the last events, if there are enough.
    fn lacks_part_of_history(&self, page: &Value) -> bool {
        let coverage = &page["coverage"];
        let has_enough = self.path.contains("newest=true") && page["cursor"].is_string();
        let lacks_part = !array_or_empty(&coverage["gaps"]).is_empty()
            || coverage["from"].is_string() && !has_enough;
        page["complete"] != true && coverage["off"] != true && lacks_part
    }

    /// Asks the other servers until one has a complete answer. Otherwise takes that with the most rows.
    async fn find_best_answer(&mut self, mut best: Value, path: &str, timeout: Duration) -> Value {
        let rank = |page: &Value| {
            (
                page["complete"] == true,
                array_or_empty(&page[self.list_name]).len(),
                page["grants"].as_u64(),
            )
        };
        self.compared.extend(self.addresses.first().cloned());
        let mut best_index = 0;
        for (index, address) in self.addresses.iter().enumerate().skip(1) {
            let Ok(page) = http::get_from_any(std::slice::from_ref(address), timeout, path).await
            else {
                continue;
            };
            self.compared.push(address.clone());
            if rank(&page) > rank(&best) {
                best = page;
                best_index = index;
            }
            if best["complete"] == true {
                break;
            }
        }
        self.addresses.swap(0, best_index);
        best
    }

    pub(super) const fn period(&self) -> &Value {
        &self.period
    }

    pub(super) const fn has_more(&self) -> bool {
        self.cursor.is_some()
    }

    /// Whether the server's history begins with the cluster, and has no gap that matters.
    pub(super) const fn is_complete(&self) -> bool {
        self.incomplete.is_none()
    }

    /// Repeats on standard error which times the table is about.
    pub(super) fn print_period(&self) {
        let period = format_period(&self.period["from"], &self.period["to"]);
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
        let path = self.path_with(&format!("&reserved=true&limit={HISTORY_PAGE_MAX}"));
        let page = http::get_from_any(&self.addresses, self.args.service.timeout(), &path).await;
        page.is_ok_and(|page| {
            array_or_empty(&page[self.list_name])
                .iter()
                .any(is_reserved_row)
        })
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
        if coverage["off"] == true {
            return eprintln!(
                "tenure: the answer may be incomplete, because the history is turned off (`tenure config show`), or some servers run a version without it"
            );
        }
        let start = Some(&coverage["from"]).filter(|from| reaches_start && from.is_string());
        let start = start.map(|from| format!("it begins at {}", format_local_time(from)));
        let periods = |field: &str, problem: &'static str| {
            array_or_empty(&coverage[field]).iter().map(move |period| {
                let [from, to] = [&period["from"], &period["to"]].map(format_local_time);
                format!("{problem} from {from} to {to}")
            })
        };
        let gaps = periods("gaps", "it has a gap");
        let unreliable = periods(
            "unreliable",
            "a clock was set back, so holders may be wrong",
        );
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
    let is_reserved = |name: &str| name.starts_with('_') && name != "_path";
    let key = Key::from_text(str_or_empty(&row["lock"])).ok();
    key.is_none_or(|key| key.pairs().iter().any(|(name, _)| is_reserved(name)))
}
