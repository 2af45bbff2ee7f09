//! The one binary, `tenure`. Its code is a library, so that the fuzz targets can use it.

#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    tenure::run_command_line()
}
