//! The style and the icons of a map that is a file of its own.
//!
//! Both are copies of those of the web pages. Colours are written out, because few programs other than browsers know variables.

use std::fmt::Write as _;

const STYLE: &str = include_str!("style.css");
const ICONS: &str = include_str!("icons.svg");

/// The name of each colour, with its value on light and on dark ground.
const COLOURS: [(&str, &str, &str); 15] = [
    ("--paper", "#f3f5f0", "#0f1412"),
    ("--sheet", "#ffffff", "#171e1b"),
    ("--sunk", "#e8ece4", "#202925"),
    ("--ink", "#16211b", "#e8eeea"),
    ("--ink-2", "#4a574f", "#a9b5ae"),
    ("--rule", "#cdd5cb", "#2e3a34"),
    ("--edge", "#78857c", "#76847c"),
    ("--people", "#0b5b47", "#7ccfb2"),
    ("--people-soft", "#dcebe3", "#17352b"),
    ("--agent", "#3c4d86", "#adbbef"),
    ("--agent-soft", "#e7eaf5", "#181e2e"),
    ("--wait", "#7c5200", "#e8bb62"),
    ("--wait-soft", "#f8edd3", "#33290f"),
    ("--late", "#a1261a", "#f79f90"),
    ("--late-soft", "#fae5e0", "#401c16"),
];

pub(super) fn write_style_and_icons(svg: &mut String) {
    let light = with_colours(|(_, light, _)| light);
    let dark = with_colours(|(_, _, dark)| dark);
    // Writing to a String cannot fail.
    let _ = write!(
        svg,
        "\n<style>\n{light}@media (prefers-color-scheme: dark) {{\n{dark}}}\n</style>\n<defs>\n{ICONS}</defs>"
    );
}

fn with_colours(value: impl Fn((&'static str, &'static str, &'static str)) -> &'static str) -> String {
    COLOURS
        .into_iter()
        .fold(STYLE.to_owned(), |style, colour| style.replace(&format!("var({})", colour.0), value(colour)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn style_and_icons_are_those_of_the_pages() {
        let style = include_str!("../../../node/web/src/assets/style.css");
        let icons = include_str!("../../../node/web/src/templates/icons.svg");
        for (name, light, dark) in COLOURS {
            assert!(
                style.contains(&format!("{name}: {light};")) && style.contains(&format!("{name}: {dark};")),
                "{name}"
            );
        }
        for rule in STYLE.lines().filter(|line| line.starts_with(".map .")) {
            assert!(style.contains(rule), "{rule}");
        }
        for icon in ICONS.lines() {
            assert!(icons.contains(icon), "{icon}");
        }
        let mut svg = String::new();
        write_style_and_icons(&mut svg);
        assert!(!svg.contains("var("), "{svg}");
    }
}
