//! Merges the lists of this group's zones.
//!
//! Each zone is first asked for its share of a page, and for twice as many rows whenever those are used
//! up. So the work grows with the size of the page plus the number of zones.

use super::{MergedPage, PAGE_BYTES, Row, ZoneList, Zones};
use crate::context::Context;
use crate::response::problem::Problem;
use serde_json::value::to_raw_value;
use std::collections::{BTreeMap, VecDeque};
use tenure_core::base::ids::ZoneId;
use tenure_core::wire::codes;

/// The rows of one zone that were read, and are not on the page.
struct ZoneRows<V> {
    id: ZoneId,
    rows: VecDeque<V>,
    has_more: bool,
    batch: usize,
}

struct Merger<'a, L: ZoneList> {
    context: &'a Context,
    list: &'a L,
    is_stale: bool,
    /// The zones with rows, by the sort key of their next one and their name.
    heads: BTreeMap<(Vec<u8>, &'a str), ZoneRows<L::View>>,
}

impl<'a, L: ZoneList> Merger<'a, L> {
    async fn read_zone(
        &mut self,
        id: ZoneId,
        after: Option<&L::View>,
        batch: usize,
    ) -> Result<ZoneRows<L::View>, Problem> {
        let request = self.list.query(after, batch).into_request(self.is_stale);
        let page = L::rows(self.context.in_zone(id).query_node(request).await?)?;
        // From here on, this server has all that was answered before the request.
        self.is_stale = true;
        Ok(ZoneRows {
            id,
            rows: page.rows.into(),
            has_more: page.more,
            batch,
        })
    }

    fn add_zone(&mut self, name: &'a str, zone: ZoneRows<L::View>) {
        if let Some(first) = zone.rows.front() {
            self.heads.insert((self.list.sort_key(first), name), zone);
        }
    }

    /// Takes rows until the page is full. Those with one sort key stay together.
    async fn fill(&mut self, page: &mut MergedPage, limit: usize) -> Result<(), Problem> {
        let mut bytes = 0;
        while let Some(((sort_key, name), mut zone)) = self.heads.pop_first() {
            let is_full = page.rows.len() >= limit || bytes >= PAGE_BYTES;
            if is_full && page.rows.last().is_some_and(|row| row.sort_key != sort_key) {
                page.has_more = true;
                break;
            }
            let view = zone
                .rows
                .pop_front()
                .expect("a zone without rows is not listed");
            let document = to_raw_value(&L::document(name, &view)).expect("a document is JSON");
            bytes += document.get().len();
            page.rows.push(Row {
                sort_key,
                zone: name.to_owned(),
                cursor: self.list.cursor(&view),
                document,
            });
            if zone.rows.is_empty() && zone.has_more {
                let room = limit.saturating_sub(page.rows.len()).max(1);
                zone = self
                    .read_zone(zone.id, Some(&view), room.min(2 * zone.batch))
                    .await?;
            }
            self.add_zone(name, zone);
        }
        Ok(())
    }
}

/// The first rows of the zones of this group, as far as the client may read them.
pub(super) async fn read_own_zones<L: ZoneList>(
    context: &Context,
    zones: &Zones,
    list: &L,
    limit: usize,
    is_stale: bool,
) -> Result<MergedPage, Problem> {
    let mut page = MergedPage::default();
    let mut readable = Vec::new();
    for (id, zone) in zones.shared.zones() {
        if zones.shared.directory().owns(*id) {
            page.zones.push(*id);
            readable.extend(
                zones
                    .visible
                    .contains(id)
                    .then_some((*id, zone.name.as_str())),
            );
        }
    }
    let share = limit.min(limit / readable.len().max(1) + 1);
    let mut merger = Merger {
        context,
        list,
        is_stale,
        heads: BTreeMap::new(),
    };
    for (id, name) in readable {
        match merger.read_zone(id, None, share).await {
            Ok(zone) => merger.add_zone(name, zone),
            Err(problem) if problem.has_code(codes::FORBIDDEN) => {}
            Err(problem) => return Err(problem),
        }
    }
    merger.fill(&mut page, limit).await?;
    Ok(page)
}
