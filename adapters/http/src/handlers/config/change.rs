//! Reads and changes the shared configuration.

use crate::context::query_results::read;
use crate::context::{Context, answer_to_problem};
use crate::response::json_document::{documents, json_ok_at_slot, with_etag};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use crate::transport::body::Response;
use serde::Serialize;
use tenure_core::base::ids::Slot;
use tenure_core::base::limits::CHANGE_TRIES;
use tenure_core::base::time::ClusterTime;
use tenure_core::config::{Change, ConfigVersion, SharedConfig};
use tenure_core::groups::check_groups_can_copy;
use tenure_core::node::input::{Admin, ClientRequest, Query};
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::Configure;
use tenure_core::wire::codes;

documents! {
    /// The version that a change has made.
    pub struct MarkBody of(config_version: ConfigVersion) {
        change: u64 = config_version.change.get(),
        hash: String = format_config_hash(config_version),
    }
}

pub(crate) fn format_config_hash(config_version: ConfigVersion) -> String {
    format!("{:016x}", config_version.hash)
}

/// A document with the last change as its `ETag`, which the `If-Match` of the next change names.
pub(crate) fn response_with_version_etag(
    config_version: ConfigVersion,
    slot: Slot,
    body: &impl Serialize,
) -> Response {
    with_etag(json_ok_at_slot(slot, body), config_version.change.get())
}

/// Refuses a request that also says other things than `field`, since it makes one change.
pub(crate) fn reject_other_fields(field: &'static str, others: &[bool]) -> Result<(), Problem> {
    let detail = "change it in a request of its own";
    reject_field_if(others.contains(&true), field, detail)
}

impl Context {
    /// The configuration, with its slot in the log and the agreed time there.
    /// If `is_stale`, this server answers alone, also without a majority.
    pub(crate) async fn read_config(
        &self,
        is_stale: bool,
    ) -> Result<(SharedConfig, Slot, ClusterTime), Problem> {
        let seen = read!(self, Query::Config.into_request(is_stale), Config)?;
        Ok((*seen.value.shared, seen.slot, seen.stamp))
    }

    /// Makes the change that `change` computes from the current configuration. If another change
    /// comes first, it is computed again. If `If-Match` names another version, nothing changes. `by` is the
    /// name of the operator.
    pub(crate) async fn change_and_respond(
        &self,
        by: Option<String>,
        change: impl FnMut(&SharedConfig) -> Result<Change, Problem>,
    ) -> HandlerResult {
        let (config_version, slot) = self.change_config(by, change).await?;
        Ok(response_with_version_etag(
            config_version,
            slot,
            &MarkBody::of(config_version),
        ))
    }

    /// Like [`Self::change_and_respond`], but returns the result instead of a response.
    pub(crate) async fn change_config(
        &self,
        by: Option<String>,
        mut change: impl FnMut(&SharedConfig) -> Result<Change, Problem>,
    ) -> Result<(ConfigVersion, Slot), Problem> {
        let client = self.idempotency_identity()?;
        let expected = self.if_match_change_id()?;
        let by = by.unwrap_or_else(|| self.default_holder_name());
        let mut tries_left = if expected.is_some() { 1 } else { CHANGE_TRIES };
        loop {
            tries_left -= 1;
            let (shared, _, now) = self.read_config(false).await?;
            let configure = Configure {
                expect: expected.unwrap_or(shared.version().change),
                by: by.clone(),
                change: change(&shared)?,
            };
            let level = self.state().config.stored_level();
            Box::pin(check_groups_can_copy(
                &self.state().groups,
                &shared,
                level,
                now,
                &configure.change,
            ))
            .await
            .map_err(|error| Problem::new(codes::CONFIG_UNFIT, error.to_string()))?;
            let request = ClientRequest::Admin(Admin::Configure(configure));
            match self.submit_change(client, request).await? {
                (Answer::Configured { config_version }, slot) => return Ok((config_version, slot)),
                (Answer::Refused(Refusal::ConfigMoved { .. }), _) if tries_left > 0 => {}
                (answer, slot) => return Err(answer_to_problem(answer, slot)),
            }
        }
    }
}
