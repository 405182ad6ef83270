import { randomUUID } from "node:crypto";
import {
  createServer,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from "node:http";
import { type AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";

import { freePort } from "../../support/harness/free-port.js";
import { sha256 } from "../../support/digest.js";

/** A registry's content. Several servers can share it, like a registry and its storage backend. */
export class Store {
  readonly blobs = new Map<string, Buffer>();
  /** Keyed by tag and by digest. */
  readonly manifests = new Map<string, StoredManifest>();
  /** IDs of open uploads. */
  readonly uploads = new Set<string>();
}

interface StoredManifest {
  readonly bytes: Buffer;
  readonly mediaType: string;
}

/** A request as a server received it. */
export interface Received {
  readonly method: string;
  /** The raw path and query. */
  readonly target: string;
  readonly headers: IncomingMessage["headers"];
  readonly body: Buffer;
}

export interface Reply {
  readonly status: number;
  readonly headers?: Record<string, string | string[]>;
  readonly body?: string | Buffer;
}

export const REPOSITORY = "example/greeter";
export const TOKEN = "Bearer hunter2";
/** The query of an upload URL. Re-encoding would change it. */
export const STATE = "_state=a%2Fb+c%20d~e=&empty&sig=hunter2%3d%3D";

/** Media types that a client must list explicitly in Accept. */
const KNOWN_MANIFEST =
  /^application\/vnd\.(?:oci\.image|docker\.distribution)\./u;

/** A fake registry that strictly enforces the push protocol of the distribution specification. */
export class PushRegistry {
  readonly received: Received[] = [];
  /** Maps an upload's path and query on this server to its Location header. */
  location: (target: string) => string = (target) => target;
  /** Overrides a response; returning null keeps the default. */
  override: (request: Received) => Reply | null = () => null;
  /** Called after a manifest is stored. */
  afterManifest: () => void = () => undefined;
  /** If set, every other manifest is withheld, as by Harbor's signature policy. */
  signed: Set<string> | null = null;
  readonly #store: Store;
  readonly #token: string | null;
  readonly #server: Server;

  /** @param token the required Authorization header; null requires its absence */
  constructor(store: Store, token: string | null) {
    this.#store = store;
    this.#token = token;
    this.#server = createServer((message, response) => {
      void this.#handle(message, response);
    });
  }

  async listen(): Promise<this> {
    const port = await freePort();
    await new Promise<void>((resolve) => {
      this.#server.listen(port, "127.0.0.1", resolve);
    });
    return this;
  }

  get host(): string {
    const { port } = this.#server.address() as AddressInfo;
    return `127.0.0.1:${port}`;
  }

  get origin(): string {
    return `http://${this.host}`;
  }

  /** The method and path of every request, without queries. */
  get requestLines(): string[] {
    return this.received.map(
      ({ method, target }) => `${method} ${target.replace(/\?.*$/u, "")}`,
    );
  }

  async close(): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  async #handle(
    message: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    const received = {
      method: message.method ?? "",
      target: message.url ?? "",
      headers: message.headers,
      body: await buffer(message),
    };
    this.received.push(received);
    const reply = this.override(received) ?? this.#own(received);
    response.writeHead(reply.status, reply.headers);
    response.end(received.method === "HEAD" ? undefined : reply.body);
  }

  #own(request: Received): Reply {
    if ((request.headers.authorization ?? null) !== this.#token)
      return errorResponse(401, "UNAUTHORIZED");
    const [path = "", query = ""] = request.target.split("?");
    const prefix = `/v2/${REPOSITORY}/`;
    if (!path.startsWith(prefix)) return errorResponse(404, "NAME_UNKNOWN");
    const rest = path.slice(prefix.length);
    const [, endpoint = "", id = ""] = /^(.*?)\/([^/]*)$/u.exec(rest) ?? [];
    switch (`${request.method} ${endpoint}`) {
      case "GET blobs":
      case "HEAD blobs":
        return this.#store.blobs.has(id)
          ? { status: 200, body: this.#store.blobs.get(id) }
          : errorResponse(404, "BLOB_UNKNOWN");
      case "POST blobs/uploads":
        return this.#open();
      case "PUT blobs/uploads":
        return this.#finish(id, query, request);
      case "PUT manifests":
        return this.#putManifest(id, request);
      case "GET manifests":
        return this.#getManifest(id, request);
      default:
        return errorResponse(405, "UNSUPPORTED");
    }
  }

  #open(): Reply {
    const id = randomUUID();
    this.#store.uploads.add(id);
    const target = `/v2/${REPOSITORY}/blobs/uploads/${id}?${STATE}`;
    return { status: 202, headers: { location: this.location(target) } };
  }

  #finish(id: string, query: string, { headers, body }: Received): Reply {
    const digest = sha256(body);
    if (!this.#store.uploads.has(id))
      return errorResponse(404, "BLOB_UPLOAD_UNKNOWN");
    if (query !== `${STATE}&digest=${encodeURIComponent(digest)}`)
      return errorResponse(400, "DIGEST_INVALID");
    if (headers["content-length"] !== String(body.length))
      return errorResponse(411, "SIZE_INVALID");
    if (headers["content-type"] !== "application/octet-stream")
      return errorResponse(415, "BLOB_UPLOAD_INVALID");
    this.#store.uploads.delete(id);
    this.#store.blobs.set(digest, body);
    return { status: 201 };
  }

  #putManifest(reference: string, { headers, body }: Received): Reply {
    const mediaType = headers["content-type"] ?? "";
    const manifest = JSON.parse(body.toString()) as {
      mediaType: string;
      config: { digest: string };
      layers: { digest: string }[];
    };
    const blobs = [manifest.config, ...manifest.layers];
    if (!blobs.every(({ digest }) => this.#store.blobs.has(digest)))
      return errorResponse(404, "MANIFEST_BLOB_UNKNOWN");
    if (mediaType !== manifest.mediaType)
      return errorResponse(400, "MANIFEST_INVALID");
    const digest = sha256(body);
    if (reference.includes(":") && reference !== digest)
      return errorResponse(400, "DIGEST_INVALID");
    this.#store.manifests.set(reference, { bytes: body, mediaType });
    this.#store.manifests.set(digest, { bytes: body, mediaType });
    this.afterManifest();
    return { status: 201 };
  }

  /**
   * Like Docker's registry, responds with 404 if the client does not accept the manifest's media
   * type.
   */
  #getManifest(reference: string, { headers }: Received): Reply {
    const manifest = this.#store.manifests.get(reference);
    const accepted = headers.accept?.split(", ") ?? [];
    const mediaType = manifest?.mediaType ?? "";
    const requiredType = KNOWN_MANIFEST.test(mediaType) ? mediaType : "*/*";
    if (manifest === undefined || !accepted.includes(requiredType))
      return errorResponse(404, "MANIFEST_UNKNOWN");
    if (this.signed?.has(sha256(manifest.bytes)) === false)
      return errorResponse(412, "PROJECTPOLICYVIOLATION");
    return {
      status: 200,
      headers: { "content-type": manifest.mediaType },
      body: manifest.bytes,
    };
  }
}

function errorResponse(status: number, code: string): Reply {
  return {
    status,
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ errors: [{ code, message: `said ${code}` }] }),
  };
}
