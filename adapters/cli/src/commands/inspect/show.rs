//! `show`: the holders and the queue of one lock.

use crate::args::ShowArgs;
use crate::connect::native_client::{await_with_slow_notice, connect_client};
use crate::output::exit::Exit;
use crate::output::lock_view;
use crate::output::print::{self, OutputFormat};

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
        OutputFormat::Table => print::print_lines(lock_view::format_lines(&seen.value)),
    }
}
