//! The part of the run memory that one run may use. The scheduler raises it as the run grows.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;

use crate::deadline::Credit;

/// A run that needs more than its grant asks for more and waits. It is never refused.
pub struct MemoryGrant {
    granted_bytes: AtomicUsize,
    peak_bytes: AtomicUsize,
    raised: Notify,
    credit: Credit,
    ask: Box<dyn Fn(usize) + Send + Sync>,
}

impl MemoryGrant {
    /// `ask` receives the total that the run needs, and must lead to a call of [`Self::raise`].
    #[must_use]
    pub fn new(bytes: usize, credit: Credit, ask: impl Fn(usize) + Send + Sync + 'static) -> Self {
        Self {
            granted_bytes: AtomicUsize::new(bytes),
            peak_bytes: AtomicUsize::new(0),
            raised: Notify::new(),
            credit,
            ask: Box::new(ask),
        }
    }

    pub fn raise(&self, bytes: usize) {
        self.granted_bytes.fetch_max(bytes, Ordering::AcqRel);
        self.raised.notify_waiters();
    }

    /// The most that the run has needed.
    #[must_use]
    pub fn peak_bytes(&self) -> usize {
        self.peak_bytes.load(Ordering::Relaxed)
    }

    /// Records that the run needs `bytes`, and returns whether it may use them.
    pub(crate) fn covers(&self, bytes: usize) -> bool {
        if bytes > self.peak_bytes() {
            self.peak_bytes.fetch_max(bytes, Ordering::Relaxed);
        }
        bytes <= self.granted_bytes.load(Ordering::Acquire)
    }

    /// Ends when the run may use `bytes`. The wait does not count as compute time.
    pub(crate) async fn wait_for(&self, bytes: usize) {
        if self.covers(bytes) {
            return;
        }
        let _waiting = self.credit.ask_outside();
        (self.ask)(bytes);
        loop {
            // Created before the check, so that a raise in between is not lost.
            let raised = self.raised.notified();
            if self.covers(bytes) {
                return;
            }
            raised.await;
        }
    }
}
