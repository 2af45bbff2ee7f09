//! Lists the locks, limits or work queues of all zones, of all groups, in one order.
//!
//! The server makes a page of its own zones, gets one of each other group, and merges them. The rows with
//! one name stay on one page. So the cursor is that of the list of one zone, and survives moves.

use crate::context::Context;
use crate::response::json_document::{add_header_if_stale, json_ok_without_slot};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use http::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use own_zones::read_own_zones;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::ids::{ServerGroupId, ZoneId};
use tenure_core::config::{GroupStage, SharedConfig, User};
use tenure_core::node::input::Query;
use tenure_core::node::output::{Failure, Reply};
use tenure_core::query::RowPage;
use tenure_core::wire::codes;
use tenure_rt::backlog::Charge;
use tenure_rt::spawn;

pub(crate) mod lists;
mod own_zones;

/// A page ends after so many bytes, as that of one zone does.
const PAGE_BYTES: usize = 512 << 10;

/// A list that each zone has, with the fields of a request.
trait ZoneList {
    type View;
    /// The field of the answer that has the rows.
    const FIELD: &str;

    /// The query for the rows of one zone that follow `after`, or else the request's cursor.
    fn query(&self, after: Option<&Self::View>, limit: usize) -> Query;

    fn rows(reply: Reply) -> Result<RowPage<Self::View>, Problem>;

    /// Bytes that sort as the row does. They do not depend on its zone.
    fn sort_key(&self, view: &Self::View) -> Vec<u8>;

    fn cursor(&self, view: &Self::View) -> String;

    fn document<'a>(zone: &'a str, view: &'a Self::View) -> impl Serialize + 'a;
}

/// An answer whose rows are JSON already. `lists.rs` describes it for each list.
#[derive(Serialize)]
struct PageBody<'a> {
    #[serde(flatten)]
    rows: BTreeMap<&'static str, Vec<&'a RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cursor: Option<String>,
}

/// The first rows of some zones. A group answers another one with this.
#[derive(Default, Deserialize, Serialize)]
struct MergedPage {
    zones: Vec<ZoneId>,
    rows: Vec<Row>,
    has_more: bool,
}

#[derive(Deserialize, Serialize)]
struct Row {
    /// Equal in the rows of one lock.
    sort_key: Vec<u8>,
    zone: String,
    cursor: String,
    document: Box<RawValue>,
}

/// The zones, as the node knows them.
struct Zones {
    shared: SharedConfig,
    /// Those in which the client may read. A question about another one would be audited as a refusal.
    visible: BTreeSet<ZoneId>,
}

impl Zones {
    async fn read(context: &Context, is_stale: bool) -> Result<Self, Problem> {
        let (shared, _, now) = context.for_internal_query().read_config(is_stale).await?;
        let rights = shared.rights();
        let identity = context.effective_identity();
        let user = context
            .state()
            .config
            .authenticate(rights, identity.principal, now);
        let user = user.map_err(|why| Problem::from_failure(&Failure::Unauthenticated(why)))?;
        let name = identity.effective_name(user.name());
        let user = match user {
            User::Named(_) => User::Named(&name),
            User::Local | User::Itself => user,
        };
        let zones = shared.zones().keys().copied();
        let visible = zones
            .filter(|zone| rights.is_zone_visible(user, *zone))
            .collect();
        Ok(Self { shared, visible })
    }
}

impl MergedPage {
    /// The sort key up to which the page has all rows of its zones. `None` if it has all.
    fn end(&self) -> Option<Vec<u8>> {
        let last = self.rows.last().filter(|_| self.has_more);
        last.map(|row| row.sort_key.clone())
    }

    fn document_bytes(&self) -> usize {
        self.rows.iter().map(|row| row.document.get().len()).sum()
    }

    /// Adds the page of other zones, and keeps at most `limit` rows, unless one lock has more.
    fn merge(&mut self, other: Self, limit: usize) {
        let end = self.end().into_iter().chain(other.end()).min();
        self.zones.extend(other.zones);
        self.rows.extend(other.rows);
        self.rows
            .sort_by(|a, b| (&a.sort_key, &a.zone).cmp(&(&b.sort_key, &b.zone)));
        let mut kept = 0;
        let mut bytes = 0;
        for lock in self.rows.chunk_by(|a, b| a.sort_key == b.sort_key) {
            let is_full = kept > 0 && (kept + lock.len() > limit || bytes >= PAGE_BYTES);
            if is_full || end.as_ref().is_some_and(|end| lock[0].sort_key > *end) {
                break;
            }
            kept += lock.len();
            bytes += lock
                .iter()
                .map(|row| row.document.get().len())
                .sum::<usize>();
        }
        self.has_more = end.is_some() || kept < self.rows.len();
        self.rows.truncate(kept);
    }
}

async fn read_page<L: ZoneList>(
    context: &Context,
    limit: usize,
    list: &L,
    is_stale: bool,
) -> HandlerResult {
    let headers = context.headers();
    let has_body = headers
        .get(CONTENT_LENGTH)
        .is_some_and(|length| length != "0")
        || headers.contains_key(TRANSFER_ENCODING);
    reject_field_if(
        has_body,
        "body",
        "put the fields of this request into its address",
    )?;
    context.acquire_list_permit().await?;
    let zones = Zones::read(context, is_stale).await?;
    if context.is_forwarded() {
        let page = read_own_zones(context, &zones, list, limit, is_stale).await?;
        return Ok(json_ok_without_slot(&page));
    }
    let directory = zones.shared.directory();
    let is_served =
        |zone: &&ZoneId| directory.stage_of(directory.owner_of(**zone)) != GroupStage::Forgotten;
    let wanted = BTreeSet::from_iter(zones.visible.iter().filter(is_served).copied());
    let others = wanted.iter().filter(|zone| !directory.owns(**zone));
    let others = BTreeSet::from_iter(others.map(|zone| directory.owner_of(*zone))).into_iter();
    let others = Vec::from_iter(others.map(|group| spawn(read_group(context.clone(), group))));
    let mut page = MergedPage::default();
    page.merge(
        read_own_zones(context, &zones, list, limit, is_stale).await?,
        limit,
    );
    for task in others {
        let _waiting = context.head().source.charge(page.document_bytes());
        let (other, _charge) = task.await.map_err(|_| zones_are_moving())??;
        page.merge(other, limit);
    }
    let listed = BTreeSet::from_iter(page.zones.iter().copied());
    if listed.len() != page.zones.len() || !listed.is_superset(&wanted) {
        return Err(zones_are_moving());
    }
    let body = PageBody {
        rows: [(
            L::FIELD,
            page.rows.iter().map(|row| &*row.document).collect(),
        )]
        .into(),
        cursor: context
            .cursors()
            .encode_next_cursor(&page.rows, page.has_more, |row| row.cursor.clone()),
    };
    Ok(add_header_if_stale(json_ok_without_slot(&body), is_stale))
}

fn zones_are_moving() -> Problem {
    Problem::new(
        codes::NOT_READY,
        "a zone has just moved to another group: try again",
    )
}

/// The page of another group. It counts in the backlog until it is merged.
async fn read_group(
    context: Context,
    group: ServerGroupId,
) -> Result<(MergedPage, Charge), Problem> {
    let answer = context.forward_query(group).await?;
    let length = usize::try_from(answer.body().size_hint().lower()).unwrap_or_default();
    let charge = context.head().source.charge(length);
    let body = answer
        .into_body()
        .collect()
        .await
        .map(|body| body.to_bytes())
        .unwrap_or_default();
    let page = serde_json::from_slice(&body).map_err(|_| {
        let config = context.config();
        let problem = serde_json::from_slice::<serde_json::Value>(&body);
        let name = config.shared().directory().name_of(group);
        let problem = problem.unwrap_or_default();
        let reason = problem["detail"]
            .as_str()
            .unwrap_or("its answer is cut off");
        Problem::new(
            codes::NOT_READY,
            format!("group {name} gives no list: {reason}"),
        )
    })?;
    Ok((page, charge))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// At most `limit` of the locks of a zone that follow `after`.
    fn zone_page(zone: usize, locks: &BTreeSet<u8>, after: Option<u8>, limit: usize) -> MergedPage {
        let row = |lock: &u8| Row {
            sort_key: vec![*lock],
            zone: zone.to_string(),
            cursor: String::new(),
            document: RawValue::NULL.to_owned(),
        };
        let mut later = locks.iter().filter(|it| Some(**it) > after).map(row);
        let rows = later.by_ref().take(limit).collect();
        let (zones, has_more) = (Vec::new(), later.next().is_some());
        MergedPage {
            zones,
            rows,
            has_more,
        }
    }

    proptest! {
        /// A zone's page may end early, after its bytes.
        #[test]
        fn the_pages_have_every_row_once_and_in_order(
            zones in prop::collection::vec((prop::collection::btree_set(0..12_u8, 0..8), 1..6_usize), 1..5),
            limit in 1..6_usize,
        ) {
            let (mut listed, mut after) = (Vec::new(), None);
            loop {
                let mut page = MergedPage::default();
                for (zone, (locks, most)) in zones.iter().enumerate() {
                    page.merge(zone_page(zone, locks, after, limit.min(*most)), limit);
                }
                prop_assert!(page.rows.len() <= limit.max(zones.len()));
                listed.extend(page.rows.iter().map(|row| (row.sort_key[0], row.zone.clone())));
                let Some(end) = page.end() else { break };
                after = Some(end[0]);
            }
            let all = zones.iter().enumerate().flat_map(|(zone, (locks, _))| locks.iter().map(move |it| (*it, zone.to_string())));
            prop_assert_eq!(listed, Vec::from_iter(BTreeSet::from_iter(all)));
        }
    }
}
