//! Makes the answers of the API server valid UTF-8.
//!
//! The API server returns `metadata.managedFields[].fieldsV1` with the bytes that a tenant wrote. kube decodes a whole
//! list or watch before it parses an object. So one invalid byte would hide all objects of a kind.

use bytes::Bytes;
use encoding_rs::{Decoder, UTF_8};
use http::Response;
use http_body_util::BodyExt;

/// Replaces each invalid sequence in the body by U+FFFD.
pub(crate) fn replace_invalid<B>(answer: Response<B>) -> Response<impl BodyExt<Data = Bytes, Error = B::Error>>
where
    B: BodyExt<Data = Bytes>,
{
    let mut decoder = UTF_8.new_decoder_without_bom_handling();
    answer.map(|body| body.map_frame(move |frame| frame.map_data(|bytes| decode(&mut decoder, &bytes))))
}

/// `decoder` keeps the start of a character that the next chunk may complete.
fn decode(decoder: &mut Decoder, chunk: &[u8]) -> Bytes {
    // The length is `None` only if it overflows `usize`.
    let mut text = String::with_capacity(decoder.max_utf8_buffer_length(chunk.len()).unwrap_or_default());
    _ = decoder.decode_to_string(chunk, &mut text, false);
    text.into()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn result_does_not_depend_on_the_chunks(parts: Vec<(String, u8)>, size in 1..9_usize) {
            // JSON ends with an ASCII character.
            let bytes: Vec<u8> = parts.iter().flat_map(|(text, byte)| text.bytes().chain([*byte])).chain(*b"}").collect();
            let mut decoder = UTF_8.new_decoder_without_bom_handling();
            let decoded: Vec<u8> = bytes.chunks(size).flat_map(|chunk| decode(&mut decoder, chunk)).collect();
            prop_assert_eq!(decoded, String::from_utf8_lossy(&bytes).into_owned().into_bytes());
        }
    }
}
