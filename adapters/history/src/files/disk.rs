//! The folder `history` in a data directory. It is created when the first file is written.

use super::{DiskRoom, Files};
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

/// The name of the folder.
pub const FOLDER: &str = "history";

/// The history's files on a disk. Only the server's account may read them.
#[derive(Debug)]
pub struct DiskFiles {
    data: PathBuf,
    folder: PathBuf,
}

impl DiskFiles {
    /// The files of the data directory `data`.
    pub fn in_data_dir(data: &Path) -> Self {
        Self {
            data: data.to_owned(),
            folder: data.join(FOLDER),
        }
    }

    fn open_for_writing(&self, name: &str) -> io::Result<File> {
        let mut options = OpenOptions::new();
        let options = options.write(true).create(true).mode(0o600);
        match options.open(self.folder.join(name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                DirBuilder::new().mode(0o700).create(&self.folder)?;
                File::open(&self.data)?.sync_all()?;
                options.open(self.folder.join(name))
            }
            opened => opened,
        }
    }
}

impl Files for DiskFiles {
    fn list(&self) -> io::Result<Vec<String>> {
        match fs::read_dir(&self.folder) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            entries => entries?
                .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
                .collect(),
        }
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        fs::read(self.folder.join(name))
    }

    fn read_at(&self, name: &str, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; len];
        File::open(self.folder.join(name))?.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }

    fn write_at(&self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let file = self.open_for_writing(name)?;
        if file.metadata()?.len() < offset {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        file.write_all_at(bytes, offset)
    }

    fn sync(&self, name: &str) -> io::Result<()> {
        File::open(self.folder.join(name))?.sync_data()
    }

    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let draft = format!("{name}.new");
        let mut file = self.open_for_writing(&draft)?;
        file.set_len(0)?;
        file.write_all(bytes)?;
        file.sync_data()?;
        fs::rename(self.folder.join(draft), self.folder.join(name))?;
        File::open(&self.folder)?.sync_all()
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        match fs::remove_file(self.folder.join(name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    fn room(&self) -> io::Result<DiskRoom> {
        // An operator may have put the folder on a disk of its own.
        let disk =
            rustix::fs::statvfs(&self.folder).or_else(|_| rustix::fs::statvfs(&self.data))?;
        Ok(DiskRoom {
            total: disk.f_blocks.saturating_mul(disk.f_frsize),
            free: disk.f_bavail.saturating_mul(disk.f_frsize),
        })
    }
}
