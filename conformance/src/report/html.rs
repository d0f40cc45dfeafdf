//! One HTML page without scripts or other files.

use std::fmt::Write;

use super::{Report, Verdict};

const HEAD: &str = r#"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Agent Process conformance</title>
<style>
  :root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif }
  body { max-width: 72rem; margin: 2rem auto; padding: 0 1rem }
  table { border-collapse: collapse; width: 100% }
  th, td { text-align: left; vertical-align: top; padding: .4rem .8rem .4rem 0; border-top: 1px solid #8884 }
  pre { white-space: pre-wrap; overflow-wrap: anywhere; font-size: .85rem }
  .passed { color: light-dark(#176b2c, #7bd88f) }
  .failed { color: light-dark(#b3001b, #ff8a80); font-weight: bold }
</style>
"#;

impl Report {
    pub fn html(&self) -> String {
        let server = escape(&self.server.urls.join(", "));
        let mut out = format!("{HEAD}<h1>Agent Process conformance</h1>\n<p>{server}: {}.</p>\n", self.summary());
        out += "<table>\n<tr><th>Result<th>Rule<th>Section<th>Check\n";
        for check in &self.checks {
            let (class, result) = match &check.verdict {
                Verdict::Passed => ("passed", "passed".to_owned()),
                Verdict::Failed { .. } => ("failed", "failed".to_owned()),
                Verdict::NotRun { reason } => ("not-run", format!("not run: {}", escape(reason))),
            };
            let details = check.details().map_or(String::new(), |details| {
                format!("<details open><summary>Calls</summary><pre>{}</pre></details>", escape(&details))
            });
            let _ = writeln!(
                out,
                "<tr><td class=\"{class}\">{result}<td>{}{details}<td>{}<td>{}",
                with_code(&check.rule),
                check.section,
                check.id
            );
        }
        out + "</table>\n"
    }
}

/// Shows the parts between backticks as code.
fn with_code(text: &str) -> String {
    let parts = escape(text);
    let parts = parts.split('`').enumerate();
    parts.map(|(n, part)| if n % 2 == 1 { format!("<code>{part}</code>") } else { part.to_owned() }).collect()
}

/// Escapes text for HTML and XML. Removes control characters, which XML does not allow.
pub(super) fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\n' | '\t' => out.push(character),
            character if character.is_control() => out.push('\u{fffd}'),
            character => out.push(character),
        }
    }
    out
}
