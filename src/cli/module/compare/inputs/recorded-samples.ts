import type { JsonObject } from "@bufbuild/protobuf";

import { locationOf } from "../../../../common/describe-source.js";
import { escaped, listed } from "../../../../common/errors.js";
import type { Diagnostics } from "../../../common/diagnostics.js";
import { ownFieldsOf, styleOf } from "../../../crossplane/xr/own-fields.js";
import type { Search } from "../../../files/directories/input-files.js";
import { OBJECTS } from "../../../files/directories/wanted.js";
import { FileError } from "../../../files/error.js";
import { withFlagPrefix } from "../../../files/flag-prefix.js";
import {
  objectOrEmpty,
  textOrEmpty,
  without,
} from "../../../files/objects/fields.js";
import {
  currentOf,
  type Gap,
  gapText,
  isGap,
} from "../../../files/requests/current-requests.js";
import {
  filterByModule,
  filterByStep,
  filterByXr,
  isOfModule,
  readRecordingsOrPlain,
  type Recording,
  type Recordings,
} from "../../../files/requests/recorded-requests.js";
import type { CompareContext } from "../context.js";
import type { Sample, Samples, Unaffected, Unusable } from "../samples.js";
import { modulesOf, type Versions } from "../versions.js";
import { restoreCredentials } from "./credentials.js";
import { type PlainOptions, plainSamples } from "./plain-samples.js";
import { reportUnreadRequests } from "./unread-inputs.js";
import { sourceOf } from "./xrs/find-step.js";
import { findHold } from "./xrs/unaffected.js";
import { type NamedXr, readXrs } from "./xrs/xr-files.js";

export interface RecordingOptions extends PlainOptions {
  readonly requests: readonly string[];
}

type Entry = Recording | Gap;

/**
 * Selects the newest recorded request for each XR and step that ran the old module. Files of
 * plain requests are used whole.
 * @throws FileError file-unreadable; file-invalid, also if no request matches
 */
export async function recordedSamples(
  options: RecordingOptions,
  compareContext: CompareContext,
  diagnostics: Diagnostics,
  search: Search,
): Promise<Samples> {
  const { liveXrs = [], only = [] } = options;
  const recordings = await withFlagPrefix("--requests", () =>
    readRecordingsOrPlain(options.requests, search),
  );
  await reportUnreadRequests(options.requests, liveXrs, search);
  if (Array.isArray(recordings)) {
    const nowMs = compareContext.parts.clock.nowMs();
    return plainSamples(recordings, options, diagnostics, nowMs);
  }
  const live = await withFlagPrefix("--live-xrs", () =>
    readLiveXrs(liveXrs, search),
  );
  const chosen = choose(recordings, compareContext.versions, options.module);
  const stepCounts = new Map<string, number>();
  for (const { name } of chosen)
    stepCounts.set(name, (stepCounts.get(name) ?? 0) + 1);

  const isAll = only.length === 0;
  const samples: Sample[] = [];
  const unusable: Unusable[] = [];
  const unaffected = new Map<string, Unaffected>();
  for (const entry of filterByStep(filterByXr(chosen, only), options.step)) {
    const { name } = entry;
    const step = stepCounts.get(name) === 1 ? undefined : entry.step;
    const reason = isAll ? whyNotReached(entry, live) : null;
    const generation = generationOf(live.get(name));
    if (reason !== null) unaffected.set(name, { name, reason });
    else if (isGap(entry))
      unusable.push({ name, step, reason: gapText(entry) });
    else if (generation > (entry.generation ?? Infinity))
      unusable.push({
        name,
        step,
        reason: `recorded at generation ${entry.generation ?? 0}, and the XR is at ${generation}; fetch the recording again`,
      });
    else
      samples.push({
        ...entry,
        ...restoreCredentials(entry, options.credentials),
        stepKey: `${compositionOf(xrOf(entry.request))} ${step ?? ""}`,
        step,
        missing: [],
        style: styleOf(xrOf(entry.request)),
        atUnixMs: Date.parse(entry.time),
      });
  }
  if (!isAll) return { samples, unusable, unaffected: [], notes: [] };

  for (const { name, reason } of await unrecorded(
    live,
    chosen,
    recordings,
    compareContext,
  ))
    if (reason === null)
      unusable.push({
        name,
        reason:
          "not recorded: no pod has a current request; wait for a reconcile, and fetch the recording of every pod",
      });
    else unaffected.set(name, { name, reason });
  for (const { reason, where } of recordings.unreadable)
    unusable.push({ name: where, reason });
  return {
    samples,
    unusable,
    unaffected: [...unaffected.values()],
    notes: otherVersionNotes(recordings.requests, chosen),
  };
}

function choose(
  { gaps, requests }: Recordings,
  versions: Versions,
  module: string | undefined,
): Entry[] {
  if (module !== undefined)
    return currentOf([
      ...filterByModule(requests, module),
      ...gaps.filter((one) => isOfModule(one, module)),
    ]);
  // If <old> is a server, the recorded requests can only have run the other side.
  const [old] = modulesOf(versions);
  const digest = old?.found.module.digest;
  const ranOld = (one: Entry) =>
    one.module === null || one.module.digest === digest;
  const chosen = currentOf([...requests, ...gaps].filter(ranOld));
  if (chosen.length > 0) return chosen;
  const modules = requests.map(
    ({ module: ran }) => `${escaped(ran.location, 1_000)} (${ran.digest})`,
  );
  throw new FileError(
    "file-invalid",
    `--requests: no recorded request ran ${old ? `${old.name} (${digest})` : versions.old.name}, they ran ${listed(modules, 50)}: give one of these as <old>, or choose its requests with --module <location>`,
  );
}

async function readLiveXrs(
  locations: readonly string[],
  search: Search,
): Promise<ReadonlyMap<string, NamedXr>> {
  const xrs = await readXrs(locations, OBJECTS, search);
  if (xrs.length === 0 && locations.length > 0)
    throw new FileError(
      "file-invalid",
      "expected composite resources, got none",
    );
  return new Map(xrs.map((one) => [one.name, one]));
}

/**
 * Why the rollout does not affect an XR, or null if it does. A paused or deleted XR sends no more
 * requests, so only `--live-xrs` reveals its state.
 */
function whyNotReached(
  entry: Entry,
  live: ReadonlyMap<string, NamedXr>,
): string | null {
  const request = isGap(entry) ? {} : entry.request;
  const current = live.get(entry.name)?.xr.object;
  const kindPrefix = entry.name.slice(0, entry.name.indexOf("/") + 1);
  if (current === undefined && kindPrefix !== "")
    for (const name of live.keys())
      if (name.startsWith(kindPrefix))
        return "no longer exists: it is not in --live-xrs";
  // An unrecorded request (a gap) has no Input, so assume that no Composition revision pins the
  // module.
  const input = isGap(entry)
    ? { module: { from: "unknown" } }
    : objectOrEmpty(request["input"]);
  return findHold(current ?? xrOf(request), input, null)?.reason ?? null;
}

/**
 * Finds the live XRs that use the same Composition as a selected request but have no current
 * request.
 * @returns each XR with the reason why the rollout does not affect it, or null
 */
async function unrecorded(
  live: ReadonlyMap<string, NamedXr>,
  chosen: readonly Entry[],
  { gaps, requests }: Recordings,
  compareContext: CompareContext,
): Promise<{ name: string; reason: string | null }[]> {
  const examples = new Map<string, Recording>();
  for (const one of chosen)
    if (!isGap(one)) examples.set(compositionOf(xrOf(one.request)), one);
  const known = new Set(chosen.map(({ name }) => name));
  for (const { generation = Infinity, name } of [...requests, ...gaps])
    if (generation >= generationOf(live.get(name))) known.add(name);
  const found: { name: string; reason: string | null }[] = [];
  for (const { name, xr } of live.values()) {
    const example = examples.get(compositionOf(xr.object));
    if (example === undefined || known.has(name)) continue;
    const input = without(objectOrEmpty(example.request["input"]), "config");
    if (objectOrEmpty(input["module"])["from"]) {
      const source = await sourceOf(input, xr, compareContext);
      if (source === null || locationOf(source) !== example.module.location)
        continue;
    }
    found.push({
      name,
      reason: findHold(xr.object, input, null)?.reason ?? null,
    });
  }
  return found;
}

function xrOf(request: JsonObject): JsonObject {
  const { composite } = objectOrEmpty(request["observed"]);
  return objectOrEmpty(objectOrEmpty(composite)["resource"]);
}

function compositionOf(xr: JsonObject): string {
  const { name } = objectOrEmpty(ownFieldsOf(xr)["compositionRef"]);
  return `${textOrEmpty(xr["kind"])} ${textOrEmpty(name)}`;
}

function generationOf(live: NamedXr | undefined): number {
  const { generation } = objectOrEmpty(live?.xr.object["metadata"]);
  return typeof generation === "number" ? generation : 0;
}

/**
 * Returns notes about XRs that ran another module version, so that a report without differences
 * does not hide them.
 */
function otherVersionNotes(
  all: readonly Recording[],
  chosen: readonly Entry[],
): string[] {
  const names = new Set(chosen.map(({ name }) => name));
  const locations = new Set(chosen.map(({ module }) => module?.location));
  const others = all
    .filter(
      ({ module, name }) => locations.has(module.location) && !names.has(name),
    )
    .map(({ name }) => name);
  return others.length === 0
    ? []
    : [
        `skipped because they ran another version of the module (--module includes them): ${listed(others, 3)}`,
      ];
}
