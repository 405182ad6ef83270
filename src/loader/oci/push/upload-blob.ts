import type { Digest, RequestScope } from "../../../common/ports.js";
import { LoaderError, refuse } from "../../error.js";
import { retrying } from "../../transport/retries.js";
import type {
  HttpBody,
  HttpResponse,
  Send,
} from "../../transport/transport.js";
import { expectStatus, type PushRepository } from "./push-repository.js";
import { quoted } from "../../../common/errors.js";
import { parseHost } from "../../reference/host.js";

/** A blob that a repository is to have. */
export interface PushedBlob {
  readonly digest: Digest;
  readonly sizeBytes: number;
  readonly body: HttpBody;
}

/**
 * Puts a blob in one piece into a repository, unless it is there. What breaks is repeated from the
 * look on: an upload that was begun cannot be begun again, and may have come to its end after all.
 * @throws LoaderError
 */
export async function uploadBlob(
  blob: PushedBlob,
  repository: PushRepository,
  scope: RequestScope,
): Promise<"exists" | "pushed"> {
  // Of the last request that was sent.
  let success = 200;
  const upload: Send = async (look, asking) => {
    success = 200;
    const looked = await repository.send({ ...look, isPart: true }, asking);
    if (looked.status === 200) return looked;
    // Whatever else it is, a redirect to storage or a failure, an upload does no harm, and its answers
    // have words.
    await looked.discard();
    success = 202;
    const opened = await openUpload(repository, asking);
    if (opened.status !== 202) return opened;
    await opened.discard();
    const url = uploadUrl(opened, blob.digest, repository.who);
    success = 201;
    return await putBlob(blob, url, repository, asking);
  };
  const url = new URL(`blobs/${blob.digest}`, repository.baseUrl);
  const response = await retrying(upload, {
    ...repository.retry,
    isPatient: true,
  })({ method: "HEAD", url, headers: {}, body: null }, scope);
  await expectStatus(response, success, repository);
  await response.discard();
  return success === 200 ? "exists" : "pushed";
}

function openUpload(
  { baseUrl, send }: PushRepository,
  scope: RequestScope,
): Promise<HttpResponse> {
  const url = new URL("blobs/uploads/", baseUrl);
  return send(
    { method: "POST", url, headers: {}, body: null, isPart: true },
    scope,
  );
}

function putBlob(
  { body }: PushedBlob,
  url: URL,
  repository: PushRepository,
  scope: RequestScope,
): Promise<HttpResponse> {
  // What the registry trusts us by is for the registry alone (C39).
  const isRegistry = url.origin === repository.baseUrl.origin;
  const send = isRegistry ? repository.send : sendingOn(repository);
  const headers = { "content-type": "application/octet-stream" };
  return send({ method: "PUT", url, headers, body, isPart: true }, scope);
}

/** To whoever pushes, where the registry sends an upload means nothing by itself. */
function sendingOn({ sendElsewhere, who }: PushRepository): Send {
  return async (request, scope) => {
    try {
      return await sendElsewhere(request, scope);
    } catch (thrown) {
      if (!(thrown instanceof LoaderError)) throw thrown;
      const { code, message } = thrown;
      throw refuse(code, `${who} sent on to ${message}`, thrown);
    }
  };
}

/**
 * Where a blob is to be put, from the answer that opened its upload. What Location says is relative
 * to that answer's URL, and its query is a registry's own state, often signed: it stays as it came,
 * and `digest` follows it. No message repeats it.
 * @param who what messages call the registry
 * @throws LoaderError answer-invalid, redirect-refused
 */
export function uploadUrl(
  response: HttpResponse,
  digest: Digest,
  who: string,
): URL {
  const locations = response.headers("location");
  const [location] = locations;
  if (location === undefined || locations.length > 1) {
    throw refuse(
      "answer-invalid",
      `${who}: expected one Location header in the answer that opens an upload, got ${locations.length}`,
    );
  }
  if (!URL.canParse(location, response.url.href)) {
    throw refuse(
      "answer-invalid",
      `${who}: the Location header of the answer that opens an upload is no URL`,
    );
  }
  const url = new URL(location, response.url);
  if (!mayLeadTo(response.url, url)) {
    throw refuse(
      "redirect-refused",
      `${who}: the upload is sent to a URL with ${quoted(url.protocol)}, expected "https:"${url.protocol === "http:" ? ": a proxy in front of the registry has to set X-Forwarded-Proto" : ""}`,
    );
  }
  if (url.username !== "" || url.password !== "") {
    throw refuse(
      "redirect-refused",
      `${who}: the upload is sent to a URL with a user name or password`,
    );
  }
  // One host, one spelling: it decides whether the registry's credential goes along.
  const host = parseHost(url.hostname);
  if (host.kind === "error")
    throw refuse(
      "redirect-refused",
      `${who}: where the upload is sent: ${host.message}`,
    );
  url.hostname = host.value;
  url.hash = "";
  // Not through searchParams, which would write the whole query anew.
  url.search = `${url.search === "" ? "?" : `${url.search}&`}digest=${encodeURIComponent(digest)}`;
  return url;
}

/** Never from https into the clear; whether http is allowed at all is the transport's to say. */
function mayLeadTo(from: URL, to: URL): boolean {
  if (to.protocol === "https:") return true;
  return to.protocol === "http:" && from.protocol === "http:";
}
