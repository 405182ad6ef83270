import { readSignedManifest } from "../../../src/admission/signed-manifests/read-manifest.js";

/** The raw fields of a signed manifest. */
export type Fields = Readonly<Record<string, unknown>>;

/** A minimal valid manifest that is not a withdrawal. */
export const wiki: Fields = {
  schema: "codefly/module-manifest/v1",
  binding: "acme.local.wiki",
  alias: "wiki",
  kind: "module",
  generation: 7,
  host: { coordinate: "obin/local/dev", domain: "obin" },
  release: { publisher: "obin", name: "wiki", version: "0.1.0" },
  workloads: [{ service: "backend", container: "backend" }],
};

/** The withdrawal of {@link wiki}. */
export const withdrawn: Fields = {
  ...wiki,
  workloads: undefined,
  generation: 8,
  removed: true,
};

/**
 * Encodes a document as JSON, which is valid YAML. A string that starts with `=` is written raw,
 * without the `=` or quotes.
 */
export function bytesOf(fields: Fields): Buffer {
  const text = JSON.stringify(fields).replace(/"=([^"]*)"/gu, "$1");
  return Buffer.from(text);
}

export const read = (fields: Fields) => readSignedManifest(bytesOf(fields));

/** Returns the error that parsing the document throws; an empty code if it is valid. */
export function refusalOf(document: Fields | string): {
  code: string;
  message: string;
} {
  const bytes =
    typeof document === "string" ? Buffer.from(document) : bytesOf(document);
  try {
    readSignedManifest(bytes);
  } catch (thrown) {
    const { code, message } = thrown as { code: string; message: string };
    return { code, message };
  }
  return { code: "", message: "it is valid" };
}
