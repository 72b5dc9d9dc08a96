//! Charges a user for the pages of the log that its subscriptions read, as for `history`. A subscription waits instead of failing.

use tokio::time::Instant;

use super::PAGE_BYTES;
use crate::fanout::Batch;
use crate::limits::{Charge, Limiter, Payer};

/// One subscription's account.
pub(super) struct CatchUp {
    /// `None` for a mirror, whose node charges its own clients.
    payer: Option<Payer>,
    /// Unread bytes for the page that is on its way.
    reserved: Option<Box<Charge>>,
}

impl CatchUp {
    pub(super) fn new(payer: Option<Payer>) -> Self {
        Self { payer, reserved: None }
    }

    /// Whether a page may be read now: the user has no debt of work, and room for its bytes.
    pub(super) fn reserve(&mut self, limiter: &Limiter) -> bool {
        let Some(payer) = &self.payer else { return true };
        if self.reserved.is_none() && limiter.work.read_debt(payer, Instant::now()).is_zero() {
            self.reserved = limiter.reserve(&payer.user, PAGE_BYTES).map(Box::new);
        }
        self.reserved.is_some()
    }

    /// Charges the work of a page that has arrived. Returns the charge for its bytes, to be dropped when they are written.
    pub(super) fn pay(&mut self, limiter: &Limiter, page: &Batch) -> Option<Box<Charge>> {
        limiter.work.charge_backlog(self.payer.as_ref()?, page.items().len(), page.bytes());
        let mut charge = self.reserved.take()?;
        charge.settle(page.bytes());
        Some(charge)
    }

    /// No page is on its way any more.
    pub(super) fn release(&mut self) {
        self.reserved = None;
    }
}
