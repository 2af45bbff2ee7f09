//! `verify`: checks for a storage system whether a grant is still valid.

use crate::args::{ServiceOutputArgs, parse_lock_name, parse_number, parse_owner, parse_token};
use crate::connect::http::{self, Api};
use crate::connect::native_client::{await_with_slow_notice, connect_client};
use crate::connect::request::Request;
use crate::connect::route::Route;
use crate::connect::{credentials, probe};
use crate::output::duration::format_duration;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::lock_fields::add_mode_to_json;
use crate::output::print::{OutputFormat, print_line};
use crate::output::response_reader::{Document, read_body, safe_text};
use crate::output::text::utf8_lossy;
use clap::Args;
use serde_json::json;
use tenure_client::{Fence, Key, Proof, Verify, codes};
use tenure_core::base::token::TokenText;
use tenure_rt::clock;
use tenure_server::bodies::VerifiedBody;

type Verdict = Document<VerifiedBody<'static>>;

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
    /// Fencing token that the holder sent, if you do not have its lock token. --token is then ignored.
    #[arg(long, value_name = "N", value_parser = parse_number)]
    fence: Option<u64>,
    /// Owner that you gave to `tenure acquire`, to check your own booking. --token is then ignored.
    #[arg(long, value_name = "NAME", value_parser = parse_owner, conflicts_with_all = ["fence", "receipt"])]
    owner: Option<String>,
    /// Print a signed receipt, for a system that cannot reach the servers.
    #[arg(long, requires = "token", conflicts_with = "fence")]
    receipt: bool,
    /// Also exit with 1 if the lock was revoked but has not ended yet. Use it before a step that must not be interrupted.
    #[arg(long)]
    unless_revoked: bool,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

/// Fails with exit code 1 if the grant does not hold.
pub(crate) async fn verify(verify: &VerifyArgs) -> Result<(), Exit> {
    let verdict = match &*find_http_addresses(verify).await? {
        [] => await_with_slow_notice(request_native_verdict(verify)).await?,
        addresses => request_http_verdict(verify, addresses).await?,
    };
    let revoked_ms = verdict.by.as_ref().and_then(|by| by.revoked_ms);
    let is_valid = verdict.held && !(verify.unless_revoked && revoked_ms.is_some());
    match (is_valid, verify.view.output) {
        (_, OutputFormat::Json) => print_line(&verdict)?,
        (true, OutputFormat::Table) if verify.receipt => {
            print_line(verdict.receipt.as_deref().unwrap_or_default())?
        }
        (true, OutputFormat::Table) => print_line(format_held_grant(&verdict))?,
        (false, OutputFormat::Table) => {}
    }
    if let Some(left) = revoked_ms.map(format_duration) {
        let name = &verify.name;
        let message =
            format!("an operator revoked {name}, which ends in {left}: begin no further work");
        if !is_valid {
            return Err(Exit::refused(message));
        }
        eprintln!("tenure: warning: {message}");
    }
    if is_valid {
        return Ok(());
    }
    let now = match verdict.highest_fence {
        Some(fence) => format!("the highest fence is {fence}"),
        None => "the lock is free".to_owned(),
    };
    let grant = match &verify.owner {
        Some(owner) => format!("by the owner {} of this user", terminal_safe_text(owner)),
        None => format!("under fence {}", verdict.fence),
    };
    let message = format!("{} is not held {grant}: {now}", verify.name);
    Err(Exit::refused(message))
}

/// The addresses for HTTP, if only that serves: for a receipt, or behind a proxy without a native port.
async fn find_http_addresses(verify: &VerifyArgs) -> Result<Vec<String>, Exit> {
    if verify.receipt {
        return http::discover_addresses(&verify.view.service).await;
    }
    let mut answers = probe::probe_until_answer(&verify.view.service.endpoints()).await;
    let has_native = answers.iter().any(|one| one.answer.is_ok());
    answers.retain(|one| one.is_http && !has_native);
    Ok(answers.into_iter().map(|one| one.endpoint).collect())
}

/// Returns the same document and exit codes as HTTP.
async fn request_native_verdict(verify: &VerifyArgs) -> Result<Verdict, Exit> {
    let client = connect_client(&verify.view.service)?;
    let name = verify.name.clone();
    let grant = match (&verify.owner, verify.fence, verify.token) {
        (Some(owner), _, _) => {
            let proof = client.find_owned(name.clone(), owner).await?;
            Verify::fence(name, proof.map(|proof| proof.fence).unwrap_or_default())
        }
        (None, None, Some(token)) => Proof::by_text(name, token).into(),
        (None, fence, _) => Verify::fence(name, Fence::new(fence.unwrap_or_default())),
    };
    let verdict = match client.verify(grant).await {
        Err(error) if error.is(codes::BAD_PROOF) => {
            return Err(Exit::new(Code::NotPermitted, error));
        }
        seen => seen?.value,
    };
    let mut json = json!({
        "lock": verdict.key.to_string(),
        "fence": verdict.fence.get(),
        "held": verdict.held.is_some(),
    });
    if let Some(held) = &verdict.held {
        json["holder"] = utf8_lossy(&held.holder).into();
        json = add_mode_to_json(json, held.mode);
        json["remaining_ms"] = held.remaining_ms.into();
        if let Some(left) = held.revoked_ms {
            json["revoked_ms"] = left.into();
        }
    }
    json["highest_fence"] = verdict.highest.map(Fence::get).into();
    read_body(&json)
}

/// Sends the name in the query, since a proxy may rewrite a path. Servers before version 0.4.0 take it
/// only in the path.
async fn request_http_verdict(verify: &VerifyArgs, addresses: &[String]) -> Result<Verdict, Exit> {
    let grant = match (&verify.owner, verify.fence, &verify.token) {
        (Some(owner), _, _) => ("owner", owner.clone()),
        (None, None, Some(token)) => ("token", token.to_string()),
        (None, fence, _) => ("fence", fence.unwrap_or_default().to_string()),
    };
    let mut form = vec![(grant.0, grant.1.as_str())];
    form.extend(verify.receipt.then_some(("receipt", "true")));
    let service = &verify.view.service;
    let post = async |route: Route| -> Result<Verdict, Exit> {
        let until = clock::now().plus(service.timeout());
        let sorted = http::sort_responsive_first(credentials::dialer(), addresses, until).await;
        let mut api = Api::at(&sorted, until.since(clock::now()));
        api.send(&Request::harmless_post(route, &form)).await
    };
    let name = verify.name.to_string();
    let locks = Route::own_zone(service).await.segment("locks");
    match post(
        locks
            .clone()
            .segment("-")
            .verb("verify")
            .field("name", &name),
    )
    .await
    {
        Err(exit) if exit.is(codes::UNKNOWN_FIELD) => {}
        verdict => return verdict,
    }
    let verdict = post(locks.segment(&name).verb("verify")).await?;
    let separators = |name: &str| name.matches(['/', '.']).count();
    match separators(&verdict.lock) < separators(&name) {
        false => Ok(verdict),
        true => Err(Exit::refused(format!(
            "a proxy has changed the name {name} to {}: upgrade the servers, or let the proxy pass paths on unchanged",
            safe_text(&verdict.lock)
        ))),
    }
}

fn format_held_grant(verdict: &Verdict) -> String {
    let by = verdict.by.clone().unwrap_or_default();
    let [lock, mode, holder] = [&*verdict.lock, &by.mode.mode, &by.holder].map(safe_text);
    format!("{lock}   {mode}   {holder}   fence {}", verdict.fence)
}
