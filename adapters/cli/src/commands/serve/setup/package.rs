//! The files and the service of the Debian package.

use crate::output::exit::{Code, Exit};
use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::Path;
use std::process::Command;

pub(super) const CONFIG: &str = "/etc/tenure/tenure.toml";
pub(super) const DATA: &str = "/var/lib/tenure";
/// The file without which no server starts from the data.
pub(super) const SUPERBLOCK: &str = "superblock";
/// Options for the next start. The unit removes the file once the server has started.
const ONCE: &str = "/run/tenure.once";

pub(super) fn require_root_and_package() -> Result<(), Exit> {
    if !rustix::process::geteuid().is_root() {
        return Err(Exit::new(Code::NotPermitted, "run `tenure setup` as root"));
    }
    if !Path::new(CONFIG).exists() {
        return Err(Exit::config(format!(
            "{CONFIG} does not exist: install the Debian package `tenure`, or start a server with `tenure serve`"
        )));
    }
    Ok(())
}

pub(super) fn has_data() -> bool {
    Path::new(DATA).join(SUPERBLOCK).exists()
}

pub(super) fn systemctl(verb: &str) -> Result<(), Exit> {
    let status = Command::new("systemctl")
        .args(["--quiet", verb, "tenure"])
        .status();
    match status
        .map_err(Exit::with_subject(Code::System, "systemctl"))?
        .success()
    {
        true => Ok(()),
        false => Err(Exit::system(format!(
            "`systemctl {verb} tenure` failed: correct the cause that `journalctl -u tenure` shows, and repeat this command"
        ))),
    }
}

/// Starts the service with options that no later start gets, even if this one fails.
pub(super) fn start_once_with(options: &str) -> Result<(), Exit> {
    systemctl("enable")?;
    fs::write(ONCE, format!("ONCE={options}\n"))?;
    systemctl("start").inspect_err(|_| {
        // Only the first error is reported.
        drop(fs::remove_file(ONCE));
        drop(systemctl("stop"));
    })
}

pub(super) fn install_config(text: &str) -> Result<(), Exit> {
    let written = replace_file(Path::new(CONFIG), text.as_bytes(), CONFIG, 0o666);
    written.map_err(Exit::with_subject(Code::System, CONFIG))
}

/// Writes a file for the owner of the data. If that is root, systemd hands the whole directory to the service.
pub(super) fn install_secret(path: &Path, content: impl Read) -> Result<(), Exit> {
    tenure_server::create_private_folder(Path::new(DATA))?;
    replace_file(path, content, DATA, 0o600)
        .map_err(Exit::with_subject(Code::System, path.display()))
}

/// Writes a file atomically and durably. It gets the owner of `model`, and its mode within `mask`.
fn replace_file(path: &Path, mut content: impl Read, model: &str, mask: u32) -> io::Result<()> {
    let folder = path.parent().unwrap_or(path);
    let model = fs::metadata(model)?;
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    io::copy(&mut content, &mut file)?;
    fchown(&file, Some(model.uid()), Some(model.gid()))?;
    file.as_file()
        .set_permissions(Permissions::from_mode(model.mode() & mask))?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    File::open(folder)?.sync_all()
}
