//! Stores the names in the tokens of people, whether they use pages, commands or the administration API.

use std::sync::Arc;

use quorate_http::auth::Authenticator;
use quorate_service::api::Api;
use tokio::sync::Semaphore;

/// Maximum number of names that are being stored at the same time. Others are stored when their token is checked again.
const CONCURRENT_MAX: usize = 64;

pub(super) fn remember(authenticator: &Authenticator, api: &Arc<Api>) {
    // The authenticator must not keep the store open.
    let (api, running) = (Arc::downgrade(api), Arc::new(Semaphore::new(CONCURRENT_MAX)));
    authenticator.on_person(move |caller, name| {
        let (Some(api), Ok(permit)) = (api.upgrade(), Arc::clone(&running).try_acquire_owned()) else { return };
        let caller = caller.clone();
        tokio::spawn(async move {
            if let Err(refusal) = api.name_person(&caller, name).await {
                tracing::warn!(caller.id, reason = refusal.message, "cannot store the name of a person");
            }
            drop(permit);
        });
    });
}
