//! Properties that hold for any bytes from a socket, a disk or a user.
//!
//! Each target is a function of bytes that panics if a property does not hold. `cargo replay` runs
//! the committed corpus and small changes of it, and `cargo fuzz run TARGET` searches for new
//! inputs. An input that found a bug is added to `corpus/` together with the fix.
//!
//! | target       | bytes of              | what must hold, besides that nothing panics            |
//! |--------------|-----------------------|--------------------------------------------------------|
//! | [`peer`]     | a peer's connection   | canonical: what is read would be written the same      |
//! | [`requests`] | a client's connection | the same requests in any pieces; all can be encoded again |
//! | [`answers`]  | a server's connection | the same messages in any pieces; all can be encoded again |
//! | [`command`]  | a log entry           | canonical                                              |
//! | [`config`]   | a cluster's configuration | what is read can be written, and read again        |
//! | [`snapshot`] | a machine's snapshot  | refused, or written again with the same bytes by a machine that continues |
//! | [`snapshot_file`] | a snapshot's file | read as it would be written, or refused          |
//! | [`wal`]      | segments of the log   | recovery returns a prefix of what was written, or refuses |
//! | [`superblock`] | its four copies     | a promise that was durable is never forgotten          |
//! | [`history`]  | the history's records, extracts and files | after damage an answer is the same, or says that it is incomplete |
//! | [`text`]     | a user's text         | what is read is printed as a text with the same meaning |
//! | [`group_messages`] | a call between groups | what is read can be written, and read again       |
//! | [`backup`]   | a backup's header, a log's end marker | what is read can be written, and read again |
//! | [`http_request`] | a request's head and body | accepted, or refused as the client's error     |
//! | [`id_token`] | a token and its issuer's keys | only a signed name gets in                     |
//! | [`certificate`] | a client's certificate | only a signed name gets in                         |
//! | [`apply_file`] | a file for `apply`  | its export is read as the same state; an error is plain text |
//!
//! The targets for Tenure's own binary formats also limit the memory to a multiple of the input.

use std::{env, fs, io};

mod apply_file;
mod backup;
mod certificate;
mod client_protocol;
mod command;
mod config;
#[cfg(test)]
mod corpus_replay;
mod group_messages;
mod history;
mod http_request;
mod id_token;
mod input_choices;
mod memory_limit;
mod peer;
mod snapshot;
mod snapshot_file;
mod superblock;
mod text;
mod wal;

pub use apply_file::apply_file;
pub use backup::backup;
pub use certificate::certificate;
pub use client_protocol::{answers, requests};
pub use command::command;
pub use config::config;
pub use group_messages::group_messages;
pub use history::history;
pub use http_request::http_request;
pub use id_token::id_token;
pub use peer::peer;
pub use snapshot::snapshot;
pub use snapshot_file::snapshot_file;
pub use superblock::superblock;
pub use text::text;
pub use wal::wal;

#[cfg(fuzzing)]
#[doc(hidden)]
pub use libfuzzer_sys;

/// Writes the program of a target. `cargo fuzz` builds one that searches for inputs. Any other
/// build makes one that runs the files on its command line, so that an input can be repeated
/// without libFuzzer.
#[macro_export]
macro_rules! program {
    ($target:ident) => {
        #[cfg(fuzzing)]
        $crate::libfuzzer_sys::fuzz_target!(|bytes: &[u8]| $crate::$target(bytes));

        #[cfg(not(fuzzing))]
        fn main() -> std::io::Result<()> {
            $crate::run_files($crate::$target)
        }
    };
}

/// Runs a target on each file that the command line names.
///
/// # Errors
///
/// Fails if no file is named, or if one cannot be read.
pub fn run_files(target: fn(&[u8])) -> io::Result<()> {
    let files = env::args_os().skip(1);
    if files.len() == 0 {
        return Err(io::Error::other(
            "name the files to run; `cargo fuzz run` searches for new ones",
        ));
    }
    for file in files {
        let name = file.display();
        let bytes = fs::read(&file);
        target(&bytes.map_err(|error| io::Error::other(format!("{name}: {error}")))?);
        eprintln!("{name}: every property holds");
    }
    Ok(())
}
