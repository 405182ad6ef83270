//! The outcome of a run, as it crosses to JavaScript.

use engine::{Line, Report, SnapshotMiss, Source};
use napi::bindgen_prelude::{Buffer, BufferSlice, ToNapiValue};
use napi::{Env, sys};
use napi_derive::napi;

use crate::egress::RequestFailure;

/// Up to this size copying is cheaper than handing over memory that V8 must track and give back.
const COPY_BYTES: usize = 64 << 10;
/// A run that held less host memory needs no report for it; `memory-release.ts` would ignore one.
const REPORTED_HOST_BYTES: usize = 4 << 20;

/// The arguments of the completion callback; see `RunDone` of native.ts.
pub struct Completion {
    pub id: u32,
    pub report: Report,
    /// The peak of the run's memory grant.
    pub needed_bytes: usize,
}

impl Completion {
    /// A run that only answered has no report.
    pub fn into_arguments(self) -> (u32, Response, Option<RunReport>, f64, f64, f64) {
        let Report {
            answer,
            lines,
            dropped_lines,
            compute,
            peak_memory_bytes,
            peak_host_bytes,
            memory_denials,
            tmp_denial,
            denial_reports,
            egress_failures,
            attempted_egress,
            is_repeatable,
            snapshot_miss,
        } = self.report;
        let (response, failure) = match answer {
            Ok(bytes) => (Some(bytes), None),
            Err(failure) => (None, Some(failure)),
        };
        let plain = failure.is_none()
            && lines.is_empty()
            && dropped_lines == 0
            && memory_denials == 0
            && tmp_denial.is_none()
            && denial_reports.denials.is_empty()
            && !attempted_egress
            && snapshot_miss.is_none()
            && peak_host_bytes < REPORTED_HOST_BYTES;
        let report = (!plain).then(|| RunReport {
            failure: failure.map(|failure| RunFailure {
                kind: failure.kind.name().to_owned(),
                detail: failure.detail,
                backtrace: failure.backtrace,
            }),
            lines: lines.into_iter().map(GuestLine::from).collect(),
            dropped_lines: as_number(dropped_lines),
            peak_host_bytes: as_number(peak_host_bytes as u64),
            memory_denials,
            tmp_denial: tmp_denial.map(str::to_owned),
            reported_denials: denial_reports
                .denials
                .into_iter()
                .map(|denial| ReportedDenial {
                    feature: denial.feature,
                    reason: denial.reason,
                })
                .collect(),
            strict_features: denial_reports.strict_features,
            egress_failures: egress_failures.into_iter().map(Into::into).collect(),
            attempted_egress,
            is_repeatable,
            snapshot_miss: snapshot_miss.map(|miss| {
                match miss {
                    SnapshotMiss::Unavailable => "unavailable",
                    SnapshotMiss::Disabled => "disabled",
                    SnapshotMiss::Grants => "grants",
                    SnapshotMiss::Memory => "memory",
                }
                .to_owned()
            }),
        });
        (
            self.id,
            Response(response),
            report,
            as_number(self.needed_bytes as u64),
            as_number(peak_memory_bytes as u64),
            compute.as_secs_f64() * 1_000.0,
        )
    }
}

#[allow(clippy::cast_precision_loss)]
pub(crate) fn as_number(count: u64) -> f64 {
    count as f64
}

/// Response bytes as a `Buffer`, or `null`.
pub struct Response(Option<Vec<u8>>);

impl ToNapiValue for Response {
    unsafe fn to_napi_value(env: sys::napi_env, response: Self) -> napi::Result<sys::napi_value> {
        // SAFETY: `env` is the live environment that napi calls us with, in both arms.
        unsafe {
            match response.0 {
                Some(bytes) if bytes.len() <= COPY_BYTES => {
                    let copy = BufferSlice::copy_from(&Env::from_raw(env), &bytes)?;
                    ToNapiValue::to_napi_value(env, &copy)
                }
                bytes => ToNapiValue::to_napi_value(env, bytes.map(Buffer::from)),
            }
        }
    }
}

/// `RunReport` of native.ts.
#[napi(object)]
pub struct RunReport {
    pub failure: Option<RunFailure>,
    pub lines: Vec<GuestLine>,
    pub dropped_lines: f64,
    pub peak_host_bytes: f64,
    pub memory_denials: u32,
    pub tmp_denial: Option<String>,
    pub reported_denials: Vec<ReportedDenial>,
    pub strict_features: String,
    pub egress_failures: Vec<RequestFailure>,
    pub attempted_egress: bool,
    pub is_repeatable: bool,
    pub snapshot_miss: Option<String>,
}

/// `ReportedDenial` of native.ts.
#[napi(object)]
pub struct ReportedDenial {
    pub feature: String,
    pub reason: String,
}

/// `RunFailure` of native.ts.
#[napi(object)]
pub struct RunFailure {
    pub kind: String,
    pub detail: String,
    pub backtrace: String,
}

/// `GuestLine` of native.ts.
#[napi(object)]
pub struct GuestLine {
    pub source: String,
    pub message: String,
    pub pairs: Vec<Vec<String>>,
}

impl From<Line> for GuestLine {
    fn from(line: Line) -> Self {
        Self {
            source: match line.source {
                Source::Debug => "debug",
                Source::Info => "info",
                Source::Warn => "warn",
                Source::Error => "error",
                Source::Stdout => "stdout",
                Source::Stderr => "stderr",
            }
            .to_owned(),
            message: line.message,
            pairs: line
                .pairs
                .into_iter()
                .map(|(key, value)| vec![key, value])
                .collect(),
        }
    }
}
