//! Commands for a storage system. `verify` checks whether a grant is still valid, and `gate` that no
//! higher fencing token was used.

use crate::args::{ServiceArgs, ServiceOutputArgs, parse_lock_name, parse_number, parse_token};
use crate::connect::http::{self, percent_encode};
use crate::connect::native_client::connect_client;
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, print_line, safe_json_text};
use crate::output::response_reader::str_or_empty;
use clap::Args;
use serde_json::Value;
use tenure_client::{Fence, Key};
use tenure_core::base::token::TokenText;

/// The arguments of `verify`.
#[derive(Debug, Args)]
#[group(id = "grant", args = ["token", "fence"], required = true, multiple = true)]
pub(crate) struct VerifyArgs {
    /// Name of the lock.
    #[arg(value_name = "NAME", value_parser = parse_lock_name)]
    name: Key,
    /// Token that the holder sent.
    #[arg(long, env = crate::args::env_var_unless_empty("TENURE_TOKEN"), hide_env_values = true, value_parser = parse_token)]
    token: Option<TokenText>,
    /// Fencing token that the holder sent. With it, --token is not checked.
    #[arg(long, value_name = "N", value_parser = parse_number)]
    fence: Option<u64>,
    /// Print a signed receipt, for a system that cannot reach the servers.
    #[arg(long, requires = "token", conflicts_with = "fence")]
    receipt: bool,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

/// The arguments of `gate`.
#[derive(Debug, Args)]
#[group(id = "how", args = ["fence", "remove"], required = true)]
pub(crate) struct GateArgs {
    /// Name of the lock; it need not be held.
    #[arg(value_name = "NAME", value_parser = parse_lock_name)]
    name: Key,
    /// Fencing token of the client that wants to write. If a higher one has passed the gate, the exit status is 1: refuse the write.
    #[arg(long, value_name = "N", value_parser = parse_number)]
    fence: Option<u64>,
    /// Remove the gate, so that lower fencing tokens pass again.
    #[arg(long)]
    remove: bool,
    #[command(flatten)]
    service: ServiceArgs,
}

/// Fails with exit code 1 if the grant does not hold.
pub(crate) async fn verify(verify: &VerifyArgs) -> Result<(), Exit> {
    let grant = match (verify.fence, &verify.token) {
        (None, Some(token)) => ("token", token.to_string()),
        (fence, _) => ("fence", fence.unwrap_or_default().to_string()),
    };
    let path = format!("locks/{}:verify", percent_encode(&verify.name.to_string()));
    let path = http::zone_path(&verify.view.service, &path);
    let mut form = vec![(grant.0, grant.1.as_str())];
    form.extend(verify.receipt.then_some(("receipt", "true")));
    let verdict = http::post(&verify.view.service, &path, &form).await?;
    match (verdict["held"] == true, verify.view.output) {
        (_, OutputFormat::Json) => print_line(&verdict)?,
        (true, OutputFormat::Table) if verify.receipt => {
            print_line(str_or_empty(&verdict["receipt"]))?
        }
        (true, OutputFormat::Table) => print_line(format_held_grant(&verdict))?,
        (false, OutputFormat::Table) => {}
    }
    if verdict["held"] == true {
        return Ok(());
    }
    let now = match verdict["highest_fence"].as_u64() {
        Some(fence) => format!("the highest fence is {fence}"),
        None => "the lock is free".to_owned(),
    };
    let (name, fence) = (&verify.name, &verdict["fence"]);
    let message = format!("{name} is not held under fence {fence}: {now}");
    Err(Exit::refused(message))
}

pub(crate) async fn check_fence_at_gate(gate: &GateArgs) -> Result<(), Exit> {
    let client = connect_client(&gate.service)?;
    let key = gate.name.clone();
    let Some(fence) = gate.fence else {
        client.remove_gate(key).await?;
        return print_line("Gate removed.");
    };
    client.pass(key, Fence::new(fence)).await?;
    print_line("Passed.")
}

fn format_held_grant(verdict: &Value) -> String {
    let [lock, mode, holder] =
        ["lock", "mode", "holder"].map(|name| safe_json_text(&verdict[name]));
    format!("{lock}   {mode}   {holder}   fence {}", verdict["fence"])
}
