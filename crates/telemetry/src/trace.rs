//! Records the stages of sampled publishes. A publish that is not sampled costs one branch per stage.

use std::num::NonZeroU32;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio::sync::mpsc::{self, error::TrySendError};
use tokio::time::Instant;

/// The header of W3C Trace Context.
pub const TRACEPARENT_HEADER: &str = "traceparent";
/// Finished traces that wait for the exporter. Further ones are dropped.
const QUEUED_MAX: usize = 2_048;
/// Bounds a publish that passes its stages again at each new owner.
const STAGES_MAX: usize = 16;

/// Decides which publishes are traced. It traces none until [`Tracer::enable`].
#[derive(Debug, Default)]
pub struct Tracer(OnceLock<(NonZeroU32, mpsc::Sender<FinishedTrace>)>);

impl Tracer {
    /// Traces one publish in `one_in` from now on, and returns the finished traces. Only the first call gets any.
    pub fn enable(&self, one_in: NonZeroU32) -> mpsc::Receiver<FinishedTrace> {
        let (sender, receiver) = mpsc::channel(QUEUED_MAX);
        self.0.get_or_init(|| (one_in, sender));
        receiver
    }

    /// Begins the trace of a publish that arrived at `start`. A caller that sent a valid `traceparent` has decided about sampling.
    #[must_use]
    pub fn begin(&self, start: Instant, traceparent: Option<&str>) -> Trace {
        let Some((one_in, exporter)) = self.0.get() else { return Trace::default() };
        let parent = traceparent.and_then(TraceParent::parse);
        if !parent.map_or_else(|| rand::random_ratio(1, one_in.get()), |parent| parent.is_sampled) {
            return Trace::default();
        }
        let (stages, attributes) = Default::default();
        let trace = FinishedTrace { parent, start, end: start, stages, attributes, error: None };
        Trace(Some(Arc::new(Mutex::new(Some((trace, exporter.clone()))))))
    }
}

/// The caller's span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceParent {
    /// Never 0.
    pub trace_id: u128,
    /// Never 0.
    pub span_id: u64,
    is_sampled: bool,
}

impl TraceParent {
    /// Reads `VERSION-TRACE-SPAN-FLAGS`. Later versions may append fields.
    fn parse(header: &str) -> Option<Self> {
        let mut fields = header.split('-');
        let mut hex = |digits: usize| {
            let is_hex = |field: &&str| field.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
            u128::from_str_radix(fields.next().filter(is_hex).filter(|field| field.len() == digits)?, 16).ok()
        };
        let (version, trace_id, span_id, flags) = (hex(2)?, hex(32)?, u64::try_from(hex(16)?).ok()?, hex(2)?);
        let is_valid =
            version != 0xff && trace_id != 0 && span_id != 0 && (version > 0 || fields.next().is_none());
        is_valid.then_some(Self { trace_id, span_id, is_sampled: flags & 1 == 1 })
    }
}

/// A publish from its arrival to its reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FinishedTrace {
    /// `None`: the publish starts a trace.
    pub parent: Option<TraceParent>,
    /// Its arrival.
    pub start: Instant,
    /// Its reply.
    pub end: Instant,
    /// The name and the end of each stage. A stage starts where the previous one ended.
    pub stages: Vec<(&'static str, Instant)>,
    /// Names and values.
    pub attributes: Vec<(&'static str, String)>,
    /// The code of the error in the reply.
    pub error: Option<String>,
}

/// `None` once the trace is finished.
type Recording = Option<(FinishedTrace, mpsc::Sender<FinishedTrace>)>;

/// A handle to the trace of one publish. The default records nothing.
#[derive(Debug, Clone, Default)]
pub struct Trace(Option<Arc<Mutex<Recording>>>);

impl Trace {
    /// Whether the publish is traced.
    #[must_use]
    pub fn is_sampled(&self) -> bool {
        self.0.is_some()
    }

    /// Ends the current stage now, under this name.
    pub fn end_stage(&self, name: &'static str) {
        self.record(|trace| {
            if trace.stages.len() < STAGES_MAX {
                trace.stages.push((name, Instant::now()));
            }
        });
    }

    /// Sets an attribute.
    pub fn set(&self, name: &'static str, value: impl ToString) {
        self.record(|trace| {
            trace.attributes.retain(|(other, _)| *other != name);
            trace.attributes.push((name, value.to_string()));
        });
    }

    /// Hands the trace to the exporter. Stages that end later, as after a timeout, are not recorded.
    pub fn finish(&self, error: Option<impl ToString>) {
        let Some((trace, exporter)) = self.0.as_ref().and_then(|recording| recording.lock().take()) else {
            return;
        };
        let trace = FinishedTrace { end: Instant::now(), error: error.map(|it| it.to_string()), ..trace };
        if let Err(TrySendError::Full(_)) = exporter.try_send(trace) {
            tracing::debug!("dropped a trace: the collector is too slow");
        }
    }

    fn record(&self, change: impl FnOnce(&mut FinishedTrace)) {
        if let Some(recording) = &self.0
            && let Some((trace, _)) = &mut *recording.lock()
        {
            change(trace);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDS: &str = "000000000000000000000000000000ab-00000000000000cd";

    #[test]
    fn caller_decides_about_sampling_only_where_tracing_is_enabled() {
        let tracer = Tracer::default();
        let is_sampled = |header: &str| tracer.begin(Instant::now(), Some(header)).is_sampled();
        assert!(!is_sampled(&format!("00-{IDS}-01")));
        let _finished = tracer.enable(NonZeroU32::MIN);
        assert!(is_sampled(&format!("00-{IDS}-01")));
        assert!(!is_sampled(&format!("00-{IDS}-00")));
        assert!(is_sampled("malformed"), "it counts as absent");
    }

    #[test]
    fn malformed_traceparent_is_ignored() {
        let parent = Some(TraceParent { trace_id: 0xab, span_id: 0xcd, is_sampled: true });
        assert_eq!(TraceParent::parse(&format!("00-{IDS}-03")), parent);
        assert_eq!(TraceParent::parse(&format!("01-{IDS}-01-more")), parent);
        let zero = IDS.replace("ab", "00");
        for header in ["", &format!("ff-{IDS}-01"), &format!("00-{IDS}-+1"), &format!("00-{zero}-01")] {
            assert_eq!(TraceParent::parse(header), None, "{header}");
        }
    }

    #[test]
    fn traces_and_their_stages_are_bounded() {
        let tracer = Tracer::default();
        let mut finished = tracer.enable(NonZeroU32::MIN);
        for _ in 0..=QUEUED_MAX {
            let trace = tracer.begin(Instant::now(), None);
            (0..=STAGES_MAX).for_each(|_| trace.end_stage("queue"));
            trace.finish(None::<&str>);
        }
        assert_eq!(finished.len(), QUEUED_MAX);
        assert_eq!(finished.try_recv().unwrap().stages.len(), STAGES_MAX);
    }
}
