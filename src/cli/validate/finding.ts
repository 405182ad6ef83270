import type { ProfileName } from "../../admission/index.js";
import type { ModuleSource, RunLimits } from "../../common/ports.js";
import type { Subject } from "../files/steps.js";
import type { Warning } from "./warning.js";

/** What came of judging one Input. */
export interface Verdict extends Findings {
  readonly subject: Subject;
  /** What the server would refuse it for comes first, in its own words; none = it is admitted. */
  readonly mistakes: readonly Mistake[];
}

/** What is wrong with a step. */
export interface Mistake {
  readonly code: string;
  /** One line, escaped. */
  readonly message: string;
  /** What the server only logs, such as a registry's error text. */
  readonly detail?: string;
  /** The names that lead from the Input to what is wrong; null = the code says where that is. */
  readonly field: readonly string[] | null;
}

/** What was learnt of a step, as far as the judging went. */
export interface Findings {
  /** null = it runs none, or nobody knows yet. */
  module: ModuleFinding | null;
  /** Where the composite resource names the module; null = the Input does. */
  from: string | null;
  limits: RunLimits | null;
  profile: ProfileName | null;
  compositionPolicy: boolean;
  /** What the module's request carries; null = the module was not looked at. */
  grants: GrantFinding | null;
  readonly warnings: Warning[];
}

/** The module of a step. */
export interface ModuleFinding {
  readonly type: ModuleSource["type"];
  /** null = the composite resource is to say. */
  readonly location: string | null;
  /** null = nothing says. */
  readonly digest: string | null;
}

/** What a module gets beyond the default sandbox. */
export interface GrantFinding {
  /** Step credentials that its request carries. */
  readonly credentials: readonly string[];
  /** Names of its variables. */
  readonly env: readonly string[];
}
