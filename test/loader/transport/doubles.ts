import type {
  HttpRequest,
  HttpResponse,
  Send,
} from "../../../src/loader/transport/transport.js";
import type { RequestScope } from "../../../src/common/ports.js";
import { createRequestScope } from "../../../src/common/request-scope.js";

/** A response that records how its body was consumed. */
export interface FakeResponse extends HttpResponse {
  readonly discards: number;
  /** Number of chunks read from the body. */
  readonly chunksRead: number;
  /** Whether the reader stopped before the end of the body. */
  readonly isAborted: boolean;
}

export function fakeResponse(
  options: {
    status?: number;
    headers?: Readonly<Record<string, readonly string[]>>;
    chunks?: readonly Uint8Array[];
    /** Thrown after the chunks. */
    failure?: Error;
  } = {},
): FakeResponse {
  const { status = 200, headers = {}, chunks = [], failure } = options;
  const state = { discards: 0, chunksRead: 0, isAborted: false };

  async function* body() {
    let isAtEnd = false;
    try {
      for (const chunk of chunks) {
        state.chunksRead += 1;
        yield chunk;
      }
      isAtEnd = true;
      if (failure !== undefined) throw failure;
    } finally {
      state.isAborted = !isAtEnd;
    }
  }

  return Object.assign(state, {
    url: new URL("https://h.test/asked"),
    status,
    headers: (name: string) => headers[name] ?? [],
    body: body(),
    discard() {
      state.discards += 1;
      return Promise.resolve();
    },
  });
}

/** A fake `Send` that returns or throws the script's entries in order, and records the requests. */
export function scriptedSend(
  ...script: readonly (HttpResponse | Error)[]
): Send & { readonly requests: HttpRequest[] } {
  const remaining = [...script];
  const requests: HttpRequest[] = [];
  const send: Send = (request) => {
    requests.push(request);
    const next = remaining.shift();
    if (next === undefined)
      throw new Error("unexpected request: the script is exhausted");
    return next instanceof Error ? Promise.reject(next) : Promise.resolve(next);
  };
  return Object.assign(send, { requests });
}

export function get(
  url: string,
  overrides: Partial<Omit<HttpRequest, "url">> = {},
): HttpRequest {
  return {
    method: "GET",
    url: new URL(url),
    headers: {},
    body: null,
    ...overrides,
  };
}

export function scopeWithoutDeadline(): RequestScope {
  return createRequestScope({ deadlineAtMs: Infinity });
}
