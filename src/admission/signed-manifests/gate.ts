import { describeSource } from "../../common/describe-source.js";
import { escaped, quoted } from "../../common/errors.js";
import type { Clock, Logger, ModuleSource } from "../../common/ports.js";
import { actionOf, type Authority, type Question } from "../cedar/actions.js";
import { AdmissionError, type AdmissionErrorCode } from "../error.js";
import type { Requirements } from "../manifest/manifest.js";
import { requirementsOf } from "../policy/requirements.js";
import { createLogOnce } from "../../util/log-once.js";
import type { Presence } from "./host.js";
import type { SignedManifest } from "./manifest.js";

/** How a step's module is held to the signed module manifests. */
export interface Gate {
  /** @throws AdmissionError module-absent, module-ambiguous */
  admit(source: ModuleSource, logger: Logger): void;
  /**
   * Whether the module's signed manifest asks for all that its own one requires.
   * @param module what messages call it
   * @throws AdmissionError authority-refused, and as {@link admit}
   */
  authorise(
    source: ModuleSource,
    requires: Requirements,
    module: string,
    logger: Logger,
  ): void;
  /** Whether the signed manifest covers an optional capability. Always true in audit mode. */
  allows(source: ModuleSource, question: Question): boolean;
}

/** How a look at the gate ended. */
export type PresenceDecision =
  "authority-refused" | "module-absent" | "module-ambiguous" | "present";

/** Hears of a refusal that is none. */
export type Audit = (
  refusal: AdmissionError,
  /** Of the request that it was about. */
  logger: Logger,
) => void;

export interface GateOptions {
  readonly presence: Pick<Presence, "coordinate" | "find">;
  /** What is refused runs, and is told here; null = it is refused. */
  readonly audit: Audit | null;
  readonly onDecided: (decision: PresenceDecision) => void;
}

const auditRepeatMs = 600_000;

/** Logs what would be refused, and not for every reconcile. */
export function createAuditLog(clock: Clock): Audit {
  const logOnce = createLogOnce({
    afterMs: auditRepeatMs,
    nowMs: () => clock.monotonicMs(),
  });
  return ({ code, message }, logger) => {
    if (!logOnce.shouldLog(message)) return;
    logger.warn(
      { code, reason: message },
      "--signed-manifests=enforce would refuse this module",
    );
  };
}

export function createGate({ audit, onDecided, presence }: GateOptions): Gate {
  function refuse(
    code: Extract<AdmissionErrorCode, PresenceDecision>,
    message: string,
    logger: Logger,
  ): void {
    onDecided(code);
    const refusal = new AdmissionError(code, message);
    if (audit === null) throw refusal;
    audit(refusal, logger);
  }

  /** Null when it was refused, and that is only logged. */
  function find(
    source: ModuleSource,
    module: string,
    logger: Logger,
  ): SignedManifest | null {
    const answer = presence.find(source);
    const host = `host ${quoted(presence.coordinate)}`;
    switch (answer.kind) {
      case "present":
        return answer.manifest;
      case "absent":
        refuse(
          "module-absent",
          `module ${module} is not present on ${host}: no signed module manifest declares ${escaped(answer.place, 4096)}`,
          logger,
        );
        return null;
      case "ambiguous":
        refuse(
          "module-ambiguous",
          `module ${module} is declared by more than one signed module manifest on ${host}: ${answer.bindings.join(", ")}`,
          logger,
        );
        return null;
    }
  }

  return {
    admit(source, logger) {
      if (find(source, describeSource(source), logger) !== null)
        onDecided("present");
    },

    authorise(source, requires, module, logger) {
      const requirements = requirementsOf(requires);
      if (requirements.length === 0) return;
      const manifest = find(source, module, logger);
      if (manifest === null) return;
      for (const { question, sentence } of requirements) {
        const need = actionOf(question).authority(question);
        if (need === null || asksFor(manifest, need)) continue;
        refuse(
          "authority-refused",
          `module ${module} requires ${sentence}, which its signed module manifest ${manifest.binding} does not ask for: expected ${need.scope} for audience ${quoted(need.audience, 255)}`,
          logger,
        );
      }
    },

    allows(source, question) {
      const need = actionOf(question).authority(question);
      if (need === null || audit !== null) return true;
      const answer = presence.find(source);
      return answer.kind === "present" && asksFor(answer.manifest, need);
    },
  };
}

/** There is no person in a run, so what asks for one does not count. */
function asksFor({ authority }: SignedManifest, need: Authority): boolean {
  return (authority?.bindings ?? []).some(
    ({ audience, operations }) =>
      audience === need.audience &&
      operations.headless?.includes(need.scope) === true,
  );
}
