//! The dashboard (`docs/use/dashboard.md`). Its files are part of this program, and it uses the same
//! API as all clients.
//!
//! The files are plain ES modules with Preact and `htm`, so there is no build step. Names are
//! inserted as text, never as markup.

use crate::request::head::check_size_and_path;
use crate::response::json_document::response_with_headers;
use crate::response::problem::{HandlerResult, Problem};
use crate::transport::body::{Body, Response};
use http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, IF_NONE_MATCH, LOCATION,
    REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use http::request::Parts;
use http::{HeaderValue, StatusCode};
use sha2::{Digest as _, Sha256};
use tenure_core::base::hex::to_hex;

/// Clients choose the names of locks and holders. If such a name ever became markup, this policy
/// would keep it from running scripts, loading files or sending data.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

struct Asset {
    name: &'static str,
    text: &'static str,
}

macro_rules! files {
    ($($name:literal)*) => {
        &[$(Asset { name: $name, text: include_str!(concat!("../ui/", $name)) }),*]
    };
}

/// The first file is the page itself.
const FILES: &[Asset] = files![
    "index.html"
    "app.js"
    "ask.js"
    "cluster.js"
    "common/api.js"
    "common/claims.js"
    "common/dialog.js"
    "common/hooks.js"
    "common/html.js"
    "common/names.js"
    "common/permissions.js"
    "common/tabs.js"
    "common/widgets.js"
    "events.js"
    "format.js"
    "graph.js"
    "history/chart.js"
    "history/claim-details.js"
    "history/claim-reader.js"
    "history/claims.js"
    "history/coverage.js"
    "history/event-table.js"
    "history/gestures.js"
    "history/history.css"
    "history/moment.js"
    "history/past-events.js"
    "history/range-picker.js"
    "history/range.js"
    "history/refusals.js"
    "history/requests.js"
    "history/statistics.js"
    "history/ticks.js"
    "history/time-field.js"
    "history/timeline-bars.js"
    "history/timeline-plot.js"
    "history/timeline-rows.js"
    "history/timeline-scale.js"
    "history/timeline.js"
    "history/times.js"
    "history/views.js"
    "live.js"
    "lock.js"
    "login.js"
    "mark.svg"
    "memory.js"
    "parts.js"
    "sessions.js"
    "sign-in/redirect.js"
    "sign-in/sign-in.js"
    "stream.js"
    "style.css"
    "theme.js"
    "vendor/LICENSES.txt"
    "vendor/preact.js"
    "vendor/uplot.css"
    "vendor/uplot.js"
    "views.css"
    "views/cluster/groups.js"
    "views/elections.js"
    "views/limits/limit.js"
    "views/limits/maximum.js"
    "views/limits/usage.js"
    "views/locks/actions.js"
    "views/locks/describe.js"
    "views/locks/folders.js"
    "views/locks/list.js"
    "views/overview/bookings.js"
    "views/overview/findings.js"
    "views/overview/free-devices.js"
    "views/overview/freezes.js"
    "views/overview/overview.js"
    "views/pools/devices.js"
    "views/pools/labels.js"
    "views/pools/pools.js"
    "views/pools/status.js"
    "views/queues/actions.js"
    "views/queues/item-link.js"
    "views/queues/item.js"
    "views/queues/items.js"
    "views/queues/queue.js"
    "views/sharing/booking.js"
    "views/sharing/taints.js"
    "views/sharing/time-inputs.js"
    "views/sharing/waiting-booking.js"
    "waits.js"
    "work.js"
];

/// `GET /`: redirects people to the dashboard. The address is relative, as are all of the page,
/// because a proxy may serve it below a path.
pub(crate) fn redirect_to_dashboard(head: &Parts) -> Response {
    let location = match head.uri.path() {
        "/" => "ui",
        _ => "../ui",
    };
    let mut answer = response_with_headers([(LOCATION, location)], Body::empty());
    *answer.status_mut() = StatusCode::TEMPORARY_REDIRECT;
    answer
}

/// `GET /ui`: the page of the dashboard.
pub(crate) fn serve_page(head: &Parts) -> HandlerResult {
    asset_response(&FILES[0], head)
}

/// `GET /ui/{file}`: a file of the dashboard.
pub(crate) fn serve_file(head: &Parts) -> HandlerResult {
    let name = head.uri.path().strip_prefix("/ui/");
    match FILES.iter().find(|file| Some(file.name) == name) {
        Some(file) => asset_response(file, head),
        None => Err(Problem::not_found("the dashboard has no such file")),
    }
}

fn asset_response(file: &Asset, head: &Parts) -> HandlerResult {
    check_size_and_path(head)?;
    let fixed = [
        (CONTENT_TYPE, file.content_type()),
        (CACHE_CONTROL, "no-cache"),
        (CONTENT_SECURITY_POLICY, POLICY),
        (REFERRER_POLICY, "no-referrer"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    let mut answer = response_with_headers(fixed, file.text);
    let tag = file.etag();
    // Browsers check each file every time, so that they never mix the page of an older server with
    // the files of a newer one.
    if head.headers.get(IF_NONE_MATCH) == Some(&tag) {
        *answer.status_mut() = StatusCode::NOT_MODIFIED;
        *answer.body_mut() = Body::empty();
    }
    answer.headers_mut().insert(ETAG, tag);
    Ok(answer)
}

impl Asset {
    fn content_type(&self) -> &'static str {
        match self.name.rsplit('.').next() {
            Some("html") => "text/html; charset=utf-8",
            Some("css") => "text/css; charset=utf-8",
            Some("js") => "text/javascript; charset=utf-8",
            Some("svg") => "image/svg+xml",
            _ => "text/plain; charset=utf-8",
        }
    }

    /// A hash of the file. People open the page rarely, and a file has some tens of kilobytes, so
    /// the hash is not stored.
    fn etag(&self) -> HeaderValue {
        let tag = format!("\"{}\"", to_hex(&Sha256::digest(self.text)[..8]));
        HeaderValue::from_str(&tag).expect("hex digits in quotes are a header")
    }
}
