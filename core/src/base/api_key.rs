//! API keys: the secrets that prove users.

use alloc::string::String;
use core::fmt;

/// The API key that proves a user. Empty if there is none.
#[derive(Clone, Default, Eq, PartialEq)]
pub struct ApiKey(pub String);

impl fmt::Debug for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ApiKey(…)")
    }
}
