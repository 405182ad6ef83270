import { hash } from "node:crypto";

/** The hex SHA-256 of an unambiguous encoding of the parts, in order. */
export function partsDigest(parts: Iterable<string | Uint8Array>): string {
  const pieces: Uint8Array[] = [];
  for (const part of parts) {
    const bytes = typeof part === "string" ? Buffer.from(part) : part;
    // Length-prefix each part, so that different splits of the same bytes hash differently.
    pieces.push(Buffer.from(`${bytes.length}:`), bytes);
  }
  // Hash everything in one call, because each call's overhead costs as much as hashing a small
  // credential.
  return hash("sha256", Buffer.concat(pieces), "hex");
}
