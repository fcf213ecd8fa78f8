//! Commands that messages give to the user.

use std::path::Path;

use ironlb_diagnose::escaped;

pub(crate) const USE_CLUSTER: &str = "render it first, or omit -f to read from the cluster";

/// The message for a text in this file, if the text has a template or a variable.
pub(crate) fn unrendered(file: &str, text: &str) -> Option<String> {
    let is_template = ["{{", "{%", "<%", "#%", "%{"].iter().any(|mark| text.contains(mark));
    if is_template {
        return Some(match Path::new(file).ancestors().find(|path| path.ends_with("templates")) {
            // Ansible also has a directory with this name.
            Some(templates) if !file.ends_with(".j2") => render_with(&format!("helm template {}", parent(templates))),
            _ => format!("is a template: {USE_CLUSTER}"),
        });
    }
    if text.contains('$') {
        let input = if file == "-" { String::new() } else { format!(" < {}", quoted(file)) };
        return Some(render_with(&format!("envsubst{input}")));
    }
    None
}

pub(crate) fn render_with(command: &str) -> String {
    format!("is not rendered: pass the output of `{command}` instead")
}

/// The directory of this path, as a word of a shell.
pub(crate) fn parent(path: &Path) -> String {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    quoted(&parent.unwrap_or(Path::new(".")).to_string_lossy())
}

/// The text as one word of a shell.
pub(crate) fn quoted(text: &str) -> String {
    format!("'{}'", escaped(text).replace('\'', r"'\''"))
}
