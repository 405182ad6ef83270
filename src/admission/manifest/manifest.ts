import type { EgressRule } from "../../common/ports.js";
import type { JsonValue } from "../../util/json.js";

/** HTTP methods a manifest may ask for. */
export const egressMethods = [
  "GET",
  "HEAD",
  "POST",
  "PUT",
  "PATCH",
  "DELETE",
  "OPTIONS",
] as const;

/** One binding of `requires.env`. */
export interface EnvBinding {
  readonly name: string;
  /** A step credential, and one key of it. */
  readonly credential: string;
  readonly key: string;
}

/** What a module cannot run without. */
export interface Requirements {
  readonly egress: readonly EgressRule[];
  readonly privateTmp: boolean;
  readonly env: readonly EnvBinding[];
  /** Step credentials it reads whole from its request. One may be {@link ANY_CREDENTIAL}. */
  readonly credentials: readonly string[];
}

/** In `requires.credentials`: every step credential that the policies permit. None is required. */
export const ANY_CREDENTIAL = "*";

/** What a module says that its answers write and ask for. For tools only: nothing is granted for it. */
export interface Declarations {
  readonly composes: readonly {
    /** `<group>/<Kind>`, as policies name it. */
    readonly kind: string;
    readonly changes: readonly ("add" | "modify" | "remove")[];
  }[];
  /** `requires.resources`. */
  readonly resources: readonly {
    readonly kind: string;
    readonly by: readonly ("name" | "labels")[];
  }[];
}

/**
 * What a manifest is read for. A module that is published already runs whatever its manifest says to
 * people; what is to be published is held to all that is written down.
 */
export type ManifestPurpose = "run" | "publish";

/** A module's manifest (`wasmfn.yaml`). Frozen. */
export interface ModuleManifest {
  /** As the next one: text of its author's, on one line. */
  readonly name: string | null;
  /** Semantic version without `v`, where it is one. */
  readonly version: string | null;
  readonly abi: 1 | 2;
  /** Whether it was published for guestfn, whose releases `minRuntime` then counts. */
  readonly isForGuestfn: boolean;
  readonly source: string | null;
  /** Semantic version without `v`. */
  readonly minRuntime: string | null;
  readonly requires: Requirements;
  readonly declares: Declarations;
  /** Whether its runs may begin with a snapshot of it. */
  readonly snapshot: boolean;
  /** Judges a step's `config`; null when the manifest has no schema. */
  readonly configSchema: ConfigSchema | null;
}

/** A compiled `config.schema`. */
export interface ConfigSchema {
  /**
   * What is wrong with `config` (an absent one is `{}`), for example
   * `/greeting: got number, want string`; null when nothing is. One line, bounded time.
   */
  check(config: JsonValue): string | null;
  /**
   * What a `config` that matches may not mean, for example
   * `/homepage: does not match format "uri"`: at most 10, a line each. Bounded time.
   */
  remarks(config: JsonValue): readonly string[];
}
