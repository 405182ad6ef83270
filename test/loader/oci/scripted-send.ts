import type {
  HttpRequest,
  HttpResponse,
  Send,
} from "../../../src/loader/transport/transport.js";
import type { RequestScope } from "../../../src/common/ports.js";

export interface ScriptedResponse {
  readonly status: number;
  readonly headers?: Readonly<Record<string, readonly string[]>>;
  /** A string is sent as UTF-8. Defaults to an empty body. */
  readonly body?: string | Uint8Array;
  /** The final URL after redirects. Defaults to the request's URL. */
  readonly url?: string;
}

/** A fake `Send` that records its requests. */
export interface ScriptedSend {
  readonly send: Send;
  readonly requests: readonly HttpRequest[];
  readonly scopes: readonly RequestScope[];
  /** The number of responses whose body was not read, aborted or discarded. */
  readonly unfinished: () => number;
}

/** @param respond called with each request and its zero-based index */
export function scriptedSend(
  respond: (
    request: HttpRequest,
    index: number,
  ) => ScriptedResponse | Promise<ScriptedResponse>,
): ScriptedSend {
  const requests: HttpRequest[] = [];
  const scopes: RequestScope[] = [];
  const finished = new Set<number>();
  return {
    requests,
    scopes,
    unfinished: () => requests.length - finished.size,
    async send(request, scope) {
      const index = requests.push(request) - 1;
      scopes.push(scope);
      const scripted = await respond(request, index);
      return responseOf(request, scripted, () => finished.add(index));
    },
  };
}

function responseOf(
  request: HttpRequest,
  scripted: ScriptedResponse,
  finish: () => void,
): HttpResponse {
  const { body = "", headers = {}, status, url = request.url } = scripted;
  return {
    url: new URL(url),
    status,
    headers: (name) => headers[name] ?? [],
    body: (async function* () {
      try {
        await Promise.resolve();
        yield Buffer.from(body);
      } finally {
        finish();
      }
    })(),
    discard() {
      finish();
      return Promise.resolve();
    },
  };
}
