/** Series of calls whose responses wait for Cedar. */
import { StateSchema } from "../../../src/gen/run_function_pb.js";
import { encodeMessage } from "../encode.js";
import type { SweepRegistry } from "../registry.js";
import { COUNTER, listOf, mapOf, objectOf, type Tree } from "../tree.js";
import { concurrentSeries, type Pace } from "./concurrent.js";
import { fixedModule, TAG } from "./guest.js";
import type { Series } from "./series.js";
import { PASSWORD, secretAsText, secretOfEscapes, type Spec } from "./specs.js";
import { type Step, stepRequest } from "./step.js";

/** Just under the limit on the changes of one response. */
const MOST_CHANGES = 19_900;
/** The most resources that fit into a response of 4 MB. */
const MOST_RESOURCES = 65_000;

/** Each rule reads an attribute that differs between items, so Cedar decides each item. */
const RULES = `
  @unconfined permit (principal, action == Action::"composeResource", resource)
  when { context.name like "h*" } unless { context.labelKeys.contains("a") };
  permit (principal, action == Action::"setCondition", resource) when { resource.type like "h*" };
  permit (principal, action == Action::"setContext", resource);`;

/** The restricted profile requires this prefix. */
const ITEM_NAME = `hook-${TAG}${COUNTER}`;

interface Items {
  readonly name: string;
  readonly count: number;
  /** Returns the fields of a response with this many items. */
  readonly response: (count: number) => Readonly<Record<string, Tree>>;
  /** The fields of the XR's spec that the items come from. */
  readonly spec?: Spec;
}

function resources(name: string, count: number, fields: Spec = {}): Items {
  return {
    name,
    count,
    response: (copies) => ({ desired: stateOf(copies, ITEM_NAME, fields) }),
  };
}

function stateOf(count: number, name: string, fields: Spec = {}): Tree {
  const resource = objectOf({ apiVersion: "v1", kind: "Pod", ...fields });
  return objectOf({ resources: mapOf(count, name, objectOf({ resource })) });
}

const TINY = resources("tiny resources", MOST_RESOURCES);
const SMALL = resources("small resources", MOST_CHANGES, {
  data: "x".repeat(120),
});
const LARGE = resources("large resources", 1_000, { data: "x".repeat(4_000) });
const DENSE = resources("resources of empty objects", 1_000, {
  data: listOf(1_000, objectOf({})),
});
const FEW = resources("tiny resources", 2_000);
/** Neither the request nor the response is large enough to be charged. */
const SECRET_NAMES: Items = {
  name: "resources named after a secret",
  count: 150,
  response: (count) => ({
    desired: stateOf(count, `${ITEM_NAME}-${PASSWORD}`),
  }),
  spec: secretOfEscapes(),
};
const CONTEXT_KEYS: Items = {
  name: "context keys",
  count: MOST_CHANGES,
  response: (count) => ({ context: mapOf(count, ITEM_NAME, true) }),
};
const CONDITIONS: Items = {
  name: "conditions",
  count: MOST_CHANGES,
  response: (count) => ({
    conditions: listOf(count, objectOf({ type: ITEM_NAME, status: 2 })),
  }),
};

interface Calls {
  readonly step: Step;
  readonly items: Items;
  readonly count: number;
  readonly pace: Pace;
  /** The XRs are spread over this many kinds, and as many namespaces. Default: 1. */
  readonly kinds?: number;
  readonly hasSecret?: boolean;
  readonly isRecorded?: boolean;
}

const BURST = "in a burst";

/** Crossplane sends up to 100 calls for each kind. */
const CALLS: readonly Calls[] = [
  { step: "tenant", items: TINY, count: 20, pace: "paced" },
  { step: "tenant", items: SMALL, count: 50, pace: "paced" },
  { step: "tenant", items: LARGE, count: 100, pace: "paced", kinds: 4 },
  { step: "tenant", items: SMALL, count: 200, pace: BURST, kinds: 20 },
  { step: "tenant", items: FEW, count: 60, pace: "paced", hasSecret: true },
  { step: "pinned", items: TINY, count: 30, pace: BURST },
  { step: "pinned", items: SMALL, count: 50, pace: "paced" },
  { step: "pinned", items: SMALL, count: 400, pace: BURST, kinds: 4 },
  { step: "pinned", items: DENSE, count: 100, pace: BURST, kinds: 4 },
  { step: "pinned", items: CONDITIONS, count: 100, pace: BURST },
  {
    step: "pinned",
    items: FEW,
    count: 200,
    pace: BURST,
    kinds: 4,
    hasSecret: true,
  },
  { step: "pinned", items: SMALL, count: 100, pace: BURST, isRecorded: true },
  { step: "pinned", items: SECRET_NAMES, count: 100, pace: BURST },
  { step: "restricted", items: CONTEXT_KEYS, count: 80, pace: "paced" },
  { step: "restricted", items: DENSE, count: 60, pace: BURST, kinds: 20 },
];

export function responseSeries(registry: SweepRegistry): Series[] {
  return [
    ...CALLS.map((calls) => seriesOf(calls, registry)),
    recordedStates(registry),
  ];
}

function seriesOf(calls: Calls, registry: SweepRegistry): Series {
  const { step, items, kinds = 1, hasSecret = false } = calls;
  const publish = async (count: number) => ({
    ref: registry.publishModule(
      await fixedModule({ response: items.response(count), logs: PASSWORD }),
    ),
  });
  return concurrentSeries({
    ...calls,
    name: nameOf(calls),
    async prepare() {
      const module = await publish(items.count);
      const call = {
        step,
        rules: RULES,
        spec: hasSecret ? secretAsText() : items.spec,
      };
      return {
        controls: [
          stepRequest({ ...call, module: await publish(2) }),
          // Loads the module. Without rules, its response does not wait.
          stepRequest({ step: "pinned", module }),
        ],
        request: (index) =>
          stepRequest({
            ...call,
            module,
            index,
            kind: `App${index % kinds}`,
            namespace: `team-${index % kinds}`,
          }),
      };
    },
  });
}

function nameOf({
  step,
  items,
  kinds = 1,
  hasSecret,
  isRecorded,
}: Calls): string {
  return [
    `${step} step`,
    `${items.count} ${items.name}`,
    ...(kinds > 1 ? [`${kinds} kinds`] : []),
    ...(hasSecret ? ["a Secret as JSON text"] : []),
    ...(isRecorded ? ["recorded"] : []),
  ].join(", ");
}

/** The step returns what an earlier one composed. It changes nothing, so only the recorder queues. */
function recordedStates(registry: SweepRegistry): Series {
  return concurrentSeries({
    name: `pinned step, ${MOST_RESOURCES} unchanged resources, recorded`,
    count: 30,
    pace: "paced",
    isRecorded: true,
    async prepare() {
      const state = stateOf(MOST_RESOURCES, `h${COUNTER}`);
      const ref = registry.publishModule(
        await fixedModule({ response: { desired: state } }),
      );
      const desired = encodeMessage(StateSchema, state);
      const request = (index: number) =>
        stepRequest({
          step: "pinned",
          module: { ref },
          rules: RULES,
          desired,
          index,
        });
      return { controls: [request(0)], request };
    },
  });
}
