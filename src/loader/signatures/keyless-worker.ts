/**
 * Entry point of the thread that verifies keyless signatures, one at a time. Nothing imports this
 * file; `keyless-verifier.ts` refers to it by URL.
 */
import { parentPort } from "node:worker_threads";

import { openTrustedRoot, type TrustedRoot, verifyKeyless } from "./keyless.js";
import type { KeylessJob } from "./keyless-verifier.js";

/** The operator can replace the trusted root, so each job brings it. */
let last: { readonly text: string; readonly root: TrustedRoot } | undefined;

parentPort?.on("message", ({ bundle, trustedRoot: text }: KeylessJob) => {
  if (last?.text !== text) last = { text, root: openTrustedRoot(text) };
  parentPort?.postMessage(verifyKeyless(bundle, last.root));
});
parentPort?.postMessage("ready");
