//! A terminal with a process in it, for tests that check the screen.

use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{Action, LocalModes, Termios, Winsize, tcflow, tcgetattr, tcsetwinsize};
use std::fs::{File, OpenOptions};
use std::io::{Read as _, Write as _};
use std::process::{Child, Command, ExitStatus};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

/// Longer than any step takes, even on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Leaves the alternate screen on which `top` draws.
pub(crate) const RESTORED: &str = "\x1b[?1049l";
pub(crate) const CURSOR: &str = "\x1b[?25h";

/// A terminal with 24 lines of 80 columns. Its process is killed at the end of the test.
pub(crate) struct Terminal {
    child: Child,
    keys: File,
    /// The end that the process reads and writes.
    inside: File,
    before: Termios,
    output: Receiver<String>,
    /// Output that no test has checked yet.
    unseen: String,
}

impl Terminal {
    pub(crate) fn run(command: &mut Command) -> Self {
        let keys = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)
            .expect("there are terminals");
        grantpt(&keys).expect("it is ours");
        unlockpt(&keys).expect("it is ours");
        let name = ptsname(&keys, Vec::new()).expect("it has a name");
        let name = name.to_str().expect("it is text").to_owned();
        let mut open = OpenOptions::new();
        let inside = open.read(true).write(true).open(name).expect("it is there");
        let end = || inside.try_clone().expect("there is room");
        let before = tcgetattr(&inside).expect("it is a terminal");
        let keys = File::from(keys);
        set_size(&keys, 80, 24);
        command.stdin(end()).stdout(end()).stderr(end());
        let child = command.spawn().expect("the binary runs");
        let (sender, output) = channel();
        let mut screen = keys.try_clone().expect("there is room");
        std::thread::spawn(move || {
            let mut piece = [0; 4096];
            while let Ok(len @ 1..) = screen.read(&mut piece) {
                let text = String::from_utf8_lossy(&piece[..len]).into_owned();
                if sender.send(text).is_err() {
                    return;
                }
            }
        });
        Self {
            child,
            keys,
            inside,
            before,
            output,
            unseen: String::new(),
        }
    }

    /// Waits until this text is drawn, and drops everything up to it.
    pub(crate) fn wait_for(&mut self, text: &str) -> String {
        loop {
            if let Some(at) = self.unseen.find(text) {
                let rest = self.unseen.split_off(at + text.len());
                return std::mem::replace(&mut self.unseen, rest);
            }
            let more = self.output.recv_timeout(TIMEOUT);
            let more = more.unwrap_or_else(|_| panic!("no {text:?} in {:?}", self.unseen));
            self.unseen += &more;
        }
    }

    pub(crate) fn press(&mut self, keys: &str) {
        let pressed = self.keys.write_all(keys.as_bytes());
        pressed.expect("the terminal is there");
    }

    /// Closes the terminal, as when its window is closed or its network connection ends.
    pub(crate) fn close(&mut self) {
        self.keys = File::open("/dev/null").expect("it is there");
        // The thread that reads the screen closes its end at the next output that has no receiver.
        self.output = channel().1;
        drop(self.inside.write_all(b"\n")); // unless other output has ended that thread
    }

    /// Blocks all further output, as Ctrl-S does.
    pub(crate) fn stop_output(&self) {
        tcflow(&self.inside, Action::OOff).expect("it is a terminal");
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn resize(&self, columns: u16, lines: u16) {
        set_size(&self.keys, columns, lines);
    }

    /// Whether the terminal passes on single keys instead of whole lines.
    pub(crate) fn is_raw(&self) -> bool {
        let now = tcgetattr(&self.inside).expect("it is a terminal");
        !now.local_modes.contains(LocalModes::ICANON)
    }

    /// Waits for the end of the process, which must restore the terminal.
    pub(crate) fn wait_for_exit(&mut self) -> ExitStatus {
        self.wait_for(CURSOR);
        self.wait_for(RESTORED);
        let status = self.child.wait().expect("it is a child");
        let now = tcgetattr(&self.inside).expect("it is a terminal");
        assert_eq!(now.local_modes, self.before.local_modes);
        assert_eq!(now.input_modes, self.before.input_modes);
        assert_eq!(now.output_modes, self.before.output_modes);
        status
    }
}

fn set_size(terminal: &File, columns: u16, lines: u16) {
    let size = Winsize {
        ws_row: lines,
        ws_col: columns,
        ws_xpixel: 0,
        ws_ypixel: 0,
    };
    tcsetwinsize(terminal, size).expect("it is a terminal");
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // The process is already gone if the test succeeded.
        if self.child.kill().is_ok() {
            self.child.wait().expect("it is a child");
        }
    }
}
