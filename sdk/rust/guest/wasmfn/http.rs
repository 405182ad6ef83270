//! A blocking HTTP client. The runtime sends the requests and handles DNS and TLS, for the hosts
//! that `requires.egress.http` in `wasmfn.yaml` lists.
//!
//! `http::get(url).send()?.error_for_status()?.json()?` fetches a JSON document.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Header values by name.
pub type Headers = BTreeMap<String, Vec<String>>;

/// A request that was denied or failed, with the runtime's reason, or an unusable response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(pub String);

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Error {}

/// Starts a GET request.
pub fn get(url: impl Into<String>) -> Request {
    request("GET", url)
}

/// Starts a POST request.
pub fn post(url: impl Into<String>) -> Request {
    request("POST", url)
}

/// Starts a request with any method.
pub fn request(method: &str, url: impl Into<String>) -> Request {
    Request {
        method: method.into(),
        url: url.into(),
        headers: Headers::new(),
        body: Vec::new(),
        follow_redirects: true,
        timeout_ms: None,
    }
}

/// A request. It serializes to the JSON that the host function `wasmfn.http` takes.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
#[must_use = "a request does nothing until it is sent"]
pub struct Request {
    pub method: String,
    pub url: String,
    /// Names are in lower case.
    pub headers: Headers,
    #[serde(serialize_with = "base64_bytes::serialize")]
    pub body: Vec<u8>,
    follow_redirects: bool,
    timeout_ms: Option<u32>,
}

impl Request {
    /// Adds a header. Repeat a name to send several values.
    pub fn header(mut self, name: &str, value: impl Into<String>) -> Self {
        let values = self.headers.entry(name.to_ascii_lowercase()).or_default();
        values.push(value.into());
        self
    }

    /// Sets the body, which must be at most 4 MiB.
    pub fn body(mut self, body: impl Into<Vec<u8>>) -> Self {
        self.body = body.into();
        self
    }

    /// Sets a JSON body, and its `Content-Type` unless the request has one.
    pub fn json(mut self, value: &impl Serialize) -> Result<Self, Error> {
        let body = serde_json::to_vec(value)
            .map_err(|error| Error(format!("cannot encode the request body: {error}")))?;
        let content_type = self.headers.entry("content-type".into());
        content_type.or_insert_with(|| vec!["application/json".into()]);
        Ok(self.body(body))
    }

    /// Whether to follow redirects, which is the default, or to return them.
    pub fn follow_redirects(mut self, follow: bool) -> Self {
        self.follow_redirects = follow;
        self
    }

    /// Shortens the runtime's limit of 10 seconds for the request and its redirects.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        let millis = timeout.as_nanos().div_ceil(1_000_000);
        self.timeout_ms = Some(millis.try_into().unwrap_or(u32::MAX));
        self
    }

    /// Sends the request. Any status is a response: see [`Response::error_for_status`].
    pub fn send(&self) -> Result<Response, Error> {
        transport::send(self)
    }
}

/// A response with its complete body.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Response {
    pub status: u16,
    /// Names are capitalized as in `Content-Type`.
    pub headers: Headers,
    #[serde(deserialize_with = "base64_bytes::deserialize")]
    pub body: Vec<u8>,
}

impl Response {
    /// Returns the first value of a header, ignoring the case of its name.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.header_values(name).first().map(String::as_str)
    }

    /// Returns all values of a header, ignoring the case of its name.
    pub fn header_values(&self, name: &str) -> &[String] {
        let mut headers = self.headers.iter();
        let found = headers.find(|(key, _)| key.eq_ignore_ascii_case(name));
        found.map_or(&[], |(_, values)| values)
    }

    /// Turns a status of 400 or more into an error.
    pub fn error_for_status(self) -> Result<Self, Error> {
        match self.status {
            ..400 => Ok(self),
            status => Err(Error(format!("the server returned status {status}"))),
        }
    }

    /// Returns the body, which must be UTF-8.
    pub fn text(&self) -> Result<&str, Error> {
        std::str::from_utf8(&self.body)
            .map_err(|error| Error(format!("the response body is not UTF-8: {error}")))
    }

    /// Parses the body as JSON.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, Error> {
        serde_json::from_slice(&self.body)
            .map_err(|error| Error(format!("cannot parse the response body: {error}")))
    }
}

mod base64_bytes {
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    use serde::{Deserialize, Deserializer, Serializer, de::Error as _};

    pub fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
        let text = String::deserialize(deserializer)?;
        BASE64_STANDARD.decode(text).map_err(D::Error::custom)
    }
}

#[cfg(target_family = "wasm")]
mod transport {
    use super::{Deserialize, Error, Request, Response};

    #[link(wasm_import_module = "wasmfn")]
    unsafe extern "C" {
        #[link_name = "http"]
        fn wasmfn_http(request: *const u8, size: usize) -> u64;
    }

    #[derive(Deserialize)]
    struct Reply {
        error: Option<String>,
        #[serde(flatten)]
        response: Response,
    }

    pub fn send(request: &Request) -> Result<Response, Error> {
        let document = serde_json::to_vec(request)
            .map_err(|error| Error(format!("cannot encode the request: {error}")))?;
        // SAFETY: the runtime only reads the document. It returns the address and size of a reply
        // that it wrote to a vector of exactly that size, which `wasmfn_alloc` leaked.
        let reply = unsafe {
            let packed = wasmfn_http(document.as_ptr(), document.len());
            let size = packed as u32 as usize;
            Vec::from_raw_parts((packed >> 32) as *mut u8, size, size)
        };
        let Reply { error, response } = serde_json::from_slice(&reply)
            .map_err(|error| Error(format!("cannot read the runtime's reply: {error}")))?;
        error.map_or(Ok(response), |reason| Err(Error(reason)))
    }
}

#[cfg(not(target_family = "wasm"))]
pub use transport::mock;

/// Unit tests have no runtime.
#[cfg(not(target_family = "wasm"))]
mod transport {
    use std::cell::RefCell;

    use super::{Error, Request, Response};

    type Handler = Box<dyn FnMut(&Request) -> Result<Response, Error>>;

    thread_local! {
        static HANDLER: RefCell<Option<Handler>> = const { RefCell::new(None) };
    }

    /// Makes `handler` respond to the requests of the current thread, and so of the current test.
    pub fn mock(handler: impl FnMut(&Request) -> Result<Response, Error> + 'static) {
        HANDLER.set(Some(Box::new(handler)));
    }

    pub fn send(request: &Request) -> Result<Response, Error> {
        HANDLER.with_borrow_mut(|handler| match handler {
            Some(handler) => handler(request),
            None => Err(Error(
                "cannot send a request outside a module: call wasmfn::http::mock in the test"
                    .into(),
            )),
        })
    }
}
