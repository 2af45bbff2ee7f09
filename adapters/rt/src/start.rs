//! Starts the runtime.

use std::io;

/// Runs `main` and the tasks that it spawns on this thread, until `main` ends.
///
/// There is one thread because there is one node. The server's peers and native clients share its
/// thread, so a request need not switch threads.
///
/// # Errors
///
/// The system provides no epoll instance.
#[cfg(not(madsim))]
pub fn block_on<F: Future>(main: F) -> io::Result<F::Output> {
    let mut main = std::pin::pin!(main);
    let mut output = None;
    run_until_ready(&mut |context| {
        main.as_mut()
            .poll(context)
            .map(|result| output = Some(result))
    })?;
    Ok(output.expect("the runtime runs until `main` has ended"))
}

/// This is not generic, so that tokio's scheduler is compiled once, and with this crate's
/// optimizations.
#[cfg(not(madsim))]
fn run_until_ready(
    poll: &mut dyn FnMut(&mut std::task::Context<'_>) -> std::task::Poll<()>,
) -> io::Result<()> {
    build_runtime()?.block_on(std::future::poll_fn(poll));
    Ok(())
}

#[cfg(not(madsim))]
pub(crate) fn build_runtime() -> io::Result<tokio::runtime::Runtime> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().build()
}

/// In the simulator the harness starts everything, so this only fails.
///
/// # Errors
///
/// Always.
#[cfg(madsim)]
pub fn block_on<F: Future>(_main: F) -> io::Result<F::Output> {
    Err(io::ErrorKind::Unsupported.into())
}
