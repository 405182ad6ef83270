import { escaped } from "../../../common/errors.js";
import { statusError } from "../../transport/status.js";
import type { RetryOptions } from "../../transport/retries.js";
import type { HttpResponse, Send } from "../../transport/transport.js";
import { refuse } from "../../error.js";

/** The target repository of a push. */
export interface PushRepository {
  /** The repository's name in error messages. */
  readonly name: string;
  /** `https://registry/v2/repository/`, or http. */
  readonly baseUrl: URL;
  /** Sends authenticated requests to the registry. */
  readonly send: Send;
  /** Sends requests to other origins, without credentials. */
  readonly sendElsewhere: Send;
  readonly retry: RetryOptions;
  /** Extracts the registry's error text from the start of a body, unless it echoes a secret. */
  readonly errorTextOf: (
    response: HttpResponse,
    bodyStart: Uint8Array,
  ) => string;
}

/**
 * Returns if the response has the expected status. The caller must then read or discard the body.
 * @throws LoaderError with a code that depends on the status
 */
export async function expectStatus(
  response: HttpResponse,
  expected: number,
  repository: PushRepository,
): Promise<void> {
  const { status, url } = response;
  if (status === expected) return;
  const isRegistry = url.origin === repository.baseUrl.origin;
  const name = repository.name;
  const from = isRegistry ? name : `${name} redirected to ${escaped(url.host)}`;
  if (status >= 200 && status <= 299) {
    await response.discard();
    throw refuse(
      "answer-invalid",
      `${from}: expected HTTP ${expected}, got ${status}`,
    );
  }
  // A registry can redirect anywhere, so never show a cross-origin body to the user.
  const quoteBody = (start: Uint8Array): string =>
    isRegistry ? repository.errorTextOf(response, start) : "";
  const refusal = await statusError(response, from, quoteBody);
  // Not module-not-found: during a push, 404 refers to the repository or an uploaded blob.
  throw status === 404
    ? refuse("registry-refused", refusal.message, refusal)
    : refusal;
}
