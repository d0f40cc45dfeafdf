//! Carries a trace from one node to the next. Does nothing unless this process sends traces.

use std::sync::OnceLock;

use tracing::Span;

/// Converts between spans and the values of `traceparent` headers.
pub struct Propagator {
    pub inject: fn() -> Option<String>,
    pub extract: fn(&Span, &str),
}

pub static PROPAGATOR: OnceLock<Propagator> = OnceLock::new();

/// The present span as the value of a `traceparent` header. `None` if the work belongs to no trace.
pub fn trace_parent() -> Option<String> {
    (PROPAGATOR.get()?.inject)()
}

/// Makes a new span part of the trace in a `traceparent` header. Ignores an invalid header, as the standard demands.
pub fn continue_trace(span: &Span, trace_parent: &str) {
    if let Some(propagator) = PROPAGATOR.get() {
        (propagator.extract)(span, trace_parent);
    }
}
