import { describe, expect, it } from "vitest";

import {
  CODE_ARTIFACT,
  COMPATIBILITY,
} from "../../../src/loader/precompiled/code-artifact.js";
import { listCode } from "../../../src/loader/precompiled/find-code.js";
import { refuse } from "../../../src/loader/error.js";
import { sha256 } from "../../support/digest.js";

const CODE = {
  digest: sha256("code"),
  artifactType: CODE_ARTIFACT,
  annotations: { [COMPATIBILITY]: "wanted" },
};

describe("loader/precompiled/find-code among 50 pages of attestations", () => {
  it.each([
    { codePage: 0, pagesRead: 10 },
    { codePage: 49, pagesRead: 50 },
  ])(
    "reads $pagesRead pages if page $codePage lists compatible code",
    async ({ codePage, pagesRead }) => {
      const requested = { pages: 0, manifests: [] };
      const registry = {
        referrers() {
          const page = requested.pages++;
          const attestation = { digest: sha256(`${page}`), artifactType: "x" };
          const manifests = [page === codePage ? CODE : attestation];
          return Promise.resolve({
            bytes: Buffer.from(JSON.stringify({ manifests })),
            next: page < 49 ? `page=${page + 1}` : null,
          });
        },
        manifest(digest) {
          requested.manifests.push(digest);
          return Promise.reject(refuse("module-not-found", "404"));
        },
      };

      await listCode({ registry }, sha256("module"), [], ["wanted"]);

      expect(requested).toEqual({ pages: pagesRead, manifests: [CODE.digest] });
    },
  );
});
