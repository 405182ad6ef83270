/** Cases whose steps depend on each other: tenant edits, accumulating data and generated values. */
import { KEPT_VALUE } from "../replay-module.js";
import { type Hook, wellFormed } from "./hook.js";
import {
  CONFIG_MAP,
  type Scope,
  SECRET_KIND,
  TENANT,
  WIDGET,
} from "./platform.js";
import type { Random } from "./random.js";
import { actionsFor, TENANT_ACTIONS, type TenantEdit } from "./tenant-edits.js";

export interface SequenceStep {
  hook: Hook;
  /** Applied before the step. */
  edit?: TenantEdit;
  /** Whether the platform grants `access`. By default it is random. */
  hasAccess?: boolean;
}

type Sequence = (random: Random, scope: Scope) => SequenceStep[];

const MAX_STEPS = 25;

function hookOf(resources: object, ...mutations: string[]): Hook {
  return { mutations, response: { desired: { resources } } };
}

function withBody(type: object, body: object) {
  const resource = { ...type, metadata: { namespace: TENANT }, ...body };
  return { resource, ready: "READY_TRUE" };
}

/** An update that the API server rejects. Crossplane skips it, and keeps the object. */
const invalid = () => withBody(CONFIG_MAP, { data: { "not a key": "" } });
const sized = (size: number) => wellFormed(CONFIG_MAP, "x".repeat(size));

function numbered(count: number, resourceOf: (index: number) => object) {
  return Object.fromEntries(
    Array.from({ length: count }, (_, index) => [
      `hook-${index}`,
      resourceOf(index),
    ]),
  );
}

/** The hook creates objects and then fails, so that Crossplane cannot undo the tenant's edit. */
function editing(action: TenantEdit["action"]): Sequence {
  return (random, scope) => {
    const resources = {
      ...numbered(random.pick(1, 5), () => wellFormed(CONFIG_MAP, "a")),
      ...(random.chance(30) && { "hook-widget": wellFormed(WIDGET, "a") }),
    };
    const failing = hookOf(resources, "fatal result");
    failing.response.results = [
      { severity: "SEVERITY_FATAL", message: "hold" },
    ];
    const allowed = actionsFor(scope);
    return [
      { hook: hookOf(resources), hasAccess: false },
      { hook: failing, hasAccess: false },
      {
        edit: {
          action: allowed.includes(action) ? action : random.pick(...allowed),
          name: "access",
        },
        hook: hookOf(random.pick({}, resources)),
        hasAccess: true,
      },
    ];
  };
}

/** Ends with a step that shrinks the hook's objects, which must always be accepted. */
function accumulating(
  resourcesAt: (step: number, size: number, random: Random) => object,
): Sequence {
  return (random) => {
    const size = random.pick(60_000, 120_000, 250_000);
    const length = random.pick(4, 6, 10, MAX_STEPS) - 1;
    const steps = Array.from({ length }, (_, step) => ({
      hook: hookOf(resourcesAt(step, size, random), "accumulation"),
    }));
    return [...steps, { hook: hookOf(numbered(1, () => sized(1))) }];
  };
}

function generatingOnce(type: object, value: string): Sequence {
  const hook = hookOf({ "hook-password": withBody(type, { data: { value } }) });
  return () => [{ hook }, { hook }];
}

export const SEQUENCES: Record<string, Sequence> = {
  ...Object.fromEntries(
    Object.keys(TENANT_ACTIONS).map((action) => [
      `tenant edit: ${action}`,
      editing(action),
    ]),
  ),
  "one more object per reconcile": accumulating((step, size) =>
    numbered(step + 1, (index) => (index === step ? sized(size) : invalid())),
  ),
  "one larger object per reconcile": accumulating((step, size) =>
    numbered(8, (index) => {
      if (step === 0) return sized(1);
      return index === step % 8 ? sized(size) : invalid();
    }),
  ),
  "one more stringData key per reconcile": accumulating((step) => ({
    "hook-secret": withBody(SECRET_KIND, {
      stringData: { [`key-${step}`]: "x".repeat(100_000) },
    }),
  })),
  "random sizes and rejected updates": accumulating((_, size, random) =>
    numbered(random.integer(2, 6), () =>
      random.chance(65) ? invalid() : sized(random.integer(1, size)),
    ),
  ),
  "generated password": generatingOnce(
    { ...SECRET_KIND, type: "Opaque" },
    KEPT_VALUE,
  ),
  "generated value in a Secret manifest": generatingOnce(
    CONFIG_MAP,
    JSON.stringify({ ...SECRET_KIND, data: { password: KEPT_VALUE } }),
  ),
};
