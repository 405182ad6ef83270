import { randomBytes } from "node:crypto";
import { mkdir, readdir, readFile, rm } from "node:fs/promises";
import path from "node:path";

import { errnoOf, errorText, quoted } from "../../common/errors.js";
import { writeFileAtomic } from "../../util/atomic-file.js";
import { PresenceError } from "./error.js";

/** Identifies the record file for one generation of one binding. */
export interface RecordName {
  readonly binding: string;
  readonly generation: bigint;
  /** Relative to the state directory. */
  readonly file: string;
}

/**
 * The manifests that a host has accepted, one file per binding and generation. Files are immutable,
 * because several processes may share the directory. The highest generation takes precedence.
 */
export interface Records {
  /** Returns the highest generation of each binding, based on file names only. */
  list(): Promise<ReadonlyMap<string, RecordName>>;
  read(name: RecordName): Promise<Buffer>;
  /** Writes a record. Resolves to false if that generation is already recorded. */
  write(
    binding: string,
    generation: bigint,
    carrier: Uint8Array,
  ): Promise<boolean>;
}

/** A binding name cannot contain `@`. */
const namePattern = /^(?<binding>[^@]+)@(?<generation>[1-9][0-9]*)\.signed$/u;

/**
 * Creates the directory if necessary, and checks that it is writable.
 * @throws PresenceError applied-unusable when records cannot be written there
 */
export async function openRecords(dir: string): Promise<Records> {
  const records = recordsIn(dir);
  try {
    await mkdir(dir, { recursive: true, mode: 0o700 });
    await probe(dir);
  } catch (cause) {
    throw new PresenceError(
      "applied-unusable",
      `--signed-manifest-state-dir ${quoted(dir, 4096)} cannot be used, expected a directory in which files can be written and linked: ${errorText(cause)}`,
      { cause },
    );
  }
  return records;
}

/** Opens the records without creating or probing the directory. */
export function recordsIn(dir: string): Records {
  return {
    async list() {
      const highest = new Map<string, RecordName>();
      for (const file of await readdir(dir)) {
        const groups = namePattern.exec(file)?.groups;
        if (groups === undefined) continue;
        const { binding = "", generation: digits = "" } = groups;
        const generation = BigInt(digits);
        const known = highest.get(binding)?.generation ?? 0n;
        if (generation > known)
          highest.set(binding, { binding, generation, file });
      }
      return highest;
    },
    read: ({ file }) => readFile(path.join(dir, file)),
    async write(binding, generation, carrier) {
      const name = `${binding}@${String(generation)}.signed`;
      return await writeOnce(dir, name, carrier);
    },
  };
}

/** Writes atomically and never overwrites. Returns false if the file exists. */
async function writeOnce(
  dir: string,
  name: string,
  bytes: Uint8Array,
): Promise<boolean> {
  try {
    return await writeFileAtomic(path.join(dir, name), bytes, {
      exclusive: true,
      fsync: "strict",
    });
  } catch (thrown) {
    if (errnoOf(thrown) === "EEXIST") return false;
    throw thrown;
  }
}

async function probe(dir: string): Promise<void> {
  const name = `.${randomBytes(8).toString("hex")}.probe`;
  await writeOnce(dir, name, new Uint8Array());
  await rm(path.join(dir, name), { force: true });
}
