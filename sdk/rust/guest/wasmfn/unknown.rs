//! Prost drops fields that it does not know. A newer Crossplane may have put some on what is desired,
//! so they go from the bytes of the request to those of the response.

use std::collections::BTreeMap;

use prost::encoding::{self, DecodeContext};
use prost::{DecodeError, Message};

use crate::fnv1::{Resource, RunFunctionResponse, State};

/// A request and its desired state, with bytes for the messages in them: on the wire they are alike.
#[derive(Message)]
struct RawRequest {
    #[prost(bytes = "vec", tag = "3")]
    desired: Vec<u8>,
}

#[derive(Message)]
struct RawState {
    #[prost(bytes = "vec", optional, tag = "1")]
    composite: Option<Vec<u8>>,
    #[prost(btree_map = "string, bytes", tag = "2")]
    resources: BTreeMap<String, Vec<u8>>,
}

/// Encodes the response to a request.
pub fn encode(mut response: RunFunctionResponse, request: &[u8]) -> Result<Vec<u8>, DecodeError> {
    let old_state = RawRequest::decode(request)?.desired;
    let mut old = RawState::decode(&*old_state)?;
    let desired = response.desired.take().unwrap_or_default();

    let mut new = RawState::default();
    if let Some(resource) = desired.composite {
        let old = old.composite.unwrap_or_default();
        new.composite = Some(with_unknown::<Resource>(&resource, &old)?);
    }
    for (name, resource) in desired.resources {
        let old = old.resources.remove(&name).unwrap_or_default();
        let resource = with_unknown::<Resource>(&resource, &old)?;
        new.resources.insert(name, resource);
    }

    let mut bytes = response.encode_to_vec();
    encoding::bytes::encode(2, &with_unknown::<State>(&new, &old_state)?, &mut bytes);
    Ok(bytes)
}

/// Encodes a message, after those fields of an old one that `M` does not know.
fn with_unknown<M: Message + Default>(
    message: &impl Message,
    mut old: &[u8],
) -> Result<Vec<u8>, DecodeError> {
    let mut bytes = Vec::new();
    while !old.is_empty() {
        let mut rest = old;
        let (tag, wire_type) = encoding::decode_key(&mut rest)?;
        encoding::skip_field(wire_type, tag, &mut rest, DecodeContext::default())?;
        let (field, rest) = old.split_at(old.len() - rest.len());
        // Nothing is left of an unknown one, nor of a known one with its default.
        if M::decode(field)?.encoded_len() == 0 {
            bytes.extend_from_slice(field);
        }
        old = rest;
    }
    bytes.extend(message.encode_to_vec());
    Ok(bytes)
}
