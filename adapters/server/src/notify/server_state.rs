//! The state of a server from its start to its end, for the programs that are told about it.

use std::convert::Infallible;
use std::sync::Arc;
use tenure_core::base::ids::{Boot, Incarnation};
use tenure_core::config::Config;
use tenure_disk::Disk;
use tenure_http::OnReadiness;
use tenure_rt::sync::watch;

/// The stage that a server is in.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(super) enum Stage {
    /// It opens its addresses, or joins a cluster.
    #[default]
    Starting,
    /// It listens, and waits for the other members of a new cluster, for any length of time.
    Bootstrapping,
    /// It reads its snapshot and its log.
    ReadingData,
    /// It has opened its data, and listens.
    Running,
    /// It ends. No other stage follows.
    Stopping,
}

/// What a server reports about itself.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(super) struct ServerState {
    stage: Stage,
    /// The latest check in this stage, with the reason if it failed.
    readiness: Option<Result<(), String>>,
    /// The latest configuration, once the data is open.
    config: Option<Arc<Config>>,
    incarnation: Incarnation,
    boot: Boot,
}

impl ServerState {
    pub(super) const fn stage(&self) -> Stage {
        self.stage
    }

    /// The server's configuration, its data directory and the number of its start. None until it
    /// has opened its data.
    pub(super) fn identity(&self) -> Option<(&Config, Incarnation, Boot)> {
        Some((self.config.as_deref()?, self.incarnation, self.boot))
    }

    /// Why the server is not ready, as `/readyz` defines it. None if it is ready.
    pub(super) fn unready_reason(&self) -> Option<&str> {
        match (&self.readiness, self.stage) {
            (Some(checked), _) => checked.as_ref().err().map(String::as_str),
            (None, Stage::Starting | Stage::Bootstrapping) => Some("this server starts"),
            (None, Stage::ReadingData) => Some("this server is reading its data"),
            (None, Stage::Running) => Some("this server is looking for a leader"),
            (None, Stage::Stopping) => Some("this server stops"),
        }
    }
}

/// Takes the state of a server. No method waits.
#[derive(Clone, Debug, Default)]
pub struct Reporter(watch::Sender<ServerState>);

impl Reporter {
    /// The server starts, also within a process in which it has run before.
    pub fn on_starting(&self) {
        self.enter_stage(Stage::Starting, None);
    }

    /// The server reads its data directory.
    pub(crate) fn on_reading_data(&self) {
        self.enter_stage(Stage::ReadingData, None);
    }

    /// The server has read its data directory, which has stored the number of this start.
    pub(crate) fn record_config_and_boot(&self, config: &Config, disk: &Disk, boot: Boot) {
        let incarnation = disk.superblock().map(|block| block.identity.incarnation);
        self.update(|state| {
            state.config = Some(Arc::new(config.clone()));
            (state.incarnation, state.boot) = (incarnation.unwrap_or_default(), boot);
        });
    }

    /// The server has opened its data, and listens.
    pub(crate) fn on_listening(&self) {
        self.enter_stage(Stage::Running, None);
    }

    /// Several servers run below this process. They are ready, or not for this reason.
    pub fn on_supervising(&self, ready: Result<(), String>) {
        self.enter_stage(Stage::Running, Some(ready));
    }

    /// The server ends.
    pub fn on_stopping(&self) {
        self.enter_stage(Stage::Stopping, None);
    }

    /// Reports for which members of a new cluster the server `waits`, until this is dropped.
    pub(crate) async fn report_bootstrap_waits(
        &self,
        mut waits: watch::Receiver<String>,
    ) -> Infallible {
        while waits.changed().await.is_ok() {
            let reason = waits.borrow_and_update().clone();
            self.enter_stage(Stage::Bootstrapping, Some(Err(reason)));
        }
        std::future::pending().await
    }

    /// Takes the checks of readiness. None if no program is told, so that the checks cost nothing.
    pub(crate) fn readiness_callback(&self) -> Option<OnReadiness> {
        let reporter = self.clone();
        let report = move |ready, config| {
            // The checks begin while the start may still fail.
            reporter.update(|state| {
                if state.stage == Stage::Running {
                    (state.readiness, state.config) = (Some(ready), Some(config));
                }
            });
        };
        (self.0.receiver_count() > 0).then(|| Box::new(report) as OnReadiness)
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<ServerState> {
        self.0.subscribe()
    }

    fn enter_stage(&self, stage: Stage, checked: Option<Result<(), String>>) {
        self.update(|state| (state.stage, state.readiness) = (stage, checked));
    }

    fn update(&self, change: impl FnOnce(&mut ServerState)) {
        self.0.send_if_modified(|state| {
            let before = state.clone();
            if state.stage != Stage::Stopping {
                change(state);
            }
            *state != before
        });
    }
}
