/** Generates an existing state, and a response that changes it. */
import { type Hook, type Mutator, wellFormed } from "../generative/hook.js";
import {
  CONFIG_MAP,
  OPTIONAL_NAMES,
  PLATFORM,
  platformResources,
  type PlatformState,
  SECRET_KIND,
  TENANT,
  WIDGET,
} from "../generative/platform.js";
import { Random } from "../generative/random.js";
import { RESOURCE_MUTATORS } from "../generative/resource-mutators.js";
import { RESPONSE_MUTATORS } from "../generative/response-mutators.js";
import { ADDITIONS, DAMAGE } from "./exports.js";
import { GADGET, type Scope, SCOPES } from "./kinds.js";

export interface Case {
  seed: number;
  number: number;
  scope: Scope;
  /** Whether the commands get the custom kinds as CRDs, or as OpenAPI documents. */
  usesCrds: boolean;
  /** The response that creates the existing resources. */
  before: Hook;
  after: Hook;
  /** The faults of an XR's two exports: keys of ADDITIONS, and for the second also of DAMAGE. */
  exports: { complete: string[]; damaged: string[] };
}

const resourcesOf = ({ response }: Hook) => response.desired.resources;
const anyName = (hook: Hook, random: Random) =>
  random.pick(...Object.keys(resourcesOf(hook)));

/** Restores a resource that another mutator may have removed or replaced, for a mutator to change. */
function restore(hook: Hook, name: keyof ReturnType<typeof typedResources>) {
  return (resourcesOf(hook)[name] = typedResources()[name]).resource;
}

function typedResources() {
  const entry = (resource: object) => ({
    resource: { metadata: { namespace: TENANT }, ...resource },
    ready: "READY_TRUE",
  });
  return {
    gadget: entry({
      ...GADGET,
      spec: { forProvider: { region: "eu", tags: { team: "a" } } },
    }),
    frozen: entry({ ...CONFIG_MAP, immutable: true, data: { a: "b" } }),
    login: entry({ ...SECRET_KIND, stringData: { user: "admin" } }),
    service: entry({
      apiVersion: "v1",
      kind: "Service",
      spec: { type: "ExternalName", externalName: "db.example.org" },
    }),
  };
}

function move(hook: Hook, name: string): void {
  const resources = resourcesOf(hook);
  if (!(name in resources)) return;
  resources["moved"] = resources[name];
  Reflect.deleteProperty(resources, name);
}

/** The object is deleted, although the response still has its kind and name. */
export const MOVE_FIXED_NAME = "move a resource with a fixed metadata.name";

/** Changes that make Crossplane delete an object. */
const DELETIONS: Record<string, Mutator> = {
  "drop a resource"(hook, { random }) {
    Reflect.deleteProperty(resourcesOf(hook), anyName(hook, random));
  },
  "move a resource to another name in the pipeline"(hook, { random }) {
    move(hook, anyName(hook, random));
  },
  [MOVE_FIXED_NAME](hook) {
    move(hook, "settings");
  },
};

/** Changes that authors make on purpose. Most have the effect that they seem to have. */
const EDITS: Record<string, Mutator> = {
  ...DELETIONS,
  "drop every resource"(hook) {
    hook.response.desired.resources = {};
  },
  "add a resource"(hook, { random }) {
    const type = random.pick(CONFIG_MAP, WIDGET);
    resourcesOf(hook)["added"] = wellFormed(type, "added");
  },
  "change the API version"(hook) {
    restore(hook, "gadget").apiVersion += "beta1";
  },
  "change valid fields"(hook, { random }) {
    Object.assign(
      restore(hook, "gadget").spec.forProvider,
      random.pick<object>(
        { region: "us", size: 3, id: "abc" },
        { note: null, size: null },
        { rules: [{ name: "a", port: 1 }, { name: "b" }] },
      ),
    );
  },
  "zero values of typed models"(hook) {
    const gadget = restore(hook, "gadget");
    Object.assign(gadget.metadata, { creationTimestamp: null, generation: 0 });
    gadget.status = {};
    restore(hook, "service").status = { loadBalancer: {} };
  },
  "set labels and the XR's status"(hook) {
    restore(hook, "login").metadata.labels = { team: "a" };
    hook.response.desired.composite = {
      resource: { status: { report: { a: 1 } } },
    };
  },
};

/** Mistakes that only a schema, or the existing state, reveals. */
const MISTAKES: Record<string, Mutator> = {
  "invalid field"(hook, { random }) {
    Object.assign(
      restore(hook, "gadget").spec.forProvider,
      random.pick<object>(
        { regoin: "eu" },
        { region: "mars" },
        { region: undefined },
        { size: "3" },
        { size: 0 },
        { size: 1.5 },
        { id: "A" },
        { opaque: { a: 1 } },
        { tags: { a: 1 } },
        { rules: [{ name: "a" }, { name: "a" }] },
        { rules: [{ port: 1 }] },
      ),
    );
  },
  "null or emptied field"(hook, { random }) {
    Object.assign(
      restore(hook, "gadget").spec.forProvider,
      random.pick<object>(
        { id: null },
        { tags: null },
        { tags: { a: null } },
        { tags: {} },
        { rules: [null] },
      ),
    );
  },
  "status of a resource"(hook, { random }) {
    restore(hook, "gadget").status = random.pick<unknown>(
      { phase: "Ready" },
      { phase: 0 },
      { unknown: null },
      "",
    );
  },
  "invalid built-in resource"(hook, { random }) {
    const { spec } = restore(hook, "service");
    Object.assign(
      spec,
      random.pick<object>(
        { externalname: "a" },
        { ports: [{ port: "80" }] },
        { ports: [{ port: 80 }, { port: 80 }] },
        { selector: null },
      ),
    );
  },
  "invalid Secret"(hook, { random }) {
    Object.assign(
      restore(hook, "login"),
      random.pick<object>(
        { data: { a: "plain text" } },
        { type: "example.org/other" },
        { type: "kubernetes.io/tls" },
        { stringData: { "a/b": "c" } },
        { stringdata: { a: "b" } },
      ),
    );
  },
  "change an immutable resource"(hook, { random }) {
    Object.assign(
      restore(hook, "frozen"),
      random.pick<object>({ data: { a: "c" } }, { immutable: undefined }),
    );
  },
  "change the kind"(hook, { random }) {
    resourcesOf(hook)[random.pick("gadget", "login")] = wellFormed(
      CONFIG_MAP,
      "other",
    );
  },
  "change the name or namespace"(hook, { random }) {
    Object.assign(
      restore(hook, "gadget").metadata,
      random.pick<object>(
        { name: "renamed" },
        { generateName: "renamed-" },
        { namespace: PLATFORM },
      ),
    );
  },
  "invalid XR status"(hook, { random }) {
    const status = random.pick<unknown>(
      { unknown: 1 },
      { step: "1" },
      { step: null },
      null,
      "text",
    );
    hook.response.desired.composite = { resource: { status } };
  },
};

const MUTATORS: Record<string, Mutator> = {
  ...MISTAKES,
  ...RESPONSE_MUTATORS,
  ...RESOURCE_MUTATORS,
  ...EDITS,
  // Without a namespace, they match the objects of concurrent cases, which can exceed the request size limit.
  "many selectors"(hook, situation) {
    RESPONSE_MUTATORS["many selectors"](hook, situation);
    const { extraResources, resources } = hook.response.requirements;
    for (const selector of Object.values({ ...extraResources, ...resources }))
      selector.namespace = TENANT;
  },
};
/** Each mutator in turn is a case's focus. Mistakes are repeated, because each has many variants. */
const FOCUSES = [
  ...Object.keys(MUTATORS),
  ...Object.keys(MISTAKES),
  ...Object.keys(MISTAKES),
  ...Object.keys(EDITS),
];

/** The condition whose reason shows which response Crossplane has applied. */
export const MARKER = "Applied";

export function generateCase(seed: number, number: number): Case {
  const random = new Random("render", seed, number);
  // Each round through the focuses pairs them with another scope.
  const round = Math.floor((number - 1) / FOCUSES.length);
  const index = (number - 1) % FOCUSES.length;
  const scope = SCOPES[(index + round + seed) % SCOPES.length];
  const state = (): PlatformState => ({
    granted: [...OPTIONAL_NAMES],
    tier: "small",
    ready: true,
  });
  const situation = {
    random,
    scope: scope === "namespaced XR" ? scope : ("claim" as const),
    previous: state(),
    current: state(),
    next: state(),
  };
  const respond = (reason: string, mutations: string[]): Hook => {
    const resources = {
      ...platformResources(situation.scope, state()),
      ...typedResources(),
    };
    const hook: Hook = { mutations, response: { desired: { resources } } };
    for (const name of mutations) MUTATORS[name](hook, situation);
    if (scope === "Operation") addNames(hook);
    else
      (hook.response.conditions ??= []).unshift({
        type: MARKER,
        status: "STATUS_CONDITION_TRUE",
        reason,
      });
    return hook;
  };
  const edits = random.chance(60) ? [random.pick(...Object.keys(EDITS))] : [];
  if (scope !== "Operation" && random.chance(40))
    edits.unshift(random.pick(...Object.keys(DELETIONS)));
  const some = (table: object, percent: number) =>
    Object.keys(table).filter(() => random.chance(percent));
  const damage = [random.pick(...Object.keys(DAMAGE)), ...some(DAMAGE, 10)];
  return {
    seed,
    number,
    scope,
    usesCrds: random.chance(50),
    before: respond("Before", []),
    after: respond("After", [...edits, FOCUSES[index]]),
    exports: {
      complete: some(ADDITIONS, 30),
      damaged: [...new Set(damage), ...some(ADDITIONS, 30)],
    },
  };
}

/** An Operation generates no names, and has no readiness. */
function addNames(hook: Hook): void {
  for (const [key, entry] of Object.entries(resourcesOf(hook))) {
    if (!hook.mutations.includes("desired.resources.ready")) delete entry.ready;
    const metadata = entry.resource?.metadata;
    if (metadata?.constructor === Object && !("name" in metadata))
      metadata.name = /^[a-z0-9-]{1,40}$/u.test(key) ? key : "unusual";
  }
}
