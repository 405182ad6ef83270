/** Distinguishes a registry from a proxy or maintenance page that responds in its place. */
import type { RequestScope } from "../../common/ports.js";
import { isUnreachable } from "../error.js";
import { readStart } from "../transport/bounded-body.js";
import type { HttpResponse, Send } from "../transport/transport.js";

/** Resolves to whether the base endpoint, `/v2/`, responds as that of a registry. Never rejects. */
export type Ping = (url: URL, scope: RequestScope) => Promise<boolean>;

const MAX_BODY_BYTES = 4 * 1024;
/** Registries send no body or an empty object, and Quay sends `true`. */
const SUCCESS_BODY = /^(?:|\{\s*\}|true)$/u;

/** The request has no credential, because a challenge already identifies a registry. */
export function createPing(send: Send): Ping {
  return async (url, scope) => {
    try {
      const request = { method: "GET", url, headers: {}, body: null } as const;
      return await isFromRegistry(await send(request, scope));
    } catch (thrown) {
      // Fail closed: only an outage allows the use of cached data.
      return !isUnreachable(thrown);
    }
  };
}

async function isFromRegistry(response: HttpResponse): Promise<boolean> {
  const { status } = response;
  const body = await readStart(response, MAX_BODY_BYTES);
  if (status === 401 || status === 403 || isRegistryError(body)) return true;
  if (status !== 200) return false;
  const text = Buffer.from(body).toString().trim();
  // A registry's proxy often adds this header to its own pages too.
  if (response.headers("docker-distribution-api-version").length > 0)
    return !text.startsWith("<");
  return SUCCESS_BODY.test(text);
}

/** Whether the start of a body is an error list of the OCI distribution API. */
export function isRegistryError(start: Uint8Array): boolean {
  return /^\s*\{.*"errors"\s*:\s*\[/su.test(Buffer.from(start).toString());
}
