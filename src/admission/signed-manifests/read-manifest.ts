import { quoted } from "../../common/errors.js";
import type { JsonValue } from "../../util/json.js";
import { canonicalBytes, frontendSize } from "./canonical.js";
import { invalid, PresenceError } from "./error.js";
import {
  type Authority,
  type AuthorityBinding,
  type Endpoint,
  type Frontend,
  type Group,
  type Operation,
  operations,
  type SignedManifest,
  type Surface,
  type Workload,
} from "./manifest.js";
import { readTree, type Tree, treeOfJson } from "./tree.js";
import { Place, readUnique } from "./values.js";

const schema = "codefly/module-manifest/v1";
/** What this document replaced. */
const replaced =
  /^codefly\/(?:solution-host-binding|solution-authority|endpoint-delivery)\//u;

const bindingPattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,126}[A-Za-z0-9]$/u;
const versionPattern =
  /^(?:0|[1-9]\d*)\.(?:0|[1-9]\d*)\.(?:0|[1-9]\d*)(?:-(?:0|[1-9]\d*|\d*[A-Za-z-][\dA-Za-z-]*)(?:\.(?:0|[1-9]\d*|\d*[A-Za-z-][\dA-Za-z-]*))*)?(?:\+[\dA-Za-z-]+(?:\.[\dA-Za-z-]+)*)?$/u;
const artifactPattern = /^[A-Za-z0-9][A-Za-z0-9._-]*$/u;
const digestPattern = /^sha256:[0-9a-f]{64}$/u;
const mediaTypePattern =
  /^[a-z0-9][a-z0-9!#$&^_.+-]*\/[a-z0-9][a-z0-9!#$&^_.+-]*$/u;
/** A path on the own origin. */
const modulePattern = /^\/(?!\/)[^\\\p{Cc}]*$/u;
const maxAddressBytes = 4096;
const maxSurfaces = 64;
const maxFrontendBytes = 128 * 1024;

/**
 * Reads a signed module manifest's own bytes, YAML 1.2 or JSON, and holds it to all rules, in the order
 * that the specification has.
 * @throws PresenceError schema, invalid
 */
export function readSignedManifest(bytes: Uint8Array): SignedManifest {
  return manifestOf(readTree(bytes, checkSchema));
}

/**
 * The same of canonical bytes, in a tenth of the time; null when they are none.
 * @throws PresenceError schema, invalid
 */
export function readCanonical(payload: Buffer): SignedManifest | null {
  const tree = treeOfJson(JSON.parse(payload.toString()) as JsonValue);
  if (!(tree instanceof Map)) return null;
  const manifest = manifestOf(tree as ReadonlyMap<string, Tree>);
  return canonicalBytes(manifest).equals(payload) ? manifest : null;
}

function manifestOf(tree: ReadonlyMap<string, Tree>): SignedManifest {
  const at = new Place(tree, "").fields([
    "schema",
    "binding",
    "alias",
    "kind",
    "generation",
    "removed",
    "host",
    "release",
    "workloads",
    "endpoints",
    "frontend",
    "group",
    "authority",
  ]);
  const identity = {
    binding: readBinding(at.binding),
    alias: at.alias.segment(),
    kind: readKind(at.kind),
    generation: at.generation.count(1n),
    removed: at.removed.flag(),
    host: readHost(at.host),
    release: readRelease(at.release),
  };
  if (identity.removed) {
    for (const place of [
      at.workloads,
      at.endpoints,
      at.authority,
      at.frontend,
      at.group,
    ])
      if (!place.isEmpty)
        throw invalid(
          `${place.path}: a withdrawal (removed: true) has its identity and nothing else`,
        );
    return { ...identity, ...nothing };
  }
  const workloads = readWorkloads(at.workloads);
  return {
    ...identity,
    workloads,
    endpoints: readEndpoints(at.endpoints, workloads),
    frontend: at.frontend.isThere ? readFrontend(at.frontend, true) : null,
    group: readGroup(at.group, identity.kind),
    authority: at.authority.isThere ? readAuthority(at.authority) : null,
  };
}

/**
 * Reads a frontend's own file, which follows the rules of a manifest's `frontend` and has no payload.
 * @throws PresenceError invalid
 */
export function readFrontendFile(bytes: Uint8Array): Frontend {
  return readFrontend(
    new Place(
      readTree(bytes, () => undefined),
      "",
    ),
    false,
  );
}

/**
 * Whether `text` names this document.
 * @throws PresenceError schema
 */
export function checkSchema(text: string | undefined): void {
  if (text === schema) return;
  const found = text === undefined ? "none" : quoted(text);
  const remedy =
    text !== undefined && replaced.test(text)
      ? "it was replaced: re-render it with a current Codefly CLI"
      : `expected ${quoted(schema)}`;
  throw new PresenceError("schema", `the schema is ${found}, ${remedy}`);
}

const nothing = {
  workloads: [],
  endpoints: [],
  frontend: null,
  group: null,
  authority: null,
} as const;

function readBinding(place: Place): string {
  const binding = place.matching(
    bindingPattern,
    "2 to 128 letters, digits, '.', '_' and '-', a letter or digit at both ends",
  );
  if (binding === "base")
    throw invalid(`${place.path}: "base" is the name of no instance`);
  return binding;
}

function readKind(place: Place): SignedManifest["kind"] {
  const kind = place.matching(/^(?:module|solution)$/u, "module or solution");
  return kind as SignedManifest["kind"];
}

function readHost(place: Place): SignedManifest["host"] {
  const at = place.fields(["coordinate", "domain"]);
  return { coordinate: at.coordinate.name(), domain: at.domain.name() };
}

function readRelease(place: Place): SignedManifest["release"] {
  const at = place.fields(["publisher", "name", "version"]);
  return {
    publisher: at.publisher.segment(),
    name: at.name.segment(),
    version: at.version.matching(
      versionPattern,
      'a semantic version such as "1.2.3", without v',
    ),
  };
}

function readWorkloads(place: Place): Workload[] {
  const workloads = readUnique(
    place.list(),
    (item) => {
      const at = item.fields(["service", "container"]);
      return {
        service: at.service.segment(),
        container: at.container.segment(),
      };
    },
    ({ service }) => service,
  );
  if (workloads.length === 0)
    throw invalid(`${place.path}: expected at least one`);
  return workloads;
}

function readEndpoints(
  place: Place,
  workloads: readonly Workload[],
): Endpoint[] {
  return readUnique(
    place.list(),
    (item) => {
      const at = item.fields(["name", "service", "api", "address"]);
      const endpoint = {
        name: at.name.segment(),
        service: at.service.segment(),
        api: at.api.segment(),
        address: at.address.line(maxAddressBytes),
      };
      if (!workloads.some(({ service }) => service === endpoint.service)) {
        throw invalid(
          `${at.service.path}: ${quoted(endpoint.service)} is the service of no workload`,
        );
      }
      return endpoint;
    },
    ({ name, service }) => `${service} ${name}`,
  );
}

function readFrontend(place: Place, mayHavePayload: boolean): Frontend {
  const names = [
    ...(["title", "order", "exposed_module", "host_contract"] as const),
    ...(["surfaces", "payload"] as const),
  ];
  const at = place.fields(names);
  if (at.payload.isThere && !mayHavePayload) {
    throw invalid(
      `${at.payload.path}: a frontend file has none, the renderer adds it`,
    );
  }
  const frontend = {
    title: at.title.text(),
    order: at.order.order(),
    exposedModule: at.exposed_module.text(),
    hostContract: at.host_contract.count(1n),
    payload: at.payload.isThere ? readPayload(at.payload) : null,
    surfaces: readUnique(
      at.surfaces.list(maxSurfaces),
      readSurface,
      ({ client, id }) => `${client} ${id}`,
    ),
  };
  const bytes = frontendSize(frontend);
  if (bytes <= maxFrontendBytes) return frontend;
  const what = place.path === "" ? "it" : place.path;
  throw invalid(
    `${what} takes ${String(bytes)} bytes, expected at most ${String(maxFrontendBytes)} (128 KiB)`,
  );
}

function readPayload(place: Place): Frontend["payload"] {
  const at = place.fields(["artifact", "digest", "media_type"]);
  return {
    artifact: at.artifact.matching(
      artifactPattern,
      "letters, digits, '.', '_' and '-', a letter or digit first",
    ),
    digest: at.digest.matching(digestPattern, "sha256:<64 hex digits>"),
    mediaType: at.media_type.matching(
      mediaTypePattern,
      "a media type such as application/gzip, in lower case and without parameters",
    ),
  };
}

function readSurface(place: Place): Surface {
  const at = place.fields([
    "id",
    "client",
    "title",
    "description",
    "module",
    "contract",
    "applies",
    "events",
  ]);
  return {
    id: at.id.slug(),
    client: at.client.segment(),
    title: at.title.text(),
    description: at.description.isThere ? at.description.text() : "",
    module: at.module.matching(
      modulePattern,
      "a path on the own origin, beginning with one /",
    ),
    contract: at.contract.count(1n),
    applies: readApplies(at.applies),
    events: readUnique(
      at.events.list(maxSurfaces),
      (event) => event.segment(),
      String,
    ),
  };
}

function readApplies(place: Place): Surface["applies"] {
  if (place.tree === "always") return "always";
  if (!(place.tree instanceof Map))
    throw place.isNot("always, or an object with the field tagged");
  const { tagged } = place.fields(["tagged"]);
  const tags = tagged.list(maxSurfaces).map((tag) => tag.text());
  if (tags.length === 0) throw invalid(`${tagged.path}: expected at least one`);
  return { tagged: tags };
}

function readGroup(place: Place, kind: SignedManifest["kind"]): Group | null {
  if (!place.isThere) return null;
  if (kind !== "solution")
    throw invalid(`${place.path}: a module has none, only a solution has`);
  const at = place.fields(["id", "title", "order"]);
  return {
    id: at.id.slug(),
    title: at.title.text(),
    order: at.order.order(),
  };
}

function readAuthority(place: Place): Authority {
  const at = place.fields([
    "principal",
    "bindings",
    "queues",
    "namespaces",
    "resource_kinds",
    "installation_role",
    "edge_dependencies",
  ]);
  return {
    principal: at.principal.opaqueId(),
    bindings: readUnique(
      at.bindings.list(),
      readAuthorityBinding,
      ({ id }) => id,
    ),
    queues: readLines(at.queues),
    namespaces: readLines(at.namespaces),
    resourceKinds: readLines(at.resource_kinds),
    installationRole: at.installation_role.anyText(),
    edgeDependencies: at.edge_dependencies.list().map((item) => {
      const { module, presence } = item.fields(["module", "presence"]);
      return {
        module: module.writtenText(),
        presence: presence.writtenText(),
      };
    }),
  };
}

function readLines(place: Place): string[] {
  return readUnique(place.list(), (item) => item.line(), String);
}

function readAuthorityBinding(place: Place): AuthorityBinding {
  const at = place.fields(["id", "audience", "operations"]);
  const id = at.id.opaqueId();
  const audience = at.audience.line();
  const asked = at.operations.fields(operations);
  const scopes: Partial<Record<Operation, readonly string[]>> = {};
  for (const name of operations)
    if (asked[name].isThere) scopes[name] = readScopes(asked[name]);
  if (Object.keys(scopes).length === 0) {
    throw invalid(
      `${at.operations.path}: expected at least one of ${operations.join(", ")}`,
    );
  }
  return { id, audience, operations: scopes };
}

function readScopes(place: Place): string[] {
  const scopes = readUnique(
    place.list(),
    (item) => {
      const scope = item.line();
      if (!/^[^:]+:[^:]+$/u.test(scope))
        throw item.isNot("<resource kind>:<action>");
      return scope;
    },
    String,
  );
  if (scopes.length === 0)
    throw invalid(`${place.path}: expected at least one`);
  return scopes;
}
