import { afterAll, describe, expect, it } from "vitest";

import { createTestPolicyEngine } from "../support/policy-engine.js";
import { committedFiles, textOf } from "../support/committed-files.js";

const DOC = textOf("docs/signatures.md");
const emptyPrincipal = { namespace: "", xrKind: "", claimKind: "" };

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

  it("has rules that exempt one repository and trust only the release workflow on tags", async () => {
    const policy = await compiled(blocksOf("cedar").join("\n"));
    const location = "ghcr.io/acme/modules/greeter";
    const issuer = "https://token.actions.githubusercontent.com";
    const workflow =
      "https://github.com/acme/modules/.github/workflows/release.yml";
    const trusts = async (identity: string) => {
      const action = "trustSigner";
      const request = { action, location, issuer, identity } as const;
      return (await engine.decide(policy, emptyPrincipal, request)).allowed;
    };

    const isRequired = async (location: string) => {
      const request = { action: "requireSignature", location } as const;
      return (
        await engine.decide(policy, emptyPrincipal, request, null, "deny-list")
      ).allowed;
    };

    expect(await isRequired(location)).toBe(true);
    expect(await isRequired("ghcr.io/third-party/greeter")).toBe(false);
    expect(await trusts(`${workflow}@refs/tags/v1`)).toBe(true);
    expect(await trusts(`${workflow}@refs/heads/main`)).toBe(false);
  });

  it("shows the rule that is commented out in the example policy", async () => {
    const example = textOf("examples/package/policy.cedar");
    const [rule = ""] = blocksOf("cedar");

    expect(example).toContain(`\n// ${rule}`);
    const { scopedActions } = await compiled(
      example.replace(`// ${rule}`, rule),
    );
    expect(scopedActions).toContain("requireSignature");
  });

  it("quotes only refusal reasons that exist in the source", () => {
    const source = committedFiles()
      .filter((file) => file.startsWith("src/loader/signatures/"))
      .map(textOf)
      .join("\n");
    const [, section = ""] = DOC.split("\n## Troubleshoot a refused module\n");
    const reasons = Array.from(
      section.matchAll(/^\| `([^`]+)`/gm),
      ([, reason = ""]) => reason.replace(/ …$/, ""),
    );

    expect(reasons.length).toBeGreaterThan(3);
    expect(reasons.filter((reason) => !source.includes(reason))).toEqual([]);
  });
});
