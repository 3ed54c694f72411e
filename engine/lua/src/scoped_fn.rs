//! A closure that borrows something, lent to functions that live as long as the VM.

use std::cell::Cell;

#[derive(Default)]
pub struct ScopedFn(Cell<Option<*const (dyn Fn() + 'static)>>);

/// Sets the closure when it is dropped, also by a panic.
struct Restore<'s>(&'s ScopedFn, Option<*const (dyn Fn() + 'static)>);

impl Drop for Restore<'_> {
    fn drop(&mut self) {
        self.0.0.set(self.1);
    }
}

impl ScopedFn {
    /// Lends `closure` while `scope` runs.
    pub fn lend<R>(&self, closure: &dyn Fn(), scope: impl FnOnce() -> R) -> R {
        // SAFETY: Only the lifetime changes. `Restore` removes the pointer before the borrow ends.
        let closure =
            unsafe { std::mem::transmute::<*const (dyn Fn() + '_), *const (dyn Fn() + 'static)>(closure) };
        let _restore = Restore(self, self.0.replace(Some(closure)));
        scope()
    }

    /// Calls the closure. False if none is lent, or if it is running: one that suspends a coroutine cannot be called from
    /// outside of it.
    #[inline]
    pub fn call(&self) -> bool {
        let Some(closure) = self.0.take() else { return false };
        let _restore = Restore(self, Some(closure));
        // SAFETY: The pointer is there only within `lend`.
        unsafe { (*closure)() };
        true
    }
}
