//! Detects that the output of a worker has no reader. Each command would then die of SIGPIPE.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, fstat};
use std::io;
use std::os::fd::{AsFd as _, BorrowedFd};

/// Whether standard output or standard error is a pipe or a socket whose other end is closed.
pub(super) fn is_output_closed() -> bool {
    has_no_reader(io::stdout().as_fd()) || has_no_reader(io::stderr().as_fd())
}

/// A pipe reports `POLLERR` then, and a socket `POLLHUP` (`poll(2)`). So does a terminal that was
/// closed, but that raises no SIGPIPE. macOS reports nothing unless an event is asked for (`poll_nocancel`
/// in XNU).
fn has_no_reader(output: BorrowedFd<'_>) -> bool {
    let kind = fstat(output).map(|stat| FileType::from_raw_mode(stat.st_mode));
    let mut polled = [PollFd::new(&output, PollFlags::OUT)];
    matches!(kind, Ok(FileType::Fifo | FileType::Socket))
        && poll(&mut polled, Some(&Timespec::default())).is_ok()
        && polled[0]
            .revents()
            .intersects(PollFlags::ERR | PollFlags::HUP)
}
