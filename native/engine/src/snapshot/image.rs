//! The metadata of a snapshot, which is stored in the name of an export.

use std::time::Duration;

use host::{Line, Source};

use super::randomness::Places;

/// What an export is called that says by the rest of its name what a run must know of the snapshot.
const NOTES_PREFIX: &str = "wasmfn_snapshot";

/// What a run must know of the snapshot that it begins with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Notes {
    pub(crate) places: Places,
    /// Where its monotonic clock stood.
    pub(crate) clock: Duration,
    /// What the start wrote. Every run begins with it.
    pub(crate) lines: Vec<Line>,
}

/// A [`Line`] as JSON: the index of its source in [`SOURCES`], its message and its pairs.
type StoredLine = (usize, String, Vec<(String, String)>);

const SOURCES: [Source; 6] = [
    Source::Debug,
    Source::Info,
    Source::Warn,
    Source::Error,
    Source::Stdout,
    Source::Stderr,
];
/// A name has at most 100,000 bytes.
const MAX_NAME_BYTES: usize = 64 << 10;

impl Notes {
    pub(super) fn new(places: Places, clock: Duration, lines: Vec<Line>) -> Result<Self, String> {
        let notes = Self {
            places,
            clock,
            lines,
        };
        if notes.to_name().len() > MAX_NAME_BYTES {
            let limit = MAX_NAME_BYTES >> 10;
            return Err(format!("it logs more than {limit} KiB when it starts"));
        }
        Ok(notes)
    }

    pub(super) fn to_name(&self) -> String {
        let list = |places: &[usize]| {
            places
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
                .join(",")
        };
        let Places {
            generators,
            sources,
        } = &self.places;
        let stored = |line: &Line| -> StoredLine {
            let source = SOURCES.iter().position(|source| *source == line.source);
            (
                source.unwrap_or(0),
                line.message.clone(),
                line.pairs.clone(),
            )
        };
        let lines: Vec<_> = self.lines.iter().map(stored).collect();
        format!(
            "{NOTES_PREFIX} {} {} {} {}",
            self.clock.as_nanos(),
            list(generators),
            list(sources),
            serde_json::json!(lines)
        )
    }

    /// `None` when that is the name of another export.
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        let list = |text: &str| {
            text.split(',')
                .filter(|place| !place.is_empty())
                .map(|place| place.parse().ok())
                .collect::<Option<Vec<_>>>()
        };
        let mut words = name.strip_prefix(NOTES_PREFIX)?.splitn(5, ' ').skip(1);
        let clock = Duration::from_nanos(words.next()?.parse().ok()?);
        let places = Places {
            generators: list(words.next()?)?,
            sources: list(words.next()?)?,
        };
        let stored: Vec<StoredLine> = serde_json::from_str(words.next()?).ok()?;
        let line = |(source, message, pairs): StoredLine| {
            let source = *SOURCES.get(source)?;
            Some(Line {
                source,
                message,
                pairs,
            })
        };
        let lines = stored.into_iter().map(line).collect::<Option<_>>()?;
        Some(Self {
            places,
            clock,
            lines,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_stand_in_a_name() {
        for (generators, sources) in [(vec![64], vec![]), (vec![8, 1 << 31], vec![16, 24])] {
            let notes = Notes {
                places: Places {
                    generators,
                    sources,
                },
                clock: Duration::from_nanos(123_456_789_012),
                lines: vec![Line {
                    source: Source::Stderr,
                    message: "a \"quoted\" text".to_owned(),
                    pairs: vec![("a key".to_owned(), "é".to_owned())],
                }],
            };
            assert_eq!(Notes::from_name(&notes.to_name()), Some(notes));
        }
        for other in [
            "memory",
            "wasmfn_snapshot",
            "wasmfn_snapshot 1 x 2",
            "wasmfn_run",
        ] {
            assert_eq!(Notes::from_name(other), None, "{other}");
        }
    }
}
