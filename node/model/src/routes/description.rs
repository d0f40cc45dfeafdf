//! Describes one route in the `OpenAPI` document.

use std::collections::BTreeMap;

use http::{Method, StatusCode};
use utoipa::openapi::header::HeaderBuilder;
use utoipa::openapi::path::{HttpMethod, Operation, OperationBuilder, Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::schema::SchemaType;
use utoipa::openapi::{Content, ObjectBuilder, OpenApi, Ref, RefOr, Required, Response, ResponseBuilder, Schema, Type};
use utoipa::{IntoParams, PartialSchema, ToSchema};

use super::BASE_PATH;
use crate::admin::ErrorBody;

pub(super) const JSON: &str = "application/json";

/// The descriptions of path parameters, by the end of the path up to the parameter. Names of processes need none.
const PARAMETERS: [(&str, &str); 6] = [
    ("/runs/{run}", "Id of the run"),
    ("/work/{item}", "Id of the work item"),
    ("/escalations/{group}", "Id of the group"),
    ("/nodes/{node}", "Number of the node"),
    ("/agent-keys/{key}", "Id of the key"),
    ("/keys/{key}", "Number of the key"),
];

pub struct Description {
    path: &'static str,
    operation: Operation,
    responses: BTreeMap<u16, Response>,
    schemas: Vec<(String, RefOr<Schema>)>,
}

impl Description {
    pub(super) fn new(path: &'static str, id: &str, tag: &str, summary: &[&str]) -> Self {
        let summary = summary.iter().map(|line| line.trim()).collect::<Vec<_>>().join("\n");
        let operation = OperationBuilder::new().operation_id(Some(id)).tag(tag).summary(Some(summary)).build();
        Self { path, operation, responses: BTreeMap::new(), schemas: Vec::new() }
    }

    /// Adds the schema of `T` and those that it uses to the document, and refers to it.
    pub(super) fn reference<T: ToSchema>(&mut self) -> RefOr<Schema> {
        self.schemas.push((T::name().into_owned(), T::schema()));
        T::schemas(&mut self.schemas);
        Ref::from_schema_name(T::name()).into()
    }

    pub(super) fn path_parameter<T: PartialSchema>(&mut self, name: &str) {
        let is_this = |part: &str| self.path.contains(part) && part.ends_with(&format!("{{{name}}}"));
        let text = PARAMETERS.into_iter().find_map(|(part, text)| is_this(part).then_some(text));
        let parameter = ParameterBuilder::new().name(name).parameter_in(ParameterIn::Path).required(Required::True);
        self.add_parameters(vec![parameter.description(text).schema(Some(T::schema())).build()]);
    }

    pub(super) fn query<Q: IntoParams>(&mut self) {
        self.add_parameters(Q::into_params(|| None));
    }

    pub(super) fn request_header(&mut self, name: &str, text: &str) {
        let header = ParameterBuilder::new().name(name).parameter_in(ParameterIn::Header).required(Required::False);
        let schema = ObjectBuilder::new().schema_type(SchemaType::from_iter([Type::String, Type::Null]));
        self.add_parameters(vec![header.description(Some(text)).schema(Some(schema)).build()]);
    }

    fn add_parameters(&mut self, parameters: Vec<Parameter>) {
        self.operation.parameters.get_or_insert_default().extend(parameters.into_iter().map(RefOr::T));
    }

    pub(super) fn body(&mut self, media_types: &[&str], schema: &RefOr<Schema>, text: Option<&str>) {
        let mut body = RequestBodyBuilder::new().description(text).required(Some(Required::True));
        for media_type in media_types {
            body = body.content(*media_type, Content::new(Some(schema.clone())));
        }
        self.operation.request_body = Some(RefOr::T(body.build()));
    }

    pub(super) fn answer(&mut self, media_type: &str, schema: RefOr<Schema>) {
        self.add_response(200, media_type, schema);
    }

    pub(super) fn response_header(&mut self, name: &str, text: &str) {
        let header = HeaderBuilder::new().schema(Some(String::schema())).description(Some(text)).build();
        self.responses.entry(200).or_default().headers.insert(name.to_owned(), RefOr::T(header));
    }

    /// Adds an error, or describes the answer. With an empty text, the description is the name of the status.
    pub(super) fn status(&mut self, status: u16, text: &str) {
        if !self.responses.contains_key(&status) {
            let schema = self.reference::<ErrorBody>();
            self.add_response(status, JSON, schema);
        }
        if !text.is_empty() {
            text.clone_into(&mut self.responses.entry(status).or_default().description);
        }
    }

    fn add_response(&mut self, status: u16, media_type: &str, schema: RefOr<Schema>) {
        let name = StatusCode::from_u16(status).ok().and_then(|status| status.canonical_reason()).unwrap_or("Other");
        let response = ResponseBuilder::new().description(name).content(media_type, Content::new(Some(schema)));
        self.responses.insert(status, response.build());
    }

    pub(super) fn add_to(mut self, document: &mut OpenApi, method: &Method) {
        let responses = self.responses.into_iter().map(|(status, response)| (status.to_string(), RefOr::T(response)));
        self.operation.responses.responses.extend(responses);
        let method = match *method {
            Method::POST => HttpMethod::Post,
            Method::PUT => HttpMethod::Put,
            Method::DELETE => HttpMethod::Delete,
            _ => HttpMethod::Get,
        };
        document.paths.add_path_operation(format!("{BASE_PATH}{}", self.path), vec![method], self.operation);
        document.components.get_or_insert_default().schemas.extend(self.schemas);
    }
}
