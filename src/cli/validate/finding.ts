import type { ProfileName } from "../../admission/index.js";
import type { ModuleSource, RunLimits } from "../../common/ports.js";
import type { FoundInput } from "../files/objects/steps.js";
import type { Warning } from "./warning.js";

/** The result of checking one Input. */
export interface Verdict extends Findings {
  readonly target: FoundInput;
  /** Empty if the Input is admitted. The first error is the one that the server would return. */
  readonly errors: readonly ValidationError[];
}

/** A reason to refuse a step. */
export interface ValidationError {
  readonly code: string;
  /** One line, escaped. */
  readonly message: string;
  /** Detail that the server only logs, such as a registry's error text. */
  readonly detail?: string;
  /** The path of the invalid field within the Input, or null if the code implies it. */
  readonly field: readonly string[] | null;
}

/** The facts collected about a step before the check finished or failed. */
export interface Findings {
  /** Null if the step runs no module, or the check failed before choosing one. */
  module: ModuleFinding | null;
  /** The XR field that selects the module, or null if the Input specifies the module. */
  from: string | null;
  limits: RunLimits | null;
  profile: ProfileName | null;
  compositionPolicy: boolean;
  /** Null if the module was not loaded. */
  grants: GrantFinding | null;
  readonly warnings: Warning[];
}

/** The module of a step. */
export interface ModuleFinding {
  readonly type: ModuleSource["type"];
  /** Null if an unknown XR selects the module. */
  readonly location: string | null;
  /** Null if unknown. */
  readonly digest: string | null;
}

/** The capabilities granted to a module beyond the default sandbox. */
export interface GrantFinding {
  /** Names of the step credentials that the module receives. */
  readonly credentials: readonly string[];
  /** Names of the module's environment variables. */
  readonly env: readonly string[];
}
