/** `module compare` must not pass what it did not evaluate. */
import { once } from "node:events";
import { readFileSync, rmSync, symlinkSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

import { beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { Severity } from "../../../../../src/gen/run_function_pb.js";
import { cannedModule } from "../../../../support/canned-module.js";
import { assembleText } from "../../../../support/guests.js";
import { xrdJson } from "../../../render/fixtures.js";
import { serve } from "../compared-server.js";
import { expectReport } from "../pipelines.js";
import { useInProcessWorkspace } from "../../../../support/harness/in-process.js";
import {
  REDACTED_BASE64,
  TIME,
  composition,
  inputOf,
  withBuckets,
  xr,
} from "../../../../support/buckets.js";
import { createRig } from "../../../../loader/pulling.js";

const BUCKET = { apiVersion: "storage.example.org/v1", kind: "Bucket" };
const INPUT = {
  apiVersion: "example.org/v1",
  kind: "Input",
  plan: "with-backup",
};
const FATAL = {
  results: [{ severity: Severity.FATAL, message: "no such account" }],
};
const XRS = "--xrs xr.yaml --composition original.yaml";
const CREDENTIALS = [
  {
    name: "signer",
    source: "Secret",
    secretRef: { namespace: "a", name: "signer" },
  },
];

const { at, compare, record, run, write } = withBuckets(
  useInProcessWorkspace(),
);

const buckets = (...names) => ({
  desired: {
    resources: Object.fromEntries(
      names.map((name) => [name, { resource: BUCKET }]),
    ),
  },
});
const listOf = (...items) => ({ apiVersion: "v1", kind: "List", items });
const condition = (type, status: unknown = "True") => ({
  conditions: [{ type, status }],
});
const existing = (name, fields = {}, metadata = {}) => ({
  ...BUCKET,
  metadata: {
    name,
    namespace: "a",
    annotations: { "crossplane.io/composition-resource-name": name },
    ...metadata,
  },
  ...fields,
});
const secret = (name) => ({
  apiVersion: "v1",
  kind: "Secret",
  metadata: { namespace: "a", name },
  stringData: { key: "hunter2-of-the-file" },
});
const stepOf = (step, name, input?: object) => ({
  step,
  functionRef: { name },
  input,
});
const moduleStep = (step, path, fields = {}) =>
  stepOf(
    step,
    "function-wasm",
    inputOf({ module: { type: "Path", path }, ...fields }),
  );
const ORIGINAL = stepOf("shop", "function-shop", INPUT);
const SWITCHED = moduleStep("shop", "shop.wasm", { config: INPUT });
const READY = stepOf("last", "crossplane-contrib-function-auto-ready");

function writePipeline(file, ...pipeline) {
  const { spec, ...rest } = composition({});
  write(file, { ...rest, spec: { ...spec, pipeline } });
}

/** The container of `shop.wasm`. */
const serveShop = () =>
  serve(({ input }) =>
    input?.["plan"] === "with-backup"
      ? buckets("files", "backup")
      : buckets("files"),
  );

/** A module that sends one message to a host import, ignores the result, and composes nothing. */
function moduleCalling(name: "http" | "log", message: object) {
  const text = JSON.stringify(message);
  const operands = `(i32.const 0) (i32.const ${text.length})`;
  return assembleText(`(module
    (import "wasmfn" "log" (func $log (param i32 i32 i32)))
    (import "wasmfn" "http" (func $http (param i32 i32) (result i64)))
    (memory (export "memory") 1)
    (data (i32.const 0) ${JSON.stringify(text)})
    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
    (func (export "wasmfn_run") (param i32 i32) (result i64)
      ${name === "log" ? `(call $log (i32.const 1) ${operands})` : `(drop (call $http ${operands}))`}
      (i64.const 0)))`);
}

const printedManifest = (stderr) =>
  /^abi: .*\n(?:(?!module compare).+\n)*/mu.exec(stderr)[0];

beforeAll(async () => {
  write(
    "shop.wasm",
    await cannedModule(buckets("files"), {
      when: "with-backup",
      then: buckets("files", "backup"),
    }),
  );
  write("files.wasm", await cannedModule(buckets("files")));
  write(
    "signed.wasm",
    await cannedModule(FATAL, { when: "hunter2", then: buckets("files") }),
  );
  write("xr.yaml", xr("a/shop"));
  write("request.json", {
    observed: { composite: { resource: xr("a/shop") } },
  });
  write("observed.yaml", listOf(existing("files"), existing("backup")));
  write("signer.yaml", secret("signer"));
  write("granted.yaml", { abi: 1, requires: { credentials: ["signer"] } });
});

describe("an existing resource that neither version returns", () => {
  const patching = (name) =>
    stepOf("next", "function-pt", {
      apiVersion: "pt.fn.crossplane.io/v1beta1",
      kind: "Resources",
      resources: [{ name, base: BUCKET }],
    });
  const DELETED = 'resource "backup", and no later step does';
  const NOTED = 'resource "backup", which another step must compose';

  it.each([
    ["no later step", [], 2, DELETED],
    ["auto-ready", [READY], 2, DELETED],
    [
      "a later module that omits it",
      [moduleStep("next", "files.wasm")],
      2,
      DELETED,
    ],
    [
      "a later module that composes it",
      [{ ...SWITCHED, step: "next" }],
      0,
      "1 of 1 the same",
    ],
    [
      "a later module that fails",
      [moduleStep("next", "signed.wasm")],
      2,
      "the later steps fail here",
    ],
    ["patches for another resource", [patching("other")], 2, DELETED],
    ["patches that compose it", [patching("backup")], 0, NOTED],
    [
      "an unknown later function",
      [stepOf("next", "function-kcl"), READY],
      0,
      NOTED,
    ],
  ])("with %s", async (_name, later, code, text) => {
    writePipeline("original.yaml", moduleStep("shop", "shop.wasm"), ...later);

    for (const old of [(await serveShop()).url, "shop.wasm"])
      expectReport(
        await compare(`${old} shop.wasm ${XRS} --step shop -o observed.yaml`),
        code,
        text,
      );
  });

  const sequencing = (enableDeletionSequencing) =>
    stepOf("next", "function-order", {
      apiVersion: "sequencer.fn.crossplane.io/v1beta1",
      kind: "Input",
      enableDeletionSequencing,
    });

  it.each([
    ["files-db-usage", 0, sequencing(true)],
    ["files-db-usage", 2, sequencing(false)],
    ["backup", 2, sequencing(true)],
    ["shop-connection-secret", 0, patching("other")],
    ["blog-connection-secret", 2, patching("other")],
  ])(
    "named %s exits with %i before a well-known function",
    async (name, code, later) => {
      writePipeline("original.yaml", moduleStep("shop", "shop.wasm"), later);
      write("later.yaml", existing(name));

      expectReport(
        await compare(`shop.wasm shop.wasm ${XRS} -o later.yaml`),
        code,
        code === 0 ? "which another step must compose" : "no later step does",
      );
    },
  );

  it("is ignored while it is being deleted", async () => {
    writePipeline("original.yaml", moduleStep("shop", "shop.wasm"));
    write(
      "deleted.yaml",
      existing("backup", {}, { deletionTimestamp: "2026-01-01T00:00:00Z" }),
    );

    expectReport(
      await compare(`shop.wasm shop.wasm ${XRS} -o deleted.yaml`),
      0,
      "1 of 1 the same",
    );
  });

  it("is a note for a recording, whose pipeline is unknown", async () => {
    record("one.jsonl", {
      module: "shop.wasm",
      observed: { backup: { resource: BUCKET } },
    });

    expectReport(
      await compare("shop.wasm shop.wasm --requests one.jsonl"),
      0,
      NOTED,
    );
  });
});

describe("the switched step", () => {
  const withInput = (fields) =>
    moduleStep("shop", "shop.wasm", { config: INPUT, ...fields });

  it.each([
    ["a correct edit", [SWITCHED, READY], 0, "1 of 1 the same"],
    ["no config", [withInput({ config: undefined }), READY], 1, "removed"],
    [
      "a wrong config value",
      [withInput({ config: { ...INPUT, plan: "x" } }), READY],
      1,
      "removed",
    ],
    [
      "an invalid env",
      [withInput({ env: [{ name: "A", value: 1 }] }), READY],
      1,
      "env[0]",
    ],
    [
      "another module",
      [moduleStep("shop", "files.wasm", { config: INPUT }), READY],
      2,
      "another module than shop.wasm",
    ],
    [
      "a missing module",
      [moduleStep("shop", "none.wasm", { config: INPUT }), READY],
      2,
      "cannot be checked",
    ],
    [
      "another manifest",
      [
        withInput({
          module: {
            type: "Path",
            path: "shop.wasm",
            manifestPath: "granted.yaml",
          },
        }),
        READY,
      ],
      2,
      "other requires",
    ],
    [
      "the old functionRef",
      [{ ...ORIGINAL, input: SWITCHED.input }, READY],
      2,
      "is not switched",
    ],
    [
      "a missing Secret",
      [{ ...SWITCHED, credentials: CREDENTIALS }, READY],
      2,
      'needs the Secret "a/signer"',
    ],
    ["a lost step", [SWITCHED], 2, 'expected the steps "shop", "last"'],
    [
      "another edited step",
      [SWITCHED, { ...READY, input: INPUT }],
      2,
      '"last" is edited too',
    ],
  ])(
    "is checked against the original: %s",
    async (_name, steps, code, text) => {
      const { url } = await serveShop();
      writePipeline("original.yaml", ORIGINAL, READY);
      writePipeline("switched.yaml", ...steps);

      expectReport(
        await compare(
          `${url} shop.wasm ${XRS} --new-composition switched.yaml --function function-shop`,
        ),
        code,
        text,
      );
    },
  );

  it("is inconclusive if it pins an unreadable version of the old module", async () => {
    const registry = await createRig().registry();
    registry.addModule("a/b", {
      wasm: readFileSync(at("shop.wasm")),
      tag: "v1",
    });
    const old = `${registry.authority}/a/b:v1`;
    const module = {
      type: "OCI",
      oci: { ref: `${old}@sha256:${"0".repeat(64)}` },
    };
    writePipeline("original.yaml", moduleStep("shop", "", { module }));

    expectReport(
      await compare(`${old} shop.wasm ${XRS}`),
      2,
      "cannot be checked against",
    );
  });

  it("must pin a compared module, also without --new-composition", async () => {
    writePipeline(
      "original.yaml",
      moduleStep("shop", "files.wasm", { config: INPUT }),
    );

    for (const old of [(await serveShop()).url, "shop.wasm"])
      expectReport(
        await compare(`${old} shop.wasm ${XRS} --step shop`),
        2,
        'the step "shop" pins files.wasm',
      );
  });
});

describe("an XR that is held on an old revision", () => {
  const MANUAL = { compositionUpdatePolicy: "Manual" };
  const SELECTOR = {
    compositionRevisionSelector: { matchLabels: { channel: "stable" } },
  };
  const VALID = { account: "hunter2" };
  const LEGACY = { resourceRefs: [{ ...BUCKET, name: "legacy" }] };
  const synced = (name, revision, own, spec) => {
    const crossplane = {
      compositionRevisionRef: { name: revision },
      resourceRefs: [],
      ...own,
    };
    return {
      ...xr(name, { ...spec, crossplane }),
      status: condition("Synced"),
    };
  };

  async function compareWith(
    held,
    args = "signed.wasm",
    earlier = [],
    otherHold = {},
  ) {
    const { url } = await serve(({ observed }) =>
      JSON.stringify(observed).includes("hunter2") ? buckets("files") : FATAL,
    );
    writePipeline("original.yaml", ...earlier, ORIGINAL);
    write(
      "xrs.yaml",
      listOf(synced("a/current", "new", otherHold, VALID), held),
    );
    write(
      "legacy.yaml",
      listOf(
        ...held.spec.crossplane.resourceRefs.map(({ name }) => existing(name)),
      ),
    );
    return await compare(
      `${url} ${args} --xrs xrs.yaml --composition original.yaml --observed-resources legacy.yaml --function function-shop --module-dir .`,
    );
  }

  describe.each([
    ["Manual", MANUAL],
    ["a selector", SELECTOR],
  ])("by %s", (_name, hold) => {
    it.each([
      ["an omitted resource", LEGACY, VALID, []],
      ["a failure of both versions", {}, {}, []],
      [
        "an earlier step's failure",
        {},
        {},
        [moduleStep("first", "signed.wasm")],
      ],
    ])(
      "passes despite %s, unless its revision is current",
      async (_case, own, spec, earlier) => {
        const on = (revision) =>
          compareWith(
            synced("a/held", revision, { ...hold, ...own }, spec),
            "signed.wasm",
            earlier,
          );

        expectReport(await on("old"), 0, "before you move it");
        expectReport(await on("new"), 2, "could not be compared");
      },
    );
  });

  it.each([
    ["Manual", 0, MANUAL],
    ["a selector", 2, SELECTOR],
  ])(
    "by %s exits with %i if no XR shows the current revision",
    async (_, code, hold) => {
      const held = synced("a/held", "old", { ...hold, ...LEGACY }, VALID);

      expectReport(
        await compareWith(held, "signed.wasm", [], hold),
        code,
        '"legacy"',
      );
    },
  );

  it("still reports a difference", async () => {
    const held = synced("a/held", "old", MANUAL, {});

    expectReport(await compareWith(held, "files.wasm"), 1, "a/held");
  });

  it("passes if it is paused, also when it is selected", async () => {
    const held = synced("a/held", "old", LEGACY, VALID);
    held.metadata["annotations"] = { "crossplane.io/paused": "true" };

    expectReport(await compareWith(held), 0, "paused");
    expectReport(
      await compareWith(held, "signed.wasm --xr-name a/held"),
      0,
      "before you move it",
    );
  });
});

describe("the advised warm-up command", () => {
  it("has no exported resources, and no input that looks secret", async () => {
    const goProducer = Buffer.from(
      "\0\x19\x09producers\x01\x08language\x01\x02Go\0",
    );
    write(
      "go.wasm",
      Buffer.concat([readFileSync(at("shop.wasm")), goProducer]),
    );
    writePipeline("original.yaml", {
      ...ORIGINAL,
      input: { ...INPUT, password: "hunter2" },
    });
    const { url } = await serveShop();

    expectReport(
      await compare(
        `${url} go.wasm ${XRS} --observed-resources observed.yaml --required-resources signer.yaml`,
      ),
      0,
      "module run go.wasm --xr xr.yaml --xr-name a/shop --config <file with the step's input> --save-request",
    );
  });
});

describe("a failure of both versions", () => {
  const working = xr("a/blog", { account: "hunter2" });

  it.each([
    [
      "every XR",
      [xr("a/shop"), xr("a/blog")],
      2,
      "nothing was composed: no such account",
    ],
    [
      "one of two XRs",
      [xr("a/shop"), working],
      0,
      "2 of 2 the same, 1 of them fails with both",
    ],
    [
      "a Synced XR",
      [{ ...xr("a/shop"), status: condition("Synced") }, working],
      2,
      "is Synced in the cluster",
    ],
  ])("for %s", async (_name, xrs, code, text) => {
    writePipeline("original.yaml", moduleStep("shop", "signed.wasm"));
    write("xrs.yaml", listOf(...xrs));
    write("none.yaml", listOf());

    expectReport(
      await compare(
        "signed.wasm signed.wasm --xrs xrs.yaml --composition original.yaml -o none.yaml",
      ),
      code,
      text,
    );
  });
});

describe("a fatal response", () => {
  const warning = { severity: Severity.WARNING, message: "low quota" };

  it.each([
    [
      "a condition",
      condition("Database", 3),
      1,
      "changes conditions, both fail",
    ],
    [
      "an earlier result",
      { results: [warning, ...FATAL.results] },
      1,
      "changes results, both fail",
    ],
    [
      "a later result",
      { results: [...FATAL.results, warning] },
      2,
      "both fail for every",
    ],
    ["a resource", buckets("files"), 2, "both fail for every"],
  ])("that adds %s", async (_name, fields, code, text) => {
    const { url } = await serve(() => ({ ...FATAL, ...fields }));

    expectReport(
      await compare(`signed.wasm ${url} --requests request.json`),
      code,
      text,
    );
  });
});

describe("an XR that is being deleted", () => {
  it.each([
    { policy: "Pipeline", runs: true },
    { policy: "Pipeline", recorded: "Pipeline", runs: true },
    { policy: "Pipeline", recorded: "Background", runs: false },
    { policy: "Foreground", runs: false },
    { recorded: "Pipeline", runs: false },
    { policy: "Pipeline", finalizers: ["foregroundDeletion"], runs: false },
    { policy: "Pipeline", finalizers: ["orphan"], runs: false },
    { policy: "Pipeline", spec: { resourceRefs: [] }, runs: false },
  ])(
    "follows its deletionPolicy: %j",
    async ({ finalizers, policy, recorded, runs, spec }) => {
      const original = composition({
        shop: { module: { type: "Path", path: "files.wasm" } },
      });
      write("original.yaml", {
        ...original,
        spec: { ...original.spec, deletionPolicy: policy },
      });
      write("gone.yaml", {
        ...xr("a/shop", spec, { deletionTimestamp: TIME, finalizers }),
        status: { crossplane: { deletionPolicy: recorded } },
      });
      const held = 'until the pipeline stops returning "files"';

      const rendered = await run(
        "render gone.yaml original.yaml --module-dir .",
      );
      expectReport(rendered, 0, runs ? held : "runs no pipeline");
      expect(rendered.stdout).toContain("reason: Deleting");
      expectReport(
        await compare(
          "files.wasm files.wasm --xrs gone.yaml --composition original.yaml -o observed.yaml",
        ),
        runs ? 0 : 2,
        runs ? "1 of 1 the same" : "being deleted",
      );
      expectReport(
        await run("module run files.wasm --xr gone.yaml"),
        0,
        recorded === "Pipeline" ? held : "would not run",
      );
    },
  );
});

describe("a setting without effect", () => {
  const module = { type: "Path", from: "spec.a.b", allowEmpty: true };
  const hook = { ...moduleStep("hook", "", { module }), env: [] };
  const MISPLACED = /\benv\b.*move it into input/u;

  beforeAll(() => {
    writePipeline("api/hook.yaml", moduleStep("shop", "files.wasm"), hook);
    write(
      "api/xrd.yaml",
      xrdJson(
        { spec: { properties: { region: {}, "a.b": {} } } },
        { names: { kind: "XBucket" } },
      ),
    );
    write("operation.yaml", {
      apiVersion: "ops.crossplane.io/v1alpha1",
      kind: "Operation",
      metadata: { name: "once" },
      spec: { pipeline: [{ ...SWITCHED, env: [] }] },
    });
  });

  it.each([
    "validate api",
    "validate api/hook.yaml --xrd api/xrd.yaml",
    "render xr.yaml api --xrd api",
    "module compare files.wasm files.wasm --xrs xr.yaml --composition api --xrd api",
  ])("gets a warning from %s", async (command) => {
    const result = await run(`${command} --module-dir .`);

    expectReport(result, 0, 'write spec["a.b"]');
    expect(result.stdout + result.stderr).toMatch(MISPLACED);
  });

  it.each(["validate", "render"])(
    "in an Operation gets a warning from %s",
    async (command) => {
      const { stderr, stdout } = await run(
        `${command} operation.yaml --module-dir .`,
      );

      expect(stdout + stderr).toMatch(MISPLACED);
    },
  );
});

describe("a connection Secret that the export lacks", () => {
  const [one, both] = [buckets("files"), buckets("files", "backup")];

  it.each([
    {
      name: "hides a deletion",
      waiting: both,
      connected: one,
      ready: "True",
      without: 2,
      given: 1,
    },
    {
      name: "causes a false deletion",
      waiting: one,
      connected: both,
      ready: true,
      without: 2,
      given: 0,
    },
    {
      name: "may not exist yet",
      waiting: both,
      connected: both,
      ready: "False",
      without: 0,
      given: 0,
    },
  ])("$name", async ({ connected, given, ready, waiting, without }) => {
    const spec = { writeConnectionSecretToRef: { name: "files" } };
    write(
      "waits.wasm",
      await cannedModule(waiting, { when: "hunter2", then: connected }),
    );
    write(
      "connected.yaml",
      listOf(
        existing("files", { spec, status: condition("Ready", ready) }),
        existing("backup"),
      ),
    );
    write("connection.yaml", secret("files"));
    writePipeline("original.yaml", moduleStep("shop", "waits.wasm"));
    const previews = [
      "render xr.yaml original.yaml --module-dir . --fail-on-delete",
      "module run waits.wasm --xr xr.yaml --fail-on-delete",
    ];

    for (const command of [
      ...previews,
      `module compare waits.wasm waits.wasm ${XRS}`,
    ]) {
      const { code, stderr } = await run(`${command} -o connected.yaml`);
      expect(code, stderr).toBe(without);
      expect(stderr.includes('connection Secret "a/files"')).toBe(
        without === 2,
      );
    }
    for (const command of previews)
      expect(
        (await run(`${command} -o connected.yaml -o connection.yaml`)).code,
      ).toBe(given);
  });
});

describe("input files", () => {
  beforeAll(() => {
    writePipeline("original.yaml", moduleStep("shop", "files.wasm"));
    writePipeline("apis/shop.yaml", moduleStep("shop", "files.wasm"));
    write("apis/package.json", {});
    for (const directory of ["json", "linked", "plain"])
      write(`${directory}/shop.yaml`, xr("a/shop"));
    write("json/blog.json", xr("a/blog"));
    write("plain/README.md", "The XRs of the shop.");
    write("plain/.vscode/settings.json", {});
    symlinkSync(at("plain"), at("plain/again"));
    symlinkSync(at("plain"), at("linked/more"));
    write("requests/other.yaml", {});
    write("empty.json", "");
    write("objects/a.yaml", secret("a"));
    write("objects/more/b.json", secret("b"));
    write("nested/deep/backup.yaml", existing("backup"));
    write("nested/files.yaml", existing("files"));
    write("repo/xr.yaml", xr("a/shop"));
    writePipeline("repo/api/shop.yaml", moduleStep("shop", "files.wasm"));
    write("repo/fragment.yaml", "{{- if $name }}\nkind: Bucket\n{{- end }}");
    write("repo/package.json", { name: "shop" });
    record("repo/recorded.jsonl", { module: "files.wasm" });
  });

  it.each([
    ["--xrs json --composition apis", 2, "json/blog.json"],
    ["--xrs linked --composition apis", 2, "linked/more/shop.yaml"],
    ["--xrs xr.yaml empty.json --composition apis", 2, "the file is empty"],
    [`${XRS} --composition apis`, 2, "--composition takes one path"],
    [`${XRS} -e objects`, 2, "objects/more/b.json was not read"],
    [
      "--requests request.json -e objects",
      2,
      "objects/more/b.json was not read",
    ],
    ["--requests request.json --requests requests", 2, "requests/other.yaml"],
    ["--requests request.json --requests empty.json", 2, "the file is empty"],
    ["--xrs plain --composition apis", 0, "1 of 1 the same"],
    ["--xrs json json/blog.json --composition apis", 0, "2 of 2 the same"],
    [`${XRS} -e objects -e objects/more/b.json`, 0, "1 of 1 the same"],
    [`${XRS} -e objects --exclude more`, 0, "matches: 1 (objects/more/)"],
    [`${XRS} -o nested`, 2, "nested/deep/backup.yaml was not read"],
    [`${XRS} -o nested -e nested/deep`, 0, "1 of 1 the same"],
    ["--xrs xr.yaml - --composition apis", 2, "the file is empty"],
    ["--requests request.json --requests -", 2, "<stdin>: expected requests"],
  ])("%s exits with %i", async (args, code, text) => {
    expectReport(await compare(`files.wasm files.wasm ${args}`), code, text);
  });

  const COMPARE = "module compare files.wasm files.wasm";

  it.each([
    ["validate repo", 0],
    ["render xr.yaml repo", 0],
    [`${COMPARE} --xrs repo --composition repo`, 2],
  ])(
    "%s names the files that it skips, and no others",
    async (command, codeWithJson) => {
      const result = await run(`${command} --module-dir .`);
      expectReport(result, 0, ": 1 (repo/fragment.yaml)");
      expect(result.stdout + result.stderr).not.toContain(".json");

      writePipeline("repo/other.json", SWITCHED);
      onTestFinished(() => rmSync(at("repo/other.json")));
      expectReport(
        await run(`${command} --module-dir .`),
        codeWithJson,
        "repo/other.json",
      );
    },
  );

  it.each([
    ["--xrs xr.yaml --composition", "kind: Composition\nspec: ["],
    ["--xrs xr.yaml --composition", "version https://git-lfs.example.org"],
    ["--composition apis --xrs", "{{- if $a }}\nkind: XBucket"],
    ["--composition apis --xrs", "{{- if $a }}\nkind: {{ $kind }}"],
    ["--composition apis --xrs", "apiVersion: v1\nitems:\n- api"],
    ["--composition apis --xrs", "error: You must be logged in"],
  ])("%s refuses a directory with %j", async (flags, text) => {
    write("repo/broken.yaml", text);
    onTestFinished(() => rmSync(at("repo/broken.yaml")));

    expectReport(await run(`${COMPARE} ${flags} repo`), 2, "broken.yaml, line");
  });

  it.each([
    ["render xr.yaml - --module-dir .", "original.yaml", 0, "kind: Bucket"],
    ["render xr.yaml - --module-dir .", "xr.yaml", 2, "<stdin>, line 1"],
    [`${COMPARE} --xrs - --composition apis`, "xr.yaml", 0, "1 of 1"],
    [`${COMPARE} --requests -`, "request.json", 0, "1 of 1"],
    ["module run files.wasm -o - --xr xr.yaml", "observed.yaml", 0, "delete 1"],
    ["module explain - --module-dir .", "repo/recorded.jsonl", 0, "files.wasm"],
    ["module explain -", "request.json", 2, "an object without input"],
    ["render - -", "xr.yaml", 2, "only once"],
    ["validate - --xr -", "xr.yaml", 2, "only once"],
    [
      "module run files.wasm --composition-policy - --xr -",
      "xr.yaml",
      2,
      "only once",
    ],
    [
      "module run files.wasm --xr - --watch",
      "xr.yaml",
      2,
      "--watch: expected a file",
    ],
  ])("%s with %s on stdin exits with %i", async (command, file, code, text) => {
    expectReport(
      await run(command, {}, readFileSync(at(file), "utf8")),
      code,
      text,
    );
  });
});

describe("step credentials", () => {
  it.each([XRS, "--requests request.json", "--requests signed.jsonl"])(
    "reach a module that requires them, with %s",
    async (source) => {
      const { url } = await serve(({ credentials }) =>
        "signer" in credentials ? buckets("files") : FATAL,
      );
      writePipeline("original.yaml", { ...ORIGINAL, credentials: CREDENTIALS });
      record("signed.jsonl", {
        module: "signed.wasm",
        request: {
          credentials: {
            signer: { credentialData: { data: { key: REDACTED_BASE64 } } },
          },
        },
        leftOut: ["credentials.signer"],
      });
      const args = `${url} signed.wasm ${source} --function-credentials signer.yaml`;

      expectReport(
        await compare(args),
        1,
        '"signer" is withheld from the new module until requires.credentials',
      );
      expectReport(
        await compare(`${args} --new-manifest granted.yaml`),
        0,
        "1 of 1 the same",
      );
    },
  );
});

describe("a comparison before the switch", () => {
  it("names everything that is missing, and calls the server once while the module lacks a credential", async () => {
    const { url, requests } = await serve(() => buckets("files"));
    const crossplane = { resourceRefs: [{ ...BUCKET, name: "files" }] };
    writePipeline("original.yaml", { ...ORIGINAL, credentials: CREDENTIALS });
    write("xrs.yaml", listOf(xr("a/blog"), xr("a/shop", { crossplane })));
    write("none.yaml", listOf());
    write("files.yaml", existing("files"));
    write("next.yaml", { abi: 1 });
    const args = `${url} signed.wasm --xrs xrs.yaml --composition original.yaml --new-manifest next.yaml`;
    const signed = `${args} --function-credentials signer.yaml`;

    const { stderr } = await compare(`${args} -o none.yaml`);

    expect(stderr).toContain(
      "--observed-resources:\nkubectl get bucket.v1.storage.example.org ",
    );
    expect(stderr).toContain(
      "--function-credentials:\nkubectl get secret signer --namespace a ",
    );
    expectReport(await compare(signed), 1, "not sent");
    expect(requests).toHaveLength(1);
    write("next.yaml", printedManifest(stderr));
    expectReport(
      await compare(`${signed} -o files.yaml --env A=hunter2`),
      0,
      "module push signed.wasm <registry/repository:tag> --manifest next.yaml --pin original.yaml --replace function-shop --env A=<value>\n",
    );
  });

  it("is inconclusive without the resources that an XR lists, unlike a comparison of two modules", async () => {
    const { url } = await serveShop();
    const crossplane = { resourceRefs: [{ ...BUCKET, name: "files" }] };
    write("xrs.yaml", xr("a/shop", { crossplane }));
    writePipeline("original.yaml", ORIGINAL);
    const args = "shop.wasm --xrs xrs.yaml --composition original.yaml";

    const result = await compare(`${url} ${args}`);

    expectReport(result, 2, "kubectl get bucket.v1.storage.example.org ");
    expect(result.stderr).not.toMatch(/module push|median/u);
    writePipeline("original.yaml", SWITCHED);
    expectReport(
      await compare(`shop.wasm ${args}`),
      0,
      "without their existing resources",
    );
  });

  it.each([
    {
      compositionUpdatePolicy: "Manual",
      compositionRevisionRef: { name: "old" },
    },
    { compositionRevisionSelector: { matchLabels: { channel: "stable" } } },
  ])("covers an XR that stays on its revision: %j", async (crossplane) => {
    const { url } = await serveShop();
    write("xrs.yaml", xr("a/shop", { crossplane }));
    writePipeline("original.yaml", ORIGINAL);
    const args = "--xrs xrs.yaml --composition original.yaml";

    expectReport(
      await compare(`${url} shop.wasm ${args}`),
      0,
      "until you move them",
    );
    expectReport(await compare(`${url} files.wasm ${args}`), 1, "removed");
  });

  it("prints the times and what the push would do beyond the comparison, but no note about Crossplane's kinds", async () => {
    const { url } = await serveShop();
    write("example/xr.yaml", xr("a/shop"));
    writePipeline("example/composition.yaml", ORIGINAL);
    const pipeline = [READY, { ...ORIGINAL, credentials: CREDENTIALS }];
    write("example/nightly.yaml", {
      apiVersion: "ops.crossplane.io/v1alpha1",
      kind: "CronOperation",
      metadata: { name: "nightly" },
      spec: { operationTemplate: { spec: { pipeline } } },
    });

    const { lines, stderr } = await compare(
      `${url} shop.wasm --xrs example --composition example --env API_TOKEN=hunter2`,
    );

    expect(lines).toEqual(["XBucket/a/shop | the same", "1 of 1 the same"]);
    expect(stderr.trimEnd().split("\n")).toEqual(
      [
        /both sides had only the given variables and files/u,
        /median time per call: old [\d.]+ ms over gRPC, new [\d.]+ ms in the sandbox$/u,
        /step shop: --replace also switches the CronOperation "nightly"/u,
        /step shop: the runtime would refuse the step, .* credential "signer"/u,
        /--env API_TOKEN looks like a secret/u,
        /to publish the module/u,
        /^function-wasm module push/u,
      ].map((pattern) => expect.stringMatching(pattern)),
    );
  });

  it("explains that the step is switched already", async () => {
    const { url } = await serveShop();
    writePipeline("original.yaml", SWITCHED, READY);

    const result = await compare(
      `${url} shop.wasm ${XRS} --function function-shop`,
    );

    expectReport(
      result,
      2,
      'switched already ("shop"), restore the Composition',
    );
    expect(result.stderr).not.toContain('"function-wasm"');
  });

  it("names the YAML files in a directory without requests in JSON", async () => {
    write("in-yaml/first.yaml", "observed: {}");

    expectReport(
      await compare("shop.wasm shop.wasm --requests in-yaml"),
      2,
      "first.yaml, expected requests as JSON",
    );
  });

  it.each(["text", "json", "markdown"])(
    "redacts a secret in names, kinds, paths and keys (%s)",
    async (format) => {
      const key = "hunter2-of-the-file";
      const { url } = await serve(() => ({
        context: { [key]: 1, list: [{ [key]: 1 }] },
        desired: {
          resources: {
            [`user-${key}`]: { resource: { ...BUCKET, kind: key } },
          },
        },
      }));
      writePipeline("original.yaml", { ...ORIGINAL, credentials: CREDENTIALS });

      const result = await compare(
        `${url} files.wasm ${XRS} --function-credentials signer.yaml --new-manifest granted.yaml --output ${format}`,
      );

      expectReport(result, 1, "user-(redacted)");
      expect(result.stdout + result.stderr).not.toContain("hunter2");
    },
  );

  it("applies the policy that the switch will write, and redacts a secret variable", async () => {
    const { url } = await serve(() => ({
      context: { token: "hunter2-of-the-pod" },
    }));
    const env = [{ name: "A", fromCredential: { name: "signer", key: "key" } }];
    writePipeline("original.yaml", { ...ORIGINAL, credentials: CREDENTIALS });
    const args = `${url} files.wasm ${XRS} --function-credentials signer.yaml --new-manifest next.yaml`;

    write("next.yaml", {
      abi: 1,
      composes: [{ kind: "core/Secret" }],
      requires: { credentials: ["signer"] },
    });
    expectReport(await compare(args), 1, "compositionPolicy");
    write("next.yaml", { abi: 1, requires: { env } });
    expectReport(
      await compare(`${args} --env A=hunter2-of-the-pod`),
      1,
      "(secret)",
    );
    expectReport(
      await compare(`${args} --env A=1 --new-composition original.yaml`),
      2,
      "move the variable",
    );
  });

  it("also compares the creation of each XR, after the steps of --target", async () => {
    const earlier = await serve(() => ({ context: { zone: "a" } }));
    const { url, requests } = await serve(({ observed }) =>
      "files" in observed.resources
        ? buckets("files", "backup")
        : buckets("files"),
    );
    writePipeline("original.yaml", stepOf("first", "zones"), ORIGINAL);
    write("ready.yaml", { ...xr("a/shop"), status: { id: 1 } });

    const { lines } = await compare(
      `${url} shop.wasm --xrs ready.yaml --composition original.yaml --function function-shop -o observed.yaml --include-creation --target zones=127.0.0.1:${earlier.port}`,
    );

    expect(lines.slice(0, 2)).toEqual([
      "XBucket/a/shop | the same",
      "XBucket/a/shop (creation) | changes 1 of 2 resources",
    ]);
    expect(requests.at(-1).context).toEqual({ zone: "a" });
    expect(
      requests.at(-1).observed.composite.resource.status.id,
    ).toBeUndefined();
  });
});

describe("a denial with a fallback", () => {
  it.each([
    ["kubernetes", 2],
    ["files", 2],
    ["threads", 0],
  ])(
    "for %s gives equal responses the exit code %i, and explains a difference",
    async (feature, code) => {
      write(
        "denied/fn.wasm",
        await moduleCalling("log", {
          msg: "wasmfn.denied",
          kv: { feature, reason: "not here" },
        }),
      );
      write("denied/wasmfn.yaml", { abi: 1, fallbacks: [feature] });
      const against = (old) =>
        compare(`${old} denied/fn.wasm --requests request.json`);
      const denial = `the sandbox denied the new module "${feature}" (not here)`;

      expectReport(await against((await serve(() => ({}))).url), code, denial);
      expectReport(
        await against((await serveShop()).url),
        1,
        `likely cause: ${denial}`,
      );
      expectReport(await against("denied/fn.wasm"), 0, denial);
    },
  );
});

describe("--allow-egress", () => {
  it("sends only what the policy grants, and is inconclusive if a request fails", async () => {
    let requests = 0;
    let isDown = false;
    const api = createServer((request, response) => {
      requests += 1;
      if (isDown) request.socket.destroy();
      else response.end();
    }).listen(0, "127.0.0.1");
    onTestFinished(() => void api.close());
    await once(api, "listening");
    const { port } = api.address() as AddressInfo;
    const grant =
      'permit (principal, action == Action::"grantEgress", resource);';
    write("public.cedar", grant);
    write(
      "loopback.cedar",
      `${grant} permit (principal, action == Action::"dialAddress", resource) when { context.ip.isLoopback() };`,
    );
    write(
      "lookup/fn.wasm",
      await moduleCalling("http", { url: `http://127.0.0.1:${port}/` }),
    );
    write("lookup/wasmfn.yaml", { abi: 1 });
    const { stderr } = await compare(
      `${(await serveShop()).url} lookup/fn.wasm --requests request.json`,
    );
    expect(stderr).toContain("pass --allow-egress");
    write("lookup/wasmfn.yaml", printedManifest(stderr));
    const { url, requests: calls } = await serve(() => ({}));
    const args = "lookup/fn.wasm --requests request.json --allow-egress";
    const granted = `${args} --sandbox-policy-file loopback.cedar`;

    expectReport(
      await compare(`${url} ${args} --sandbox-policy-file public.cedar`),
      1,
      "an address that is blocked for modules",
    );
    expect([requests, calls.length]).toEqual([0, 1]);
    expectReport(
      await compare(`${url} ${args}`),
      0,
      "will need an operator policy",
    );

    for (const old of [url, "lookup/fn.wasm"])
      expectReport(await compare(`${old} ${granted}`), 0, "1 of 1 the same");
    expect(requests).toBeGreaterThan(2);

    isDown = true;
    expectReport(
      await compare(`${url} ${granted}`),
      2,
      "a request of the new module failed",
    );
  });
});
