//! Why the HTTP requests of a run failed. Many clients hide the reason behind a generic error, so
//! the host reports it when the run fails.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Distinct failures kept of one run.
const MAX_FAILURES: usize = 8;

/// Why a request has no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EgressFailure {
    /// What the guest receives. It may quote the request or a redirect.
    pub message: String,
    /// The message without any text that the guest or a server chose.
    pub summary: String,
    /// Whether the request failed while the host followed a redirect.
    pub after_redirect: bool,
    pub timeout: Option<Timeout>,
}

/// Which of the guest's `wasi:http` timeouts expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timeout {
    Connect,
    /// The first-byte or between-bytes timeout.
    Read,
}

impl EgressFailure {
    /// `reason` must not quote the request.
    #[must_use]
    pub fn new(reason: &str) -> Self {
        let message = format!("sandbox.egress: {reason}");
        Self {
            summary: message.clone(),
            message,
            after_redirect: false,
            timeout: None,
        }
    }

    /// Appends text that may quote the request to the message.
    pub(crate) fn with_detail(mut self, detail: &str) -> Self {
        self.message = format!("{}: {detail}", self.message);
        self
    }
}

/// The failures of one run. Clones share them.
///
/// They are ordered by when the guest started the request. Concurrent requests complete in any
/// order, and the same failure must produce the same result on every call.
#[derive(Clone, Default)]
pub struct EgressFailures(Arc<Mutex<Recorded>>);

#[derive(Default)]
struct Recorded {
    started: u64,
    failures: Vec<(u64, EgressFailure)>,
}

impl EgressFailures {
    /// Returns the position of a new request, for [`Self::record`].
    pub(crate) fn start_request(&self) -> u64 {
        let mut recorded = self.lock();
        recorded.started += 1;
        recorded.started
    }

    /// Whether the guest started any request, whatever came of it.
    #[must_use]
    pub fn any_started(&self) -> bool {
        self.lock().started > 0
    }

    pub(crate) fn record(&self, position: u64, failure: &EgressFailure) {
        let failures = &mut self.lock().failures;
        match failures.iter_mut().find(|(_, known)| known == failure) {
            Some((first, _)) => *first = position.min(*first),
            None => failures.push((position, failure.clone())),
        }
        failures.sort_by_key(|(position, _)| *position);
        failures.truncate(MAX_FAILURES);
    }

    /// Removes and returns the distinct failures, earliest request first.
    #[must_use]
    pub fn take(&self) -> Vec<EgressFailure> {
        let failures = std::mem::take(&mut self.lock().failures);
        failures.into_iter().map(|(_, failure)| failure).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Recorded> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_distinct_failures_by_request_start() {
        let failures = EgressFailures::default();
        let [a, b] = ["a", "b"].map(EgressFailure::new);
        let [first, second, third] = [(); 3].map(|()| failures.start_request());

        failures.record(third, &a);
        failures.record(second, &b);
        failures.record(first, &a);

        assert_eq!(failures.take(), [a, b]);
    }

    #[test]
    fn keeps_only_the_earliest_failures() {
        let failures = EgressFailures::default();
        let failure = |position: u64| EgressFailure::new(&position.to_string());

        for position in (1..=100).rev() {
            failures.record(position, &failure(position));
        }

        assert_eq!(failures.take(), (1..=8).map(failure).collect::<Vec<_>>());
    }
}
