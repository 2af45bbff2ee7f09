//! Sends a series of requests to the group `home`, and repeats each until a server decides it.

use crate::args::ServiceArgs;
use crate::commands::admin::group_freezes::http_addresses;
use crate::connect::http::{self, Api};
use crate::connect::pager::{Page, Pager};
use crate::connect::request::{Request, Retry};
use crate::connect::route::Route;
use crate::output::exit::Exit;
use serde::de::DeserializeOwned;
use tenure_core::base::limits::PAGE_MAX;
use tenure_core::config::HOME_NAME;
use tenure_server::bodies::GroupsBody;

pub(super) struct Connection(Api);

impl Connection {
    /// Each group has settings of its own, and a file must mean the same at any server.
    pub(super) async fn to_home(service: &ServiceArgs) -> Result<Self, Exit> {
        let addresses = http::responsive_addresses(service).await?;
        let mut connection = Self(Api::at(&addresses, service.timeout()));
        let GroupsBody { groups, .. } = connection.get("/v1/groups").await?;
        match groups
            .iter()
            .find(|group| group.name == HOME_NAME && !group.own)
        {
            Some(home) => Ok(Self(Api::at(&http_addresses(home), service.timeout()))),
            None => Ok(connection),
        }
    }

    pub(super) async fn get<Body: DeserializeOwned>(
        &mut self,
        route: impl Into<Route>,
    ) -> Result<Body, Exit> {
        self.send(Request::get(route)).await
    }

    /// All rows of the list `name` below `scope`.
    pub(super) async fn list<Row: DeserializeOwned>(
        &mut self,
        scope: Route,
        name: &'static str,
    ) -> Result<Vec<Row>, Exit> {
        let route = scope.segment(name).field("limit", PAGE_MAX);
        let mut pager = Pager::new(route, name, Retry::UntilDecided);
        let mut rows = Vec::new();
        while let Some(request) = pager.next_request() {
            let page = Page::read(self.0.send(&request).await?, name)?;
            rows.extend(page.rows()?);
            pager.advance(&page);
        }
        Ok(rows)
    }

    /// The request must be idempotent.
    pub(super) async fn send<Body: DeserializeOwned>(
        &mut self,
        request: Request<'_>,
    ) -> Result<Body, Exit> {
        self.0.send(&request.with_retry(Retry::UntilDecided)).await
    }
}
