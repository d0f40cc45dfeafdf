//! Downloads the files of the inputs and of earlier steps when the work starts, since their URLs expire before a step's time limit.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use reqwest::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use reqwest::{Response, StatusCode, Url};
use tokio::io::AsyncWriteExt;

use crate::answer::Failure;
use crate::server::Server;
use crate::task::{EarlierFile, Progress, Task, records};

const TIMEOUT: Duration = Duration::from_mins(5);
/// Maximum size of all files of a claim.
const BYTES_MAX: u64 = 1 << 30;

/// Why a file is not there.
enum MissingFileReason {
    ForNow(String),
    /// The step may not need the file, so it runs without it.
    ForGood(String),
    Disk(std::io::Error),
}

struct CitedFile {
    /// The step that cites the file, or `None` for an input of the run.
    step: Option<String>,
    id: String,
    url: String,
}

fn cited(task: &Task) -> Vec<CitedFile> {
    let cite = |step: Option<&String>, id: &str, url: &str| {
        (!id.is_empty() && !url.is_empty()).then(|| CitedFile {
            step: step.cloned(),
            id: id.to_owned(),
            url: url.to_owned(),
        })
    };
    let inputs = task.claim.known_extensions.input_files.iter();
    let mut files: Vec<_> = inputs.filter_map(|(_, file)| cite(None, &file.id, &file.url)).collect();
    // Two inputs can have the same file.
    let mut seen = BTreeSet::new();
    files.retain(|file| seen.insert(file.id.clone()));
    for (step, record) in records(&task.claim.data) {
        let evidence = record.evidence.iter().filter(|item| item.is_file());
        files.extend(evidence.filter_map(|item| cite(Some(&step), &item.reference, item.url.as_deref()?)));
    }
    files
}

pub async fn download(
    server: &Server,
    task: &Task,
    folder: &Path,
    progress: &Progress,
) -> Result<Vec<EarlierFile>, Failure> {
    let (mut files, mut room) = (Vec::new(), BYTES_MAX);
    for CitedFile { step, id, url } in cited(task) {
        let path = folder.join(files.len().to_string());
        let source = step.as_deref().unwrap_or("the inputs");
        match async { save(open(server, &id, &url).await?, &id, &path, room).await }.await {
            Ok(file) => {
                room -= file.bytes;
                files.push(EarlierFile { step, ..file });
            }
            Err(MissingFileReason::ForGood(why)) => {
                progress.report(&format!("the file {id} of {source} is left out: {why}"));
            }
            Err(MissingFileReason::ForNow(why)) => {
                return Err(Failure::temporary(format!("cannot download the file {id} of {source}: {why}")));
            }
            Err(MissingFileReason::Disk(error)) => {
                return Err(Failure::Broken(format!("The worker cannot use its --work-dir: {error}")));
            }
        }
    }
    Ok(files)
}

/// Asks the worker's own node first, since a worker in a cluster may not reach the public URL.
async fn open(server: &Server, id: &str, url: &str) -> Result<Response, MissingFileReason> {
    let query = Url::parse(url).ok().filter(|url| url.path().ends_with(&format!("/files/{id}")));
    let own = query.zip(server.current_url().strip_suffix("/mcp"));
    let own = own.map(|(url, base)| format!("{base}/files/{id}?{}", url.query().unwrap_or_default()));
    let (mut reason, mut may_recover) = (String::new(), false);
    for (url, is_own) in own.as_deref().map(|own| (own, true)).into_iter().chain([(url, false)]) {
        match server.http.get(url).timeout(TIMEOUT).send().await {
            Ok(response) if response.status().is_success() => return Ok(response),
            Ok(response) => {
                let status = response.status();
                // 500 is the answer for a damaged file.
                may_recover |= status == StatusCode::TOO_MANY_REQUESTS || (502..=504).contains(&status.as_u16());
                reason = format!("HTTP {status}");
            }
            Err(error) => {
                may_recover |= is_own;
                reason = explain(error);
            }
        }
    }
    Err(if may_recover { MissingFileReason::ForNow(reason) } else { MissingFileReason::ForGood(reason) })
}

/// Describes a failed download without its URL, which opens the file for anybody.
fn explain(error: reqwest::Error) -> String {
    crate::transport::root_cause(&error.without_url())
}

async fn save(mut response: Response, id: &str, path: &Path, room: u64) -> Result<EarlierFile, MissingFileReason> {
    let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
    let name = header(CONTENT_DISPOSITION).and_then(file_name).unwrap_or_else(|| id.to_owned());
    let content_type = header(CONTENT_TYPE).unwrap_or("application/octet-stream").to_owned();
    let (mut file, mut bytes) = (tokio::fs::File::create(path).await.map_err(MissingFileReason::Disk)?, 0);
    while let Some(chunk) = response.chunk().await.map_err(|error| MissingFileReason::ForNow(explain(error)))? {
        bytes += chunk.len() as u64;
        if bytes > room {
            return Err(MissingFileReason::ForGood(format!("the files of a step may have {BYTES_MAX} bytes in all")));
        }
        file.write_all(&chunk).await.map_err(MissingFileReason::Disk)?;
    }
    file.flush().await.map_err(MissingFileReason::Disk)?;
    Ok(EarlierFile { id: id.to_owned(), step: None, name, content_type, bytes, path: path.to_owned() })
}

/// Reads the file name from a `Content-Disposition` header (RFC 6266).
fn file_name(header: &str) -> Option<String> {
    if let Some((_, encoded)) = header.rsplit_once("filename*=").and_then(|(_, value)| value.split_once("''")) {
        let encoded = encoded.split(';').next()?.replace('+', "%2B").replace('&', "%26");
        return form_urlencoded::parse(format!("name={encoded}").as_bytes()).next().map(|(_, name)| name.into_owned());
    }
    let value = header.split_once("filename=")?.1;
    let name = value.strip_prefix('"').map_or_else(|| value.split(';').next(), |quoted| quoted.split('"').next());
    name.map(str::to_owned)
}

pub fn has_files(task: &Task) -> bool {
    !cited(task).is_empty()
}
