//! Compares the claims of an ID token with a trust rule, and finds the name of its owner.

use super::TrustRule;
use super::trust_rules::plain_claim_name;
use crate::base::limits::PRINCIPAL_BYTES_MAX;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The claims of an ID token whose signature and times are checked.
pub trait TokenClaims {
    /// The value of a claim that is a string.
    fn string(&self, claim: &str) -> Option<&str>;

    /// The value of a claim as text, or each member of a list.
    fn values(&self, claim: &str) -> Vec<String>;
}

fn require_claim(token: &impl TokenClaims, claim: &str, wanted: &str) -> Result<(), String> {
    match token.values(claim) {
        found if found.iter().any(|value| value == wanted) => Ok(()),
        found if found.is_empty() => Err(format!("the token lacks the claim {claim}")),
        found => Err(format!(
            "the claim {claim} is {:.200}, not {wanted:?}",
            format!("{:?}", found.join(", "))
        )),
    }
}

/// Escapes what a user's name cannot have. Different texts stay different.
pub(super) fn escape_name(text: &str) -> String {
    let escape = |byte: u8| match byte.is_ascii_graphic() && !b"+*%".contains(&byte) {
        true => String::from(char::from(byte)),
        false => format!("%{byte:02X}"),
    };
    text.bytes().map(escape).collect()
}

impl TrustRule {
    /// The claims about the person or job that [`Self::name_for`] reads.
    pub fn needed_claims(&self) -> impl Iterator<Item = &str> {
        let matched = self.claims.iter().map(|condition| condition.claim.as_str());
        matched
            .chain([self.name_claim.as_str()])
            .chain(self.uses_email().then_some("email_verified"))
    }

    fn uses_email(&self) -> bool {
        plain_claim_name(&self.name_claim) == "email"
            || self.matched_claims().any(|claim| claim == "email")
    }

    /// The name under which a token signs in. The error is for an admin, since it shows the rule.
    pub fn name_for(&self, token: &impl TokenClaims) -> Result<String, String> {
        require_claim(token, "iss", &self.issuer)?;
        require_claim(token, "aud", &self.audience)?;
        // OpenID Connect Core, 3.1.3.7. Kubernetes gives a pod one token for several audiences.
        if self.is_for_people() && (token.values("aud").len() > 1 || token.string("azp").is_some())
        {
            require_claim(token, "azp", &self.audience)?;
        }
        for condition in &self.claims {
            require_claim(token, &condition.claim, &condition.value)?;
        }
        let claim = &self.name_claim;
        if self.uses_email() {
            require_claim(token, "email_verified", "true")?;
        }
        let name = token.string(claim).filter(|text| !text.is_empty());
        let name =
            escape_name(name.ok_or_else(|| format!("the claim {claim} is missing, or no string"))?);
        let room = PRINCIPAL_BYTES_MAX.saturating_sub(self.user.len() + 1);
        match name.len() <= room {
            true => Ok(name),
            false => Err(format!(
                "the claim {claim} has more than the {room} bytes that fit in a name"
            )),
        }
    }
}
