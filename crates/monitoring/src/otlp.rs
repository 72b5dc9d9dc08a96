//! Sends traces to an OpenTelemetry collector, by OTLP over HTTP.

use std::time::{Duration, SystemTime};

use opentelemetry::trace::{SpanContext, SpanId, SpanKind, Status, TraceFlags, TraceId, TraceState};
use opentelemetry::{InstrumentationScope, Key, KeyValue};
use opentelemetry_otlp::{ExporterBuildError, SpanExporter, WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{SpanData, SpanExporter as _};
use roomkeeper_telemetry::FinishedTrace;
use roomkeeper_types::{ClusterId, NodeId};
use tokio::sync::mpsc::Receiver;
use tokio::time::{Instant, sleep};

/// Traces in one request.
const BATCH_MAX: usize = 512;
/// The pause after a request that was not full, in which the next batch collects.
const BATCH_PAUSE: Duration = Duration::from_secs(1);
/// Longest time for a request and its retries.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Where traces go.
pub struct Collector(SpanExporter);

impl Collector {
    /// The collector at a base URL such as `http://localhost:4318`. Requests have the headers in `OTEL_EXPORTER_OTLP_HEADERS`.
    ///
    /// # Errors
    /// The URL, the client or a variable `OTEL_…` is invalid.
    pub fn new(url: &str, client: reqwest::ClientBuilder) -> Result<Self, String> {
        let url = format!("{}/v1/traces", url.trim_end_matches('/').trim_end_matches("/v1/traces"));
        let client = client.timeout(EXPORT_TIMEOUT).build().map_err(|error| error.to_string())?;
        let builder = SpanExporter::builder().with_http().with_http_client(client);
        let built = builder.with_endpoint(url).with_timeout(EXPORT_TIMEOUT).build();
        built.map(Self).map_err(|error: ExporterBuildError| error.to_string())
    }
}

/// Sends traces until there are no more. A batch that the collector does not take is dropped.
pub async fn export_traces(
    mut traces: Receiver<FinishedTrace>,
    Collector(mut exporter): Collector,
    (cluster, node): (ClusterId, NodeId),
) {
    let attributes = [
        KeyValue::new("service.name", service_name(&Resource::builder().build())),
        KeyValue::new("service.instance.id", node.to_string()),
        KeyValue::new("roomkeeper.cluster", cluster.to_string()),
    ];
    exporter.set_resource(&Resource::builder().with_attributes(attributes).build());
    let (mut batch, mut was_failing) = (Vec::new(), false);
    while traces.recv_many(&mut batch, BATCH_MAX).await > 0 {
        let is_full = batch.len() == BATCH_MAX;
        let exported = exporter.export(batch.drain(..).flat_map(spans).collect()).await;
        match (&exported, was_failing) {
            (Err(error), false) => tracing::warn!(%error, "traces are dropped until traces.url accepts them"),
            (Ok(()), true) => tracing::info!("traces.url accepts traces again"),
            _ => {}
        }
        was_failing = exported.is_err();
        if was_failing || !is_full {
            sleep(BATCH_PAUSE).await;
        }
    }
}

/// The name that the SDK found in `OTEL_SERVICE_NAME` or `OTEL_RESOURCE_ATTRIBUTES`, or else ours.
fn service_name(detected: &Resource) -> String {
    match detected.get(&Key::new("service.name")) {
        Some(name) if !name.as_str().starts_with("unknown_service") => name.to_string(),
        _ => "roomkeeper".to_owned(),
    }
}

/// The span of the publish, and a child for each stage.
fn spans(trace: FinishedTrace) -> Vec<SpanData> {
    let trace_id =
        TraceId::from(trace.parent.map_or_else(|| rand::random::<u128>().max(1), |it| it.trace_id));
    let (now, wall_clock) = (Instant::now(), SystemTime::now());
    let span = |name: &'static str, parent_span_id: SpanId, (start, end): (Instant, Instant)| {
        let id = SpanId::from(rand::random::<u64>().max(1));
        SpanData {
            span_context: SpanContext::new(trace_id, id, TraceFlags::SAMPLED, false, TraceState::NONE),
            parent_span_id,
            parent_span_is_remote: false,
            span_kind: SpanKind::Internal,
            name: name.into(),
            start_time: wall_clock - (now - start),
            end_time: wall_clock - (now - end),
            attributes: Vec::new(),
            dropped_attributes_count: 0,
            events: Default::default(),
            links: Default::default(),
            status: Status::Unset,
            instrumentation_scope: InstrumentationScope::builder("roomkeeper").build(),
        }
    };
    let caller = trace.parent.map_or(SpanId::INVALID, |parent| parent.span_id.into());
    let publish = SpanData {
        parent_span_is_remote: trace.parent.is_some(),
        span_kind: SpanKind::Server,
        attributes: trace.attributes.into_iter().map(|(name, value)| KeyValue::new(name, value)).collect(),
        status: trace.error.map_or(Status::Unset, Status::error),
        ..span("publish", caller, (trace.start, trace.end))
    };
    let (parent, mut start) = (publish.span_context.span_id(), trace.start);
    let stages = trace
        .stages
        .into_iter()
        .map(|(name, end)| span(name, parent, (std::mem::replace(&mut start, end), end)));
    std::iter::once(publish).chain(stages).collect()
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use axum::http::StatusCode;
    use bytes::Bytes;
    use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
    use prost::Message;
    use roomkeeper_telemetry::Tracer;

    use super::*;

    #[tokio::test]
    async fn collector_that_refused_a_batch_gets_the_next_publish_and_its_stages_below_the_callers_span() {
        let (received, mut requests) = tokio::sync::mpsc::unbounded_channel();
        let receive = move |body: Bytes| async move {
            let request = ExportTraceServiceRequest::decode(body).unwrap();
            let spans = request.resource_spans[0].scope_spans[0].spans.clone();
            let status = if spans.len() == 1 { StatusCode::BAD_REQUEST } else { StatusCode::OK };
            received.send(spans).unwrap();
            status
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let router = axum::Router::new().route("/v1/traces", axum::routing::post(receive));
        tokio::spawn(async { axum::serve(listener, router).await });
        let tls = roomkeeper_tls::Roots::default().client_config();
        let collector =
            Collector::new(&url, reqwest::Client::builder().no_proxy().tls_backend_preconfigured(tls));
        let tracer = Tracer::default();
        let node = (ClusterId([1; 16]), NodeId(2));
        tokio::spawn(export_traces(tracer.enable(NonZeroU32::MIN), collector.unwrap(), node));

        tracer.begin(Instant::now(), None).finish(Some("timeout"));
        let refused = requests.recv().await.unwrap();
        assert_eq!(
            (refused[0].status.as_ref().unwrap().message.as_str(), refused[0].parent_span_id.len()),
            ("timeout", 0)
        );

        let trace =
            tracer.begin(Instant::now(), Some("00-07070707070707070707070707070707-0909090909090909-01"));
        ["queue", "commit"].into_iter().for_each(|stage| trace.end_stage(stage));
        trace.finish(None::<&str>);
        let [publish, queue, commit] = &requests.recv().await.unwrap()[..] else { panic!("not three spans") };
        assert_eq!([&publish.name, &queue.name, &commit.name], ["publish", "queue", "commit"]);
        assert_eq!((&commit.trace_id[..], &publish.parent_span_id[..]), (&[7; 16][..], &[9; 8][..]));
        assert_eq!(commit.parent_span_id, publish.span_id);
        assert_eq!(queue.end_time_unix_nano, commit.start_time_unix_nano);
    }

    #[test]
    fn operators_service_name_wins_over_ours() {
        for (detected, name) in [("chat-staging", "chat-staging"), ("unknown_service:exe", "roomkeeper")] {
            assert_eq!(service_name(&Resource::builder_empty().with_service_name(detected).build()), name);
        }
    }
}
