//! Clients that sign in, with keys that expire while they hold and wait.

use crate::check::log_replay::true_time_of_day;
use crate::run::coverage::Mark;
use crate::server::TOKEN_KEY;
use crate::workload::ClientContext;
use tenure_core::config::{Identity, Principal, Unauthenticated};
use tenure_core::node::Secrets;
use tenure_core::node::input::Request;
use tenure_core::node::output::Failure;

/// The person who signs in as each user.
pub(crate) const NAME: &str = "ann";

/// Gives a request a new key, unless it is an operator's. A user without a rule gets one that no rule backs.
pub(crate) fn sign_in(user: &str, request: &mut Request, scene: &ClientContext<'_>) {
    if request.principal == Principal::Local {
        return;
    }
    let rights = scene.checkers.replay.shared_config().rights();
    let rule = rights
        .trust_rules()
        .iter()
        .find(|it| it.user == user)
        .cloned()
        .unwrap_or_default();
    let key = Secrets::new(TOKEN_KEY).key_signer().issue(
        rights,
        &rule,
        NAME,
        true_time_of_day(scene.now),
        None,
        "",
    );
    let identity = Identity::of_api_key(key);
    request.principal = identity.principal;
    request.on_behalf_of = identity.on_behalf_of;
}

pub(crate) const fn mark_of_refusal(failure: &Failure) -> Mark {
    match failure {
        Failure::Unauthenticated(Unauthenticated::SignInExpired { .. }) => Mark::SignInExpired,
        Failure::Unauthenticated(Unauthenticated::TrustRuleRemoved) => Mark::TrustRuleRemoved,
        Failure::Unauthenticated(Unauthenticated::SignedOut) => Mark::SignedOut,
        _ => Mark::UserRefused,
    }
}
