//! Charges a user for the pages of the log that its subscriptions read, as for `history`. A subscription waits instead of failing.

use std::sync::Arc;

use roomkeeper_limits::{Charge, Limiter, Payer, WorkAccounts};
use tokio::time::Instant;

use super::source::{PAGE_BYTES, PAGE_ITEMS};
use crate::fanout::Batch;

/// One subscription's account.
pub(super) struct CatchUp {
    /// `None` for a mirror, whose node charges its own clients.
    payer: Option<Payer>,
    reserved: Option<Reserved>,
}

/// For the page that is on its way.
struct Reserved {
    bytes: Box<Charge>,
    work: Arc<WorkAccounts>,
}

impl Drop for CatchUp {
    /// The owner reads a page also if its subscription has ended meanwhile.
    fn drop(&mut self) {
        if let Some((payer, reserved)) = self.payer.as_ref().zip(self.reserved.as_ref()) {
            reserved.work.charge_backlog(payer, PAGE_ITEMS, PAGE_BYTES);
        }
    }
}

impl CatchUp {
    pub(super) fn new(payer: Option<Payer>) -> Self {
        Self { payer, reserved: None }
    }

    /// Whether a page may be read now: the user has no debt of work, and room for its bytes.
    pub(super) fn reserve(&mut self, limiter: &Limiter) -> bool {
        let Some(payer) = &self.payer else { return true };
        if self.reserved.is_none() && limiter.work.read_debt(payer, Instant::now()).is_zero() {
            let reserved = |bytes| Reserved { bytes: Box::new(bytes), work: limiter.work.clone() };
            self.reserved = limiter.reserve(&payer.user, PAGE_BYTES).map(reserved);
        }
        self.reserved.is_some()
    }

    /// Charges the work of a page that has arrived. Returns the charge for its bytes, to be dropped when they are written.
    pub(super) fn pay(&mut self, limiter: &Limiter, page: &Batch) -> Option<Box<Charge>> {
        limiter.work.charge_backlog(self.payer.as_ref()?, page.items().len(), page.bytes());
        let mut charge = self.reserved.take()?.bytes;
        charge.settle(page.bytes());
        Some(charge)
    }

    /// No page is on its way any more.
    pub(super) fn release(&mut self) {
        self.reserved = None;
    }
}
