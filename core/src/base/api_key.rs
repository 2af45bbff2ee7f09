//! API keys: the secrets that prove users.

use alloc::string::String;
use core::fmt;
use serde::{Deserialize, Serialize};

/// The API key that proves a user. Empty if there is none.
#[derive(Clone, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct ApiKey(pub String);

impl fmt::Debug for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ApiKey(…)")
    }
}
