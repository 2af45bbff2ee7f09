//! The functions through which a client tells its program about the cluster.

use std::fmt::{self, Debug, Formatter};
use std::io::{self, Write as _};
use std::sync::Arc;
use tenure_core::client::Members;

#[derive(Clone)]
pub(crate) struct Listeners {
    pub(crate) on_warning: Arc<dyn Fn(&str) + Send + Sync>,
    pub(crate) on_members: Arc<dyn Fn(Members) + Send + Sync>,
}

impl Default for Listeners {
    fn default() -> Self {
        Self {
            // Many programs have no subscriber for `tracing`, and these warnings must be seen.
            on_warning: Arc::new(|text| drop(writeln!(io::stderr(), "tenure: warning: {text}"))),
            on_members: Arc::new(drop),
        }
    }
}

impl Debug for Listeners {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listeners").finish_non_exhaustive()
    }
}
