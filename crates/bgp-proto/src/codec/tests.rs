//! Tests of all messages together. The file of each message has its own tests.

mod other_codec;
mod properties;
