//! Files that a run cites, for people who have signed in.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::response::Response;
use futures_util::StreamExt as _;
use quorate_http::http::files::{preview_type, show};
use quorate_service::api::{FileBody, FileError, FileInfos};
use quorate_views::encoding::decode;

use super::send::Bodies;
use crate::Web;
use crate::error::PageError;
use crate::item::run::Run;
use crate::visitor::Visitor;

/// Maximum size of a text file that is shown within a page.
const TEXT_BYTES_MAX: u64 = 16 << 10;
/// How many texts a page shows.
const TEXTS_MAX: usize = 3;

/// Shows images, plain text and PDF files. Other files are downloads, since they could run something.
pub(super) async fn get(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path((run, file)): Path<(String, String)>,
    bodies: Bodies,
) -> Result<Response, PageError> {
    let run = Run::read(&web, &visitor.caller, &run).await?;
    let not_found = || PageError::not_found("This run has no such file.");
    let url = match run.files().into_iter().find(|(id, _)| *id == file) {
        Some((_, url)) => url,
        None => web.api.comment_file_url(&visitor.caller, run.id()?, &file).await?.ok_or_else(not_found)?,
    };
    let query = url.split_once('?').map_or_default(|(_, query)| query.to_owned());
    match web.api.file(&file, &query).await {
        Ok(file) => Ok(show(download_unless_readable(file).await, bodies.stall_timeout)),
        Err(FileError::Unavailable(reason)) => Err(quorate_service::api::envelope::retry(&reason).into()),
        Err(FileError::Damaged) => Err(PageError::internal("a stored file does not match its recorded hash")),
        Err(FileError::NotSigned | FileError::Expired | FileError::Missing) => Err(not_found()),
    }
}

/// The content of short texts among these files, by file id.
pub(super) async fn texts(web: &Web, run: &Run, files: &[String], infos: &FileInfos) -> Vec<(String, String)> {
    let is_short_text = |file: &String| {
        let info = infos.get(file).filter(|info| info.bytes <= TEXT_BYTES_MAX);
        info.and_then(|info| preview_type(&info.content_type)).is_some_and(|kind| kind.starts_with("text/"))
    };
    let (urls, mut texts) = (run.files(), Vec::new());
    for file in files.iter().filter(|file| is_short_text(file)).take(TEXTS_MAX) {
        let url = urls.iter().find(|(id, _)| id == file).and_then(|(_, url)| url.split_once('?'));
        let Some((_, query)) = url else { continue };
        // The page has a link to the file in any case.
        let Ok(mut body) = web.api.file(file, query).await else { continue };
        if let Some(Ok(bytes)) = body.parts.next().await {
            texts.extend(decode(&bytes, None).ok().map(|text| (file.clone(), text)));
        }
    }
    texts
}

/// Judges a text by its first part. For browsers, a byte order mark overrides the `charset` of the response.
async fn download_unless_readable(mut file: FileBody) -> FileBody {
    if !preview_type(&file.content_type).is_some_and(|kind| kind.starts_with("text/")) {
        return file;
    }
    let mut parts = file.parts.fuse();
    let first = parts.next().await;
    if let Some(Ok(bytes)) = &first {
        // A part can end within a character.
        let cut_max = if (bytes.len() as u64) < file.length { 3 } else { 0 };
        if !(0..=cut_max).any(|cut| decode(&bytes[..bytes.len().saturating_sub(cut)], None).is_ok()) {
            "application/octet-stream".clone_into(&mut file.content_type);
        }
    }
    file.parts = futures_util::stream::iter(first).chain(parts).boxed();
    file
}
