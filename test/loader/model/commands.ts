/**
 * Generates setups and commands. Independent events would rarely line up as an outage, a refusal and
 * another outage, so most commands are episodes: outlines whose events are random and may be missing.
 */
import * as fc from "fast-check";

import { type Event, eventsOf } from "./events.js";
import type { Simulation } from "./simulation.js";
import {
  BEHIND_PROXY,
  CACHED_RELEASES,
  DOWN,
  type Setup,
  type World,
} from "./world.js";

const DAY = 24 * 60;
const { constantFrom: anyOf } = fc;

const source = anyOf(
  "digest",
  "expectedDigest",
  "bare tag",
  "HTTP",
  "digest",
  "expectedDigest",
  "bare tag",
);

export const setups: fc.Arbitrary<Setup> = fc.record(
  {
    functions: fc.array(
      fc.record(
        {
          source,
          access: anyOf("public", "anonymous token", "private", "private"),
          isSigned: anyOf(false, false, true),
          isTar: anyOf(false, false, false, true),
        },
        { noNullPrototype: true },
      ),
      { minLength: 1, maxLength: 2 },
    ),
    hasMirror: anyOf(false, false, true),
    hasEmpty404: fc.boolean(),
  },
  { noNullPrototype: true },
);

type Events = fc.Arbitrary<Event[]>;

function event(name: Event[0], ...args: fc.Arbitrary<unknown>[]): Events {
  return fc.tuple(...args).map((values) => [[name, ...values]]);
}

/** Omits the events once in `freq` times, and whenever a counterexample does not need them. */
function optional(events: Events, freq = 2): Events {
  return fc.option(events, { freq, nil: [] });
}

function sequence(...parts: Events[]): Events {
  return fc
    .tuple(...parts.map((part) => optional(part, 25)))
    .map((all) => all.flat());
}

const call = event("call");
const callAll = event("call every function");
const otherCall = fc.oneof(
  event("call", source),
  event("call with the previous login"),
  event("call without a login"),
);
const mirror = event("copy to the mirror");
const release = sequence(event("release"), optional(mirror));
const rollBack = event("roll back", anyOf(1, 1, 2, 5));
const newProcess = fc.oneof(event("restart"), event("replace the pod"));
const pass = (...minutes: number[]) => event("pass minutes", anyOf(...minutes));
/** On both sides of each limit in the manual. */
const anyTime = pass(5, 12, 45, 75, 6 * DAY, 8 * DAY, 100 * DAY);
const recheckInterval = pass(12);

const failure = fc.oneof(anyOf(...DOWN), anyOf(...BEHIND_PROXY));
const server = anyOf("registry", "token service", "mirror", "web server");
const outage = event(
  "set",
  anyOf("every server", "every server", "registry", "token service"),
  failure,
);
const totalOutage = event("set", anyOf("every server"), failure);
const recovery = event(
  "set",
  anyOf("every server"),
  anyOf("healthy", "slow", "slow"),
);
const refusal = fc.oneof(
  event("revoke"),
  event("delete the tag"),
  event("delete the release"),
);

const anyEvent = fc.oneof(
  release,
  rollBack,
  mirror,
  refusal,
  event("move the tag"),
  event("delete the tag", anyOf("mirror")),
  event("grant"),
  event("rotate the login"),
  sequence(event("rotate the key"), optional(event("sign"))),
  event("fill the volume"),
  event("free the volume"),
  outage,
  recovery,
  {
    weight: 3,
    arbitrary: event(
      "set",
      server,
      fc.oneof(anyOf("healthy", "slow"), failure),
    ),
  },
  { weight: 2, arbitrary: anyTime },
  { weight: 2, arbitrary: newProcess },
  { weight: 2, arbitrary: otherCall },
);
const noise = optional(anyEvent);

/** Repairs what earlier commands broke, so that an episode starts with a running function. */
const running = sequence(
  recovery,
  event("grant"),
  event("free the volume"),
  release,
  call,
);
const laterRelease = sequence(pass(150), release, callAll);

const episodes = {
  randomEvents: fc
    .array(sequence(anyEvent, optional(call, 3)), {
      minLength: 1,
      maxLength: 8,
    })
    .map((all) => all.flat()),
  refusal: sequence(running, refusal, optional(recheckInterval, 4), call),
  tokenServiceOutage: sequence(
    running,
    event("set", anyOf("token service"), failure),
    recheckInterval,
    call,
  ),
  longOutage: sequence(
    running,
    outage,
    recheckInterval,
    call,
    anyTime,
    optional(newProcess),
    call,
    otherCall,
  ),
  refusalBetweenOutages: sequence(
    sequence(running, recheckInterval, outage, call),
    sequence(recovery, refusal, call, noise),
    sequence(outage, optional(newProcess), call),
  ),
  replacementAfterManyReleases: sequence(
    running,
    ...Array.from({ length: CACHED_RELEASES + 1 }, () => laterRelease),
    optional(sequence(event("roll back", anyOf(CACHED_RELEASES + 1)), call)),
    sequence(totalOutage, event("replace the pod"), callAll, rollBack, call),
  ),
  rollbackAfterMonths: sequence(
    sequence(running, release, pass(40 * DAY, 100 * DAY, 400 * DAY), call),
    sequence(optional(newProcess), optional(totalOutage, 8), rollBack, call),
  ),
  mirrorOutage: sequence(
    sequence(running, release, mirror, call),
    sequence(
      event("set", anyOf("mirror"), failure),
      fc.oneof(release, refusal),
      optional(call),
    ),
    sequence(totalOutage, optional(newProcess), call),
  ),
  rotation: sequence(
    running,
    sequence(event("rotate the login"), optional(event("rotate the key"))),
    sequence(optional(event("sign"), 4), optional(call), noise),
    sequence(outage, call, event("call with the previous login")),
  ),
  fullVolume: sequence(
    sequence(
      running,
      event("fill the volume"),
      fc.oneof(release, refusal),
      call,
    ),
    sequence(
      optional(event("free the volume"), 3),
      optional(call),
      recheckInterval,
    ),
    sequence(newProcess, outage, call),
  ),
};

export class Command implements fc.AsyncCommand<World, Simulation> {
  readonly fn: number;
  readonly events: readonly Event[];

  constructor(fn: number, events: readonly Event[]) {
    this.fn = fn;
    this.events = events;
  }

  check(): boolean {
    return true;
  }

  async run(world: World, simulation: Simulation): Promise<void> {
    const repository = world.repositories[this.fn] ?? world.repositories[0];
    const events = eventsOf(world, simulation, repository);
    for (const [name, ...args] of this.events) await events[name](...args);
  }

  toString(): string {
    return `\nfn${this.fn}: ${this.events.map((each) => each.join(" ")).join("; ")}`;
  }
}

/** Short episodes are more frequent, because each call costs time. */
const WEIGHTS: Record<keyof typeof episodes, number> = {
  randomEvents: 4,
  refusal: 3,
  longOutage: 2,
  tokenServiceOutage: 2,
  refusalBetweenOutages: 4,
  replacementAfterManyReleases: 1,
  rollbackAfterMonths: 2,
  mirrorOutage: 2,
  rotation: 2,
  fullVolume: 3,
};
const weighted: Events[] = Object.entries(episodes).flatMap(([name, events]) =>
  Array(WEIGHTS[name]).fill(events),
);

export const commands = fc.commands(
  weighted.map((events) =>
    fc.tuple(fc.nat(1), events).map((args) => new Command(...args)),
  ),
  { maxCommands: 6, size: "max" },
);
