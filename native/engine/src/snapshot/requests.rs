//! What a module is asked before its state is kept: requests as Crossplane sends them, about nothing.

use wasm_encoder::Encode as _;

/// Numbers of fields in `RunFunctionRequest` and what it consists of.
mod fields {
    pub(super) const META: u32 = 1;
    pub(super) const META_TAG: u32 = 1;
    pub(super) const OBSERVED: u32 = 2;
    pub(super) const DESIRED: u32 = 3;
    pub(super) const INPUT: u32 = 4;
    pub(super) const STATE_COMPOSITE: u32 = 1;
    pub(super) const RESOURCE_RESOURCE: u32 = 1;
    pub(super) const STRUCT_FIELDS: u32 = 1;
    pub(super) const ENTRY_KEY: u32 = 1;
    pub(super) const ENTRY_VALUE: u32 = 2;
    pub(super) const VALUE_STRING: u32 = 3;
    pub(super) const VALUE_STRUCT: u32 = 5;
}

/// A warm-up request, and two that differ from it in every value, so that a response tells which of them a
/// module has in mind. Only the last has a config.
pub(super) fn neutral_requests() -> [Vec<u8>; 3] {
    let first = Subject {
        tag: "first",
        kind: "XFirst",
        name: "one",
        namespace: "north",
        path: "a.wasm",
    };
    let second = Subject {
        tag: "second!",
        kind: "XSecondKind",
        name: "quite-another",
        namespace: "south-west",
        path: "later/b.wasm",
    };
    [
        request(&first, &[]),
        request(&second, &[]),
        request(&second, &[("probe", text("a value"))]),
    ]
}

struct Subject {
    tag: &'static str,
    kind: &'static str,
    name: &'static str,
    namespace: &'static str,
    path: &'static str,
}

fn request(subject: &Subject, config: &[(&str, Vec<u8>)]) -> Vec<u8> {
    let composite = object(&[
        ("apiVersion", text("example.org/v1")),
        ("kind", text(subject.kind)),
        (
            "metadata",
            nested(&[
                ("name", text(subject.name)),
                ("namespace", text(subject.namespace)),
            ]),
        ),
        ("spec", nested(&[("value", text(subject.name))])),
    ]);
    let state = field(
        fields::STATE_COMPOSITE,
        &field(fields::RESOURCE_RESOURCE, &composite),
    );
    let input = object(&[
        ("apiVersion", text("wasm.fn.crossplane.io/v1")),
        ("kind", text("Input")),
        (
            "module",
            nested(&[("type", text("Path")), ("path", text(subject.path))]),
        ),
        ("config", nested(config)),
    ]);
    [
        field(
            fields::META,
            &field(fields::META_TAG, subject.tag.as_bytes()),
        ),
        field(fields::OBSERVED, &state),
        field(fields::DESIRED, &state),
        field(fields::INPUT, &input),
    ]
    .concat()
}

/// A `google.protobuf.Struct`.
fn object(members: &[(&str, Vec<u8>)]) -> Vec<u8> {
    members
        .iter()
        .flat_map(|(key, value)| {
            let entry = [
                field(fields::ENTRY_KEY, key.as_bytes()),
                field(fields::ENTRY_VALUE, value),
            ]
            .concat();
            field(fields::STRUCT_FIELDS, &entry)
        })
        .collect()
}

/// A `google.protobuf.Value` that is an object.
fn nested(members: &[(&str, Vec<u8>)]) -> Vec<u8> {
    field(fields::VALUE_STRUCT, &object(members))
}

fn text(text: &str) -> Vec<u8> {
    field(fields::VALUE_STRING, text.as_bytes())
}

/// A field that has a length. Protobuf writes numbers and lengths as WebAssembly does.
fn field(number: u32, payload: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(payload.len() + 4);
    (number << 3 | 2).encode(&mut bytes);
    payload.encode(&mut bytes);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_what_crossplane_sends() {
        let [first, second, _] = neutral_requests();

        assert!(first.starts_with(b"\x0a\x07\x0a\x05first\x12"));
        assert!(second.starts_with(b"\x0a\x09\x0a\x07second!\x12"));
        // {"kind": "XFirst"}: entry, key, value, string.
        let kind = b"\x0a\x10\x0a\x04kind\x12\x08\x1a\x06XFirst";
        assert!(first.windows(kind.len()).any(|bytes| bytes == kind));
    }
}
