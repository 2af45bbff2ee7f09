//! `GET /docs`: a viewer for the document at `/openapi.json`, which can also send requests.
//!
//! The viewer is `RapiDoc`, unchanged, and is part of this program. The browser loads nothing from
//! other hosts, and a policy enforces that.

use crate::request::head::check_size_and_path;
use crate::response::json_document::response_with_headers;
use crate::response::problem::{HandlerResult, Problem};
use http::header::{CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use http::request::Parts;

const PAGE: &str = include_str!("../../viewer/index.html");
/// The compressed viewer. Every browser accepts it like this.
const VIEWER: &[u8] = include_bytes!("../../viewer/rapidoc-min.js.gz");
/// The licenses of the viewer and of its parts, which must be distributed with it.
const LICENSE: &str = include_str!("../../viewer/LICENSE.txt");
const LICENSES: &str = include_str!("../../viewer/rapidoc-min.js.LICENSE.txt");

/// The page itself says what it may load. That no other page may embed it can be said only in a
/// header.
const POLICY: &str = "frame-ancestors 'none'";

/// `GET /docs`, and the files that this page loads.
pub(crate) fn serve_viewer(head: &Parts) -> HandlerResult {
    check_size_and_path(head)?;
    let text = (CONTENT_TYPE, "text/plain; charset=utf-8");
    Ok(match head.uri.path() {
        "/docs" => {
            let html = (CONTENT_TYPE, "text/html; charset=utf-8");
            response_with_headers([html, (CONTENT_SECURITY_POLICY, POLICY)], PAGE)
        }
        "/docs/rapidoc-min.js" => {
            let script = (CONTENT_TYPE, "text/javascript; charset=utf-8");
            response_with_headers([script, (CONTENT_ENCODING, "gzip")], VIEWER)
        }
        "/docs/LICENSE.txt" => response_with_headers([text], LICENSE),
        "/docs/rapidoc-min.js.LICENSE.txt" => response_with_headers([text], LICENSES),
        _ => return Err(Problem::not_found("the documentation is at /docs")),
    })
}
