//! `wasmtime-compile unzstd <max-output-bytes>`: decompresses an untrusted zstd stream from stdin to stdout.
//!
//! On failure it prints the reason to stderr and exits with [`EXIT_INVALID`] if the stream is at fault,
//! otherwise with 1. The parent counts the output and kills this process at the limit; the argument only
//! scales the limits on work.

use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::os::fd::AsFd as _;
use std::process::ExitCode;

use zstd::zstd_safe::zstd_sys::ZSTD_ErrorCode;
use zstd::zstd_safe::{DCtx, DParameter, ErrorCode, InBuffer, OutBuffer, get_error_name};

use crate::limits;

/// Also in `src/loader/oci/archives/unzstd.ts`.
const EXIT_INVALID: u8 = 3;
/// 8 MiB, the window that RFC 8878 recommends every decoder to support.
const MAX_WINDOW_LOG: u32 = 23;
const MAX_BLOCK_BYTES: usize = 128 << 10;
/// The magic number and the frame header descriptor.
const FRAME_PREFIX_BYTES: usize = 5;
const ADDRESS_SPACE_BYTES: u64 = 128 << 20;
/// A backstop: the limits on output and steps end a hostile stream much earlier.
const BASE_CPU_SECONDS: u64 = 20;
const OUTPUT_BYTES_PER_CPU_SECOND: u64 = 32 << 20;
/// A step decodes one block or one part of a frame header. Steps are limited because a block can cost
/// time without producing output.
const BASE_STEPS: u64 = 4_000;
const OUTPUT_BYTES_PER_STEP: u64 = 4 << 10;

enum Failure {
    /// The stream is corrupt or exceeds a limit.
    Invalid(String),
    /// Anything that is not the stream's fault.
    Internal(String),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Internal(error.to_string())
    }
}

impl From<ErrorCode> for Failure {
    fn from(code: ErrorCode) -> Self {
        // libzstd returns its error codes negated.
        let is = |known: ZSTD_ErrorCode| code.wrapping_neg() == known as usize;
        if is(ZSTD_ErrorCode::ZSTD_error_memory_allocation) {
            Self::Internal(get_error_name(code).to_owned())
        } else if is(ZSTD_ErrorCode::ZSTD_error_frameParameter_windowTooLarge) {
            let max_bytes = 1_u64 << MAX_WINDOW_LOG;
            Self::Invalid(format!("its window is larger than {max_bytes} bytes"))
        } else {
            Self::Invalid(get_error_name(code).to_lowercase())
        }
    }
}

pub(crate) fn main(max_output_bytes: Option<String>) -> ExitCode {
    let (code, reason) = match run(max_output_bytes) {
        Ok(()) => return ExitCode::SUCCESS,
        Err(Failure::Invalid(reason)) => (ExitCode::from(EXIT_INVALID), reason),
        Err(Failure::Internal(reason)) => (ExitCode::FAILURE, reason),
    };
    eprintln!("{reason}");
    code
}

fn run(max_output_bytes: Option<String>) -> Result<(), Failure> {
    let max_output_bytes: u64 = max_output_bytes
        .and_then(|argument| argument.parse().ok())
        .ok_or_else(|| Failure::Internal("expected the output limit in bytes".to_owned()))?;
    let cpu_seconds = BASE_CPU_SECONDS + max_output_bytes / OUTPUT_BYTES_PER_CPU_SECOND;
    limits::apply(cpu_seconds, ADDRESS_SPACE_BYTES, false)
        .map_err(|error| Failure::Internal(format!("cannot limit {error}")))?;
    // `io::stdout()` itself is line-buffered.
    let stdout = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    let mut output = BufWriter::with_capacity(MAX_BLOCK_BYTES, stdout);
    let max_steps = BASE_STEPS + max_output_bytes / OUTPUT_BYTES_PER_STEP;
    let result = decompress(&mut io::stdin().lock(), &mut output, max_steps);
    output.flush()?;
    result
}

/// Gives libzstd exactly the bytes that it asks for, so the result does not depend on how the pipe splits
/// the input. `zstd::Decoder` passes on whatever has arrived, and libzstd skips the window check for a
/// small frame that arrives in one piece.
fn decompress(
    input: &mut impl Read,
    output: &mut impl Write,
    max_steps: u64,
) -> Result<(), Failure> {
    let mut context = DCtx::create();
    context.set_parameter(DParameter::WindowLogMax(MAX_WINDOW_LOG))?;
    let mut compressed = Vec::new();
    let mut block = Vec::with_capacity(MAX_BLOCK_BYTES);
    // 0 between frames.
    let mut wanted_bytes = 0;
    for _ in 0..max_steps {
        let read_bytes = match wanted_bytes {
            0 => FRAME_PREFIX_BYTES,
            // A skippable frame asks for all of its content.
            _ => DCtx::in_size().min(wanted_bytes),
        };
        compressed.clear();
        if input.take(read_bytes as u64).read_to_end(&mut compressed)? == 0 {
            return match wanted_bytes {
                0 => Ok(()),
                _ => Err(Failure::Invalid("it is truncated".to_owned())),
            };
        }
        let mut source = InBuffer::around(&compressed);
        while source.pos() < compressed.len() {
            block.clear();
            wanted_bytes =
                context.decompress_stream(&mut OutBuffer::around(&mut block), &mut source)?;
            output.write_all(&block)?;
        }
    }
    Err(Failure::Invalid("it has too many blocks".to_owned()))
}
