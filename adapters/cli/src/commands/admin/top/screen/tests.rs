use super::Screen;
use std::process::Command;
use terminal::Terminal;

#[expect(dead_code, reason = "the tests of the binary use all of it")]
#[path = "../../../../../tests/it/terminal.rs"]
mod terminal;

/// Runs itself again as a process in a terminal, which panics on the alternate screen.
#[test]
fn a_panic_is_told_on_the_screen_that_was_there_before() {
    const INSIDE: &str = "TENURE_TEST_PANICS";
    if std::env::var_os(INSIDE).is_some() {
        let _screen = Screen::open().expect("this is a terminal");
        panic!("something is odd");
    }
    let test = std::env::current_exe().expect("a test knows its file");
    let name =
        "commands::admin::top::screen::tests::a_panic_is_told_on_the_screen_that_was_there_before";
    let mut command = Command::new(test);
    command
        .args(["--exact", name, "--nocapture"])
        .env(INSIDE, "1");
    let mut terminal = Terminal::run(&mut command);
    terminal.wait_for(terminal::RESTORED);
    terminal.wait_for("something is odd");
    assert!(!terminal.wait_for_exit().success());
}
