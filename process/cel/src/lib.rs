//! Joins the workflow validator of `agentprocess` with a CEL parser. It is a crate of its own, so that the pure crates and the
//! simulation do not depend on that parser.

use agentprocess::workflow::{Workflow, Workflows};
use agentprocess::{Document, Issue};
use cel::parser::{ParseErrors, PrattParser};

/// Deeper expressions are refused, so that parsing one fits on the stack of any thread.
const DEPTH_MAX: u16 = 32;
const EXPRESSION_BYTES_MAX: usize = 4096;

/// Validates a workflow document in JSON or YAML, without the limits of the profile `workflow-1`.
pub fn read(file: &[u8]) -> Result<Workflow, Vec<Issue>> {
    Workflow::read(file, cel_syntax)
}

/// Validates a `PROCESS.md` whose steps may have workflows. `folder`: the name that the process must have.
pub fn read_process(folder: Option<&str>, file: &[u8]) -> Result<(Document, Workflows), Vec<Issue>> {
    Document::read_with_workflows(folder, file, cel_syntax)
}

fn cel_syntax(expression: &str) -> Result<(), String> {
    if expression.len() > EXPRESSION_BYTES_MAX {
        return Err(format!("longer than {EXPRESSION_BYTES_MAX} bytes; split it over several steps"));
    }
    let parser = PrattParser::new().enable_ident_escape_syntax(true).max_recursion_depth(DEPTH_MAX);
    let Err(ParseErrors { errors }) = parser.parse(expression) else { return Ok(()) };
    // Errors about the parser's limits have no position.
    let message = match errors.iter().find(|error| error.pos.0 > 0) {
        Some(error) => format!("{} (at {}:{})", error.msg, error.pos.0, error.pos.1),
        None => errors.first().map_or_default(|error| error.msg.clone()),
    };
    Err(message.replace(['\n', '\r'], " "))
}
