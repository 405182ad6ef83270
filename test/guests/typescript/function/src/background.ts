/** Work that fails or stays unfinished outside the main call. `add` adds a result to the response. */
type Case = (add: (message: string) => void) => unknown;

function fail(): never {
  throw new Error("no region");
}
const reject = async () => fail();
const sleep = (ms = 1) => new Promise((resolve) => setTimeout(resolve, ms));
const ignore = () => undefined;

/** Runs `callback` after that many microtasks. */
async function after(count: number, callback: () => void) {
  for (let index = 0; index < count; index++) await null;
  callback();
}

function dispatchTo(listener: Parameters<EventTarget["addEventListener"]>[1]) {
  const target = new EventTarget();
  target.addEventListener("change", listener);
  target.dispatchEvent(new Event("change"));
}

const failingStream = () => new ReadableStream({ pull: fail });

export const background: Record<string, Case> = {
  asyncFunction: () => void reject(),
  afterMicrotasks: () => void after(1_000, fail),
  beforeAwait: () => (reject(), sleep()),
  forEach: () => [1, 2].forEach(reject),
  promiseReject: () => void Promise.reject(new Error("no region")),
  executor: () => void new Promise(fail),
  asyncExecutor: () => new Promise(reject),
  thenCallback: () => void Promise.resolve().then(fail),
  thenWithoutCatch: () => void reject().then(ignore),
  thenable: () => void Promise.resolve({ then: fail }),
  finally: () => void reject().finally(ignore),
  all: () => void Promise.all([reject()]),
  race: () => void Promise.race([reject()]),
  any: () => void Promise.any([reject()]),
  asyncGenerator() {
    void (async function* () {
      yield fail();
    })().next();
  },
  subclass: () => void class extends Promise<never> {}.reject("no region"),
  undefinedReason: () => void Promise.reject(),
  unprintableReason: () => void Promise.reject(Object.create(null)),
  builtIn: () => void crypto.subtle.digest("none", new Uint8Array()),
  pipeTo: () => void failingStream().pipeTo(new WritableStream()),
  oneOfTwoHandled() {
    const first = reject();
    reject();
    return first.catch(ignore);
  },

  async handled(add) {
    await Promise.allSettled([reject(), reject()]);
    await Promise.all([reject(), reject()]).catch(ignore);
    await Promise.any([reject(), null]);
    await Promise.race([null, sleep().then(fail)]);
    const rejected = reject();
    await after(10, ignore);
    await rejected.catch(ignore);
    await sleep(5);
    add("main");
  },
  async handledBuiltIns(add) {
    const gunzip = () => new DecompressionStream("gzip");
    const released = new ReadableStream().getReader();
    released.releaseLock();
    new WritableStream().getWriter().releaseLock();
    const outcomes = await Promise.allSettled([
      failingStream().getReader().read(),
      failingStream().tee()[0].getReader().read(),
      failingStream().pipeTo(new WritableStream()),
      failingStream().pipeThrough(new TransformStream()).getReader().read(),
      new Blob(["text"]).stream().pipeThrough(gunzip()).getReader().read(),
      new WritableStream({ write: fail }).getWriter().write("text"),
      new Response("{").json(),
      fetch("not a URL"),
      crypto.subtle.digest("none", new Uint8Array()),
    ]);
    add(outcomes.map(({ status }) => status[0]).join(""));
  },
  async handledPipeWrite(add) {
    const destination = new WritableStream({ write: fail });
    const source = new ReadableStream({ pull: (to) => to.enqueue("text") });
    await source.pipeTo(destination).catch(() => add("handled"));
  },
  async handledAfterTimer(add) {
    const rejected = reject();
    await sleep();
    await rejected.catch(() => add("handled"));
  },

  setTimeout: () => (setTimeout(fail), sleep(5)),
  dueTimer: () => void setTimeout(fail, 1),
  asyncTimer: () => void setTimeout(reject),
  setInterval: () => (setInterval(fail, 1), sleep(3_600_000)),
  setImmediate: () => void setImmediate(() => setImmediate(fail)),
  queueMicrotask: () => queueMicrotask(fail),
  nextTick: () => process.nextTick(fail),
  listener: () => dispatchTo(fail),
  listenerObject: () => dispatchTo({ handleEvent: fail }),
  asyncListener: () => dispatchTo(reject),
  onabort() {
    const controller = new AbortController();
    controller.signal.onabort = fail;
    controller.abort();
  },
  timeoutSignal() {
    AbortSignal.timeout(1).addEventListener("abort", fail);
    return sleep(5);
  },
  async workingCallbacks(add) {
    const target = new EventTarget();
    const removed = () => add("removed");
    function listener(this: unknown, { type }: Event) {
      add(`${type} ${this === target}`);
    }
    for (const each of [removed, listener, listener])
      target.addEventListener("error", each);
    target.removeEventListener("error", removed);
    target.dispatchEvent(new Event("error"));
    new EventTarget().dispatchEvent(new Event("error"));
    clearTimeout(setTimeout(fail));
    add(await new Promise((resolve) => setTimeout(resolve, 1, "argument")));
  },

  exit: () => process.exit(0),
  caughtExit: () => after(1, () => process.exit(0)).catch(ignore),
  reportError: () => Reflect.get(globalThis, "reportError")("no region"),
  neverSettles: () => new Promise(ignore),
  ownHandler(add) {
    process.once("unhandledRejection", ignore);
    reject();
    add("main");
  },

  unfinishedMicrotasks(add) {
    for (let count = 0; count < 10; count++)
      after(count, () => add(String(count)));
  },
  async overdueTimers(add) {
    // Cleared timers change the order in which the engine sees later ones.
    [1, 2, 3].map(() => setTimeout(fail)).forEach((id) => clearTimeout(id));
    for (const [index, delayMs] of [0, 0, 1, 5].entries())
      setTimeout(add, delayMs, String(index));
    const last = sleep(6);
    const end = performance.now() + 20;
    while (performance.now() < end);
    await last;
  },
  async clearedInterval(add) {
    let count = 0;
    await new Promise<void>((resolve) => {
      const id = setInterval(() => {
        add(String(++count));
        if (count < 2) return;
        clearInterval(id);
        setTimeout(resolve, 5);
      }, 1);
    });
  },
  unfinishedTimers(add) {
    setTimeout(() => add("timeout"));
    setInterval(() => add("interval"), 100);
    setTimeout(fail, 3_600_000);
  },
  unfinishedDigest(add) {
    ["a"].forEach(async (text) => {
      await crypto.subtle.digest("SHA-256", Buffer.from(text));
      add(text);
    });
  },
};
