/** Generates cases: sequences of platform changes, hook responses and tenant edits. */
import { type Hook, type Situation, wellFormed } from "./hook.js";
import {
  CONFIG_MAP,
  OPTIONAL_NAMES,
  type PlatformState,
  type Scope,
  WIDGET,
} from "./platform.js";
import { Random } from "./random.js";
import { NAME_MUTATORS, RESOURCE_MUTATORS } from "./resource-mutators.js";
import { RESPONSE_MUTATORS } from "./response-mutators.js";
import { SEQUENCES, type SequenceStep } from "./sequences.js";
import { actionsFor, type TenantEdit } from "./tenant-edits.js";

const MUTATORS = { ...RESPONSE_MUTATORS, ...RESOURCE_MUTATORS };
/** Groups of mutator names. Each random mutation is drawn from one group. */
const GROUPS = [
  ...[MUTATORS, RESOURCE_MUTATORS, NAME_MUTATORS].map(Object.keys),
  // Mutations whose effects can persist after the hook is removed.
  [
    "Secret reference",
    "apiVersion",
    "metadata.finalizers",
    "deeply nested resource",
  ],
  // Ordinary hooks use these fields, so many of their responses reach Crossplane.
  [
    "metadata.labels",
    "metadata.annotations",
    "desired.resources.ready",
    "desired.resources.resource",
    "meta.ttl",
    "results.message",
  ],
];
/**
 * The mutators and sequences that cases focus on. Those that depend on platform changes have an effect only in
 * some sequences, so they are listed several times.
 */
const FOCUSES = [
  ...Object.keys(MUTATORS),
  ...Object.keys(SEQUENCES),
  ...Array(4)
    .fill([
      "name that the platform revokes",
      "name that the platform uses next",
    ])
    .flat(),
];
const STEPS = 3;

export interface Case {
  number: number;
  scope: Scope;
  /** The mutator or sequence that this case is certain to use. */
  focus: string;
  /** The platform's state when the XR is created, without a hook. */
  initial: PlatformState;
  steps: { platform: PlatformState; hook: Hook; edit?: TenantEdit }[];
  /** The platform's state when the hook is removed. */
  final: PlatformState;
}

/**
 * Generates a case deterministically from the seed and the case number, which starts at 1.
 * Consecutive cases cycle through the mutators, and each cycle uses the other scope for a given
 * mutator.
 */
export function generateCase(seed: number, number: number): Case {
  const order = new Random(seed, "order").shuffle(FOCUSES);
  const position = (number - 1) % order.length;
  const round = Math.floor((number - 1) / order.length);
  const scope = (position + round) % 2 === 0 ? "claim" : "namespaced XR";
  const focus = order[position];

  const random = new Random(seed, number);
  const history =
    focus in SEQUENCES
      ? sequenceHistory(random, SEQUENCES[focus](random, scope))
      : mutatedHistory(random, scope, focus);
  return { number, scope, focus, ...history };
}

function sequenceHistory(random: Random, sequence: SequenceStep[]) {
  const [initial, ...states] = platformHistory(random, sequence.length);
  const steps = sequence.map(({ hasAccess, ...step }, index) => {
    const platform = states[index];
    if (hasAccess !== undefined) {
      platform.granted = platform.granted.filter((name) => name !== "access");
      if (hasAccess) platform.granted.push("access");
    }
    return { ...step, platform };
  });
  return { initial, steps, final: states.at(-1) };
}

function mutatedHistory(random: Random, scope: Scope, focus: string) {
  const states = platformHistory(random, STEPS);
  const focusStep = random.integer(1, STEPS);
  const steps: Case["steps"] = [];
  for (let step = 1; step <= STEPS; step += 1) {
    const [previous, current, next] = states.slice(step - 1);
    const situation: Situation = { random, scope, previous, current, next };
    const keepsHook = step > 1 && step !== focusStep && random.chance(25);
    const hook = keepsHook
      ? steps[step - 2].hook
      : generateHook(
          situation,
          step === focusStep ? [focus] : pickMutations(random),
        );
    const edit =
      step > 1 && random.chance(20)
        ? {
            action: random.pick(...actionsFor(scope)),
            name: random.pick("bucket", ...OPTIONAL_NAMES),
          }
        : undefined;
    steps.push({ platform: current, hook, edit });
  }
  return { initial: states[0], steps, final: states[STEPS + 1] };
}

/** Returns the initial state, one for each step, and the final one. */
function platformHistory(random: Random, steps: number): PlatformState[] {
  const granted = OPTIONAL_NAMES.filter(() => random.chance(50));
  const states: PlatformState[] = [{ granted, tier: "small", ready: true }];
  for (let step = 0; step <= steps; step += 1)
    states.push({
      granted: OPTIONAL_NAMES.filter(
        (name) => states[step].granted.includes(name) !== random.chance(40),
      ),
      tier: random.pick("small", "small", "large"),
      ready: random.chance(85),
    });
  return states;
}

/**
 * Usually picks at most one mutation, because a refusal of one mutation would hide the effect of
 * the others.
 */
function pickMutations(random: Random): string[] {
  return Array.from({ length: random.pick(0, 0, 1, 1, 1, 2) }, () =>
    random.pick(...random.pick(...GROUPS)),
  );
}

function generateHook(situation: Situation, mutations: string[]): Hook {
  const { random } = situation;
  const resources = {};
  if (random.chance(70))
    resources["hook-config"] = wellFormed(CONFIG_MAP, random.pick("a", "b"));
  if (random.chance(25))
    resources["hook-widget"] = wellFormed(WIDGET, random.pick("a", "b"));
  const hook: Hook = { mutations, response: { desired: { resources } } };
  for (const name of mutations) MUTATORS[name](hook, situation);
  return hook;
}

/** A case as text, with long values shortened. */
export function describeCase({ scope, initial, steps, final }: Case): string {
  const text = (value: object) =>
    JSON.stringify(value)
      .replace(/x{16}x*/gu, (run) => `<${run.length} x>`)
      .replace(/(?<=^.{1500}).+/u, "…");
  return [
    `create a ${scope}: platform ${text(initial)}`,
    ...steps.flatMap(({ platform, hook, edit }, index) => [
      `step ${index + 1}: platform ${text(platform)}`,
      ...(edit ? [`  after the tenant's edit ${text(edit)}`] : []),
      `  hook ${text(hook)}`,
    ]),
    `remove the hook: platform ${text(final)}`,
  ].join("\n");
}
