//! `--labels`: finds the locks of a pool, of which a claim takes any one.

use crate::connect::native_client::await_with_slow_notice;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use tenure_client::{Client, Key, Listing, Page, Selector, Tags};
use tenure_core::base::limits::CLAIM_KEYS_MAX;
use tenure_core::protocol::lock_set::fitting_keys;

/// The locks with these labels, as many as one claim can name. Tainted ones come last: the claim skips
/// them until they are repaired.
pub(super) async fn find_pool_locks(
    client: &Client,
    labels: &Selector,
    tolerated: Tags,
) -> Result<Vec<Key>, Exit> {
    let list = async |tolerates| -> Result<Page, Exit> {
        let listing = Listing {
            labels: Some(labels.clone()),
            tolerates,
            limit: CLAIM_KEYS_MAX,
            ..Listing::default()
        };
        Ok(await_with_slow_notice(client.list(listing)).await?.value)
    };
    let all = list(None).await?;
    let keys_of = |page: &Page| Vec::from_iter(page.locks.iter().map(|it| it.key.clone()));
    let shown = terminal_safe_text(labels.to_string());
    let locks = fitting_keys(keys_of(&all));
    if locks.is_empty() {
        return Err(Exit::refused(format!(
            "no lock that you may read has the labels {shown}: add one with `tenure write NAME --labels PAIRS`"
        )));
    }
    if !all.more && locks.len() == all.locks.len() {
        return Ok(locks);
    }
    let untainted = list(Some(tolerated)).await?;
    let locks = fitting_keys(keys_of(&untainted).into_iter().chain(locks));
    eprintln!(
        "tenure: warning: too many locks have the labels {shown}, so only {} are considered: split the pool by further labels",
        locks.len()
    );
    Ok(locks)
}
