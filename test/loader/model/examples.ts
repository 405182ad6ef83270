/** Episodes that are too long or too exact for the generator to reach reliably. Each guards one rule. */
import { Command } from "./commands.js";
import type { Event } from "./events.js";
import { CACHED_RELEASES, type Setup, type SourceKind } from "./world.js";

const call: Event = ["call"];
const outage: Event = ["set", "every server", "503"];
const recovery: Event = ["set", "every server", "healthy"];

/** Some XRs get a new release, and the others stay on the first. */
function partialRollout(laterReleases: number): Event[] {
  return [
    ["pass minutes", 150],
    ["release"],
    call,
    outage,
    ["roll back", laterReleases],
    call,
    recovery,
  ];
}

const evictionGoesByUse = Array.from(
  { length: CACHED_RELEASES + 2 },
  (_, index) => partialRollout(index + 1),
).flat();

const failedWriteIsRetried: Event[] = [
  ["fill the volume"],
  ["release"],
  call,
  ["free the volume"],
  call,
  ["kill the process"],
  outage,
  call,
];

const lostRefusalStillRefuses: Event[] = [
  ["delete the tag"],
  call,
  ["evict the refusals"],
  outage,
  call,
];

function example(source: SourceKind, events: Event[]): [Setup, Command[]] {
  const fn = { source, access: "private", isSigned: false, isTar: false };
  const setup = { functions: [fn], hasMirror: false, hasEmpty404: false };
  return [setup, [new Command(0, [call, ...events])]];
}

export const examples = [
  example("digest", evictionGoesByUse),
  example("digest", failedWriteIsRetried),
  example("bare tag", lostRefusalStillRefuses),
  example("expectedDigest", lostRefusalStillRefuses),
];
