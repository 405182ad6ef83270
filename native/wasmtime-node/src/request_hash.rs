//! The hashes of a request, as they cross to JavaScript.

use napi_derive::napi;

/// `RequestHashes` of `src/common/ports.ts`.
#[napi(object)]
pub struct RequestHashes {
    pub key: String,
    pub observed: String,
    pub input: String,
}

impl RequestHashes {
    pub fn of(request: &[u8], context: &str) -> Option<Self> {
        // One character per byte.
        let text = |hash: [u8; 32]| hash.into_iter().map(char::from).collect();
        let hashes = engine::hash_request(request, context.as_bytes())?;
        Some(Self {
            key: text(hashes.key),
            observed: text(hashes.observed),
            input: text(hashes.input),
        })
    }
}
