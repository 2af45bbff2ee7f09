//! Repeats the check of `/readyz` for observers within this process.

use crate::context::{AppState, Context};
use crate::handlers::health::readiness;
use axum::http::Request;
use std::sync::Arc;
use std::time::Duration;
use tenure_rt::{clock, select};

/// The pause between two checks. A change of the configuration ends it early.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// Gets the result of each check: nothing if the server is ready, and otherwise the reason.
pub type OnReadiness = Box<dyn Fn(Result<(), String>) + Send + Sync>;

/// Checks the readiness until the node stops.
pub(crate) async fn follow(state: Arc<AppState>, report: OnReadiness) {
    let mut config = state.config.clone();
    let (head, ()) = Request::new(()).into_parts();
    let context = Context::new(state, head, String::new());
    let context = context.expect("a request without a path names no lock");
    loop {
        let ready = readiness(&context).await;
        report(ready.map(drop).map_err(|why| why.detail().to_owned()));
        select! { biased;
            runs = config.changed() => if !runs {
                return;
            },
            () = clock::sleep(CHECK_EVERY) => {}
        }
    }
}
