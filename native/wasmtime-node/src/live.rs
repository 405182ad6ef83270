//! The runs under way, by the number JavaScript gave them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use engine::{CancelToken, CpuShare, Deadline, MemoryGrant};

/// Clones share the runs.
#[derive(Clone, Default)]
pub struct LiveRuns(Arc<Mutex<HashMap<u32, LiveRun>>>);

pub struct LiveRun {
    pub cancel: CancelToken,
    pub deadline: Deadline,
    pub memory_grant: Option<Arc<MemoryGrant>>,
    pub group: String,
    pub family: String,
    pub cpu_share: CpuShare,
}

impl LiveRuns {
    pub fn add(&self, id: u32, run: LiveRun) {
        self.lock().insert(id, run);
    }

    /// A share exists for as long as one of its runs does.
    pub fn cpu_share_of(&self, group: &str, family: &str, workers: usize) -> CpuShare {
        let runs = self.lock();
        if let Some(run) = runs.values().find(|run| run.group == group) {
            return run.cpu_share.clone();
        }
        match runs.values().find(|run| run.family == family) {
            Some(run) => run.cpu_share.for_sibling(workers),
            None => CpuShare::new(workers),
        }
    }

    pub fn grant_memory(&self, id: u32, bytes: usize) {
        let runs = self.lock();
        if let Some(grant) = runs.get(&id).and_then(|run| run.memory_grant.as_ref()) {
            grant.raise(bytes);
        }
    }

    pub fn remove(&self, id: u32) {
        self.lock().remove(&id);
    }

    pub fn cancel(&self, id: u32) {
        if let Some(run) = self.lock().get(&id) {
            run.cancel.cancel();
        }
    }

    /// Infinite for a run that has ended.
    pub fn remaining_ms(&self, id: u32) -> f64 {
        self.lock().get(&id).map_or(f64::INFINITY, |run| {
            run.deadline.remaining_seconds() * 1_000.0
        })
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u32, LiveRun>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
