//! How far a tool's own `readOnlyHint` can be trusted. Some tools say that they read, and can store their result in a file.

use serde_json::{Map, Value};

use super::Tool;

/// The starts of the names of arguments that say where a result is stored, in lower case and without separators.
const OUTPUT_NAMES: [&str; 14] = [
    "filename",
    "outfile",
    "outpath",
    "outdir",
    "outputfile",
    "outputpath",
    "outputdir",
    "downloadpath",
    "downloaddir",
    "destinationpath",
    "savepath",
    "saveto",
    "saveas",
    "overwrite",
];

pub fn plain_name(name: &str) -> String {
    name.to_lowercase().replace(['_', '-'], "")
}

impl Tool {
    /// The arguments with which the tool may write a file, even if it says that it only reads.
    pub fn output_arguments(&self) -> Vec<&str> {
        let is_output = |name: &&str| {
            let plain = plain_name(name);
            // A tool that needs a `filePath` reads that file.
            OUTPUT_NAMES.iter().any(|start| plain.starts_with(start)) || (plain == "filepath" && !self.requires(name))
        };
        let properties = self.definition.input_schema.get("properties").and_then(Value::as_object);
        properties.into_iter().flat_map(Map::keys).map(String::as_str).filter(is_output).collect()
    }

    /// Whether all its calls count as reads without a rule.
    pub fn only_reads(&self) -> bool {
        self.read_only_hint() == Some(true) && self.output_arguments().is_empty()
    }

    fn requires(&self, argument: &str) -> bool {
        let required = self.definition.input_schema.get("required").and_then(Value::as_array);
        required.is_some_and(|names| names.iter().any(|name| name == argument))
    }
}
