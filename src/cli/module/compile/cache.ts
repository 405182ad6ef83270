import { createHmac, timingSafeEqual } from "node:crypto";
import { mkdir, readFile, utimes } from "node:fs/promises";
import { join } from "node:path";

import type { CodeForOthers, CpuCode } from "../../../engine/index.js";
import { findModuleFile } from "../../../loader/index.js";
import type { Clock, Digest } from "../../../common/ports.js";
import { createRequestScope } from "../../../common/request-scope.js";
import type { UserCache } from "../../../runtime/user-cache.js";
import { writeFileAtomic } from "../../../util/atomic-file.js";

/**
 * Machine code for other machines in the user's cache: whoever publishes a module once more, or in another
 * place, need not compile it again.
 */
export interface KeptCode {
  /** What was kept, whole and unchanged; `null` = nothing. Never rejects. */
  find(wanted: WantedCode): Promise<readonly CodeForOthers[] | null>;
  /** Keeps a copy. Never rejects. */
  keep(wanted: WantedCode, made: readonly CodeForOthers[]): Promise<void>;
}

/** Which code is meant. */
export interface WantedCode {
  /** The module's own digest. */
  readonly module: Digest;
  readonly cpu: CpuCode;
  /** As in {@link CodeMaker.make}. */
  readonly maySnapshot: boolean;
}

/** Opens it; nothing is there before something is kept. */
export function openKeptCode(
  { artifactKey, cacheDir }: UserCache,
  clock: Clock,
): KeptCode {
  /** Its names are those of artifacts, and so it is swept as they are. */
  function placeOf({ cpu, maySnapshot, module }: WantedCode): Place {
    const directory = join(cacheDir, "compiled", cpu.compatibilityHash);
    const name = `${module.replace(":", "-")}.packed${maySnapshot ? "" : "-plain"}`;
    return { directory, record: join(directory, name) };
  }

  /** It is signed before it is published: nobody else may have written it. */
  function macOf({ record }: Place, text: string): Buffer {
    return createHmac("sha256", artifactKey)
      .update(`${record}\0${text}`)
      .digest();
  }

  return {
    async find(wanted) {
      const place = placeOf(wanted);
      try {
        const [text = "", mac = ""] = (
          await readFile(place.record, "utf8")
        ).split("\n");
        const expected = macOf(place, text);
        const given = Buffer.from(mac, "hex");
        if (given.length !== expected.length) return null;
        if (!timingSafeEqual(given, expected)) return null;
        const kept = JSON.parse(text) as readonly KeptFile[];
        const now = new Date(clock.nowMs());
        for (const { code, digest } of kept) {
          if ((await digestOf(code.packedPath)) !== digest) return null;
          // A sweep leaves what was used just now.
          await utimes(code.packedPath, now, now);
        }
        return kept.map(({ code }) => code);
      } catch {
        return null;
      }
    },

    async keep(wanted, made) {
      const place = placeOf(wanted);
      try {
        await mkdir(place.directory, { recursive: true, mode: 0o700 });
        const kept: KeptFile[] = [];
        for (const code of made) {
          const packedPath = `${place.record}.${code.variant}`;
          const digest = await digestOf(code.packedPath);
          await writeFileAtomic(packedPath, await readFile(code.packedPath), {
            fsync: "none",
          });
          kept.push({ digest, code: { ...code, packedPath } });
        }
        const text = JSON.stringify(kept);
        const mac = macOf(place, text).toString("hex");
        await writeFileAtomic(place.record, `${text}\n${mac}`, {
          fsync: "none",
        });
      } catch {
        // The next one compiles it.
      }
    },
  };
}

interface Place {
  readonly directory: string;
  /** The file that says what there is. */
  readonly record: string;
}

interface KeptFile {
  readonly code: CodeForOthers;
  /** Of the packed file. */
  readonly digest: Digest;
}

async function digestOf(file: string): Promise<Digest> {
  const scope = createRequestScope({ deadlineAtMs: Infinity });
  return (await findModuleFile(file, Infinity, scope)).digest;
}
