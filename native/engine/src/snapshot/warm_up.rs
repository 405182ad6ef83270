//! Chooses the warm-up request, and checks that it leaves no trace in the responses to other requests.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use super::requests::neutral_requests;
use super::starter::{Answer, Starter};
use crate::request_schema::{INPUT, Message, OBSERVED};
use crate::wire::{LENGTH_DELIMITED, Malformed, Reader};

const MAX_SAMPLE_BYTES: usize = 1 << 20;
/// Each takes two starts.
const MAX_INPUT_PROBES: usize = 12;
const MAX_SPEC_PROBES: usize = 32;
/// Matches the keys of a spec that Crossplane owns, also in a legacy XR.
const OWNED_PREFIXES: [&str; 4] = ["crossplane", "composition", "claimRef", "resourceRefs"];
/// A length-delimited field that a Struct does not have, so that a decoder skips it.
const UNKNOWN_TAG: u8 = 15 << 3 | LENGTH_DELIMITED;
/// Go's JSON package words an error in one of two ways, at random, and picks the rarer in one of eight
/// starts.
const COLD_ATTEMPTS: usize = 64;
const MAX_DEPTH: usize = 100;

/// Returns `sample`, or a built-in request if it is empty.
///
/// # Errors
///
/// Why the state after that request must not be kept.
pub(super) async fn verified_request(
    starter: &Starter<'_>,
    sample: Vec<u8>,
) -> Result<Vec<u8>, String> {
    if sample.len() > MAX_SAMPLE_BYTES {
        return Err(format!(
            "its warm-up request has {} bytes, expected at most {MAX_SAMPLE_BYTES}",
            sample.len()
        ));
    }
    let [built_in, neutral @ ..] = neutral_requests();
    let mut probes = Vec::from(neutral);
    let request = if sample.is_empty() {
        built_in
    } else {
        let variations = variations(&sample);
        probes.extend(
            variations.map_err(|error| format!("its warm-up request is malformed: {error}"))?,
        );
        sample
    };
    for probe in &probes {
        let warm = respond(starter, Some(&request), probe).await?;
        if !is_cold_response(starter, probe, warm.as_ref()).await? {
            return Err("after the warm-up, it responds differently to another request".to_owned());
        }
    }
    Ok(request)
}

async fn is_cold_response(
    starter: &Starter<'_>,
    probe: &[u8],
    response: Option<&Answer>,
) -> Result<bool, String> {
    for _ in 0..COLD_ATTEMPTS {
        if respond(starter, None, probe).await?.as_ref() == response {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn respond(
    starter: &Starter<'_>,
    warm_up: Option<&[u8]>,
    probe: &[u8],
) -> Result<Option<Answer>, String> {
    // A snapshot is used at another time than it was taken.
    let wall_ahead = warm_up.map_or(Duration::ZERO, |_| super::LATER);
    let mut instance = starter.start(wall_ahead, warm_up).await?;
    Ok(instance.answer(probe).await)
}

/// The sample with one value of its Input changed, the longest values first, with all observed values
/// changed, and without one key of the XR's spec. A function usually refuses a request in which all differ.
fn variations(sample: &[u8]) -> Result<Vec<Vec<u8>>, Malformed> {
    let mut input = scalars_in(sample, INPUT)?;
    input.sort_by_key(|scalar| usize::MAX - scalar.len());
    input.truncate(MAX_INPUT_PROBES);
    let observed = scalars_in(sample, OBSERVED)?;
    let edits = input.chunks(1).chain([observed.as_slice()]);
    let changes = edits.map(|scalars| edited(sample, scalars));
    let tags = spec_entries(sample)?.into_iter().take(MAX_SPEC_PROBES);
    let removals = tags.map(|at| [&sample[..at], &[UNKNOWN_TAG], &sample[at + 1..]].concat());
    Ok(changes.chain(removals).collect())
}

/// The position of each of the user's entries in the observed XR's spec, the outermost first.
fn spec_entries(bytes: &[u8]) -> Result<Vec<usize>, Malformed> {
    let mut entries = Vec::new();
    let mut open = VecDeque::from([(Message::Request, 0..bytes.len(), 0)]);
    while let Some((message, Range { start, end }, depth)) = open.pop_front() {
        let mut reader = Reader { bytes, at: start };
        while reader.at < end {
            let at = reader.at;
            let (number, wire) = reader.tag(end)?;
            let (Some(nested), LENGTH_DELIMITED) = (message.field(number), wire) else {
                reader.skip(number, wire, end)?;
                continue;
            };
            let content = reader.delimited(end)?;
            // In a map entry, the key follows its tag and length.
            let key = bytes[content.clone()].get(2..).unwrap_or_default();
            let is_owned = |prefix: &&str| key.starts_with(prefix.as_bytes());
            let is_wanted = match (message, depth) {
                (Message::Request, _) => number == OBSERVED,
                (Message::State, _) => matches!(nested, Message::Resource),
                (Message::Struct, 3) => key.starts_with(b"spec\x12"),
                (Message::Struct, 6) => !OWNED_PREFIXES.iter().any(is_owned),
                _ => depth < MAX_DEPTH,
            };
            if is_wanted {
                entries.extend((matches!(message, Message::Struct) && depth > 3).then_some(at));
                open.push_back((nested, content, depth + 1));
            }
        }
    }
    Ok(entries)
}

/// Flips one bit in each range, which keeps the encoding valid.
fn edited(sample: &[u8], scalars: &[Range<usize>]) -> Vec<u8> {
    let mut copy = sample.to_vec();
    for scalar in scalars {
        let bytes = &mut copy[scalar.clone()];
        let last_letter = bytes.iter().rposition(u8::is_ascii_alphanumeric);
        if let Some(at) = last_letter.or(bytes.len().checked_sub(1)) {
            bytes[at] ^= 1;
        }
    }
    copy
}

/// The strings, booleans and numbers in the objects of one field of a request.
fn scalars_in(request: &[u8], field: u32) -> Result<Vec<Range<usize>>, Malformed> {
    let mut scalars = Vec::new();
    let mut open = vec![(Message::Request, 0..request.len(), 0)];
    while let Some((message, Range { start, end }, depth)) = open.pop() {
        let mut reader = Reader {
            bytes: request,
            at: start,
        };
        while reader.at < end {
            let (number, wire) = reader.tag(end)?;
            let at = reader.at;
            let is_value = matches!(message, Message::Value);
            if wire != LENGTH_DELIMITED {
                reader.skip(number, wire, end)?;
                match (is_value, number, wire) {
                    // The byte with the highest bits of a double's mantissa.
                    (true, 2, 1) => scalars.push(at + 6..at + 7),
                    (true, 4, 0) => scalars.push(at..at + 1),
                    _ => {}
                }
                continue;
            }
            let content = reader.delimited(end)?;
            match message.field(number) {
                Some(nested) if depth < MAX_DEPTH && (depth > 0 || number == field) => {
                    open.push((nested, content, depth + 1));
                }
                None if is_value && number == 3 => scalars.push(content),
                _ => {}
            }
        }
    }
    Ok(scalars)
}
