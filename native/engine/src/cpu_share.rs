//! The CPU share of one group of runs: a platform step or a tenant.
//!
//! Runs share the workers in time slices. Without this, a step with 30 looping runs would get 30 slices
//! for each one of another step. It also staggers a burst, whose runs would finish no sooner if they all
//! started together, and would each keep a pool slot resident from then on.
//!
//! The groups of one family also take turns with each other, so that a module that loops in 20
//! Compositions gets no more time than in one.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use host::Deadline;
use tokio::sync::{Semaphore, SemaphorePermit};

/// After this much compute time, a run goes to the end of its group's queue.
const TURN: Duration = Duration::from_millis(50);

/// Lets as many runs of a group, and of its family, compute as there are workers. A run that sleeps or
/// waits takes no turn. Clones are the same share.
#[derive(Clone)]
pub struct CpuShare {
    group: Arc<Semaphore>,
    family: Arc<Semaphore>,
}

impl CpuShare {
    #[must_use]
    pub fn new(workers: usize) -> Self {
        Self {
            group: Arc::new(Semaphore::new(workers)),
            family: Arc::new(Semaphore::new(workers)),
        }
    }

    /// The share of another group of the same family.
    #[must_use]
    pub fn for_sibling(&self, workers: usize) -> Self {
        Self {
            family: Arc::clone(&self.family),
            ..Self::new(workers)
        }
    }

    /// Awaits `run`, and polls it only during its turns.
    pub async fn run<F: Future>(&self, deadline: &Deadline, run: F) -> F::Output {
        let mut run = pin!(run);
        loop {
            // The group's turn comes first, so that few of its runs are in the family's queue.
            let turns = (
                wait_for_turn(&self.group, deadline).await,
                wait_for_turn(&self.family, deadline).await,
            );
            let mut turn_ends_at = None;
            let output = poll_fn(|cx| match run.as_mut().poll(cx) {
                Poll::Ready(output) => Poll::Ready(Some(output)),
                Poll::Pending if deadline.take_yield() => {
                    let compute = deadline.compute();
                    if compute < *turn_ends_at.get_or_insert(compute + TURN) {
                        Poll::Pending
                    } else {
                        Poll::Ready(None)
                    }
                }
                Poll::Pending => Poll::Ready(None),
            })
            .await;
            drop(turns);
            match output {
                Some(output) => return output,
                None => next_wake().await,
            }
        }
    }
}

/// `None` if the run is cancelled or past its deadline, so that it ends without a turn.
async fn wait_for_turn<'a>(
    turns: &'a Semaphore,
    deadline: &Deadline,
) -> Option<SemaphorePermit<'a>> {
    if let Ok(turn) = turns.try_acquire() {
        return Some(turn);
    }
    deadline.pause();
    tokio::select! {
        biased;
        turn = turns.acquire() => turn.ok(),
        _ = deadline.expired() => None,
    }
}

/// Ends when the task is woken, by a waker that another of its futures has registered.
async fn next_wake() {
    let mut is_woken = false;
    poll_fn(|_| {
        if std::mem::replace(&mut is_woken, true) {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
    .await;
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures::FutureExt as _;
    use host::CancelToken;

    use super::*;

    fn deadline(cancel: CancelToken) -> Deadline {
        Deadline::new(Duration::from_hours(1), None, cancel)
    }

    /// A run that computes forever, and yields at every poll.
    async fn run_loop(share: &CpuShare) {
        let looping = deadline(CancelToken::default());
        looping.begin();
        let ticking = poll_fn(|_| {
            assert!(looping.on_tick().is_ok());
            Poll::<()>::Pending
        });
        share.run(&looping, ticking).await;
    }

    #[tokio::test]
    async fn a_waiting_run_takes_no_turn() {
        let (share, open) = (CpuShare::new(1), deadline(CancelToken::default()));
        let mut waiting = pin!(share.run(&open, pending::<()>()));
        assert_eq!((&mut waiting).now_or_never(), None);

        assert_eq!(share.run(&open, ready(1)).now_or_never(), Some(1));
    }

    #[tokio::test]
    async fn a_looping_run_delays_the_next_until_its_turn_ends_or_that_is_cancelled() {
        let share = CpuShare::new(1);
        let cancel = CancelToken::default();
        let (open, cancelled) = (deadline(CancelToken::default()), deadline(cancel.clone()));
        let mut endless = pin!(run_loop(&share));
        assert_eq!((&mut endless).now_or_never(), None);

        assert_eq!(share.run(&open, ready(1)).now_or_never(), None);
        cancel.cancel();
        assert_eq!(share.run(&cancelled, ready(2)).now_or_never(), Some(2));

        std::thread::sleep(TURN);
        assert_eq!((&mut endless).now_or_never(), None);
        assert_eq!(share.run(&open, ready(3)).now_or_never(), Some(3));
    }

    #[tokio::test]
    async fn a_sibling_waits_for_one_turn_of_a_looping_group() {
        let share = CpuShare::new(1);
        let (sibling, open) = (share.for_sibling(1), deadline(CancelToken::default()));
        let mut endless = pin!(run_loop(&share));
        let mut same_group = pin!(share.run(&open, ready(1)));
        let mut other_group = pin!(sibling.run(&open, ready(2)));
        assert_eq!((&mut endless).now_or_never(), None);
        assert_eq!((&mut same_group).now_or_never(), None);
        assert_eq!((&mut other_group).now_or_never(), None);

        std::thread::sleep(TURN);
        assert_eq!((&mut endless).now_or_never(), None);

        assert_eq!((&mut same_group).now_or_never(), None);
        assert_eq!(other_group.now_or_never(), Some(2));
    }
}
