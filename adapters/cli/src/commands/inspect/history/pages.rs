//! Reads the answers of the history page by page, and says what they do not cover.

use super::rows::format_local_time;
use super::{HistoryArgs, HistoryFormat};
use crate::connect::http::{self, percent_encode};
use crate::output::exit::Exit;
use crate::output::print::print_stale_warning;
use crate::output::response_reader::array_or_empty;
use crate::output::text::join_with;
use serde_json::Value;
use tenure_client::codes;
use tenure_core::base::limits::HISTORY_PAGE_MAX;

/// The pages of one request.
pub(super) struct Pages<'a> {
    args: &'a HistoryArgs,
    addresses: Vec<String>,
    path: String,
    /// What the address of the next page has in addition. `None` after the last page.
    cursor: Option<String>,
    /// The coverage in the last page that was not complete.
    incomplete: Option<Value>,
}

impl<'a> Pages<'a> {
    /// Prepares to read `resource` with the options of the command, and with `more` parameters.
    pub(super) async fn open(
        args: &'a HistoryArgs,
        resource: &str,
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
            // Released scripts do not expect the locks of limits and work queues in JSON.
            (
                "reserved",
                flag(args.output != HistoryFormat::Json || args.of.kinds.reserved || args.stats),
            ),
            ("user", args.user.clone()),
            ("from", args.start().map(|it| it.to_string())),
            ("to", args.to.map(|it| it.to_string())),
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
        Ok(Self {
            args,
            addresses: http::responsive_addresses(&args.service).await?,
            path: http::zone_path(&args.service, &format!("{resource}?{query}")),
            cursor: Some(String::new()),
            incomplete: None,
        })
    }

    /// The next page with at most `limit` rows. `None` after the last one.
    pub(super) async fn next_page(&mut self, limit: Option<usize>) -> Result<Option<Value>, Exit> {
        let Some(cursor) = &self.cursor else {
            return Ok(None);
        };
        let limit = limit.unwrap_or(HISTORY_PAGE_MAX);
        let page = self.fetch(&format!("&limit={limit}{cursor}")).await?;
        self.cursor = page["cursor"]
            .as_str()
            .map(|it| format!("&cursor={}", percent_encode(it)));
        Ok(Some(page))
    }

    /// Reads the resource, with `suffix` at the end of its address.
    pub(super) async fn fetch(&mut self, suffix: &str) -> Result<Value, Exit> {
        let path = format!("{}{suffix}", self.path).replacen("?&", "?", 1);
        let page = http::get_from_any(&self.addresses, self.args.service.timeout(), &path).await;
        let page = page.map_err(|exit| {
            match exit
                .message
                .ends_with(&format!("({})", codes::NOT_FOUND.name))
            {
                true => Exit::refused("this server is too old for the request: upgrade it"),
                false => exit,
            }
        })?;
        if page["complete"] != true {
            self.incomplete = Some(page["coverage"].clone());
        }
        Ok(page)
    }

    pub(super) const fn has_more(&self) -> bool {
        self.cursor.is_some()
    }

    /// Whether the server's history begins with the cluster, and has no gap that matters.
    pub(super) const fn is_complete(&self) -> bool {
        self.incomplete.is_none()
    }

    /// Says on standard error that the answers may be outdated, or may lack something. If
    /// `reaches_start` is false, what is older than the history does not matter.
    pub(super) fn print_warnings(&self, reaches_start: bool) {
        if self.args.freshness.stale {
            print_stale_warning();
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
            eprintln!(
                "tenure: the answer may be incomplete, because of this server's history: {lacks}"
            );
        }
    }
}
