//! Tests of the state machine of RFC 4271.

mod table;
