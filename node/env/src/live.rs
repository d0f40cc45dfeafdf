//! Values that can change while the server runs.

use std::sync::Arc;

use tokio::sync::watch;

/// Gives the present value. Do not keep it for longer than a request.
pub struct Live<T: ?Sized>(Arc<dyn Fn() -> Arc<T> + Send + Sync>);

impl<T: ?Sized> Clone for Live<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T: Send + Sync + 'static> Live<T> {
    pub fn fixed(value: T) -> Self {
        let value = Arc::new(value);
        Self(Arc::new(move || Arc::clone(&value)))
    }

    pub fn watch(receiver: watch::Receiver<Arc<T>>) -> Self {
        Self(Arc::new(move || Arc::clone(&receiver.borrow())))
    }
}

impl<T: ?Sized + 'static> Live<T> {
    pub fn get(&self) -> Arc<T> {
        (self.0)()
    }

    /// A part of the value.
    pub fn map<U: ?Sized>(&self, part: impl Fn(&T) -> Arc<U> + Send + Sync + 'static) -> Live<U> {
        let whole = self.clone();
        Live(Arc::new(move || part(&whole.get())))
    }
}
