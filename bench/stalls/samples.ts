/** The valid inputs that the sweep inflates: one for each kind of bytes that a tenant can send. */
import { generatedName } from "../../src/function/state/generated-name.js";
import type { Json } from "../request.js";
import {
  type Chunks,
  encodeJson,
  encodeStruct,
  field,
  UNKNOWN_FIELD,
} from "./encode.js";
import type { Part } from "./inflate.js";
import { json, LOGIN, type SweepRegistry } from "./registry.js";
import { encodeRequest, encodeResponse, RESULTS } from "./request.js";
import {
  EARLIER_STATE,
  encodeSharedObject,
  PADDING,
  PERMIT_FOR_KIND,
} from "./shared-object.js";
import { type Tree, treeOf } from "./tree.js";

export interface Sample {
  readonly name: string;
  readonly value: Json;
  /** What to inflate. Default: each string, object and list of `value`. */
  readonly parts?: readonly Part[];
  /** The largest encoding that can reach the server's parser. */
  readonly maxBytes: number;
  readonly encode: (tree: Tree) => Chunks;
  /** Publishes the encoded sample if necessary, and returns the request that makes the server read it. */
  readonly request: (encoded: Buffer) => Buffer;
  /** Matches the response for the unchanged sample. Default: the module's own result. */
  readonly response?: RegExp;
}

const KIB = 1024;
const MIB = 1024 * KIB;
/** The largest object that etcd stores by default. */
const MAX_OBJECT_BYTES = 1.5 * MIB;

const MODULE_MANIFEST = {
  abi: 1,
  name: "hook",
  version: "1.0.0",
  source: "https://example.org/hook",
  minRuntime: "v1.0.0",
  requires: {
    egress: {
      http: [
        { host: "api.example.org", methods: ["GET"], pathPrefix: "/v1" },
        { hostPattern: "*.example.org", methods: ["GET"] },
      ],
    },
    resources: [{ kind: "core/ConfigMap" }],
  },
  composes: [{ kind: "core/ConfigMap", changes: ["add"] }],
  config: {
    schema: {
      $id: "https://example.org/hook.json",
      $defs: { name: { $id: "name", pattern: "^[a-z]+$" } },
      properties: {
        name: { $ref: "name" },
        webhook: { format: "uri" },
        owner: { format: "email" },
        expires: { format: "date-time" },
        size: { anyOf: [{ enum: ["small"] }, { multipleOf: 2 }] },
        zones: { uniqueItems: true, items: { format: "hostname" } },
      },
      patternProperties: { "^x-": { type: "string" } },
      required: ["name"],
    },
  },
};

const CONFIG = {
  name: "shop",
  webhook: "https://example.org/events",
  owner: "team@example.org",
  expires: "2030-01-01T00:00:00Z",
  size: "small",
  zones: ["a.example.org"],
};

const SECRET = {
  kind: "Secret",
  data: { password: btoa("a made-up password") },
  stringData: {
    url: "https://app:made-up-password@db.example.org/orders",
    settings: "password=made-up-password",
  },
};

const CONFIG_MAP = {
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: { labels: { team: "a" }, annotations: { note: "hello" } },
  data: { greeting: "hello" },
};

const RESPONSE = {
  meta: { tag: "c0ffee" },
  results: RESULTS,
  desired: {
    composite: {
      resource: { status: { conditions: [{ type: "Hook", status: "True" }] } },
      connectionDetails: { endpoint: "shop.example.org" },
    },
    resources: {
      "hook-new": { resource: CONFIG_MAP, ready: 1 },
      "hook-existing": { resource: CONFIG_MAP },
    },
  },
  context: { "hooks.example.org/owner": { name: "team-a" } },
  requirements: {
    resources: {
      settings: {
        apiVersion: "v1",
        kind: "ConfigMap",
        namespace: "team-a",
        matchLabels: { labels: { team: "a" } },
      },
    },
  },
  conditions: [{ type: "Hook", status: 2, message: "done" }],
};

/** Permits {@link RESPONSE}, with rules that read the attributes that cost the most. */
const RESPONSE_RULES = `
  @unconfined permit (principal, action == Action::"composeResource", resource)
  unless { context.labelKeys.contains("a") || context.annotationKeys.contains("a") };
  @unconfined permit (principal, action == Action::"requireResource", resource)
  when { context has namespace && context.namespace == principal.namespace };
  permit (principal, action == Action::"setCondition", resource) when { resource.type like "Hook*" };
  permit (principal, action == Action::"setContext", resource);`;

/** @param bundle a valid keyless signature of `registry.imageOf(null)` */
export function samplesFor(registry: SweepRegistry, bundle: Json): Sample[] {
  const { host } = registry;
  const image = registry.imageOf(json(MODULE_MANIFEST));
  const hook = { ref: registry.publish("team-a/hook", json(image)) };

  function request(call: Partial<Call>): Buffer {
    return relayRequest(host, {
      xr: encodeStruct(treeOf(xrOf(hook))),
      response: encodeResponse(treeOf({ results: RESULTS })),
      isRestricted: true,
      rules: RESPONSE_RULES,
      pullSecret: null,
      ...call,
    });
  }
  const requestFor = (xr: Json, call: Partial<Call> = {}) =>
    request({ xr: encodeStruct(treeOf(xr)), ...call });
  const requestForImage = (manifest: Buffer) =>
    requestFor(
      xrOf({ ref: registry.publishUntilNext("team-a/hook", manifest) }),
    );

  const sharedObject = (rules: string): Omit<Sample, "name"> => ({
    value: "",
    parts: [PADDING],
    maxBytes: 4 * MIB,
    encode: encodeSharedObject,
    request: (response) =>
      request({
        desired: EARLIER_STATE,
        response: [response],
        isRestricted: false,
        rules,
      }),
  });

  const privateHook = {
    ref: registry.publish("private/hook", json(image)),
    credentials: "pull",
  };
  return [
    {
      name: "XR",
      value: xrOf(hook),
      maxBytes: MAX_OBJECT_BYTES,
      encode: encodeStruct,
      request: (xr) => request({ xr: [xr] }),
    },
    {
      // The module's log line and the refusal are both searched for the Secret's values.
      name: "Secret as JSON text",
      value: SECRET,
      maxBytes: 256 * KIB,
      encode: encodeJson,
      request: (secret) =>
        requestFor(xrOf(hook, secret.toString()), {
          response: encodeResponse(treeOf({ conditions: [{ type: "Ready" }] })),
        }),
      response: /does not permit \(setCondition\)/u,
    },
    {
      name: "module manifest",
      value: MODULE_MANIFEST,
      maxBytes: 64 * KIB,
      encode: encodeJson,
      request: (manifest) => requestForImage(json(registry.imageOf(manifest))),
    },
    {
      name: "OCI manifest",
      value: image,
      maxBytes: 256 * KIB,
      encode: encodeJson,
      request: requestForImage,
    },
    {
      name: "pull Secret",
      value: {
        auths: {
          "https://*.example.org/team-a": { username: "a", password: "b" },
          [host]: { auth: btoa(`${LOGIN.username}:${LOGIN.password}`) },
        },
        credHelpers: { "other.example.org": "ecr-login" },
      },
      maxBytes: MIB,
      encode: encodeJson,
      request: (pullSecret) => requestFor(xrOf(privateHook), { pullSecret }),
    },
    {
      name: "keyless bundle",
      value: bundle,
      maxBytes: 256 * KIB,
      encode: encodeJson,
      request: (text) =>
        requestFor(xrOf({ ref: registry.publishSigned(text) })),
    },
    {
      name: "response under a policy",
      value: RESPONSE,
      maxBytes: 4 * MIB,
      encode: encodeResponse,
      request: (response) =>
        request({ response: [response], isRestricted: false }),
    },
    {
      name: "response under the restricted profile",
      value: RESPONSE,
      // The sandbox reads this much.
      maxBytes: 16 * MIB,
      encode: encodeResponse,
      request: (response) => request({ response: [response] }),
    },
    {
      name: "shared object without a permit",
      ...sharedObject(""),
      response: /does not permit by kind/u,
    },
    { name: "shared object with a permit", ...sharedObject(PERMIT_FOR_KIND) },
  ];
}

function xrOf(hook: Json, note = "hello"): Json {
  return {
    apiVersion: "example.org/v1",
    kind: "App",
    metadata: {
      name: "shop",
      namespace: "team-a",
      uid: UID,
      annotations: { "wasm.fn.crossplane.io/explain": "true", note },
    },
    spec: {
      hook,
      config: CONFIG,
      manifest: { kind: "Secret", data: { a: "" } },
    },
  };
}

const UID = "0fcde164-eaed-483f-8010-81ea6b6dc699";

interface Call {
  readonly xr: Chunks;
  /** The desired state of the earlier steps. */
  readonly desired?: Chunks;
  /** What the module returns. */
  readonly response: Chunks;
  readonly isRestricted: boolean;
  /** The step's rules for the response. */
  readonly rules: string;
  readonly pullSecret: Buffer | null;
}

/** Encodes a RunFunctionRequest for `guests/relay.wat`. */
function relayRequest(registryHost: string, call: Call): Buffer {
  const input = {
    module: { type: "OCI", from: "spec.hook" },
    configFrom: "spec.config",
    ...(call.isRestricted && { profile: "restricted" }),
    compositionPolicy: `
      permit (principal, action == Action::"pullModule", resource in Repository::"${registryHost}");
      permit (principal, action == Action::"spendCredential", resource);${call.rules}`,
  };
  const name = generatedName("shop-", UID, "hook-existing");
  const existing = { ...CONFIG_MAP, metadata: { name, namespace: "team-a" } };
  return encodeRequest({
    meta: field(UNKNOWN_FIELD, call.response),
    xr: call.xr,
    observed: { "hook-existing": existing },
    desired: call.desired,
    input,
    pullSecret: call.pullSecret,
  });
}
