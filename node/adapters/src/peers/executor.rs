use quorate_env::driver::Spawner;

/// Runs the futures of hyper on the node's driver.
#[derive(Clone)]
pub(super) struct Executor(pub(super) Spawner);

impl<F: Future<Output: Send> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, future: F) {
        self.0.spawn(future);
    }
}
