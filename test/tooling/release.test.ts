import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";

import { parse } from "yaml";
import { describe, expect, it } from "vitest";

import { committedFiles, root, textOf } from "../support/committed-files.js";

const workflow = parse(textOf(".github/workflows/release.yaml")) as Workflow;
const jobs = Object.values(workflow.jobs);

describe("tooling/release", () => {
  it("grants permissions per job, and write access only to the last job", () => {
    expect(workflow.permissions).toEqual({});
    expect(jobs.map(({ permissions }) => permissions)).toEqual([
      ...Array(5).fill({ contents: "read" }),
      {
        attestations: "write",
        contents: "write",
        "id-token": "write",
        packages: "write",
      },
    ]);
  });

  it("publishes only after the tests, and after each image has run a module", () => {
    const { build, publish, test, "check-image": check } = workflow.jobs;
    const systems = build.strategy.matrix.include
      .filter(({ image }) => image !== undefined)
      .map(({ system }) => system);

    expect(publish.needs).toEqual(["test", "check-image"]);
    expect(test.uses).toBe("./.github/workflows/ci.yaml");
    expect(check.strategy.matrix.system).toEqual(systems);
    expect(check.steps.at(-1).run).toContain("scripts/check-image.ts");
  });

  it.each(readdirSync(join(root, ".github/workflows")))(
    "%s pins actions by commit and interpolates nothing into scripts",
    (name) => {
      const one = parse(textOf(`.github/workflows/${name}`)) as Workflow;

      expect(one.permissions).toEqual({});
      const expanded = Object.values(one.jobs)
        .flatMap((job) => job.steps ?? [])
        .flatMap((step) =>
          step.uses?.startsWith("./")
            ? parse(textOf(`${step.uses}/action.yaml`)).runs.steps
            : step,
        );
      for (const { run, uses } of expanded)
        if (uses === undefined) expect(run).not.toContain("${{");
        else expect(uses).toMatch(/@[0-9a-f]{40}$/);
    },
  );

  it("searches only native/ recursively for a cache key, because the runner cannot read all of build/", () => {
    const recursive = committedFiles()
      .filter((file) => file.startsWith(".github/"))
      .flatMap((file) => textOf(file).match(/hashFiles\(.*?\)/gu) ?? [])
      .flatMap((call) => call.match(/[^']*\*\*[^']*/gu) ?? []);

    expect(recursive).toEqual(["native/**"]);
  });

  it.each(["arm64", "macos"])(
    "runs both of the README's commands on %s",
    (job) => {
      const { steps } = parse(textOf(".github/workflows/platforms.yaml")).jobs[
        job
      ];

      expect(steps.map(({ run }) => run)).toEqual(
        expect.arrayContaining(["npm run demo", "npm test"]),
      );
    },
  );

  it.each(["docs/go.md", "sdk/go/builder/build_standard_library.go"])(
    "tests the Go that %s claims",
    (file) => {
      const [, version] = /supports Go (1\.\d+)/u.exec(textOf(file));

      expect(textOf(".ci/versions")).toContain(`\nGO_VERSION=${version}\n`);
    },
  );

  it("decides on every install script, so that npm does not warn about one", () => {
    const { packages } = JSON.parse(textOf("package-lock.json"));
    const { allowScripts } = JSON.parse(textOf("package.json"));
    const names = Object.keys(packages)
      .filter((path) => packages[path].hasInstallScript)
      .map((path) => path.split("node_modules/").at(-1));

    expect(new Set(Object.keys(allowScripts))).toEqual(new Set(names));
  });

  it("points Dependabot only at directories that have a manifest", () => {
    const { updates } = parse(textOf(".github/dependabot.yml"));
    const manifestsIn = (dir) => ({
      npm: "package.json",
      cargo: "Cargo.toml",
      gomod: "go.mod",
      pip: "requirements.txt",
      "github-actions": dir === "/" ? ".github/workflows" : "action.yaml",
    });

    for (const update of updates)
      for (const dir of update.directories ?? [update.directory]) {
        const manifest = manifestsIn(dir)[update["package-ecosystem"]];
        const file = join(root, dir, manifest);
        expect(existsSync(file), file).toBe(true);
      }
  });

  it("builds for the oldest systems that docs/install.md lists", () => {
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
