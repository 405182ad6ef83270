import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";

import { beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { guest } from "../../../support/guests.js";
import { missingTool } from "../../../support/tools.js";
import { useInProcessWorkspace } from "../../../support/harness/in-process.js";
import {
  NOT_FOR_C,
  REDACTED_BASE64,
  TIME,
  TMP_MANIFEST,
  composition,
  type Recorded,
  withBuckets,
  xr,
} from "../../../support/buckets.js";

const WITH_SECRETS = {
  // A pinned step would be refused for a credential that its module does not require.
  input: { module: { type: "Path", from: "spec.module" } },
  observed: { db: { connectionDetails: { password: REDACTED_BASE64 } } },
  request: {
    credentials: { db: { credentialData: { data: { key: REDACTED_BASE64 } } } },
    desired: {
      resources: {
        login: {
          resource: { kind: "Secret", stringData: { password: "(left out)" } },
        },
      },
    },
  },
  leftOut: [
    "credentials.db",
    "desired.resources.login.resource.stringData",
    "observed.resources.db.connectionDetails",
  ],
};
const SETTINGS = {
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: { name: "settings" },
  data: { size: "large" },
};
const WITH_SETTINGS = {
  spec: { does: "require" },
  request: {
    requiredResources: { settings: { items: [{ resource: SETTINGS }] } },
  },
};
const REGION =
  "bucket (Bucket) | spec.forProvider.region: eu-west-1 → eu-central-1";
const NEEDS_PASSWORD =
  "could not be compared: needs observed.resources.db.connectionDetails, which is redacted or missing: compare exports instead, with --xrs and --observed-resources";
const ROLLBACK_NOTE = expect.stringContaining("note: a rollback deletes");
const UNSET_NOTE = expect.stringContaining("note: a provider usually keeps");

describe.skipIf(missingTool("go"))("cli/module/compare compare", () => {
  const {
    at,
    build,
    compare: runCompare,
    record,
    run,
    write,
  } = withBuckets(useInProcessWorkspace());
  beforeAll(async () => {
    await build("old.wasm", 1);
    await build("new.wasm", 2);
    write("other.wasm", await guest("v1/hello"));
    write("settings.yaml", SETTINGS);
    write("tmp.yaml", TMP_MANIFEST);
    write("db.yaml", { abi: 1, requires: { credentials: ["db"] } });
    write("schema.yaml", {
      abi: 1,
      config: { schema: { required: ["size"] } },
    });
    write("policy.cedar", NOT_FOR_C);
  });

  const compare = (args: string) => runCompare(`old.wasm new.wasm ${args}`);

  it.each<{
    name: string;
    recorded: Recorded;
    args?: string;
    code: number;
    want: string[];
  }>([
    {
      name: "no change for identical responses",
      recorded: {},
      code: 0,
      want: ["the same"],
    },
    {
      name: "changes in each part of a response, with secrets masked",
      recorded: { spec: { does: "rest", region: "eu" } },
      code: 1,
      want: [
        "changes 4 of 6 resources, results, conditions, context",
        "v1 (Topic) | removed",
        "v2 (Topic) | added (team-a/logs-059d27ebf983)",
        REGION,
        "login (Secret) | stringData.password: (secret) → (secret)",
        "results | [0]: warning: version 1 → warning: version 2",
        "conditions | Sized.reason: V1 → V2",
        'context | version: "1" → "2"',
        ROLLBACK_NOTE,
      ],
    },
    {
      name: "changed timestamps with the clocks of both modules set to the recorded time",
      recorded: { spec: { does: "time" } },
      code: 1,
      want: [
        "changes 1 of 3 resources",
        `bucket (Bucket) | spec.forProvider.v1: ${TIME} → (none)`,
        `bucket (Bucket) | spec.forProvider.v2: (none) → ${TIME}`,
        UNSET_NOTE,
      ],
    },
    {
      name: "no change when the two snapshots were taken at different times",
      recorded: { spec: { does: "start" } },
      code: 0,
      want: ["the same"],
    },
    {
      name: "no change for random output, because both modules get the same seed",
      recorded: { spec: { does: "random" } },
      code: 0,
      want: [
        "the same",
        "note | each module is nondeterministic: its responses to the same request differ in bucket (Bucket) spec.forProvider.id",
      ],
    },
    {
      name: "a map iteration order in only one module, alongside a stable change",
      recorded: { spec: { does: "map", region: "eu" } },
      code: 1,
      want: [
        "changes 1 of 3 resources",
        REGION,
        "bucket (Bucket) | spec.forProvider.zones: its value varies only in new",
      ],
    },
    {
      name: "output that varies despite a fixed seed as generated, not as secret-dependent",
      recorded: { ...WITH_SECRETS, spec: { does: "stopwatch" } },
      code: 2,
      want: [
        "inconclusive: no stable field differs",
        "bucket (Bucket) | spec.forProvider.took: unstable, its value varies in old and new",
        "note: --allow-generated accepts the values that both versions generate",
      ],
    },
    {
      name: "no change for secrets that are passed through or unread",
      recorded: WITH_SECRETS,
      code: 0,
      want: ["the same"],
    },
    {
      name: "the redacted secret that a response depends on",
      recorded: { ...WITH_SECRETS, spec: { does: "password", region: "eu" } },
      code: 2,
      want: [NEEDS_PASSWORD, REGION],
    },
    {
      name: "a redacted secret that the module needs to succeed",
      recorded: { ...WITH_SECRETS, spec: { does: "key" } },
      code: 2,
      want: [NEEDS_PASSWORD],
    },
    {
      name: "a redacted credential that the manifest requires",
      recorded: WITH_SECRETS,
      args: "--old-manifest db.yaml --new-manifest db.yaml",
      code: 2,
      want: [
        "could not be compared: needs credentials.db, which is redacted or missing",
      ],
    },
    {
      name: "a redacted spec field as a note with --allow-redacted",
      recorded: {
        spec: { engine: "(left out)" },
        leftOut: ["observed.composite.resource.spec.engine"],
      },
      args: "--allow-redacted",
      code: 0,
      want: [
        "the same",
        "note | compared without observed.composite.resource.spec.engine, which is redacted or missing",
      ],
    },
    {
      name: "no change when the recording contains the required resources",
      recorded: WITH_SETTINGS,
      code: 0,
      want: ["the same"],
    },
    {
      name: "missing required resources as inconclusive",
      recorded: { spec: { does: "require" } },
      code: 2,
      want: [
        'could not be compared: requires "settings" (v1 ConfigMap settings), which the request does not include: pass it with --required-resources, or pass --allow-unmatched if it does not exist',
      ],
    },
    {
      name: "no change for a required resource that does not exist, with --allow-unmatched",
      recorded: { spec: { does: "require" } },
      args: "--allow-unmatched",
      code: 0,
      want: [
        "the same",
        'note | assumed that the cluster has no match for "settings" (v1 ConfigMap settings)',
      ],
    },
    {
      name: "changes after an unmatched requirement, with --allow-unmatched",
      recorded: { spec: { does: "require", region: "eu" } },
      args: "--allow-unmatched",
      code: 1,
      want: [
        "changes 1 of 3 resources",
        REGION,
        expect.stringContaining("assumed"),
      ],
    },
    {
      name: "a newly required resource, without listing resources not yet composed as deleted",
      recorded: { spec: { does: "require-new" } },
      code: 1,
      want: [
        "changes requirements",
        "requirements | resources.settings.apiVersion: (none) → v1",
        "requirements | resources.settings.kind: (none) → ConfigMap",
        "requirements | resources.settings.matchName: (none) → settings",
        expect.stringMatching(
          /^note \| requires "settings" .* --required-resources/u,
        ),
      ],
    },
    {
      name: "changes once --required-resources supplies the required resources",
      recorded: { spec: { does: "require", region: "eu" } },
      args: "--required-resources settings.yaml",
      code: 1,
      want: ["changes 1 of 3 resources", REGION],
    },
    {
      name: "the same failure of the only request as inconclusive",
      recorded: { spec: { does: "fail" }, outcome: "fatal" },
      code: 2,
      want: [
        "could not be compared: both fail for every request, so nothing was composed: no way",
      ],
    },
    {
      name: "a changed failure message",
      recorded: { spec: { does: "fail", region: "" }, outcome: "fatal" },
      code: 1,
      want: [
        "fails for another reason than before",
        "results | [0]: fatal: no way → fatal: spec.region is required",
      ],
    },
    {
      name: "different panic messages even when the request has secrets",
      recorded: { ...WITH_SECRETS, spec: { does: "panic" }, outcome: "failed" },
      code: 1,
      want: [
        expect.stringMatching(/^fails for another reason/u),
        expect.stringMatching(
          /^results .*panic: version 1 → .*panic: version 2$/u,
        ),
        "note | compared without credentials.db, desired.resources.login.resource.stringData, observed.resources.db.connectionDetails, which is redacted or missing",
      ],
    },
    {
      name: "a failure that the new module fixes",
      recorded: { spec: { does: "fail-old" }, outcome: "fatal" },
      code: 1,
      want: [
        "runs, and failed before: no way",
        ...Array(3).fill(expect.stringContaining("| added")),
        ROLLBACK_NOTE,
      ],
    },
    {
      name: "a failure that did not occur in the cluster as inconclusive",
      recorded: { spec: { does: "fail" }, leftOut: ["context.key"] },
      code: 2,
      want: [
        "could not be compared: the old module ran in the cluster, and fails here: no way (redacted or missing: context.key)",
      ],
    },
    {
      name: "a timeout under the limits of the recorded Input",
      recorded: {
        spec: { does: "spin" },
        input: { limits: { timeout: "3s" } },
      },
      code: 1,
      want: [expect.stringMatching(/^fails: .* limits\.timeout .* 3s/u)],
    },
    {
      name: "an Input that the local flags refuse as inconclusive",
      recorded: { input: { limits: { memory: "1Gi" } } },
      code: 2,
      want: [
        "could not be compared: neither module is run: limits.memory 1Gi exceeds the runtime's --module-memory-limit of 512Mi",
      ],
    },
    {
      name: "no change for a module that the XR chose",
      recorded: {
        input: {
          module: { type: "OCI", from: "spec.module" },
          compositionPolicy:
            '@unconfined permit (principal, action == Action::"composeResource", resource in Group::"s3.example.org");',
          configFrom: "spec.config",
          config: { size: 1 },
        },
      },
      args: "--new-manifest schema.yaml",
      code: 0,
      want: ["the same"],
    },
    {
      name: "a new capability that the operator must grant",
      recorded: {},
      args: "--new-manifest tmp.yaml",
      code: 0,
      want: [
        "the same",
        "note: only the new module requires a private /tmp (requires.filesystem.privateTmp): give --sandbox-policy-file to see whether the operator grants it",
      ],
    },
    {
      name: "a new capability that the operator policy refuses",
      recorded: { name: "team-c/logs" },
      args: "--new-manifest tmp.yaml --sandbox-policy-file policy.cedar",
      code: 1,
      want: [
        expect.stringMatching(
          /^fails: .*\(requires\.filesystem\.privateTmp\), .* operator policy .* does not permit/u,
        ),
      ],
    },
  ])("reports $name", async ({ recorded, args = "", code, want }) => {
    record("one.json", recorded);

    const ended = await compare(`--requests one.json ${args}`);

    expect(
      ended.lines
        .slice(0, -1)
        .filter((line) => !line.includes("has no manifest"))
        .map((line) => line.replace(/^XBucket\S+ \| /u, "")),
      ended.stderr,
    ).toEqual(want);
    expect(ended.code).toBe(code);
  });

  it("opens no connection in compare or explain, even when egress is granted", async () => {
    let connections = 0;
    const server = createServer((socket) => {
      connections += 1;
      socket.end("HTTP/1.1 204 No Content\r\n\r\n");
    }).listen(0, "127.0.0.1");
    onTestFinished(() => void server.close());
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    write("calls.yaml", {
      abi: 1,
      requires: {
        egress: {
          http: [{ host: "127.0.0.1", scheme: "http", port, methods: ["GET"] }],
        },
      },
    });
    write(
      "open.cedar",
      `permit (principal, action == Action::"grantEgress", resource);\npermit (principal, action == Action::"dialAddress", resource) when { context.ip.isLoopback() };`,
    );
    record("one.json", {
      spec: { does: "call", url: `http://127.0.0.1:${port}/?key=hunter2` },
      input: {
        module: { type: "Path", path: "old.wasm", manifestPath: "calls.yaml" },
      },
    });
    const policy = "--sandbox-policy-file open.cedar";
    const manifests = "--old-manifest calls.yaml --new-manifest calls.yaml";

    for (const args of ["", manifests, `${manifests} ${policy}`])
      expect(await compare(`--requests one.json ${args}`)).toMatchObject({
        code: 2,
        lines: [
          `XBucket/team-a/logs | could not be compared: calls 127.0.0.1:${port}: --allow-egress sends such requests`,
          "0 of 1 the same, 1 could not be compared",
        ],
      });
    const explained = await run(
      `module explain one.json --module-dir . ${policy}`,
    );
    expect(explained.stdout).toContain(
      `127.0.0.1:${port}: not sent during a replay`,
    );
    expect(connections).toBe(0);

    await run(
      `module run old.wasm --request one.json --manifest calls.yaml ${policy}`,
    );
    expect(connections).toBe(1);
  });

  it.each([
    {
      name: "--required-resources lacks a required resource",
      recorded: { spec: { does: "require" } },
      args: "--required-resources unrelated.yaml",
      code: 2,
      want: 'requires "settings"',
    },
    {
      name: "both modules fail on a request that succeeded in the cluster",
      recorded: { spec: { does: "fail" }, module: "other.wasm" },
      args: "--module other.wasm",
      code: 2,
      want: "fails here: no way",
    },
    {
      name: "a module file without a manifest runs without credentials",
      recorded: WITH_SECRETS,
      args: "",
      code: 0,
      want: "the old module has no manifest, so it does not get credentials.db",
    },
    {
      name: "a pinned step is refused, because a module file has no manifest",
      recorded: { ...WITH_SECRETS, input: {} },
      args: "",
      code: 2,
      want: "if it has one in the cluster, give --old-manifest",
    },
    {
      name: "a credential lacks a required key",
      recorded: WITH_SECRETS,
      args: "--new-manifest env.yaml",
      code: 1,
      want: 'has no key "other"',
    },
  ])("reports the cause when $name", async ({ recorded, args, code, want }) => {
    write("unrelated.yaml", { ...SETTINGS, metadata: { name: "unrelated" } });
    write("env.yaml", {
      abi: 1,
      requires: {
        env: [{ name: "KEY", fromCredential: { name: "db", key: "other" } }],
      },
    });
    record("one.json", recorded);

    const ended = await compare(`--requests one.json ${args}`);

    expect([ended.code, ended.stdout]).toEqual([
      code,
      expect.stringContaining(want),
    ]);
  });

  it("module run uses the required resources in a recording", async () => {
    record("one.json", WITH_SETTINGS);

    const { stdout } = await run("module run old.wasm --request one.json");

    expect(stdout).toContain("size: large");
  });

  describe("with recordings from several pods", () => {
    beforeAll(() => {
      const stale = { time: "2026-12-01T00:00:00Z", spec: { region: "" } };
      record(
        "pods/a.jsonl",
        { name: "b/two", spec: { region: "eu" } },
        { name: "a/one", ...stale },
      );
      record(
        "pods/b.jsonl",
        { name: "b/two", ...stale },
        { name: "a/one" },
        { name: "c/other", module: "other.wasm" },
      );
      // UTF-16 with CRLF, as PowerShell's `>` writes it.
      const text = readFileSync(at("pods/b.jsonl"), "utf8");
      write(
        "pods/b.jsonl",
        Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le"),
      );
      write("cut.jsonl", text.slice(0, 100));
      write("empty.jsonl", "");
    });

    it.each([
      ["pods", "a directory"],
      ["pods/b.jsonl --requests pods/a.jsonl", "several files"],
    ])("uses the newest requests of the old module from $1", async (args) => {
      expect((await compare(`--requests ${args}`)).lines).toEqual([
        "XBucket/a/one | the same",
        "XBucket/b/two | changes 1 of 3 resources",
        REGION,
        "1 of 2 the same, 1 changed. Resources: update 1",
      ]);
    });

    it("selects requests by --module, and exits with 2 for a truncated recording", async () => {
      expect(
        await compare(
          "--requests pods --requests cut.jsonl --module other.wasm",
        ),
      ).toMatchObject({
        code: 2,
        lines: [
          expect.stringContaining(
            "cut.jsonl, line 1 | could not be compared: expected JSON",
          ),
          "XBucket/c/other | the same",
          "1 of 2 the same, 1 could not be compared",
        ],
      });
    });

    it("prints JSON for the XR selected by --only", async () => {
      const { stdout } = await compare(
        "--requests pods --only xbucket/b/two --output json",
      );

      const digest: unknown = expect.stringMatching(/^sha256:/u);
      expect(JSON.parse(stdout)).toEqual({
        old: { name: "old.wasm", digest },
        new: { name: "new.wasm", digest },
        summary: {
          total: 1,
          same: 0,
          changed: 1,
          fails: 0,
          recovers: 0,
          unknown: 0,
          effects: { create: 0, update: 1, "leave behind": 0, delete: 0 },
          deletedKinds: {},
        },
        notes: [],
        requests: [
          {
            resource: "XBucket/b/two",
            verdict: "changed",
            reason: null,
            notes: [],
            effects: [
              {
                action: "update",
                name: "bucket",
                kind: "Bucket",
                object: "",
                detail: "",
              },
            ],
            differences: [
              {
                part: "resource",
                name: "bucket",
                kind: "Bucket",
                field: "spec.forProvider.region",
                change: "changed",
                old: "eu-west-1",
                new: "eu-central-1",
              },
            ],
          },
        ],
      });
    });

    it.each([
      [
        "new.wasm old.wasm --requests pods",
        /no recorded request ran new.wasm .*they ran old.wasm \(sha256:.*other.wasm \(.*--module/u,
        "no recorded request ran the old module",
      ],
      [
        "old.wasm new.wasm --requests pods --module x",
        /ran "x", expected old.wasm, other.wasm/u,
        "--module matches no recorded module",
      ],
      [
        "old.wasm new.wasm --requests pods --only one",
        /--only: .*XBucket\/a\/one, XBucket\/b\/two/u,
        "--only matches no XR",
      ],
      [
        "old.wasm new.wasm --requests empty.jsonl",
        /no request is recorded in empty.jsonl/u,
        "the recording is empty",
      ],
      [
        "old.wasm new.wasm --requests nowhere",
        /--requests: cannot read "nowhere"/u,
        "the --requests path does not exist",
      ],
      [
        "old.wasm ./none.wasm --requests pods",
        /none.wasm: no such file/u,
        "the new module file is missing",
      ],
      [
        "old.wasm policy.cedar --requests pods",
        /module policy.cedar/u,
        "the new module is not WebAssembly",
      ],
      [
        "policy.cedar new.wasm --requests pods --module old.wasm",
        /module policy.cedar/u,
        "the old module is not WebAssembly",
      ],
      [
        "old.wasm new.wasm --xrs pods",
        /both --xrs and --composition/u,
        "--xrs is given without --composition",
      ],
      [
        "old.wasm new.wasm --requests pods --xrs pods",
        /cannot be used with/u,
        "--xrs is combined with --requests",
      ],
    ])("exits with 2 and an error message when $2", async (args, want) => {
      const ended = await run(`module compare ${args}`);

      expect(ended).toMatchObject({ code: 2, stdout: "" });
      expect(ended.stderr).toMatch(want);
    });
  });

  describe("without a recording", () => {
    const compareXrs = (steps: object, items: readonly object[], args = "") => {
      write("composition.yaml", steps);
      for (const half of [0, 1])
        write(`xrs/${half}.yaml`, {
          apiVersion: "v1",
          kind: "List",
          items: items.filter((_, nth) => nth % 2 === half),
        });
      return compare(`--xrs xrs --composition composition.yaml ${args}`);
    };

    it("passes the step its config, earlier steps' desired state and the XR's observed resources", async () => {
      const owned = (name: string) => ({
        ...SETTINGS,
        metadata: {
          annotations: {
            "crossplane.io/composition-resource-name": `of-${name}`,
          },
          ownerReferences: [{ uid: `uid-${name}`, controller: true }],
        },
      });
      write("observed.yaml", {
        apiVersion: "v1",
        kind: "List",
        items: [owned("else"), owned("one")],
      });

      const { lines } = await compareXrs(
        composition({
          foreign: null,
          first: { module: { type: "Path", path: "new.wasm" } },
          second: { config: { size: 3 } },
        }),
        [
          xr("a/one", { does: "given" }),
          xr("a/else", { crossplane: { compositionRef: { name: "else" } } }),
        ],
        "--observed observed.yaml",
      );

      expect(lines.slice(2)).toEqual([
        "bucket (Bucket) | spec.forProvider.v2: (none) → map[size:3] acl of-one map[]",
        expect.stringContaining('the existing resource "of-one"'),
        expect.stringContaining(
          'the step "foreign" uses another function and was not run',
        ),
        expect.stringMatching(/skipped.*select another: XBucket\/a\/else$/u),
        UNSET_NOTE,
        "0 of 1 the same, 1 changed. Resources: update 1",
      ]);
    });

    it("compares only the XRs that choose the old module", async () => {
      const { lines } = await compareXrs(
        composition({
          chosen: { module: { type: "Path", from: "spec.module" } },
        }),
        [
          xr("a/one", { module: "old.wasm" }),
          xr("a/two", { module: "other.wasm" }),
          xr("a/none"),
        ],
      );

      expect(lines).toEqual([
        "XBucket/a/one | the same",
        expect.stringMatching(/skipped.*: XBucket\/a\/none, XBucket\/a\/two$/u),
        "1 of 1 the same",
      ]);
    });

    it("notes that it assumes the only step runs the old module when its module cannot be read", async () => {
      const { stdout } = await compareXrs(
        composition({ a: { module: { type: "Path", path: "gone.wasm" } } }),
        [xr("a/one")],
      );

      expect(stdout).toContain(
        'gone.wasm of the step "a" is assumed to be the old module',
      );
    });

    it("requires --step when two steps run the module", async () => {
      const given = [
        composition({ a: {}, b: {} }),
        [xr("a/one", { does: "given" })],
      ] as const;

      expect((await compareXrs(...given)).stderr).toContain(
        'got "a", "b": choose one with --step',
      );
      expect((await compareXrs(...given, "--step c")).stderr).toContain(
        '--step: expected "a", "b", got "c"',
      );
      expect(
        (await compareXrs(...given, "--step a --context stage=live")).stdout,
      ).toContain("map[stage:live]");
    });

    it("exits with 2 when a credential, an earlier step's module or any XR is missing", async () => {
      const credentials = [
        {
          name: "db",
          source: "Secret",
          secretRef: { name: "db", namespace: "a" },
        },
      ];
      const ended = [
        await compareXrs(
          composition({ a: {} }, { credentials }),
          [xr("a/one")],
          "--new-manifest db.yaml",
        ),
        await compareXrs(
          composition({
            a: { module: { type: "Path", path: "gone.wasm" } },
            b: {},
          }),
          [xr("a/one")],
        ),
        await compareXrs(composition({ a: {} }), []),
      ];

      expect(
        ended.map(({ code, stdout, stderr }) => [code, stdout + stderr]),
      ).toEqual([
        [2, expect.stringContaining("needs credentials.db")],
        [
          2,
          expect.stringContaining('could not be compared: pipeline step "a"'),
        ],
        [2, expect.stringContaining("--xrs: expected composite resources")],
      ]);
    });
  });
});
