import { errorText } from "../../common/errors.js";
import type { Logger } from "../../common/ports.js";
import type { Applied, Keys } from "./applied.js";
import { type VerifiedManifest, verifyCarrier } from "./carrier.js";
import { PresenceError } from "./error.js";
import type { Inbox } from "./inbox.js";

/** What is in the inbox, and what came of it. */
export function createDeliveries(
  inbox: Inbox,
  applied: Applied,
  logger: Logger,
) {
  /** Why files were refused; they may be taken another time. */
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
      "a signed module manifest is refused",
    );
  }

  async function verify(file: string, keys: Keys) {
    try {
      const carrier = await inbox.read(file);
      const candidate = applied.known(carrier) ?? verifyCarrier(carrier, keys);
      return [{ file, carrier, candidate }];
    } catch (thrown) {
      refuse(file, thrown);
      return [];
    }
  }

  return {
    refused: () => refused.size,

    async look(keys: Keys, isRekeyed: boolean): Promise<void> {
      const { changed, gone } = await inbox.look(isRekeyed);
      for (const file of gone) refused.delete(file);
      const mayHaveLuck = isUnrecorded || applied.changes() !== changesBefore;
      const files = new Set([
        ...changed,
        ...(mayHaveLuck ? refused.keys() : []),
      ]);
      isUnrecorded = false;
      const delivered = (
        await Promise.all([...files].map((file) => verify(file, keys)))
      ).flat();
      // A later generation refuses the earlier ones, which may lie beside it.
      delivered.sort((a, b) => (generationOf(a) < generationOf(b) ? -1 : 1));
      for (const { candidate, carrier, file } of delivered) {
        try {
          await applied.take(candidate, carrier);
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
