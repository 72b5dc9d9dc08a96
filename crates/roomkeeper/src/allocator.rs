//! The global allocator. With the feature `count-allocations` it counts its calls, for `make compare`.

use std::alloc::{GlobalAlloc, Layout};
use std::sync::atomic::{AtomicU64, Ordering};

use mimalloc::MiMalloc;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::registry::Registry;

const COUNTS: bool = cfg!(feature = "count-allocations");

static ALLOCATIONS: AtomicU64 = AtomicU64::new(0);

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// mimalloc, because glibc's allocator takes a fifth of a busy node's time.
#[derive(Debug)]
struct Allocator;

/// Adds the count to the metrics, if this build has one.
pub(crate) fn register(registry: &mut Registry) {
    if COUNTS {
        registry.sub_registry_with_prefix("roomkeeper").register_collector(Box::new(Allocator));
    }
}

fn count() {
    if COUNTS {
        ALLOCATIONS.fetch_add(1, Ordering::Relaxed);
    }
}

#[allow(unsafe_code, reason = "an allocator cannot be written without")]
// SAFETY: each call goes unchanged to an allocator with the same contract.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count();
        // SAFETY: the caller keeps the contract.
        unsafe { MiMalloc.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count();
        // SAFETY: the caller keeps the contract.
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count();
        // SAFETY: the caller keeps the contract.
        unsafe { MiMalloc.realloc(block, layout, size) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller keeps the contract.
        unsafe { MiMalloc.dealloc(block, layout) }
    }
}

impl Collector for Allocator {
    fn encode(&self, mut encoder: DescriptorEncoder) -> std::fmt::Result {
        let counter = ConstCounter::new(ALLOCATIONS.load(Ordering::Relaxed));
        let help = "Allocations and reallocations by Rust code.";
        counter.encode(encoder.encode_descriptor("allocations", help, None, counter.metric_type())?)
    }
}
