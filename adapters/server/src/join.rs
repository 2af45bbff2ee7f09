//! Joins an existing cluster.
//!
//! The server stores nothing about a pending join. If it asks again with the same secret and peer
//! address, it gets the same number, as long as that member has no vote. An observer that forgets
//! its data does no harm to locks.

use crate::security::ServerTls;
use crate::settings::{Join, JoinCredential, Settings};
use crate::token_key::{self, read_secret_file};
use serde_json::Value;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_core::base::ids::NodeId;
use tenure_core::base::value_parsers::{Invitation, trim_pasted_value};
use tenure_core::config::{ConfigRelation, Member, SharedConfig};
use tenure_core::node::Secrets;
use tenure_http::client::{HttpRequest, send_to_address};
use tenure_rt::clock;
use tenure_rt::net::{Dialer, resolve_all};
use tenure_rt::tls::{
    Authorities, IssueError, OperatorCerts, is_no_tls_error, is_other_cluster_error,
};

/// How long to look for a member that answers.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);
/// How long one member may take to answer. The join is a change in the log.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(12);
/// The pause after all members were asked. It doubles up to `BACKOFF_MAX`.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(2);

/// Why a server did not join. Nothing was written to its disk.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The file with the secret cannot be read.
    #[error("the token file {0}: {1}")]
    Token(PathBuf, io::Error),
    /// The settings contain neither an invitation nor a number.
    #[error(
        "this server has no data yet: to join a cluster it needs a `token_file` with an invitation \
         (`tenure member invite`), or the `id` that `tenure member add` printed"
    )]
    NoCredential,
    /// The server cannot get the token key with which it could authenticate: it was added by its
    /// number, or the key is being rotated.
    #[error(
        "a server that joins needs the cluster's `token_key` file: copy it from another member"
    )]
    NoKey,
    /// The certificate for the connection cannot be created.
    #[error(transparent)]
    Certificate(#[from] IssueError),
    /// The member at this address has another token key, so each would refuse the tokens of the other.
    #[error(
        "the servers at {0} have another token key: copy the `token_key` file of one of them to this server"
    )]
    OtherKey(SocketAddr),
    /// The member at this address refuses the server. The text has the reason and its code.
    #[error("{0} does not let this server join: {1}")]
    Refused(SocketAddr, String),
    /// No member answered in time, or no operator approved the server. The text is the last error.
    #[error("this server could not join within {JOIN_TIMEOUT:?}; the last error: {0}")]
    NoAnswer(String),
}

#[derive(Debug)]
pub(crate) struct JoinResponse {
    pub(crate) node: NodeId,
    /// The first configuration of the cluster.
    pub(crate) genesis: SharedConfig,
    /// The current configuration.
    pub(crate) config: SharedConfig,
    /// The token key of the cluster, if the answer contains it.
    pub(crate) token_key: Option<Secrets>,
    /// Whether an operator must still approve this server, or give its group a zone.
    pub(crate) waits: bool,
}

impl JoinResponse {
    /// The name of the new group that this server founds with others, if it does.
    pub(crate) fn founded_group(&self) -> Option<&str> {
        let directory = self.config.directory();
        let is_founder = self.config.version() == self.genesis.version();
        is_founder.then(|| directory.name_of(directory.own_group()))
    }
}

/// Asks one member after another, until one answers. Repeating this is safe, because the cluster
/// remembers the number that it gave for a secret. If `ours` is set, a cluster with another token
/// key is an error. Otherwise the answer to an invitation contains the key.
pub(crate) async fn join(
    how: &Join,
    settings: &Settings,
    ours: Option<&Secrets>,
) -> Result<JoinResponse, JoinError> {
    let member = &settings.member;
    let requires_keys = settings.require_keys;
    let proof = credential_form_field(how.proof.as_ref().ok_or(JoinError::NoCredential)?)?;
    let dialer = match ours {
        Some(secrets) if is_from_cluster_with_tls(&proof.1, secrets)? => {
            dialer_with_key(secrets, member, requires_keys)?.without_fallback()
        }
        Some(secrets) => dialer_with_key(secrets, member, requires_keys)?,
        // Only a cluster with TLS sends its token key, so the secret never goes out without TLS.
        None => dialer_for_invitation(&proof.1).ok_or(JoinError::NoKey)?,
    };
    let key_id = ours.map(token_key::key_id);
    let level = settings.max_level.get().to_string();
    let form = [
        (proof.0, proof.1.as_str()),
        ("peer", &member.peer),
        ("client", &member.client),
        ("http", &member.http),
        ("location", &member.location),
        ("level", &level),
    ];
    let request = HttpRequest {
        method: "POST",
        form: &form,
        ..HttpRequest::get("/v1/members:join")
    };
    let until = clock::now().plus(JOIN_TIMEOUT);
    let mut backoff = BACKOFF_MIN;
    loop {
        let last = match try_all_addresses(&dialer, how, &request, key_id.as_deref()).await? {
            Ok(joined) if ours.is_some() || joined.token_key.is_some() => return Ok(joined),
            Ok(joined) if joined.founded_group().is_some() => return Err(JoinError::NoKey),
            Ok(JoinResponse { waits: false, .. }) => return Err(JoinError::NoKey),
            Ok(JoinResponse { node, .. }) => {
                format!("server {node} waits for approval: run `tenure member approve {node}`")
            }
            Err(last) => last,
        };
        if clock::now() >= until {
            return Err(JoinError::NoAnswer(last));
        }
        tracing::warn!("this server can't join yet, and tries again: {last}");
        clock::sleep(backoff).await;
        backoff = (backoff * 2).min(BACKOFF_MAX);
    }
}

/// Whether this is an invitation that ends with the ID of the cluster's authority. Without TLS all its
/// digits are random.
fn is_from_cluster_with_tls(secret: &str, secrets: &Secrets) -> Result<bool, IssueError> {
    let ids = Authorities::from_secrets(secrets)?.ids();
    Ok(ids.iter().any(|id| secret.ends_with(&id.to_string())))
}

/// Connects only to servers of the authority that an invitation names. `None` for other texts.
fn dialer_for_invitation(secret: &str) -> Option<Dialer> {
    Dialer::trusting(secret.get(32..)?).map(Dialer::without_fallback)
}

/// Like [`dialer_for_invitation`], if this is a readable invitation.
pub(crate) fn dialer_to_inviter(proof: &JoinCredential) -> Option<Dialer> {
    dialer_for_invitation(&credential_form_field(proof).ok()?.1)
}

/// Connects to other servers as one that has the token key.
pub(crate) fn dialer_with_key(
    secrets: &Secrets,
    member: &Member,
    requires_keys: bool,
) -> Result<Dialer, JoinError> {
    let tls = ServerTls::new(secrets, member, requires_keys, OperatorCerts::default())?;
    Ok(tls.with_api_keys_required(requires_keys).dialer())
}

fn credential_form_field(proof: &JoinCredential) -> Result<(&'static str, String), JoinError> {
    match proof {
        JoinCredential::Id(id) => Ok(("id", id.to_string())),
        JoinCredential::TokenFile(path) => Ok(("secret", read_invitation(path)?)),
        JoinCredential::Invitation(invitation) => Ok(("secret", invitation.digits().to_owned())),
    }
}

/// Reads the secret of an invitation from a file with the output of `tenure member invite`.
///
/// # Errors
///
/// The file cannot be read, or has other content.
pub fn read_invitation(path: &Path) -> Result<String, JoinError> {
    let secret = read_secret_file(path).and_then(|text| {
        let secret = trim_pasted_value(&text);
        let message = match secret.is_empty() {
            true => "it is empty: write the output of `tenure member invite` into it",
            false => {
                "not an invitation: `tenure member invite` prints one, which has 64 hex digits"
            }
        };
        let invitation = Invitation::parse(secret).ok_or_else(|| io::Error::other(message))?;
        Ok(invitation.digits().to_owned())
    });
    secret.map_err(|error| JoinError::Token(path.to_owned(), error))
}

/// Asks each address of each name once. The inner error is the last one, if all were temporary.
async fn try_all_addresses(
    dialer: &Dialer,
    how: &Join,
    request: &HttpRequest<'_>,
    key_id: Option<&str>,
) -> Result<Result<JoinResponse, String>, JoinError> {
    let mut last = String::new();
    for name in &how.addresses {
        let addresses = match resolve_all(name).await {
            Ok(addresses) => addresses,
            Err(error) => {
                last = format!("{name}: {error}");
                continue;
            }
        };
        for address in addresses {
            if let Some(ours) = key_id {
                let theirs = token_key::fetch_server_key_id(dialer, address, name).await;
                if theirs.is_some_and(|theirs| theirs != ours) {
                    return Err(JoinError::OtherKey(address));
                }
            }
            let answer = send_join_request(dialer, address, name, request);
            let answer = clock::timeout(ANSWER_TIMEOUT, answer);
            last = match answer.await {
                Some(Ok((200, body))) => match parse_response(&body) {
                    Some(joined) => return Ok(Ok(joined)),
                    None => format!("{address}: invalid answer"),
                },
                Some(Ok((status, problem))) => classify_refusal(address, status, &problem)?,
                Some(Err(error)) if is_other_cluster_error(&error) && key_id.is_some() => {
                    return Err(JoinError::OtherKey(address));
                }
                Some(Err(error)) if is_no_tls_error(&error) && key_id.is_none() => {
                    return Err(JoinError::NoKey);
                }
                Some(Err(error)) => format!("{address}: {error}"),
                None => format!("{address}: no answer in time"),
            };
        }
    }
    Ok(Err(last))
}

/// Asks one server. The programs of levels 1 and 2 refuse the last field, `level`, and are asked
/// again without it.
async fn send_join_request(
    dialer: &Dialer,
    address: SocketAddr,
    host: &str,
    request: &HttpRequest<'_>,
) -> io::Result<(u16, Value)> {
    let (status, body) = send_to_address(dialer, address, host, request).await?;
    match request.form.split_last() {
        Some(((last, _), form)) if body["code"] == "unknown-field" && body["field"] == *last => {
            send_to_address(dialer, address, host, &HttpRequest { form, ..*request }).await
        }
        _ => Ok((status, body)),
    }
}

/// Returns the text of an error if another member may answer differently, or if it is temporary.
/// Any other refusal is final.
fn classify_refusal(
    address: SocketAddr,
    status: u16,
    problem: &Value,
) -> Result<String, JoinError> {
    let text = |field: &str| problem[field].as_str().unwrap_or_default();
    let reason = format!("{} ({})", text("detail"), text("code"));
    match status {
        429 | 500.. => Ok(format!("{address}: {reason}")),
        _ => Err(JoinError::Refused(address, reason)),
    }
}

/// Parses the cluster's answer, and checks that it is consistent.
fn parse_response(body: &Value) -> Option<JoinResponse> {
    let shared = |field: &str| SharedConfig::parse(&decode_hex(body[field].as_str()?)?).ok();
    let genesis = shared("genesis")?;
    let config = shared("config")?;
    let node = NodeId::new(body["id"].as_u64()?);
    let expected = match body["founds"].is_string() && !genesis.directory().is_home() {
        true => ConfigRelation::Same,
        false => ConfigRelation::Behind,
    };
    let is_later = config.relation_of(genesis.version()) == expected;
    let is_one = config.cluster() == genesis.cluster() && config.member(node).is_some();
    let token_key = body["token_key"].as_str();
    (is_later && is_one).then_some(JoinResponse {
        node,
        genesis,
        config,
        token_key: token_key.and_then(|text| token_key::parse(text).ok()),
        waits: body["waits"] == true,
    })
}

fn decode_hex(hex: &str) -> Option<Vec<u8>> {
    let digits = hex.as_bytes().chunks(2);
    let byte = |two: &[u8]| u8::from_str_radix(std::str::from_utf8(two).ok()?, 16).ok();
    digits.map(byte).collect()
}

#[cfg(test)]
mod tests {
    use super::{JoinError, classify_refusal, decode_hex, parse_response};
    use serde_json::json;
    use tenure_core::base::ids::{ClusterId, NodeId, Slot};
    use tenure_core::base::time::ClusterTime;
    use tenure_core::config::{Change, Member, Role, SharedConfig};

    fn member(node: u64) -> Member {
        Member {
            node: NodeId::new(node),
            role: Role::Voter,
            ..Member::default()
        }
    }

    fn config_hex(shared: &SharedConfig) -> String {
        let bytes = shared.encode();
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn an_answer_is_believed_only_if_it_can_be() {
        let genesis = |cluster| {
            let shared = SharedConfig::genesis(ClusterId([cluster; 16]), vec![member(1)]);
            shared.expect("it is right")
        };
        let begun = genesis(1);
        let add = Change::Add(member(2));
        let at = begun.version().change;
        let now = begun.apply(Slot::new(7), ClusterTime::ZERO, "", at, &add);
        let now = config_hex(&now.expect("it fits"));
        let answer = |id: u64, genesis: &SharedConfig, now: &str| {
            let body = json!({"id": id, "genesis": config_hex(genesis), "config": now});
            parse_response(&body).map(|joined| joined.node)
        };
        assert_eq!(answer(2, &begun, &now), Some(NodeId::new(2)));
        assert_eq!(answer(3, &begun, &now), None, "not the number of a member");
        assert_eq!(answer(2, &genesis(2), &now), None, "two clusters");
        assert_eq!(answer(2, &begun, &now[1..]), None);
        assert_eq!(
            answer(1, &begun, &config_hex(&begun)),
            None,
            "no server joined"
        );
    }

    #[test]
    fn only_a_refusal_for_good_ends_the_asking() {
        let address = "127.0.0.1:7600".parse().expect("it is an address");
        let problem = json!({"code": "no-quorum", "detail": "no quorum serves"});
        let reason = classify_refusal(address, 503, &problem).expect("another one may");
        assert_eq!(reason, "127.0.0.1:7600: no quorum serves (no-quorum)");
        assert!(
            classify_refusal(address, 429, &problem).is_ok()
                && classify_refusal(address, 500, &problem).is_ok()
        );
        let problem = json!({"code": "not-invited", "detail": "no server was"});
        let error = classify_refusal(address, 403, &problem).expect_err("it is final");
        assert!(matches!(error, JoinError::Refused { .. }), "{error}");
    }

    #[test]
    fn digits_stand_for_bytes() {
        assert_eq!(decode_hex("00ff7f"), Some(vec![0, 255, 127]));
        assert_eq!(decode_hex("0g"), None);
        assert_eq!(decode_hex("é"), None);
    }
}
