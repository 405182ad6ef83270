/** An asynchronous Kubernetes client, for tests that would be too slow with one kubectl process per request. */
import { once } from "node:events";
import { Agent, request } from "node:http";
import { text } from "node:stream/consumers";

import { start } from "./command.js";
import { kubectlEnv, type KubeObject } from "./kubectl.js";
import { inWorkspace } from "./workspace.js";

interface Address {
  apiVersion: string;
  kind: string;
  metadata: { name?: string; namespace?: string };
}

export type Api = Awaited<ReturnType<typeof connect>>;

/** Connects through `kubectl proxy`, which supports every kind of credential. Its socket is in the private workspace. */
export async function connect() {
  const socketPath = inWorkspace("api.sock");
  const proxy = await start(
    "kubectl",
    ["proxy", "--unix-socket", socketPath],
    kubectlEnv(),
  );
  const agent = new Agent({ keepAlive: true });

  /** Sends an API request. Returns undefined if the object to get or delete does not exist. */
  async function send(
    method: string,
    path: string,
    body?: object,
    user?: string,
  ) {
    const type = method === "PATCH" ? "merge-patch+json" : "json";
    const headers = {
      "content-type": `application/${type}`,
      ...(user && { "impersonate-user": user }),
    };
    const sent = request({ socketPath, agent, method, path, headers });
    const [response] = await once(sent.end(JSON.stringify(body)), "response");
    const result = await text(response);
    if (response.statusCode < 300) return JSON.parse(result);
    if (response.statusCode === 404 && body === undefined) return undefined;
    throw new Error(`${method} ${path}: ${result}`);
  }

  const writer = (user?: string) => ({
    create: (object: KubeObject) =>
      send("POST", collectionOf(object), object, user),
    patch: (object: Address, fields: object, subresource = "") =>
      send("PATCH", pathOf(object) + subresource, fields, user),
    delete: (object: Address) =>
      send("DELETE", pathOf(object), undefined, user),
  });

  return {
    ...writer(),
    /** Writes as another user. */
    as: writer,
    getPath: (path: string) => send("GET", path),
    get: (object: Address) => send("GET", pathOf(object)),
    async list(apiVersion: string, kind: string, namespace: string) {
      const path = collectionOf({ apiVersion, kind, metadata: { namespace } });
      const { items } = await send("GET", path);
      return items.map((item: object) => ({ apiVersion, kind, ...item }));
    },
    async close() {
      agent.destroy();
      if (proxy.kill()) await once(proxy, "exit");
    },
  };
}

/**
 * Returns the API path of an object's collection. Supports only kinds whose plural is formed by
 * appending "s".
 */
function collectionOf({ apiVersion, kind, metadata }: Address): string {
  const prefix = apiVersion === "v1" ? "api" : "apis";
  const scope = metadata.namespace ? `/namespaces/${metadata.namespace}` : "";
  return `/${prefix}/${apiVersion}${scope}/${kind.toLowerCase()}s`;
}

function pathOf(object: Address): string {
  return `${collectionOf(object)}/${object.metadata.name}`;
}
