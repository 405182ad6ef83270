//! What the host gives a guest: the data of one run, and the linkers that name every import a
//! guest may have.
//!
//! Owns the host functions, the memory budget, the deadline and the captured output of one run.
//! Never decides who may run, compiles anything, or talks to Node. It is a crate of its own
//! because instantiating the WASI linkers takes rustc most of a minute.

mod abort;
mod cancel;
mod charge;
mod clocks;
mod deadline;
mod denials;
mod egress;
mod egress_failures;
mod files;
mod grant;
mod heap;
mod http_v1;
mod lift;
mod limiter;
mod linker;
mod log;
mod output;
mod replay;
mod state;
mod struct_json;
mod transition;

pub use cancel::CancelToken;
pub use charge::{Charge, ChargedBytes};
pub use clocks::Clocks;
pub use deadline::{Credit, Deadline, Stop};
pub use denials::{Denial, DenialReports};
pub use egress::{EgressAnswer, EgressRequest, EgressResult, Headers, Outlet, PendingReply, Reply};
pub use egress_failures::{EgressFailure, EgressFailures, Timeout};
pub use grant::MemoryGrant;
pub use heap::{MeteredAllocator, measured, unmetered};
pub use lift::Lift;
pub use limiter::{EGRESS_ALLOWANCE_BYTES, HeldMemory, MemoryBudget, OverBudget};
pub use linker::{component_linker, core_linker, inner_linker, is_known_component_import};
pub use output::{Line, Output, Source, printable};
pub use replay::Replay;
pub use state::{RunConfig, RunState};
pub use transition::MemoryHook;
