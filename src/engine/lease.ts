import type { Digest, ModuleHandle } from "../common/ports.js";
import { EngineError } from "./error.js";
import type { StoredLease } from "./load/module-store.js";
import type { NativeEngine, NativeModule } from "./native.js";

/** A compiled module held in memory until released. */
export interface ModuleLease {
  readonly digest: Digest;
  /** See {@link ModuleHandle.description}. */
  readonly description: string;
  /** 1 = WASI preview 1 core module, 2 = component. */
  readonly abi: 1 | 2;
  /** The fingerprint of the key that signed the precompiled code; null = compiled locally. */
  readonly signedBy: string | null;
  /**
   * Set for baseline code that is being replaced. Waits for the optimized code and leases it, or
   * resolves to null if its compile failed.
   * @throws EngineError as `Engine.load`
   */
  readonly loadOptimized?: (() => Promise<ModuleLease | null>) | undefined;
  /** Idempotent. */
  release(): void;
}

/** The engine's own lease type, which hides the native module from callers. */
export class EngineLease implements ModuleLease {
  readonly digest: Digest;
  readonly description: string;
  /** The engine that loaded the module. No other engine can run it. */
  readonly native: NativeEngine;
  readonly maySnapshot: boolean;
  readonly loadOptimized: ModuleLease["loadOptimized"];
  readonly #stored: StoredLease;

  constructor(
    native: NativeEngine,
    module: ModuleHandle,
    stored: StoredLease,
    maySnapshot: boolean,
    loadOptimized?: ModuleLease["loadOptimized"],
  ) {
    this.native = native;
    this.maySnapshot = maySnapshot;
    this.loadOptimized = loadOptimized;
    this.digest = module.digest;
    this.description = module.description;
    this.#stored = stored;
  }

  get abi(): 1 | 2 {
    return this.#stored.module.abi === 1 ? 1 : 2;
  }

  get signedBy(): string | null {
    return this.#stored.signedBy;
  }

  get module(): NativeModule {
    return this.#stored.module;
  }

  release(): void {
    this.#stored.release();
  }
}

/** @throws EngineError engine-fault */
export function ownLease(
  lease: ModuleLease,
  native: NativeEngine,
): EngineLease {
  if (lease instanceof EngineLease && lease.native === native) return lease;
  throw new EngineError(
    "engine-fault",
    "the module is not a lease of this engine",
  );
}
