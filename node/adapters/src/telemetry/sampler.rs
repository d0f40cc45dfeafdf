//! Chooses the calls that are traced.

use opentelemetry::trace::{Link, SpanKind, TraceId, TraceState};
use opentelemetry::{Context, KeyValue};
use opentelemetry_sdk::trace::{Sampler, SamplingDecision, SamplingResult, ShouldSample};

/// Returns a sampler that follows the caller's trace, if there is one. Otherwise it traces this share of the calls.
pub(super) fn sampler(share: f64) -> Sampler {
    Sampler::ParentBased(Box::new(NewTraces(Sampler::TraceIdRatioBased(share))))
}

/// A sampler that lets only requests start a trace. Background work has none.
#[derive(Clone, Debug)]
struct NewTraces(Sampler);

impl ShouldSample for NewTraces {
    fn should_sample(
        &self,
        parent: Option<&Context>,
        trace: TraceId,
        name: &str,
        kind: &SpanKind,
        attributes: &[KeyValue],
        links: &[Link],
    ) -> SamplingResult {
        if *kind == SpanKind::Server {
            return self.0.should_sample(parent, trace, name, kind, attributes, links);
        }
        let (decision, attributes, trace_state) = (SamplingDecision::Drop, Vec::new(), TraceState::default());
        SamplingResult { decision, attributes, trace_state }
    }
}
