//! Users, their API keys and their rights.

use crate::context::Context;
use crate::context::field_warnings::add_warnings_to_success;
use crate::context::query_results::read;
use crate::handlers::config::api_keys::{KEY_MS, generate_api_key, require_level};
use crate::handlers::config::change::{format_config_hash, response_with_version_etag};
use crate::handlers::config::trust_rules::TrustRuleBody;
use crate::request::params::{ChangeParams, requests};
use crate::response::json_document::{add_header_if_stale, documents};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use crate::state::token_derived_keys::Keyring;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::hex::to_hex;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::limits::API_KEY_MS_MAX;
use tenure_core::base::time::{ClusterTime, TimeOfDay};
use tenure_core::base::value_parsers::ParsedDuration;
use tenure_core::config::{
    ApiKeyRecord, Change, ConfigBound, ConfigVersion, KeyHash, KeyUsage, Right, Rule, SharedConfig,
    User, UserQuota, Verb,
};
use tenure_core::groups::collect_key_usage;
use tenure_core::node::output::Failure;
use tenure_core::protocol::key::{format_pattern, parse_pattern};
use tenure_rt::clock::{millis, time_of_day};
use tenure_rt::tls::PinnedCertificate;

requests! {
    UsersParams { stale, for_import }
    NewUser { user, right, zone, max_locks, rate, key_ttl, certificate, by }
    NewKeyParams { key_ttl, only, certificate, by }
    RightParams { right, zone, max_locks, rate, by }
}

/// What the list of users needs beside the configuration.
pub(crate) struct KeyFacts {
    now: ClusterTime,
    time_of_day: TimeOfDay,
    level: Level,
    keyring: Keyring,
    usage: KeyUsage,
    is_usage_complete: bool,
}

documents! {
    /// All users with their rights.
    pub struct UsersBody<'a> of(shared: &'a SharedConfig, keys: &KeyFacts) {
        /// How requests are handled that no rule allows. `on`: they are refused. `warn`: they are done,
        /// and logged. `off`: they are done.
        rights: Cow<'static, str> = shared.rights().enforcement().name().into(),
        users: Vec<UserBody<'a>> = user_bodies(shared, keys),
        /// Some server has not reported, so an API key may have been used later than `idle_ms` says.
        usage_incomplete?: bool = !keys.is_usage_complete,
        /// With `for_import`: the ID of the authority that API keys must name. Absent during a rotation of the token key.
        authority?: Option<String> = None,
        /// With `for_import`, during a rotation of the token key: the IDs of the old and the new authority.
        authorities?: Vec<String> = Vec::new(),
        /// The first 16 digits of the `id` of each API key that was removed. These cannot be added again.
        withdrawn_keys?: Vec<String> = shared.rights().withdrawn_keys().iter().map(|hash| to_hex(hash)).collect(),
        /// The bounds of the configuration. Servers before version 0.5 omit them.
        bounds?: Vec<BoundBody> = shared.bounds_at(keys.level).map(BoundBody::of).into(),
    }

    /// A bound of the configuration.
    pub struct BoundBody of(bound: ConfigBound) {
        /// `permissions`, `api_keys`, `zones`, `trust_rules`, or the `bytes` of all these.
        name: String = bound.name.to_owned(),
        used: usize = bound.used,
        max: usize = bound.max,
    }

    /// A user. A name with `*` at the end stands for all users whose names begin like this.
    pub struct UserBody<'a> of(user: &'a str) {
        user: Cow<'a, str> = user.into(),
        rights: Vec<RightBody<'a>> = Vec::new(),
        api_keys: Vec<KeyBody> = Vec::new(),
        trust_rules?: Vec<TrustRuleBody> = Vec::new(),
    }

    /// An API key. The servers store only its hash.
    pub struct KeyBody of(key: &ApiKeyRecord, ends_soon: bool, facts: &KeyFacts) {
        /// The first digits of its SHA-256.
        hash: String = to_hex(&key.hash.0[..4]),
        /// Its whole hash, by which a file of `tenure apply` names it. Absent below level 6.
        id?: Option<String> = (facts.level >= Level::VERSION_0_5).then(|| to_hex(&key.hash.0)),
        /// The time since a client last sent it, also after it has expired. Absent if no use is known.
        idle_ms?: Option<u64> = facts.usage.idle_time(key, facts.time_of_day).map(millis),
        /// It has expired, and a client has sent it since then, in the last eight days.
        refused?: bool = facts.usage.is_sent_after_expiry(key, facts.now, facts.time_of_day),
        /// The time until the key expires. 0 if it has expired.
        remaining_ms: u64 = millis(key.time_left(facts.now, facts.time_of_day)),
        /// The key is in the last third of its life and its last 30 days. If its user has a newer one that lasts
        /// longer, it must also have been used in the last eight days.
        ends_soon?: bool,
        /// The key names another authority than the one that signs. It ends with the old token key.
        old?: bool = !key.hash.names(&facts.keyring.signer),
        /// The key does not work, because the servers no longer have its token key.
        revoked?: bool = facts.keyring.has_revoked(key.hash),
    }

    /// A right that a rule gives.
    pub struct RightBody<'a> of(shared: &'a SharedConfig, right: &Right) {
        verb: Cow<'static, str> = right.verb.name().into(),
        /// The locks. `*` at the end stands for the rest of a name, and `{_queue="deploys", *}` for all
        /// locks with these pairs.
        locks: String = format_pattern(&right.locks),
        /// The zone of the locks. `*` stands for all zones.
        zone: Cow<'a, str> =
            right.zone.map_or("*", |id| shared.zones().get(&id).map_or("(removed)", |zone| &zone.name)).into(),
        /// The most locks that a user holds and waits for at once, in each zone.
        max_locks?: Option<NonZeroU32> = right.quota.locks,
        /// The most changes that a user starts per second, at each server.
        rate?: Option<NonZeroU32> = right.quota.rate,
        /// A user whose people and jobs lack this permission, because its quota was set below level 7. Repeat it to include them.
        excludes_sign_ins_of?: Option<String> = None,
    }

    /// A rule, with its user and the right.
    struct RuleBody<'a> of(shared: &'a SharedConfig, rule: &'a Rule) {
        user: &'a str = &rule.user,
        #[serde(flatten)]
        right: RightBody<'a> = RightBody::of(shared, &rule.right),
    }

    /// A new API key.
    pub struct NewKeyBody of(
        config_version: ConfigVersion,
        user: String,
        api_key: Option<String>,
        certificate: Option<String>,
        old: bool,
    ) {
        change: u64 = config_version.change.get(),
        hash: String = format_config_hash(config_version),
        user: String,
        /// The API key. It is shown only once, since the cluster stores only its hash.
        api_key?: Option<String>,
        /// In place of the API key, as PEM: a client certificate, its private key, and the certificate
        /// of the cluster's authority.
        certificate?: Option<String>,
        /// The key ends with the old token key, because some servers do not sign with the new one.
        old?: bool,
    }

    /// The user that sends the request, with its rights.
    pub struct MeBody<'a> of(shared: &'a SharedConfig, user: &str, rights: &[Right]) {
        /// The name of the user. null for a client without an API key at a port that requires none.
        user: Option<String> = (!user.is_empty()).then(|| user.to_owned()),
        rights: Vec<RightBody<'a>> = rights.iter().map(|right| RightBody::of(shared, right)).collect(),
        /// The zones in which the user may read or change any lock. Servers before version 0.5 omit it.
        zones?: Option<Vec<String>> = Some(visible_zones(shared, user)),
    }
}

/// The names of the zones that a user may know. A client without an API key has an empty `name`.
fn visible_zones(shared: &SharedConfig, name: &str) -> Vec<String> {
    let user = match name {
        "" => User::Local,
        name => User::Named(name),
    };
    let zones = shared.zones().iter();
    let visible = zones.filter(|(id, _)| shared.rights().is_zone_visible(user, **id));
    visible.map(|(_, zone)| zone.name.clone()).collect()
}

/// The users that have an API key or a rule, sorted by name.
fn user_bodies<'a>(shared: &'a SharedConfig, facts: &KeyFacts) -> Vec<UserBody<'a>> {
    let ending = shared
        .rights()
        .keys_in_use(facts.now, facts.time_of_day, |key| {
            facts.usage.is_in_use(key, facts.time_of_day)
        })
        .into_iter();
    let ending = ending
        .filter(|key| key.is_expiring_soon(facts.now, facts.time_of_day))
        .map(|key| key.hash);
    let ending: BTreeSet<KeyHash> = ending.collect();
    let mut users = BTreeMap::new();
    for key in shared.rights().keys() {
        let user = users.entry(&*key.user).or_insert(UserBody::of(&key.user));
        let ends_soon = ending.contains(&key.hash);
        user.api_keys.push(KeyBody::of(key, ends_soon, facts));
    }
    for rule in shared.rights().rules() {
        let user = users.entry(&*rule.user).or_insert(UserBody::of(&rule.user));
        let mut right = RightBody::of(shared, &rule.right);
        right.excludes_sign_ins_of = shared
            .rights()
            .sign_in_user_excluded_from(rule)
            .map(str::to_owned);
        user.rights.push(right);
    }
    for rule in shared.rights().trust_rules() {
        let user = users.entry(&*rule.user).or_insert(UserBody::of(&rule.user));
        user.trust_rules.push(TrustRuleBody::of(rule));
    }
    users.into_values().collect()
}

pub(crate) async fn list(context: Context, fields: Box<UsersParams>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let (shared, slot, now) = context.read_config(is_stale).await?;
    let state = context.state();
    let is_for_import = fields.for_import.unwrap_or_default();
    if is_for_import {
        require_level(&context, &shared, Level::VERSION_0_5).await?;
    }
    let mut is_usage_complete = shared.rights().keys().is_empty();
    if !is_usage_complete && !is_stale && !is_for_import {
        let collected = Box::pin(collect_key_usage(state, &shared)).await;
        state.config.merge_key_usage(collected.usage);
        is_usage_complete = collected.is_complete;
    }
    let facts = KeyFacts {
        now,
        time_of_day: time_of_day(),
        level: state.config.stored_level(),
        keyring: state.keyring.current(),
        usage: state.config.key_usage(),
        is_usage_complete,
    };
    let mut body = UsersBody::of(&shared, &facts);
    if is_for_import {
        body.authority = facts.keyring.sole_authority().map(str::to_owned);
        if body.authority.is_none() {
            body.authorities = facts.keyring.authority_ids.to_vec();
        }
    }
    Ok(add_header_if_stale(
        response_with_version_etag(shared.version(), slot, &body),
        is_stale,
    ))
}

pub(crate) async fn show_current_user(context: Context, _: Box<()>) -> HandlerResult {
    let seen = read!(context, ClientRequest::Me, Me)?;
    let config = context.config();
    Ok(seen.respond(&MeBody::of(
        config.shared(),
        &seen.value.user,
        &seen.value.rights,
    )))
}

/// Adds a user with an API key, and optionally a right.
pub(crate) async fn add(context: Context, fields: Box<NewUser>) -> HandlerResult {
    let user = fields.user;
    let user =
        user.ok_or_else(|| Problem::missing_field("user", "the name of the user is required"))?;
    let right = fields.right;
    let zone = fields.zone;
    let limits = [fields.max_locks, fields.rate];
    let new = |shared: &SharedConfig, user: &str| {
        let mut keys = shared.rights().keys().iter();
        if keys.any(|key| key.user == user) {
            let detail = format!(
                "user {user} already exists: `tenure user key {user}` creates another API key"
            );
            return Err(Problem::bad_value("user", detail));
        }
        let right = right
            .as_ref()
            .map(|right| parse_right(shared, right, zone.as_deref(), limits));
        let right = right.transpose()?;
        Ok(right.map(|right| inherit_user_quotas(shared, user, right, limits)))
    };
    let key = NewKeyParams {
        key_ttl: fields.key_ttl,
        only: None,
        certificate: fields.certificate,
        by: fields.by,
    };
    issue_credential(context, user, key, new).await
}

/// Gives a user another API key.
pub(crate) async fn add_api_key(context: Context, fields: Box<NewKeyParams>) -> HandlerResult {
    let user = context.path_name()?;
    let known = |shared: &SharedConfig, user: &str| require_known_user(shared, user).map(|()| None);
    issue_credential(context, user, *fields, known).await
}

/// Removes the API keys of a user, and the rules for exactly this name.
pub(crate) async fn remove(context: Context, fields: Box<ChangeParams>) -> HandlerResult {
    let user = context.path_name()?;
    let remove = |shared: &SharedConfig| {
        require_known_user(shared, &user)?;
        Ok(Change::RemoveUser(user.clone()))
    };
    context.change_and_respond(fields.by, remove).await
}

/// Gives a user a right. Limits that the request does not name stay as they are.
pub(crate) async fn add_right(context: Context, fields: Box<RightParams>) -> HandlerResult {
    let limits = [fields.max_locks, fields.rate];
    let config = context.config();
    let plan = |shared: &SharedConfig| {
        let rule = parse_rule(&context, shared, &fields)?;
        let right = inherit_user_quotas(shared, &rule.user, rule.right, limits);
        Ok::<_, Problem>(Rule { right, ..rule })
    };
    // This server's copy may lack a new zone.
    let may_need_level_7 = plan(config.shared()).map_or(true, |rule| rule.needs_sign_in_quota());
    let is_upgraded =
        may_need_level_7 && context.state().config.stored_level() >= Level::VERSION_0_6;
    let mut lagging_group = None;
    if is_upgraded {
        let (shared, ..) = context.read_config(false).await?;
        lagging_group = require_level(&context, &shared, Level::VERSION_0_6)
            .await
            .err();
    }
    let mut warnings = Vec::new();
    let allow = |shared: &SharedConfig| {
        let rule = plan(shared)?;
        let wider = shared.rights().rules_exceeding_quota_of(&rule);
        warnings = Vec::from_iter(wider.map(|other| {
            format!(
                "the quota has no effect while {} allows more",
                describe_rule(shared, other)
            )
        }));
        warnings.extend(
            shared
                .rights()
                .rules_replacing_quota_of(&rule)
                .map(|other| {
                    format!(
                        "those who sign in get the quota of {} instead",
                        describe_rule(shared, other)
                    )
                }),
        );
        if is_upgraded && lagging_group.is_none() && rule.needs_sign_in_quota() {
            return Ok(Change::AllowSignIns(rule));
        }
        if let Some(user) = shared.rights().sign_in_user_excluded_from(&rule) {
            // Otherwise the outage of a group would take the permission from these people for good.
            lagging_group.take().map_or(Ok(()), Err)?;
            warnings.push(format!(
                "below level 7, a quota keeps those who sign in as {user} from this permission: also give it to '{user}+*'"
            ));
        }
        Ok(Change::Allow(rule))
    };
    let changed = context.change_and_respond(fields.by.clone(), allow).await;
    add_warnings_to_success(changed, warnings).await
}

/// A right that a user gets, with the limits that it has already and that the request does not
/// name.
fn inherit_user_quotas(
    shared: &SharedConfig,
    user: &str,
    right: Right,
    named: UserQuotaFields,
) -> Right {
    let user = user.into();
    let mut rule = Rule { user, right };
    if let Some(known) = shared.rights().find_equivalent_rule(&rule) {
        let [is_locks_named, is_rate_named] = named.map(|limit| limit.is_some());
        let old = known.right.quota;
        let new = &mut rule.right.quota;
        new.locks = new.locks.or(old.locks.filter(|_| !is_locks_named));
        new.rate = new.rate.or(old.rate.filter(|_| !is_rate_named));
    }
    rule.right
}

pub(crate) async fn remove_right(context: Context, fields: Box<RightParams>) -> HandlerResult {
    let mut warnings = Vec::new();
    let disallow = |shared: &SharedConfig| {
        let rule = parse_rule(&context, shared, &fields)?;
        let wider = shared.rights().rules_including(&rule);
        warnings = Vec::from_iter(
            wider.map(|other| format!("{} still allows this", describe_rule(shared, other))),
        );
        Ok(Change::Disallow(rule))
    };
    let changed = context
        .change_and_respond(fields.by.clone(), disallow)
        .await;
    add_warnings_to_success(changed, warnings).await
}

fn parse_rule(
    context: &Context,
    shared: &SharedConfig,
    fields: &RightParams,
) -> Result<Rule, Problem> {
    let user = context.path_name()?;
    let text = fields
        .right
        .as_ref()
        .ok_or_else(|| Problem::missing_field("right", RIGHTS))?;
    let right = parse_right(
        shared,
        text,
        fields.zone.as_deref(),
        [fields.max_locks, fields.rate],
    )?;
    Ok(Rule { user, right })
}

pub(crate) fn describe_rule(shared: &SharedConfig, rule: &Rule) -> String {
    let RightBody {
        verb, locks, zone, ..
    } = RightBody::of(shared, &rule.right);
    match rule.right.verb.is_cluster_wide() {
        true => format!("the permission '{verb}' of {}", rule.user),
        false => format!(
            "the permission '{verb} {locks}' of {} in the zone {zone}",
            rule.user
        ),
    }
}

fn require_known_user(shared: &SharedConfig, user: &str) -> Result<(), Problem> {
    let rights = shared.rights();
    let has_key = rights.keys().iter().any(|key| key.user == user);
    let is_known = has_key
        || rights.has_trust_rule_for(user)
        || rights.rules().iter().any(|rule| rule.user == user);
    let no_such = || Problem::not_found(format!("there is no user {user}"));
    is_known.then_some(()).ok_or_else(no_such)
}

/// What a right can be.
const RIGHTS: &str = "expected read, lock or force with the locks, such as `lock deploy/*` or `lock {_queue=\"deploys\", *}`; or backup, or admin";

/// The maximum number of locks and the rate, as a request names them.
type UserQuotaFields = [Option<Option<NonZeroU32>>; 2];

/// The right in a request, such as `lock deploy/*` with a `zone` and limits, or `admin`.
fn parse_right(
    shared: &SharedConfig,
    text: &str,
    zone: Option<&str>,
    limits: UserQuotaFields,
) -> Result<Right, Problem> {
    let [locks, rate] = limits.map(Option::flatten);
    let quota = UserQuota { locks, rate };
    let text = text.trim();
    let (verb, locks) = text.split_once(' ').unwrap_or((text, ""));
    let verb = Verb::named(verb).ok_or_else(|| Problem::bad_value("right", RIGHTS))?;
    if verb.is_cluster_wide() {
        let detail = match verb {
            Verb::Backup => "a backup has all locks of all zones: send `backup` alone",
            _ => "an admin has all rights in all zones, without limits: send `admin` alone",
        };
        let is_alone = locks.is_empty() && zone.is_none() && limits == [None; 2];
        reject_field_if(!is_alone, "right", detail)?;
        return Ok(Right::unrestricted(verb));
    }
    let locks = parse_pattern(locks.trim());
    let locks = locks.map_err(|error| Problem::bad_value("right", error.to_string()))?;
    let zone = match zone {
        Some("*") => None,
        Some(name) => {
            let zone = shared.zone_named(name);
            Some(zone.ok_or_else(|| Problem::unknown_zone(name))?)
        }
        None => Some(ZoneId::new(0)),
    };
    Ok(Right {
        verb,
        locks,
        zone,
        quota,
    })
}

/// Gives a user a new API key, and the right that `right` returns.
async fn issue_credential(
    context: Context,
    user: String,
    fields: NewKeyParams,
    right: impl Fn(&SharedConfig, &str) -> Result<Option<Right>, Problem>,
) -> HandlerResult {
    let keyring = context.state().keyring.current();
    let ttl_ms = fields.key_ttl.map_or(KEY_MS, ParsedDuration::as_ms);
    let (stored, api_key, certificate) = if fields.certificate.unwrap_or_default() {
        let (stored, pem) = generate_certificate(&keyring, &user, ttl_ms)?;
        (stored, None, Some(pem))
    } else {
        let api_key =
            generate_api_key(&keyring.authority, keyring.cluster.is_some()).map_err(|error| {
                tracing::error!(%error, "the system has no random numbers for an API key");
                Problem::from_failure(&Failure::Busy)
            })?;
        (KeyHash::of(&api_key), Some(api_key), None)
    };
    let change = |shared: &SharedConfig| {
        Ok(Change::ApiKey {
            hash: stored,
            ttl_ms,
            is_only: fields.only.unwrap_or_default(),
            right: right(shared, &user)?,
            user: user.clone(),
        })
    };
    let (config_version, slot) = context.change_config(fields.by, change).await?;
    let old = keyring.authority != keyring.signer;
    let body = NewKeyBody::of(config_version, user, api_key, certificate, old);
    Ok(response_with_version_etag(config_version, slot, &body))
}

/// Creates a client certificate. Returns its stored form, and the file for the client. Like an API
/// key, the file also proves the servers.
fn generate_certificate(
    keyring: &Keyring,
    user: &str,
    ttl_ms: u64,
) -> Result<(KeyHash, String), Problem> {
    let plain = || Problem::bad_value("certificate", "this server uses no TLS: use an API key");
    let cluster = keyring.cluster.as_ref().ok_or_else(plain)?;
    // The change itself refuses a longer time, and names the limit.
    let life = Duration::from_millis(ttl_ms.min(API_KEY_MS_MAX));
    let new = PinnedCertificate::new(user, &keyring.authority, life).map_err(|error| {
        tracing::error!(%error, "a user gets no certificate");
        Problem::from_failure(&Failure::Busy)
    })?;
    Ok((new.hash, new.pem + &cluster.certificate))
}
