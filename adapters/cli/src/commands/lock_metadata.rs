//! `write`: writes on a lock. `observe`: follows the leader of an election.

use crate::args::{
    DryRunArgs, ServiceArgs, ServiceOutputArgs, parse_lock_name, parse_number, tags_parser,
};
use crate::commands::acquire::{print_dry_run, tolerate_outage};
use crate::connect::native_client::connect_client;
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, print_line, terminal_safe_text, to_hex, utf8_lossy};
use clap::Args;
use serde_json::json;
use tenure_client::{ClientRequest, Key, Leader, Tags, Version};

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

/// The arguments of `observe`.
#[derive(Debug, Args)]
pub(crate) struct ObserveArgs {
    /// Name of the lock that the leader holds.
    #[arg(value_name = "NAME", value_parser = parse_lock_name)]
    name: Key,
    #[command(flatten)]
    view: ServiceOutputArgs,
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

pub(crate) async fn observe_leader(observe: &ObserveArgs) -> Result<(), Exit> {
    let client = connect_client(&observe.view.service)?;
    let election = client.election_key(observe.name.clone());
    let mut observing = election.observe().await?;
    loop {
        match observing.next().await {
            Ok(leader) => print_line(format_leader(leader.as_ref(), observe.view.output))?,
            Err(error) => tolerate_outage(&error)?,
        }
    }
}

fn format_leader(leader: Option<&Leader>, output: OutputFormat) -> String {
    let value = leader.and_then(|leader| leader.value.as_deref());
    match (leader, output) {
        (None, OutputFormat::Json) => "null".to_owned(),
        (None, OutputFormat::Table) => "no leader".to_owned(),
        (Some(leader), OutputFormat::Json) => json!({
            "fence": leader.fence.get(),
            "holder": utf8_lossy(&leader.holder),
            "value": value.and_then(|value| str::from_utf8(value).ok()),
            "value_hex": value.filter(|value| str::from_utf8(value).is_err()).map(to_hex),
        })
        .to_string(),
        (Some(leader), OutputFormat::Table) => {
            let (holder, value) = (
                terminal_safe_text(&leader.holder),
                value.map(terminal_safe_text).unwrap_or_default(),
            );
            let row = format!("{holder}   fence {}   {value}", leader.fence);
            row.trim_end().to_owned()
        }
    }
}
