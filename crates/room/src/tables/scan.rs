//! Scanning a range of rows with a visitor that can fail, and limiting a page.

use std::ops::ControlFlow;

use crate::{Rows, RowsError};

/// The bytes left for a page. Its first element always fits.
#[derive(Clone, Copy)]
pub(crate) struct Budget {
    left: usize,
    is_first: bool,
}

impl Budget {
    pub(crate) fn of(max_bytes: usize) -> Self {
        Self { left: max_bytes, is_first: true }
    }

    /// The bytes left for a page that has its first element already.
    pub(crate) fn rest(bytes: usize) -> Self {
        Self { left: bytes, is_first: false }
    }

    pub(crate) fn takes(&mut self, bytes: usize) -> bool {
        let fits = std::mem::replace(&mut self.is_first, false) || bytes <= self.left;
        self.left = self.left.saturating_sub(bytes);
        fits
    }

    /// Whether nothing more can fit.
    pub(crate) fn is_spent(self) -> bool {
        !self.is_first && self.left == 0
    }
}

/// The direction of a scan.
#[derive(Clone, Copy)]
pub(crate) enum Order {
    Forward,
    Backward,
}

/// Visits the rows from `from` (inclusive) to `to` (exclusive) while `visit` returns true.
pub(crate) fn scan_while<R: Rows>(
    rows: &R,
    (from, to): (&[u8], &[u8]),
    order: Order,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<bool, RowsError>,
) -> Result<(), RowsError> {
    let mut last = Ok(true);
    let mut visit = |key: &[u8], value: &[u8]| {
        last = visit(key, value);
        if matches!(last, Ok(true)) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    match order {
        Order::Forward => rows.scan(from, to, &mut visit)?,
        Order::Backward => rows.scan_back(from, to, &mut visit)?,
    }
    last.map(drop)
}

/// Decodes at most `limit` rows of a range, and stops early when `read` returns `None`.
pub(crate) fn collect<R: Rows, T>(
    rows: &R,
    (from, to): (Vec<u8>, Vec<u8>),
    order: Order,
    limit: usize,
    mut read: impl FnMut(&[u8], &[u8]) -> Result<Option<T>, RowsError>,
) -> Result<Vec<T>, RowsError> {
    let mut all = Vec::new();
    if limit > 0 {
        scan_while(rows, (&from, &to), order, |key, value| {
            let Some(one) = read(key, value)? else { return Ok(false) };
            all.push(one);
            Ok(all.len() < limit)
        })?;
    }
    Ok(all)
}
