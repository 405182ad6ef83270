import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";

import { parse } from "yaml";
import { describe, expect, it } from "vitest";

import { missingTool } from "../support/tools.js";
import { root, textOf } from "./committed-files.js";

const workflow = parse(textOf(".github/workflows/release.yaml")) as Workflow;
const jobs = Object.values(workflow.jobs);
const steps = jobs.flatMap((job) => job.steps);
const scripts = steps.flatMap(({ run }) => run ?? []);

describe("repo/release", () => {
  it("gives every job of the workflow its own rights, and only the last one those to publish", () => {
    expect(workflow.permissions).toEqual({});
    expect(jobs.map(({ permissions }) => permissions)).toEqual([
      { contents: "read" },
      { contents: "read" },
      { contents: "read" },
      {
        attestations: "write",
        contents: "write",
        "id-token": "write",
        packages: "write",
      },
    ]);
  });

  it.each(["ci", "cluster", "release"])(
    "%s.yaml pins actions by commit and interpolates nothing into scripts",
    (name) => {
      const one = parse(textOf(`.github/workflows/${name}.yaml`)) as Workflow;

      expect(one.permissions).toEqual({});
      for (const { run, uses } of Object.values(one.jobs).flatMap(
        (job) => job.steps,
      ))
        if (uses === undefined) expect(run).not.toContain("${{");
        else expect(uses).toMatch(/@[0-9a-f]{40}$/);
    },
  );

  it.skipIf(missingTool("actionlint"))("passes actionlint", () => {
    const { status, stdout } = spawnSync("actionlint", {
      cwd: root,
      encoding: "utf8",
    });

    expect({ status, stdout }).toEqual({ status: 0, stdout: "" });
  });

  it("has Dependabot watch directories that exist", () => {
    const { updates } = parse(textOf(".github/dependabot.yml"));
    const manifests: Record<string, string> = {
      npm: "package.json",
      cargo: "Cargo.toml",
      gomod: "go.mod",
      pip: "requirements.txt",
      "github-actions": ".github/workflows",
    };

    for (const update of updates)
      for (const dir of update.directories ?? [update.directory]) {
        const file = join(
          root,
          dir,
          manifests[update["package-ecosystem"]] ?? "?",
        );
        expect(existsSync(file), file).toBe(true);
      }
  });

  it("runs the commands that docs/releasing.md has for people", () => {
    const forPeople = commandsIn(textOf("docs/releasing.md"));
    const own = scripts.flatMap(commandsIn);

    expect(own.length).toBeGreaterThan(5);
    for (const command of own) expect(forPeople).toContain(command);
  });

  it("holds the packages to the systems that docs/install.md names", () => {
    const wanted = workflow.jobs["build"]?.strategy?.matrix.include.map(
      (each) => each["oldest-system"],
    );

    const [, table = ""] = textOf("docs/install.md").split("| package ");
    const named = [...table.matchAll(/(?:glibc|macOS) [\d.]+(?= or newer)/g)];
    expect(new Set(wanted)).toEqual(new Set(named.map(([system]) => system)));
  });
});

interface Workflow {
  readonly permissions: object;
  readonly jobs: Readonly<Record<string, Job>>;
}

interface Job {
  readonly permissions: object;
  readonly strategy?: {
    readonly matrix: { readonly include: Record<string, string>[] };
  };
  readonly steps: { readonly uses?: string; readonly run?: string }[];
}

/** Our scripts and skopeo's commands, each with the names of its flags. */
function commandsIn(text: string): string[] {
  return [
    ...text
      .replaceAll(/\\\n/g, "")
      .matchAll(/\b(?:node scripts\/[\w-]+\.mjs|skopeo copy)[^`|\n]*/g),
  ].map(([line]) =>
    line
      .split(" ")
      .filter((word, index) => index < 2 || word.startsWith("--"))
      .join(" "),
  );
}
