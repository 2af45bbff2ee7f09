//! `completion` and `man`: shell completion and manual pages.

use crate::args::path_parser;
use crate::commands::command_line_parser::build_parser;
use crate::output::exit::{Code, Exit};
use crate::output::print::print_line;
use clap::Args;
use clap_complete::Shell;
use std::path::PathBuf;

/// The arguments of `completion`.
#[derive(Debug, Args)]
#[command(after_help = "\
bash:  tenure completion bash > ~/.local/share/bash-completion/completions/tenure
zsh:   tenure completion zsh > /usr/local/share/zsh/site-functions/_tenure
fish:  tenure completion fish > ~/.config/fish/completions/tenure.fish")]
pub(crate) struct CompletionArgs {
    /// Shell for which to print the script.
    shell: Shell,
}

/// The arguments of `man`.
#[derive(Debug, Args)]
pub(crate) struct ManArgs {
    /// Directory for the pages, such as /usr/local/share/man/man1. It is created if necessary.
    #[arg(value_parser = path_parser())]
    folder: PathBuf,
}

pub(crate) fn print_completion(completion: &CompletionArgs) -> Result<(), Exit> {
    let mut script = Vec::new();
    clap_complete::generate(completion.shell, &mut build_parser(), "tenure", &mut script);
    print_line(String::from_utf8_lossy(&script).trim_end())
}

pub(crate) fn write_man_pages(man: &ManArgs) -> Result<(), Exit> {
    let folder = &man.folder;
    let made = std::fs::create_dir_all(folder);
    let made = made.and_then(|()| clap_mangen::generate_to(build_parser(), folder));
    made.map_err(Exit::with_subject(Code::System, folder.display()))
}
