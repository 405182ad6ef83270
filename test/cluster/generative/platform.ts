/** The resources that the platform's steps compose before and after the hook. */
import { CONTEXT_CHECKSUM, SECRET } from "../replay-module.js";
import { WIDGET } from "../widget.js";

/** Placeholders for namespaces, which differ between an XR and its control. */
export const TENANT = "$TENANT";
export const PLATFORM = "$PLATFORM";

export const CONFIG_MAP = { apiVersion: "v1", kind: "ConfigMap" };
export const SECRET_KIND = { apiVersion: "v1", kind: "Secret" };
export { WIDGET };

export const ENVIRONMENT = "apiextensions.crossplane.io/environment";
/** The composition resource names of the optional resources that the platform adds and removes. */
export const OPTIONAL_NAMES = ["access", "database", "settings"];
/** The composition resource name that the step after the hook uses. */
export const REPORT = "report";

export type Scope = "namespaced XR" | "claim";

export interface PlatformState {
  /** A subset of OPTIONAL_NAMES. */
  granted: string[];
  tier: "small" | "large";
  ready: boolean;
}

const password = Buffer.from(SECRET).toString("base64");

function secret(metadata: object) {
  return { ...SECRET_KIND, metadata, data: { password } };
}

/** Objects that exist in each namespace and belong to no XR. */
export function bystanders(namespace: string) {
  return [
    {
      ...CONFIG_MAP,
      metadata: { namespace, name: "unowned" },
      data: { owner: "other" },
    },
    secret({ namespace, name: "db-admin" }),
  ];
}

/**
 * The platform's resources by composition resource name. For a claim, most are in the platform's
 * namespace.
 */
export function platformResources(scope: Scope, state: PlatformState) {
  const namespace = scope === "claim" ? PLATFORM : TENANT;
  const data = { tier: state.tier };
  const optional = {
    access: secret({ namespace }),
    database: {
      ...WIDGET,
      metadata: { namespace },
      spec: {
        ...data,
        manifest: secret({ name: "embedded" }),
        writeConnectionSecretToRef: { name: "db-admin" },
      },
    },
    settings: {
      ...CONFIG_MAP,
      metadata: { namespace: TENANT, name: "settings" },
      data,
    },
  };
  return {
    bucket: {
      resource: { ...CONFIG_MAP, metadata: { namespace }, data },
      ready: state.ready ? "READY_TRUE" : "READY_FALSE",
    },
    ...Object.fromEntries(
      state.granted.map((name) => [
        name,
        { resource: optional[name], ready: "READY_TRUE" },
      ]),
    ),
  };
}

/** The first step's response. `status.step` shows which edit Crossplane has applied. */
export function responseBeforeHook(
  scope: Scope,
  state: PlatformState,
  step: number,
) {
  return {
    // Crossplane reconciles after the TTL even if its circuit breaker has dropped a watch event.
    meta: { ttl: "10s" },
    desired: {
      composite: {
        resource: { status: { step, report: { tier: state.tier } } },
        connectionDetails: { password },
      },
      resources: platformResources(scope, state),
    },
    context: {
      [ENVIRONMENT]: { tier: state.tier },
      credentials: { items: [secret({ name: "context" })] },
    },
    conditions: [
      {
        type: "Approved",
        status: "STATUS_CONDITION_FALSE",
        reason: "Review",
        target: "TARGET_COMPOSITE_AND_CLAIM",
      },
    ],
  };
}

/** The last step's response, which makes the pipeline context visible in the cluster. */
export function responseAfterHook() {
  const resource = {
    ...CONFIG_MAP,
    metadata: { namespace: TENANT },
    data: { context: CONTEXT_CHECKSUM },
  };
  return {
    desired: { resources: { [REPORT]: { resource, ready: "READY_TRUE" } } },
  };
}
