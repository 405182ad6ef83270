import {
  appendDetail,
  errorText,
  WasmFunctionError,
} from "../common/errors.js";

/**
 * Why a module's bytes could not be found. `docs/errors.md` says what to do about each.
 */
export type LoaderErrorCode =
  /** A Path source, but the runtime has no --module-dir. */
  | "module-dir-unset"
  /** --module-dir itself cannot be read. */
  | "module-dir-unreadable"
  /** The path is empty, too long, or holds a NUL. */
  | "path-invalid"
  /** The path, or the symbolic link it names, leads out of --module-dir. */
  | "path-outside-module-dir"
  /** No such file. */
  | "module-not-found"
  /** A directory, FIFO, socket or device. */
  | "module-not-regular"
  /** Above --max-module-size. */
  | "module-too-large"
  /** The file has no bytes. */
  | "module-empty"
  /** The operating system refused to open or read the file. */
  | "module-unreadable"
  /** The file was written to while it was being read. */
  | "module-changed"
  /** The caller went away. */
  | "resolve-cancelled"
  /** The request's deadline came while its module was being found or fetched, which goes on. */
  | "still-resolving"
  /** No answer: DNS, connection, time-out, reset, or a status 408, 429 or 5xx. The only one that caches make up for. */
  | "registry-unreachable"
  /** The server's certificate does not verify. */
  | "tls-failed"
  /** http to a host that is neither loopback nor in --insecure-registry. */
  | "plain-http-refused"
  /** Too many redirects, or one to where none may lead. */
  | "redirect-refused"
  /** Any other status, such as 400, 405 or 410. */
  | "registry-refused"
  /** The registry wants a credential, or another one. */
  | "registry-auth-failed"
  /** The registry sends for tokens to a host that is none of its own. */
  | "token-realm-refused"
  /** A pull credential or the Docker config cannot be used as it is. */
  | "pull-credential-invalid"
  /** The step does not have the credential that its module is to be pulled with. */
  | "pull-credential-missing"
  /** An answer above its bound. */
  | "answer-too-large"
  /** An answer that is not what the protocol says. */
  | "answer-invalid"
  /** Bytes that are not those of the digest asked for. */
  | "digest-mismatch"
  /** A tag leads to another manifest than expectedDigest. */
  | "expected-digest-mismatch"
  /** What the reference leads to holds no module this runtime can take. */
  | "artifact-invalid"
  /** The module is here, but nothing proves that this request could have pulled it. */
  | "access-unproven"
  /** The operator demands a signature, and the module has none. */
  | "signature-missing"
  /** What it has beside it is no signature that counts. */
  | "signature-invalid"
  /** Its registry did not say whether it has one. */
  | "signature-unchecked"
  /** --cosign-key or --cosign-trusted-root cannot be used; the program does not start. */
  | "signature-trust-invalid"
  /** Nothing on this machine can be written. */
  | "cache-unwritable"
  /** The module does not fit into --max-cache-size, after all possible evictions. */
  | "cache-full"
  /** Too many downloads of one tenant are queued. */
  | "download-queue-full"
  /** The process that decompresses zstd layers could not start, crashed or was killed. */
  | "load-failed";

/**
 * Thrown by everything in `src/loader/`. The message becomes a result, and a changed result triggers a
 * reconcile, so it must be the same on every call and replica. Whatever can vary goes in `detail`: text
 * from a server, times, redirect targets, and the state of this replica's cache.
 */
export class LoaderError extends WasmFunctionError<LoaderErrorCode> {
  override readonly name = "LoaderError";
}

/** No answer, and only that: what caches may make up for. */
export function isUnreachable(thrown: unknown): thrown is LoaderError {
  return (
    thrown instanceof LoaderError && thrown.code === "registry-unreachable"
  );
}

/** Nothing could be written here, or no more half-way: then the next try writes elsewhere. */
export function isUnwritable(thrown: unknown): thrown is LoaderError {
  return thrown instanceof LoaderError && thrown.code === "cache-unwritable";
}

/** The server answered, and not with what was asked for: 400, 401, 403, 404, 405, 410. */
export function isRefusal(thrown: unknown): thrown is LoaderError {
  return (
    thrown instanceof LoaderError &&
    (thrown.code === "registry-auth-failed" ||
      thrown.code === "registry-refused" ||
      thrown.code === "module-not-found")
  );
}

/** What a digest names is nothing that could be run, however often it is asked for. */
export function isWithoutModule(thrown: unknown): thrown is LoaderError {
  return thrown instanceof LoaderError && thrown.code === "artifact-invalid";
}

/**
 * Makes the error from a code and the reason alone; whoever asked for the module puts its name before it.
 * The detail of a LoaderError `cause` is kept.
 */
export function refuse(
  code: LoaderErrorCode,
  reason: string,
  cause?: unknown,
): LoaderError {
  const detail = cause instanceof LoaderError ? cause.detail : undefined;
  return new LoaderError(code, reason, {
    cause,
    ...(detail !== undefined && { detail }),
  });
}

/** A copy of the error with more text for the log and the CLI. Empty strings are ignored. */
export function withDetail(
  error: LoaderError,
  ...more: readonly string[]
): LoaderError {
  const { cause = error, code, message } = error;
  const detail = [error.detail ?? "", ...more]
    .filter((text) => text !== "")
    .join("; ");
  return new LoaderError(code, message, {
    cause,
    ...(detail !== "" && { detail }),
  });
}

/** The message of anything thrown, followed by a LoaderError's detail. Never put it in a result. */
export function textWithDetail(thrown: unknown): string {
  const detail = thrown instanceof LoaderError ? thrown.detail : undefined;
  return appendDetail(errorText(thrown), detail);
}

/**
 * A server did not respond before a deadline. Several timers race to report that, so they share one message.
 * @param detail which limit was reached
 */
export function timedOut(
  host: string,
  detail: string,
  cause?: unknown,
): LoaderError {
  return withDetail(
    refuse("registry-unreachable", `${host}: no response in time`, cause),
    detail,
  );
}

/**
 * Adds the host that a request was redirected to. It stays out of the message because storage and CDN
 * hosts differ between requests.
 * @param host null = there was no redirect
 */
export function withRedirect(
  error: LoaderError,
  host: string | null,
): LoaderError {
  return host === null ? error : withDetail(error, `redirected to ${host}`);
}

/** Runs `work`; what it refuses becomes a refusal that names the module. */
export async function namingSource<T>(
  description: string,
  work: () => Promise<T>,
): Promise<T> {
  return await naming(`cannot resolve module: module ${description}`, work);
}

/** Runs `work`; what it refuses becomes a refusal that begins with `what`. */
export async function naming<T>(
  what: string,
  work: () => Promise<T>,
): Promise<T> {
  try {
    return await work();
  } catch (thrown) {
    if (!(thrown instanceof LoaderError)) throw thrown;
    const { code, message, cause, detail } = thrown;
    throw new LoaderError(code, `${what}: ${message}`, {
      cause: cause ?? thrown,
      ...(detail === undefined ? {} : { detail }),
    });
  }
}
