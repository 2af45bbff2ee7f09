//! The header `If-Match`, which names a fence or a change of the configuration.

use crate::context::Context;
use crate::request::head::single_header_text;
use crate::response::problem::Problem;
use http::HeaderMap;
use tenure_core::base::ids::{ChangeId, Fence};
use tenure_core::base::value_parsers;

impl Context {
    /// The fence in `If-Match`, if it is there.
    pub(crate) fn if_match_fence(&self) -> Result<Option<Fence>, Problem> {
        let fence = parse_if_match(self.headers(), "expected a fence, such as \"17\"")?;
        Ok(fence.map(Fence::new))
    }

    /// The number of a configuration change in `If-Match`, if it is there.
    pub(crate) fn if_match_change_id(&self) -> Result<Option<ChangeId>, Problem> {
        let detail = "expected the number of a change, such as \"17\"";
        Ok(parse_if_match(self.headers(), detail)?.map(ChangeId::new))
    }
}

fn parse_if_match(headers: &HeaderMap, detail: &'static str) -> Result<Option<u64>, Problem> {
    let condition = single_header_text(headers, "If-Match")?;
    let number = |text| {
        value_parsers::parse_integer(text).ok_or_else(|| Problem::bad_value("If-Match", detail))
    };
    condition.map(number).transpose()
}
