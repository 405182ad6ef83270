import { readBoundedFile } from "../../util/bounded-file.js";
import { errorText } from "../../common/errors.js";
import { loadAndWatch, type WatchedValue } from "../../util/watched-file.js";
import type { Logger } from "../../common/ports.js";
import { asUtf8, whyNotUtf8 } from "../../util/formats/utf8.js";
import {
  maxPolicyBytes,
  type CompiledPolicy,
  type PolicyEngine,
} from "../cedar/policy.js";
import { AdmissionError } from "../error.js";
import { operatorPolicyWarnings } from "./warnings.js";
import type { SignatureFlags } from "./signature.js";

/** The operator policy. A reload may replace it while requests are in flight. */
export type OperatorPolicy = WatchedValue<CompiledPolicy>;

export interface OperatorPolicyOptions {
  /** An absolute path. */
  readonly file: string;
  readonly engine: PolicyEngine;
  /** Calls `listener` when the file may have changed. Returns a function that stops watching. */
  readonly watch: (file: string, listener: () => void) => () => void;
  readonly onReload: (result: "ok" | "error") => void;
  /** Used to warn when signature rules and flags do not match. Default: neither flag is set. */
  readonly signatureFlags?: SignatureFlags;
  readonly logger: Logger;
  /**
   * The initial delay before a failed reload is retried; it backs off to 5 minutes. Default 5 s.
   */
  readonly retryAfterMs?: number;
}

/**
 * Reads and compiles the operator policy, then reloads it when its file changes.
 * @throws AdmissionError operator-policy-invalid, policy-unavailable
 */
export async function openOperatorPolicy(
  options: OperatorPolicyOptions,
): Promise<OperatorPolicy> {
  const { file, engine, onReload, logger } = options;
  const logWarnings = (policy: CompiledPolicy): void => {
    for (const warning of operatorPolicyWarnings(
      policy,
      options.signatureFlags,
    ))
      logger.warn({ file, remark: warning }, "operator policy warning");
  };
  let isFirst = true;
  return await loadAndWatch({
    async read() {
      const policy = await compileOperatorPolicy(file, engine);
      if (isFirst) logWarnings(policy);
      isFirst = false;
      return policy;
    },
    watch: (listener) => options.watch(file, listener),
    isSame: (next, last) => next.hash === last.hash,
    onNext(next, last) {
      refuseEmptied(last, next, file);
      onReload("ok");
      logger.info({ file, rules: next.ruleCount }, "operator policy reloaded");
      logWarnings(next);
    },
    onFailure(thrown) {
      onReload("error");
      logger.error(
        { file, reason: errorText(thrown) },
        "cannot reload the operator policy; keeping the last valid one",
      );
    },
    retryAfterMs: options.retryAfterMs,
  });
}

/**
 * Reads and compiles the operator policy once.
 * @throws AdmissionError operator-policy-invalid, policy-unavailable
 */
export async function compileOperatorPolicy(
  file: string,
  engine: PolicyEngine,
): Promise<CompiledPolicy> {
  const result = await engine.compile(await readPolicy(file), "operator");
  if (result.kind === "ok") return result.policy;
  throw invalid(
    `cannot compile the operator policy (--sandbox-policy-file) ${file}: ${result.message}`,
  );
}

async function readPolicy(file: string): Promise<string> {
  let bytes: Uint8Array;
  try {
    bytes = asUtf8(await readBoundedFile(file, maxPolicyBytes));
  } catch (cause) {
    throw invalid(
      `cannot read the operator policy (--sandbox-policy-file) ${file}: ${errorText(cause)}`,
      cause,
    );
  }
  try {
    const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    return decoder.decode(bytes);
  } catch (cause) {
    throw invalid(
      `cannot read the operator policy (--sandbox-policy-file) ${file}: expected UTF-8 text: ${whyNotUtf8(bytes)}`,
      cause,
    );
  }
}

/**
 * Refuses a reload without rules: a truncated write would drop every `forbid` and signature
 * requirement.
 */
function refuseEmptied(
  last: CompiledPolicy,
  next: CompiledPolicy,
  file: string,
): void {
  if (last.ruleCount === 0 || next.ruleCount > 0) return;
  throw invalid(
    `the operator policy (--sandbox-policy-file) ${file} no longer has any rule: write a policy that permits nothing, or restart without one`,
  );
}

function invalid(message: string, cause?: unknown): AdmissionError {
  return new AdmissionError("operator-policy-invalid", message, { cause });
}
