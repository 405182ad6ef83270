/** A resolved module and its code, which the loader provides and the engine loads. */

/** `sha256:` and 64 lower-case hex digits. */
export type Digest = `sha256:${string}`;

/**
 * A module in a local regular file, with its expected digest. The loader produces it and the engine
 * compiles it. The file can change at any time, so every reader must verify the digest of the bytes
 * that it read.
 */
export interface ModuleFile {
  readonly digest: Digest;
  /** Absolute path of a regular file. */
  readonly filePath: string;
  readonly sizeBytes: number;
  /** Name for use in messages, such as `Path greeter.wasm`. Already escaped, one line. */
  readonly description: string;
}

/**
 * The binary format to compile. `core` is ABI v1. `component` and `inner` (the core module inside a
 * component) are ABI v2.
 */
export type ModuleKind = "core" | "component" | "inner";

/** A module's precompiled (AOT) code, signed with a key that the operator trusts. */
export interface PrecompiledCode {
  readonly kind: ModuleKind;
  /** Fingerprint of the public key that verified the signature. */
  readonly signedBy: string;
  /** The signed digest, which covers the uncompressed code. */
  readonly digest: Digest;
  readonly sizeBytes: number;
  /**
   * Writes the zstd-compressed download to a new file. Only its size is checked, not its digest.
   */
  writeTo(filePath: string, download?: CodeDownload): Promise<void>;
}

/** Observes and cancels a download of precompiled code. */
export interface CodeDownload {
  readonly signal: AbortSignal;
  /** Called with the size of each chunk. */
  onData(bytes: number): void;
  onComplete(): void;
}

/** The result of looking up precompiled code. */
export type PrecompiledLookup =
  | {
      readonly kind: "found";
      readonly plain: PrecompiledCode;
      /** Code with a snapshot of the initialized module, or null if none was published. */
      readonly snapshot: PrecompiledCode | null;
    }
  /** No code is compatible with this runtime. */
  | { readonly kind: "none"; readonly reason: string }
  /** Compatible code exists but failed verification. */
  | { readonly kind: "refused"; readonly reason: string };

/** A module resolved to a digest. Its bytes may not have been downloaded yet. */
export interface ModuleHandle {
  readonly digest: Digest;
  /** See {@link ModuleFile.description}. */
  readonly description: string;
  /**
   * The module's OCI repository or HTTP location; absent for a local file. Only modules from the
   * same repository or location share incrementally compiled code.
   */
  readonly repository?: string;
  /**
   * Returns the module's local file, downloading it first if necessary. A download can take minutes
   * and has its own timeout. Rejects with an error whose message names the module.
   */
  locate(): Promise<ModuleFile>;
  /**
   * Looks up precompiled code for the compatibility hashes, in order of preference. Never rejects.
   * Absent if the source cannot have precompiled code or no signing key is trusted.
   */
  readonly findCode?: (
    compatibilityHashes: readonly string[],
  ) => Promise<PrecompiledLookup>;
}

/** The raw bytes of a module manifest, as fetched from its source. */
export interface ModuleManifestBytes {
  /**
   * `file` is a `wasmfn.yaml`, parsed strictly. `layer` is the JSON of an OCI layer, in which
   * unknown fields are ignored.
   */
  readonly form: "file" | "layer";
  readonly bytes: Uint8Array;
  readonly digest: Digest;
}
