//! Limits and their overrides: set, show, list and remove them, and explain a claim for them.

use crate::context::query_results::read;
use crate::context::{Context, answer_to_problem, reply_to_problem, respond};
use crate::request::field_reader::RawField;
use crate::request::params::{
    FieldLabel, FieldSpec, Inspect, RequestFields, SetFieldResult, requests,
};
use crate::request::willow_rule_compat;
use crate::response::dry_run::dry_run_response;
use crate::response::json_document::{
    JSON, add_header_if_stale, documents, json_ok_at_slot, json_response,
};
use crate::response::limit_bodies::LimitBody;
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use http::StatusCode;
use tenure_core::base::ids::Slot;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::node::output::{Failure, LogPoint, QueryResult, Reply};
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::{Acquire, RetryIdentity};
use tenure_core::protocol::key::{Key, LIMIT_NAME, Value, check_limit_or_queue_name};
use tenure_core::query::{LimitQuery, LimitView, Paging, RowPage};

/// The overrides that are shown with their limit.
const OVERRIDES_SHOWN_MAX: usize = 100;

requests! {
    LimitsParams { pairs, row_selector, row_sort, limit, cursor, stale }
    OverridesParams { limit, cursor, stale }
    LimitParams { group, max, per }
}

/// The fields of a limit, which may be spelled like those of a rule of Willow.
#[derive(Default)]
pub(crate) struct LimitOrWillowRule {
    fields: LimitParams,
    /// The name in the body, which a rule has.
    name: Option<String>,
}

impl RequestFields for LimitOrWillowRule {
    const LIST: &'static [&'static str] = LimitParams::LIST;
    const DESCRIBED: &'static [FieldSpec] = LimitParams::DESCRIBED;

    fn set(&mut self, name: &str, label: FieldLabel, value: RawField<'_>) -> SetFieldResult {
        match name {
            "GroupBy" => self.fields.set("group", Some("GroupBy"), value),
            "Limit" => self.fields.set(
                "max",
                Some("Limit"),
                willow_rule_compat::rule_limit_to_max(value),
            ),
            "Name" => Some(
                value
                    .require_text("Name")
                    .map(|text| self.name = Some(text.into())),
            ),
            // Willow's own description has the second spelling.
            "Selection" | "Seletion" => {
                let detail = "it must be {}: a pair with a value in the group selects claims";
                Some(reject_field_if(
                    !willow_rule_compat::is_select_all(&value),
                    "Selection",
                    detail,
                ))
            }
            _ => self.fields.set(name, label, value),
        }
    }
}

documents! {
    /// A page of limits and overrides.
    struct LimitsBody<'a> {
        limits: Vec<LimitBody<'a>>,
        /// The cursor of the next page, if there is one.
        cursor?: Option<String>,
    }

    /// A page of the overrides of one limit.
    struct OverridesBody<'a> {
        overrides: Vec<LimitBody<'a>>,
        /// The cursor of the next page, if there is one.
        cursor?: Option<String>,
    }

    /// A limit with its overrides, or an override.
    struct OneLimitBody<'a> of(limit: &'a LimitView, overrides: &'a [LimitView], warnings: Vec<String>) {
        #[serde(flatten)]
        limit: LimitBody<'a> = LimitBody::of(limit),
        /// The first 100 overrides of a limit.
        overrides?: Vec<LimitBody<'a>> = overrides.iter().map(LimitBody::of).collect(),
        /// Warnings about the request.
        warnings?: Vec<String>,
    }

    /// A limit or an override that was removed.
    struct RemovedLimitBody of(name: String, overrides: u64) {
        name: String,
        /// The number of overrides that were removed with a limit.
        overrides: u64,
    }
}

/// Lists the limits, or those that apply to the pairs of a claim.
pub(crate) async fn list(context: Context, fields: Box<LimitsParams>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let cursors = context.cursors();
    let is_of_claim = fields.pairs.is_some();
    let is_chosen = fields.row_selector.is_some() || fields.row_sort.is_some();
    let is_paged = fields.cursor.is_some() || fields.limit.is_some();
    let detail =
        "all limits of these pairs are on one page: send no selector, sort, limit or cursor";
    reject_field_if(is_of_claim && (is_chosen || is_paged), "pairs", detail)?;
    let cursor = fields.cursor.as_deref();
    let query = LimitQuery {
        name: None,
        pairs: fields.pairs,
        paging: cursors.parse_paging(fields.row_selector, fields.row_sort, cursor, fields.limit)?,
    };
    let (page, slot) = query_limits(&context, query, is_stale).await?;
    let body = LimitsBody {
        limits: match is_of_claim {
            true => LimitBody::for_claim(&page.rows),
            false => page.rows.iter().map(LimitBody::of).collect(),
        },
        cursor: cursors.encode_next_row_cursor(&page, LimitView::cursor),
    };
    Ok(add_header_if_stale(json_ok_at_slot(slot, &body), is_stale))
}

pub(crate) async fn show(context: Context, fields: Box<Inspect>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let (page, slot) = query_limit_in_path(&context, is_stale).await?;
    let response = limit_response(StatusCode::OK, &page, slot, Vec::new())?;
    Ok(add_header_if_stale(response, is_stale))
}

pub(crate) async fn list_overrides(
    context: Context,
    fields: Box<OverridesParams>,
) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let name = limit_name_in_path(&context)?;
    let cursors = context.cursors();
    let mut paging = cursors.parse_paging(None, None, fields.cursor.as_deref(), fields.limit)?;
    // The first page begins after the row of the limit itself.
    let own_row = Key::from_pairs(&[(LIMIT_NAME, Value::String(name.clone()))]);
    paging.after = paging.after.or(own_row.ok());
    let query = LimitQuery {
        name: Some(name),
        pairs: None,
        paging,
    };
    let (page, slot) = query_limits(&context, query, is_stale).await?;
    let body = OverridesBody {
        overrides: page.rows.iter().map(LimitBody::of).collect(),
        cursor: cursors.encode_next_row_cursor(&page, LimitView::cursor),
    };
    Ok(add_header_if_stale(json_ok_at_slot(slot, &body), is_stale))
}

/// Adds a limit or an override, or changes its maximum.
pub(crate) async fn put(context: Context, params: Box<LimitOrWillowRule>) -> HandlerResult {
    let name = limit_name_in_path(&context)?;
    let is_other = |named: &String| name.rsplit('/').next() != Some(named);
    let is_other = params.name.as_ref().is_some_and(is_other);
    reject_field_if(is_other, "Name", "it differs from the name in the address")?;
    let detail = "the pairs that a claim must have are required, such as user,kind=build";
    let group = params.fields.group;
    let group = group.ok_or_else(|| Problem::missing_field("group", detail))?;
    let detail = "the most permits at once are required: a number, or none";
    let max = params.fields.max;
    let max = max.ok_or_else(|| Problem::missing_field("max", detail))?;
    let set = match params.fields.per {
        None => ClientRequest::SetLimit { name, group, max },
        Some(period) => ClientRequest::SetRateLimit {
            name,
            group,
            max,
            period_ms: period.as_ms(),
        },
    };
    let status = match context
        .submit_change(context.idempotency_identity()?, set)
        .await?
    {
        (Answer::LimitSet { is_new: true }, _) => StatusCode::CREATED,
        (Answer::LimitSet { is_new: false }, _) => StatusCode::OK,
        (answer, slot) => return Err(answer_to_problem(answer, slot)),
    };
    // The errors of a query say that nothing was changed.
    let unknown = |_| Problem::from_failure(&Failure::Unknown);
    let (page, slot) = query_limit_in_path(&context, false)
        .await
        .map_err(unknown)?;
    let warnings = match page.rows.first() {
        Some(row) => override_typo_warning(&context, row).await,
        None => None,
    };
    limit_response(status, &page, slot, warnings.into_iter().collect()).map_err(unknown)
}

/// The warning for an override that may have a mistyped name in its group.
async fn override_typo_warning(context: &Context, row: &LimitView) -> Option<String> {
    let (limit, _) = row.name.split_once('/')?;
    let query = LimitQuery {
        name: Some(limit.to_owned()),
        pairs: None,
        paging: Paging {
            limit: 1,
            ..Paging::default()
        },
    };
    // This server has just read the override, so it has the limit too.
    let (page, _) = query_limits(context, query, true).await.ok()?;
    row.group.doubt_as_override_of(&page.rows.first()?.group)
}

/// Removes an override, or a limit with its overrides.
pub(crate) async fn remove(context: Context, _: Box<()>) -> HandlerResult {
    let name = limit_name_in_path(&context)?;
    let remove = ClientRequest::RemoveLimit { name: name.clone() };
    let decided = context
        .submit_change(context.idempotency_identity()?, remove)
        .await?;
    respond!(decided, Answer::LimitRemoved { overrides } => RemovedLimitBody::of(name, overrides))
}

/// The dry run of a claim, with the limits that apply to its pairs.
pub(crate) async fn explain_claim(
    context: &Context,
    client: RetryIdentity,
    acquire: Acquire,
    pairs: Key,
) -> HandlerResult {
    let (result, slot) = match context
        .query_node_as(client, ClientRequest::Acquire(acquire))
        .await?
    {
        Reply::Read(LogPoint { slot, .. }, QueryResult::DryRun(outcome)) => (outcome, slot),
        reply => return Err(reply_to_problem(reply)),
    };
    let query = LimitQuery {
        pairs: Some(pairs),
        ..LimitQuery::default()
    };
    let page = read!(context, ClientRequest::Read(Query::Limits(query)), Limits)?.value;
    // If too many limits apply, the dry run says so.
    let limits = page.map(|page| page.rows).unwrap_or_default();
    Ok(dry_run_response(result, &limits, slot))
}

/// The warning for a claim to whose pairs no limit applies. This server answers alone, so the claim
/// needs no further round trip.
pub(crate) async fn unmatched_limit_warnings(context: &Context, pairs: Key) -> Vec<String> {
    let query = LimitQuery {
        pairs: Some(pairs.clone()),
        ..LimitQuery::default()
    };
    match query_limits(&context.for_internal_query(), query, true).await {
        Ok((page, _)) if page.rows.is_empty() => vec![format!(
            "no limit applies to {pairs}: compare the pairs with GET /v1/limits"
        )],
        Ok(_) | Err(_) => Vec::new(),
    }
}

/// Reads the override in the address, or the limit and its overrides.
async fn query_limit_in_path(
    context: &Context,
    is_stale: bool,
) -> Result<(RowPage<LimitView>, Slot), Problem> {
    let query = LimitQuery {
        name: Some(limit_name_in_path(context)?),
        pairs: None,
        paging: Paging {
            limit: 1 + OVERRIDES_SHOWN_MAX,
            ..Paging::default()
        },
    };
    query_limits(context, query, is_stale).await
}

/// The answer with the first row of a page, and its overrides.
fn limit_response(
    status: StatusCode,
    page: &RowPage<LimitView>,
    slot: Slot,
    warnings: Vec<String>,
) -> HandlerResult {
    let none = || Problem::from_refusal(Refusal::NoSuchLimit, None, slot);
    let (limit, overrides) = page.rows.split_first().ok_or_else(none)?;
    let body = OneLimitBody::of(limit, overrides, warnings);
    Ok(json_response(status, JSON, Some(slot), &body))
}

pub(super) async fn query_limits(
    context: &Context,
    query: LimitQuery,
    is_stale: bool,
) -> Result<(RowPage<LimitView>, Slot), Problem> {
    let seen = read!(context, Query::Limits(query).into_request(is_stale), Limits)?;
    let page = seen
        .value
        .map_err(|refusal| Problem::from_refusal(refusal, None, seen.slot))?;
    Ok((page, seen.slot))
}

/// The name of the limit in the address, or of the override as `LIMIT/OVERRIDE`.
fn limit_name_in_path(context: &Context) -> Result<String, Problem> {
    let (limit, of_override) = context.path_names()?;
    check_limit_or_queue_name(&limit).map_err(|reason| Problem::bad_value("name", reason))?;
    let Some(name) = of_override else {
        return Ok(limit);
    };
    check_limit_or_queue_name(&name).map_err(|reason| Problem::bad_value("override", reason))?;
    Ok(format!("{limit}/{name}"))
}
