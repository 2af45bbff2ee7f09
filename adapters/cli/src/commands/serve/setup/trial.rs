//! Retires the trial server, which the package starts on loopback.

use super::package::{self, CONFIG, DATA, SUPERBLOCK};
use crate::connect::probe;
use crate::output::exit::{Code, Exit};
use crate::output::print::print_line;
use crate::output::response_reader::read_body;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};
use tenure_core::config::Member;
use tenure_rt::clock;
use tenure_rt::net::Dialer;
use tenure_server::Settings;
use tenure_server::backup::{Backup, OfflineBackupError, save_from_data_dir};
use tenure_server::bodies::ConfigBody;
use tenure_server::client::{HttpRequest, send_to_host};

pub(super) const CONFIG_TEXT: &str = include_str!("../../../../../packaging/debian/tenure.toml");
/// It is inside the data directory, which may be a volume of its own.
const SET_ASIDE: &str = "set-aside";

fn settings() -> Result<Settings, Exit> {
    Settings::parse(CONFIG_TEXT, Path::new(CONFIG)).map_err(Exit::config)
}

pub(super) fn has_data_of_another_server() -> Result<bool, Exit> {
    Ok(package::has_data()
        && !tenure_server::is_lone_founder(&settings()?).map_err(Exit::config)?)
}

pub(super) async fn stop_and_set_aside() -> Result<(), Exit> {
    let own = &settings()?.member;
    let in_use = Exit::refused(format!(
        "locks are held at the trial server: release them, and repeat this command. `tenure ls --endpoints {}` lists them",
        own.client
    ));
    // The first check spares holders a restart. Only the second sees the final state.
    if reports_locks(own).await {
        return Err(in_use);
    }
    package::systemctl("stop")?;
    if package::has_data() && has_stored_locks()? {
        package::systemctl("start")?;
        return Err(in_use);
    }
    let moved = move_data(Path::new(DATA)).map_err(Exit::with_subject(Code::System, DATA))?;
    print_line(format!(
        "The trial server's data is in {}.",
        moved.display()
    ))
}

async fn reports_locks(server: &Member) -> bool {
    let request = HttpRequest::get("/v1/config");
    let answer = clock::timeout(
        probe::TIMEOUT,
        send_to_host(&Dialer::PLAIN, &server.http, &request),
    );
    let (_, config) = answer.await.and_then(Result::ok).unwrap_or_default();
    let config = read_body::<ConfigBody>(&config).unwrap_or_default();
    let mut uses = config.zones.iter().flat_map(|zone| &zone.used);
    uses.any(|used| used.locks > 0)
}

fn has_stored_locks() -> Result<bool, Exit> {
    let mut file = tempfile::tempfile_in(DATA)?;
    match save_from_data_dir(Path::new(DATA), &mut file) {
        Err(OfflineBackupError::Empty(_)) => return Ok(false),
        saved => saved.map_err(Exit::system)?,
    };
    let backup = Backup::read_from_file(&file, Path::new(DATA)).map_err(Exit::system)?;
    Ok(!backup.record_counts().contains(&("grants", 0)))
}

/// Moves all files into a new folder, and returns that. A repeated call finishes an interrupted one.
fn move_data(data: &Path) -> io::Result<PathBuf> {
    let unfinished = data.join(SET_ASIDE).join("unfinished");
    tenure_server::create_private_folder(&unfinished)?;
    let owner = fs::metadata(data)?;
    for folder in unfinished.ancestors().take(2) {
        chown(folder, Some(owner.uid()), Some(owner.gid()))?;
    }
    let names = fs::read_dir(data)?.map(|entry| Ok(entry?.file_name()));
    let mut names = names.collect::<io::Result<Vec<_>>>()?;
    names.retain(|name| name != SET_ASIDE && name != "lost+found");
    names.sort_by_key(|name| name != SUPERBLOCK);
    for name in names {
        fs::rename(data.join(&name), unfinished.join(&name))?;
    }
    let finished = unfinished.with_file_name(format!("trial-{}", clock::since_1970().as_secs()));
    fs::rename(unfinished, &finished)?;
    File::open(data)?.sync_all()?;
    Ok(finished)
}
