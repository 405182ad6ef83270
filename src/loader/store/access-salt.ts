import { hkdfSync, randomBytes } from "node:crypto";
import { closeSync, fstatSync, openSync, readSync, rmSync } from "node:fs";
import path from "node:path";
import { errnoOf } from "../../common/errors.js";
import { writeFileAtomicSync } from "../../util/atomic-file.js";
import { READ_NO_FOLLOW } from "../../util/open-flags.js";
import type { RecordDir } from "./record-dir.js";

const FILE_NAME = "salt";
const SALT_BYTES = 32;
const SALT_INFO = "function-wasm access salt 1";

/**
 * Returns the 32 bytes in `<directory>/salt`, creating the file if it is missing or damaged.
 * Processes that start concurrently get the same salt. If the file cannot be written now, it is
 * written later with the records.
 * @param key a new salt is derived from it, so that replicas can use each other's records. Without
 * a key, the salt is random.
 */
export function openSalt(records: RecordDir, key?: Uint8Array | null): Buffer {
  const salt = key?.length
    ? Buffer.from(hkdfSync("sha256", key, "", SALT_INFO, SALT_BYTES))
    : randomBytes(SALT_BYTES);
  try {
    return readOrCreate(path.join(records.directory, FILE_NAME), salt);
  } catch {
    void records.write(FILE_NAME, salt, { exclusive: true });
    return salt;
  }
}

function readOrCreate(filePath: string, salt: Buffer): Buffer {
  const present = readSalt(filePath);
  if (present.kind === "ok") return present.salt;
  if (present.kind === "damaged") rmSync(filePath, { force: true });
  try {
    writeFileAtomicSync(filePath, salt, { exclusive: true });
  } catch (error) {
    // EEXIST means that another process created the salt first.
    if (errnoOf(error) !== "EEXIST") throw error;
  }
  const made = readSalt(filePath);
  if (made.kind === "ok") return made.salt;
  throw new Error(`the salt is ${made.kind} immediately after its creation`);
}

type ReadSalt =
  | { readonly kind: "ok"; readonly salt: Buffer }
  | { readonly kind: "absent" | "damaged" };

function readSalt(filePath: string): ReadSalt {
  let file: number;
  try {
    file = openSync(filePath, READ_NO_FOLLOW);
  } catch (error) {
    const errno = errnoOf(error);
    if (errno === "ENOENT") return { kind: "absent" };
    if (errno === "ELOOP") return { kind: "damaged" };
    throw error;
  }
  try {
    if (!fstatSync(file).isFile()) return { kind: "damaged" };
    const buffer = Buffer.alloc(SALT_BYTES + 1);
    const bytesRead = readSync(file, buffer);
    if (bytesRead !== SALT_BYTES) return { kind: "damaged" };
    return { kind: "ok", salt: buffer.subarray(0, SALT_BYTES) };
  } finally {
    closeSync(file);
  }
}
