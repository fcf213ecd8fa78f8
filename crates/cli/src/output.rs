//! What the commands print. Texts of objects come from tenants, so all output passes this file, which escapes control
//! characters.

use std::fmt::{self, Write as _};
use std::io::{self, Write as _};

pub(crate) use ironlb_diagnose::escaped;
use ironlb_diagnose::needs_escape;
use serde::{Serialize, Serializer};
use serde_json::Value;
use serde_saphyr::DoubleQuoted;

use crate::docs::with_links;
use crate::table::Table;
use crate::tone::Tone;

/// The exit code if something could not be checked and no error was found. 2 is a wrong command line.
pub(crate) const NOT_KNOWN: u8 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Output {
    /// Human-readable text.
    Text,
    /// Machine-readable JSON.
    Json,
    /// The same as YAML.
    Yaml,
}

impl Output {
    /// Prints the text or the data. The text has color only on a terminal, and never with `NO_COLOR`.
    pub(crate) fn print(self, text: impl FnOnce() -> Screen, json: impl FnOnce() -> Value) -> io::Result<()> {
        print(&match self {
            Self::Text => text().colored(),
            Self::Json => json_text(&json()),
            Self::Yaml => yaml_text(&json())?,
        })
    }
}

/// Prints a text. A reader that exits early, such as `head`, is not an error.
pub(crate) fn print(text: &str) -> io::Result<()> {
    match anstream::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}

/// Lines for people. `Display` gives them without color.
#[derive(Debug, Default)]
pub(crate) struct Screen {
    lines: Vec<(Tone, String)>,
}

impl Screen {
    pub(crate) fn of(text: &str) -> Self {
        let mut screen = Self::default();
        screen.line(Tone::Plain, text);
        screen
    }

    pub(crate) fn line(&mut self, tone: Tone, text: &str) {
        self.lines.push((tone, escaped(&with_links(text))));
    }

    /// Begins a paragraph with this line.
    pub(crate) fn paragraph(&mut self, tone: Tone, text: &str) {
        if !self.lines.is_empty() {
            self.line(Tone::Plain, "");
        }
        self.line(tone, text);
    }

    /// Adds a heading with indented lines, or nothing if there is no line.
    pub(crate) fn section(&mut self, heading: &str, lines: impl IntoIterator<Item = (Tone, String)>) {
        for (number, (tone, text)) in lines.into_iter().enumerate() {
            if number == 0 {
                self.paragraph(Tone::Heading, heading);
            }
            self.line(tone, &format!("  {text}"));
        }
    }

    /// Adds the lines of another screen as a paragraph.
    pub(crate) fn followed_by(mut self, other: Self) -> Self {
        self.line(Tone::Plain, "");
        self.lines.extend(other.lines);
        self
    }

    pub(crate) fn table(&mut self, table: &Table) {
        for (tone, text) in table.lines() {
            self.line(tone, &text);
        }
    }

    pub(crate) fn colored(&self) -> String {
        let mut all = String::new();
        for (tone, text) in &self.lines {
            let style = tone.style();
            // Writing to a string cannot fail.
            let _ = writeln!(all, "{style}{text}{style:#}");
        }
        all
    }
}

impl fmt::Display for Screen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|(_, text)| writeln!(f, "{text}"))
    }
}

/// The value as JSON that is safe on a terminal. `serde_json` escapes only the characters below the space.
pub(crate) fn json_text(value: &Value) -> String {
    with_escapes(&format!("{value:#}\n"))
}

/// The value as YAML that is safe on a terminal.
fn yaml_text(value: &Value) -> io::Result<String> {
    let options = serde_saphyr::ser_options! { prefer_block_scalars: false };
    serde_saphyr::to_string_with_options(&Yaml(value), options)
        .map(|text| with_escapes(&text))
        .map_err(io::Error::other)
}

/// Puts each text that needs an escape into double quotes, because only these allow escapes.
struct Yaml<'a>(&'a Value);

impl Serialize for Yaml<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::String(text) if text.contains(needs_escape) => DoubleQuoted(text).serialize(serializer),
            Value::Array(items) => serializer.collect_seq(items.iter().map(Yaml)),
            Value::Object(fields) => serializer.collect_map(fields.iter().map(|(name, value)| (name, Yaml(value)))),
            other => other.serialize(serializer),
        }
    }
}

/// Replaces the characters that command a terminal with an escape that JSON and YAML share.
fn with_escapes(document: &str) -> String {
    let mut all = String::new();
    for letter in document.chars() {
        if needs_escape(letter) && letter != '\n' {
            // Writing to a string cannot fail.
            let _ = write!(all, "\\u{:04x}", u32::from(letter));
        } else {
            all.push(letter);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const HOSTILE: &str = "a\u{1b}[2J\u{9b}31m\u{7f}\r\nNo problem\u{202e}ö";

    #[test]
    fn no_text_of_an_object_commands_the_terminal() {
        let (mut screen, mut table) = (Screen::default(), Table::new(&["A", "B"]));
        table.row(Tone::Plain, [HOSTILE.to_owned(), "b".to_owned()]);
        screen.section(HOSTILE, [(Tone::Plain, HOSTILE.to_owned())]);
        screen.table(&table);
        let text = screen.to_string();
        assert_eq!(text.lines().next(), Some(r"a\u{1b}[2J\u{9b}31m\u{7f}\r\nNo problem\u{202e}ö"));
        assert_eq!(text.chars().filter(|letter| needs_escape(*letter)).collect::<String>(), "\n".repeat(4));

        let value = json!({HOSTILE: HOSTILE});
        let text = json_text(&value);
        assert!(text.chars().all(|letter| !needs_escape(letter) || letter == '\n'), "{text:?}");
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), value);
    }

    #[test]
    fn yaml_has_the_same_values_as_json() {
        let long = "word ".repeat(40);
        let texts = [
            HOSTILE,
            "a\u{202e}b",
            "it's",
            "no",
            "on",
            "1",
            "1e3",
            "10:20",
            "fd00::",
            "null",
            "",
            "a: b",
            "# c",
            &long,
        ];
        let value = json!({"texts": texts, "empty": [], "nested": [{"number": 1, "nothing": null}]});

        let text = yaml_text(&value).unwrap();

        assert!(text.chars().all(|letter| !needs_escape(letter) || letter == '\n'), "{text:?}");
        assert_eq!(serde_saphyr::from_str::<Value>(&text).unwrap(), value, "{text}");
    }

    #[test]
    fn color_adds_nothing_but_color() {
        let mut screen = Screen::default();
        screen.section("Eips", [(Tone::Bad, "bad".to_owned()), (Tone::Plain, "plain".to_owned())]);
        assert_eq!(screen.colored(), "\u{1b}[1mEips\u{1b}[0m\n\u{1b}[31m  bad\u{1b}[0m\n  plain\n");
        assert_eq!(screen.to_string(), "Eips\n  bad\n  plain\n");
    }
}
