//! `cargo transcripts`: plays every script and compares the result with its page in
//! `tests/transcripts`. `cargo transcripts --accept` writes the pages.

use clap::Parser;
use std::process::ExitCode;
use tenure_sim::scripted::scripts::{
    BUGS, PAGES, TranscriptStatus, compare_transcript, write_transcript,
};

/// Plays every script, and compares the result with its page in tests/transcripts.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo transcripts")]
struct Options {
    /// Write the pages
    #[arg(long)]
    accept: bool,
}

fn main() -> ExitCode {
    let options = Options::parse();
    let mut failed = false;
    for page in PAGES.iter().chain(BUGS) {
        let verdict = if options.accept {
            write_transcript(page)
        } else {
            compare_transcript(page)
        };
        match verdict {
            Ok(TranscriptStatus::Same) => {}
            Ok(TranscriptStatus::Written) => println!("{}: written", page.name),
            Ok(TranscriptStatus::Differs(how)) => {
                failed = true;
                println!("{}: {how}", page.name);
            }
            Err(problem) => {
                failed = true;
                println!("{}: {problem}", page.name);
            }
        }
    }
    if failed {
        println!(
            "`cargo transcripts --accept` writes what is played now: read the difference first."
        );
        return ExitCode::from(1);
    }
    println!("{} pages", PAGES.len() + BUGS.len());
    ExitCode::SUCCESS
}
