//! Goes on in the zone `default` if a server with `--dev` lacks the zone of a file.
//!
//! The core's client has one zone for life. So another one replaces it, and gets the open calls again.
//! They have had no effect, since their zone does not exist.

use super::connection::DriverIo;
use super::{CallWaiter, Driver};
use crate::options::Options;
use std::collections::BTreeMap;
use tenure_core::base::ids::{Seed, TicketId};
use tenure_core::base::token::SessionText;
use tenure_core::client::{CallId, Client, ClientCall, Failed, Input, Output, Settings};
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::wire::client::ServerMessage;
use tenure_core::wire::codes;
use tenure_rt::lease_clock;

/// What the client for the zone `default` needs. It is kept until an answer has settled the zone.
pub(super) struct DevZoneFallback {
    settings: Settings,
    resumed: Option<SessionText>,
    seed: Seed,
    warning: String,
    calls: BTreeMap<CallId, ClientCall>,
    /// The open call whose answer tells whether the server runs with `--dev`.
    question: Option<CallId>,
    /// Refusals of the zone that came before that answer, as those of a session do.
    early_refusals: Vec<Output>,
}

impl DevZoneFallback {
    /// `None` if the client must keep its zone at any server.
    pub(super) fn new(options: &Options, resumed: Option<SessionText>, seed: Seed) -> Option<Self> {
        Some(Self {
            warning: options.dev_zone_warning.clone()?,
            settings: Settings {
                zone: String::new(),
                ..options.core_settings()
            },
            resumed,
            seed,
            calls: BTreeMap::new(),
            question: None,
            early_refusals: Vec::new(),
        })
    }

    /// Keeps a copy of a call, for as long as it is among the `open` ones.
    pub(super) fn keep_call(
        &mut self,
        call: CallId,
        request: &ClientCall,
        open: &BTreeMap<CallId, CallWaiter>,
    ) {
        if self.calls.len() > 2 * open.len() {
            self.calls.retain(|call, _| open.contains_key(call));
        }
        self.calls.insert(call, request.clone());
    }
}

impl Driver {
    /// Asks before any call of the program. A server tells a user about `--dev` only with a successful
    /// answer, and refuses a token in an unknown zone like any wrong token.
    pub(super) fn ask_about_optional_zone(&mut self) {
        let Some(mut fallback) = self.dev_zone.take() else {
            return;
        };
        self.start_internal_call(ClientCall::Request(ClientRequest::Servers));
        fallback.question = Some(CallId(self.internal_call_id));
        let ticket = TicketId::default();
        let in_zone = ClientRequest::Read(Query::Position { ticket });
        self.start_internal_call(ClientCall::Request(in_zone));
        self.dev_zone = Some(fallback);
    }

    /// Looks at the outputs of the core's client before they are handled.
    pub(super) fn settle_optional_zone(&mut self) {
        let Some(mut fallback) = self.dev_zone.take() else {
            return;
        };
        self.outputs.append(&mut fallback.early_refusals);
        let has_own_session = self.client.session().is_some() && !self.is_detached;
        if has_own_session || self.outputs.iter().any(proves_zone) {
            return;
        }
        if self.client.is_server_dev() && self.outputs.iter().any(is_unknown_zone) {
            return self.restart_in_default_zone(fallback);
        }
        let is_answer = |output: &Output| matches!(output, Output::Answer { call, .. } if Some(*call) == fallback.question);
        if self.outputs.iter().any(is_answer) {
            fallback.question = None;
        } else if fallback.question.is_some() {
            let refusals = self
                .outputs
                .extract_if(.., |output| is_unknown_zone(output));
            fallback.early_refusals.extend(refusals);
        }
        self.dev_zone = Some(fallback);
    }

    fn restart_in_default_zone(&mut self, fallback: DevZoneFallback) {
        (self.listeners.on_warning)(&fallback.warning);
        self.zone.send_replace(String::new());
        self.outputs.clear();
        self.io = DriverIo::new(&fallback.settings.endpoints, &self.dialing);
        let client = Client::new(fallback.settings, fallback.seed, lease_clock::now());
        self.client = match fallback.resumed {
            Some(session) => client.with_resumed_session(session),
            None => client,
        };
        self.step_core(Input::Tick);
        for (call, request) in fallback.calls {
            if self.waiters.contains_key(&call) {
                self.step_core(Input::Call { call, request });
            }
        }
    }
}

/// Whether this is an answer that only an existing zone gives.
const fn proves_zone(output: &Output) -> bool {
    let Output::Answer { result, .. } = output else {
        return false;
    };
    match result {
        Ok(message) => !matches!(message, ServerMessage::Servers { .. }),
        Err(failed) => matches!(failed, Failed::Rejected(no) if no.slot.is_some()),
    }
}

const fn is_unknown_zone(output: &Output) -> bool {
    matches!(
        output,
        Output::Answer { result: Err(Failed::Rejected(no)), .. } if no.code == codes::UNKNOWN_ZONE.number
    )
}
