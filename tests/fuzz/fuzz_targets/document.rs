//! Reading any bytes gives either a valid document or issues, each with a path and a message.
#![no_main]

use agentprocess::Document;
use libfuzzer_sys::fuzz_target;

fn read(bytes: &[u8]) -> Result<Document, Vec<agentprocess::Issue>> {
    Document::read_with_workflows(None, bytes, |_| Ok(())).map(|(document, _)| document)
}

fuzz_target!(|bytes: &[u8]| match read(bytes) {
    Ok(document) => {
        assert_eq!(document.hash.len(), 64);
        assert!(!document.process.steps.is_empty());
        assert_eq!(read(bytes).as_ref(), Ok(&document));
    }
    Err(issues) => assert!(!issues.is_empty() && issues.iter().all(|i| !i.path.is_empty() && !i.message.is_empty())),
});
