//! Finds the prefixes that have taints. Their keys are pairs, so a list of paths does not have them.

use crate::connect::native_client::await_with_slow_notice;
use crate::output::exit::Exit;
use tenure_client::{Client, Listing, LockView, codes};
use tenure_core::base::limits::PAGE_MAX;
use tenure_core::protocol::key::PREFIX_NAME;
use tenure_core::query::selector_including_reserved;

/// The prefixes whose taints apply to some path that begins with `prefix`.
pub(crate) async fn find_overlapping(
    client: &Client,
    prefix: &str,
    is_stale: bool,
) -> Result<Vec<LockView>, Exit> {
    let listing = Listing {
        prefix: PREFIX_NAME.into(),
        selector: selector_including_reserved(None),
        limit: PAGE_MAX,
        ..Listing::default()
    };
    let seen = match is_stale {
        true => await_with_slow_notice(client.list_stale(listing)).await,
        false => await_with_slow_notice(client.list(listing)).await,
    };
    let mut found = match seen {
        // Servers of the first release do not know the names of reserved pairs.
        Err(error) if error.is(codes::BAD_VALUE) => Vec::new(),
        seen => seen?.value.locks,
    };
    let overlaps = |other: String| other.starts_with(prefix) || prefix.starts_with(&other);
    found.retain(|view| view.key.path_prefix().is_some_and(overlaps));
    Ok(found)
}
