//! The routes of the administration API. The server, its `OpenAPI` document and the command line all use these definitions.
//!
//! A route is a struct with the parts of its request: the parameters of the path, `query` and `body`. A command sends
//! `HoldRun { run, body }`, and gets a `LegalHold`. The server's handler receives the same struct, and must return that type.

use http::Method;
use quorate_proto::Refusal;
use utoipa::openapi::OpenApi;

/// Defines a struct and a [`Route`] for each entry. All entries get the `OpenAPI` tag of the first line.
///
/// ```text
/// /// The summary in the OpenAPI document.
/// METHOD "/path/{parameter}" as operation_id
/// Name(parameter: Type) query(Type) body(Type) -> Answer [404, 409: "Description of this status"]
/// ```
///
/// `query` and `body` are optional. The list leaves out the statuses that every route has: 200, 401, 403, 500 and 503.
macro_rules! routes {
    (tag $tag:literal $(
        $(#[doc = $summary:literal])+
        $method:ident $path:literal as $id:ident
        $name:ident($($parameter:ident: $type:ty),*) $(query($query:ty))? $(body($body:ty))? -> $answer:ty
        [$($status:literal $(: $meaning:literal)?),* $(,)?]
    )+) => {$(
        $(#[doc = $summary])+
        #[derive(Clone)]
        pub struct $name {
            $(pub $parameter: $type,)*
            $(pub query: $query,)?
            $(pub body: $body,)?
        }

        impl super::Route for $name {
            type Answer = $answer;
            const METHOD: super::Method = super::Method::$method;
            const PATH: &'static str = $path;
            $(const BODY: Option<super::BodyKind> = Some(<$body as super::Body>::KIND);)?

            fn into_request(self) -> Result<super::Request, super::EncodeError> {
                let path = format!($path $(, $parameter = super::request::path_segment(&self.$parameter))*);
                let request = super::Request::new(Self::METHOD, path);
                $(let request = request.with_query::<$query>(&self.query)?;)?
                $(let request = request.with_body::<$body>(self.body)?;)?
                Ok(request)
            }

            #[allow(unused_variables, reason = "some routes have no parts")]
            fn read(received: &super::Received) -> Result<Self, super::Refusal> {
                Ok(Self {
                    $($parameter: received.parameter(stringify!($parameter))?,)*
                    $(query: super::read_query::<$query>(&received.query)?,)?
                    $(body: <$body as super::Body>::read(&received.body)?,)?
                })
            }

            fn describe(document: &mut super::OpenApi) {
                let mut operation = super::Description::new(Self::PATH, stringify!($id), $tag, &[$($summary),+]);
                $(operation.path_parameter::<$type>(stringify!($parameter));)*
                $(operation.query::<$query>();)?
                $(<$body as super::Body>::describe(&mut operation);)?
                <$answer as super::ResponseBody>::describe(&mut operation);
                $(operation.status($status, concat!($($meaning)?));)*
                operation.add_to(document, &Self::METHOD);
            }
        }
    )+};
}

mod cluster;
mod content;
mod description;
mod organization;
mod processes;
mod request;
mod runs;
mod work;

pub use cluster::*;
pub use content::{
    BindingsText, BindingsUpload, Body, BodyKind, Csv, JsonLines, Markdown, ProcessUpload, ResponseBody,
};
pub use description::Description;
pub use organization::*;
pub use processes::*;
pub use request::{EncodeError, Received, Request, read_query};
pub use runs::*;
pub use work::*;

/// The start of the paths of all routes.
pub const BASE_PATH: &str = "/admin/v1";

pub trait Route: Sized {
    /// The body of a successful response.
    type Answer: ResponseBody;
    const METHOD: Method;
    /// The path after [`BASE_PATH`], with its parameters in braces.
    const PATH: &'static str;
    const BODY: Option<BodyKind> = None;

    /// Encodes the request for a client.
    fn into_request(self) -> Result<Request, EncodeError>;

    /// Decodes the request for the server.
    fn read(received: &Received) -> Result<Self, Refusal>;

    /// Adds the operation and its schemas to the document.
    fn describe(document: &mut OpenApi);
}
