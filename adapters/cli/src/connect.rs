//! How the commands reach the cluster: credentials, probes of endpoints, and HTTP requests.

pub(crate) mod all_zones;
pub(crate) mod cluster_status;
pub(crate) mod credentials;
pub(crate) mod http;
pub(crate) mod ingress;
pub(crate) mod lock_loss_reason;
pub(crate) mod native_client;
pub(crate) mod notes;
pub(crate) mod pager;
pub(crate) mod probe;
pub(crate) mod request;
pub(crate) mod root_check;
pub(crate) mod route;
pub(crate) mod saved_login;
pub(crate) mod sign_in;
mod test_isolation;
pub(crate) mod waiting_claims;
