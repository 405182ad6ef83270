/** The procedure of docs/rolling-out.md with 300 XRs. The tests run in order and share the XRs. */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";

import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";

import { root } from "../support/committed-files.js";
import { codeBlock } from "../support/code-blocks.js";
import { run } from "./command.js";
import { API_VERSION, compositionManifest, define } from "./definitions.js";
import {
  create,
  createNamespace,
  kubectl,
  kubectlEnv,
  list,
} from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { createRepository } from "./team.js";
import { inWorkspace } from "./workspace.js";

const NAMESPACE = "function-wasm-test-rollout";
const { sh, write } = createRepository("rollout-repository");
const PATIENCE = { timeout: 400_000, interval: 3_000 };
const NAMES = Array.from(
  { length: 300 },
  (_, n) => `xr-${String(n).padStart(3, "0")}`,
);
/** The new module changes every third XR, so it would change two XRs in each group of six below. */
const usesPostgres = (name: string) => NAMES.indexOf(name) % 3 === 0;
const [PAUSED, MANUAL, DELETED, CANARIES] = [0, 6, 12, 18].map((first) =>
  NAMES.slice(first, first + 6),
);
const REACHED = NAMES.slice(18);

const STABLE = {
  compositionRevisionSelector: { matchLabels: { channel: "stable" } },
};

const CANARY = {
  compositionRevisionSelector: {
    matchLabels: { "crossplane.io/composition-name": "xbucket" },
  },
};

function patch(names: string[], fields: object): void {
  kubectl([
    "patch",
    "xbucket",
    ...names,
    "-n",
    NAMESPACE,
    "--type=merge",
    "-p",
    JSON.stringify(fields),
  ]);
}

/** Runs the page's code block that contains this text. */
function follow(text: string): string {
  return sh(codeBlock("docs/rolling-out.md", "sh", text));
}

function editComposition(
  version: "sizes-v1" | "sizes-v2",
  channel: string,
): void {
  const composition = compositionManifest("xbucket");
  composition.metadata.labels.channel = channel;
  composition.spec.pipeline = [stepOf(version)];
  write("composition.yaml", composition);
}

function commitFirstVersion(): void {
  editComposition("sizes-v1", "stable");
  sh(`git add composition.yaml
    git commit --message "Add buckets v1"
    kubectl apply --filename composition.yaml`);
}

/** The XRs that Crossplane has finished reconciling with this version of the module. */
function settledOn(version: "sizes-v1" | "sizes-v2"): string[] {
  const { ref } = stepOf(version).input.module.oci;
  const revisions = list("compositionrevisions")
    .filter(({ spec }) => JSON.stringify(spec).includes(ref))
    .map(({ metadata }) => metadata.name);
  return list("xbuckets", "-n", NAMESPACE)
    .filter(
      ({ metadata, spec, status }) =>
        revisions.includes(spec.crossplane.compositionRevisionRef?.name) &&
        status?.conditions?.some(
          (one) =>
            one.type === "Ready" &&
            one.status === "True" &&
            one.observedGeneration === metadata.generation,
        ),
    )
    .map(({ metadata }) => metadata.name);
}

/** The XRs whose ConfigMap differs from the old module's output. */
function changedInCluster(): string[] {
  return list("configmaps", "-n", NAMESPACE, "-l", "crossplane.io/composite")
    .filter(({ data }) => data.size !== "small")
    .map(({ metadata }) => metadata.labels["crossplane.io/composite"])
    .sort();
}

/**
 * Runs the page's export, fetches the recorded requests, and compares the two modules.
 */
function fetchAndCompare(
  inputs = "--requests recorded.jsonl --live-xrs xrs.yaml",
) {
  const fetch =
    codeBlock("docs/rolling-out.md", "sh", "> xrs.yaml") +
    codeBlock("docs/module-compare.md", "sh", "module recorded");
  run("sh", ["-ec", fetch], { cwd: inWorkspace(), env: kubectlEnv() });
  const { stdout, stderr } = spawnSync(
    process.execPath,
    [
      `${root}/dist/main.js`,
      "module",
      "compare",
      "sizes-v1/sizes.wasm",
      "sizes-v2/sizes.wasm",
      ...inputs.split(" "),
      "--output",
      "json",
    ],
    {
      cwd: inWorkspace(),
      encoding: "utf8",
      env: { XDG_CACHE_HOME: inWorkspace("cache") },
    },
  );
  if (stdout === "") throw new Error(stderr);
  return JSON.parse(stdout);
}

const nameOf = ({ resource }) => resource.split("/").at(-1);

await publishModules("sizes-v1", "sizes-v2");

beforeAll(async () => {
  define("XBucket", "Namespaced", [stepOf("sizes-v1")], { channel: "stable" });
  commitFirstVersion();
  createNamespace(NAMESPACE);
  create(
    ...NAMES.map((name) => ({
      apiVersion: API_VERSION,
      kind: "XBucket",
      metadata: { name, namespace: NAMESPACE },
      spec: {
        script: { engine: usesPostgres(name) ? "postgres" : "mysql" },
        crossplane: CANARIES.includes(name) ? CANARY : STABLE,
      },
    })),
  );
  await vi.waitFor(
    () => expect(settledOn("sizes-v1")).toEqual(NAMES),
    PATIENCE,
  );
  patch(PAUSED, {
    metadata: { annotations: { "crossplane.io/paused": "true" } },
  });
  patch(MANUAL, {
    spec: { crossplane: { compositionUpdatePolicy: "Manual" } },
  });
  kubectl([
    "delete",
    "xbucket",
    ...DELETED,
    "-n",
    NAMESPACE,
    "--cascade=foreground",
  ]);
});
afterAll(() => {
  // A paused XR cannot be deleted.
  patch(PAUSED, { metadata: { annotations: null } });
  kubectl(["delete", "namespace", NAMESPACE, "--timeout", "8m"]);
});

describe("a rollout", () => {
  let predicted: string[];

  it("has its changes predicted by module compare from a complete recording", async () => {
    let report;
    let attempts = 0;
    await expect
      .poll(() => {
        attempts += 1;
        return (report = fetchAndCompare()).summary.unknown;
      }, PATIENCE)
      .toBe(0);
    console.log(
      `rollout: ${JSON.stringify(report.summary)} at attempt ${attempts}`,
    );

    predicted = report.requests
      .filter(({ verdict }) => verdict === "changed")
      .map(nameOf);
    expect(report.requests.map(nameOf)).toEqual(REACHED);
    expect(report.unaffected.map(nameOf).sort()).toEqual([
      ...PAUSED,
      ...MANUAL,
      ...DELETED,
    ]);
    expect(predicted).toHaveLength(94);
  });

  it("has the same changes predicted from the page's export", () => {
    writeFileSync(
      inWorkspace("composition.json"),
      JSON.stringify(compositionManifest("xbucket")),
    );

    const { requests, summary } = fetchAndCompare(
      "--xrs xrs.yaml --composition composition.json -o observed.json -o secrets.json",
    );

    expect(summary).toMatchObject({ unknown: 0, effects: { update: 94 } });
    expect(
      requests.filter(({ verdict }) => verdict === "changed").map(nameOf),
    ).toEqual(predicted);
  });

  it("changes only the predicted canary XRs before it is promoted", async () => {
    editComposition("sizes-v2", "canary");
    follow("Release buckets v2");
    follow("kubectl apply");

    await expect.poll(() => settledOn("sizes-v2"), PATIENCE).toEqual(CANARIES);
    expect(changedInCluster()).toEqual(
      predicted.filter((name) => CANARIES.includes(name)),
    );
  });

  it("changes exactly the predicted XRs when it is promoted", async () => {
    editComposition("sizes-v2", "stable");
    follow("Promote buckets v2");
    follow("kubectl apply");

    await expect.poll(() => settledOn("sizes-v2"), PATIENCE).toEqual(REACHED);
    expect(changedInCluster()).toEqual(predicted);
  });

  it("is rolled back with the page's commands, which also confirm it", async () => {
    follow("git revert");
    follow("kubectl apply");

    await expect
      .poll(() => settledOn("sizes-v1"), PATIENCE)
      .toEqual(expect.arrayContaining(REACHED));
    expect(changedInCluster()).toEqual([]);
    const rows = follow("custom-columns")
      .split("\n")
      .map((line) => line.split(/ +/u));
    const [, , revision] = rows.find(([, name]) => name === CANARIES[0]);
    const { ref } = stepOf("sizes-v1").input.module.oci;
    expect(rows).toContainEqual([revision, "function-wasm", ref]);
  });
});
