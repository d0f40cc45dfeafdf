//! Completes the `OpenAPI` document with what all routes have in common.

use quorate_model::admin::TokenErrorBody;
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::openapi::{ContentBuilder, Info, OpenApi, Ref, RefOr, Required, ResponseBuilder, SecurityRequirement};
use utoipa::{PartialSchema, ToSchema};

use super::extract::IDEMPOTENCY_KEY;

/// Responses of every route: status, description, and schema of the body.
const COMMON_RESPONSES: [(&str, &str, &str); 4] = [
    ("401", "The bearer token is missing or invalid", "TokenErrorBody"),
    ("403", "The caller may not do this", "ErrorBody"),
    ("500", "The server cannot read its data; see the log of the node", "ErrorBody"),
    (
        "503",
        "The server did not respond in time, or cannot verify tokens now (TokenErrorBody); retry the same request",
        "ErrorBody",
    ),
];

fn idempotency_key() -> Parameter {
    let description = "A text that the client chooses for each change, such as a UUID. If it retries a request with the same key, \
                       the change takes effect once. With another body, it is refused. The server remembers the last 1024 changes.";
    ParameterBuilder::new()
        .name(IDEMPOTENCY_KEY)
        .parameter_in(ParameterIn::Header)
        .required(Required::False)
        .description(Some(description))
        .schema(Some(String::schema()))
        .build()
}

pub(super) fn finish(mut document: OpenApi) -> OpenApi {
    document.info = Info::new("Quorate administration", env!("CARGO_PKG_VERSION"));
    let description = "For human operators. A request needs the bearer token of an operator, unless it says \
                       otherwise, and applies to the caller's organization. Owners of processes, auditors and machines \
                       may call the routes for their rights.";
    document.info.description = Some(description.to_owned());
    document.security = Some(vec![SecurityRequirement::new("bearer", Vec::<String>::new())]);
    let bearer = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).bearer_format("JWT").build();
    let components = document.components.get_or_insert_default();
    components.add_security_scheme("bearer", SecurityScheme::Http(bearer));
    components.schemas.insert(TokenErrorBody::name().into_owned(), TokenErrorBody::schema());
    for item in document.paths.paths.values_mut() {
        for change in [&mut item.put, &mut item.post, &mut item.delete].into_iter().flatten() {
            // The test clock is not in the catalog, which remembers the changes. A rehearsal changes nothing.
            if change.tags.iter().flatten().all(|tag| tag != "test" && tag != "rehearsals") {
                change.parameters.get_or_insert_default().push(RefOr::T(idempotency_key()));
            }
        }
        for operation in [&mut item.get, &mut item.put, &mut item.post, &mut item.delete].into_iter().flatten() {
            for (status, description, schema) in COMMON_RESPONSES {
                let content = ContentBuilder::new().schema(Some(Ref::from_schema_name(schema))).build();
                let response =
                    ResponseBuilder::new().description(description).content("application/json", content).build();
                operation.responses.responses.insert(status.to_owned(), RefOr::T(response));
            }
        }
    }
    document
}
