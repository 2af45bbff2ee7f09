//! The rows of `ls` for prefixes with taints.

use crate::args::LsArgs;
use crate::connect::native_client::await_with_slow_notice;
use crate::output::exit::Exit;
use tenure_client::{Client, Listing, LockView, codes};
use tenure_core::base::limits::PAGE_MAX;
use tenure_core::protocol::key::PREFIX_NAME;
use tenure_core::query::selector_including_reserved;

/// The prefixes whose taints apply to paths that `ls` may list. Their keys are pairs, so a list of paths
/// does not have them.
pub(super) async fn find(client: &Client, ls: &LsArgs) -> Result<Vec<LockView>, Exit> {
    let is_filtered = ls.selector.is_some() || ls.labels.is_some() || ls.tolerates.is_some();
    let Some(listed) = ls.prefix.as_deref().filter(|_| !is_filtered) else {
        return Ok(Vec::new());
    };
    let listing = Listing {
        prefix: PREFIX_NAME.into(),
        selector: selector_including_reserved(None),
        limit: PAGE_MAX,
        ..Listing::default()
    };
    let seen = match ls.freshness.stale {
        true => await_with_slow_notice(client.list_stale(listing)).await,
        false => await_with_slow_notice(client.list(listing)).await,
    };
    let mut found = match seen {
        // Servers of the first release do not know the names of reserved pairs.
        Err(error) if error.is(codes::BAD_VALUE) => Vec::new(),
        seen => seen?.value.locks,
    };
    let overlaps = |prefix: String| prefix.starts_with(listed) || listed.starts_with(&prefix);
    found.retain(|view| view.key.path_prefix().is_some_and(overlaps));
    Ok(found)
}
