//! Commands that messages give to the user.

use ironlb_diagnose::escaped;

/// The text as one word of a shell.
pub(crate) fn quoted(text: &str) -> String {
    format!("'{}'", escaped(text).replace('\'', r"'\''"))
}
