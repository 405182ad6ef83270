/** For test files whose tests are consecutive stages in the life of one XR. */
import type { TestContext } from "vitest";

import { list } from "./kubectl.js";

/** Options of `expect.poll`, with time for a first compile, or for three of Crossplane's polls. */
export const SLOW = { timeout: 240_000 };

/** After a failed stage, the later ones would only wait for their timeouts. */
export function skipAfterFailure({ task, skip }: TestContext): void {
  const stages = task.suite?.tasks ?? [];
  if (stages.some(({ result }) => result?.state === "fail")) skip();
}

/** Crossplane has no Usage controller if its webhooks are disabled. */
export function requireUsages(): void {
  const name = "crossplane-no-usages";
  const selector = `--field-selector=metadata.name=${name}`;
  if (list("validatingwebhookconfigurations", selector).length === 0)
    throw new Error(
      `this test needs Usages, but the cluster has no webhook configuration ${name}: enable Crossplane's webhooks`,
    );
}

export function isDeleting({ metadata }): boolean {
  return metadata.deletionTimestamp !== undefined;
}

/** Whether a Usage has blocked an attempt to delete the object. */
export function wasRefused({ metadata }): boolean {
  const attempt = "usage.crossplane.io/deletion-attempt-with-policy";
  return metadata.annotations?.[attempt] !== undefined;
}
