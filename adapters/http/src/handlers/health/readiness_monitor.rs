//! Repeats the check of `/readyz` for observers within this process.

use crate::context::{AppState, Context};
use crate::handlers::health::check_readiness;
use std::sync::Arc;
use std::time::Duration;
use tenure_core::config::Config;
use tenure_rt::{clock, select};

/// The pause between two checks. A change of the configuration ends it early.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// Gets the result of each check, with the reason if the server is not ready, and the configuration.
pub type OnReadiness = Box<dyn Fn(Result<(), String>, Arc<Config>) + Send + Sync>;

/// Checks the readiness until the node stops.
pub(crate) async fn monitor_readiness(state: Arc<AppState>, report: OnReadiness) {
    let mut config = state.config.clone();
    let context = Context::for_background_task(state);
    loop {
        let ready = check_readiness(&context).await;
        let ready = ready
            .map(drop)
            .map_err(|problem| problem.detail().to_owned());
        report(ready, config.current());
        select! { biased;
            runs = config.changed() => if !runs {
                return;
            },
            () = clock::sleep(CHECK_EVERY) => {}
        }
    }
}
