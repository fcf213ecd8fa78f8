//! Reads the fields of an object, and notes what is wrong, lost or unknown.
//!
//! Serde cannot do this job: its errors quote values, which may be passwords.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::Value;

use crate::shell::unrendered;

/// A file and a line. `None` for an object of the cluster.
pub type Place = Option<(String, u64)>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// The input cannot be read. Nothing is written.
    Error,
    /// ironlb will not do what MetalLB does.
    Loss,
    Remark,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Note {
    pub level: Level,
    pub place: Place,
    pub text: String,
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

/// The kind of the values of MetalLB's chart.
pub(crate) const VALUES: &str = "Helm values";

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

    /// The namespace of the MetalLB that the object belongs to. frr-k8s may have a namespace of its own.
    pub(crate) fn home(&self) -> Option<&str> {
        self.namespace.as_deref().filter(|_| self.kind != "FRRConfiguration")
    }
}

#[derive(Debug, Default)]
pub struct Notes {
    notes: RefCell<BTreeSet<Note>>,
    /// The values that the conversion has looked at. True if it has also dealt with all that is inside.
    read: RefCell<BTreeMap<*const Value, bool>>,
}

impl Notes {
    pub fn add(&self, level: Level, place: Place, text: String) {
        self.notes.borrow_mut().insert(Note { level, place, text });
    }

    pub fn sorted(&self) -> Vec<Note> {
        self.notes.borrow().iter().cloned().collect()
    }
}

/// A field of an object. A field that is absent has the value null.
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
        self.notes.read.borrow_mut().entry(value).or_default();
        Self { object: self.object, value, path: format!("{}{step}", self.path), notes: self.notes }
    }

    /// The field with this name. The older configuration writes `my-asn` for `myASN`.
    pub(crate) fn get(&self, name: &str) -> Self {
        let is_old = self.object.kind == OLD_CONFIG;
        let is_named = |key: &str| key == name || is_old && key.replace('-', "").eq_ignore_ascii_case(name);
        match self.map().find(|(key, _)| is_named(key)) {
            Some((key, value)) => self.child(&format!(".{key}"), value),
            None => self.child(&format!(".{name}"), &Value::Null),
        }
    }

    fn map(&self) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
        if !self.value.is_object() {
            self.expected("a map");
        }
        self.value.as_object().into_iter().flatten()
    }

    pub(crate) fn entries(&self) -> Vec<(String, Self)> {
        self.map().map(|(key, value)| (key.clone(), self.child(&format!(".{key}"), value))).collect()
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
                self.error("continues with a password: check the colon and the indentation of the next line");
                None
            }
            Value::String(text) if self.is_rendered(text) => {
                Some(text.trim().to_owned()).filter(|text| !text.is_empty())
            }
            Value::Number(_) | Value::Bool(_) => Some(self.value.to_string()),
            _ => {
                self.expected("a text");
                None
            }
        }
    }

    pub(crate) fn texts(&self) -> Vec<String> {
        self.items().iter().filter_map(Self::text).collect()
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

    /// True if the field has a value that is not empty. What is inside counts as known.
    pub(crate) fn is_set(&self) -> bool {
        self.notes.read.borrow_mut().insert(self.value, true);
        match self.value {
            Value::Null => false,
            Value::String(text) => !text.is_empty(),
            Value::Array(items) => !items.is_empty(),
            Value::Object(map) => !map.is_empty(),
            Value::Bool(_) | Value::Number(_) => true,
        }
    }

    /// Notes an error, unless the field is absent.
    pub(crate) fn expected(&self, what: &str) {
        if !self.value.is_null() && self.value.as_str().is_none_or(|text| self.is_rendered(text)) {
            self.error(&format!("must be {what}"));
        }
    }

    /// True if this text of the field has no template and no variable. Otherwise it notes an error.
    pub(crate) fn is_rendered(&self, text: &str) -> bool {
        self.place().and_then(|(file, _)| unrendered(&file, text)).inspect(|message| self.error(message)).is_none()
    }

    /// Notes an error if the field is absent or empty.
    pub(crate) fn required(self) -> Self {
        if self.value.is_null() || *self.value == "" || *self.value == 0 || *self.value == Value::Array(Vec::new()) {
            self.error("is missing");
        }
        self
    }

    pub(crate) fn error(&self, text: &str) {
        self.is_set();
        self.note(Level::Error, text);
    }

    pub(crate) fn lose(&self, text: &str) {
        self.note(Level::Loss, text);
    }

    pub(crate) fn remark(&self, text: &str) {
        self.note(Level::Remark, text);
    }

    /// Notes that another object does not exist. Only the cluster proves that MetalLB lacks it too.
    pub(crate) fn lacks(&self, text: &str) {
        match self.object.place {
            Some(_) => self.lose(&format!("{text}; if the cluster has one, add it to the input")),
            None => self.remark(text),
        }
    }

    pub(crate) fn place(&self) -> Place {
        self.object.place.clone()
    }

    pub(crate) fn note(&self, level: Level, text: &str) {
        let subject = [&self.object.kind, self.object.name(), self.path.trim_start_matches('.')];
        let subject: Vec<&str> = subject.into_iter().filter(|part| !part.is_empty()).collect();
        self.notes.add(level, self.place(), format!("{}: {text}", subject.join(" ")));
    }

    /// Notes a loss for each field inside that the conversion has not looked at.
    pub(crate) fn lose_unknown(&self) {
        let state = |value: &Value| self.notes.read.borrow().get(&std::ptr::from_ref(value)).copied();
        if state(self.value) == Some(true) {
            return;
        }
        // In `{password:x}` the key contains the password.
        let keys = self.value.as_object().into_iter().flatten();
        // YAML reads `b` in `{password: a,b}` as a key without a value, but it is part of the password.
        let is_rest = |value: &Value| value.is_null() && self.value.get("password").is_some();
        let keys = keys.map(|(key, value)| {
            let key = if is_rest(value) {
                "(a key without a value)"
            } else {
                key.split([':', ' ', '=']).next().unwrap_or(key)
            };
            (format!(".{key}"), value)
        });
        let items = self.value.as_array().into_iter().flatten().enumerate();
        for (step, value) in keys.chain(items.map(|(index, value)| (format!("[{index}]"), value))) {
            match (state(value), self.child(&step, value)) {
                (Some(_), child) => child.lose_unknown(),
                (None, child) => child.lose("this version of ironlb does not know the field, so its effect is lost"),
            }
        }
    }
}
