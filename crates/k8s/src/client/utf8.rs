//! Makes the answers of the API server valid UTF-8.
//!
//! The API server returns `metadata.managedFields[].fieldsV1` with the bytes that a tenant wrote. kube decodes a whole
//! list or watch before it parses an object. So one invalid byte would hide all objects of a kind.

use bytes::Bytes;
use http::Response;
use http_body_util::BodyExt;

/// Replaces each invalid sequence in the body by U+FFFD.
pub(crate) fn replace_invalid<B>(answer: Response<B>) -> Response<impl BodyExt<Data = Bytes, Error = B::Error>>
where
    B: BodyExt<Data = Bytes>,
{
    let mut decoder = Decoder::default();
    answer.map(|body| body.map_frame(move |frame| frame.map_data(|bytes| decoder.decode(bytes))))
}

#[derive(Debug, Default)]
struct Decoder {
    /// The start of a character that the next chunk may complete.
    incomplete: Vec<u8>,
}

impl Decoder {
    fn decode(&mut self, chunk: Bytes) -> Bytes {
        if self.incomplete.is_empty() && str::from_utf8(&chunk).is_ok() {
            return chunk;
        }
        let mut bytes = [self.incomplete.as_slice(), &chunk].concat();
        let last_invalid = bytes.utf8_chunks().last().map_or(0, |last| last.invalid().len());
        self.incomplete = bytes.split_off(bytes.len() - last_invalid);
        String::from_utf8_lossy(&bytes).into_owned().into()
    }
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
            let mut decoder = Decoder::default();
            let decoded: Vec<u8> = bytes.chunks(size).flat_map(|chunk| decoder.decode(chunk.to_vec().into())).collect();
            prop_assert_eq!(decoded, String::from_utf8_lossy(&bytes).into_owned().into_bytes());
        }
    }
}
