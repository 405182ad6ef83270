import {
  appendDetail,
  errorText,
  WasmFunctionError,
} from "../common/errors.js";

/** Why a module could not be resolved or fetched. `docs/errors.md` gives the fix for each code. */
export type LoaderErrorCode =
  /** The step uses a Path source, but the runtime has no --module-dir. */
  | "module-dir-unset"
  /** --module-dir itself cannot be read. */
  | "module-dir-unreadable"
  /** The path is empty, too long, or contains a NUL. */
  | "path-invalid"
  /** The path or its symbolic link target is outside --module-dir. */
  | "path-outside-module-dir"
  /** The file, repository, tag or digest does not exist. */
  | "module-not-found"
  /** The path is a directory, FIFO, socket or device. */
  | "module-not-regular"
  /** The module exceeds --max-module-size. */
  | "module-too-large"
  /** The file is empty. */
  | "module-empty"
  /** Opening or reading the file failed. */
  | "module-unreadable"
  /** The file was modified while it was being read. */
  | "module-changed"
  /** The caller cancelled the request. */
  | "resolve-cancelled"
  /**
   * The request's deadline passed while the module was being resolved or downloaded. That work
   * continues in the background.
   */
  | "still-resolving"
  /** An outage: see `transport/outage.ts`. No other code allows a fallback to stale data. */
  | "registry-unreachable"
  /** The certificate failed verification, or the TLS handshake failed. */
  | "tls-failed"
  /** The URL uses plain HTTP for a host that is neither loopback nor in --insecure-registry. */
  | "plain-http-refused"
  /** Too many redirects, or a redirect to a target that is not allowed. */
  | "redirect-refused"
  /** The server returned another error status, such as 400, 405 or 410. */
  | "registry-refused"
  /** The registry requires a credential, or rejected the one that was sent. */
  | "registry-auth-failed"
  /** The registry's token realm is on a host that is not trusted for that registry. */
  | "token-realm-refused"
  /** A pull credential or the Docker config is malformed or unusable. */
  | "pull-credential-invalid"
  /** The pull credential that the Input names is missing from the step's credentials. */
  | "pull-credential-missing"
  /** A response exceeds its size limit. */
  | "answer-too-large"
  /** A response violates the protocol. */
  | "answer-invalid"
  /** The content does not match the requested digest. */
  | "digest-mismatch"
  /** A tag resolves to a digest other than expectedDigest. */
  | "expected-digest-mismatch"
  /** The OCI artifact contains no module that this runtime supports. */
  | "artifact-invalid"
  /** The module is cached, but this request's permission to pull it could not be verified. */
  | "access-unproven"
  /** The operator requires a signature, and the module has none. */
  | "signature-missing"
  /** The module has signatures, but none is valid and trusted. */
  | "signature-invalid"
  /** The signature lookup in the registry failed. */
  | "signature-unchecked"
  /** The --cosign-key or --cosign-trusted-root file is invalid, so the program does not start. */
  | "signature-trust-invalid"
  /** Neither the cache directory nor the temporary directory is writable. */
  | "cache-unwritable"
  /** The module does not fit into --max-cache-size, after all possible evictions. */
  | "cache-full"
  /** The tenant has too many queued downloads. */
  | "download-queue-full"
  /** A cached layer could not be read, or the process that decompresses zstd layers failed. */
  | "load-failed";

/**
 * The error type of `src/loader/`. The message becomes a function result, and a changed result
 * triggers a reconcile, so the message must be the same on every call and replica. Anything that
 * can vary goes in `detail`: text from a server, times, redirect targets, and the state of this
 * replica's cache.
 */
export class LoaderError extends WasmFunctionError<LoaderErrorCode> {
  override readonly name = "LoaderError";

  constructor(
    ...args: ConstructorParameters<typeof WasmFunctionError<LoaderErrorCode>>
  ) {
    super(...args);
    // Reading the stack formats it. Until then, an error keeps the objects of its stack frames, such
    // as a parsed OCI manifest, and these errors are cached.
    Reflect.get(this, "stack");
  }
}

/** Whether the server was unavailable. Only then may a caller fall back to stale cached data. */
export function isUnreachable(thrown: unknown): thrown is LoaderError {
  return (
    thrown instanceof LoaderError && thrown.code === "registry-unreachable"
  );
}

/** Whether an error is an outage or the result of one, such as access-unproven. */
export function isCausedByOutage(thrown: unknown): boolean {
  if (!(thrown instanceof LoaderError)) return false;
  const { cause } = thrown;
  return isUnreachable(thrown) || isCausedByOutage(cause);
}

/** Whether a cache write failed, at the start or midway. A retry uses the fallback directory. */
export function isUnwritable(thrown: unknown): thrown is LoaderError {
  return thrown instanceof LoaderError && thrown.code === "cache-unwritable";
}

/** Whether the server rejected the request with status 400, 401, 403, 404, 405 or 410. */
export function isRefusal(thrown: unknown): thrown is LoaderError {
  return (
    thrown instanceof LoaderError &&
    (thrown.code === "registry-auth-failed" ||
      thrown.code === "registry-refused" ||
      thrown.code === "module-not-found")
  );
}

/** Whether the digest identifies an artifact without a runnable module. Retrying cannot help. */
export function isInvalidArtifact(thrown: unknown): thrown is LoaderError {
  return thrown instanceof LoaderError && thrown.code === "artifact-invalid";
}

/**
 * Creates an error whose message is only the reason; the caller prefixes the module's name. The
 * detail of a LoaderError `cause` is kept.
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

/**
 * Returns a copy of the error with more detail for the log and the CLI. Empty strings are ignored.
 */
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

/**
 * Returns the message of a thrown value, followed by the detail if it is a LoaderError. Never put
 * this text in a function result.
 */
export function textWithDetail(thrown: unknown): string {
  const detail = thrown instanceof LoaderError ? thrown.detail : undefined;
  return appendDetail(errorText(thrown), detail);
}

/**
 * The error for a server that did not respond before a deadline. Several timers can fire first, so
 * they all use the same message.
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
 * Adds the redirect target's host to the error's detail. The host stays out of the message because
 * storage and CDN hosts differ between requests.
 * @param host null if there was no redirect
 */
export function withRedirect(
  error: LoaderError,
  host: string | null,
): LoaderError {
  return host === null ? error : withDetail(error, `redirected to ${host}`);
}

/** Runs `work`, and prefixes the message of any LoaderError with the module's description. */
export async function withModulePrefix<T>(
  description: string,
  work: () => Promise<T>,
): Promise<T> {
  return await withErrorPrefix(
    `cannot resolve module: module ${description}`,
    work,
  );
}

/** Runs `work`, and prefixes the message of any LoaderError with `prefix`. */
export async function withErrorPrefix<T>(
  prefix: string,
  work: () => Promise<T>,
): Promise<T> {
  try {
    return await work();
  } catch (thrown) {
    if (!(thrown instanceof LoaderError)) throw thrown;
    const { code, message, cause, detail } = thrown;
    throw new LoaderError(code, `${prefix}: ${message}`, {
      cause: cause ?? thrown,
      ...(detail === undefined ? {} : { detail }),
    });
  }
}
