//! Uploads local files: evidence, and the inputs that are bound as files (FILE-INPUT).

use std::collections::BTreeSet;
use std::path::Path;

use agentprocess::json::Object;
use anyhow::{Context, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_model::view::AsView;
use quorate_model::view::FILE_INPUTS_SCHEME;
use quorate_proto::FileId;
use quorate_views::server::Upload;

use super::mcp::{Mcp, read};
use crate::output::terminal::line;

/// Uploads a file for a run, and returns its id.
pub(crate) async fn upload(mcp: &Mcp, run: &str, file: &Path) -> anyhow::Result<String> {
    let bytes = std::fs::read(file).with_context(|| format!("cannot read --file {}", file.display()))?;
    store(mcp, Some(run), file, bytes).await
}

/// The names of the inputs that are bound as files.
pub(crate) async fn file_inputs(mcp: &Mcp, process: &str) -> anyhow::Result<BTreeSet<String>> {
    let text = mcp.resource(&format!("{FILE_INPUTS_SCHEME}{process}")).await?;
    Ok(text.map(|text| serde_json::from_str(&text)).transpose()?.unwrap_or_default())
}

/// Replaces each `@PATH` in a file input by the id of its upload. In other inputs, such a text stays a text.
pub(crate) async fn upload_inputs(mcp: &Mcp, process: &str, inputs: &mut Object) -> anyhow::Result<()> {
    let texts = inputs.iter().filter_map(|(name, value)| Some((name.to_owned(), value.as_str()?.to_owned())));
    let paths: Vec<_> = texts.filter(|(_, text)| text.starts_with('@') || Path::new(text).is_file()).collect();
    if paths.is_empty() {
        return Ok(());
    }
    let bound = file_inputs(mcp, process).await?;
    // All are read first, so that a wrong path leaves no upload behind.
    let mut files = Vec::new();
    for (name, text) in &paths {
        let shown = line(name);
        match (text.strip_prefix('@').map(Path::new), bound.contains(name)) {
            (Some(path), true) => {
                let bytes = std::fs::read(path).with_context(|| format!("{shown}: cannot read {}", path.display()))?;
                files.push((name, path, bytes));
            }
            (Some(path), false) if path.is_file() => {
                eprintln!("warning: {shown} is sent as text, because the bindings do not list it under files");
            }
            (None, true) if text.parse::<FileId>().is_err() => bail!("{shown} takes a file; write {shown}=@{text}"),
            _ => {}
        }
    }
    for (name, path, bytes) in files {
        let failed = || format!("{}: cannot upload {}", line(name), path.display());
        inputs.set(name.as_str(), store(mcp, None, path, bytes).await.with_context(failed)?);
    }
    Ok(())
}

async fn store(mcp: &Mcp, run: Option<&str>, file: &Path, bytes: Vec<u8>) -> anyhow::Result<String> {
    let name = file.file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned());
    let mut arguments = Object::new();
    arguments.set("fileName", name).set("contentType", content_type(file)).set("contentBase64", STANDARD.encode(bytes));
    Ok(read::<AsView<Upload>>(&mcp.change(run, "upload", arguments).await?)?.0.id)
}

fn content_type(file: &Path) -> &'static str {
    let extension = file.extension().map(|extension| extension.to_string_lossy().to_lowercase());
    match extension.as_deref() {
        Some("pdf") => "application/pdf",
        Some("png") => "image/png",
        Some("jpg" | "jpeg") => "image/jpeg",
        Some("txt" | "md" | "log") => "text/plain",
        Some("csv") => "text/csv",
        Some("json") => "application/json",
        _ => "application/octet-stream",
    }
}
