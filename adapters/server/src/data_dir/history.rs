//! Opens the history in the data directory. A server whose history can't be opened runs without one.

use std::io;
use std::path::Path;
use std::sync::Arc;
use tenure_core::config::Config;
use tenure_history::{DiskFiles, FOLDER, History, HistoryThread, Store};

/// Starts the threads of the history, unless its folder can't be used.
pub(crate) fn open_history(
    data: &Path,
    config: &Config,
) -> io::Result<Option<(HistoryThread, History)>> {
    match Store::open(Arc::new(DiskFiles::in_data_dir(data)), config.cluster()) {
        Ok(store) => {
            let thread = HistoryThread::start(store)?;
            let history = thread.history().clone();
            Ok(Some((thread, history)))
        }
        Err(error) => {
            let folder = data.join(FOLDER);
            tracing::error!(folder = %folder.display(), %error, "the history can't be opened, so this server keeps none: move the folder away, and restart the server");
            Ok(None)
        }
    }
}
