//! The operator, who asks servers for changes of the members.

use tenure_core::base::ids::{Tag, TraceId, ZoneId};
use tenure_core::config::{Change, Principal, SharedConfig};
use tenure_core::node::input::{Admin, ClientRequest, Input, Request, RequestTiming};
use tenure_core::protocol::command::{Configure, RetryIdentity};

/// The connection of the operator. No client has this number.
const OPERATOR: u64 = u64::MAX;

/// A request by which the operator, who has seen `shared`, asks for a change of it. Each request
/// needs its own number.
pub fn config_change_request(shared: &SharedConfig, change: Change, request: u64) -> Input {
    let configure = Configure {
        expect: shared.version().change,
        by: "operator".to_owned(),
        change,
    };
    operator_request(ClientRequest::Admin(Admin::Configure(configure)), request).1
}

/// A request of the operator, with its tag. Each request needs its own number.
pub fn operator_request(body: ClientRequest, number: u64) -> (Tag, Input) {
    let tag = Tag {
        conn: OPERATOR,
        request: number,
    };
    let request = Request {
        zone: ZoneId::new(0),
        principal: Principal::Local,
        on_behalf_of: None,
        client: RetryIdentity::None,
        trace: TraceId::default(),
        from: None,
        claimant: None,
        timing: RequestTiming::default(),
        body,
    };
    (tag, Input::request(tag, request))
}
