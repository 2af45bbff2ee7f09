//! `verify`: checks for a storage system whether a grant is still valid.

use crate::args::{
    ServiceArgs, ServiceOutputArgs, parse_lock_name, parse_number, parse_owner, parse_token,
};
use crate::connect::http::{self, percent_encode};
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, print_line};
use crate::output::response_reader::{safe_json_text, str_or_empty};
use clap::Args;
use serde_json::Value;
use tenure_client::{Key, codes};
use tenure_core::base::token::TokenText;

/// The arguments of `verify`.
#[derive(Debug, Args)]
#[group(id = "grant", args = ["token", "fence", "owner"], required = true, multiple = true)]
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
    /// Owner that was given to `tenure acquire` by the same user. With it, --token is not checked.
    #[arg(long, value_name = "NAME", value_parser = parse_owner, conflicts_with_all = ["fence", "receipt"])]
    owner: Option<String>,
    /// Print a signed receipt, for a system that cannot reach the servers.
    #[arg(long, requires = "token", conflicts_with = "fence")]
    receipt: bool,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

/// Fails with exit code 1 if the grant does not hold.
pub(crate) async fn verify(verify: &VerifyArgs) -> Result<(), Exit> {
    let grant = match (&verify.owner, verify.fence, &verify.token) {
        (Some(owner), _, _) => ("owner", owner.clone()),
        (None, None, Some(token)) => ("token", token.to_string()),
        (None, fence, _) => ("fence", fence.unwrap_or_default().to_string()),
    };
    let mut form = vec![(grant.0, grant.1.as_str())];
    form.extend(verify.receipt.then_some(("receipt", "true")));
    let verdict = request_verdict(&verify.view.service, &verify.name, &form).await?;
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
    let grant = match &verify.owner {
        Some(owner) => format!("by the owner {} of this user", terminal_safe_text(owner)),
        None => format!("under fence {}", verdict["fence"]),
    };
    let message = format!("{} is not held {grant}: {now}", verify.name);
    Err(Exit::refused(message))
}

/// Sends the name in the query, since a proxy may rewrite a path. Servers before version 0.4.0 take it
/// only in the path.
async fn request_verdict(
    service: &ServiceArgs,
    name: &Key,
    form: &[(&str, &str)],
) -> Result<Value, Exit> {
    let name = name.to_string();
    let escaped = percent_encode(&name);
    let locks = http::zone_path(service, "locks").await;
    let refusal = format!("({})", codes::UNKNOWN_FIELD.name);
    match http::post(service, &format!("{locks}/-:verify?name={escaped}"), form).await {
        Err(exit) if exit.message.ends_with(&refusal) => {}
        verdict => return verdict,
    }
    let verdict = http::post(service, &format!("{locks}/{escaped}:verify"), form).await?;
    let separators = |name: &str| name.matches(['/', '.']).count();
    match separators(str_or_empty(&verdict["lock"])) < separators(&name) {
        false => Ok(verdict),
        true => Err(Exit::refused(format!(
            "a proxy has changed the name {name} to {}: upgrade the servers, or let the proxy pass paths on unchanged",
            safe_json_text(&verdict["lock"])
        ))),
    }
}

fn format_held_grant(verdict: &Value) -> String {
    let [lock, mode, holder] =
        ["lock", "mode", "holder"].map(|name| safe_json_text(&verdict[name]));
    format!("{lock}   {mode}   {holder}   fence {}", verdict["fence"])
}
