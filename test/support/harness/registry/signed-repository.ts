import { readdirSync, readFileSync } from "node:fs";

/** A dump of a repository with a module that cosign signed. */
export interface SignedRepository {
  /** The version of cosign. */
  readonly madeBy: string;
  /** PEM. */
  readonly publicKey: string;
  /** The digest that was signed. */
  readonly subject: string;
  /** Digests by tag. */
  readonly tags: Readonly<Record<string, string>>;
  /** JSON texts by digest. */
  readonly manifests: Readonly<Record<string, string>>;
  /** Base64 contents by digest. */
  readonly blobs: Readonly<Record<string, string>>;
}

const fixtures = new URL("../../../fixtures/cosign/", import.meta.url);

/** The fixtures that `scripts/sign-fixtures.ts` wrote, by signing method. */
export function signedRepositories(): ReadonlyMap<string, SignedRepository> {
  return new Map(
    readdirSync(fixtures).map((file) => [
      file.replace(/\.json$/u, ""),
      JSON.parse(
        readFileSync(new URL(file, fixtures), "utf8"),
      ) as SignedRepository,
    ]),
  );
}

/** Uploads a fixture to a registry. */
export async function publishSigned(
  authority: string,
  repository: string,
  { blobs, manifests, tags }: SignedRepository,
): Promise<void> {
  const base = `http://${authority}/v2/${repository}`;
  for (const [digest, bytes] of Object.entries(blobs)) {
    const started = await fetch(`${base}/blobs/uploads/`, { method: "POST" });
    const url = new URL(started.headers.get("location") ?? "", base);
    url.searchParams.set("digest", digest);
    await put(url.href, Buffer.from(bytes, "base64"));
  }
  // Upload an index after the manifests that it references.
  const byKind = Object.entries(manifests).sort(
    ([, a], [, b]) => Number(isIndex(a)) - Number(isIndex(b)),
  );
  for (const [digest, text] of byKind) {
    const { mediaType } = JSON.parse(text) as { mediaType: string };
    const references = Object.keys(tags).filter((tag) => tags[tag] === digest);
    for (const reference of [digest, ...references])
      await put(`${base}/manifests/${reference}`, text, mediaType);
  }
}

function isIndex(text: string): boolean {
  return text.includes('"manifests"');
}

async function put(
  url: string,
  body: string | Buffer,
  type = "application/octet-stream",
): Promise<void> {
  const headers = { "content-type": type };
  const response = await fetch(url, { method: "PUT", body, headers });
  if (!response.ok)
    throw new Error(`${url}: HTTP ${response.status} ${await response.text()}`);
}
