//! The side of OpenID Connect that talks to identity providers. `core` has the trust rules and the signed keys.
//!
//! A provider is contacted only for a sign-in, and only if a trust rule names it.

use issuer_client::IssuerSettings;
use provider::Provider;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tenure_core::base::time::HostTime;
use tenure_core::config::Rights;
use tenure_rt::{lock, sync};

pub(crate) mod code_limit;
mod document_cache;
pub(crate) mod id_token;
pub(crate) mod issuer_client;
pub(crate) mod provider;

/// Why a client gets no key. The text is for the log, and has no secret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SignInError {
    #[error("{0}")]
    Refused(String),
    #[error("the identity provider cannot be used: {0}")]
    Unavailable(String),
    #[error("the provider has refused too many codes from this address")]
    TooManyCodes,
}

impl SignInError {
    /// A refusal that ends with a text that a stranger may have chosen.
    pub(crate) fn refused(reason: &str, foreign: &str) -> Self {
        Self::Refused(format!("{reason} {:?}", format!("{foreign:.200}")))
    }
}

/// The node's last answer about the trust rules and sign-outs.
#[derive(Default)]
pub(crate) struct RulesReading {
    pub(crate) asked_at: HostTime,
    /// `None` after a failure.
    pub(crate) rights: Option<Arc<Rights>>,
}

/// What all sign-ins at this server share. It does not grow with their number.
pub(crate) struct SignInState {
    settings: Vec<IssuerSettings>,
    providers: Mutex<BTreeMap<String, Arc<Provider>>>,
    last_rules: sync::Mutex<RulesReading>,
}

impl SignInState {
    pub(crate) fn new(settings: Vec<IssuerSettings>) -> Self {
        Self {
            settings,
            providers: Mutex::default(),
            last_rules: sync::Mutex::default(),
        }
    }

    /// The provider for the issuer of a trust rule.
    pub(crate) fn provider(&self, issuer: &str) -> Arc<Provider> {
        let create = || {
            let named = self
                .settings
                .iter()
                .find(|settings| settings.is_for(issuer))
                .cloned();
            Arc::new(Provider::new(IssuerSettings {
                url: issuer.to_owned(),
                ..named.unwrap_or_default()
            }))
        };
        Arc::clone(
            lock(&self.providers)
                .entry(issuer.to_owned())
                .or_insert_with(create),
        )
    }

    /// Waits until no other sign-in asks the node.
    pub(crate) async fn last_rules(&self) -> sync::MutexGuard<'_, RulesReading> {
        self.last_rules.lock().await
    }
}
