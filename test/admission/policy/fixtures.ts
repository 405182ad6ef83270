import type {
  ActionName,
  AuthorizationRequest,
} from "../../../src/admission/cedar/actions.js";
import type {
  CompiledPolicy,
  PolicyEngine,
} from "../../../src/admission/cedar/policy.js";
import type {
  ModuleManifest,
  Requirements,
} from "../../../src/admission/manifest/manifest.js";
import type { Layer } from "../../../src/admission/policy/layer.js";

/** A fake layer that decides with `permits` and records its requests. */
export function fakeLayer(
  permits: (request: AuthorizationRequest) => boolean,
  scoped: readonly ActionName[] = [],
): Layer & { readonly requests: AuthorizationRequest[] } {
  const requests: AuthorizationRequest[] = [];
  return {
    requests,
    permits(request) {
      requests.push(request);
      return Promise.resolve(permits(request));
    },
    scopes: (action) => scoped.includes(action),
    policy: compiledPolicy("", scoped),
    dialAddress: { permit: [], forbid: [] },
  };
}

/** A fake compiled policy. */
export function compiledPolicy(
  text: string,
  scoped: readonly ActionName[] = [],
): CompiledPolicy {
  return {
    text,
    hash: `hash of ${text}`,
    ruleCount: text.replace(/\/\/.*/gu, "").trim() === "" ? 0 : 1,
    defaultAllowWarnings: [],
    readsLacksKeys: false,
    warnings: [],
    scopedActions: new Set(scoped),
    responseRules: {
      denyLists: {},
      permitted: [],
      lifts: { composeResource: new Map(), requireResource: new Map() },
      mayForbidUrls: false,
      pullNeedsXr: false,
      groups: [],
      composed: [],
      reads: [],
      kinds: new Map(),
      restricted: [],
    },
    dialAddress: { permit: [], forbid: [] },
  };
}

/** A fake engine that compiles any text without `broken` in it, and decides with `decide`. */
export function fakePolicyEngine(
  decide: PolicyEngine["decide"] = () =>
    Promise.resolve({ allowed: true, rules: ["policy0"] }),
): PolicyEngine & { readonly compiled: string[] } {
  const compiled: string[] = [];
  return {
    compiled,
    compile(text) {
      compiled.push(text);
      return Promise.resolve(
        text.includes("broken")
          ? { kind: "error", message: "unexpected end of input" }
          : { kind: "ok", policy: compiledPolicy(text) },
      );
    },
    decide,
    close: () => Promise.resolve(),
  };
}

/** An ABI v1 manifest with only the given requirements. */
export function manifestOf(
  requires: Partial<Requirements> = {},
  rest: Partial<ModuleManifest> = {},
): ModuleManifest {
  return {
    name: null,
    version: null,
    abi: 1,
    isForGuestfn: false,
    source: null,
    minRuntime: null,
    requires: {
      egress: [],
      privateTmp: false,
      env: [],
      credentials: [],
      ...requires,
    },
    declares: { composes: [], resources: [] },
    configSchema: null,
    ...rest,
  };
}
