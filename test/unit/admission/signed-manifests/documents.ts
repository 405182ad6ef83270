import { readSignedManifest } from "../../../../src/admission/signed-manifests/read-manifest.js";

/** A manifest's fields, as a test writes them. */
export type Fields = Readonly<Record<string, unknown>>;

/** The smallest live manifest. */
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

/** The same, withdrawn. */
export const withdrawn: Fields = {
  ...wiki,
  workloads: undefined,
  generation: 8,
  removed: true,
};

/** A document's bytes: JSON, which is YAML. A text that begins with `=` is written as it is behind that. */
export function bytesOf(fields: Fields): Buffer {
  const text = JSON.stringify(fields).replace(/"=([^"]*)"/gu, "$1");
  return Buffer.from(text);
}

export const read = (fields: Fields) => readSignedManifest(bytesOf(fields));

/** What reading it ends with. */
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
