import { errorText } from "../../common/errors.js";
import type { Logger } from "../../common/ports.js";
import type { Applied, Keys } from "./applied.js";
import { type VerifiedManifest, verifyCarrier } from "./carrier.js";
import { PresenceError } from "./error.js";
import type { Inbox } from "./inbox.js";

/**
 * Verifies and applies the signed manifests in the inbox directory, and tracks the files that were
 * refused.
 */
export function createDeliveries(
  inbox: Inbox,
  applied: Applied,
  logger: Logger,
) {
  /** The refusal reason for each file. A refused file may be accepted on a later poll. */
  const refused = new Map<string, string>();
  let changesBefore = 0;
  let isUnrecorded = false;

  function refuse(
    file: string,
    thrown: unknown,
    candidate?: VerifiedManifest,
  ): void {
    const code = thrown instanceof PresenceError ? thrown.code : "unrecorded";
    isUnrecorded ||= code === "unrecorded";
    const reason = errorText(thrown);
    if (refused.get(file) === reason) return;
    refused.set(file, reason);
    const { binding, generation } = candidate?.manifest ?? {};
    logger.warn(
      { file, binding, generation: generation?.toString(), code, reason },
      "signed module manifest refused",
    );
  }

  async function verify(file: string, keys: Keys) {
    try {
      const carrier = await inbox.read(file);
      const candidate =
        applied.cachedVerification(carrier) ?? verifyCarrier(carrier, keys);
      return [{ file, carrier, candidate }];
    } catch (thrown) {
      refuse(file, thrown);
      return [];
    }
  }

  return {
    refused: () => refused.size,

    async poll(keys: Keys, keysChanged: boolean): Promise<void> {
      const { changed, gone } = await inbox.scan(keysChanged);
      for (const file of gone) refused.delete(file);
      const shouldRetryRefused =
        isUnrecorded || applied.changes() !== changesBefore;
      const files = new Set([
        ...changed,
        ...(shouldRetryRefused ? refused.keys() : []),
      ]);
      isUnrecorded = false;
      const delivered = (
        await Promise.all([...files].map((file) => verify(file, keys)))
      ).flat();
      // Apply in generation order: the inbox may hold several generations, and a later one would
      // make earlier ones stale.
      delivered.sort((a, b) => (generationOf(a) < generationOf(b) ? -1 : 1));
      for (const { candidate, carrier, file } of delivered) {
        try {
          await applied.apply(candidate, carrier);
          refused.delete(file);
        } catch (thrown) {
          refuse(file, thrown, candidate);
        }
      }
      changesBefore = applied.changes();
    },
  };
}

function generationOf({
  candidate,
}: {
  readonly candidate: VerifiedManifest;
}): bigint {
  return candidate.manifest.generation;
}
