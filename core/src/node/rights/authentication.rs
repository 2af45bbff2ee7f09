//! Finds the user that a client is, for the checks of rights and for the answer to `whoami`.

use crate::config::{Identity, Principal, Right, Unauthenticated, User, Verb};
use crate::node::input::Request;
use crate::node::output::{CurrentUser, Failure, QueryResult, Reply};
use crate::node::{Node, Secrets, TokenAuthority};
use alloc::string::String;
use alloc::vec::Vec;

impl Node {
    /// Sets the IDs of the cluster's certificate authorities, in hex digits. API keys that name
    /// another one are refused, so they end with the token key of their authority.
    #[must_use]
    pub fn with_accepted_ca_ids(mut self, authorities: Vec<String>) -> Self {
        self.authorities = authorities;
        self
    }

    /// Uses other token keys. Waiting callers whose API keys belong to a dropped one are refused.
    pub(in crate::node) fn on_token_keys_rotated(
        &mut self,
        secrets: &Secrets,
        authorities: Vec<String>,
    ) {
        self.tokens = TokenAuthority::new(secrets);
        self.signed_keys.set_secrets(secrets);
        self.authorities = authorities;
        self.reauthorize_waiters();
    }

    /// The user that has proved this identity.
    pub(in crate::node) fn authenticate(
        &self,
        principal: Principal,
    ) -> Result<User<'_>, Unauthenticated> {
        if let Principal::Signed(proof) = &principal {
            return self.authenticate_signed(proof);
        }
        if let Principal::Key(hash) = principal {
            let mut known = self.authorities.iter();
            if !self.authorities.is_empty() && !known.any(|one| hash.names(one)) {
                return Err(Unauthenticated::UnknownKey);
            }
        }
        let rights = self.machine.shared_config().rights();
        let time = self.local_time_of_day().unwrap_or_default();
        rights.authenticate(principal, self.agreed_time(), time)
    }

    /// The name for the audit log, if a refused key proves one.
    pub(super) fn user_of_expired_key(
        &self,
        request: &Request,
        reason: Unauthenticated,
    ) -> Option<String> {
        let rights = self.machine.shared_config().rights();
        let Principal::Signed(proof) = request.principal else {
            return Some(rights.api_key_of(request.principal)?.user.clone());
        };
        let user = &rights.find_trust_rule(proof.rule())?.user;
        let identity = request.identity();
        let is_proved = reason != Unauthenticated::UnknownKey
            && identity.check_delegation(user, rights).is_ok();
        is_proved.then(|| identity.effective_name(user).into_owned())
    }

    /// The user that the client is, with the rights that rules give.
    pub(in crate::node) fn whoami_reply(&self, identity: &Identity) -> Reply {
        let rights = self.machine.shared_config().rights();
        let user = match self.authenticate(identity.principal) {
            Ok(user) => user,
            Err(reason) => return Reply::Failed(Failure::Unauthenticated(reason)),
        };
        let all = |verb| Vec::from([Right::unrestricted(verb)]);
        let name = identity.effective_name(user.name());
        let user_rights = match (identity.principal, user) {
            (Principal::Server, _) => all(Verb::Read),
            (Principal::Root, _) | (_, User::Local | User::Itself) => all(Verb::Admin),
            (_, User::Named(_)) => rights.rights_of(&name).cloned().collect(),
        };
        self.read_reply(QueryResult::Me(CurrentUser {
            user: name.into_owned(),
            rights: user_rights,
        }))
    }
}
