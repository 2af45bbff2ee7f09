//! One identity provider: its discovery document, its keys, and its token endpoint.

use super::SignInError;
use super::code_limit::{CodeLimit, CodeSender};
use super::document_cache::DocumentCache;
use super::id_token::{Claims, IdToken, IssuerKey};
use super::issuer_client::{IssuerSettings, read_file};
use crate::client::percent_encode;
use crate::client::url::Url;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use std::sync::{Arc, Mutex};
use tenure_rt::{clock, lock};

/// What a provider says about itself (OpenID Connect Discovery, 3). Those for jobs have no endpoints.
#[derive(Deserialize)]
pub struct Discovery {
    pub(crate) issuer: String,
    jwks_uri: String,
    #[serde(default)]
    pub(crate) authorization_endpoint: String,
    #[serde(default)]
    token_endpoint: String,
    scopes_supported: Option<Vec<String>>,
}

impl Discovery {
    /// The scopes to ask for. They do not depend on the rules, since strangers see them.
    pub(crate) fn scope(&self) -> String {
        let mut scopes = vec!["openid", "email", "profile", "groups"];
        scopes.retain(|scope| match &self.scopes_supported {
            Some(known) => *scope == "openid" || known.iter().any(|it| it == scope),
            None => *scope != "groups",
        });
        scopes.join(" ")
    }
}

/// A code, with the values of the request for which the provider has issued it.
pub(crate) struct AuthorizationCode {
    pub(crate) code: String,
    pub(crate) verifier: String,
    pub(crate) redirect_uri: String,
    pub(crate) nonce: String,
    pub(crate) issuer: String,
    pub(crate) client_id: String,
}

pub(crate) struct Provider {
    settings: IssuerSettings,
    discovery: DocumentCache<Discovery>,
    keys: DocumentCache<Vec<IssuerKey>>,
    code_limit: Mutex<CodeLimit>,
}

impl Provider {
    pub(super) fn new(settings: IssuerSettings) -> Self {
        Self {
            settings,
            discovery: DocumentCache::new(),
            keys: DocumentCache::new(),
            code_limit: Mutex::default(),
        }
    }

    async fn discovery(self: &Arc<Self>) -> Result<Arc<Discovery>, String> {
        self.discovery
            .get(|_| true, Box::pin(Arc::clone(self).fetch_discovery()))
            .await
    }

    async fn fetch_discovery(self: Arc<Self>) -> Result<Discovery, String> {
        let issuer = &self.settings.url;
        let url = format!(
            "{}/.well-known/openid-configuration",
            issuer.trim_end_matches('/')
        );
        let found: Discovery = serde_json::from_value(self.settings.get(&url).await?)
            .map_err(|error| format!("{url}: {error}"))?;
        match found.issuer == *issuer {
            true => Ok(found),
            false => Err(format!(
                "{url} names the issuer {:?}: use exactly that in the trust rule",
                found.issuer
            )),
        }
    }

    async fn fetch_keys(self: Arc<Self>) -> Result<Vec<IssuerKey>, String> {
        IssuerKey::parse_set(&match &self.settings.jwks_file {
            Some(path) => serde_json::from_str(&read_file(path).await?)
                .map_err(|error| format!("{}: {error}", path.display()))?,
            None => self.settings.get(&self.discovery().await?.jwks_uri).await?,
        })
    }

    /// Browsers open the authorization endpoint, so it must be no script and no file.
    pub(crate) async fn discovery_for_people(
        self: &Arc<Self>,
    ) -> Result<Arc<Discovery>, SignInError> {
        let discovery = self.discovery().await.map_err(SignInError::Unavailable)?;
        let endpoint = &discovery.authorization_endpoint;
        match endpoint.starts_with("https://") && Url::parse(endpoint).is_ok() {
            true => Ok(discovery),
            false => Err(SignInError::Unavailable(format!(
                "{} has no authorization_endpoint with https://",
                discovery.issuer
            ))),
        }
    }

    /// Returns the claims of a token that this provider has signed.
    pub(crate) async fn verify(
        self: &Arc<Self>,
        token: &IdToken<'_>,
    ) -> Result<Claims, SignInError> {
        let keys = self.keys.get(
            |it| token.find_key(it).is_some(),
            Box::pin(Arc::clone(self).fetch_keys()),
        );
        token.verify(&keys.await.map_err(SignInError::Unavailable)?)
    }

    /// Exchanges a code for an ID token (RFC 6749, 4.1.3, and RFC 7636, 4.5).
    pub(crate) async fn redeem(
        self: &Arc<Self>,
        code: &AuthorizationCode,
        from: CodeSender,
    ) -> Result<String, SignInError> {
        let discovery = self.discovery_for_people().await?;
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", &code.code),
            ("redirect_uri", &code.redirect_uri),
            ("code_verifier", &code.verifier),
        ];
        let charge = lock(&self.code_limit)
            .charge(from, clock::now())
            .ok_or(SignInError::TooManyCodes)?;
        let authorization = if let Some(path) = &self.settings.client_secret_file {
            let secret = read_file(path).await.map_err(SignInError::Unavailable)?;
            let pair = format!(
                "{}:{}",
                percent_encode(&code.client_id),
                percent_encode(&secret)
            );
            Some(format!("Basic {}", STANDARD.encode(pair)))
        } else {
            form.push(("client_id", &code.client_id));
            None
        };
        let answer = self
            .settings
            .send(&discovery.token_endpoint, authorization, &form)
            .await
            .map_err(SignInError::Unavailable)?;
        match (answer.status, answer.document["id_token"].as_str()) {
            (200, Some(token)) => {
                lock(&self.code_limit).refund(&charge);
                Ok(token.to_owned())
            }
            (400..=403, _) => Err(SignInError::refused(
                "the provider has refused the code with",
                answer.document["error"].as_str().unwrap_or_default(),
            )),
            (status, _) => Err(SignInError::Unavailable(format!(
                "{} answers with status {status}, and no ID token",
                discovery.token_endpoint
            ))),
        }
    }
}
