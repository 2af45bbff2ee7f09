//! One identity provider: its discovery document, its keys, and its endpoints for tokens and UserInfo.

use super::SignInError;
use super::code_limit::{CodeLimit, CodeSender};
use super::document_cache::{DocumentCache, DuringPause};
use super::id_token::{Claims, IdToken, IssuerKey};
use super::issuer_client::{IssuerSettings, read_file};
use crate::client::percent_encode;
use crate::client::url::Url;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::Value;
use std::sync::{Arc, Mutex};
use tenure_core::config::{TokenClaims as _, TrustRule};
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
    userinfo_endpoint: Option<String>,
    scopes_supported: Option<Vec<String>>,
}

impl Discovery {
    /// The scopes to ask for. They do not depend on the rules, since strangers see them.
    pub(crate) fn scope(&self) -> String {
        let mut scopes = vec!["openid", "email", "profile", "groups"];
        scopes.retain(|scope| match &self.scopes_supported {
            Some(known) => *scope == "openid" || known.iter().any(|supported| supported == scope),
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

/// What a provider gives for a code.
struct Tokens {
    id_token: String,
    access_token: Option<String>,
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
            .get(
                DuringPause::Fail,
                |_| true,
                Box::pin(Arc::clone(self).fetch_discovery()),
            )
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

    /// Returns the claims of a job's token, if this provider has signed it. Any stranger can send one, so this does not
    /// wait for the next fetch. The job asks again.
    pub(crate) async fn verify_job(
        self: &Arc<Self>,
        token: &IdToken<'_>,
    ) -> Result<Claims, SignInError> {
        self.verify(token, DuringPause::Fail).await
    }

    /// Returns the claims of the person who has got this code, with those that `rules` need from UserInfo.
    pub(crate) async fn identify_person(
        self: &Arc<Self>,
        code: &AuthorizationCode,
        from: CodeSender,
        rules: &[&TrustRule],
    ) -> Result<Claims, SignInError> {
        let tokens = self.redeem(code, from).await?;
        // A code works only once, so its client cannot ask again.
        let mut claims = self
            .verify(&IdToken::parse(&tokens.id_token)?, DuringPause::Wait)
            .await?;
        if claims.string("nonce") != Some(&code.nonce) {
            return Err(SignInError::Refused(
                "the claim nonce is that of another sign-in".into(),
            ));
        }
        if rules
            .iter()
            .flat_map(|rule| rule.needed_claims())
            .all(|claim| claims.has(claim))
        {
            return Ok(claims);
        }
        let user_info = self.fetch_user_info(tokens.access_token).await;
        match user_info.and_then(|document| claims.add_user_info(document)) {
            // Other rules than the ones that needed it may admit the person.
            Err(reason) if rules.iter().all(|rule| rule.name_for(&claims).is_err()) => {
                let mismatch = rules.iter().find_map(|rule| rule.name_for(&claims).err());
                Err(SignInError::Refused(format!(
                    "{}, and UserInfo cannot be used: {reason}",
                    mismatch.unwrap_or_default()
                )))
            }
            Ok(()) | Err(_) => Ok(claims),
        }
    }

    /// OpenID Connect Core, 5.3.
    async fn fetch_user_info(
        self: &Arc<Self>,
        access_token: Option<String>,
    ) -> Result<Value, String> {
        let discovery = self.discovery().await?;
        let url = discovery
            .userinfo_endpoint
            .as_ref()
            .ok_or("the provider has no userinfo_endpoint")?;
        self.settings
            .get_with_token(
                url,
                Some(access_token.ok_or("the provider has sent no access token")?),
            )
            .await
    }

    async fn verify(
        self: &Arc<Self>,
        token: &IdToken<'_>,
        during_pause: DuringPause,
    ) -> Result<Claims, SignInError> {
        let keys = self.keys.get(
            during_pause,
            |keys| token.find_key(keys).is_some(),
            Box::pin(Arc::clone(self).fetch_keys()),
        );
        token.verify(&keys.await.map_err(SignInError::Unavailable)?)
    }

    /// Exchanges a code for tokens. Only a refusal counts against the sender, so an outage locks out no address.
    async fn redeem(
        self: &Arc<Self>,
        code: &AuthorizationCode,
        from: CodeSender,
    ) -> Result<Tokens, SignInError> {
        let charge = lock(&self.code_limit)
            .charge(from, clock::now())
            .ok_or(SignInError::TooManyCodes)?;
        let tokens = self.request_tokens(code).await;
        if !matches!(tokens, Err(SignInError::Refused(_))) {
            lock(&self.code_limit).refund(&charge);
        }
        tokens
    }

    /// RFC 6749, 4.1.3, and RFC 7636, 4.5.
    async fn request_tokens(
        self: &Arc<Self>,
        code: &AuthorizationCode,
    ) -> Result<Tokens, SignInError> {
        let discovery = self.discovery_for_people().await?;
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", &code.code),
            ("redirect_uri", &code.redirect_uri),
            ("code_verifier", &code.verifier),
        ];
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
            (200, Some(token)) => Ok(Tokens {
                id_token: token.to_owned(),
                access_token: answer.document["access_token"].as_str().map(str::to_owned),
            }),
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
