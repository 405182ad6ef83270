import { readBoundedFile } from "../../util/bounded-file.js";
import { errorText } from "../../common/errors.js";
import { follow, type Followed } from "../../util/watched-file.js";
import type { Logger } from "../../common/ports.js";
import { asUtf8, whyNotUtf8 } from "../../util/utf8.js";
import {
  maxPolicyBytes,
  type CompiledPolicy,
  type PolicyEngine,
} from "../cedar/policy.js";
import { AdmissionError } from "../error.js";
import { operatorRemarks } from "./remarks.js";
import type { SignatureFlags } from "./signature.js";

/** The operator layer's policy, which a reload may replace while requests are under way. */
export type OperatorPolicy = Followed<CompiledPolicy>;

/** What {@link openOperatorPolicy} works with. */
export interface OperatorPolicyOptions {
  /** Absolute. */
  readonly file: string;
  readonly engine: PolicyEngine;
  /** Calls `listener` when the file may have changed; returns how to stop. */
  readonly watch: (file: string, listener: () => void) => () => void;
  readonly onReload: (result: "ok" | "error") => void;
  /** For rules that miss them, or that they miss; neither by default. */
  readonly signatureFlags?: SignatureFlags;
  readonly logger: Logger;
  /** When a reload that failed is tried again, later and later up to 5 minutes; default 5 s. */
  readonly retryAfterMs?: number;
}

/**
 * Reads and compiles the operator policy, then follows its file.
 * @throws AdmissionError operator-policy-invalid, policy-unavailable
 */
export async function openOperatorPolicy(
  options: OperatorPolicyOptions,
): Promise<OperatorPolicy> {
  const { file, engine, onReload, logger } = options;
  const warnOf = (policy: CompiledPolicy): void => {
    for (const remark of operatorRemarks(policy, options.signatureFlags))
      logger.warn({ file, remark }, "the operator policy may not mean this");
  };
  let isFirst = true;
  return await follow({
    async read() {
      const policy = await compileOperatorPolicy(file, engine);
      if (isFirst) warnOf(policy);
      isFirst = false;
      return policy;
    },
    watch: (listener) => options.watch(file, listener),
    isSame: (next, last) => next.hash === last.hash,
    onNext(next, last) {
      refuseEmptied(last, next, file);
      onReload("ok");
      logger.info({ file, rules: next.ruleCount }, "operator policy reloaded");
      warnOf(next);
    },
    onFailure(thrown) {
      onReload("error");
      logger.error(
        { file, reason: errorText(thrown) },
        "cannot reload the operator policy, the last good one stays",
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

/** A file that was cut off while it was being written would drop every `forbid` and every demand. */
function refuseEmptied(
  last: CompiledPolicy,
  next: CompiledPolicy,
  file: string,
): void {
  if (last.ruleCount === 0 || next.ruleCount > 0) return;
  throw invalid(
    `the operator policy (--sandbox-policy-file) ${file} has no rule any more: write a policy that permits nothing, or start again without one`,
  );
}

function invalid(message: string, cause?: unknown): AdmissionError {
  return new AdmissionError("operator-policy-invalid", message, { cause });
}
