//! Sends a request with the proof of a grant. The user names the grant by any of its locks, and by its
//! token or its owner.

use crate::args::{GrantProofArgs, ServiceArgs};
use crate::connect::native_client::client_options;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::lock_fields::format_lock_name;
use crate::output::lock_view::format_holder;
use tenure_client::{Client, Key, Proof, TokenText, Verify};

/// What became of a request about a grant.
pub(super) enum GrantRequest {
    Sent,
    /// The owner does not hold the lock.
    NotOwned {
        /// The first of the holders, for people.
        other_holder: Option<String>,
    },
}

/// Calls `send` with a client and the proof. A token fits only the first lock of its grant, so after a
/// refusal this calls it again with that lock, if the user has named another one.
pub(super) async fn send_with_proof(
    grant: &GrantProofArgs,
    service: &ServiceArgs,
    send: impl AsyncFn(&Client, Proof) -> Result<(), Exit>,
) -> Result<GrantRequest, Exit> {
    let client = Client::connect(client_options(service, grant.key.as_ref()))?;
    let token = match (&grant.owner, grant.token) {
        (Some(owner), _) => return send_as_owner(&client, &grant.name, owner, send).await,
        (None, Some(token)) => token,
        (None, None) => unreachable!("the parser requires a token or an owner"),
    };
    if token.key.is_some() && grant.key.is_none() {
        return Err(Exit::usage("the token is bound to a key: add --key FILE"));
    }
    let mut sent = send(&client, Proof::by_text(grant.name.clone(), token)).await;
    if sent.as_ref().is_err_and(|exit| exit.code == Code::Refused)
        && let Some(first) = find_earlier_lock(&client, &grant.name, token).await
    {
        sent = send(&client, Proof::by_text(first, token)).await;
    }
    sent.map(|()| GrantRequest::Sent)
}

async fn send_as_owner(
    client: &Client,
    name: &Key,
    owner: &str,
    send: impl AsyncFn(&Client, Proof) -> Result<(), Exit>,
) -> Result<GrantRequest, Exit> {
    if let Some(proof) = client.find_owned(name.clone(), owner).await? {
        return send(client, proof).await.map(|()| GrantRequest::Sent);
    }
    let holders = client.inspect(name.clone()).await?.value.holders;
    let other_holder = holders.first().map(format_holder);
    Ok(GrantRequest::NotOwned { other_holder })
}

/// Says that an owner does not hold a lock, and who does.
pub(super) fn describe_not_owned(grant: &GrantProofArgs, other_holder: Option<&str>) -> String {
    let name = format_lock_name(&grant.name);
    let owner = terminal_safe_text(grant.owner.as_deref().unwrap_or_default());
    let holder = other_holder.map(|holder| format!(", but by {holder}"));
    format!(
        "{name} is not held by the owner {owner} of this user{}",
        holder.unwrap_or_default()
    )
}

async fn find_earlier_lock(client: &Client, name: &Key, token: TokenText) -> Option<Key> {
    let verdict = client.verify(Verify::fence(name.clone(), token.fence));
    let others = verdict.await.ok()?.value.held?.others;
    others.into_iter().min().filter(|first| first < name)
}
