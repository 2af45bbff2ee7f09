//! Reads the lists of all zones. They use HTTP, since a native connection belongs to one group.

use super::http::{self, percent_encode};
use crate::args::ServiceArgs;
use crate::output::exit::{Code, Exit};
use crate::output::response_reader::array_or_empty;
use crate::output::text::join_with;
use serde_json::Value;
use std::time::Duration;
use tenure_core::base::limits::PAGE_MAX;
use tenure_rt::clock;

/// The value of `--zone` that means all zones.
pub(crate) const ALL_ZONES: &str = "*";
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Passes the rows of each page of the list `name`, such as `locks`, to `print`.
pub(crate) async fn for_each_page(
    service: &ServiceArgs,
    name: &str,
    fields: &[(&str, Option<String>)],
    mut print: impl FnMut(&[Value]) -> Result<(), Exit>,
) -> Result<(), Exit> {
    let given = fields
        .iter()
        .filter_map(|(name, value)| Some((name, value.as_ref()?)));
    let query = join_with(
        given.map(|(name, it)| format!("&{name}={}", percent_encode(it))),
        "",
    );
    let first = format!("/v1/all-zones/{name}?limit={PAGE_MAX}{query}");
    let mut path = first.clone();
    loop {
        let page = get_when_served(service, &path).await?;
        print(array_or_empty(&page[name]))?;
        let Some(cursor) = page["cursor"].as_str() else {
            return Ok(());
        };
        path = format!("{first}&cursor={}", percent_encode(cursor));
    }
}

/// Asks again within the timeout, since no server answers for a zone while it is being moved.
pub(crate) async fn get_when_served(service: &ServiceArgs, path: &str) -> Result<Value, Exit> {
    let until = clock::now().plus(service.timeout());
    loop {
        match http::get(service, path).await {
            Err(exit) if exit.code == Code::NoService && clock::now().plus(RETRY_DELAY) < until => {
                clock::sleep(RETRY_DELAY).await;
            }
            result => return result,
        }
    }
}
