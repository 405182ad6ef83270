//! Where artifacts come from, and the files they are written to.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::sync::Arc;

use engine::{CpuLevel, ModuleKind, compiler_config, published_config, quick_compiler_config};
use serde::Serialize;
use sha2::{Digest as _, Sha256};
use wasmtime::{CacheStore, Engine};

use crate::Refusal;

/// Ten times as quick as the levels above it, which make little less of machine code.
const ZSTD_LEVEL: i32 = 3;
/// 8 MiB, more than that level uses.
const MAX_WINDOW_LOG: u32 = 23;

/// What code is made for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// To run here, as quickly as this processor can.
    Here,
    /// To be had soon.
    Soon,
    /// To run wherever there is such a processor.
    Elsewhere(CpuLevel),
}

/// An engine that compiles. With `functions` it need not compile again what another module has as well.
pub(crate) fn engine(
    stack_limit_bytes: usize,
    purpose: Purpose,
    functions: Option<Arc<dyn CacheStore>>,
) -> wasmtime::Result<Engine> {
    let mut config = match purpose {
        Purpose::Here => compiler_config(stack_limit_bytes),
        Purpose::Soon => quick_compiler_config(stack_limit_bytes),
        Purpose::Elsewhere(level) => published_config(stack_limit_bytes, level)?,
    };
    if let Some(functions) = functions {
        config.enable_incremental_compilation(functions)?;
    }
    Engine::new(&config)
}

/// `module` is the core module of an inner one.
pub(crate) fn compile(
    module: &[u8],
    engine: &Engine,
    kind: ModuleKind,
) -> Result<Vec<u8>, Refusal> {
    compile_within(module, engine, kind, max_artifact_bytes(module.len()))
}

/// A snapshot's memory image includes the gaps between its data, so its limit also counts the module.
pub(crate) fn compile_snapshot(
    state: &[u8],
    module_bytes: usize,
    engine: &Engine,
) -> Result<Vec<u8>, Refusal> {
    let max_bytes = max_artifact_bytes(state.len().max(module_bytes));
    compile_within(state, engine, ModuleKind::Core, max_bytes)
}

fn compile_within(
    module: &[u8],
    engine: &Engine,
    kind: ModuleKind,
    max_bytes: usize,
) -> Result<Vec<u8>, Refusal> {
    let artifact = match kind {
        ModuleKind::Core | ModuleKind::Inner => engine.precompile_module(module),
        ModuleKind::Component => engine.precompile_component(module),
    }
    .map_err(|error| Refusal {
        code: "invalid",
        message: format!("{error:#}").replace('\n', " "),
    })?;
    if artifact.len() > max_bytes {
        return Err(Refusal {
            code: "invalid",
            message: format!(
                "its compiled form has {} bytes, expected at most {max_bytes}",
                artifact.len()
            ),
        });
    }
    Ok(artifact)
}

/// Real modules compile to two to four times their size. Nested instances can make a few kilobytes
/// into megabytes of code, and of memory of the server that maps it.
fn max_artifact_bytes(module_bytes: usize) -> usize {
    (1 << 20) + 16 * module_bytes
}

/// Machine code before it was packed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Code {
    digest: String,
    size_bytes: usize,
}

/// Writes an artifact packed with zstd, and says what was packed.
pub(crate) fn pack(artifact: &[u8], path: &Path) -> Result<Code, Refusal> {
    let write = || -> io::Result<()> {
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)?;
        let mut encoder = zstd::Encoder::new(file, ZSTD_LEVEL)?;
        encoder.set_pledged_src_size(Some(artifact.len() as u64))?;
        encoder.include_contentsize(true)?;
        encoder.write_all(artifact)?;
        encoder.finish().map(drop)
    };
    write().map_err(|error| Refusal {
        code: "write",
        message: format!("cannot write the packed artifact: {error}"),
    })?;
    Ok(Code {
        digest: name_of(&Sha256::digest(artifact)),
        size_bytes: artifact.len(),
    })
}

fn name_of(hash: &[u8]) -> String {
    format!("sha256:{}", engine::hex(hash))
}

/// Writes what [`pack`] has packed to a new file, unless it has become anything else.
pub(crate) fn unpack(
    packed: &Path,
    path: &Path,
    digest: &str,
    size_bytes: u64,
) -> Result<(), Refusal> {
    let mut hash = Sha256::new();
    let mut write = || -> io::Result<u64> {
        let mut file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)?;
        let mut decoder = zstd::Decoder::new(File::open(packed)?)?;
        decoder.window_log_max(MAX_WINDOW_LOG)?;
        // One more byte than there should be tells that it is too long.
        let mut left = decoder.take(size_bytes + 1);
        let mut chunk = vec![0; 1 << 20];
        let mut written = 0;
        loop {
            match left.read(&mut chunk)? {
                0 => return Ok(written),
                read => {
                    hash.update(&chunk[..read]);
                    file.write_all(&chunk[..read])?;
                    written += read as u64;
                }
            }
        }
    };
    let written = write().map_err(|error| Refusal {
        code: "io",
        message: format!("cannot unpack the code: {error}"),
    })?;
    if written == size_bytes && digest == name_of(&hash.finalize()) {
        return Ok(());
    }
    Err(Refusal {
        code: "invalid",
        message: "the code is not what was signed".to_owned(),
    })
}

/// Writes to the first path that takes it. Says why that was the second.
pub(crate) fn store(
    artifact: &[u8],
    path: &Path,
    spare_path: Option<&Path>,
) -> Result<Option<String>, Refusal> {
    let Err(error) = write(artifact, path) else {
        return Ok(None);
    };
    let reason = format!("cannot write the artifact: {error}");
    let refusal = |message| Refusal {
        code: "write",
        message,
    };
    let Some(spare_path) = spare_path else {
        return Err(refusal(reason));
    };
    let write_there = || {
        if let Some(directory) = spare_path.parent() {
            DirBuilder::new().mode(0o700).create(directory)?;
        }
        write(artifact, spare_path)
    };
    match write_there() {
        Ok(()) => Ok(Some(reason)),
        Err(error) => Err(refusal(format!(
            "{reason}; nor in the temporary directory: {error}"
        ))),
    }
}

/// Leaves nothing that is not whole: a disk that is full needs the room.
fn write(artifact: &[u8], path: &Path) -> io::Result<()> {
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    // Some systems have no room only when they are to keep it.
    let written = file.write_all(artifact).and_then(|()| file.sync_all());
    if written.is_err() {
        let _ = std::fs::remove_file(path);
    }
    written
}
