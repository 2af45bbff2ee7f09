//! Checks the data directory, which need not exist yet, and its volume.

use crate::commands::admin::doctor::{Check, FREE_BYTES_MIN, SYNC_MS_MAX, slow_disk};
use rustix::fs::{Access, access};
use std::fs::{File, TryLockError};
use std::io::{self, Seek as _, Write as _};
use std::path::Path;
use std::time::Instant;
use tenure_server::console::shell_quote;

/// How many syncs are measured.
const SYNCS: u32 = 20;
/// The file that a running server locks.
const LOCK: &str = "LOCK";

pub(super) fn checks(data: &Path) -> Vec<Check> {
    let there = data.ancestors().find(|folder| folder.is_dir());
    let there = there.unwrap_or(Path::new("."));
    let name = match data == there {
        true => data.display().to_string(),
        // Naming the existing parent shows whether a volume is not mounted.
        false => format!("{}, to be created in {},", data.display(), there.display()),
    };
    if is_in_use(data) {
        return vec![Check::wrong("data", format!("another process uses {name}"))
            .cause("only one server at a time can use a data directory")
            .fix("if this server is already running, check it with --root instead of --config; otherwise set `data` to another directory")];
    }
    let mut checks = vec![writing(&name, there)];
    checks.extend(foreign(data).or_else(|| damaged(data)));
    checks.extend(fleeting(&name, there));
    checks.extend(room(&name, there));
    checks
}

/// The result for data with which the server would not start.
fn damaged(data: &Path) -> Option<Check> {
    let error = tenure_server::check_data(data).err();
    // A server that has started meanwhile changes the files, and has checked them itself.
    let error = error.filter(|_| !is_in_use(data))?;
    let what = format!("a server can't start with {}", data.display());
    let fix = "see docs/DEPLOYING.md, \"The data directory\", for how to recover";
    Some(Check::wrong("data", what).cause(error.to_string()).fix(fix))
}

/// Whether a running server uses the directory.
fn is_in_use(data: &Path) -> bool {
    let lock = File::open(data.join(LOCK));
    lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

fn writing(name: &str, there: &Path) -> Check {
    match sync_time(there) {
        Err(error) => Check::wrong("data", format!("{name} can't be written"))
            .cause(format!("{}: {error}", there.display()))
            .fix("create the directory, and give it to the user that runs the server"),
        Ok(ms) if ms > SYNC_MS_MAX => slow_disk("data", format!("{name}: a sync takes {ms:.1} ms")),
        Ok(ms) => {
            let what = format!("{name} is writable; a sync takes {ms:.1} ms");
            Check::good("data", what)
        }
    }
}

/// The result for a file that the current user cannot read and write.
fn foreign(data: &Path) -> Option<Check> {
    let files = std::fs::read_dir(data).ok()?.flatten();
    let mut files = files.map(|file| file.path());
    let file = files.find(|file| access(file, Access::READ_OK | Access::WRITE_OK).is_err())?;
    let (file, data) = (file.display(), shell_quote::word(data.display()));
    let what = format!("{file} can't be read and written");
    let why = "it belongs to another user; perhaps the server was once started as root";
    let fix = format!("run `chown -R USER {data}`, where USER is the user that runs the server");
    Some(Check::wrong("data", what).cause(why).fix(fix))
}

/// The result for a file system that loses its data, or stores it on another machine (statfs(2)).
fn fleeting(name: &str, there: &Path) -> Option<Check> {
    let kind = rustix::fs::statfs(there).ok()?.f_type as u32;
    let where_it_is = match kind {
        0x0102_1994 | 0x8584_58f6 => "in memory, and lost when the machine restarts",
        0x794c_7630 => "in the writable layer of a container, and lost with the container",
        0x6969 => "on another machine (NFS): its syncs may not reach a disk",
        0xff53_4d42 => "on another machine (CIFS): its syncs may not reach a disk",
        0xfe53_4d42 => "on another machine (SMB): its syncs may not reach a disk",
        _ => return None,
    };
    let check = Check::warning("data", format!("{name} is {where_it_is}"))
        .cause("a server that lost its data must not start again with an empty directory")
        .fix("set `data` to a directory on a disk of this machine");
    Some(check)
}

fn room(name: &str, there: &Path) -> Option<Check> {
    let volume = rustix::fs::statvfs(there).ok()?;
    let free = volume.f_bavail.saturating_mul(volume.f_frsize);
    if free >= FREE_BYTES_MIN {
        return Some(Check::good("data", format!("{} GiB free", free >> 30)));
    }
    let check = Check::warning("data", format!("{name}: only {} MiB free", free >> 20))
        .cause("the log and two snapshots may need more")
        .fix("free space, or set `data` to a directory on another disk");
    Some(check)
}

/// How long a sync of one block takes, in milliseconds. The file has no name, so it disappears in
/// any case. This matters because a server measures the size of its directory.
fn sync_time(folder: &Path) -> io::Result<f64> {
    let mut file = tempfile::tempfile_in(folder)?;
    let began = Instant::now();
    for _ in 0..SYNCS {
        file.rewind()?;
        file.write_all(&[1; 4096])?;
        file.sync_data()?;
    }
    Ok(began.elapsed().as_secs_f64() * 1000.0 / f64::from(SYNCS))
}
