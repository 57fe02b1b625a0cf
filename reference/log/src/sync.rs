//! Synchronisation primitives: std's, or loom's under `--cfg loom`.

#[cfg(loom)]
pub(crate) use loom::sync::{
    Mutex, MutexGuard, RwLock,
    atomic::{AtomicBool, AtomicI64, Ordering},
};
#[cfg(not(loom))]
pub(crate) use std::sync::{
    Mutex, MutexGuard, RwLock,
    atomic::{AtomicBool, AtomicI64, Ordering},
};

/// A preemption point at which loom tries running other threads.
#[cfg(loom)]
pub(crate) fn moment() {
    loom::thread::yield_now();
}

/// A preemption point for loom. Does nothing in other builds.
#[cfg(not(loom))]
#[inline(always)]
pub(crate) fn moment() {}
