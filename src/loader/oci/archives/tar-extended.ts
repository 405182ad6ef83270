import { quoted } from "../../../common/errors.js";
import { badArchive } from "./bad-archive.js";
import { parsePaxRecords } from "./pax-records.js";
import { type TarHeader, textUpToNul } from "./tar-header.js";

/**
 * Returns an entry's effective name.
 * @param header the entry's own header, which extended headers override
 * @param extended extended header data by typeflag: `x` for pax, `L` for a GNU long name
 * @throws LoaderError artifact-invalid
 */
export function nameOf(
  header: TarHeader,
  extended: ReadonlyMap<string, Uint8Array>,
): string {
  const gnuBytes = extended.get("L");
  const gnuName = gnuBytes === undefined ? null : textUpToNul(gnuBytes);
  const paxName = paxNameOf(header, extended.get("x"));
  if (paxName !== null && gnuName !== null)
    throw badArchive("has two extended headers for one entry");
  const name = paxName ?? gnuName ?? header.name;
  if (name === "" || name.includes("\0"))
    throw badArchive(`has an entry with the name ${quoted(name)}`);
  return name;
}

function paxNameOf(
  header: TarHeader,
  bytes: Uint8Array | undefined,
): string | null {
  if (bytes === undefined) return null;
  const records = parsePaxRecords(bytes);
  refuseSparse(records);
  // Accept a pax size only if it repeats the basic header's size, as some writers do. A size too
  // large for the basic header exceeds every limit anyway.
  const size = records.get("size");
  if (size !== undefined && size !== String(header.sizeBytes))
    throw badArchive(
      "has an entry whose extended header specifies a different size",
    );
  return records.get("path") ?? null;
}

/**
 * Refuses a global extended header that sets names or sizes. Some tar implementations apply those
 * to all later entries, and others ignore them.
 * @throws LoaderError artifact-invalid
 */
export function checkGlobalHeader(bytes: Uint8Array): void {
  const records = parsePaxRecords(bytes);
  refuseSparse(records);
  for (const keyword of ["path", "linkpath", "size"]) {
    if (records.has(keyword))
      throw badArchive(`has a ${keyword} in a global extended header`);
  }
}

/** Refuses sparse files, because their stored data differs from their content. */
function refuseSparse(records: ReadonlyMap<string, string>): void {
  for (const keyword of records.keys()) {
    if (keyword.startsWith("GNU.sparse."))
      throw badArchive("has a sparse file");
  }
}
