//! Sends a series of requests to the group `home`, on one connection while that works.

use crate::args::ServiceArgs;
use crate::commands::admin::group_freezes::http_addresses;
use crate::connect::credentials;
use crate::connect::http::{self, HttpRequest, percent_encode};
use crate::output::exit::{Code, Exit};
use crate::output::response_reader::array_or_empty;
use serde_json::Value;
use std::time::Duration;
use tenure_core::base::limits::PAGE_MAX;
use tenure_core::config::HOME_NAME;
use tenure_rt::clock;
use tenure_server::client::persistent::PersistentClient;

pub(super) struct Connection {
    /// The first one is in use.
    addresses: Vec<String>,
    client: PersistentClient,
    patience: Duration,
}

impl Connection {
    /// Each group has settings of its own, and a file must mean the same at any server.
    pub(super) async fn to_home(service: &ServiceArgs) -> Result<Self, Exit> {
        let mut connection = Self {
            addresses: http::responsive_addresses(service).await?,
            client: PersistentClient::default(),
            patience: service.timeout(),
        };
        let groups = connection.get("/v1/groups").await?;
        let mut groups = array_or_empty(&groups["groups"]).iter();
        if let Some(home) = groups.find(|it| it["name"] == HOME_NAME && it["own"] != true) {
            connection.addresses = http_addresses(home);
            connection.client = PersistentClient::default();
        }
        Ok(connection)
    }

    pub(super) async fn get(&mut self, path: &str) -> Result<Value, Exit> {
        self.send(&HttpRequest::get(path)).await
    }

    /// All rows of the list `/v1/{scope}/{name}`. Each field of `query` begins with `&`.
    pub(super) async fn list(
        &mut self,
        scope: &str,
        name: &str,
        query: &str,
    ) -> Result<Vec<Value>, Exit> {
        let first = format!("/v1/{scope}/{name}?limit={PAGE_MAX}{query}");
        let mut rows = Vec::new();
        let mut path = first.clone();
        loop {
            let page = self.get(&path).await?;
            rows.extend_from_slice(array_or_empty(&page[name]));
            match page["cursor"].as_str() {
                Some(cursor) => path = format!("{first}&cursor={}", percent_encode(cursor)),
                None => return Ok(rows),
            }
        }
    }

    /// Repeats a request until a server decides it, so it must be idempotent.
    pub(super) async fn send(&mut self, request: &HttpRequest<'_>) -> Result<Value, Exit> {
        let until = clock::now().plus(self.patience);
        let api_key = credentials::api_key();
        let request = HttpRequest {
            api_key: api_key.as_deref(),
            ..*request
        };
        let mut reason = "no server has reported its HTTP address".to_owned();
        while let Some(address) = self.addresses.first() {
            let answer = self.client.send(credentials::dialer(), address, &request);
            reason = match clock::timeout(self.patience / 2, answer).await {
                Some(Ok((200 | 201, body))) => return Ok(body),
                Some(Ok((status @ (429 | 503 | 504), body))) => {
                    http::problem_to_exit(status, &body).message
                }
                Some(Ok((status, body))) => return Err(http::problem_to_exit(status, &body)),
                Some(Err(error)) => format!("{address}: {error}"),
                None => format!("{address}: no answer in time"),
            };
            if clock::now() >= until {
                break;
            }
            self.client = PersistentClient::default();
            self.addresses.rotate_left(1);
            clock::sleep(http::RETRY_PAUSE).await;
        }
        Err(Exit::new(Code::NoService, reason).mark_has_reason())
    }
}
