/** The state that all stages of a comparison share. */
import type { Runtime } from "../../../runtime/create.js";
import type { Pair } from "../../common/options.js";
import type { Kinds } from "../../crossplane/kinds.js";
import type { Pool, RequirementKind } from "../../pipeline/requirements.js";
import type { Timeout } from "../../pipeline/routed-client.js";
import type { Needs } from "./needs.js";
import type { Both } from "./sides.js";
import type { Versions } from "./versions.js";

/** The two versions, and the runtime that runs modules. */
export interface CompareContext {
  readonly versions: Versions;
  readonly parts: Runtime;
  /** The resources that modules can require; null = the cluster's resources are unknown. */
  readonly pool: Pool | null;
  /** Whether the kind's own flag, or `--allow-unmatched`, is given. */
  readonly isSupplied: (kind: RequirementKind) => boolean;
  readonly kinds: Kinds;
  /** Whether `--allow-changes` is given. */
  readonly allowsChanges: boolean;
  /** Whether calls reach outside this process, so that they get the real clock and random numbers. */
  readonly isLive: boolean;
  readonly allowsEgress: boolean;
  readonly hasOperatorPolicy: boolean;
  /** For the calls of one pipeline to the functions of `--target`. */
  readonly remoteTimeout: Timeout;
  /** The variables of `--env`, if they apply to the modules. */
  readonly env: readonly Pair[] | undefined;
  /** The variables of `--env` that a module gets from a credential, or that look secret. */
  readonly secretEnv: readonly Pair[];
  /** Collects what the requests lack. */
  readonly needs: Needs[];
  /** Collects the duration of each call that ran as it would in the cluster. */
  readonly durationsMs: Both<number[]>;
}
