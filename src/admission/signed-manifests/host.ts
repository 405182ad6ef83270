import { errnoOf, errorText } from "../../common/errors.js";
import type {
  Logger,
  ModuleSource,
  SourceParsers,
} from "../../common/ports.js";
import { createLogOnce, type LogOnce } from "../../util/log-once.js";
import {
  type AppliedBinding,
  type AppliedState,
  createApplied,
} from "./applied.js";
import { createDeliveries } from "./deliveries.js";
import { createInbox } from "./inbox.js";
import { followKeys } from "./keys-file.js";
import type { SignedManifest } from "./manifest.js";
import { createPlaces, declaredPlaces } from "./places.js";
import { openRecords, recordsIn } from "./records.js";

/** Which modules may run here, as their signed manifests say. */
export interface Presence {
  readonly coordinate: string;
  /** Looks at nothing but memory. */
  find(source: ModuleSource): PresenceAnswer;
  /** Looks at once at what was delivered, recorded and pinned. Never rejects. */
  reload(): Promise<void>;
  close(): void;
}

export type PresenceAnswer =
  | { readonly kind: "present"; readonly manifest: SignedManifest }
  /** No live manifest declares the place. */
  | { readonly kind: "absent"; readonly place: string }
  | { readonly kind: "ambiguous"; readonly bindings: readonly string[] };

/** How the bindings of a host are, and files that were delivered and refused. */
export type PresenceState = AppliedState | "refused";

export interface PresenceOptions {
  readonly coordinate: string;
  readonly reservedAliases: readonly string[];
  readonly keysFile: string;
  /** Null = nothing is delivered. */
  readonly inboxDir: string | null;
  /** Null = a new host, which keeps nothing. */
  readonly stateDir: string | null;
  /** Whether what is accepted is recorded; else what cannot be read is thrown, once and for all. */
  readonly writes: boolean;
  /** As --module-dir; null = unset. */
  readonly moduleDir: string | null;
  readonly parsers: SourceParsers;
  readonly logger: Logger;
  readonly onStates: (counts: ReadonlyMap<PresenceState, number>) => void;
}

const lookEveryMs = 1_000;

/**
 * Reads what is pinned, recorded and delivered, and follows it.
 * @throws PresenceError keys-invalid, applied-unusable
 */
export async function openPresence(
  options: PresenceOptions,
): Promise<Presence> {
  const { coordinate, inboxDir, keysFile, logger, onStates, stateDir } =
    options;
  const places = createPlaces(options.parsers, options.moduleDir);
  const keys = await followKeys(keysFile, logger);
  const records =
    stateDir === null
      ? null
      : options.writes
        ? await openRecords(stateDir)
        : recordsIn(stateDir);
  const applied = createApplied({ ...options, records });
  const deliveries =
    inboxDir === null
      ? null
      : createDeliveries(createInbox(inboxDir), applied, logger);
  const logOnce = createLogOnce();
  let declared: ReadonlyMap<string, readonly SignedManifest[]> = new Map();
  let changesBefore = 0;
  let hasStarted = false;

  async function look(): Promise<void> {
    const { isNew, pinned } = await keys.look();
    try {
      await applied.refresh(pinned);
      logOnce.forget("records");
    } catch (thrown) {
      const reason = errorText(thrown);
      // A host that was never started has none.
      if (!options.writes && errnoOf(thrown) !== "ENOENT")
        throw new Error(`--signed-manifest-state-dir: ${reason}`, {
          cause: thrown,
        });
      if (logOnce.shouldLog("records", reason)) {
        logger.error(
          { reason },
          "cannot read the records of signed module manifests",
        );
      }
    }
    try {
      await deliveries?.look(pinned, isNew);
      logOnce.forget("inbox");
    } catch (thrown) {
      const reason = errorText(thrown);
      // With nothing applied yet, this is a wrong path, and a server would refuse every module.
      const isMisconfigured = !hasStarted && [...applied.all()].length === 0;
      if (!options.writes || isMisconfigured)
        throw new Error(`--signed-manifest-dir: ${reason}`, { cause: thrown });
      // Absence is never removal.
      if (logOnce.shouldLog("inbox", reason)) {
        logger.error(
          { reason },
          "cannot read the delivered signed module manifests",
        );
      }
    }
    const bindings = [...applied.all()];
    if (applied.changes() !== changesBefore) {
      for (const binding of bindings) tellOf(binding, logOnce, logger);
      declared = declaredBy(bindings);
      changesBefore = applied.changes();
    }
    onStates(countStates(bindings, deliveries?.refused() ?? 0));
    hasStarted = true;
  }

  function declaredBy(bindings: readonly AppliedBinding[]) {
    const found = new Map<string, SignedManifest[]>();
    for (const { manifest, state } of bindings) {
      if (manifest === null || state !== "live") continue;
      // The host was called otherwise when it was applied.
      if (manifest.host.coordinate !== coordinate) continue;
      for (const place of new Set(declaredPlaces(manifest.endpoints, places))) {
        const others = found.get(place);
        if (others === undefined) found.set(place, [manifest]);
        else others.push(manifest);
      }
    }
    return found;
  }

  // One at a time, and none that nobody waits for.
  let looking = Promise.resolve();
  let isWaiting = false;
  const reload = (): Promise<void> => {
    if (isWaiting) return looking;
    isWaiting = true;
    looking = looking
      .then(() => {
        isWaiting = false;
        return look();
      })
      .catch((thrown: unknown) => {
        logger.error({ err: thrown }, "cannot look at signed module manifests");
      });
    return looking;
  };
  await look();
  const timer = setInterval(() => void reload(), lookEveryMs);
  timer.unref();

  return {
    coordinate,
    find(source) {
      const place = places.ofSource(source);
      const [manifest, ...others] = declared.get(place) ?? [];
      if (manifest === undefined) return { kind: "absent", place };
      if (others.length === 0) return { kind: "present", manifest };
      const bindings = [manifest, ...others].map(({ binding }) => binding);
      return { kind: "ambiguous", bindings: bindings.sort() };
    },
    reload,
    close() {
      clearInterval(timer);
    },
  };
}

function countStates(
  bindings: readonly AppliedBinding[],
  refused: number,
): ReadonlyMap<PresenceState, number> {
  const counts = new Map<PresenceState, number>([
    ["live", 0],
    ["withdrawn", 0],
    ["untrusted", 0],
    ["unusable", 0],
    ["refused", refused],
  ]);
  for (const { state } of bindings)
    counts.set(state, (counts.get(state) ?? 0) + 1);
  return counts;
}

function tellOf(
  { binding, generation, message, state }: AppliedBinding,
  logOnce: LogOnce,
  logger: Logger,
): void {
  const fields = { binding, generation: String(generation), state };
  if (!logOnce.shouldLog(`binding ${binding}`, `${state} ${fields.generation}`))
    return;
  if (state === "live" || state === "withdrawn")
    logger.info(fields, "a signed module manifest counts");
  else {
    logger.warn(
      { ...fields, reason: message },
      "a signed module manifest does not count any more",
    );
  }
}
