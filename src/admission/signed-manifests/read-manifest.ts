import { quoted } from "../../common/errors.js";
import type { JsonValue } from "../../util/formats/json.js";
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
import { Field, readUnique } from "./values.js";

const schema = "codefly/module-manifest/v1";
/** The earlier schemas that the signed manifest schema replaces. */
const replaced =
  /^codefly\/(?:solution-host-binding|solution-authority|endpoint-delivery)\//u;

const bindingPattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,126}[A-Za-z0-9]$/u;
const versionPattern =
  /^(?:0|[1-9]\d*)\.(?:0|[1-9]\d*)\.(?:0|[1-9]\d*)(?:-(?:0|[1-9]\d*|\d*[A-Za-z-][\dA-Za-z-]*)(?:\.(?:0|[1-9]\d*|\d*[A-Za-z-][\dA-Za-z-]*))*)?(?:\+[\dA-Za-z-]+(?:\.[\dA-Za-z-]+)*)?$/u;
const artifactPattern = /^[A-Za-z0-9][A-Za-z0-9._-]*$/u;
const digestPattern = /^sha256:[0-9a-f]{64}$/u;
const mediaTypePattern =
  /^[a-z0-9][a-z0-9!#$&^_.+-]*\/[a-z0-9][a-z0-9!#$&^_.+-]*$/u;
/** A same-origin URL path. */
const modulePattern = /^\/(?!\/)[^\\\p{Cc}]*$/u;
const maxAddressBytes = 4096;
const maxSurfaces = 64;
const maxFrontendBytes = 128 * 1024;

/**
 * Parses a signed module manifest's document (YAML 1.2 or JSON) and validates it, in the order that
 * the specification defines.
 * @throws PresenceError schema, invalid
 */
export function readSignedManifest(bytes: Uint8Array): SignedManifest {
  return manifestOf(readTree(bytes, checkSchema));
}

/**
 * Like {@link readSignedManifest} for canonical bytes, and ten times faster. Returns null if the
 * bytes are not canonical.
 * @throws PresenceError schema, invalid
 */
export function readCanonical(payload: Buffer): SignedManifest | null {
  const tree = treeOfJson(JSON.parse(payload.toString()) as JsonValue);
  if (!(tree instanceof Map)) return null;
  const manifest = manifestOf(tree as ReadonlyMap<string, Tree>);
  return canonicalBytes(manifest).equals(payload) ? manifest : null;
}

function manifestOf(tree: ReadonlyMap<string, Tree>): SignedManifest {
  const at = new Field(tree, "").fields([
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
    for (const field of [
      at.workloads,
      at.endpoints,
      at.authority,
      at.frontend,
      at.group,
    ])
      if (!field.isEmpty)
        throw invalid(
          `${field.path}: a withdrawal (removed: true) has its identity and nothing else`,
        );
    return { ...identity, ...emptyBody };
  }
  const workloads = readWorkloads(at.workloads);
  return {
    ...identity,
    workloads,
    endpoints: readEndpoints(at.endpoints, workloads),
    frontend: at.frontend.isPresent ? readFrontend(at.frontend, true) : null,
    group: readGroup(at.group, identity.kind),
    authority: at.authority.isPresent ? readAuthority(at.authority) : null,
  };
}

/**
 * Reads a standalone frontend file. It follows the rules of a manifest's `frontend`, but has no
 * payload.
 * @throws PresenceError invalid
 */
export function readFrontendFile(bytes: Uint8Array): Frontend {
  return readFrontend(
    new Field(
      readTree(bytes, () => undefined),
      "",
    ),
    false,
  );
}

/**
 * Checks the document's `schema` field.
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

const emptyBody = {
  workloads: [],
  endpoints: [],
  frontend: null,
  group: null,
  authority: null,
} as const;

function readBinding(field: Field): string {
  const binding = field.matching(
    bindingPattern,
    "2 to 128 letters, digits, '.', '_' and '-', a letter or digit at both ends",
  );
  if (binding === "base")
    throw invalid(`${field.path}: "base" is a reserved name`);
  return binding;
}

function readKind(field: Field): SignedManifest["kind"] {
  const kind = field.matching(/^(?:module|solution)$/u, "module or solution");
  return kind as SignedManifest["kind"];
}

function readHost(field: Field): SignedManifest["host"] {
  const at = field.fields(["coordinate", "domain"]);
  return { coordinate: at.coordinate.name(), domain: at.domain.name() };
}

function readRelease(field: Field): SignedManifest["release"] {
  const at = field.fields(["publisher", "name", "version"]);
  return {
    publisher: at.publisher.segment(),
    name: at.name.segment(),
    version: at.version.matching(
      versionPattern,
      'a semantic version such as "1.2.3", without v',
    ),
  };
}

function readWorkloads(field: Field): Workload[] {
  const workloads = readUnique(
    field.list(),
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
    throw invalid(`${field.path}: expected at least one`);
  return workloads;
}

function readEndpoints(
  field: Field,
  workloads: readonly Workload[],
): Endpoint[] {
  return readUnique(
    field.list(),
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
          `${at.service.path}: no workload has the service ${quoted(endpoint.service)}`,
        );
      }
      return endpoint;
    },
    ({ name, service }) => `${service} ${name}`,
  );
}

function readFrontend(field: Field, mayHavePayload: boolean): Frontend {
  const names = [
    "title",
    "order",
    "exposed_module",
    "host_contract",
    "surfaces",
    "payload",
  ] as const;
  const at = field.fields(names);
  if (at.payload.isPresent && !mayHavePayload) {
    throw invalid(
      `${at.payload.path}: a frontend file has none, the renderer adds it`,
    );
  }
  const frontend = {
    title: at.title.text(),
    order: at.order.order(),
    exposedModule: at.exposed_module.text(),
    hostContract: at.host_contract.count(1n),
    payload: at.payload.isPresent ? readPayload(at.payload) : null,
    surfaces: readUnique(
      at.surfaces.list(maxSurfaces),
      readSurface,
      ({ client, id }) => `${client} ${id}`,
    ),
  };
  const bytes = frontendSize(frontend);
  if (bytes <= maxFrontendBytes) return frontend;
  const what = field.path === "" ? "it" : field.path;
  throw invalid(
    `${what} takes ${String(bytes)} bytes, expected at most ${String(maxFrontendBytes)} (128 KiB)`,
  );
}

function readPayload(field: Field): Frontend["payload"] {
  const at = field.fields(["artifact", "digest", "media_type"]);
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

function readSurface(field: Field): Surface {
  const at = field.fields([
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
    description: at.description.isPresent ? at.description.text() : "",
    module: at.module.matching(
      modulePattern,
      "a same-origin path that starts with a single /",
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

function readApplies(field: Field): Surface["applies"] {
  if (field.tree === "always") return "always";
  if (!(field.tree instanceof Map))
    throw field.unexpected("always, or an object with the field tagged");
  const { tagged } = field.fields(["tagged"]);
  const tags = tagged.list(maxSurfaces).map((tag) => tag.text());
  if (tags.length === 0) throw invalid(`${tagged.path}: expected at least one`);
  return { tagged: tags };
}

function readGroup(field: Field, kind: SignedManifest["kind"]): Group | null {
  if (!field.isPresent) return null;
  if (kind !== "solution")
    throw invalid(`${field.path}: allowed only with kind solution`);
  const at = field.fields(["id", "title", "order"]);
  return {
    id: at.id.slug(),
    title: at.title.text(),
    order: at.order.order(),
  };
}

function readAuthority(field: Field): Authority {
  const at = field.fields([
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
    installationRole: at.installation_role.optionalString(),
    edgeDependencies: at.edge_dependencies.list().map((item) => {
      const { module, presence } = item.fields(["module", "presence"]);
      return {
        module: module.requiredString(),
        presence: presence.requiredString(),
      };
    }),
  };
}

function readLines(field: Field): string[] {
  return readUnique(field.list(), (item) => item.line(), String);
}

function readAuthorityBinding(field: Field): AuthorityBinding {
  const at = field.fields(["id", "audience", "operations"]);
  const id = at.id.opaqueId();
  const audience = at.audience.line();
  const requested = at.operations.fields(operations);
  const scopes: Partial<Record<Operation, readonly string[]>> = {};
  for (const name of operations)
    if (requested[name].isPresent) scopes[name] = readScopes(requested[name]);
  if (Object.keys(scopes).length === 0) {
    throw invalid(
      `${at.operations.path}: expected at least one of ${operations.join(", ")}`,
    );
  }
  return { id, audience, operations: scopes };
}

function readScopes(field: Field): string[] {
  const scopes = readUnique(
    field.list(),
    (item) => {
      const scope = item.line();
      if (!/^[^:]+:[^:]+$/u.test(scope))
        throw item.unexpected("<resource kind>:<action>");
      return scope;
    },
    String,
  );
  if (scopes.length === 0)
    throw invalid(`${field.path}: expected at least one`);
  return scopes;
}
