//! `show`: the holders and the queue of one lock.

use crate::args::ShowArgs;
use crate::connect::http;
use crate::connect::native_client::{await_with_slow_notice, connect_client};
use crate::connect::route::Route;
use crate::output::exit::Exit;
use crate::output::lock_view;
use crate::output::print::{self, OutputFormat};
use tenure_server::bodies::LockBody;

pub(crate) async fn show_lock(show: &ShowArgs) -> Result<(), Exit> {
    let client = connect_client(&show.view.service)?;
    let key = show.name.clone();
    let seen = match show.freshness.stale {
        true => await_with_slow_notice(client.inspect_stale(key)).await?,
        false => await_with_slow_notice(client.inspect(key)).await?,
    };
    print::warn_if_stale(&seen);
    match show.view.output {
        OutputFormat::Json => print::print_line(lock_view::to_json(&seen.value)),
        OutputFormat::Table => {
            let details = match seen.value.waiters.is_empty() {
                true => None,
                false => Box::pin(fetch_details(show)).await,
            };
            print::print_lines(lock_view::format_lines(&seen.value, details.as_ref()))
        }
    }
}

/// Only HTTP has the users and owners of waiters. If its port is out of reach, they are left out.
async fn fetch_details(show: &ShowArgs) -> Option<LockBody<'static>> {
    let service = &show.view.service;
    if !http::is_reachable(service).await {
        return None;
    }
    let locks = Route::own_zone(service).await.segment("locks");
    let route = locks
        .segment(&show.name.to_string())
        .field("stale", show.freshness.stale);
    http::get(service, route).await.ok()
}
