//! Bindings for the tests that are not about who may read, work or answer.

/// Lets the requester give the approval `ok`.
pub const TRUSTED_REQUESTER: &str = "four_eyes: { ok: { requester: false } }\n";

/// Opens a process with calls to all readers and agents, and to a single person. What the file says itself stays.
pub fn opened(file: &str) -> String {
    if !["actions", "tools", "receipts"].iter().any(|section| file.contains(section)) {
        return file.to_owned();
    }
    let mut access = Vec::new();
    if !file.contains("readers") {
        access.push(r#""readers": "everybody""#);
        access.extend((!file.contains("agents")).then_some(r#""agents": { "*": "everybody" }"#));
    }
    let mut file = file.to_owned();
    let mut sections = Vec::new();
    if let Some(start) = file.find("access") {
        let end = start + file[start..].find(['{', '\n']).unwrap();
        let is_flow = file[end..].starts_with('{');
        for field in access {
            file.insert_str(end + 1, &if is_flow { format!("{field}, ") } else { format!("  {field}\n") });
        }
    } else {
        sections.push(format!(r#""access": {{ {} }}"#, access.join(", ")));
    }
    if !file.contains("second_person") && !file.contains("protected") {
        sections.push(r#""second_person": false"#.to_owned());
    }
    for section in sections {
        file = match file.strip_prefix('{') {
            Some(rest) => format!("{{ {section}, {rest}"),
            None => format!("{}\n{section}\n", file.trim_end()),
        };
    }
    file
}
