//! Services that act on behalf of users of their own, such as a file system.
//!
//! `dfs+alice` has the rights of `dfs`, but its own limits and its own name in the log. A service
//! can invent such names. So a right with limits lets them take locks only if it is given to
//! `dfs+*`.

use super::{Principal, Rights, Rule, UserQuota, check_name};
use crate::base::limits::PRINCIPAL_BYTES_MAX;
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;

/// Ends the user of a rule that applies to a service and to each of its users.
const AND_ITS_USERS: &str = "+*";

/// The client that makes a request.
#[derive(Clone, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub struct Identity {
    /// What the client proved.
    pub principal: Principal,
    /// The service's own user, for whom the service sends the request. Also the name in a signed key.
    pub on_behalf_of: Option<Box<str>>,
}

impl Identity {
    /// The name to which rights, limits and the log refer. `proved` is the name that the client
    /// proved.
    pub fn effective_name<'a>(&self, proved: &'a str) -> Cow<'a, str> {
        match &self.on_behalf_of {
            Some(other) => Cow::Owned(format!("{proved}+{other}")),
            None => Cow::Borrowed(proved),
        }
    }

    /// Checks whether a client with this proved name can act on behalf of the user.
    pub(crate) fn check_delegation(
        &self,
        proved: &str,
        rights: &Rights,
    ) -> Result<(), &'static str> {
        if let Principal::Signed(proof) = &self.principal {
            let is_own_name = self
                .on_behalf_of
                .as_ref()
                .is_some_and(|name| proof.is_for(name));
            return is_own_name
                .then_some(())
                .ok_or("a client that has signed in cannot act on behalf of others");
        }
        let Some(other) = &self.on_behalf_of else {
            return Ok(());
        };
        if rights.has_trust_rule_for(proved) {
            return Err(
                "a user with trust rules cannot act on behalf of others: give the service a user of its own",
            );
        }
        check_name(other)?;
        if self.effective_name(proved).len() > PRINCIPAL_BYTES_MAX {
            return Err("the names of a service and of its user have at most 127 bytes together");
        }
        Ok(())
    }
}

/// The service that acts on behalf of this user. Another user is returned unchanged.
pub(crate) fn delegating_service_of(user: &str) -> &str {
    user.split_once('+').map_or(user, |(service, _)| service)
}

/// The user for a rule that gives a right to `user`.
pub(super) fn rule_user_pattern(user: &str) -> String {
    match delegating_service_of(user) {
        service if service == user => user.into(),
        service => format!("{service}{AND_ITS_USERS}"),
    }
}

impl Rule {
    /// The service, if the rule also applies to each user of that service.
    pub(super) fn delegating_service(&self) -> Option<&str> {
        self.user.strip_suffix(AND_ITS_USERS)
    }

    /// Whether the rule gives its right to this user, apart from `sign_in_quotas.rs`.
    pub fn applies_to(&self, user: &str) -> bool {
        match user.split_once('+') {
            Some((service, _)) => {
                let has_limits = self.right.quota != UserQuota::NONE;
                self.names_user(service) && (self.delegating_service().is_some() || !has_limits)
            }
            None => self.names_user(user),
        }
    }
}
