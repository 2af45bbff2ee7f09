//! `write`: writes a value, labels or taints on a lock.

use crate::args::{DryRunArgs, ServiceArgs, parse_lock_name, parse_number, tags_parser};
use crate::commands::claim::explain::print_dry_run;
use crate::connect::native_client::connect_client;
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, print_line};
use clap::Args;
use tenure_client::{ClientRequest, Key, Tags, Version};

/// The arguments of `write`.
#[derive(Debug, Args)]
#[group(id = "what", args = ["value", "labels", "taints"], required = true, multiple = true)]
pub(crate) struct WriteArgs {
    /// Name of the lock; it need not be held.
    #[arg(value_name = "NAME", value_parser = parse_lock_name)]
    name: Key,
    /// Text for other clients; '' removes it.
    #[arg(long, value_name = "TEXT")]
    value: Option<String>,
    /// Labels for searches (`tenure ls --labels`), such as kind=gpu; '' removes them.
    #[arg(long, value_name = "PAIRS", value_parser = tags_parser(), overrides_with = "labels")]
    labels: Option<Tags>,
    /// Taints that a claim must tolerate, such as broken=disk; '' removes them.
    #[arg(long, value_name = "PAIRS", value_parser = tags_parser(), overrides_with = "taints")]
    taints: Option<Tags>,
    /// Write only if the lock's data has this version, from `tenure show -o json`. 0 means that it has no data.
    #[arg(long, value_name = "N", value_parser = parse_number)]
    if_version: Option<u64>,
    #[command(flatten)]
    trial: DryRunArgs,
    #[command(flatten)]
    service: ServiceArgs,
}

pub(crate) async fn write_metadata(write: &WriteArgs) -> Result<(), Exit> {
    let client = connect_client(&write.service)?;
    let request = tenure_client::Write {
        expect: write.if_version.map(Version::new),
        value: write.value.clone().map(Into::into),
        labels: write.labels.clone(),
        taints: write.taints.clone(),
        ..tenure_client::Write::on(write.name.clone())
    };
    if write.trial.explain {
        let (write, proof) = (Box::new(request), None);
        return print_dry_run(
            &client,
            ClientRequest::Write { write, proof },
            OutputFormat::Table,
        )
        .await;
    }
    match client.write(request).await?.get() {
        0 => print_line("Removed: nothing is written on the lock."),
        version => print_line(format!("Written: version {version}.")),
    }
}
