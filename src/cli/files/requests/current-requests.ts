/**
 * Selects the current entries from several pods' recordings. An entry is a recorded request or a
 * gap: a marker for a request that was not recorded.
 */
import { printable } from "../../../common/errors.js";
import type {
  GapReason,
  RecordingGap,
} from "../../../function/recording/index.js";

/** A recorded request, or a gap (a marker for a request that was not recorded). */
export interface Entry extends Omit<RecordingGap, "kind" | "reason"> {
  readonly kind: "RecordedRequest" | "UnrecordedRequest";
  /** The entry's name in reports. */
  readonly name: string;
}

export type Gap = RecordingGap & Entry;

const GAP_TEXTS: Readonly<Record<GapReason, string>> = {
  pending: "the server had not written it yet; fetch the recording again",
  dropped:
    "the server's queue was full; wait for the next reconcile, or raise --record-max-size",
  evicted: "the server evicted it; raise --record-max or --record-max-size",
  refused: "it is too large, or has too many secrets to redact",
  error: "the server could not write it; its log has the cause",
  unlisted: "the server has more gaps than it lists",
};

export function gapText({ reason }: RecordingGap): string {
  return `not recorded: ${GAP_TEXTS[reason]}`;
}

export function nameOf(
  entry: Pick<RecordingGap, "module" | "resource"> & { reason?: GapReason },
): string {
  const isUnnamed = entry.module === null || entry.reason === "unlisted";
  return printable(
    entry.resource ?? (isUnnamed ? "(other requests)" : "Operation"),
    500,
  );
}

/** Sorts by name, then newest first. */
export function byNameAndAge(a: Entry, b: Entry): number {
  if (a.name !== b.name) return a.name < b.name ? -1 : 1;
  return Date.parse(b.time) - Date.parse(a.time);
}

/**
 * Returns one entry per step of each XR's newest generation, sorted by name and step. An entry is a
 * gap only if no pod recorded that step with the same generation and module version.
 * @param groupOf within a group, only the newest generation is kept
 */
export function currentOf<T extends Entry>(
  entries: readonly T[],
  groupOf: (entry: T) => string = ({ name }) => name,
): T[] {
  const newest = new Map<string, T>();
  const current = new Map<string, T>();
  for (const entry of entries.toSorted(byNameAndAge)) {
    const group = groupOf(entry);
    const first = newest.get(group) ?? entry;
    newest.set(group, first);
    if (!isSameGeneration(entry, first)) continue;
    const key = JSON.stringify([group, entry.step]);
    const known = current.get(key);
    const fillsGap =
      known?.kind === "UnrecordedRequest" &&
      entry.kind === "RecordedRequest" &&
      entry.module?.digest === known.module?.digest;
    if (known === undefined || fillsGap) current.set(key, entry);
  }
  const sortKey = ({ name, step = "" }: T): string => `${name}\0${step}`;
  return [...current.values()].sort((a, b) =>
    sortKey(a) < sortKey(b) ? -1 : 1,
  );
}

/** A grouping key for {@link currentOf}, for entries that belong to several modules. */
export function byXrAndModule({ module, name }: Entry): string {
  return JSON.stringify([name, module?.location]);
}

/** Entries without a generation are compared by module digest instead. */
function isSameGeneration(a: Entry, b: Entry): boolean {
  return (
    a.generation === b.generation &&
    (a.step === undefined) === (b.step === undefined) &&
    (a.generation !== undefined || a.module?.digest === b.module?.digest)
  );
}

export function isGap(entry: Entry): entry is Gap {
  return entry.kind === "UnrecordedRequest";
}
