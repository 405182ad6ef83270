//! Why the HTTP requests of a run failed. Many clients hide the reason behind a generic error, so
//! the host reports it when the run fails.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

/// Failures wait only for this many of a run's first requests, which bounds the wake-ups that a guest
/// can cause. It exceeds the default of `--egress-max-requests`.
const MAX_ORDERED_REQUESTS: u64 = 128;
/// Distinct failures kept of one run, of denials and of other failures each.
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
    /// Whether the request could have succeeded in a pod.
    pub is_denial: bool,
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
            is_denial: true,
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
pub struct EgressFailures(Arc<Shared>);

#[derive(Default)]
struct Shared {
    recorded: Mutex<Recorded>,
    request_ended: Notify,
}

#[derive(Default)]
struct Recorded {
    started: u64,
    failures: Vec<(u64, EgressFailure)>,
    /// Positions of the `wasi:http` requests whose result the guest cannot read yet.
    in_flight: Vec<u64>,
    may_have_side_effects: bool,
}

/// A `wasi:http` request, until its result is ready or the guest drops it.
pub(crate) struct InFlight {
    failures: EgressFailures,
    pub(crate) position: u64,
}

impl InFlight {
    /// Completes when every request that started earlier has ended.
    pub(crate) async fn earlier_requests_ended(&self) {
        loop {
            let ended = self.failures.0.request_ended.notified();
            let earliest = self.failures.lock().in_flight.first().copied();
            if earliest.is_none_or(|earliest| earliest >= self.position) {
                return;
            }
            ended.await;
        }
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        if self.position <= MAX_ORDERED_REQUESTS {
            let mut recorded = self.failures.lock();
            recorded.in_flight.retain(|other| *other != self.position);
            drop(recorded);
            self.failures.0.request_ended.notify_waiters();
        }
    }
}

impl EgressFailures {
    /// Returns the position of a new request, for [`Self::record`].
    pub(crate) fn start_request(&self) -> u64 {
        let mut recorded = self.lock();
        recorded.started += 1;
        recorded.started
    }

    /// Like [`Self::start_request`], for a request that can overlap with others.
    pub(crate) fn start_concurrent_request(&self) -> InFlight {
        let position = self.start_request();
        if position <= MAX_ORDERED_REQUESTS {
            self.lock().in_flight.push(position);
        }
        InFlight {
            failures: self.clone(),
            position,
        }
    }

    /// Records the method of a request that can reach a server.
    pub(crate) fn record_method(&self, method: &str) {
        if !method.eq_ignore_ascii_case("GET") && !method.eq_ignore_ascii_case("HEAD") {
            self.lock().may_have_side_effects = true;
        }
    }

    /// Whether a request other than GET or HEAD may have reached a server.
    #[must_use]
    pub fn may_have_side_effects(&self) -> bool {
        self.lock().may_have_side_effects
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
        // Other failures must not displace a denial, which fails the call.
        let mut of_same_kind = 0;
        failures.retain(|(_, known)| {
            if known.is_denial != failure.is_denial {
                return true;
            }
            of_same_kind += 1;
            of_same_kind <= MAX_FAILURES
        });
    }

    /// Removes and returns the distinct failures, earliest request first.
    #[must_use]
    pub fn take(&self) -> Vec<EgressFailure> {
        let failures = std::mem::take(&mut self.lock().failures);
        failures.into_iter().map(|(_, failure)| failure).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Recorded> {
        let recorded = &self.0.recorded;
        recorded.lock().unwrap_or_else(PoisonError::into_inner)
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
    fn keeps_a_denial_after_many_other_failures() {
        let failures = EgressFailures::default();
        let denial = EgressFailure::new("no rule");

        for position in 1..=100_u64 {
            let failure = EgressFailure {
                is_denial: false,
                ..EgressFailure::new(&position.to_string())
            };
            failures.record(position, &failure);
        }
        failures.record(101, &denial);

        assert_eq!(failures.take()[MAX_FAILURES..], [denial]);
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
