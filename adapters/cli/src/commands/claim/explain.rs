//! `explain`, and the option `--explain` of other commands: what a request would result in.

use crate::args::ExplainArgs;
use crate::commands::admin::user;
use crate::commands::claim::acquire::build_acquire_request;
use crate::commands::limit::ApplicableLimits;
use crate::connect::native_client::connect_client;
use crate::output::client_errors::error_with_holders;
use crate::output::dry_run::print_dry_run_result;
use crate::output::exit::{Code, Exit};
use crate::output::print::OutputFormat;
use serde_json::Map;
use std::time::Duration;
use tenure_client::{Client, ClientRequest, Explained};
use tenure_core::base::limits::WAIT_MS_MAX;

pub(crate) async fn explain_acquire(words: &ExplainArgs) -> Result<(), Exit> {
    let args = &words.acquire;
    if let Some(name) = &words.user {
        if args.claim.labels.is_some() {
            return Err(Exit::usage(
                "--user cannot be used with --labels: name a lock of the pool",
            ));
        }
        return user::explain(name, args).await;
    }
    let client = connect_client(&args.view.service)?;
    let request = build_acquire_request(&client, args);
    let locks = args.claim.claimed_locks();
    let claim = Some(&locks);
    let explained = match request.clone().explain().await {
        Ok(seen) => seen.value,
        Err(error) => return Err(error_with_holders(&client, &error, claim).await),
    };
    let lacks_wait = args.wait.is_zero() && matches!(explained, Explained::Fail(_)) && {
        let waiting = request.wait(Duration::from_millis(WAIT_MS_MAX));
        matches!(waiting.explain().await?.value, Explained::Wait { .. })
    };
    let limits = match &args.claim.limits {
        Some(pairs) => Some(ApplicableLimits::fetch(&client, pairs).await?),
        None => None,
    };
    if let (Some(limits), OutputFormat::Table) = (&limits, args.view.output) {
        limits.print(&client).await?;
    }
    let details = Map::from_iter(limits.map(|limits| ("limits".to_owned(), limits.to_json())));
    let printed = print_dry_run_result(&client, &explained, claim, details, args.view.output);
    printed.await.map_err(|mut exit| {
        if lacks_wait && exit.code == Code::Refused {
            exit.message += "; with --wait, or in `tenure lock`, it would wait";
        }
        exit
    })
}

/// Prints what a request would result in.
pub(crate) async fn print_dry_run(
    client: &Client,
    request: ClientRequest,
    output: OutputFormat,
) -> Result<(), Exit> {
    let explained = client.explain(request).await?.value;
    print_dry_run_result(client, &explained, None, Map::new(), output).await
}
