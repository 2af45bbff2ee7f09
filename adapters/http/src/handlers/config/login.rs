//! Exchanges an ID token or an authorization code for signed keys.
//!
//! Any client may ask, so all refusals look alike. Their rate has no limit, since a stranger could use it up.
//! Instead, a sign-in costs less than its TLS handshake, and all that wait share one query of the node.

use crate::context::Context;
use crate::request::params::requests;
use crate::response::json_document::{documents, json_ok_without_slot};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use crate::state::sign_in::SignInError;
use crate::state::sign_in::code_limit::CodeSender;
use crate::state::sign_in::id_token::{Claims, IdToken};
use crate::state::sign_in::provider::{AuthorizationCode, Discovery};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tenure_core::config::{Rights, SignedKey, TokenClaims as _, TrustRule};
use tenure_core::wire::codes;
use tenure_host::log_refused_credential;
use tenure_rt::clock::{self, millis, time_of_day};
use tracing::field::display;

requests! {
    ProvidersParams { redirect_uri }
    LoginParams { id_token, code, code_verifier, redirect_uri, nonce, issuer, client_id, login_user }
}

documents! {
    /// Where people can sign in.
    pub struct ProvidersBody of(providers: Vec<ProviderBody>) {
        providers: Vec<ProviderBody>,
    }

    /// The values for an authorization request.
    pub struct ProviderBody of(discovery: &Discovery, audience: &str, redirect_uris: BTreeSet<&String>) {
        issuer: String = discovery.issuer.clone(),
        client_id: String = audience.to_owned(),
        authorization_endpoint: String = discovery.authorization_endpoint.clone(),
        scope: String = discovery.scope(),
        /// The rules' own forms of a loopback address, if they have another port. Some providers accept only those.
        redirect_uris?: Vec<String> = redirect_uris.into_iter().cloned().collect(),
    }

    /// The result of a sign-in.
    pub struct LoginBody of(keys: Vec<SignedKeyBody>) {
        /// One for each user that has a matching trust rule.
        keys: Vec<SignedKeyBody>,
    }

    /// An API key that no server stores.
    pub struct SignedKeyBody of(rule: &TrustRule, own_name: &str, key: &str) {
        /// The user whose permissions it has.
        user: String = rule.user.clone(),
        /// The name in views and in the history: the user, `+`, and the person or job.
        name: String = format!("{}+{own_name}", rule.user),
        api_key: String = key.to_owned(),
        /// The time until it expires.
        remaining_ms: u64 = SignedKey::parse(key).map_or(0, |signed| millis(signed.expires().since(time_of_day()))),
    }
}

pub(crate) async fn list_providers(
    context: Context,
    fields: Box<ProvidersParams>,
) -> HandlerResult {
    let uri = fields.redirect_uri.ok_or_else(|| {
        Problem::missing_field(
            "redirect_uri",
            "the address to which people return is required",
        )
    })?;
    let _waiting = context.head().charge();
    let config = context.config();
    let rules = config.shared().rights().trust_rules();
    let mut clients = BTreeMap::<_, BTreeSet<_>>::new();
    for rule in rules.iter().filter(|rule| rule.allows_redirect(&uri)) {
        let others = rule.redirects_matching(&uri).filter(|own| **own != uri);
        clients
            .entry((&rule.issuer, &rule.audience))
            .or_default()
            .extend(others);
    }
    let mut providers = Vec::new();
    let mut problem = None;
    for ((issuer, audience), redirect_uris) in clients {
        match context
            .state()
            .sign_in
            .provider(issuer)
            .discovery_for_people()
            .await
        {
            Ok(discovery) => providers.push(ProviderBody::of(&discovery, audience, redirect_uris)),
            Err(error) => problem = Some(log_and_conceal(&context, &error)),
        }
    }
    match problem.filter(|_| providers.is_empty()) {
        Some(problem) => Err(problem),
        None => Ok(json_ok_without_slot(&ProvidersBody::of(providers))),
    }
}

pub(crate) async fn sign_in(context: Context, mut fields: Box<LoginParams>) -> HandlerResult {
    let has_query = context
        .head()
        .parts
        .uri
        .query()
        .is_some_and(|query| !query.is_empty());
    reject_field_if(
        has_query,
        "query",
        "send the fields in the body, since proxies log addresses",
    )?;
    reject_field_if(
        context.is_dry_run(),
        "explain",
        "a sign-in cannot be explained",
    )?;
    reject_field_if(
        fields.id_token.is_some() && fields.code.is_some(),
        "code",
        "send either `id_token` or `code`",
    )?;
    let _waiting = context.head().charge();
    let rights = current_rights(&context).await?;
    let user = fields.login_user.take();
    let rules = Vec::from_iter(
        rights
            .trust_rules()
            .iter()
            .filter(|rule| user.as_ref().is_none_or(|wanted| *wanted == rule.user)),
    );
    let keys = match &fields.id_token {
        Some(token) => sign_in_job(&context, &rights, rules, token).await,
        None => sign_in_person(&context, &rights, rules, &authorization_code(*fields)?).await,
    };
    let keys = keys.map_err(|error| log_and_conceal(&context, &error))?;
    Ok(json_ok_without_slot(&LoginBody::of(keys)))
}

fn authorization_code(fields: LoginParams) -> Result<AuthorizationCode, Problem> {
    let detail = "send `id_token`, or `code` with `code_verifier`, `redirect_uri`, `nonce`, `issuer` and `client_id`";
    let require = |name, value: Option<String>| {
        value
            .filter(|text| !text.is_empty())
            .ok_or_else(|| Problem::missing_field(name, detail))
    };
    Ok(AuthorizationCode {
        code: require("code", fields.code)?,
        verifier: require("code_verifier", fields.code_verifier)?,
        redirect_uri: require("redirect_uri", fields.redirect_uri)?,
        nonce: require("nonce", fields.nonce)?,
        issuer: require("issuer", fields.issuer)?,
        client_id: require("client_id", fields.client_id)?,
    })
}

/// The rules as of this request or later. A server that is behind would refuse a job for good.
async fn current_rights(context: &Context) -> Result<Arc<Rights>, Problem> {
    let arrived = clock::now();
    let mut last = context.state().sign_in.last_rules().await;
    if last.asked_at <= arrived {
        let asked_at = clock::now();
        let read = Context::for_background_task(context.shared_state())
            .read_config(false)
            .await;
        last.rights = read
            .ok()
            .map(|(shared, ..)| Arc::new(shared.rights().clone()));
        last.asked_at = asked_at;
    }
    last.rights.clone().ok_or_else(|| {
        Problem::new(
            codes::NOT_READY,
            "this server cannot read the current trust rules: try again, or use another server",
        )
    })
}

async fn sign_in_job(
    context: &Context,
    rights: &Rights,
    mut rules: Vec<&TrustRule>,
    token: &str,
) -> Result<Vec<SignedKeyBody>, SignInError> {
    let token = IdToken::parse(token)?;
    let issuer = token.claimed_issuer();
    rules.retain(|rule| !rule.is_for_people() && rule.issuer == issuer);
    if rules.is_empty() {
        return Err(SignInError::refused(
            "no trust rule for jobs has the issuer",
            issuer,
        ));
    }
    let claims = context
        .state()
        .sign_in
        .provider(issuer)
        .verify_job(&token)
        .await?;
    issue_keys(context, rights, &rules, &claims)
}

async fn sign_in_person(
    context: &Context,
    rights: &Rights,
    mut rules: Vec<&TrustRule>,
    code: &AuthorizationCode,
) -> Result<Vec<SignedKeyBody>, SignInError> {
    rules.retain(|rule| {
        rule.issuer == code.issuer
            && rule.audience == code.client_id
            && rule.allows_redirect(&code.redirect_uri)
    });
    if rules.is_empty() {
        return Err(SignInError::refused(
            "no trust rule has this issuer, client ID and the redirect address",
            &code.redirect_uri,
        ));
    }
    let provider = context.state().sign_in.provider(&code.issuer);
    let sender = CodeSender::new(context.client_ip(), context.headers());
    let claims = Box::pin(provider.identify_person(code, sender, &rules)).await?;
    issue_keys(context, rights, &rules, &claims)
}

/// Signs a key for each user with a matching rule. Of one user's rules, the oldest counts.
fn issue_keys(
    context: &Context,
    rights: &Rights,
    rules: &[&TrustRule],
    claims: &Claims,
) -> Result<Vec<SignedKeyBody>, SignInError> {
    let keyring = context.state().keyring.current();
    let mut keys = BTreeMap::new();
    let mut mismatches = Vec::new();
    for rule in rules {
        match rule.name_for(claims) {
            Ok(_) if keys.contains_key(&rule.user) => {}
            Ok(name) => {
                let key =
                    SignedKeyBody::of(rule, &name, &keyring.issue_signed_key(rights, rule, &name));
                let from = context.client_ip().map(display);
                tracing::info!(target: "audit", user = key.name, from, rule = %rule.id, "signed in");
                keys.insert(&rule.user, key);
            }
            Err(reason) => mismatches.push(format!("rule {} of {}: {reason}", rule.id, rule.user)),
        }
    }
    match keys.is_empty() {
        true => Err(SignInError::refused(
            &format!("{}; sub is", mismatches.join("; ")),
            claims.string("sub").unwrap_or_default(),
        )),
        false => Ok(keys.into_values().collect()),
    }
}

fn log_and_conceal(context: &Context, error: &SignInError) -> Problem {
    log_refused_credential(
        context.client_ip(),
        &format!("sign-in {}: {error}", context.trace_id()),
    );
    match error {
        SignInError::Refused(_) => Problem::new(
            codes::UNAUTHENTICATED,
            "the sign-in was refused: an admin finds the reason in this server's log",
        ),
        SignInError::Unavailable(_) => Problem::new(
            codes::NOT_READY,
            "the identity provider cannot be used: try again in a few seconds; an admin finds the reason in this server's log",
        ),
        SignInError::TooManyCodes => Problem::new(
            codes::BUSY,
            "too many sign-ins from this address have failed: try again in a minute",
        ),
    }
}
