//! Connects each [`Route`] with its handler, and collects the `OpenAPI` document.
//!
//! A handler gets the operations, the caller and the route's struct. The type of the caller says who may call it. Other callers are
//! refused whatever they send, and their body is not read.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::Method;
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, on};
use futures_util::future::BoxFuture;
use quorate_model::routes::{BASE_PATH, BodyKind, Received, ResponseBody, Route};
use quorate_proto::catalog::ChangeId;
use quorate_service::operations::{OperationError, Operations};
use utoipa::openapi::OpenApi;

use super::error::AdminError;
use super::extract::{self, Role};

type Handled = Result<Response, OperationError>;

/// A handler without the type of its route, so that axum's generic code is compiled only once.
type Handler<C> = Arc<dyn Fn(Arc<Operations>, C, Parts, Received) -> BoxFuture<'static, Handled> + Send + Sync>;

#[derive(Default)]
pub(super) struct AdminRouter {
    pub(super) routes: Router<Arc<Operations>>,
    pub(super) document: OpenApi,
}

impl AdminRouter {
    pub(super) fn route<C: Role, R: Route + Send + 'static, F>(
        &mut self,
        handler: impl Fn(Arc<Operations>, C, R) -> F + Copy + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<R::Answer, OperationError>> + Send + 'static,
    {
        self.add::<C, R>(Arc::new(move |operations, caller, _, received| {
            Box::pin(async move { respond(handler(operations, caller, R::read(&received)?).await?) })
        }));
    }

    /// Adds a route whose handler also gets the id of the change. Requests with the same `Idempotency-Key` have the same id.
    pub(super) fn change<C: Role, R: Route + Send + 'static, F>(
        &mut self,
        handler: impl Fn(Arc<Operations>, C, ChangeId, R) -> F + Copy + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<R::Answer, OperationError>> + Send + 'static,
    {
        self.add::<C, R>(Arc::new(move |operations, caller, parts, received| {
            Box::pin(async move {
                let id = change_id::<R>(&parts, &received)?;
                respond(handler(operations, caller, id, R::read(&received)?).await?)
            })
        }));
    }

    /// Adds a route whose handler builds the response itself, to stream it or to add headers.
    pub(super) fn raw<C: Role, R: Route + Send + 'static, F>(
        &mut self,
        handler: impl Fn(Arc<Operations>, C, R) -> F + Copy + Send + Sync + 'static,
    ) where
        F: Future<Output = Handled> + Send + 'static,
    {
        self.add::<C, R>(Arc::new(move |operations, caller, _, received| {
            Box::pin(async move { handler(operations, caller, R::read(&received)?).await })
        }));
    }

    /// Adds a route whose handler needs the headers of the request.
    pub(super) fn add<C: Role, R: Route>(&mut self, handler: Handler<C>) {
        R::describe(&mut self.document);
        self.mount(R::METHOD, R::PATH, R::BODY, handler);
    }

    fn mount<C: Role>(&mut self, method: Method, path: &str, body_kind: Option<BodyKind>, handler: Handler<C>) {
        let handle = move |State(operations): State<Arc<Operations>>, request: Request| async move {
            let (mut parts, body) = request.into_parts();
            let caller = extract::caller::<C>(&operations, &mut parts).await?;
            let received = extract::receive(&mut parts, body, body_kind).await?;
            Ok::<_, AdminError>(handler(operations, caller, parts, received).await?)
        };
        let method = MethodFilter::try_from(method).expect("routes have standard methods");
        self.routes = std::mem::take(&mut self.routes).route(&format!("{BASE_PATH}{path}"), on(method, handle));
    }
}

/// A change without a body has its options in the query.
pub(super) fn change_id<R: Route>(parts: &Parts, received: &Received) -> Result<ChangeId, OperationError> {
    extract::change_id(parts, if R::BODY.is_some() { &received.body } else { received.query.as_bytes() })
}

pub(super) fn respond<A: ResponseBody>(answer: A) -> Handled {
    let text = answer.into_text().map_err(|error| {
        tracing::error!(%error, "cannot encode a response");
        OperationError::Internal
    })?;
    Ok(([(CONTENT_TYPE, A::CONTENT_TYPE)], text).into_response())
}
