//! Controls for the inputs that are bound as files (FILE-INPUT).

use std::collections::BTreeSet;

use quorate_proto::{Caller, FileId};

use super::{Control, Field, FormData, control_name};
use crate::Web;
use crate::error::PageError;

/// Gives the fields with these `names` a file control. Browsers cannot show a chosen file again, so the form keeps its upload.
pub(crate) async fn ask_for_files(
    web: &Web,
    caller: &Caller,
    names: &BTreeSet<String>,
    posted: &FormData,
    fields: &mut [Field],
) -> Result<(), PageError> {
    let ids: Vec<FileId> = names.iter().filter_map(|name| posted.one(&control_name(name))?.parse().ok()).collect();
    let infos = web.api.citable_files(caller, &ids).await?;
    for field in fields.iter_mut().filter(|field| names.contains(&field.name)) {
        let name = control_name(&field.name);
        let stored = posted.one(&name).and_then(|id| Some((id.to_owned(), infos.get(id)?.name.clone())));
        if stored.is_none() && posted.filled(&name).is_some() {
            field.issues = vec!["the server no longer has this file; choose it again".to_owned()];
        }
        field.control = Control::File { name, stored };
    }
    Ok(())
}
