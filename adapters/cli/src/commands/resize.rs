//! `resize`: changes the number of permits of a semaphore.

use crate::args::{DryRunArgs, ServiceArgs, parse_lock_name};
use crate::commands::claim::explain::print_dry_run;
use crate::connect::native_client::connect_client;
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, print_line};
use clap::Args;
use tenure_client::{ClientRequest, Key};
use tenure_core::base::limits::PERMITS_MAX;

/// The arguments of `resize`.
#[derive(Debug, Args)]
pub(crate) struct ResizeArgs {
    /// Name of a semaphore (`tenure acquire --permits 2/5`).
    #[arg(value_name = "NAME", value_parser = parse_lock_name)]
    name: Key,
    /// New number of permits. Holders keep theirs; new claims must name this number.
    #[arg(value_name = "CAPACITY", value_parser = clap::value_parser!(u32).range(1..=i64::from(PERMITS_MAX)))]
    capacity: u32,
    #[command(flatten)]
    trial: DryRunArgs,
    #[command(flatten)]
    service: ServiceArgs,
}

pub(crate) async fn resize_capacity(resize: &ResizeArgs) -> Result<(), Exit> {
    let client = connect_client(&resize.service)?;
    let key = resize.name.clone();
    let capacity = resize.capacity;
    if resize.trial.explain {
        return print_dry_run(
            &client,
            ClientRequest::Resize { key, capacity },
            OutputFormat::Table,
        )
        .await;
    }
    client.resize(key, capacity).await?;
    print_line(format!("Capacity: {capacity} permits."))
}
