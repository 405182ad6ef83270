//! Predicts for the CLI whether a server would keep a Go module's snapshot and its warm-up.

use std::time::Duration;

use super::starter::Starter;
use super::{SnapshotBounds, start_for_snapshot, warm_up, within_time};
use crate::module::{CompiledModule, Linked};
use crate::sandbox::Sandbox;

const DECLINED: &str = "it is granted environment variables or /tmp, and uses them before its snapshot, or does not opt in because its adapter is older (see docs/go.md)";

impl Sandbox {
    /// Starts a Go module twice to find out why a server would run it without a snapshot. `None` if it
    /// would have one, or is not a Go module.
    pub async fn why_no_snapshot(
        &self,
        module: &CompiledModule,
        bounds: &SnapshotBounds,
        step_env: &[(String, String)],
        granted_env: &[(String, String)],
        private_tmp: bool,
    ) -> Option<String> {
        let starter = starter_for(module, bounds, step_env)?;
        let _ticking = self.activate();
        let instance = match start_for_snapshot(&starter, None).await {
            Ok((instance, _)) => instance,
            Err(reason) => return Some(reason),
        };
        let has_grants = private_tmp || !granted_env.is_empty();
        let declines = has_grants && !starter.resumes(instance, granted_env, private_tmp).await;
        declines.then(|| DECLINED.to_owned())
    }

    /// Why a server would discard `request`, or else the module's own sample, as a warm-up request. `None`
    /// if it would keep it, or if there is none.
    pub async fn why_no_warm_up(
        &self,
        module: &CompiledModule,
        bounds: &SnapshotBounds,
        step_env: &[(String, String)],
        request: Option<Vec<u8>>,
    ) -> Option<String> {
        let starter = starter_for(module, bounds, step_env)?;
        let _ticking = self.activate();
        // A module that has no snapshot has no warm-up to discard.
        let mut instance = starter.start(Duration::ZERO, None).await.ok()?;
        let check = async {
            let sample = match request {
                Some(sample) => sample,
                None => instance.warm_up_request().await?,
            };
            drop(instance);
            if !sample.is_empty() {
                warm_up::verified_request(&starter, sample).await?;
            }
            Ok(())
        };
        within_time(check).await.err()
    }

    /// Whether it is a Go module that can have a snapshot, and supplies no warm-up request for it.
    pub async fn lacks_warm_up_request(
        &self,
        module: &CompiledModule,
        bounds: &SnapshotBounds,
        step_env: &[(String, String)],
    ) -> bool {
        let Some(starter) = starter_for(module, bounds, step_env) else {
            return false;
        };
        let _ticking = self.activate();
        let Ok(mut instance) = starter.start(Duration::ZERO, None).await else {
            return false;
        };
        let sample = instance.warm_up_request().await;
        sample.is_ok_and(|sample| sample.is_empty())
    }
}

/// `None` if it is not a Go module.
fn starter_for<'a>(
    module: &CompiledModule,
    bounds: &'a SnapshotBounds,
    env: &'a [(String, String)],
) -> Option<Starter<'a>> {
    let Some(Linked::Core(pre)) = module.linked().filter(|_| module.is_go()) else {
        return None;
    };
    let pre = pre.clone();
    Some(Starter { pre, bounds, env })
}
