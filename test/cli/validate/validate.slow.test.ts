import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { mkdir, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";

import { describe, expect, it, onTestFinished } from "vitest";

import {
  AdmissionError,
  type JsonObject,
} from "../../../src/admission/index.js";
import {
  EngineError,
  type Engine,
  type EngineOptions,
} from "../../../src/engine/index.js";
import type { ModuleHandle } from "../../../src/common/ports.js";
import {
  type ScriptedRegistry,
  startScriptedRegistry,
} from "../../support/harness/registry/scripted-registry.js";
import { createCertificateAuthorities } from "../../support/harness/certificates.js";
import {
  compositionOf,
  inputOf,
  jsonLines,
  pathInput,
  useModuleDir,
  validate,
  type HostOverrides,
} from "./fixtures.js";
import { tempDir, dirOf } from "../../support/harness/workspace.js";

const zeros = "0".repeat(64);
const pinned = `ghcr.io/example/greeter@sha256:${zeros}`;
const pullPolicy =
  'permit(principal, action == Action::"pullModule", resource in Repository::"ghcr.io/example");';
const dir = useModuleDir("greeter.wasm", "a/b.wasm", "m.wasm", "m.yaml");
const NOT_RUN = "not checked: what each module returns (use render)";
const NOT_LOADED =
  "not checked: whether each module exists, loads and accepts its config, and what it returns (use render)";

/** Runs `validate` on one file and strips the temporary directory from the output. */
async function validateFile(
  content: string | readonly unknown[],
  flags: readonly string[] = [dir],
  overrides: HostOverrides = {},
) {
  const text =
    typeof content === "string"
      ? content
      : content.map((object) => `${JSON.stringify(object)}\n`).join("---\n");
  const root = dirOf({ "f.yaml": text });
  const outcome = await validate([join(root, "f.yaml"), ...flags], overrides);
  const without = (output: string) => output.replaceAll(`${root}/`, "");
  return {
    code: outcome.code,
    stdout: without(outcome.stdout),
    stderr: without(outcome.stderr),
  };
}

const step = (input: unknown, more: JsonObject = {}): JsonObject => ({
  input: input as JsonObject,
  ...more,
});
const secret = (name: string): JsonObject => ({
  name,
  source: "Secret",
  secretRef: { namespace: "a", name: "b" },
});
const ociInput = (oci: JsonObject, more: JsonObject = {}) =>
  inputOf({ module: { type: "OCI", oci }, ...more });
const fromInput = (more: JsonObject = {}) =>
  inputOf({
    module: { type: "OCI", from: "spec.module", ...more },
    compositionPolicy: pullPolicy,
  });

async function xrFile(xr: JsonObject): Promise<string> {
  const type = { apiVersion: "example.org/v1", kind: "XThing" };
  const root = dirOf({
    "xr.yaml": JSON.stringify({ ...type, ...xr }),
  });
  return `--xr=${join(root, "xr.yaml")}`;
}

/** The warning for a `module.from` step that restricts only where its module comes from. */
const noProfile = {
  code: "no-profile",
  message:
    "the composite resource chooses the module (module.from), and the step has no profile: unless the platform itself writes these XRs and their modules, add profile: restricted, or pass --module-from-profile if the server has it",
};
const unrestricted = {
  code: "unrestricted",
  message:
    "the composite resource chooses the module (module.from), and no policy restricts namespaces (composeResource with context.objectNamespace), required resources (requireResource), conditions (setCondition), context (setContext)",
};
/** The same step's warning if the default for tenants applies, which is assumed without an XR. */
const confined = {
  code: "unrestricted",
  message:
    "the composite resource chooses the module (module.from), and no policy restricts conditions (setCondition), context (setContext)",
};

describe("cli/validate", () => {
  it("reports every step in the text format", async () => {
    const composition = compositionOf([
      step(
        ociInput(
          { ref: "ghcr.io/example/greeter:1.2@sha256:" + zeros },
          {
            compositionPolicy: pullPolicy,
            limits: { timeout: "1500ms", memory: "128Mi", concurrency: 2 },
          },
        ),
      ),
      step(
        { kind: "Resources", apiVersion: "pt.fn.crossplane.io/v1beta1" },
        { functionRef: { name: "patch-and-transform" } },
      ),
      step(inputOf({ module: { type: "Path", path: "a/b.wasm" } })),
      step(inputOf({ modul: {} })),
      step(
        inputOf({
          module: {
            type: "HTTP",
            http: {
              url: "https://Example.com/m.wasm?token=hunter2",
              digest: `sha256:${zeros}`,
            },
          },
          limits: { memory: 100_000_000 },
        }),
      ),
      step(fromInput({ allowEmpty: true })),
    ]);

    const outcome = await validateFile([composition]);

    expect(outcome).toEqual({
      code: 1,
      stderr:
        "validate: skipped: steps with an input of pt.fn.crossplane.io/v1beta1 Resources: 1\n",
      stdout: `\
f.yaml: Composition/things pipeline[0] step-0: OK (OCI ghcr.io/example/greeter:1.2@sha256:${zeros}, limits timeout 1.5s memory 128Mi concurrency 2, compositionPolicy, module not loaded: add --resolve)
f.yaml: Composition/things pipeline[2] step-2: OK (Path a/b.wasm, limits timeout 30s memory 512Mi, module not loaded: add --resolve)
  warning: module.type Path names a file under the --module-dir of each runtime, and nothing pins what is in it: use OCI or HTTP
f.yaml:1: Composition/things pipeline[3] step-3: refused [field-unknown]: unknown field modul, did you mean module
f.yaml:1: Composition/things pipeline[3] step-3: refused [input-invalid]: module.type is required, expected OCI, HTTP or Path
f.yaml: Composition/things pipeline[4] step-4: OK (HTTP https://example.com/m.wasm, limits timeout 30s memory 100000000, module not loaded: add --resolve)
f.yaml: Composition/things pipeline[5] step-5: OK (OCI named by spec.module of the composite resource, limits timeout 30s memory 512Mi, compositionPolicy, module not loaded: add --resolve and --xr)
  warning: ${noProfile.message}
  warning: ${confined.message}
${NOT_LOADED}
4 admitted, 1 refused with 2 errors, 3 warnings
`,
    });
  });

  it.each([
    { missing: ["path"], flag: dir, module: { path: "gone.wasm" } },
    {
      missing: ["manifestPath"],
      flag: dir,
      module: { path: "m.wasm", manifestPath: "gone.yaml" },
    },
    {
      missing: ["path", "manifestPath"],
      flag: `${dir}/nowhere`,
      module: { path: "m.wasm", manifestPath: "gone.yaml" },
    },
    { missing: [], flag: dir, module: { path: "a/b.wasm" } },
  ])(
    "warns about the Path files that do not exist: $missing",
    async ({ missing, flag, module }) => {
      const input = inputOf({ module: { type: "Path", ...module } });

      const { code, stdout } = await validateFile(
        [input],
        [flag, "--output=json"],
      );

      expect(code).toBe(0);
      expect(jsonLines(stdout)).toMatchObject([
        {
          verdict: "admitted",
          warnings: missing.map((field) => ({
            code: "path-missing",
            field: `module.${field}`,
          })),
        },
      ]);
    },
  );

  it("reports every Input as one JSON line", async () => {
    const composition = compositionOf([
      step(ociInput({ ref: pinned }, { limits: { timeout: "5s" } })),
      step(inputOf({ module: { type: "OCI" } })),
    ]);

    const { code, stdout, stderr } = await validateFile(
      [composition, { ...pathInput, metadata: { name: "mine" } }],
      [dir, "--output=json"],
    );

    const root = {
      file: "f.yaml",
      document: 0,
      kind: "Composition",
      composition: "things",
      line: 1,
    };
    const nothing = {
      warnings: [],
      credentials: null,
      env: null,
      from: null,
      profile: null,
    };
    expect({ code, stderr }).toEqual({ code: 1, stderr: "" });
    expect(stdout).toMatch(/^(?:\{.*\}\n){3}$/);
    expect(jsonLines(stdout)).toStrictEqual([
      {
        ...root,
        step: "step-0",
        index: 0,
        verdict: "admitted",
        code: null,
        message: null,
        mistakes: [],
        module: { type: "OCI", location: pinned, digest: `sha256:${zeros}` },
        limits: {
          timeoutMs: 5000,
          memoryBytes: 512 * 1024 * 1024,
          concurrency: null,
        },
        compositionPolicy: false,
        ...nothing,
      },
      {
        ...root,
        step: "step-1",
        index: 1,
        verdict: "refused",
        code: "input-invalid",
        message: expect.stringMatching(/^module\.oci or module\.from .* OCI$/u),
        mistakes: [
          {
            code: "input-invalid",
            message: expect.stringMatching(
              /^module\.oci or module\.from .* OCI$/u,
            ),
            field: "module.oci",
            line: 1,
          },
        ],
        module: null,
        limits: null,
        compositionPolicy: false,
        ...nothing,
      },
      {
        file: "f.yaml",
        document: 1,
        kind: null,
        composition: null,
        step: null,
        index: null,
        line: 3,
        verdict: "admitted",
        code: null,
        message: null,
        mistakes: [],
        module: { type: "Path", location: "greeter.wasm", digest: null },
        limits: {
          timeoutMs: 30_000,
          memoryBytes: 512 * 1024 * 1024,
          concurrency: null,
        },
        compositionPolicy: false,
        ...nothing,
      },
    ]);
  });

  it("reports the digest from expectedDigest, ref or http.digest", async () => {
    const digest = `sha256:${zeros}`;
    const http = { url: "https://example.com/m", digest };
    const { stdout } = await validateFile(
      [
        ociInput({ ref: "ghcr.io/a/b:1", expectedDigest: digest }),
        ociInput({ ref: pinned }),
        inputOf({ module: { type: "HTTP", http } }),
        ociInput({ ref: "ghcr.io/a/b:1" }),
      ],
      ["--output=json", "--allow-unpinned-tags"],
    );

    const digests = jsonLines(stdout).map(
      ({ module }) => (module as { digest: unknown }).digest,
    );
    expect(digests).toEqual([digest, digest, digest, null]);
  });

  it.each([
    { name: "a successful check", content: [pathInput], code: 0 },
    { name: "a file error", content: "a: [", code: 2 },
  ])("closes the policy engine after $name", async ({ content, code }) => {
    let closed = 0;
    const onPoliciesClosed = () => (closed += 1);

    const outcome = await validateFile(content, [dir], { onPoliciesClosed });

    expect({ closed, code: outcome.code }).toEqual({ closed: 1, code });
  });

  it.each(["text", "json"])(
    "escapes terminal control characters from files in %s output",
    async (output) => {
      const evil = "a\u001b[31m\u009b\u202e\u2028\nb";
      const composition = compositionOf(
        [
          step(inputOf({ module: { type: "Path", path: evil } }), {
            step: evil,
          }),
          step(inputOf({ [evil]: 1 })),
        ],
        evil,
      );

      const objects = [composition, { ...pathInput, metadata: { name: evil } }];
      const text = objects.map((object) => JSON.stringify(object)).join("\n");

      const { stdout } = await validateFile(
        text.replace(
          /[\u007f-\uffff]/g,
          (character) =>
            `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
        ),
        [dir, `--output=${output}`],
      );

      expect(stdout.replaceAll("\n", "")).toMatch(/^[^\p{C}\p{Zl}\p{Zp}]+$/u);
      expect(stdout.split("\n")).toHaveLength(output === "text" ? 9 : 4);
      if (output === "json")
        expect(jsonLines(stdout)[0]).toMatchObject({
          composition: evil,
          step: evil,
          module: { location: evil },
        });
    },
  );

  describe("step selection", () => {
    const found = async (
      content: string | readonly unknown[],
      ...flags: string[]
    ) => {
      const { stdout, code, stderr } = await validateFile(content, [
        dir,
        ...flags,
      ]);
      const lines = stdout.split("\n").filter((line) => /^\S+:/.test(line));
      return {
        code,
        stderr,
        lines: lines.map((line) =>
          line
            .replace(/^f\.yaml(?::1)?: /, "")
            .replace(/: (?:OK|refused \[(.*?)\]).*/, " $1")
            .trim(),
        ),
      };
    };
    const version = (apiVersion: string) => ({ ...pathInput, apiVersion });

    it("checks only Inputs in this function's API group, regardless of version and kind", async () => {
      const other = { functionRef: { name: "other" } };
      const composition = compositionOf([
        step(pathInput),
        step(version("wasm.fn.crossplane.io/v1beta1")),
        step(version("wasm.fn.crossplane.io/v2")),
        step(version("wasm.fn.crossplane.io")),
        step({ ...pathInput, kind: "Inputs" }),
        step(version("xwasm.fn.crossplane.io/v1"), other),
        step(version("wasm.fn.crossplane.io.example.org/v1"), other),
        step({ apiVersion: 1 }, other),
        other,
        step(null, other),
      ]);

      expect(await found([composition])).toMatchObject({
        code: 1,
        lines: [
          "Composition/things pipeline[0] step-0",
          "Composition/things pipeline[1] step-1",
          "Composition/things pipeline[2] step-2 input-version",
          "Composition/things pipeline[3] step-3 input-version",
          "Composition/things pipeline[4] step-4 input-version",
        ],
      });
    });

    it("checks every step that calls the same function as a step with an Input", async () => {
      const mine = { functionRef: { name: "mine" } };
      const misspelled = compositionOf(
        [
          step(version("wasm.fn.crosplane.io/v1"), mine),
          { ...mine, inputs: pathInput },
          mine,
          step(version("wasm.fn.crosplane.io/v1")),
          step(version("wasm.fn.crosplane.io/v1"), { functionRef: null }),
        ],
        "misspelt",
      );
      const right = compositionOf(
        [step(pathInput, mine), step(pathInput, { functionRef: {} })],
        "right",
      );

      expect(await found([misspelled, right])).toEqual({
        code: 1,
        stderr:
          "validate: skipped: steps with an input of wasm.fn.crosplane.io/v1 Input: 2\n",
        lines: [
          "Composition/misspelt pipeline[0] step-0 input-version",
          "Composition/misspelt pipeline[1] step-1 input-missing",
          "Composition/misspelt pipeline[2] step-2 input-missing",
          "Composition/right pipeline[0] step-0",
          "Composition/right pipeline[1] step-1",
        ],
      });
    });

    it("treats all versions of a package as one function", async () => {
      const calling = (reference: string) => ({
        functionRef: null,
        function: reference,
      });
      const composition = compositionOf([
        step(pathInput, calling("example.org:5000/fn@sha256:00")),
        calling("example.org:5000/fn:v1@sha256:01"),
        calling("example.org:5000/other@sha256:00"),
      ]);
      const lines = [
        "Composition/things pipeline[0] step-0",
        "Composition/things pipeline[1] step-1 input-missing",
      ];

      expect(await found([composition])).toMatchObject({ code: 1, lines });
      const name = "--function-name=example.org:5000/fn";
      expect(await found([composition], name)).toEqual({
        code: 1,
        lines,
        stderr:
          'validate: skipped: steps that call "example.org:5000/other": 1\n',
      });
    });

    it("lists skipped steps before skipped documents", async () => {
      const others = Array.from({ length: 12 }, (_, i) => ({ kind: `K${i}` }));
      const misspelled = step(version("wasm.fn.crosplane.io/v1"), {
        functionRef: { name: "mine" },
      });

      const { code, stderr } = await found([
        ...others,
        compositionOf([step(pathInput), misspelled]),
      ]);

      expect(code).toBe(0);
      expect(stderr).toMatch(
        /^validate: skipped: steps with an input of wasm\.fn\.crosplane\.io\/v1 Input: 1, documents of K0: 1, .*, and 3 other kinds\n$/,
      );
    });

    it("checks the steps of a CompositionRevision", async () => {
      const revision = {
        ...compositionOf([step(pathInput)], "things-1a2b3c4"),
        kind: "CompositionRevision",
      };

      expect(await found([revision])).toMatchObject({
        code: 0,
        lines: ["CompositionRevision/things-1a2b3c4 pipeline[0] step-0"],
      });
    });

    describe("in Operations", () => {
      const operation = (kind: string, input: JsonObject) => {
        const spec = { mode: "Pipeline", pipeline: [run(input)] };
        return {
          apiVersion: "ops.crossplane.io/v1alpha1",
          kind,
          metadata: { name: "nightly" },
          spec: kind === "Operation" ? spec : { operationTemplate: { spec } },
        };
      };
      const run = (input: JsonObject) => ({
        step: "run",
        functionRef: { name: "function-wasm" },
        input,
      });

      it.each(["Operation", "CronOperation", "WatchOperation"])(
        "checks the steps of the kind %s",
        async (kind) => {
          expect(await found([operation(kind, pathInput)])).toEqual({
            code: 0,
            stderr: "",
            lines: [`${kind}/nightly pipeline[0] run`],
          });
        },
      );

      it("reports skipped Operations by their kind", async () => {
        const empty = operation("Operation", pathInput);
        const documents = [
          { ...empty, spec: { pipeline: [] } },
          { ...empty, spec: { mode: "Later" } },
          pathInput,
        ];

        const { stderr } = await found(documents);

        expect(stderr).toBe(
          'validate: skipped: Operations without pipeline steps: 1, Operations of mode "Later": 1\n',
        );
      });

      it("refuses configFrom, with and without --xr", async () => {
        const xr = await xrFile({ spec: { config: {} } });
        const input = { ...pathInput, configFrom: "spec.config" };

        for (const flags of [[dir], [dir, xr]]) {
          const { code, stdout } = await validateFile(
            [operation("Operation", input)],
            flags,
          );

          expect(code).toBe(1);
          expect(stdout).toMatch(
            /refused \[config-unset\]: configFrom: .*spec\.config.*Operation/,
          );
        }
      });

      it("refuses module.from, with and without --xr", async () => {
        const xr = await xrFile({ spec: { module: { ref: pinned } } });
        const documents = [operation("Operation", fromInput())];

        for (const flags of [[dir], [dir, xr]]) {
          const { code, stdout } = await validateFile(documents, flags);

          expect(code).toBe(1);
          expect(stdout).toMatch(
            /^f\.yaml:1: Operation\/nightly pipeline\[0\] run: refused \[from-unset\]: .*spec\.module.*Operation/,
          );
        }
      });
    });

    it("with --function-name, checks only that function's steps, regardless of their input", async () => {
      const composition = compositionOf([
        step(pathInput),
        step(pathInput, { functionRef: { name: "mine" } }),
        step({ kind: "Resources" }, { functionRef: { name: "mine" } }),
        { functionRef: { name: "mine" } },
        step(null, { functionRef: { name: "mine" } }),
        { functionRef: {} },
        step({ kind: "Other" }, { functionRef: { name: "mine2" } }),
      ]);

      const documents = [composition, pathInput];
      expect(await found(documents, "--function-name=mine")).toMatchObject({
        code: 1,
        lines: [
          "Composition/things pipeline[1] step-1",
          "Composition/things pipeline[2] step-2 input-version",
          "Composition/things pipeline[3] step-3 input-missing",
          "Composition/things pipeline[4] step-4 input-missing",
          "Input document[1]",
        ],
      });
    });

    it("skips documents that have no pipeline and are not Inputs", async () => {
      const text = [
        "# nothing",
        "just text",
        "- a list",
        "a: map without kind",
        JSON.stringify({ apiVersion: 1, kind: ["List"], items: [pathInput] }),
        JSON.stringify({
          ...compositionOf([step(pathInput)]),
          apiVersion: "apiextensions.crossplane.io/v2",
        }),
        JSON.stringify({
          ...compositionOf([step(pathInput)]),
          kind: "Operation",
        }),
        JSON.stringify({
          ...compositionOf([]),
          spec: { mode: "Resources", pipeline: [step(pathInput)] },
        }),
        JSON.stringify({ apiVersion: "v1", kind: "AllowList", spec: {} }),
        JSON.stringify({
          apiVersion: "apiextensions.crossplane.io/v1",
          kind: "Composition",
        }),
        JSON.stringify(compositionOf([step(pathInput)], "")),
      ].join("\n---\n");

      expect(await found(text)).toEqual({
        code: 0,
        stderr:
          'validate: skipped: documents without apiVersion and kind: 4, documents of apiextensions.crossplane.io/v2 Composition: 1, documents of apiextensions.crossplane.io/v1 Operation: 1, documents of v1 AllowList: 1, Compositions of mode "Resources": 1, Compositions without pipeline steps: 1\n',
        lines: ["Composition document[9] pipeline[0] step-0"],
      });
    });

    it("defaults an absent or null mode to Pipeline", async () => {
      const text = JSON.stringify(compositionOf([step(pathInput)]));
      const mode = '"mode":"Pipeline",';
      expect(text).toContain(mode);

      const documents = [
        text.replace(mode, ""),
        text.replace(mode, '"mode":null,'),
      ];
      expect((await found(documents.join("\n"))).lines).toHaveLength(2);
    });

    it("checks the items of Lists, including nested Lists", async () => {
      const list = (kind: string, ...items: unknown[]) => ({
        apiVersion: "v1",
        kind,
        items,
      });
      const { metadata, spec } = compositionOf([step(pathInput)], "bare");
      const typed = {
        apiVersion: "apiextensions.crossplane.io/v1",
        kind: "CompositionList",
        items: [{ metadata, spec }, compositionOf([step(pathInput)], "typed")],
      };

      const documents = [
        list(
          "List",
          compositionOf([step(pathInput)], "one"),
          null,
          "text",
          list("List", pathInput, typed, list("List")),
          { kind: "ConfigMap" },
        ),
      ];
      expect(await found(documents)).toEqual({
        code: 0,
        stderr:
          "validate: skipped: documents without apiVersion and kind: 2, documents of v1 ConfigMap: 1\n",
        lines: [
          "Composition/one pipeline[0] step-0",
          "Input document[0]",
          "Composition/bare pipeline[0] step-0",
          "Composition/typed pipeline[0] step-0",
        ],
      });
    });

    it("reads files, directories and stdin in argument order", async () => {
      const named = (name: string) =>
        JSON.stringify({ ...pathInput, metadata: { name } });
      const root = dirOf({ "a.json": named("a") });
      await mkdir(join(root, "more"));
      for (const name of ["c.yml", "b.yaml", "d.txt"])
        await writeFile(join(root, "more", name), named(name));

      const { code, stdout } = await validate(
        [join(root, "a.json"), "-", join(root, "more"), dir],
        { stdin: `${named("x")}\n${named("y")}` },
      );

      expect(code).toBe(0);
      const names = stdout
        .split("\n")
        .map((line) => line.replace(/: OK.*/, ""));
      expect(names).toEqual([
        `${root}/a.json: Input/a`,
        "<stdin>: Input/x",
        "<stdin>: Input/y",
        `${root}/more/b.yaml: Input/b.yaml`,
        `${root}/more/c.yml: Input/c.yml`,
        NOT_LOADED,
        "5 admitted, 0 refused, 0 warnings",
        "",
      ]);
    });

    it("reads directories recursively, except hidden, symlinked and node_modules ones", async () => {
      const named = (name: string) =>
        JSON.stringify({ ...pathInput, metadata: { name } });
      const root = dirOf({ "b.yaml": named("b") });
      for (const dir of ["a/deep", "c", ".git", "node_modules", "empty"])
        await mkdir(join(root, dir), { recursive: true });
      for (const name of ["a/deep/x.yml", "c/x.yaml", "c/y.txt"])
        await writeFile(join(root, name), named(name));
      for (const name of [".git/x.yaml", "node_modules/x.yaml"])
        await writeFile(join(root, name), "a: [");
      await symlink(join(root, "c"), join(root, "linked"));

      const { code, stdout } = await validate([root, dir]);

      expect(code).toBe(0);
      expect(stdout.replaceAll(/: OK.*/g, "").split("\n")).toEqual([
        `${root}/a/deep/x.yml: Input/a/deep/x.yml`,
        `${root}/b.yaml: Input/b`,
        `${root}/c/x.yaml: Input/c/x.yaml`,
        NOT_LOADED,
        "3 admitted, 0 refused, 0 warnings",
        "",
      ]);
    });

    it("reads scalars as Kubernetes does", async () => {
      const text = (limits: string) =>
        `apiVersion: wasm.fn.crossplane.io/v1\nkind: Input\nmodule: {type: Path, path: greeter.wasm}\nlimits: {${limits}}\n`;
      const limitsOf = async (limits: string) => {
        const { stdout } = await validateFile(text(limits), [
          dir,
          "--output=json",
        ]);
        const [line] = jsonLines(stdout);
        return line?.["limits"] ?? line?.["message"];
      };

      expect(
        await limitsOf("memory: 0x100000, concurrency: 010"),
      ).toMatchObject({ memoryBytes: 1024 * 1024, concurrency: 8 });
      expect(await limitsOf("memory: 1_048_576, timeout: ~")).toMatchObject({
        memoryBytes: 1024 * 1024,
        timeoutMs: 30_000,
      });
      expect(await limitsOf("memory: on")).toMatch(
        /^limits\.memory: .*got true$/,
      );
      expect(await limitsOf("memory: 'on'")).toMatch(/^limits\.memory: .*"on"/);
      expect(await limitsOf("timeout: 1:30")).toMatch(
        /^limits\.timeout: .*"1:30"/,
      );
    });

    it("treats null fields as absent, as the server does", async () => {
      const input = inputOf({
        module: { type: "Path", path: "m.wasm", oci: null, http: null },
        limits: null,
        config: { a: null },
      });

      expect(await validateFile([input])).toMatchObject({ code: 0 });
    });

    it.each(["compositionPolicy", "profile"])(
      "refuses a %s without a value",
      async (name) => {
        const { code, stdout } =
          await validateFile(`apiVersion: wasm.fn.crossplane.io/v1
kind: Input
module: {type: Path, path: m.wasm}
${name}:
`);

        expect(code).toBe(1);
        expect(stdout).toContain(`refused [input-invalid]: ${name} is null`);
      },
    );
  });

  describe("warnings", () => {
    const warningsOf = async (
      steps: readonly JsonObject[],
      ...flags: string[]
    ) => {
      const { code, stdout } = await validateFile(
        [compositionOf(steps)],
        [dir, "--output=json", ...flags],
      );
      const warnings = jsonLines(stdout)
        .flatMap(
          (line) => line["warnings"] as { code: string; message: string }[],
        )
        .map(({ code, message }) => ({ code, message }));
      return { code, warnings };
    };
    const pathSource = {
      code: "path-source",
      message: expect.stringContaining("module.type Path"),
    };

    it("warns about a deprecated apiVersion", async () => {
      const input = ociInput({ ref: pinned });
      const apiVersion = "wasm.fn.crossplane.io/v1beta1";

      expect(await warningsOf([step({ ...input, apiVersion })])).toEqual({
        code: 0,
        warnings: [
          {
            code: "deprecated-version",
            message:
              "apiVersion wasm.fn.crossplane.io/v1beta1 is deprecated: write wasm.fn.crossplane.io/v1",
          },
        ],
      });
    });

    it("warns about a Path source in a Composition, including one from module.from", async () => {
      const from = inputOf({ module: { type: "Path", from: "spec.m" } });

      expect(await warningsOf([step(pathInput), step(from)])).toEqual({
        code: 0,
        warnings: [pathSource, pathSource, noProfile, unrestricted],
      });
    });

    it("warns about explicit limits that equal their ceilings", async () => {
      const limits = (written: JsonObject | null) =>
        step(ociInput({ ref: pinned }, { limits: written }));
      const steps = [
        limits({ timeout: "60s", memory: "1Gi" }),
        limits({ timeout: "59s", memory: "1023Mi" }),
        limits({ timeout: null }),
        limits(null),
        step(ociInput({ ref: pinned })),
      ];

      const flags = ["--module-timeout=1m", "--module-memory-limit=1024"];
      expect(await warningsOf(steps, ...flags)).toEqual({
        code: 0,
        warnings: [
          {
            code: "limit-at-ceiling",
            message:
              "limits.timeout equals the runtime's --module-timeout of 1m: a runtime with a lower one refuses it",
          },
          {
            code: "limit-at-ceiling",
            message: expect.stringMatching(
              /^limits\.memory .* --module-memory-limit of 1024Mi:/u,
            ),
          },
        ],
      });
    });

    it("warns about likely errors in a compositionPolicy", async () => {
      const policy = (text: string) =>
        step(ociInput({ ref: pinned }, { compositionPolicy: text }));
      const steps = [
        policy("permit (principal, action, resource);"),
        policy(
          'forbid (principal, action == Action::"requireSignature", resource);',
        ),
        policy('forbid (principal, action == Action::"setEnv", resource);'),
      ];

      const { code, warnings } = await warningsOf(steps);

      expect(code).toBe(0);
      expect(warnings).toEqual(
        [/"policy0".*every action/, /rule for requireSignature/].map(
          (facts) => ({
            code: "policy-remark",
            message: expect.stringMatching(
              new RegExp(`^compositionPolicy: .*${facts.source}`),
            ) as string,
          }),
        ),
      );
    });

    it("refuses a forbid for every action only in a step that never evaluates it", async () => {
      const forbid =
        'forbid (principal, action, resource) when { principal.namespace == "a" };';
      const forKinds = forbid.replace("resource)", "resource is Kind)");
      const codeOf = async (fields: object) =>
        (await warningsOf([step(ociInput({ ref: pinned }, fields))])).code;
      const permit =
        'permit (principal, action == Action::"grantEgress", resource);';

      expect(await codeOf({ compositionPolicy: forbid })).toBe(1);
      expect(await codeOf({ compositionPolicy: forbid + forKinds })).toBe(0);
      expect(await codeOf({ compositionPolicy: forbid + permit })).toBe(0);
      expect(
        await codeOf({ compositionPolicy: forbid, profile: "restricted" }),
      ).toBe(0);
    });

    it("warns once about the operator policy and a public --own-repository", async () => {
      const root = dirOf({
        "p.cedar": "forbid (principal, action, resource);",
      });
      const input = ociInput({ ref: pinned });

      const { code, stderr, stdout } = await validateFile(
        [input, input],
        ["--own-repository=docker.io", `--sandbox-policy-file=${root}/p.cedar`],
      );

      expect(code).toBe(0);
      expect(stdout).toContain("2 admitted, 0 refused, 2 warnings");
      expect(stderr).toMatch(/warning: --own-repository: .* public registry/u);
      expect(stderr).toMatch(
        /warning: --sandbox-policy-file: .* resource is Kind/u,
      );
    });

    it("names the replacement for guestfn's config.allowEmpty", async () => {
      const config = { from: "spec.config", allowEmpty: true };

      const { warnings } = await warningsOf([
        step(ociInput({ ref: pinned }, { config })),
      ]);

      expect(warnings).toMatchObject([
        {
          code: "config-from",
          message: expect.stringContaining("default: {}"),
        },
      ]);
    });

    it("warns about manifestPath combined with module.from", async () => {
      const module = { type: "Path", from: "spec.m", manifestPath: "m.yaml" };

      const { warnings } = await warningsOf([step(inputOf({ module }))]);

      expect(warnings.map(({ code }) => code)).toEqual([
        "path-source",
        "no-profile",
        "unrestricted",
        "manifest-for-any-module",
      ]);
    });

    it("lists the actions that no policy restricts in a module.from step", async () => {
      const module = { type: "Path", from: "spec.m" };
      const forbid = (actions: string) =>
        `forbid (principal, action in [${actions}], resource);`;
      const some = forbid('Action::"requireResource", Action::"setContext"');
      const rest = forbid('Action::"composeResource", Action::"setCondition"');

      const { warnings } = await warningsOf(
        [some, some + rest].map((compositionPolicy) =>
          step(inputOf({ module, compositionPolicy })),
        ),
      );

      expect(warnings.filter(({ code }) => code === "unrestricted")).toEqual([
        {
          code: "unrestricted",
          message: expect.stringMatching(
            /restricts namespaces \([^)]*\), conditions \(setCondition\)$/u,
          ),
        },
      ]);
    });

    it.each([
      {
        name: "namespaced",
        xr: { metadata: { name: "a", namespace: "a" } },
      },
      {
        name: "claimed",
        xr: { spec: { claimRef: { name: "a", namespace: "a" } } },
      },
      { name: "cluster-scoped", xr: {} },
    ])(
      "omits what the default for tenants restricts, for a $name XR",
      async ({ xr }) => {
        const { warnings } = await warningsOf(
          [step(fromInput({ allowEmpty: true }))],
          await xrFile(xr),
        );

        expect(warnings).toEqual([noProfile, confined]);
      },
    );

    describe("admission-policy", () => {
      const permit = (rest: string) =>
        `permit (principal, action == Action::"composeResource", ${rest};`;
      const CONFIG_MAPS = permit('resource == Kind::"core/ConfigMap")');
      const SECRETS = permit('resource == Kind::"core/Secret")');
      const needsOf = async (policy: string, fields = {}, ...flags) => {
        const input = inputOf({
          module: { type: "OCI", from: "spec.m", allowEmpty: true },
          compositionPolicy: policy,
          profile: "restricted",
          ...fields,
        });
        const { code, warnings } = await warningsOf([step(input)], ...flags);
        expect(code).toBe(0);
        return warnings
          .filter((warning) => warning.code === "admission-policy")
          .map(({ message }) => message.split("the chart's ")[1]);
      };

      it.each([
        {
          name: "another kind",
          policy: CONFIG_MAPS + SECRETS,
          want: "core/ConfigMap, core/Secret",
        },
        {
          name: "an unconfined group",
          policy: `@unconfined ${permit('resource in Group::"s3.aws.m.upbound.io")')}`,
          want: "s3.aws.m.upbound.io/*",
        },
        {
          name: "a group that names one of its kinds",
          policy: permit(
            'resource in Group::"apps") when { resource == Kind::"apps/Deployment" || context.name == "a" }',
          ),
          want: "apps/Deployment",
        },
        {
          name: "a kind in a condition, for one tenant",
          policy: permit(
            'resource) when { resource == Kind::"apps/Deployment" && principal.namespace == "a" }',
          ),
          want: "apps/Deployment",
        },
        {
          name: "every change but one",
          policy: permit(
            'resource == Kind::"core/Secret") when { context.change != "remove" }',
          ),
          want: "core/Secret",
        },
      ])("names the kinds of a policy with $name", async ({ policy, want }) => {
        expect(await needsOf(policy)).toEqual([
          `admissionPolicy.kinds must include ${want}`,
        ]);
      });

      it("reports a policy that permits any kind, and another namePrefix", async () => {
        expect(
          await needsOf(`@unconfined ${permit("resource)")}`, {
            namePrefix: "team-",
          }),
        ).toEqual([
          expect.stringContaining("permits any"),
          'admissionPolicy.namePrefixes must include "team-"',
        ]);
      });

      it("does not warn about ConfigMaps, or about kinds that are only modified or required", async () => {
        const policy = [
          CONFIG_MAPS,
          permit('resource) when { context.target == "composite" }'),
          permit(
            'resource == Kind::"apps/Deployment") when { context.change == "modify" }',
          ),
          SECRETS.replace("composeResource", "requireResource"),
        ].join("\n");

        expect(await needsOf(policy)).toEqual([]);
      });

      it("does not warn for a namespaced XR, which has no claim", async () => {
        const xr = await xrFile({ metadata: { name: "a", namespace: "a" } });

        expect(await needsOf(SECRETS, {}, xr)).toEqual([]);
      });
    });

    it("warns about a pull credential that the step does not declare", async () => {
      const input = ociInput({ ref: pinned, credentials: "registry" });
      const steps = [
        step(input),
        step(input, { credentials: [{ name: "registry", source: "None" }] }),
        step(input, { credentials: [secret("registry")] }),
      ];
      const message =
        'module.oci.credentials names the credential "registry", which the pipeline step does not declare: the module cannot be pulled with it';

      const warning = { code: "credential-undeclared", message };
      expect(await warningsOf(steps)).toEqual({
        code: 0,
        warnings: [warning, warning],
      });
    });

    it("refuses a pinned step's credential when the module cannot have a manifest", async () => {
      const digest = `sha256:${zeros}`;
      const manifest = {
        manifestURL: "https://example.com/m.yaml",
        manifestDigest: digest,
      };
      const http = { url: "https://example.com/m.wasm", digest };
      const inputs = [
        inputOf({ module: { type: "Path", path: "m.wasm" } }),
        inputOf({ module: { type: "HTTP", http } }),
        // These sources have a module manifest, or may have one.
        inputOf({
          module: { type: "Path", path: "m.wasm", manifestPath: "m.yaml" },
        }),
        inputOf({ module: { type: "HTTP", http: { ...http, ...manifest } } }),
        ociInput({ ref: pinned }),
      ];
      const credentials = [secret("db")];

      const { code, stdout } = await validateFile([
        compositionOf(inputs.map((input) => step(input, { credentials }))),
      ]);

      expect(code).toBe(1);
      expect(
        stdout.match(/step-\d(?=: refused \[credential-withheld\].*"db")/gu),
      ).toEqual(["step-0", "step-1"]);
      expect(stdout).toContain("3 admitted, 2 refused");
    });

    it("only warns about a withheld credential of a module.from step", async () => {
      const input = inputOf({ module: { type: "Path", from: "spec.m" } });

      const { code, warnings } = await warningsOf(
        [step(input, { credentials: [secret("db")] })],
        await xrFile({ spec: { m: "m.wasm" } }),
      );

      expect(code).toBe(0);
      expect(warnings).toContainEqual({
        code: "credential-withheld",
        message:
          'the module does not get the step\'s credential "db": it has no manifest that requires it',
      });
    });

    it("warns about an undeclared pull credential that the XR names", async () => {
      const xr = await xrFile({
        spec: { module: { ref: pinned, credentials: "registry" } },
      });
      const spend =
        'permit(principal, action == Action::"spendCredential", resource);';
      const input = { ...fromInput(), compositionPolicy: pullPolicy + spend };

      expect(await warningsOf([step(input)], xr)).toEqual({
        code: 0,
        warnings: [
          noProfile,
          confined,
          {
            code: "credential-undeclared",
            message: expect.stringMatching(
              /^module\.from: spec\.module .* credential "registry"/u,
            ),
          },
        ],
      });
    });

    it("gives no Path or credential warning for a standalone Input", async () => {
      const { stdout } = await validateFile([
        pathInput,
        ociInput({ ref: pinned, credentials: "registry" }),
      ]);

      expect(stdout).toContain("2 admitted, 0 refused, 0 warnings\n");
    });
  });

  describe("--xr", () => {
    it("reads the module from the XR and checks it against the compositionPolicy", async () => {
      const composition = compositionOf([step(fromInput())]);
      const run = async (ref: string) =>
        validateFile(
          [composition],
          [await xrFile({ spec: { module: { ref } } })],
        );

      expect(await run(pinned)).toMatchObject({
        code: 0,
        stdout: expect.stringContaining(`OK (OCI ${pinned}, limits`) as string,
      });
      expect(await run(`evil.example/x@sha256:${zeros}`)).toMatchObject({
        code: 1,
        stdout: expect.stringContaining("refused [pull-refused]") as string,
      });
    });

    it("also resolves module.from for a standalone Input", async () => {
      const xr = await xrFile({ spec: { module: { ref: pinned } } });

      const { stdout } = await validateFile(
        [fromInput()],
        [xr, "--output=json"],
      );

      expect(jsonLines(stdout)).toMatchObject([
        {
          verdict: "admitted",
          from: "spec.module",
          module: { type: "OCI", location: pinned },
        },
      ]);
    });

    it("admits an XR without a module when allowEmpty is set", async () => {
      const xr = await xrFile({ spec: {} });
      const input = fromInput({ allowEmpty: true });

      const { code, stdout } = await validateFile([input], [xr]);
      const json = await validateFile([input], [xr, "--output=json"]);

      expect(code).toBe(0);
      expect(stdout).toContain(
        "OK (no module, spec.module of the composite resource is not set, limits",
      );
      expect(jsonLines(json.stdout)).toMatchObject([
        { verdict: "admitted", from: "spec.module", module: null },
      ]);
    });

    it("is ignored, with a warning, for a Composition of another kind", async () => {
      const composition = compositionOf([step(fromInput())]);
      const xr = await xrFile({ kind: "XOther", spec: {} });

      const { code, stdout } = await validateFile([composition], [xr]);

      expect(code).toBe(0);
      expect(stdout).toBe(`\
f.yaml: Composition/things pipeline[0] step-0: OK (OCI named by spec.module of the composite resource, limits timeout 30s memory 512Mi, compositionPolicy, module not loaded: add --resolve and --xr)
  warning: --xr is ignored: it is example.org/v1 XOther, but the Composition is for example.org/v1 XThing
  warning: ${noProfile.message}
  warning: ${confined.message}
${NOT_LOADED}
1 admitted, 0 refused, 3 warnings
`);
    });

    it("applies to a Composition without compositeTypeRef", async () => {
      const text = JSON.stringify(compositionOf([step(fromInput())]));
      const untyped = text.replace('"compositeTypeRef"', '"other"');

      const { stdout } = await validateFile(untyped, [
        await xrFile({ spec: { module: { ref: pinned } } }),
      ]);

      expect(stdout).toContain(`OK (OCI ${pinned}, limits`);
    });

    it.each([
      {
        name: "is missing",
        content: null,
        want: /^validate: --xr: cannot read "[^"]*xr\.yaml": ENOENT/,
      },
      {
        name: "has two objects",
        content: "{apiVersion: a, kind: b}\n---\n{apiVersion: a, kind: b}",
        want: /^validate: --xr: \S*xr\.yaml: expected one composite resource, got 2 .* --xr-name/,
      },
      {
        name: "does not contain an object",
        content: "text",
        want: /^validate: --xr: \S*xr\.yaml, line 1: expected an object, got text/,
      },
    ])("fails when the file $name", async ({ content, want }) => {
      const root = dirOf(content === null ? {} : { "xr.yaml": content });

      const outcome = await validateFile(
        [pathInput],
        [dir, "--xr", join(root, "xr.yaml")],
      );

      expect(outcome).toMatchObject({ code: 2, stdout: "" });
      expect(outcome.stderr).toMatch(want);
    });
  });

  describe("--resolve", () => {
    const manifest = `
abi: 1
requires:
  env:
  - {name: TOKEN, fromCredential: {name: db, key: token}}
  - {name: HOST, fromCredential: {name: db, key: host}}
  credentials: [cmdb]
`;
    const egress =
      "abi: 1\nrequires: {egress: {http: [{host: api.example.com, methods: [GET]}]}}\n";
    const permitAll =
      'permit(principal, action in [Action::"spendCredential", Action::"setEnv", Action::"grantEgress"], resource);\n';
    const withManifest = inputOf({
      module: { type: "Path", path: "m.wasm", manifestPath: "m.yaml" },
    });

    async function resolve(
      documents: readonly unknown[],
      files: Readonly<Record<string, string>>,
      overrides: HostOverrides = {},
      ...flags: string[]
    ) {
      const modules = dirOf({
        "m.wasm": "module",
        "p.cedar": permitAll,
        ...files,
      });
      return await validateFile(
        documents,
        [
          "--resolve",
          `--module-dir=${modules}`,
          `--sandbox-policy-file=${join(modules, "p.cedar")}`,
          ...flags,
        ],
        overrides,
      );
    }

    it("lists the credentials and environment variables that the module would receive", async () => {
      const composition = compositionOf([
        step(withManifest, { credentials: [secret("db"), secret("cmdb")] }),
      ]);

      const text = await resolve([composition], { "m.yaml": manifest });
      const json = await resolve(
        [composition],
        { "m.yaml": manifest },
        {},
        "--output=json",
      );

      expect(text.stdout.split("\n").slice(2)).toEqual([
        "  credentials: db, cmdb",
        "  env: TOKEN, HOST",
        NOT_RUN,
        "1 admitted, 0 refused, 1 warning",
        "",
      ]);
      expect(text.code).toBe(0);
      expect(jsonLines(json.stdout)).toMatchObject([
        {
          verdict: "admitted",
          module: {
            type: "Path",
            location: "m.wasm",
            digest: expect.stringMatching(/^sha256:[0-9a-f]{64}$/) as string,
          },
          credentials: ["db", "cmdb"],
          env: ["TOKEN", "HOST"],
        },
      ]);
    });

    it("refuses a credential that the module's manifest does not require", async () => {
      const names = ["other", "db", "cmdb"];
      const composition = compositionOf([
        step(withManifest, { credentials: names.map(secret) }),
      ]);

      const { code, stdout } = await resolve([composition], {
        "m.yaml": manifest,
      });

      expect(code).toBe(1);
      expect(stdout).toMatch(
        /refused \[credential-withheld\]: .* credential "other", because the module manifest does not require it/u,
      );
    });

    it("assumes that a standalone Input has the required credentials", async () => {
      const { code, stdout } = await resolve([withManifest], {
        "m.yaml": manifest,
      });

      expect(code).toBe(0);
      expect(stdout).toContain("  credentials: db, cmdb\n");
    });

    it("prints no credentials line when the module requires none", async () => {
      const { stdout } = await resolve([pathInput], {
        "greeter.wasm": "module",
      });
      const json = await resolve(
        [pathInput],
        { "greeter.wasm": "module" },
        {},
        "--output=json",
      );

      expect(stdout).toBe(
        `f.yaml: Input document[0]: OK (Path greeter.wasm, limits timeout 30s memory 512Mi)\n${NOT_RUN}\n1 admitted, 0 refused, 0 warnings\n`,
      );
      expect(jsonLines(json.stdout)).toMatchObject([
        { credentials: [], env: [] },
      ]);
    });

    it("warns about manifest declarations that a policy would refuse", async () => {
      const { code, stdout } = await resolve([withManifest], {
        "m.yaml": `abi: 1
composes: [{kind: policy/PodDisruptionBudget, changes: [add]}, {kind: core/Secret, changes: [add]}]
requires: {resources: [{kind: core/Secret, by: [labels]}, {kind: core/ConfigMap}]}
`,
        "p.cedar": `permit (principal, action in [Action::"composeResource", Action::"requireResource"], resource);
forbid (principal, action in [Action::"composeResource", Action::"requireResource"], resource == Kind::"core/Secret");`,
      });

      expect(code).toBe(0);
      expect(stdout.match(/(?<=^ {2}warning: ).*declares.*/gm)).toEqual([
        expect.stringMatching(
          /core\/Secret \(add\).*operator policy.*composeResource/,
        ),
        expect.stringMatching(
          /core\/Secret \(by labels\).*operator policy.*requireResource/,
        ),
      ]);
    });

    it("warns about an unsigned module that requires egress", async () => {
      const { code, stdout } = await resolve([withManifest], {
        "m.yaml": egress,
      });

      expect(stdout).toContain(
        "\n  warning: the module requires egress (requires.egress.http), and its signature is not verified\n",
      );
      expect(code).toBe(0);
    });

    it.each([
      ["contract: wasm@1.0", "", true],
      ["contract: wasm@1.0", "scheme: http", false],
      ["abi: 1", "", false],
    ])(
      "warns only if a guestfn egress rule is limited to HTTPS (%s, %s)",
      async (abi, scheme, warns) => {
        const { stdout } = await resolve([withManifest], {
          "m.yaml": `${abi}\nrequires: {egress: {http: [{host: a.example, methods: [GET], ${scheme}}]}}`,
        });

        expect(stdout).toContain("the module requires egress");
        expect(stdout.includes('"a.example" only with https')).toBe(warns);
      },
    );

    it("warns that a module.from step is not resolved without --xr", async () => {
      const { code, stdout } = await resolve([fromInput()], {});

      expect(code).toBe(0);
      expect(stdout.match(/(?<=^ {2}warning: ).*/gm)).toEqual([
        noProfile.message,
        confined.message,
        "not resolved: the composite resource chooses the module, give one with --xr",
      ]);
    });

    it("starts one engine with a temporary cache, then closes it and removes the cache", async () => {
      const options: EngineOptions[] = [];
      const seen: string[] = [];
      let closed = 0;
      let released = 0;

      const { code } = await resolve(
        [pathInput, pathInput],
        { "greeter.wasm": "module" },
        {
          onEngine: (given) => options.push(given),
          engine: {
            load(module) {
              seen.push(
                ...readdirSync(join(options[0]?.cacheDir ?? "", "..")).filter(
                  (name) => name === basename(options[0]?.cacheDir ?? ""),
                ),
              );
              return Promise.resolve({
                digest: module.digest,
                description: module.description,
                abi: 1,
                release: () => (released += 1),
              });
            },
            close() {
              closed += 1;
              return Promise.resolve();
            },
          },
        },
        "--module-stack-limit=256",
      );

      expect(code).toBe(0);
      expect(options).toMatchObject([{ stackLimitBytes: 256 * 1024 }]);
      expect(seen).toHaveLength(2);
      expect({ closed, released }).toEqual({ closed: 1, released: 2 });
      expect(existsSync(options[0]?.cacheDir ?? "/")).toBe(false);
      expect(options[0]?.cacheDir).toContain(join(tmpdir(), "function-wasm-"));
    });

    it.each([
      {
        name: "--cache-dir",
        flags: (cache: string) => [`--cache-dir=${cache}`],
        env: () => ({}),
      },
      {
        name: "CACHE_DIR",
        flags: () => [],
        env: (cache: string) => ({ CACHE_DIR: cache }),
      },
    ])(
      "keeps compiled modules in the directory set by $name",
      async ({ flags, env }) => {
        const cache = tempDir();
        const options: EngineOptions[] = [];

        await resolve(
          [pathInput],
          { "greeter.wasm": "module" },
          { env: env(cache), onEngine: (given) => options.push(given) },
          ...flags(cache),
        );

        expect(options).toMatchObject([{ cacheDir: cache }]);
        expect(existsSync(cache)).toBe(true);
      },
    );

    it("starts no engine when no module is loaded", async () => {
      const options: EngineOptions[] = [];
      const onEngine = (given: EngineOptions) => options.push(given);

      await resolve([fromInput()], {}, { onEngine });
      await resolve([pathInput], {}, { onEngine });
      await validateFile([pathInput], [dir], { onEngine });

      expect(options).toEqual([]);
    });

    it("exits with 2 on an internal error", async () => {
      const load = () => Promise.reject(new TypeError("x is\u001b undefined"));

      const outcome = await resolve(
        [pathInput],
        { "greeter.wasm": "module" },
        { engine: { load } },
      );

      expect(outcome).toEqual({
        code: 2,
        stdout: "",
        stderr: "validate: f.yaml: Input document[0]: x is\\u001b undefined\n",
      });
    });

    it("exits with 2 when the engine fails", async () => {
      let closed = 0;
      const outcome = await resolve(
        [pathInput],
        { "greeter.wasm": "module" },
        {
          engine: {
            load: () =>
              Promise.reject(new EngineError("load-failed", "no compiler")),
            close() {
              closed += 1;
              return Promise.resolve();
            },
          },
        },
      );

      expect(outcome).toEqual({
        code: 2,
        stdout: "",
        stderr:
          "validate: f.yaml: Input document[0]: module Path greeter.wasm: no compiler\n",
      });
      expect(closed).toBe(1);
    });
  });

  describe("--resolve with remote modules", () => {
    const tag = "1.2";
    const egressFree = JSON.stringify({
      abi: 1,
      requires: { credentials: ["db"] },
    });
    const permitDb =
      'permit(principal, action == Action::"spendCredential", resource == Credential::"db");\n';

    async function openRegistry(
      options?: Parameters<typeof startScriptedRegistry>[0],
    ): Promise<ScriptedRegistry> {
      const registry = await startScriptedRegistry(options);
      onTestFinished(() => registry.stop());
      return registry;
    }

    /** Starts a registry and publishes a module to its repository a/b. */
    async function publish(manifest?: string) {
      const registry = await openRegistry();
      const module = registry.addModule("a/b", {
        wasm: Buffer.from("module"),
        tag,
        ...(manifest !== undefined && { manifest }),
      });
      const repository = `${registry.authority}/a/b`;
      const { manifestDigest } = module;
      return {
        ...module,
        registry,
        repository,
        pinned: `${repository}@${manifestDigest}`,
      };
    }

    /** Resolves one Input and returns its JSON result. */
    async function resolveInput(
      input: JsonObject,
      flags: readonly string[] = [],
      overrides: HostOverrides = {},
    ) {
      const { code, stdout, stderr } = await validateFile(
        [input],
        ["--resolve", "--output=json", ...flags],
        overrides,
      );
      return { code, stderr, verdict: jsonLines(stdout)[0] };
    }

    it("retries a registry that fails after 20 s, as the other commands do", async () => {
      const { pinned, registry } = await publish();
      let delayMs = 0;
      registry.intercept(() => {
        if (delayMs > 0) return "pass";
        delayMs = 20_000;
        return { status: 503 };
      });

      const outcome = await resolveInput(ociInput({ ref: pinned }), [], {
        delayMs: () => delayMs,
      });

      expect(delayMs).toBe(20_000);
      expect(outcome).toMatchObject({ code: 0, stderr: "" });
    });

    it("checks a module in a registry and reports the digest to pin", async () => {
      const { manifestDigest, moduleDigest, repository } =
        await publish(egressFree);
      const loaded: ModuleHandle[] = [];
      const root = dirOf({ "p.cedar": permitDb });
      const load: Engine["load"] = async (module) => {
        loaded.push(module);
        const { digest, description } = await module.locate();
        return { digest, description, abi: 1, release: () => undefined };
      };

      const outcome = await resolveInput(
        ociInput({ ref: `${repository}:${tag}` }),
        [
          "--allow-unpinned-tags",
          `--sandbox-policy-file=${join(root, "p.cedar")}`,
        ],
        { engine: { load } },
      );

      expect(outcome).toMatchObject({
        code: 0,
        stderr: "",
        verdict: {
          verdict: "admitted",
          module: {
            type: "OCI",
            location: `${repository}:${tag}`,
            digest: manifestDigest,
          },
          credentials: ["db"],
          warnings: [],
        },
      });
      expect(loaded.map(({ digest }) => digest)).toEqual([moduleDigest]);
    });

    it("warns about a config value that does not match its schema's format keyword", async () => {
      const { pinned } = await publish(
        '{"abi":1,"config":{"schema":{"properties":{"homepage":{"format":"uri"}}}}}',
      );

      const outcome = await resolveInput(
        ociInput({ ref: pinned }, { config: { homepage: "example" } }),
      );

      expect(outcome).toMatchObject({
        code: 0,
        verdict: {
          verdict: "admitted",
          warnings: [
            {
              code: "config-format",
              message: `module OCI ${pinned}: config/homepage: does not match format "uri"`,
            },
          ],
        },
      });
    });

    it("warns that a configFrom config is not validated without --xr", async () => {
      const { pinned } = await publish(
        '{"abi":1,"config":{"schema":{"required":["greeting"]}}}',
      );
      const input = ociInput({ ref: pinned }, { configFrom: "spec.config" });
      const xr = await xrFile({ spec: { config: { greeting: "hi" } } });

      const without = await resolveInput(input);
      const withXr = await resolveInput(input, [xr]);

      expect(without).toMatchObject({
        code: 0,
        verdict: {
          verdict: "admitted",
          warnings: [
            {
              code: "config-unknown",
              message:
                "the config was not validated against the module's schema: it comes from the composite resource, pass one with --xr",
            },
          ],
        },
      });
      expect(withXr).toMatchObject({
        code: 0,
        verdict: { verdict: "admitted", warnings: [] },
      });
    });

    it("checks a module on a web server against its digest", async () => {
      const { layerDigest, registry } = await publish();
      const url = `${registry.url}/v2/a/b/blobs/${layerDigest}`;
      const http = (digest: string) =>
        inputOf({ module: { type: "HTTP", http: { url, digest } } });

      const good = await resolveInput(http(layerDigest));
      const bad = await resolveInput(http(`sha256:${zeros}`));

      expect(good).toMatchObject({
        code: 0,
        verdict: { module: { location: url, digest: layerDigest } },
      });
      expect(bad).toMatchObject({
        code: 1,
        verdict: {
          code: "digest-mismatch",
          message: `cannot resolve module: module HTTP ${url}: digest mismatch, expected sha256:${zeros}`,
          mistakes: [
            { detail: expect.stringContaining(`got ${layerDigest}`) as string },
          ],
        },
      });
    });

    it("checks the manifest's requirements against the policies", async () => {
      const { pinned, repository, manifestDigest } = await publish(egressFree);

      const outcome = await resolveInput(ociInput({ ref: pinned }));

      expect(outcome).toMatchObject({
        code: 1,
        stderr: "",
        verdict: {
          code: "operator-policy-missing",
          message: expect.stringContaining(
            `module OCI ${repository}@${manifestDigest}`,
          ) as string,
          module: { digest: manifestDigest },
        },
      });
    });

    it("uses a tag's cached digest with a warning, and fails without naming a server flag once the cache entry expires", async () => {
      const { registry, manifestDigest, repository } = await publish();
      const ref = `${repository}:${tag}`;
      const flags = ["--allow-unpinned-tags", `--cache-dir=${tempDir()}`];
      await resolveInput(ociInput({ ref }), flags);
      await registry.stop();

      const soon = await resolveInput(ociInput({ ref }), flags);
      const late = await resolveInput(ociInput({ ref }), flags, {
        aheadMs: 2 * 3_600_000,
      });

      expect(soon).toMatchObject({
        code: 0,
        stderr: "",
        verdict: {
          warnings: [
            {
              code: "tag-not-answered",
              message: expect.stringMatching(
                new RegExp(
                  `; using ${manifestDigest}, .* \\(.*resolved \\d+ s ago\\)$`,
                ),
              ) as string,
            },
          ],
        },
      });
      expect(late).toMatchObject({ code: 2, verdict: undefined });
      expect(late.stderr).toMatch(
        new RegExp(`ECONNREFUSED.*${manifestDigest} 720\\d s ago.*3600 s`),
      );
      expect(late.stderr).not.toContain("--");
    });

    it.each([
      {
        output: "text",
        wantText: (root: string) =>
          `${root}/f.yaml:1: Composition/things pipeline[1] step-1: refused [input-invalid]: module is required\n${root}/g.yaml: Input/g.yaml: OK (Path m.wasm, limits timeout 30s memory 512Mi)\n${NOT_RUN}\n1 admitted, 1 refused, 0 warnings\n`,
      },
      { output: "json", wantText: null },
    ])(
      "reports each step with an unreachable registry and checks the others, in $output output",
      async ({ output, wantText }) => {
        const { pinned, registry } = await publish();
        await registry.stop();
        const oci = step(ociInput({ ref: pinned }));
        const path = inputOf({ module: { type: "Path", path: "m.wasm" } });
        const root = dirOf({
          "m.wasm": "module",
          "f.yaml": JSON.stringify(
            compositionOf([oci, step(inputOf({})), oci]),
          ),
          "g.yaml": JSON.stringify({ ...path, metadata: { name: "g.yaml" } }),
        });

        const { code, stdout, stderr } = await validate([
          ...["f.yaml", "g.yaml"].map((name) => join(root, name)),
          "--resolve",
          `--module-dir=${root}`,
          `--output=${output}`,
        ]);

        expect(code).toBe(2);
        expect(stderr.split("\n")).toEqual([
          ...[0, 2].map(
            (i) =>
              expect.stringContaining(
                `validate: ${root}/f.yaml: Composition/things pipeline[${i}] step-${i}: cannot resolve module: module OCI ${pinned}: ${registry.authority}: `,
              ) as string,
          ),
          "",
        ]);
        if (wantText !== null) expect(stdout).toBe(wantText(root));
        else
          expect(jsonLines(stdout)).toMatchObject([
            { file: `${root}/f.yaml`, index: 1, verdict: "refused" },
            { file: `${root}/g.yaml`, verdict: "admitted" },
          ]);
      },
    );

    it("exits with 2 when the registry requires authentication and the step has no credential", async () => {
      const { pinned, registry } = await publish();
      registry.requireBasic({ username: "u", password: "hunter2" });

      const outcome = await resolveInput(ociInput({ ref: pinned }));

      expect(outcome).toMatchObject({ code: 2, verdict: undefined });
      expect(outcome.stderr).toContain(`module OCI ${pinned}: `);
    });

    describe("with a step credential", () => {
      const login = { username: "me", password: "hunter2" };
      const stepWith = (ref: string) =>
        compositionOf([
          step(ociInput({ ref, credentials: "pull" }), {
            credentials: [secret("pull")],
          }),
        ]);
      async function dockerConfig(authority: string, password: string) {
        const auth = Buffer.from(`${login.username}:${password}`);
        const auths = { [authority]: { auth: auth.toString("base64") } };
        const config = dirOf({
          "config.json": JSON.stringify({ auths }),
        });
        return { env: { DOCKER_CONFIG: config } };
      }

      it("pulls with the local Docker config instead", async () => {
        const { pinned, registry, manifestDigest } = await publish();
        registry.requireBasic(login);

        const outcome = await resolveInput(
          stepWith(pinned),
          [],
          await dockerConfig(registry.authority, login.password),
        );

        expect(outcome).toMatchObject({
          code: 0,
          stderr: "",
          verdict: {
            verdict: "admitted",
            module: { digest: manifestDigest },
            // The pull credential is never forwarded to the module.
            credentials: [],
            warnings: [],
          },
        });
      });

      it.each([
        {
          name: "the Docker config has no credential for the registry",
          world: () => Promise.resolve({}),
        },
        {
          name: "the registry refuses the Docker config's credential",
          world: (authority: string) =>
            dockerConfig(authority, "hunter2-other"),
        },
        {
          name: "the Docker config is invalid",
          world: async () => ({
            env: {
              DOCKER_CONFIG: dirOf({ "config.json": "{hunter2" }),
            },
          }),
        },
      ])("warns when $name", async ({ world: overrides }) => {
        const { pinned, registry } = await publish();
        registry.requireBasic(login);

        const outcome = await resolveInput(
          stepWith(pinned),
          [],
          await overrides(registry.authority),
        );

        expect(outcome).toMatchObject({
          code: 0,
          stderr: "",
          verdict: {
            verdict: "admitted",
            credentials: null,
            warnings: [{ code: "not-resolved" }],
          },
        });
        const text = JSON.stringify(outcome.verdict?.["warnings"]);
        expect(text).toContain(
          `not resolved: the step credential \\"pull\\" is in the cluster, and the pull with the local Docker config failed: cannot resolve module: module OCI ${pinned}: `,
        );
        expect(text).not.toContain("hunter2");
      });
    });

    describe("TLS", () => {
      const authorities = createCertificateAuthorities();
      const file = join(tempDir(), "ca.crt");
      writeFileSync(file, authorities.authority("ca"));
      const leaf = authorities.leaf({
        authority: "ca",
        altNames: "DNS:localhost",
      });

      async function pinnedOverTls() {
        const registry = await openRegistry({ tls: leaf });
        const wasm = Buffer.from("module");
        const { manifestDigest } = registry.addModule("a/b", { wasm });
        const { authority } = registry;
        return { authority, pinned: `${authority}/a/b@${manifestDigest}` };
      }

      it("trusts a registry's certificate with --registry-ca", async () => {
        const { authority, pinned } = await pinnedOverTls();

        expect(
          await resolveInput(ociInput({ ref: pinned }), [
            `--registry-ca=${authority}=${file}`,
          ]),
        ).toMatchObject({ code: 0, stderr: "" });
      });

      it("fails with an untrusted certificate", async () => {
        const { authority, pinned } = await pinnedOverTls();

        const outcome = await resolveInput(ociInput({ ref: pinned }), [
          `--registry-ca=other.example=${file}`,
          // A loopback registry uses plain HTTP unless it has a --registry-ca.
          `--registry-ca=${authority}=${await otherCa()}`,
        ]);

        expect(outcome).toMatchObject({ code: 2, verdict: undefined });
        expect(outcome.stderr).toContain(`module OCI ${pinned}: `);
      });

      async function otherCa(): Promise<string> {
        const other = authorities.authority("other");
        return join(dirOf({ "ca.crt": other }), "ca.crt");
      }

      it("is not required for a host in --insecure-registry", async () => {
        const url = "http://insecure.example:5000/m";
        const input = inputOf({
          module: {
            type: "HTTP",
            http: { url, digest: `sha256:${zeros}` },
          },
        });
        const firstLine = async (...flags: readonly string[]) => {
          const { stdout } = await validateFile([input], flags);
          return stdout.split("\n")[0];
        };

        expect(await firstLine()).toContain("refused [input-invalid]");
        expect(
          await firstLine("--insecure-registry=insecure.example:5000"),
        ).toContain(`OK (HTTP ${url}, `);
      });

      it("fails with an unreadable --registry-ca file, even without --resolve", async () => {
        const outcome = await validateFile(
          [pathInput],
          [dir, "--registry-ca=ghcr.io=/nowhere"],
        );

        expect(outcome).toMatchObject({ code: 2, stdout: "" });
        expect(outcome.stderr).toMatch(
          /^validate: --registry-ca ghcr\.io: ENOENT[^\n]*\n$/,
        );
      });
    });
  });

  describe("exit code 2", () => {
    it.each([
      {
        name: "a missing file",
        files: {},
        want: /^validate: cannot read "[^"]*f\.yaml": ENOENT[^\n]*\n$/,
      },
      {
        name: "invalid YAML",
        files: { "f.yaml": "a: [" },
        want: /^validate: \S*f\.yaml, line 1: Flow sequence/,
      },
      {
        name: "a pipeline that is not a list",
        files: {
          "f.yaml": JSON.stringify({
            ...compositionOf([]),
            spec: { pipeline: {} },
          }),
        },
        want: /line 1: spec\.pipeline: expected a list, got an object\n$/,
      },
      {
        name: "a step that is not an object",
        files: {
          "f.yaml": JSON.stringify({
            kind: "List",
            items: [{ ...compositionOf([]), spec: { pipeline: ["a"] } }],
          }),
        },
        want: /line 1: items\[0\]\.spec\.pipeline\[0\]: expected an object, got text\n$/,
      },
      {
        name: "a file without documents",
        files: { "f.yaml": "---\n" },
        want: "validate: nothing to check: found no pipeline step with an Input of wasm.fn.crossplane.io, and no Input\n",
      },
      {
        name: "a file with only unrelated documents",
        files: {
          "f.yaml":
            'kind: ConfigMap\n---\napiVersion: v1\nkind: "Sec\\u001bret"\n---\n- text\n---\n{}\n---\nkind: ConfigMap',
        },
        want: "and no Input; skipped: documents of ConfigMap: 2, documents of v1 Sec\\u001bret: 1, documents without apiVersion and kind: 2\n",
      },
      {
        name: "steps with a misspelled API group",
        files: {
          "f.yaml": JSON.stringify(
            compositionOf([
              step({ ...pathInput, apiVersion: "wasm.fn.crosplane.io/v1" }),
              step({ ...pathInput, apiVersion: "wasm.fn.crosplane.io/v1" }),
              step(null),
            ]),
          ),
        },
        want: "and no Input; skipped: steps with an input of wasm.fn.crosplane.io/v1 Input: 2, steps whose input has no apiVersion and kind: 1; --function-name checks the steps that call a function, whatever their input is\n",
      },
      {
        name: "Compositions without steps",
        files: {
          "f.yaml": ["Pipelin\u001b", 1, null]
            .map((mode) =>
              JSON.stringify({
                ...compositionOf([]),
                spec: {
                  mode,
                  pipeline: mode === null ? [] : [step(pathInput)],
                },
              }),
            )
            .join("\n"),
        },
        want: 'and no Input; skipped: Compositions of mode "Pipelin\\u001b": 1, Compositions of mode 1: 1, Compositions without pipeline steps: 1\n',
      },
      {
        name: "steps without a function name",
        files: {
          "f.yaml": JSON.stringify(compositionOf([{ functionRef: {} }])),
        },
        flags: ["--function-name=mine"],
        want: "; skipped: steps that call no function: 1\n",
      },
      {
        name: "more kinds of unrelated documents than the summary lists",
        files: {
          "f.yaml": Array.from({ length: 13 }, (_, i) => `kind: K${i}\n`).join(
            "---\n",
          ),
        },
        want: "documents of K9: 1, and 3 other kinds\n",
      },
      {
        name: "a --function-name that no step calls",
        files: { "f.yaml": JSON.stringify(compositionOf([step(pathInput)])) },
        flags: ["--function-name=mine\u001b"],
        want: 'validate: nothing to check: found no pipeline step that calls the function "mine\\u001b" of --function-name, and no Input; skipped: steps that call "function-wasm": 1\n',
      },
      {
        name: "an input that is not an object",
        files: { "f.yaml": JSON.stringify(compositionOf([step("text")])) },
        flags: ["--function-name=function-wasm"],
        want: "spec.pipeline[0].input: expected an object, got text\n",
      },
      {
        name: "an invalid flag value",
        files: { "f.yaml": "" },
        flags: ["--module-timeout=soon"],
        want: /^validate: --module-timeout: expected a duration .* got "soon"\n/,
      },
      {
        name: "an invalid environment variable",
        files: { "f.yaml": "" },
        env: { MODULE_MEMORY_LIMIT: "much" },
        want: "validate: --module-memory-limit (MODULE_MEMORY_LIMIT): expected MB",
      },
      {
        name: "a missing operator policy file",
        files: { "f.yaml": JSON.stringify(pathInput) },
        flags: ["--sandbox-policy-file=/nowhere/p.cedar"],
        want: "validate: cannot read the operator policy (--sandbox-policy-file) /nowhere/p.cedar: ENOENT",
      },
    ])(
      "is returned for $name",
      async ({ files, flags = [], env = {}, want }) => {
        const root = dirOf(files);

        const outcome = await validate([join(root, "f.yaml"), dir, ...flags], {
          env,
        });

        expect(outcome).toMatchObject({ code: 2, stdout: "" });
        if (typeof want === "string") expect(outcome.stderr).toContain(want);
        else expect(outcome.stderr).toMatch(want);
        expect(outcome.stderr).toMatch(/^validate: [^\p{C}]+\n$/u);
      },
    );

    it("is returned for an operator policy that does not compile, with the server's message", async () => {
      const root = dirOf({ "p.cedar": "permit(" });

      const outcome = await validateFile(
        [pathInput],
        [dir, `--sandbox-policy-file=${join(root, "p.cedar")}`],
      );

      expect(outcome).toMatchObject({ code: 2, stdout: "" });
      expect(outcome.stderr).toMatch(
        /^validate: cannot compile .* \(--sandbox-policy-file\) \S*p\.cedar: [^\n]+\n$/,
      );
    });

    it("is returned when the policy engine does not start", async () => {
      const input = ociInput(
        { ref: pinned },
        { compositionPolicy: pullPolicy },
      );
      const compile = () =>
        Promise.reject(new AdmissionError("policy-unavailable", "no thread"));

      expect(
        await validateFile([input], [], { policies: { compile } }),
      ).toEqual({
        code: 2,
        stdout: "",
        stderr: "validate: f.yaml: Input document[0]: no thread\n",
      });
    });

    it("is returned for one invalid file, while the other files are still checked", async () => {
      const root = dirOf({
        "a.yaml": "functionRef: [",
        "b.yaml": JSON.stringify(inputOf({})),
      });

      const { code, stdout, stderr } = await validate([root, "gone", dir]);

      expect(code).toBe(2);
      expect(stdout).toContain(
        "refused [input-invalid]: module is required\n0 admitted, 1 refused, 0 warnings\n",
      );
      expect(stderr.split("\n")).toEqual([
        expect.stringContaining("a.yaml, line 1") as string,
        expect.stringContaining('cannot read "gone"') as string,
        "",
      ]);
    });

    it.each([
      {
        name: "is missing",
        at: "gone",
        want: /^validate: --module-dir: ENOENT[^\n]*\n$/,
      },
      {
        name: "is not a directory",
        at: "f.yaml",
        want: /^validate: --module-dir: expected a directory, got \S*f\.yaml\n$/,
      },
    ])(
      "is returned for a --module-dir that $name, but only with --resolve",
      async ({ at, want }) => {
        const root = dirOf({ "f.yaml": JSON.stringify(pathInput) });
        const argv = [join(root, "f.yaml"), `--module-dir=${join(root, at)}`];

        const resolved = await validate([...argv, "--resolve"]);
        const checked = await validate(argv);

        expect(resolved).toMatchObject({ code: 2, stdout: "" });
        expect(resolved.stderr).toMatch(want);
        expect(checked).toMatchObject({ code: 0, stderr: "" });
      },
    );

    it("is returned for a missing MODULE_DIR, with the variable's name", async () => {
      const { code, stderr } = await validateFile([pathInput], ["--resolve"], {
        env: { MODULE_DIR: "/nowhere" },
      });

      expect({ code, stderr }).toEqual({
        code: 2,
        stderr:
          "validate: --module-dir (MODULE_DIR): ENOENT: no such file or directory, stat '/nowhere'\n",
      });
    });

    it("is returned when stdin is given twice", async () => {
      expect(await validate(["-", "-"])).toEqual({
        code: 2,
        stdout: "",
        stderr: "validate: stdin (-) can be read only once\n",
      });
    });

    it.each([
      { name: "an unknown output format", argv: ["f.yaml", "--output=xml"] },
      { name: "an unknown flag", argv: ["f.yaml", "--adress=:1"] },
      { name: "a missing file argument", argv: [] },
    ])("is returned for $name", async ({ argv }) => {
      const { code } = await validate(argv);

      expect(code).toBe(2);
    });
  });

  describe("flags", () => {
    it.each([
      {
        name: "a flag over its environment variable",
        flags: ["--module-timeout=20s"],
        env: { MODULE_TIMEOUT: "5s" },
      },
      {
        name: "an environment variable over the default",
        flags: [],
        env: { MODULE_TIMEOUT: "20s" },
      },
    ])("prefers $name", async ({ flags, env }) => {
      const input = (timeout: string) =>
        ociInput({ ref: pinned }, { limits: { timeout } });

      const { stdout } = await validateFile(
        [input("20s"), input("21s")],
        flags,
        { env },
      );

      expect(stdout).toContain("limits timeout 20s");
      expect(stdout).toContain(
        "refused [limit-exceeded]: limits.timeout 21s exceeds the runtime's --module-timeout of 20s",
      );
    });

    it("accepts a server's whole command line", async () => {
      const others = ["--debug", "-d", "--insecure=true", "--ttl=5s"];
      const more = ["--network=tcp", "--health-address=", "--address", ":1"];

      expect(
        await validateFile([pathInput], [dir, ...others, ...more]),
      ).toMatchObject({ code: 0, stderr: "" });
    });

    it.each([
      {
        flag: "--ttl=soon",
        want: "--ttl: expected a duration",
      },
      {
        flag: "--network=unix",
        want: "--network: not supported: ",
      },
      {
        flag: "--cosign-tuf-refresh=1h",
        want: "--cosign-tuf-refresh: not supported: ",
      },
      {
        flag: "--module-size-limit=128",
        want: "--module-size-limit: not supported: use --max-module-size",
      },
      {
        flag: "--module-compile-timeout=60s",
        want: "--module-compile-timeout: not supported: ",
      },
      {
        flag: "--cosign-key=/gone.pub",
        want: "cannot use --cosign-key /gone.pub: ",
      },
      {
        flag: "--warm-modules=https://a.example",
        want: '--warm-modules "https://a.example": ',
      },
    ])("refuses $flag as serve does", async ({ flag, want }) => {
      const outcome = await validateFile([pathInput], [dir, flag]);

      expect(outcome.code).toBe(2);
      expect(outcome.stderr).toContain(`validate: ${want}`);
    });

    it("ignores environment variables that apply only to serve", async () => {
      const env = {
        DEBUG: "express:*",
        ADDRESS: "here",
        TTL: "for ever",
        COSIGN_TUF_REFRESH: "1h",
      };

      expect(await validateFile([pathInput], [dir], { env })).toMatchObject({
        code: 0,
        stderr: "",
      });
    });

    it.each([
      {
        name: "admits an unpinned tag with --allow-unpinned-tags=true",
        argv: ["--allow-unpinned-tags=true"],
        code: 0,
      },
      {
        name: "refuses an unpinned tag with --allow-unpinned-tags=false",
        argv: ["--allow-unpinned-tags=false"],
        code: 1,
      },
    ])("$name", async ({ argv, code }) => {
      const input = ociInput({ ref: "ghcr.io/example/greeter:1" });
      const env = { ALLOW_UNPINNED_TAGS: String(code === 1) };

      expect((await validateFile([input], argv, { env })).code).toBe(code);
    });
  });
});
