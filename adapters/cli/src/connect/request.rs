//! A request to the HTTP API, with the rule by which it is repeated.

use crate::connect::route::Route;

#[derive(Clone, Debug)]
pub(crate) struct Request<'a> {
    pub(crate) method: &'static str,
    pub(crate) route: Route,
    pub(crate) form: &'a [(&'a str, &'a str)],
    /// The last change of the configuration that the caller has read.
    pub(crate) expect: Option<u64>,
    pub(crate) retry: Retry,
}

/// When a request is sent again.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Retry {
    /// To the next server, but only if it had no effect.
    IfNotApplied,
    /// To the next server, even if the answer was lost. It must be harmless twice.
    AtEachServer,
    /// Like `AtEachServer`, and then `http::send` searches for the servers again until the time is up.
    /// No server answers for a zone while it is being moved.
    UntilServed,
    /// To all servers in turn until one decides it, also after the status 504. It must be idempotent.
    /// Such requests share a connection while that works.
    UntilDecided,
}

impl<'a> Request<'a> {
    pub(crate) fn get(route: impl Into<Route>) -> Self {
        Self {
            method: "GET",
            route: route.into(),
            form: &[],
            expect: None,
            retry: Retry::AtEachServer,
        }
    }

    /// A `POST` that does no harm if it takes effect twice.
    pub(crate) fn harmless_post(route: impl Into<Route>, form: &'a [(&'a str, &'a str)]) -> Self {
        Self {
            method: "POST",
            form,
            ..Self::get(route)
        }
    }

    /// A change with `expect` cannot take effect twice, so only that is repeated after a lost answer.
    pub(crate) fn change(
        method: &'static str,
        route: impl Into<Route>,
        form: &'a [(&'a str, &'a str)],
        expect: Option<u64>,
    ) -> Self {
        let retry = match expect {
            Some(_) => Retry::AtEachServer,
            None => Retry::IfNotApplied,
        };
        Self {
            method,
            route: route.into(),
            form,
            expect,
            retry,
        }
    }

    pub(crate) fn with_retry(self, retry: Retry) -> Self {
        Self { retry, ..self }
    }
}
