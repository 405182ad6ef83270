//! Staggers the starts of a module's runs in a burst.
//!
//! Runs share the workers in time slices, so without this a burst instantiates all of them at once. They
//! finish no sooner, and each takes a pool slot, which keeps megabytes resident from then on.

use std::pin::pin;
use std::time::Duration;

use host::Deadline;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

const RUNS_PER_WORKER: usize = 2;
/// After this much compute time a run lets the next one start, so that a run that loops or sleeps blocks
/// no other. Wall-clock time would let ever more runs start as they slow each other down.
const HEAD_START: Duration = Duration::from_millis(50);
const MAX_WAIT: Duration = Duration::from_secs(1);

/// One per module, so that a burst does not delay other modules.
pub struct StartGate(Semaphore);

impl StartGate {
    #[must_use]
    pub fn new(workers: usize) -> Self {
        Self(Semaphore::new(RUNS_PER_WORKER * workers))
    }

    /// Awaits `run` when it is its turn. The wait ends early if the run is cancelled or past its deadline.
    pub async fn pass<F: Future>(&self, deadline: &Deadline, run: F) -> F::Output {
        let permit = tokio::select! {
            biased;
            permit = self.0.acquire() => permit.ok(),
            _ = deadline.expired() => None,
            () = sleep(MAX_WAIT) => None,
        };
        let mut run = pin!(run);
        while permit.is_some() && deadline.compute() < HEAD_START {
            if let Ok(output) = timeout(HEAD_START, &mut run).await {
                return output;
            }
        }
        drop(permit);
        run.await
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures::FutureExt as _;
    use futures::future::join_all;
    use host::CancelToken;

    use super::*;

    #[tokio::test]
    async fn a_run_waits_until_it_is_cancelled_or_the_head_start_of_others_ends() {
        let gate = StartGate::new(1);
        let deadline = |cancel| Deadline::new(Duration::from_hours(1), None, cancel);
        let cancel = CancelToken::default();
        let (open, cancelled) = (deadline(CancelToken::default()), deadline(cancel.clone()));
        let mut endless = join_all((0..RUNS_PER_WORKER).map(|_| gate.pass(&open, pending::<()>())));
        assert_eq!((&mut endless).now_or_never(), None);

        assert_eq!(gate.pass(&open, ready(1)).now_or_never(), None);
        cancel.cancel();
        assert_eq!(gate.pass(&cancelled, ready(2)).now_or_never(), Some(2));

        open.begin();
        sleep(HEAD_START).await;
        assert!(timeout(2 * HEAD_START, &mut endless).await.is_err());
        assert_eq!(gate.pass(&open, ready(3)).now_or_never(), Some(3));
    }
}
