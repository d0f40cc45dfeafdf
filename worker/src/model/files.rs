//! Shows the earlier files of a run to a model: texts, images and PDFs. The model is told of each file that it does not get.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mime_guess::Mime;
use quorate_views::chat::{Dialect, Feature};
use quorate_views::encoding::{Encoding, decode};
use serde_json::{Value, json};

use crate::log::shorten;
use crate::task::EarlierFile;

/// Maximum length of all text files together, since each turn sends them again.
const TEXT_CHARS: usize = 50_000;
/// Maximum number of files that the model is told of. Further ones are only counted.
const FILES_MAX: usize = 50;
const NAME_CHARS: usize = 100;
const PDF: &str = "application/pdf";
const PDF_WAYS: [Feature; 3] = [Feature::PdfAsFile, Feature::PdfAsDocument, Feature::PdfAsImage];

#[derive(Default)]
pub struct Files {
    files: Vec<File>,
    left_out: usize,
}

struct File {
    name: String,
    /// Tells the model which file this is.
    label: String,
    content: Content,
}

enum Content {
    Text(String),
    /// An image, as a data URL.
    Image(String),
    Pdf(String),
    /// Why the model does not get it.
    Missing(String),
}

impl Files {
    pub async fn read(earlier: &[EarlierFile], mut bytes_left: u64) -> std::io::Result<Self> {
        let (mut files, mut chars_left) = (Vec::new(), TEXT_CHARS);
        for file in earlier.iter().take(FILES_MAX) {
            let content = if file.bytes > bytes_left {
                Content::Missing("it exceeds the worker's limit for files".to_owned())
            } else {
                content(&tokio::fs::read(&file.path).await?, charset(&file.content_type), &mut chars_left)
            };
            if !matches!(content, Content::Missing(_)) {
                bytes_left -= file.bytes;
            }
            let source = file.step.as_ref().map_or("the run's inputs".to_owned(), |step| format!("the step {step}"));
            let label = format!("The file {} ({}) of {source}", json!(shorten(&file.name, NAME_CHARS)), file.id);
            files.push(File { name: shorten(&file.name, NAME_CHARS), label, content });
        }
        Ok(Self { files, left_out: earlier.len().saturating_sub(FILES_MAX) })
    }

    /// Leaves all contents out. Returns whether there were any.
    pub fn withdraw(&mut self) -> bool {
        let shown = self.files.iter_mut().filter(|file| !matches!(file.content, Content::Missing(_)));
        shown.map(|file| file.content = Content::Missing("it does not fit into your context".to_owned())).count() > 0
    }

    /// The names of the files that the model does not get.
    pub fn unseen(&self, dialect: Dialect) -> Vec<String> {
        let is_unseen = |file: &&File| match file.content {
            Content::Text(_) => false,
            Content::Image(_) => !dialect.takes(Feature::Images),
            Content::Pdf(_) => dialect.choose(&PDF_WAYS).is_none(),
            Content::Missing(_) => true,
        };
        let more = (self.left_out > 0).then(|| format!("{} more files", self.left_out));
        self.files.iter().filter(is_unseen).map(|file| file.name.clone()).chain(more).collect()
    }

    pub fn texts(&self) -> impl Iterator<Item = &str> {
        self.files.iter().filter_map(|file| if let Content::Text(text) = &file.content { Some(&**text) } else { None })
    }

    /// Adds the files to the text of a message, and returns the features that this takes.
    pub fn attach(&self, content: &mut Value, dialect: Dialect) -> Vec<Feature> {
        let (mut parts, mut used) = (Vec::new(), Vec::new());
        let mut text = content.as_str().unwrap_or_default().to_owned();
        for File { label, content, .. } in &self.files {
            let (sentence, part) = match content {
                // As a JSON string, it cannot pose as the end of the file.
                Content::Text(text) => (format!("has this text: {}", json!(text)), None),
                Content::Image(url) if dialect.takes(Feature::Images) => {
                    ("is attached.".to_owned(), Some((Feature::Images, url)))
                }
                // Some servers drop a part without a word.
                Content::Pdf(url) if let Some(way) = dialect.choose(&PDF_WAYS) => {
                    ("is attached. If you do not see its pages, you lack its content.".to_owned(), Some((way, url)))
                }
                Content::Image(_) | Content::Pdf(_) => ("is not shown: your server has refused it.".to_owned(), None),
                Content::Missing(why) => (format!("is not shown: {why}."), None),
            };
            text.extend(["\n\n", label, " ", &sentence]);
            if let Some((feature, url)) = part {
                parts.push(json!({ "type": "text", "text": std::mem::take(&mut text) }));
                parts.push(media_part(feature, url));
                used.push(feature);
            }
        }
        if self.left_out > 0 {
            text = format!("{text}\n\n{} more files are not shown.", self.left_out);
        }
        if parts.is_empty() {
            // Models for text only may refuse a list.
            *content = text.into();
        } else {
            parts.extend((!text.is_empty()).then(|| json!({ "type": "text", "text": text })));
            *content = parts.into();
        }
        // A server that refuses PDFs can still take images.
        used.sort_by_key(|feature| *feature == Feature::Images);
        used
    }
}

fn media_part(feature: Feature, url: &str) -> Value {
    if feature == Feature::PdfAsFile {
        // Servers judge the type by the name, and the real name need not end in .pdf.
        json!({ "type": "file", "file": { "filename": "document.pdf", "file_data": url } })
    } else if feature == Feature::PdfAsDocument {
        json!({ "type": "document_url", "document_url": url })
    } else {
        json!({ "type": "image_url", "image_url": { "url": url } })
    }
}

/// The encoding that the uploader has declared, as in `text/csv; charset=windows-1252`.
fn charset(content_type: &str) -> Option<&'static Encoding> {
    Encoding::for_label(content_type.parse::<Mime>().ok()?.get_param("charset")?.as_str().as_bytes())
}

/// Judges the type by the bytes: an uploader can state any type, and a server refuses a wrong one.
fn content(bytes: &[u8], charset: Option<&'static Encoding>, chars_left: &mut usize) -> Content {
    let url = |media_type: &str| format!("data:{media_type};base64,{}", STANDARD.encode(bytes));
    match bytes {
        [b'%', b'P', b'D', b'F', b'-', ..] => Content::Pdf(url(PDF)),
        [0x89, b'P', b'N', b'G', ..] => Content::Image(url("image/png")),
        [0xff, 0xd8, 0xff, ..] => Content::Image(url("image/jpeg")),
        [b'G', b'I', b'F', b'8', b'7' | b'9', b'a', ..] => Content::Image(url("image/gif")),
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Content::Image(url("image/webp")),
        _ => match decode(bytes, charset) {
            Err(error) => Content::Missing(format!("it is no image or PDF, and as text, {error}")),
            Ok(_) if *chars_left == 0 => Content::Missing("the texts before it are too long".to_owned()),
            Ok(text) => {
                let mut start: String = text.chars().take(*chars_left).collect();
                *chars_left -= start.chars().count();
                if start.len() < text.len() {
                    start.push_str("\n[The rest of the file is not shown.]");
                }
                Content::Text(start)
            }
        },
    }
}
