//! An adapter that lets hyper use the tasks of this runtime.

/// Runs hyper's tasks on this runtime, such as each request of an HTTP/2 connection. The executor
/// of `hyper-util` uses the real tokio, and panics in the simulator.
#[derive(Clone, Copy, Debug, Default)]
pub struct Executor;

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, task: F) {
        drop(crate::spawn(task));
    }
}
