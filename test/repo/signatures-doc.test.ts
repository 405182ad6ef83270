import { afterAll, describe, expect, it } from "vitest";

import { createTestPolicyEngine } from "../support/policy-engine.js";
import { committedFiles, textOf } from "./committed-files.js";

const DOC = textOf("docs/signatures.md");
const nobody = { namespace: "", xrKind: "", claimKind: "" };

function blocksOf(language: string): string[] {
  const blocks = DOC.matchAll(
    new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "gms"),
  );
  return Array.from(blocks, ([, text = ""]) => text);
}

describe("docs/signatures.md", () => {
  const engine = createTestPolicyEngine();
  afterAll(() => engine.close());

  async function compiled(policy: string) {
    const result = await engine.compile(policy, "operator");
    if (result.kind === "error") throw new Error(result.message);
    expect(result.policy.warnings).toEqual([]);
    return result.policy;
  }

  it("has rules that demand signatures and trust the workflow of releases", async () => {
    const policy = await compiled(blocksOf("cedar").join("\n"));
    const location = "ghcr.io/acme/modules/greeter";
    const issuer = "https://token.actions.githubusercontent.com";
    const workflow =
      "https://github.com/acme/modules/.github/workflows/release.yml";
    const trusts = async (identity: string) => {
      const action = "trustSigner";
      const question = { action, location, issuer, identity } as const;
      return (await engine.decide(policy, nobody, question)).allowed;
    };

    const demand = { action: "requireSignature", location } as const;
    expect((await engine.decide(policy, nobody, demand)).allowed).toBe(true);
    expect(await trusts(`${workflow}@refs/tags/v1`)).toBe(true);
    expect(await trusts(`${workflow}@refs/heads/main`)).toBe(false);
  });

  it("switches on the rule that the example policy has as a comment", async () => {
    const example = textOf("examples/package/policy.cedar");
    const [rule = ""] = blocksOf("cedar");

    expect(example).toContain(`\n// ${rule}`);
    const { scopedActions } = await compiled(
      example.replace(`// ${rule}`, rule),
    );
    expect(scopedActions).toContain("requireSignature");
  });

  it("quotes reasons that the program has", () => {
    const said = committedFiles()
      .filter((file) => file.startsWith("src/loader/signatures/"))
      .map(textOf)
      .join("\n");
    const [, section = ""] = DOC.split("\n## Troubleshoot a refused module\n");
    const reasons = Array.from(
      section.matchAll(/^\| `([^`]+)`/gm),
      ([, reason = ""]) => reason.replace(/ …$/, ""),
    );

    expect(reasons.length).toBeGreaterThan(3);
    expect(reasons.filter((reason) => !said.includes(reason))).toEqual([]);
  });
});
