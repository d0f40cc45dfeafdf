//! The files with which a run has started (FILE-INPUT).

use std::collections::BTreeMap;

use agentprocess::json::Value;
use quorate_views::input_file::InputFile;
use quorate_views::run::Data;

/// The MCP resource `file-inputs://PROCESS` lists the inputs that are bound as files.
pub const FILE_INPUTS_SCHEME: &str = "file-inputs://";

/// The input files of a run, by input name.
pub type InputFiles = BTreeMap<String, InputFile>;

/// Run data for instructions that people read: each input file has its name in place of its id.
pub fn with_file_names(mut data: Value, files: &InputFiles) -> Value {
    if let Value::Object(data) = &mut data
        && let Some(Value::Object(inputs)) = data.get_mut(Data::INPUTS)
    {
        for (input, file) in files {
            inputs.set(input.as_str(), file.name.as_str());
        }
    }
    data
}
