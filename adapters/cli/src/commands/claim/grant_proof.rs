//! Sends a request with the token of a grant, which the user may name by any of its locks.

use crate::args::{GrantProofArgs, ServiceArgs};
use crate::connect::native_client::client_options;
use crate::output::exit::{Code, Exit};
use tenure_client::{Client, Key, Proof, Verify};

/// Calls `send` with a client and the proof. A token fits only the first lock of its grant, so after a
/// refusal this calls it again with that lock, if the user has named another one.
pub(super) async fn send_with_proof(
    grant: &GrantProofArgs,
    service: &ServiceArgs,
    send: impl AsyncFn(&Client, Proof) -> Result<(), Exit>,
) -> Result<(), Exit> {
    if grant.token.key.is_some() && grant.key.is_none() {
        return Err(Exit::usage("the token is bound to a key: add --key FILE"));
    }
    let client = Client::connect(client_options(service, grant.key.as_ref()))?;
    let sent = send(&client, Proof::by_text(grant.name.clone(), grant.token)).await;
    if sent.as_ref().is_err_and(|exit| exit.code == Code::Refused)
        && let Some(first) = find_earlier_lock(&client, grant).await
    {
        return send(&client, Proof::by_text(first, grant.token)).await;
    }
    sent
}

async fn find_earlier_lock(client: &Client, grant: &GrantProofArgs) -> Option<Key> {
    let verdict = client.verify(Verify::fence(grant.name.clone(), grant.token.fence));
    let others = verdict.await.ok()?.value.held?.others;
    others.into_iter().min().filter(|first| *first < grant.name)
}
