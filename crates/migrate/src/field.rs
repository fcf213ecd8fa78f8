//! Reads the fields of an object, and notes what is wrong, lost or unknown.
//!
//! Serde cannot do this job: its errors quote values, which may be passwords.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::Value;

/// A file and a line. `None` for an object of the cluster.
pub type Place = Option<(String, u64)>;

/// How much a [`Note`] matters. The most serious level sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// The input cannot be read. Nothing is written.
    Error,
    /// ironlb will not do what MetalLB does.
    Loss,
    Info,
}

/// A message of the conversion to the user, with the place in the input that caused it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Note {
    pub level: Level,
    pub place: Place,
    pub text: String,
    /// True for a loss by which ironlb announces an address or a route where MetalLB does not.
    pub widens_exposure: bool,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Some((file, line)) => write!(f, "{file}:{line}: {}", self.text),
            None => f.write_str(&self.text),
        }
    }
}

/// The kind of the older configuration, which has all pools and peers in one text.
pub(crate) const OLD_CONFIG: &str = "ConfigMap";

/// The note for all input that another tool must render or decrypt first.
pub(crate) const NOT_RENDERED: &str =
    "is not rendered: render or decrypt it first, or omit -f to read from the cluster";

/// True if the text has a mark of a template, or a variable.
pub(crate) fn has_placeholder(text: &str) -> bool {
    ["{{", "{%", "<%", "#%", "%{", "$"].iter().any(|mark| text.contains(mark))
}

/// An object that concerns MetalLB.
#[derive(Debug, Clone)]
pub struct Object {
    pub(crate) kind: String,
    pub(crate) namespace: Option<String>,
    pub(crate) value: Value,
    pub(crate) place: Place,
}

impl Object {
    pub(crate) fn name(&self) -> &str {
        self.value["metadata"]["name"].as_str().unwrap_or_default()
    }

    /// The spec, or the whole value if it has no spec.
    pub(crate) fn content(&self) -> &Value {
        self.value.get("spec").unwrap_or(&self.value)
    }

    /// The namespace of the MetalLB that the object belongs to. frr-k8s may have a namespace of its own.
    pub(crate) fn home(&self) -> Option<&str> {
        if self.kind == "FRRConfiguration" { None } else { self.namespace.as_deref() }
    }
}

/// Collects the messages of one conversion, without duplicates. It also records which fields were read, so that the
/// conversion can report the others.
#[derive(Debug, Default)]
pub struct Notes {
    notes: RefCell<BTreeSet<Note>>,
    /// The values that the conversion has looked at, by their address in memory.
    read: RefCell<BTreeMap<*const Value, Read>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Read {
    /// Fields inside the value may still be unknown.
    Shallow,
    /// The conversion has also dealt with everything inside the value.
    Deep,
}

impl Notes {
    pub fn add(&self, level: Level, place: Place, text: String) {
        self.notes.borrow_mut().insert(Note { level, place, text, widens_exposure: false });
    }

    fn read_state(&self, value: &Value) -> Option<Read> {
        self.read.borrow().get(&std::ptr::from_ref(value)).copied()
    }

    pub fn sorted(&self) -> Vec<Note> {
        self.notes.borrow().iter().cloned().collect()
    }
}

/// A field of an object. A field that is absent has the value null.
///
/// Each read marks the field as known, and reports a value of the wrong type. So a read that is skipped changes the
/// notes.
#[derive(Debug, Clone)]
pub(crate) struct Field<'a> {
    pub(crate) object: &'a Object,
    pub(crate) value: &'a Value,
    path: String,
    notes: &'a Notes,
}

impl<'a> Field<'a> {
    pub(crate) fn root(object: &'a Object, notes: &'a Notes) -> Self {
        Self { object, value: &object.value, path: String::new(), notes }
    }

    fn child(&self, step: &str, value: &'a Value) -> Self {
        self.notes.read.borrow_mut().entry(value).or_insert(Read::Shallow);
        Self { object: self.object, value, path: format!("{}{step}", self.path), notes: self.notes }
    }

    /// The field with this name. The older configuration writes `my-asn` for `myASN`.
    pub(crate) fn get(&self, name: &str) -> Self {
        let is_old = self.object.kind == OLD_CONFIG;
        let is_named = |key: &str| key == name || (is_old && key.replace('-', "").eq_ignore_ascii_case(name));
        match self.raw_entries().find(|(key, _)| is_named(key)) {
            Some((key, value)) => self.child(&format!(".{key}"), value),
            None => self.child(&format!(".{name}"), &Value::Null),
        }
    }

    fn raw_entries(&self) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
        if !self.value.is_object() {
            self.expected("a map");
        }
        self.value.as_object().into_iter().flatten()
    }

    pub(crate) fn entries(&self) -> Vec<(String, Self)> {
        self.raw_entries().map(|(key, value)| (key.clone(), self.child(&format!(".{key}"), value))).collect()
    }

    pub(crate) fn items(&self) -> Vec<Self> {
        if !self.value.is_array() {
            self.expected("a list");
        }
        let items = self.value.as_array().into_iter().flatten().enumerate();
        items.map(|(index, value)| self.child(&format!("[{index}]"), value)).collect()
    }

    /// The text without blanks around it. `None` if it is empty.
    pub(crate) fn text(&self) -> Option<String> {
        match self.value {
            // YAML appends a line without a colon to the previous value. A later message could then show a password.
            Value::String(text) if text.split_whitespace().skip(1).any(|word| word.starts_with("password")) => {
                self.error("appears to include a password: check the colon and the indentation of the next line");
                None
            }
            Value::String(text) if !self.is_unrendered(text) => {
                let text = text.trim();
                (!text.is_empty()).then(|| text.to_owned())
            }
            Value::Number(_) | Value::Bool(_) => Some(self.value.to_string()),
            _ => {
                self.expected("a string");
                None
            }
        }
    }

    /// The text of a list item. An empty item is an error, because a list without it often means "all".
    pub(crate) fn item_text(&self) -> Option<String> {
        if self.value.is_null() || self.value.as_str().is_some_and(|text| text.trim().is_empty()) {
            self.error("is empty: give it a value or remove it, and check for an unset variable");
        }
        self.text()
    }

    pub(crate) fn texts(&self) -> Vec<String> {
        self.items().iter().filter_map(Self::item_text).collect()
    }

    /// `None` for 0, which means "not set" in MetalLB.
    pub(crate) fn number(&self) -> Option<u32> {
        let number = self.value.as_u64().or_else(|| self.value.as_str()?.parse().ok());
        let number = number.and_then(|number| u32::try_from(number).ok());
        if number.is_none() {
            self.expected("a number from 0 to 4294967295");
        }
        number.filter(|number| *number != 0)
    }

    pub(crate) fn flag(&self) -> Option<bool> {
        let flag = self.value.as_bool().or_else(|| self.value.as_str()?.parse().ok());
        if flag.is_none() {
            self.expected("true or false");
        }
        flag
    }

    pub(crate) fn is_true(&self) -> bool {
        self.flag() == Some(true)
    }

    /// Marks the field and everything inside it as known.
    pub(crate) fn mark_as_read(&self) {
        self.notes.read.borrow_mut().insert(self.value, Read::Deep);
    }

    /// True if the field has a value that is not empty. Marks everything inside as known.
    pub(crate) fn is_set(&self) -> bool {
        self.mark_as_read();
        match self.value {
            Value::Null => false,
            Value::String(text) => !text.is_empty(),
            Value::Array(items) => !items.is_empty(),
            Value::Object(map) => !map.is_empty(),
            Value::Bool(_) | Value::Number(_) => true,
        }
    }

    /// Reports an error, unless the field is absent.
    pub(crate) fn expected(&self, what: &str) {
        if self.value.as_str().is_some_and(|text| self.is_unrendered(text)) {
            self.error(NOT_RENDERED);
        } else if !self.value.is_null() {
            self.error(&format!("must be {what}"));
        }
    }

    /// Reports an error if this text of the field has a template or a variable.
    pub(crate) fn require_rendered(&self, text: &str) {
        if self.is_unrendered(text) {
            self.error(NOT_RENDERED);
        }
    }

    /// True if the text has a placeholder and comes from a file. An object of the cluster is always rendered.
    fn is_unrendered(&self, text: &str) -> bool {
        self.object.place.is_some() && has_placeholder(text)
    }

    /// Reports an error if the field is absent or empty.
    pub(crate) fn required(self) -> Self {
        if self.value.is_null() || *self.value == "" || *self.value == 0 || *self.value == Value::Array(Vec::new()) {
            self.error("is missing");
        }
        self
    }

    pub(crate) fn error(&self, text: &str) {
        self.mark_as_read();
        self.report(Level::Error, text);
    }

    pub(crate) fn report_loss(&self, text: &str) {
        self.report(Level::Loss, text);
    }

    /// Reports a loss that widens exposure. The text must say what ironlb announces in addition.
    pub(crate) fn report_widening(&self, text: &str) {
        let text = format!("{}: wider exposure: {text}", self.subject());
        let note = Note { level: Level::Loss, place: self.place(), text, widens_exposure: true };
        self.notes.notes.borrow_mut().insert(note);
    }

    pub(crate) fn report_info(&self, text: &str) {
        self.report(Level::Info, text);
    }

    /// Reports that another object does not exist. Only the cluster proves that MetalLB lacks it too.
    pub(crate) fn report_missing(&self, text: &str) {
        match self.object.place {
            Some(_) => self.report_loss(&format!("{text}; if the cluster has one, add it to the input")),
            None => self.report_info(text),
        }
    }

    pub(crate) fn place(&self) -> Place {
        self.object.place.clone()
    }

    pub(crate) fn report(&self, level: Level, text: &str) {
        self.notes.add(level, self.place(), format!("{}: {text}", self.subject()));
    }

    fn subject(&self) -> String {
        let subject = [&self.object.kind, self.object.name(), self.path.trim_start_matches('.')];
        let subject: Vec<&str> = subject.into_iter().filter(|part| !part.is_empty()).collect();
        subject.join(" ")
    }

    /// Reports a loss for each field inside that the conversion has not looked at.
    pub(crate) fn report_unknown_fields(&self) {
        if self.notes.read_state(self.value) == Some(Read::Deep) {
            return;
        }
        for (step, value) in printable_children(self.value) {
            // `child` marks the value, so this comes first.
            let was_read = self.notes.read_state(value).is_some();
            let child = self.child(&step, value);
            if was_read {
                child.report_unknown_fields();
            } else {
                child.report_loss("this version of ironlb does not recognize the field, so it is not converted");
            }
        }
    }
}

/// The values in a map or a list, each with its step of the path. No step shows a part of a password.
fn printable_children(parent: &Value) -> Vec<(String, &Value)> {
    if let Some(items) = parent.as_array() {
        return items.iter().enumerate().map(|(index, value)| (format!("[{index}]"), value)).collect();
    }
    let Some(map) = parent.as_object() else { return Vec::new() };

    let mut children = Vec::new();
    for (key, value) in map {
        let key = if value.is_null() && map.contains_key("password") {
            // YAML reads `b` in `{password: a,b}` as a key without a value, but it is part of the password.
            "(a key without a value)"
        } else {
            // In `{password:x}` the key contains the password.
            key.split([':', ' ', '=']).next().unwrap_or(key)
        };
        children.push((format!(".{key}"), value));
    }
    children
}
