/**
 * Every field of the protocol, with the rule that covers it under the default confinement or the reason
 * that it is safe. The reasons describe Crossplane 2.5.0. Decide on a new field before you list it.
 */
import type { DescMessage } from "@bufbuild/protobuf";
import { describe, expect, it } from "vitest";

import {
  Ready,
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
} from "../../../src/gen/run_function_pb.js";
import {
  claimedXr,
  configMap,
  namespacedXr,
  object,
  type Response,
} from "./pipeline.js";
import {
  composing,
  NO_READS,
  NO_WRITES,
  OUTSIDE,
  rule,
  status,
  useTenantRefusals,
} from "./tenant-step.js";

const refusal = useTenantRefusals();

/** A call to a tenant's module. The other properties are options of `refusal`. */
interface Call {
  /** Default: a namespaced XR. */
  readonly xr?: object;
  readonly response?: Response;
  readonly [option: string]: unknown;
}

type Entry =
  | { readonly safe: string }
  | {
      readonly rule: string;
      /** Part of the refusal of `refused`. */
      readonly message: string;
      readonly refused: Call;
      /** A similar call that passes. */
      readonly allowed: Call;
    }
  | {
      readonly rule: string;
      /** The module runs, but does not receive the {@link SECRET} in this call. */
      readonly withheld: Call;
    };

const SECRET = Buffer.from("hunter2");
const connectionDetails = { password: SECRET };
const deployment = object("apps/v1", "Deployment", { name: "shop" });

const permit = (action: string, kind: string) =>
  rule("permit", action, `resource == Kind::"${kind}")`);
const READS_CONFIG_MAPS = permit("requireResource", "core/ConfigMap");

const NOT_OWN = "neither in the XR's namespace nor controlled by the XR";
const FROM_EARLIER_STEPS = {
  safe: "It comes from the earlier steps, which the Composition's author put before the module.",
};
const NEVER_SET = { safe: "Crossplane does not set it." };

/** The entries for a map of required resources in the request. */
function requiredObjects(path: string, field: string): Record<string, Entry> {
  const receiving = (namespace: string) => ({
    rules: READS_CONFIG_MAPS,
    required: {
      [field]: { a: { items: [configMap({ name: "a", namespace })] } },
    },
  });
  return {
    [`${path}.items.resource`]: {
      rule: "The module runs only if it could require each object itself.",
      message: "would receive",
      refused: receiving("team-b"),
      allowed: receiving("team-a"),
    },
    [`${path}.items.connection_details`]: NEVER_SET,
    [`${path}.items.ready`]: NEVER_SET,
  };
}

const REQUEST: Record<string, Entry> = {
  "meta.tag": {
    safe: "It is a SHA-256 hash of the whole request. A module learns a withheld credential from it only by guessing all of them in full.",
  },
  "meta.capabilities": { safe: "It lists Crossplane's features." },

  "observed.composite.resource": {
    safe: "It is the XR that chose the module.",
  },
  "observed.composite.connection_details": {
    safe: "Only a legacy XR has them. A claim cannot choose its XR's Secret, and the author of a cluster-scoped XR is trusted.",
  },
  "observed.composite.ready": NEVER_SET,
  "observed.resources.resource": {
    // From 2.4, a claim cannot set resourceRefs, even if its XRD preserves unknown fields.
    rule: "The author of a namespaced XR can set resourceRefs, so each object must be in its namespace or controlled by it.",
    message: NOT_OWN,
    refused: { observed: { a: object("example.org/v1", "XDatabase") } },
    allowed: { observed: { a: configMap({ namespace: "team-a" }) } },
  },
  "observed.resources.connection_details": {
    rule: "They are refused with their object. Crossplane reads a namespaced object's Secret from its own namespace.",
    message: NOT_OWN,
    refused: {
      observed: {
        a: { ...object("example.org/v1", "XDatabase"), connectionDetails },
      },
    },
    allowed: {
      observed: {
        a: {
          ...object("example.org/v1", "Database", { namespace: "team-a" }),
          connectionDetails,
        },
      },
    },
  },
  "observed.resources.ready": NEVER_SET,

  "desired.composite.resource": FROM_EARLIER_STEPS,
  "desired.composite.connection_details": FROM_EARLIER_STEPS,
  "desired.composite.ready": FROM_EARLIER_STEPS,
  "desired.resources.resource": FROM_EARLIER_STEPS,
  "desired.resources.connection_details": FROM_EARLIER_STEPS,
  "desired.resources.ready": FROM_EARLIER_STEPS,
  context: FROM_EARLIER_STEPS,

  input: { safe: "The Composition's author wrote it for this step." },
  "credentials.credential_data.data": {
    rule: "A credential is withheld, unless the module's manifest requires it and the policies permit it.",
    withheld: {
      required: {
        credentials: {
          api: {
            source: {
              case: "credentialData",
              value: { data: { token: SECRET } },
            },
          },
        },
      },
    },
  },

  ...requiredObjects("required_resources", "requiredResources"),
  ...requiredObjects("extra_resources", "extraResources"),
  "required_schemas.openapi_v3": {
    safe: "Every authenticated Kubernetes user can read schemas.",
  },
};

/** The entries for a map of resource selectors in the response. */
function selectors(path: string, field: string): Record<string, Entry> {
  const byName = (value: string) => ({ case: "matchName", value });
  const byLabels = { case: "matchLabels", value: { labels: { app: "shop" } } };
  const own = {
    apiVersion: "v1",
    kind: "ConfigMap",
    namespace: "team-a",
    match: byName("a"),
  };
  const requiring = (changes = {}) => ({
    rules: READS_CONFIG_MAPS,
    response: { requirements: { [field]: { a: { ...own, ...changes } } } },
  });
  const NOT_PERMITTED = "does not permit (requireResource)";
  return {
    [`${path}.api_version`]: {
      rule: "A permit must name the kind with its API group.",
      message: NOT_PERMITTED,
      refused: requiring({ apiVersion: "example.org/v1" }),
      allowed: requiring(),
    },
    [`${path}.kind`]: {
      rule: "A permit must name the kind.",
      message: NO_READS,
      refused: { ...requiring(), rules: "" },
      allowed: requiring(),
    },
    [`${path}.namespace`]: {
      rule: "Another namespace needs @unconfined.",
      message: OUTSIDE,
      refused: requiring({ namespace: "team-b" }),
      allowed: requiring(),
    },
    [`${path}.match_name`]: {
      rule: "A name that reaches another namespace through Crossplane's cache needs @unconfined.",
      message: OUTSIDE,
      refused: requiring({ namespace: undefined, match: byName("team-b/a") }),
      allowed: requiring({ namespace: undefined, match: byName("team-a/a") }),
    },
    [`${path}.match_labels.labels`]: {
      rule: "Labels without a namespace search all namespaces, which needs @unconfined.",
      message: OUTSIDE,
      refused: requiring({ namespace: undefined, match: byLabels }),
      allowed: requiring({ match: byLabels }),
    },
  };
}

function requiringSchemas(count: number): Call {
  const selector = { apiVersion: "v1", kind: "Pod" };
  const entries = Array.from({ length: count }, (_, at) => [
    `s${at}`,
    selector,
  ]);
  return {
    response: { requirements: { schemas: Object.fromEntries(entries) } },
  };
}

const SCHEMA_SELECTOR: Entry = {
  rule: "Any schema may be read, but their number is limited, because Crossplane parses a document for each.",
  message: "schema selectors, expected at most",
  refused: requiringSchemas(33),
  allowed: requiringSchemas(32),
};

/** A call whose module changes an earlier step's Deployment. */
const changing = (changes: object, xr = namespacedXr): Call => ({
  xr,
  ...composing(deployment),
  response: composing({ ...deployment, ...changes }),
});

const OWN_EVENT = {
  safe: "It becomes an event of the XR or its claim. A fatal result stops only that XR's pipeline.",
};
const OWN_CONDITION = {
  safe: "It sets a condition of the XR or its claim. Crossplane ignores its own condition types.",
};

const RESPONSE: Record<string, Entry> = {
  "meta.tag": {
    safe: "Crossplane's response cache has the request's tag as its key, not this one.",
  },
  "meta.ttl": {
    safe: "It schedules only this XR's next reconcile, which its author can trigger too. --min-module-ttl raises it.",
  },

  "desired.composite.resource": {
    rule: "Crossplane restores the XR's identity and stores only the status, but can follow spec.claimRef. An XR without a namespace must therefore keep its spec.",
    message: "changed the spec of the composite resource",
    refused: {
      xr: claimedXr,
      response: {
        desired: {
          composite: {
            resource: { spec: { claimRef: { apiVersion: "v1", kind: "Pod" } } },
          },
        },
      },
    },
    allowed: { xr: claimedXr, response: { desired: { composite: status } } },
  },
  "desired.composite.connection_details": {
    safe: "Crossplane writes them to the Secret that the stored XR names, which the response cannot change.",
  },
  "desired.composite.ready": { safe: "It sets only the XR's Ready condition." },
  "desired.resources.resource": {
    rule: "A permit must name the kind, except for a namespaced XR's ConfigMaps and labels.",
    message: NO_WRITES,
    refused: { response: composing(deployment) },
    allowed: { response: composing(configMap()) },
  },
  "desired.resources.connection_details": {
    rule: "Crossplane ignores them, but later steps may not. A change needs the same permit as an edit.",
    message: NO_WRITES,
    refused: changing({ connectionDetails }),
    allowed: changing({}),
  },
  "desired.resources.ready": {
    rule: "It affects only the XR's Ready condition. For an XR without a namespace, a change needs a permit anyway.",
    message: NO_WRITES,
    refused: changing({ ready: Ready.TRUE }, claimedXr),
    allowed: changing({ ready: Ready.TRUE }),
  },

  "results.severity": OWN_EVENT,
  "results.message": OWN_EVENT,
  "results.reason": OWN_EVENT,
  "results.target": OWN_EVENT,
  "conditions.type": OWN_CONDITION,
  "conditions.status": OWN_CONDITION,
  "conditions.reason": OWN_CONDITION,
  "conditions.message": OWN_CONDITION,
  "conditions.target": OWN_CONDITION,
  context: {
    safe: "Crossplane only passes it to later steps, which the Composition's author put after the module.",
  },
  output: {
    safe: "Crossplane ignores it in a Composition, and an Operation has no XR that could choose a module.",
  },

  ...selectors("requirements.resources", "resources"),
  ...selectors("requirements.extra_resources", "extraResources"),
  "requirements.schemas.api_version": SCHEMA_SELECTOR,
  "requirements.schemas.kind": SCHEMA_SELECTOR,
};

/** Lists the path to each field that is not one of the protocol's own messages. */
function pathsOf({ fields, file }: DescMessage): string[] {
  return fields.flatMap(({ message, name }) =>
    message?.file === file && message.fields.length > 0
      ? pathsOf(message).map((path) => `${name}.${path}`)
      : name,
  );
}

function send({ xr = namespacedXr, response = {}, ...options }: Call) {
  return refusal(xr, response, options);
}

describe.each([
  { schema: RunFunctionRequestSchema, entries: REQUEST },
  { schema: RunFunctionResponseSchema, entries: RESPONSE },
])("$schema.name", ({ schema, entries }) => {
  it("has a rule or a reason for each field, and for no other", () => {
    expect(Object.keys(entries).sort()).toEqual(pathsOf(schema).sort());
  });

  for (const [path, entry] of Object.entries(entries)) {
    if ("refused" in entry)
      it(`${path}: ${entry.rule}`, async () => {
        expect(await send(entry.refused)).toContain(entry.message);
        expect(await send(entry.allowed)).toBe("");
      });

    if ("withheld" in entry)
      it(`${path}: ${entry.rule}`, async () => {
        const received: Buffer[] = [];
        const onRun = (bytes) => received.push(Buffer.from(bytes));

        expect(await send({ ...entry.withheld, onRun })).toBe("");
        expect(received.map((bytes) => bytes.includes(SECRET))).toEqual([
          false,
        ]);
      });
  }
});
