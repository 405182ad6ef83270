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
import { createModuleLocations, declaredLocations } from "./locations.js";
import { openRecords, recordsIn } from "./records.js";

/** The modules that signed manifests allow on this host. */
export interface Presence {
  readonly coordinate: string;
  /** Finds the signed manifest that declares a source. In-memory only; does no I/O. */
  find(source: ModuleSource): PresenceLookup;
  /** Immediately rereads the inbox, the records and the keys file. Never rejects. */
  reload(): Promise<void>;
  close(): void;
}

export type PresenceLookup =
  | { readonly kind: "present"; readonly manifest: SignedManifest }
  /** No live manifest declares the location. */
  | { readonly kind: "absent"; readonly location: string }
  | { readonly kind: "ambiguous"; readonly bindings: readonly string[] };

/** The state of a binding, or `refused` for a delivered file that was not applied. */
export type PresenceState = AppliedState | "refused";

export interface PresenceOptions {
  readonly coordinate: string;
  readonly reservedAliases: readonly string[];
  readonly keysFile: string;
  /** The directory to which signed manifests are delivered; null = none. */
  readonly inboxDir: string | null;
  /**
   * The directory for records of applied manifests; null = behave as a new host without persistent
   * state.
   */
  readonly stateDir: string | null;
  /**
   * Whether accepted manifests are recorded. When false, read errors are thrown instead of logged
   * and retried.
   */
  readonly writes: boolean;
  /** The value of --module-dir; null = unset. */
  readonly moduleDir: string | null;
  readonly parsers: SourceParsers;
  readonly logger: Logger;
  readonly onStates: (counts: ReadonlyMap<PresenceState, number>) => void;
  /** Called after each read of the keys file. */
  readonly onKeysReload?: (result: "ok" | "error") => void;
}

const pollIntervalMs = 1_000;

/**
 * Reads the keys file, the records and the inbox, then polls them for changes.
 * @throws PresenceError keys-invalid, applied-unusable
 */
export async function openPresence(
  options: PresenceOptions,
): Promise<Presence> {
  const { coordinate, inboxDir, keysFile, logger, onStates, stateDir } =
    options;
  const locations = createModuleLocations(options.parsers, options.moduleDir);
  const keys = await followKeys(keysFile, logger, (result) =>
    options.onKeysReload?.(result),
  );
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

  async function poll(): Promise<void> {
    const { isNew, pinned } = await keys.poll();
    try {
      await applied.refresh(pinned);
      logOnce.forget("records");
    } catch (thrown) {
      const reason = errorText(thrown);
      // A host that has never run has no state directory.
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
      await deliveries?.poll(pinned, isNew);
      logOnce.forget("inbox");
    } catch (thrown) {
      const reason = errorText(thrown);
      // If this happens at startup with no manifest applied, the inbox path is probably wrong, and
      // the server would refuse every module.
      const isMisconfigured = !hasStarted && [...applied.all()].length === 0;
      if (!options.writes || isMisconfigured)
        throw new Error(`--signed-manifest-dir: ${reason}`, { cause: thrown });
      // Applied manifests stay in effect: a missing file never withdraws a module.
      if (logOnce.shouldLog("inbox", reason)) {
        logger.error(
          { reason },
          "cannot read the delivered signed module manifests",
        );
      }
    }
    const bindings = [...applied.all()];
    if (applied.changes() !== changesBefore) {
      for (const binding of bindings) logBindingState(binding, logOnce, logger);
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
      // Skip a manifest that was applied when this host had a different coordinate (host
      // identifier).
      if (manifest.host.coordinate !== coordinate) continue;
      for (const location of new Set(
        declaredLocations(manifest.endpoints, locations),
      )) {
        const others = found.get(location);
        if (others === undefined) found.set(location, [manifest]);
        else others.push(manifest);
      }
    }
    return found;
  }

  // Polls run one at a time, with at most one more queued.
  let polling = Promise.resolve();
  let isWaiting = false;
  const reload = (): Promise<void> => {
    if (isWaiting) return polling;
    isWaiting = true;
    polling = polling
      .then(() => {
        isWaiting = false;
        return poll();
      })
      .catch((thrown: unknown) => {
        logger.error({ err: thrown }, "cannot reload signed module manifests");
      });
    return polling;
  };
  await poll();
  const timer = setInterval(() => void reload(), pollIntervalMs);
  timer.unref();

  return {
    coordinate,
    find(source) {
      const location = locations.ofSource(source);
      const [manifest, ...others] = declared.get(location) ?? [];
      if (manifest === undefined) return { kind: "absent", location };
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

function logBindingState(
  { binding, generation, message, state }: AppliedBinding,
  logOnce: LogOnce,
  logger: Logger,
): void {
  const fields = { binding, generation: String(generation), state };
  if (!logOnce.shouldLog(`binding ${binding}`, `${state} ${fields.generation}`))
    return;
  if (state === "live" || state === "withdrawn")
    logger.info(fields, "signed module manifest applied");
  else {
    logger.warn(
      { ...fields, reason: message },
      "signed module manifest is no longer valid",
    );
  }
}
