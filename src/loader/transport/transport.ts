import type { RequestScope } from "../../common/ports.js";

export interface HttpRequest {
  readonly method: "GET" | "HEAD" | "PATCH" | "POST" | "PUT";
  /** An http or https URL without user info or fragment. */
  readonly url: URL;
  /** Keyed by lower-case name. */
  readonly headers: Readonly<Record<string, string>>;
  /** A body can be sent more than once. Null if there is none. */
  readonly body: HttpBody | null;
  /** Marks a potentially long transfer. Bulk requests use a separate connection pool. */
  readonly isBulk?: boolean;
  /** Disables retries, for a request that belongs to an operation that is retried as a whole. */
  readonly skipRetry?: boolean;
}

/** A request body of known length. */
export type HttpBody =
  | { readonly kind: "bytes"; readonly bytes: Uint8Array }
  | {
      readonly kind: "file";
      readonly filePath: string;
      readonly sizeBytes: number;
    };

/**
 * A response whose headers have arrived. The caller must read the body to its end, stop iterating,
 * or call `discard`.
 */
export interface HttpResponse {
  /** The final URL, after redirects. */
  readonly url: URL;
  readonly status: number;
  /** Returns a header's values in the order received, or [] if it is absent. */
  headers(lowerCaseName: string): readonly string[];
  /**
   * Can be read once; stopping early closes the connection. Throws LoaderError registry-unreachable
   * on a connection failure, an idle timeout or the scope's deadline, and resolve-cancelled when
   * the scope is cancelled.
   */
  readonly body: AsyncIterable<Uint8Array>;
  /** Discards the unread part of the body. Never rejects. */
  discard(): Promise<void>;
}

/**
 * Sends a request and resolves when the response headers arrive, with any status. The scope's
 * deadline and cancellation apply to both the headers and the body.
 *
 * An error message names only the server and the reason, such as `ghcr.io: no such host
 * (ENOTFOUND)`. The caller prepends the module's name.
 * @throws LoaderError registry-unreachable, tls-failed, plain-http-refused, resolve-cancelled,
 * answer-invalid; module-unreadable or module-changed for a file body
 */
export type Send = (
  request: HttpRequest,
  scope: RequestScope,
) => Promise<HttpResponse>;

/** The HTTP client that all requests to registries and module servers go through. */
export interface Transport {
  /** Does not follow redirects, retry or add credentials. */
  readonly send: Send;
  /** Closes all connections. In-flight requests fail. */
  close(): Promise<void>;
}
