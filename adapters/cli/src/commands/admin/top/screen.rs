//! The full-screen mode of the terminal.

use super::render::LockSortOrder;
use crossterm::cursor::{Hide, MoveTo, Show};
use crossterm::event::{self, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};
use crossterm::style::Print;
use crossterm::terminal::{self, Clear, ClearType, EnterAlternateScreen, LeaveAlternateScreen};
use crossterm::{execute, queue};
use std::io::{self, Write as _};
use std::thread;
use tenure_rt::sync::mpsc;

/// How many events can wait. Further keys wait in the terminal.
const KEYS_MAX: usize = 16;

/// An action of the user.
pub(super) enum UserAction {
    Sort(LockSortOrder),
    /// Another key, or a new size: draw again.
    Redraw,
    Quit,
}

/// The alternate screen of the terminal. Dropping it restores the old screen. Only `kill -9`,
/// or a terminal that accepts no output, prevents that.
pub(super) struct Screen {
    events: mpsc::Receiver<event::Event>,
}

/// The width and height of the terminal. If it reports none, the classic 80 by 24.
pub(super) fn terminal_size() -> (u16, u16) {
    match terminal::size().unwrap_or_default() {
        (0, _) | (_, 0) => (80, 24),
        size => size,
    }
}

impl Screen {
    pub(super) fn open() -> io::Result<Self> {
        let (sender, events) = mpsc::channel(KEYS_MAX);
        let screen = Self { events };
        // Otherwise the message of a panic would disappear with the alternate screen.
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            restore_terminal();
            before(panic);
        }));
        terminal::enable_raw_mode()?;
        execute!(io::stdout(), EnterAlternateScreen, Hide)?;
        // The thread ends with the process. Nothing wakes it when the screen is closed.
        let mut all = std::iter::from_fn(|| event::read().ok());
        thread::spawn(move || all.try_for_each(|event| sender.blocking_send(event)));
        Ok(screen)
    }

    /// Waits for an action. `None` if the terminal is gone.
    pub(super) async fn next_action(&mut self) -> Option<UserAction> {
        Some(match self.events.recv().await? {
            event::Event::Key(key) if key.kind == KeyEventKind::Press => action_for_key_press(key),
            _ => UserAction::Redraw,
        })
    }

    /// Shows these lines, in one write to avoid flicker.
    pub(super) fn draw(&mut self, lines: &[String]) -> io::Result<()> {
        let mut out = Vec::new();
        for (row, text) in (0..).zip(lines) {
            let rest = Clear(ClearType::UntilNewLine);
            queue!(
                out,
                MoveTo(0, row),
                Print(crate::output::escape::escape_invisible(text)),
                rest
            )?;
        }
        let mut terminal = io::stdout().lock();
        terminal.write_all(&out)?;
        terminal.flush()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        restore_terminal();
    }
}

/// Restores the terminal as far as possible. There is no way to report an error here.
fn restore_terminal() {
    drop(execute!(io::stdout(), Show, LeaveAlternateScreen));
    drop(terminal::disable_raw_mode());
}

fn action_for_key_press(key: KeyEvent) -> UserAction {
    match key.code {
        KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => UserAction::Quit,
        KeyCode::Char('q') | KeyCode::Esc => UserAction::Quit,
        KeyCode::Char('w') => UserAction::Sort(LockSortOrder::WaiterCount),
        KeyCode::Char('l') => UserAction::Sort(LockSortOrder::LongestWait),
        KeyCode::Char('h') => UserAction::Sort(LockSortOrder::HoldTime),
        _ => UserAction::Redraw,
    }
}

#[cfg(test)]
mod tests;
