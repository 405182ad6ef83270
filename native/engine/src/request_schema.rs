//! The structure of a `RunFunctionRequest`, as far as it leads to maps.

pub(crate) const META: u32 = 1;
pub(crate) const OBSERVED: u32 = 2;
pub(crate) const INPUT: u32 = 4;

/// The messages of a request that contain a map, at any depth.
#[derive(Clone, Copy)]
pub(crate) enum Message {
    Request,
    State,
    Resource,
    Resources,
    Credentials,
    CredentialData,
    Schema,
    Struct,
    Value,
    ListValue,
    /// A map entry, with the type of its value unless that is `bytes`.
    Entry(Option<&'static Message>),
}

impl Message {
    /// The type of a length-delimited field; `None` if it is opaque.
    #[inline]
    pub(crate) fn field(self, number: u32) -> Option<Self> {
        Some(match (self, number) {
            (Self::Struct, 1) => Self::Entry(Some(&Self::Value)),
            (Self::Entry(value), 2) => *value?,
            (Self::Request, 4 | 5) | (Self::Resource | Self::Schema, 1) | (Self::Value, 5) => {
                Self::Struct
            }
            (Self::Value, 6) => Self::ListValue,
            (Self::ListValue, 1) => Self::Value,
            (Self::Request, 2 | 3) => Self::State,
            (Self::Request, 6 | 8) => Self::Entry(Some(&Self::Resources)),
            (Self::Request, 7) => Self::Entry(Some(&Self::Credentials)),
            (Self::Request, 9) => Self::Entry(Some(&Self::Schema)),
            (Self::State | Self::Resources, 1) => Self::Resource,
            (Self::State, 2) => Self::Entry(Some(&Self::Resource)),
            (Self::Resource, 2) | (Self::CredentialData, 1) => Self::Entry(None),
            (Self::Credentials, 1) => Self::CredentialData,
            _ => return None,
        })
    }
}
