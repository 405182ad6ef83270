import { readFileSync, writeFileSync } from "node:fs";

import { describe, expect, it } from "vitest";
import { parse, stringify } from "yaml";

import { patternOf, textOf } from "../support/committed-files.js";
import { codeBlocks } from "../support/code-blocks.js";
import { run } from "./command.js";
import { API_VERSION, define } from "./definitions.js";
import {
  create,
  createNamespace,
  kubectlEnv,
  list,
  waitFor,
} from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { inWorkspace } from "./workspace.js";

await publishModules("greeter");

describe("the tutorial's module", () => {
  it("composes resources for a namespaced XR, using the tutorial's commands", () => {
    const read = (file: string) =>
      parse(readFileSync(inWorkspace("greeter", file), "utf8"));
    const composition = read("composition.yaml");
    composition.spec.pipeline = [stepOf("greeter")];
    writeFileSync(
      inWorkspace("greeter/composition.yaml"),
      stringify(composition),
    );
    // Create the XRD and Composition with the cleanup label, which the tutorial's `kubectl apply`
    // keeps.
    create(read("xrd.yaml"), composition);
    const [, section = ""] = textOf("docs/tutorial.md").split(
      "\n## In a cluster\n",
    );
    const blocks = (language: string) => codeBlocks(section, language).join("");

    const output = run("bash", ["-ec", blocks("sh")], {
      cwd: inWorkspace("greeter"),
      env: kubectlEnv(),
    });

    expect(blocks("text")).toContain("hello, dear world");
    expect(output).toMatch(
      patternOf(blocks("text").replace(/(?<=world-)\w+/u, "…")),
    );
  });

  it("composes resources in the default namespace for a cluster-scoped XR", () => {
    define("ClusterGreeting", "Cluster", [stepOf("greeter")]);
    const xr = {
      apiVersion: API_VERSION,
      kind: "ClusterGreeting",
      metadata: { name: "cluster-test" },
    };

    create({ ...xr, spec: {} });
    waitFor("Ready", xr);

    expect(
      list("configmaps", "-A", "-l", "crossplane.io/composite=cluster-test"),
    ).toMatchObject([
      {
        metadata: { namespace: "default" },
        data: { greeting: "hello, dear cluster-test" },
      },
    ]);
  });

  it("composes resources in the claim's namespace for a claim", () => {
    define("LegacyGreeting", "Claim", [stepOf("greeter")]);
    const namespace = "function-wasm-test-greeting";
    createNamespace(namespace);
    const claim = {
      apiVersion: API_VERSION,
      kind: "LegacyGreetingClaim",
      metadata: { name: "world", namespace },
    };

    create({ ...claim, spec: {} });
    waitFor("Ready", claim);

    expect(
      list("configmaps", "-n", namespace, "-l", "crossplane.io/composite"),
    ).toMatchObject([
      { data: { greeting: expect.stringMatching(/^hello, dear world-/u) } },
    ]);
  });
});
