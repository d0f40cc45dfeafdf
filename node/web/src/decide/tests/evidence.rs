//! Text files in the encodings that programs write.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::*;

const PROCESS: &str = "---\nname: p\ndescription: Test.\nsteps:
  - { id: check, agent: Check it., evidence: [file] }
  - { id: sign, person: finance-approver, approve: Fine? }
  - { id: done, finish: paid }\n---\n";

#[test]
fn a_text_is_readable_or_only_a_download() {
    let (site, fin) = (Site::new(None), finance("fin"));
    site.server.publish(PROCESS);
    let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
    for (encoding, bytes, is_readable) in [
        ("UTF-8", "Müller €".into(), true),
        ("UTF-8 with a mark", "\u{feff}Müller €".into(), true),
        ("UTF-16LE", utf16("\u{feff}Müller €", u16::to_le_bytes), true),
        ("UTF-16BE", utf16("\u{feff}Müller €", u16::to_be_bytes), true),
        ("UTF-16 without a mark", utf16("Miller", u16::to_le_bytes), false),
        ("UTF-32", b"\xff\xfe\0\0M\0\0\0".to_vec(), false),
        ("Windows-1252", b"M\xfcller \x80".to_vec(), false),
        ("Latin-1 at the end", b"caf\xe9".to_vec(), false),
        ("Shift JIS", b"\x8e\x52\x93\x63".to_vec(), false),
    ] {
        let (run, file) = (site.start("p", "{}"), site.upload("a.txt", "text/plain", &STANDARD.encode(&bytes)));
        let work = format!(r#""output":{{}},"summary":"Done.","evidence":[{{"kind":"file","ref":"{file}"}}]"#);
        site.work(&run, "check", "submit", &work);
        let page = site.page(&fin, &site.item(&run));
        assert_eq!([page.contains("Content of a.txt"), page.contains("\nMüller €<")], [is_readable; 2], "{encoding}");
        let opened = site.get(&fin, &format!("/runs/{run}/files/{file}"));
        assert_eq!(opened.headers[header::CONTENT_DISPOSITION] == "inline", is_readable, "{encoding}");
        assert_eq!(opened.body, bytes);
    }
}
