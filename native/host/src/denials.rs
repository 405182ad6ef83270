//! What a guest reports about denials: failures that only the sandbox causes. The reports are
//! reserved log messages, because older runtimes would refuse a module with a new import.

use crate::output::{Line, Source, printable};

const DENIED: &str = "wasmfn.denied";
const STRICT: &str = "wasmfn.strict";
/// More than the number of features that the ABI defines.
const MAX_DENIALS: usize = 16;
const MAX_TEXT_BYTES: usize = 1 << 10;

/// An operation that works in a pod, and that the guest's adapter could not perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    pub feature: String,
    pub reason: String,
}

/// The reserved log messages of one run.
#[derive(Debug, Default)]
pub struct DenialReports {
    /// The first denial of each feature.
    pub denials: Vec<Denial>,
    /// Comma-separated features whose denial by the host must fail the call.
    pub strict_features: String,
}

impl DenialReports {
    /// Records a log message if it is reserved, and returns whether it was.
    pub(crate) fn record(&mut self, message: &str, pairs: &[(String, String)]) -> bool {
        let field = |name: &str| {
            let pair = pairs.iter().find(|(key, _)| key == name);
            pair.map_or_else(String::new, |(_, value)| printable(value, MAX_TEXT_BYTES))
        };
        match message {
            STRICT => self.strict_features = field("features"),
            DENIED => {
                let feature = field("feature");
                let is_new = self.denials.iter().all(|known| known.feature != feature);
                if is_new && self.denials.len() < MAX_DENIALS {
                    let reason = field("reason");
                    self.denials.push(Denial { feature, reason });
                }
            }
            _ => return false,
        }
        true
    }
}

impl From<Denial> for Line {
    /// The message that reports the denial again, in a run from a snapshot.
    fn from(Denial { feature, reason }: Denial) -> Self {
        Self {
            source: Source::Debug,
            message: DENIED.to_owned(),
            pairs: vec![("feature".into(), feature), ("reason".into(), reason)],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_the_number_and_size_of_denials() {
        let mut reports = DenialReports::default();

        for index in 0..1_000 {
            let line = Line::from(Denial {
                feature: (index / 2).to_string(),
                reason: "x".repeat(10 * MAX_TEXT_BYTES),
            });
            assert!(reports.record(&line.message, &line.pairs));
        }

        assert_eq!(reports.denials.len(), MAX_DENIALS);
        assert_eq!(reports.denials[1].feature, "1");
        assert!(reports.denials[0].reason.len() < 2 * MAX_TEXT_BYTES);
    }
}
