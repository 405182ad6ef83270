//! Guests' requests on their way to JavaScript, which asks the servers, and back.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use engine::{
    Charge, ChargedBytes, EgressAnswer, EgressFailure, EgressRequest, EgressResult, Headers,
    Outlet, PendingReply, Reply, Timeout,
};
use napi::Status;
use napi::bindgen_prelude::{Either, FnArgs, Uint8Array};
use napi::threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode};
use napi_derive::napi;
use tokio::sync::oneshot;

use crate::report::as_number;

const CLOSED: &str = "the runtime is shutting down";

/// `NativeRequest` of native.ts.
#[napi(object)]
pub struct Request {
    pub method: String,
    pub url: String,
    pub headers: Vec<Vec<String>>,
    pub has_body: bool,
    pub follow_redirects: bool,
    pub timeout_ms: Option<u32>,
    pub timeouts: PhaseTimeouts,
}

/// `PhaseTimeouts` of ports.ts.
#[napi(object)]
pub struct PhaseTimeouts {
    pub connect_ms: Option<i32>,
    pub first_byte_ms: Option<i32>,
    pub between_bytes_ms: Option<i32>,
}

/// Rounds up. A duration that overflows Node's timers is no timeout.
fn milliseconds(duration: Option<Duration>) -> Option<i32> {
    i32::try_from(duration?.as_nanos().div_ceil(1_000_000)).ok()
}

/// `RequestFailure` of ports.ts.
#[napi(object)]
pub struct RequestFailure {
    pub error: String,
    pub summary: String,
    pub after_redirect: bool,
    pub is_denial: Option<bool>,
    /// Set only on the way from JavaScript.
    pub timeout: Option<String>,
}

impl From<EgressFailure> for RequestFailure {
    fn from(failure: EgressFailure) -> Self {
        Self {
            error: failure.message,
            summary: failure.summary,
            after_redirect: failure.after_redirect,
            is_denial: failure.is_denial.then_some(true),
            timeout: None,
        }
    }
}

/// `NativeAnswer` of native.ts.
#[napi(object)]
pub struct Answer {
    pub failure: Option<RequestFailure>,
    pub status: u32,
    pub headers: Vec<Vec<String>>,
    pub body: Uint8Array,
}

/// A request or the size of its body, the run it is of, and the number to answer it by.
pub struct Question {
    run: u32,
    number: u32,
    part: Part,
}

enum Part {
    Head(EgressRequest),
    /// The size of a body that is ready for [`Questions::take_body`].
    BodyBytes(usize),
}

pub type AskArguments = FnArgs<(u32, u32, Either<Request, f64>)>;
/// Weak, as the callback for runs that are done.
pub type Ask = ThreadsafeFunction<Question, (), AskArguments, Status, false, true>;

impl Question {
    pub fn into_arguments(self) -> (u32, u32, Either<Request, f64>) {
        let part = match self.part {
            Part::Head(request) => Either::A(request.into()),
            Part::BodyBytes(bytes) => Either::B(as_number(bytes as u64)),
        };
        (self.run, self.number, part)
    }
}

impl From<EgressRequest> for Request {
    fn from(request: EgressRequest) -> Self {
        let headers = request.headers.into_iter().map(|(name, value)| {
            // A character for each byte.
            vec![name, value.into_iter().map(char::from).collect()]
        });
        Self {
            method: request.method,
            url: request.url,
            headers: headers.collect(),
            has_body: request.has_body,
            follow_redirects: request.follow_redirects,
            timeout_ms: request.timeout_ms,
            timeouts: PhaseTimeouts {
                connect_ms: milliseconds(request.options.connect_timeout),
                first_byte_ms: milliseconds(request.options.first_byte_timeout),
                between_bytes_ms: milliseconds(request.options.between_bytes_timeout),
            },
        }
    }
}

/// What JavaScript has been asked, by number. Clones share it.
#[derive(Clone)]
pub struct Questions {
    ask: Arc<Ask>,
    open: Arc<Open>,
}

#[derive(Default)]
struct Open {
    last: AtomicU32,
    /// Not a hash map: one run would be charged for growing a table that others have filled.
    waiting: Mutex<BTreeMap<u32, Waiting>>,
}

/// A request that JavaScript has not answered. It stays charged when the guest abandons it.
struct Waiting {
    run: u32,
    /// `None` while the guest writes the body.
    reply: Option<oneshot::Sender<Reply>>,
    /// The finished request body, until JavaScript takes it.
    body: Vec<u8>,
    charge: Charge,
}

impl Open {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u32, Waiting>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Questions {
    pub fn new(ask: Ask) -> Self {
        Self {
            ask: Arc::new(ask),
            open: Arc::default(),
        }
    }

    /// One run's way out.
    pub fn outlet_of(&self, run: u32) -> Arc<dyn Outlet> {
        Arc::new(RunOutlet {
            run,
            questions: self.clone(),
        })
    }

    /// Nothing happens when nobody waits any more.
    pub fn answer(&self, number: u32, answer: Answer) {
        let waiting = self.open.lock().remove(&number);
        if let Some(Waiting {
            reply: Some(reply),
            charge,
            ..
        }) = waiting
        {
            let _ = reply.send(Reply::Done(result_of(answer, charge)));
        }
    }

    /// Lets the guest write the body of a request.
    pub fn request_body(&self, number: u32) {
        let taken = |waiting: &mut Waiting| Some((waiting.run, waiting.reply.take()?));
        let Some((run, reply)) = self.open.lock().get_mut(&number).and_then(taken) else {
            return;
        };
        let questions = self.clone();
        let send = move |body| questions.send_body(run, number, body);
        let _ = reply.send(Reply::Continue(Box::new(send)));
    }

    /// Copies a request's body into `target` and frees it. A body that JavaScript received as a
    /// buffer would be freed only by garbage collection, long after its charge has ended.
    ///
    /// Returns false if the run has ended, or if `target` does not have the size of the body.
    pub fn take_body(&self, number: u32, target: &mut [u8]) -> bool {
        let take = |waiting: &mut Waiting| std::mem::take(&mut waiting.body);
        let body = self.open.lock().get_mut(&number).map(take);
        let Some(body) = body.filter(|body| body.len() == target.len()) else {
            return false;
        };
        target.copy_from_slice(&body);
        true
    }

    /// Returns the run memory that the run then needs. `None` when the run is over its budget,
    /// which fails it, or has ended.
    pub fn charge(&self, number: u32, bytes: usize) -> Option<usize> {
        let mut waiting = self.open.lock();
        let charge = &mut waiting.get_mut(&number)?.charge;
        charge.add(bytes).ok()?;
        Some(charge.needed_bytes())
    }

    fn send_body(&self, run: u32, number: u32, body: ChargedBytes) -> PendingReply {
        let (body, charge) = body.into_parts();
        let part = Part::BodyBytes(body.len());
        let (sender, reply) = oneshot::channel();
        if let Some(waiting) = self.open.lock().get_mut(&number) {
            waiting.reply = Some(sender);
            waiting.body = body;
            waiting.charge.merge(charge);
        }
        self.send(run, number, part, reply)
    }

    fn send(
        &self,
        run: u32,
        number: u32,
        part: Part,
        reply: oneshot::Receiver<Reply>,
    ) -> PendingReply {
        let question = Question { run, number, part };
        if self
            .ask
            .call(question, ThreadsafeFunctionCallMode::NonBlocking)
            != Status::Ok
        {
            self.open.lock().remove(&number);
        }
        let closed = |_| Reply::Done(Err(EgressFailure::new(CLOSED)));
        Box::pin(async move { reply.await.unwrap_or_else(closed) })
    }
}

struct RunOutlet {
    run: u32,
    questions: Questions,
}

impl Outlet for RunOutlet {
    fn ask(&self, request: EgressRequest, charge: Charge) -> PendingReply {
        let Self { run, questions } = self;
        let number = questions.open.last.fetch_add(1, Ordering::Relaxed);
        let (sender, reply) = oneshot::channel();
        let waiting = Waiting {
            run: *run,
            reply: Some(sender),
            body: Vec::new(),
            charge,
        };
        questions.open.lock().insert(number, waiting);
        questions.send(*run, number, Part::Head(request), reply)
    }
}

impl Drop for RunOutlet {
    /// JavaScript does not answer the requests that reach it after their run has ended.
    fn drop(&mut self) {
        let mut waiting = self.questions.open.lock();
        waiting.retain(|_, waiting| waiting.run != self.run);
    }
}

fn result_of(answer: Answer, charge: Charge) -> EgressResult {
    if let Some(failure) = answer.failure {
        return Err(EgressFailure {
            message: failure.error,
            summary: failure.summary,
            after_redirect: failure.after_redirect,
            is_denial: failure.is_denial == Some(true),
            timeout: match failure.timeout.as_deref() {
                Some("connect") => Some(Timeout::Connect),
                Some("read") => Some(Timeout::Read),
                _ => None,
            },
        });
    }
    Ok(EgressAnswer {
        status: u16::try_from(answer.status).unwrap_or(0),
        headers: headers_of(answer.headers),
        body: charge
            .replace_with_copy(&answer.body)
            .map_err(|error| EgressFailure::new(&error.to_string()))?,
    })
}

fn headers_of(headers: Vec<Vec<String>>) -> Headers {
    headers
        .into_iter()
        .filter_map(|pair| {
            let [name, value] = <[String; 2]>::try_from(pair).ok()?;
            let value = value.chars().map(|c| u8::try_from(c).unwrap_or(b'?'));
            Some((name, value.collect()))
        })
        .collect()
}
