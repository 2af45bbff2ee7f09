//! The file `founding`, which exists in a data directory while its cluster is being founded. `core`
//! defines its format.

use crate::data_dir::small_files;
use std::io;
use std::path::Path;
use tenure_core::config::bootstrap::BootstrapRecord;
use tenure_disk::DiskError;

pub(crate) const NAME: &str = "founding";
const UNFINISHED: &str = "founding.new";

/// The stored record, if there is one.
///
/// # Errors
///
/// The file exists but is damaged. It may have contained a promise of this server.
pub(crate) fn load(dir: &Path) -> Result<Option<BootstrapRecord>, DiskError> {
    let doing = "read";
    let path = dir.join(NAME);
    match small_files::read_if_exists(&path) {
        Ok(bytes) => {
            let record = bytes.map(|bytes| BootstrapRecord::parse(&bytes));
            record.transpose().map_err(|_| DiskError::FileDamaged(path))
        }
        Err(error) => Err(DiskError::Io {
            action: doing,
            path,
            error,
        }),
    }
}

/// Stores a record. It is durable when the function returns.
pub(crate) fn store_record(dir: &Path, record: &BootstrapRecord) -> io::Result<()> {
    small_files::replace_durably(dir, NAME, &record.encode())
}

/// Removes the file once the data directory is formatted, since no other server asks for it any
/// more. If it remained, it would only mislead a server whose other files were removed.
pub(crate) fn remove(dir: &Path) {
    for name in [NAME, UNFINISHED] {
        if let Err(error) = std::fs::remove_file(dir.join(name))
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, "the file {name} can't be removed; it is only needed while a cluster is created");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{NAME, load, remove, store_record};
    use tenure_core::base::ids::{Incarnation, NodeId};
    use tenure_core::config::bootstrap::{BootstrapRecord, Founders};

    #[test]
    fn what_was_kept_is_there_at_the_next_start_or_there_is_none() {
        let folder = tempfile::tempdir().expect("there is room");
        let dir = folder.path();
        assert_eq!(load(dir).expect("nothing was"), None);
        let alone = BootstrapRecord {
            config_hash: 7,
            incarnation: Incarnation::new(8),
            agreed: None,
        };
        let pair = (NodeId::new(1), Incarnation::new(8));
        let founders = Founders::try_from(vec![pair]).expect("they are in order");
        let agreed = BootstrapRecord {
            agreed: Some(founders),
            ..alone.clone()
        };
        for record in [alone, agreed] {
            store_record(dir, &record).expect("there is room");
            assert_eq!(load(dir).expect("it is whole"), Some(record));
        }
        let mut bytes = std::fs::read(dir.join(NAME)).expect("it is there");
        bytes[9] ^= 1;
        std::fs::write(dir.join(NAME), bytes).expect("there is room");
        let error = load(dir).expect_err("it is damaged").to_string();
        assert!(error.ends_with("founding is damaged"), "{error}");
        remove(dir);
        remove(dir);
        assert_eq!(load(dir).expect("it is gone"), None);
    }
}
