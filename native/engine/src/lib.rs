//! The sandbox without Node: configuration, structural pre-check, artifacts, snapshots, runs.
//!
//! Owns what a compiled module is and how one run of it begins and ends. Never decides who may
//! run, never fetches anything, and knows nothing of JavaScript. The compiler program and the
//! addon share it, so both agree on every setting that changes machine code.

mod artifact;
mod call;
mod config;
mod core_pre;
mod cpu;
mod cpu_share;
mod failure;
mod hooks;
mod idle_slots;
mod inner;
mod link;
mod module;
mod one_call;
mod page_cache;
mod precheck;
mod request_hash;
mod request_schema;
mod response;
mod run;
mod sandbox;
mod sections;
mod snapshot;
mod source;
mod split;
mod ticker;
mod unmetered;
mod wire;

pub use artifact::{ArtifactKey, Trust, seal};
pub use config::{
    EngineConfig, WASMTIME_VERSION, compatibility_hash, compiler_config, published_config,
    quick_compiler_config,
};
pub use cpu::CpuLevel;
pub use cpu_share::CpuShare;
pub use failure::{Failure, FailureKind, LoadError};
pub use host::{
    CancelToken, Charge, ChargedBytes, Deadline, EGRESS_ALLOWANCE_BYTES, EgressAnswer,
    EgressFailure, EgressRequest, EgressResult, Headers, Line, MemoryGrant, MeteredAllocator,
    Outlet, PendingReply, Replay, Reply, Source, Timeout, measured,
};
pub use inner::{InnerModule, inner_module};
pub use link::link_statically;
pub use module::{CompiledModule, Copied};
pub use one_call::without_post_return;
pub use precheck::{MAX_BODY_BYTES, ModuleKind, Precheck, precheck};
pub use request_hash::{RequestHashes, hash_request};
pub use run::{Report, RunOptions, SnapshotMiss};
pub use sandbox::Sandbox;
pub use sections::bytes_in;
pub use snapshot::{
    Snapshot, SnapshotBounds, is_from_go, mark_if_go, prepare_for_snapshots, take_snapshot,
};
pub use source::{SourceError, hex, read_module};
pub use split::{SplitComponent, append_state, split_component};
