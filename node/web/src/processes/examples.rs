//! The embedded examples, from which authors start.

use std::sync::LazyLock;

use include_dir::{Dir, include_dir};
use quorate_model::bindings::{self, BindingsFile, Context};

use super::words;

/// The folder `examples` of the repository.
pub static EXAMPLES: Dir<'static> = include_dir!("$CARGO_MANIFEST_DIR/../../examples");

pub(super) struct Example {
    pub(super) name: String,
    pub(super) title: String,
    pub(super) description: String,
    pub(super) source: &'static str,
    /// The part of its `bindings.yaml` that a copy gets.
    pub(super) rules: String,
}

pub(super) fn all() -> &'static [Example] {
    static ALL: LazyLock<Vec<Example>> = LazyLock::new(|| EXAMPLES.dirs().filter_map(read).collect());
    &ALL
}

fn read(folder: &'static Dir<'static>) -> Option<Example> {
    let source = folder.get_file(folder.path().join("PROCESS.md"))?.contents_utf8()?;
    let process = quorate_workflow::read_process(None, source.as_bytes()).ok()?.0.process;
    let none = BindingsFile::default();
    let rules = match folder.get_file(folder.path().join("bindings.yaml")) {
        Some(file) => bindings::read(file.contents(), &Context::offline(&process, &none)).ok()?.0.rules_yaml(),
        None => String::new(),
    };
    Some(Example {
        title: words::title(&process.name),
        name: process.name,
        description: process.description,
        source,
        rules,
    })
}
