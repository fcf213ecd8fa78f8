//! Parts of messages.

use std::fmt::Display;

/// A message names at most this many nodes or addresses. Chosen: they fit in a line, and mostly all have the same
/// cause.
pub const MAX_NAMED: usize = 3;

/// The first names, and the number of the others.
pub fn named(all: impl Iterator<Item = impl Display>) -> String {
    named_up_to(MAX_NAMED, all)
}

/// As [`named`], with another limit.
pub fn named_up_to(limit: usize, all: impl Iterator<Item = impl Display>) -> String {
    let all: Vec<String> = all.map(|one| one.to_string()).collect();
    let more = all.len().saturating_sub(limit);
    let first = joined(all.into_iter().take(limit), ", ");
    if more > 0 { format!("{first} and {more} more") } else { first }
}

/// The texts with a separator between them. Unlike `join`, it does not copy a single text, and most Services have one.
pub(crate) fn joined(texts: impl Iterator<Item = String>, separator: &str) -> String {
    texts.reduce(|all, next| all + separator + &next).unwrap_or_default()
}

/// A number with its noun: `1 more node`, `2 more nodes`.
pub fn counted<N: Display + PartialEq + From<u8>>(number: N, noun: &str) -> String {
    if number == N::from(1) {
        return format!("{number} {noun}");
    }
    let ending = if noun.ends_with('s') { "es" } else { "s" };
    format!("{number} {noun}{ending}")
}

/// True if the character is a control character, a line separator, or a change of the writing direction.
#[must_use]
pub fn needs_escape(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// The text on one line, with each control character in the form `\u{1b}`.
#[must_use]
pub fn escaped(text: &str) -> String {
    let mut all = String::new();
    for letter in text.chars() {
        if needs_escape(letter) {
            all.extend(letter.escape_default());
        } else {
            all.push(letter);
        }
    }
    all
}
