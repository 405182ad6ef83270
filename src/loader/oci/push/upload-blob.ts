import type { Digest, RequestScope } from "../../../common/ports.js";
import { parseUrl } from "../../../util/formats/url.js";
import { LoaderError, refuse } from "../../error.js";
import { withRetries } from "../../transport/retries.js";
import type {
  HttpBody,
  HttpResponse,
  Send,
} from "../../transport/transport.js";
import { expectStatus, type PushRepository } from "./push-repository.js";
import { quoted } from "../../../common/errors.js";
import { parseHost } from "../../reference/host.js";

/** A blob to upload. */
export interface PushedBlob {
  readonly digest: Digest;
  readonly sizeBytes: number;
  readonly body: HttpBody;
}

/**
 * Uploads a blob monolithically, unless the repository already has it. A retry restarts from the
 * existence check, because an upload session cannot be reused and the failed attempt may have
 * completed.
 * @throws LoaderError
 */
export async function uploadBlob(
  blob: PushedBlob,
  repository: PushRepository,
  scope: RequestScope,
): Promise<"exists" | "pushed"> {
  // The status that means success for the most recent request.
  let expectedStatus = 200;
  const upload: Send = async (head, attemptScope) => {
    expectedStatus = 200;
    const headResponse = await repository.send(
      { ...head, skipRetry: true },
      attemptScope,
    );
    if (headResponse.status === 200) return headResponse;
    // Upload the blob if HEAD returned any other status, including a redirect or an error.
    // Uploading is harmless, and unlike HEAD responses, upload responses include error text.
    await headResponse.discard();
    expectedStatus = 202;
    const opened = await openUpload(repository, attemptScope);
    if (opened.status !== 202) return opened;
    await opened.discard();
    const url = uploadUrl(opened, blob.digest, repository.name);
    expectedStatus = 201;
    return await putBlob(blob, url, repository, attemptScope);
  };
  const url = new URL(`blobs/${blob.digest}`, repository.baseUrl);
  const response = await withRetries(upload, {
    ...repository.retry,
    retrySlowFailures: true,
  })({ method: "HEAD", url, headers: {}, body: null }, scope);
  await expectStatus(response, expectedStatus, repository);
  await response.discard();
  return expectedStatus === 200 ? "exists" : "pushed";
}

function openUpload(
  { baseUrl, send }: PushRepository,
  scope: RequestScope,
): Promise<HttpResponse> {
  const url = new URL("blobs/uploads/", baseUrl);
  return send(
    { method: "POST", url, headers: {}, body: null, skipRetry: true },
    scope,
  );
}

function putBlob(
  { body }: PushedBlob,
  url: URL,
  repository: PushRepository,
  scope: RequestScope,
): Promise<HttpResponse> {
  // Only the registry's own origin may receive its credential.
  const isRegistry = url.origin === repository.baseUrl.origin;
  const send = isRegistry ? repository.send : crossOriginSender(repository);
  const headers = { "content-type": "application/octet-stream" };
  return send({ method: "PUT", url, headers, body, skipRetry: true }, scope);
}

/** Prefixes errors with the repository, because the user would not recognise the upload host. */
function crossOriginSender(repository: PushRepository): Send {
  return async (request, scope) => {
    try {
      return await repository.sendElsewhere(request, scope);
    } catch (thrown) {
      if (!(thrown instanceof LoaderError)) throw thrown;
      const { code, message } = thrown;
      throw refuse(code, `${repository.name} redirected to ${message}`, thrown);
    }
  };
}

/**
 * Builds the PUT URL from the Location header of the response that opened the upload, relative to
 * that response's URL. The query holds registry state and is often signed, so it is preserved
 * exactly, with `digest` appended, and never quoted in errors.
 * @param name the repository's name in error messages
 * @throws LoaderError answer-invalid, redirect-refused
 */
export function uploadUrl(
  response: HttpResponse,
  digest: Digest,
  name: string,
): URL {
  const locations = response.headers("location");
  const [location] = locations;
  if (location === undefined || locations.length > 1) {
    throw refuse(
      "answer-invalid",
      `${name}: expected one Location header in the response that opens an upload, got ${locations.length}`,
    );
  }
  const url = parseUrl(location, response.url.href);
  if (url === null) {
    throw refuse(
      "answer-invalid",
      `${name}: the Location header of the response that opens an upload is not a valid URL`,
    );
  }
  if (!isSchemeAllowed(response.url, url)) {
    throw refuse(
      "redirect-refused",
      `${name}: the upload is sent to a URL with ${quoted(url.protocol)}, expected "https:"${url.protocol === "http:" ? ": a proxy in front of the registry has to set X-Forwarded-Proto" : ""}`,
    );
  }
  if (url.username !== "" || url.password !== "") {
    throw refuse(
      "redirect-refused",
      `${name}: the upload is sent to a URL with a user name or password`,
    );
  }
  // Normalize the host, because it decides whether the registry's credential is sent.
  const host = parseHost(url.hostname);
  if (host.kind === "error")
    throw refuse(
      "redirect-refused",
      `${name}: invalid upload location: ${host.message}`,
    );
  url.hostname = host.value;
  url.hash = "";
  // Avoid searchParams, which would re-encode the whole query.
  url.search = `${url.search === "" ? "?" : `${url.search}&`}digest=${encodeURIComponent(digest)}`;
  return url;
}

/** Refuses a downgrade from https to http. The transport decides whether http is allowed at all. */
function isSchemeAllowed(from: URL, to: URL): boolean {
  if (to.protocol === "https:") return true;
  return to.protocol === "http:" && from.protocol === "http:";
}
