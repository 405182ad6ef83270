//! `wasmfn.http(ptr, len) -> i64` of ABI v1: JSON in and out, bodies in base64.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use wasmtime::{Caller, Extern, Result, bail, format_err};

use crate::charge::ChargedBytes;
use crate::egress::{
    Egress, EgressResult, MAX_HEAD_BYTES, NOT_GRANTED, copy_request, head_too_large,
};
use crate::egress_failures::EgressFailure;
use crate::heap::unmetered;
use crate::limiter::HeldMemory;
use crate::output::printable;
use crate::state::RunState;

/// Fits the largest body in base64, and the largest method, URL and headers.
const MAX_DOCUMENT_BYTES: usize = 6 << 20;

/// What Go's `encoding/json` makes of a request: `null` for what is empty.
#[derive(Deserialize)]
struct Request<'a> {
    #[serde(default)]
    method: Option<String>,
    url: String,
    /// Parsed after its size is checked: an empty value takes eight times its JSON in memory.
    #[serde(default, borrow)]
    headers: Option<&'a RawValue>,
    #[serde(default, borrow)]
    body: Option<Base64<'a>>,
    #[serde(default, rename = "followRedirects")]
    follow_redirects: Option<bool>,
    #[serde(default, rename = "timeoutMs")]
    timeout_ms: Option<u32>,
}

/// Stays in the guest's memory unless it has escapes.
#[derive(Deserialize)]
#[serde(transparent)]
struct Base64<'a>(#[serde(borrow)] Cow<'a, str>);

/// A reply without its `body`, which is encoded directly into the guest's memory.
#[derive(Default, Serialize)]
struct Reply {
    /// 0 when there is an error.
    status: u16,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    headers: BTreeMap<String, Vec<String>>,
    #[serde(skip_serializing_if = "String::is_empty")]
    error: String,
}

/// Reads a JSON request, and answers with the place of a JSON reply that was written through the
/// guest's own `wasmfn_alloc`.
///
/// # Errors
///
/// Traps the run when the request lies outside memory, when `wasmfn_alloc` traps or returns a place
/// outside memory, or when it calls this function itself: each level would take a stack of its own.
pub(crate) async fn http(mut caller: Caller<'_, RunState>, ptr: i32, len: i32) -> Result<i64> {
    if std::mem::replace(&mut caller.data_mut().writing_reply, true) {
        bail!("wasmfn.http: called from wasmfn_alloc while a reply is being written");
    }
    let state = caller.data_mut();
    state.asked_servers = true;
    let egress = state.egress.clone();
    let position = egress.failures.start_request();
    let document = read_document(&mut caller, ptr.cast_unsigned(), len.cast_unsigned())?;
    let answer = match egress.outlet {
        // What nobody answers need not be understood.
        None => Err(EgressFailure::new(NOT_GRANTED)),
        Some(_) => send(&egress, document).await,
    };
    if let Err(failure) = &answer {
        egress.failures.record(position, failure);
    }
    let body = answer.as_ref().map_or(&[][..], |ok| ok.body.as_ref());
    let place = write_reply(&mut caller, &reply_of(&answer), body).await?;
    caller.data_mut().writing_reply = false;
    Ok(place)
}

async fn send(egress: &Egress, document: &[u8]) -> EgressResult {
    if document.len() > MAX_DOCUMENT_BYTES {
        return Err(EgressFailure::new(&format!(
            "the request exceeds {MAX_DOCUMENT_BYTES} bytes as JSON: expected a body of at most 4 MiB"
        )));
    }
    let (request, body) = {
        let request: Request = serde_json::from_slice(document).map_err(invalid_json)?;
        let method = request.method.filter(|method| !method.is_empty());
        let headers = parse_headers(request.headers)?;
        let headers = headers.iter().flat_map(|(name, values)| {
            let values = values.iter().flatten();
            values.map(|value| (name.as_str(), value.as_bytes()))
        });
        let body = request.body.map(|body| body.0).unwrap_or_default();
        let method = method.as_deref().unwrap_or("GET");
        let mut copy = copy_request(method, &request.url, headers, !body.is_empty())?;
        copy.follow_redirects = request.follow_redirects.unwrap_or(true);
        copy.timeout_ms = request.timeout_ms;
        (copy, body)
    };
    let body = async move { decode_body(&egress.memory, &body) };
    egress.ask(request, body).await?
}

fn parse_headers(
    json: Option<&RawValue>,
) -> Result<BTreeMap<String, Option<Vec<String>>>, EgressFailure> {
    match json.map(RawValue::get) {
        None => Ok(BTreeMap::new()),
        Some(json) if json.len() > MAX_HEAD_BYTES => Err(head_too_large()),
        Some(json) => serde_json::from_str(json).map_err(invalid_json),
    }
}

fn invalid_json(error: serde_json::Error) -> EgressFailure {
    EgressFailure::new(
        "expected JSON with method, url, headers (lists of texts by name) and body (base64)",
    )
    .with_detail(&printable(&error.to_string(), 200))
}

fn decode_body(memory: &Arc<HeldMemory>, base64: &str) -> Result<ChargedBytes, EgressFailure> {
    let bytes = unmetered(|| BASE64_STANDARD.decode(base64)).map_err(|error| {
        EgressFailure::new("the request's body is not base64").with_detail(&error.to_string())
    })?;
    ChargedBytes::from_unmetered(memory, bytes)
        .map_err(|error| EgressFailure::new(&error.to_string()))
}

fn reply_of(answer: &EgressResult) -> Reply {
    let answer = match answer {
        Ok(answer) => answer,
        Err(failure) => {
            return Reply {
                error: failure.message.clone(),
                ..Reply::default()
            };
        }
    };
    let mut by_name = BTreeMap::<String, Vec<String>>::new();
    for (name, value) in &answer.headers {
        let value = String::from_utf8_lossy(value).into_owned();
        by_name.entry(canonical(name)).or_default().push(value);
    }
    Reply {
        status: answer.status,
        headers: by_name,
        error: String::new(),
    }
}

/// As Go's `http.Header` looks names up: `Content-Type`.
fn canonical(name: &str) -> String {
    let mut at_start = true;
    name.chars()
        .map(|c| {
            let upper = std::mem::replace(&mut at_start, c == '-');
            if upper {
                c.to_ascii_uppercase()
            } else {
                c.to_ascii_lowercase()
            }
        })
        .collect()
}

fn read_document<'a>(caller: &'a mut Caller<'_, RunState>, ptr: u32, len: u32) -> Result<&'a [u8]> {
    let Some(Extern::Memory(memory)) = caller.get_export("memory") else {
        bail!("wasmfn.http: the module exports no memory");
    };
    let range = ptr as usize..ptr as usize + len as usize;
    match memory.data(&*caller).get(range) {
        Some(bytes) => Ok(bytes),
        None => bail!("wasmfn.http: the request at {ptr}+{len} lies outside memory"),
    }
}

async fn write_reply(caller: &mut Caller<'_, RunState>, reply: &Reply, body: &[u8]) -> Result<i64> {
    let Some(Extern::Func(alloc)) = caller.get_export("wasmfn_alloc") else {
        bail!("wasmfn.http: the module exports no wasmfn_alloc");
    };
    let alloc = alloc.typed::<i32, i32>(&*caller)?;
    let mut start = serde_json::to_vec(reply)?;
    let mut end: &[u8] = b"";
    if !body.is_empty() {
        start.pop();
        start.extend_from_slice(br#","body":""#);
        end = br#""}"#;
    }
    let encoded_bytes = body.len().div_ceil(3) * 4;
    let bytes = start.len() + encoded_bytes + end.len();
    let len = i32::try_from(bytes)?;
    let ptr = alloc.call_async(&mut *caller, len).await?.cast_unsigned();
    let Some(Extern::Memory(memory)) = caller.get_export("memory") else {
        bail!("wasmfn.http: the module exports no memory");
    };
    let range = ptr as usize..ptr as usize + bytes;
    let Some(place) = memory.data_mut(&mut *caller).get_mut(range) else {
        bail!("wasmfn.http: wasmfn_alloc({len}) returned {ptr}, which lies outside memory");
    };
    let (before, rest) = place.split_at_mut(start.len());
    let (encoded, after) = rest.split_at_mut(encoded_bytes);
    before.copy_from_slice(&start);
    BASE64_STANDARD
        .encode_slice(body, encoded)
        .map_err(|error| format_err!("wasmfn.http: {error}"))?;
    after.copy_from_slice(end);
    Ok((i64::from(ptr) << 32) | i64::from(len))
}
