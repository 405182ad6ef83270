/** The keyless signature of the sweep's module, and the operator's policy that requires it. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { statementFor } from "../../test/loader/signatures/signing.js";
import { sha256 } from "../../test/support/digest.js";
import type { Json } from "../request.js";
import { json, type SweepRegistry } from "./registry.js";

/** Imported without its types, because those of `@sigstore/mock` do not compile without the DOM's. */
const SIGSTORE = "../../test/loader/signatures/sigstore.js";
interface SigstoreModule {
  readonly startSigstore: () => Promise<{
    readonly trustedRoot: Json;
    sign(statement: string, signer: Json, options: Json): Promise<Json>;
  }>;
}

/** Returns a keyless signature, and the flags that require one under `signed/`. */
export async function prepareSignatures(
  workDir: string,
  registry: SweepRegistry,
): Promise<{ bundle: Json; flags: string[] }> {
  const { startSigstore } = (await import(SIGSTORE)) as SigstoreModule;
  const sigstore = await startSigstore();
  const bundle = await sigstore.sign(
    statementFor(sha256(json(registry.imageOf(null)))),
    {
      issuer: "https://issuer.example.org",
      identity: "https://example.org/ci",
    },
    { isStamped: true },
  );
  const root = join(workDir, "trusted_root.json");
  await writeFile(root, JSON.stringify(sigstore.trustedRoot));
  const policy = join(workDir, "stalls.cedar");
  await writeFile(
    policy,
    `permit (principal, action == Action::"requireSignature",
             resource in Repository::"${registry.host}/signed");
     permit (principal, action == Action::"trustSigner", resource);
     permit (principal, action == Action::"grantEgress", resource);`,
  );
  return {
    bundle,
    flags: [`--cosign-trusted-root=${root}`, `--sandbox-policy-file=${policy}`],
  };
}
