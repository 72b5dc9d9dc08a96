//! Locks under which no thread waits for a turn.
//!
//! The holder of the turn may need the same lock, and then only a timeout would part the two. So each guard suspends its thread's
//! [steps](crate::Steps). Code that reads in steps must use no other locks.

use std::ops::{Deref, DerefMut};

use parking_lot::{MutexGuard, RwLockReadGuard, RwLockWriteGuard};

use crate::steps::NoPause;

/// A mutex whose holder never pauses in [`spend`](crate::spend).
#[derive(Debug, Default)]
pub struct Mutex<T>(parking_lot::Mutex<T>);

/// A reader-writer lock whose holders never pause in [`spend`](crate::spend).
#[derive(Debug, Default)]
pub struct RwLock<T>(parking_lot::RwLock<T>);

/// A held lock, until this is dropped.
#[must_use]
#[clippy::has_significant_drop]
pub struct Locked<G> {
    guard: G,
    _no_pause: NoPause,
}

impl<T> Mutex<T> {
    /// An unlocked mutex.
    pub const fn new(value: T) -> Self {
        Self(parking_lot::Mutex::new(value))
    }

    /// Blocks until the mutex is free.
    pub fn lock(&self) -> Locked<MutexGuard<'_, T>> {
        Locked::new(self.0.lock())
    }
}

impl<T> RwLock<T> {
    /// Blocks until no writer has the lock.
    pub fn read(&self) -> Locked<RwLockReadGuard<'_, T>> {
        Locked::new(self.0.read())
    }

    /// Blocks until the lock is free.
    pub fn write(&self) -> Locked<RwLockWriteGuard<'_, T>> {
        Locked::new(self.0.write())
    }
}

impl<G> Locked<G> {
    fn new(guard: G) -> Self {
        Self { guard, _no_pause: NoPause::begin() }
    }
}

impl<G: Deref> Deref for Locked<G> {
    type Target = G::Target;

    fn deref(&self) -> &Self::Target {
        &self.guard
    }
}

impl<G: DerefMut> DerefMut for Locked<G> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.guard
    }
}
