//! The promises that an event makes. An async function neither throws to its caller nor has to finish, so only its promise shows that
//! it did half of its work.

use std::cell::RefCell;
use std::rc::Rc;

use rquickjs::promise::PromiseHookType;
use rquickjs::{Ctx, Persistent, Promise, Runtime, Value};

/// The promises made since the last [`Promises::check`]. The context's memory bounds their number.
pub(crate) struct Promises(Rc<RefCell<Vec<Persistent<Promise<'static>>>>>);

impl Promises {
    /// Collects each promise that the runtime makes from now on. Call [`Promises::check`] after all code that runs there: no promise
    /// may outlive its runtime.
    pub(crate) fn watch(runtime: &Runtime) -> Self {
        let made = Rc::new(RefCell::new(Vec::new()));
        let hooked = made.clone();
        runtime.set_promise_hook(Some(Box::new(move |ctx, step, promise, _| {
            if let (PromiseHookType::Init, Some(promise)) = (step, promise.into_promise()) {
                hooked.borrow_mut().push(Persistent::save(&ctx, promise));
            }
        })));
        Self(made)
    }

    /// Forgets the promises. Returns whether one of them is pending.
    ///
    /// # Errors
    /// The exception of the first one that was rejected.
    pub(crate) fn check(&self, ctx: &Ctx<'_>) -> rquickjs::Result<bool> {
        let mut is_pending = false;
        for promise in self.0.take() {
            is_pending |= promise.restore(ctx)?.result::<Value>().transpose()?.is_none();
        }
        Ok(is_pending)
    }
}

impl Drop for Promises {
    fn drop(&mut self) {
        self.0.take();
    }
}
