//! The requests and replies between groups.

use crate::memory_limit::with_memory_limit;
use tenure_core::wire::groups::{GroupReply, GroupRequest};

/// The memory limit, as a multiple of the input.
const MEMORY_FACTOR: u64 = 512;

/// Reads `bytes` as a request and as a reply. The target `config` covers the configurations in them.
pub fn group_messages(bytes: &[u8]) {
    is_accepted(bytes);
}

pub(crate) fn is_accepted(bytes: &[u8]) -> bool {
    let request = with_memory_limit(bytes.len(), MEMORY_FACTOR, || GroupRequest::parse(bytes));
    if let Some(request) = &request {
        let again = GroupRequest::parse(&request.encode());
        assert_eq!(again.as_ref(), Some(request), "written and read back");
    }
    let reply = with_memory_limit(bytes.len(), MEMORY_FACTOR, || GroupReply::parse(bytes));
    if let Some(reply) = &reply {
        let again = GroupReply::parse(&reply.encode());
        assert_eq!(again.as_ref(), Some(reply), "written and read back");
    }
    request.is_some() || reply.is_some()
}
