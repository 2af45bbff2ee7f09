//! Opens the history in the data directory. A server whose history can't be opened runs without one.

use std::io;
use std::path::Path;
use std::sync::Arc;
use tenure_core::base::ids::ClusterId;
use tenure_history::{DiskFiles, FOLDER, HistoryThread, Store};

/// Starts the threads of the history, unless its folder can't be used.
pub(crate) fn open_history(data: &Path, cluster: ClusterId) -> io::Result<Option<HistoryThread>> {
    match Store::open(Arc::new(DiskFiles::in_data_dir(data)), cluster) {
        Ok(store) => HistoryThread::start(store).map(Some),
        Err(error) => {
            let folder = data.join(FOLDER);
            tracing::error!(folder = %folder.display(), %error, "the history can't be opened, so this server keeps none: move the folder away, and restart the server");
            Ok(None)
        }
    }
}
