//! Tests of all translations together.

mod properties;
