//! Tests of the routes that a simulated router gets.

mod model_peer;
mod properties;
