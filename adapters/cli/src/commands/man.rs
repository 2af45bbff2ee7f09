//! `completion` and `man`: shell completion and manual pages.

use crate::args::path;
use crate::commands::parser::parser;
use crate::output::exit::{Code, Exit};
use crate::output::print::line;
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
    #[arg(value_parser = path())]
    folder: PathBuf,
}

pub(crate) fn completion(completion: &CompletionArgs) -> Result<(), Exit> {
    let mut script = Vec::new();
    clap_complete::generate(completion.shell, &mut parser(), "tenure", &mut script);
    line(String::from_utf8_lossy(&script).trim_end())
}

pub(crate) fn man(man: &ManArgs) -> Result<(), Exit> {
    let folder = &man.folder;
    let made = std::fs::create_dir_all(folder);
    let made = made.and_then(|()| clap_mangen::generate_to(parser(), folder));
    made.map_err(Exit::about(Code::System, folder.display()))
}
