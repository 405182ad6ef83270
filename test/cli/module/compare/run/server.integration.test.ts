import { randomBytes, randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { createServer as createTlsServer } from "node:tls";

import type { JsonObject } from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { customSection } from "../../../../../sdk/typescript/builder/sections.js";
import {
  type RunFunctionRequest,
  Severity,
} from "../../../../../src/gen/run_function_pb.js";
import { missingTool } from "../../../../support/tools.js";
import { type Script, serveFunction } from "../../../function-server.js";
import { serve } from "../compared-server.js";
import { useInProcessWorkspace } from "../../../../support/harness/in-process.js";
import {
  REDACTED_BASE64,
  composition,
  inputOf,
  withBuckets,
  xr,
} from "../../../../support/buckets.js";

const OWN_INPUT = {
  apiVersion: "example.org/v1",
  kind: "Sizes",
  size: "large",
};
const XRS = "--xrs xr.yaml --composition composition.yaml";

/** The response of version 1 of `test/guests/go-buckets`, with more fields in its bucket. */
function buckets(request: RunFunctionRequest, more: JsonObject = {}) {
  const resource = (kind: string, fields = {}) => ({
    resource: { apiVersion: "s3.example.org/v1", kind, ...fields },
  });
  const spec = { forProvider: { region: "us-east-1", ...more } };
  return {
    desired: {
      resources: {
        ...request.desired?.resources,
        policy: resource("BucketPolicy"),
        bucket: resource("Bucket", { spec }),
        acl: resource("BucketACL"),
      },
    },
  };
}

/** An ID like that of the module: Go's `rand.Text`, followed by `rand.Int`. */
function randomId() {
  const text = Array.from(
    randomBytes(26),
    (byte) => "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"[byte % 32],
  );
  return `${text.join("")}${randomBytes(8).readBigUInt64BE() >> 1n}`;
}

function fatal(message: string) {
  return { results: [{ severity: Severity.FATAL, message }] };
}

function requestOf(spec = {}, more = {}) {
  return { observed: { composite: { resource: xr("a/b", spec) } }, ...more };
}

/** A Composition that is not switched to function-wasm. Each step is `[name, function, fields]`. */
function unedited(...steps: [string, string, object?][]) {
  const { spec, ...rest } = composition({});
  const pipeline = steps.map(([step, name, fields]) => ({
    step,
    functionRef: { name },
    ...fields,
  }));
  return { ...rest, spec: { ...spec, pipeline } };
}

describe.skipIf(missingTool("go"))(
  "cli/module/compare/run compare with a server",
  () => {
    const { at, build, compare, record, run, write } = withBuckets(
      useInProcessWorkspace(),
    );
    beforeAll(async () => {
      await build("old.wasm", 1);
      write("xr.yaml", xr("a/b", { sizes: OWN_INPUT }));
      write("request.json", requestOf());
      write("granted.yaml", { abi: 1, requires: { credentials: ["login"] } });
      write("login.yaml", {
        apiVersion: "v1",
        kind: "Secret",
        metadata: { namespace: "a", name: "login" },
        stringData: { password: "hunter2-of-the-step" },
      });
    });

    it.each<{
      name: string;
      does?: string;
      script: Script;
      code: number;
      want: string[];
    }>([
      {
        name: "no change for equal responses",
        script: (request) => buckets(request),
        code: 0,
        want: ["the same"],
      },
      {
        name: "a random value of another length, without printing it",
        does: "random",
        script: (request) =>
          buckets(request, { id: `hunter2-${randomUUID()}` }),
        code: 1,
        want: [
          "changes 1 of 3 resources",
          expect.stringMatching(
            /id: its generated values differ in (?:length|constant text)$/u,
          ),
        ],
      },
      {
        name: "a stable difference beside an unstable field",
        does: "random",
        script: (request) => buckets(request, { id: randomId(), region: "x" }),
        code: 1,
        want: [
          "changes 1 of 3 resources",
          "bucket (Bucket) | spec.forProvider.region: x → us-east-1",
          "bucket (Bucket) | spec.forProvider.id: unstable, its value varies in old and new",
          "note: --allow-generated accepts the values that both versions generate",
        ],
      },
      {
        name: "a field that first changes after many calls",
        script: (request, call) =>
          buckets(request, { region: call < 20 ? "monday" : "tuesday" }),
        code: 1,
        want: [
          "changes 1 of 3 resources",
          "bucket (Bucket) | spec.forProvider.region: its value varies only in old",
        ],
      },
      {
        name: "a value that each side computes once at startup as unstable",
        does: "start",
        script: (request) => buckets(request, { started: "2026-01-01" }),
        code: 2,
        want: [
          "inconclusive: no stable field differs",
          "bucket (Bucket) | spec.forProvider.started: unstable, its value varies between starts of new",
        ],
      },
      {
        name: "a failure of only the module",
        does: "fail",
        script: (request) => buckets(request),
        code: 1,
        want: ["fails: no way"],
      },
      {
        name: "an equal failure for a fatal result of both",
        does: "fail",
        script: () => fatal("no way"),
        code: 2,
        want: [
          "could not be compared: both fail for every request, so nothing was composed: no way",
        ],
      },
      {
        name: "an equal failure for a gRPC error that the module returns as a fatal result",
        does: "fail",
        script: () => ({ code: status.UNKNOWN, details: "no way" }),
        code: 2,
        want: [
          "could not be compared: both fail for every request, so nothing was composed: no way",
        ],
      },
      {
        name: "an inconclusive result for a gRPC error with another message",
        does: "fail",
        script: () => ({ code: status.INTERNAL, details: "nil map" }),
        code: 2,
        want: [
          "could not be compared: both fail, with different messages: old: gRPC status INTERNAL: nil map; new: no way",
        ],
      },
      {
        name: "an inconclusive result for a server that fails in only some calls",
        script: (request, call) =>
          call === 2 ? fatal("busy") : buckets(request),
        code: 2,
        want: [
          "could not be compared: the old version fails in only some calls: busy",
        ],
      },
    ])("reports $name", async ({ code, does = "", script, want }) => {
      const { url } = await serve(script);
      write("case.json", requestOf({ does }));

      const ended = await compare(`${url} old.wasm --requests case.json`);

      const [verdict, ...details] = want;
      expect(ended.lines.slice(0, -1)).toEqual([
        `case.json | ${verdict}`,
        ...details,
      ]);
      expect(ended.code).toBe(code);
    });

    it("warns about a saved warm-up request only if a server would discard it", async () => {
      write("random.yaml", xr("a/b", { does: "random" }));
      const save = async (file) =>
        (await run(`module run old.wasm --xr ${file} --save-request w.json`))
          .stderr;

      expect(await save("random.yaml")).toMatch(
        /warning: .* discard .* random bytes/u,
      );
      expect(await save("xr.yaml")).not.toContain("discard");
    });

    it.each([
      ["none", true, false],
      ["used", false, false],
      ["discarded", false, true],
    ])(
      "advises on a warm-up that the build has marked as %s",
      async (state, hasAdvice, hasNote) => {
        const { url } = await serve(buckets);
        const marker = customSection("wasmfn.warm-up", state);
        write(
          "marked.wasm",
          Buffer.concat([readFileSync(at("old.wasm")), marker]),
        );
        write("case.json", requestOf({ does: "" }));

        const { stdout, stderr } = await run(
          `module compare ${url} marked.wasm --requests case.json`,
        );

        expect(stderr.includes("--save-request")).toBe(hasAdvice);
        expect((stdout + stderr).includes("build discarded")).toBe(hasNote);
      },
    );

    it("lists unstable fields in JSON and markdown, also for two servers", async () => {
      const { url } = await serve((request) =>
        buckets(request, { id: randomUUID() }),
      );
      const args = `${url} ${url} --requests request.json --output`;

      const json = await compare(`${args} json`);
      const markdown = await compare(`${args} markdown`);

      expect(JSON.parse(json.stdout)).toMatchObject({
        old: { name: url, digest: null },
        summary: { total: 1, unknown: 1, unstable: 1 },
        requests: [
          {
            verdict: "unknown",
            differences: [],
            unstable: [
              {
                part: "resource",
                name: "bucket",
                kind: "Bucket",
                field: "spec.forProvider.id",
                varies: "value",
                sides: ["old", "new"],
              },
            ],
          },
        ],
      });
      expect(markdown.stdout).toContain(
        "1 inconclusive only in unstable fields",
      );
      expect(markdown.stdout).toContain("`spec.forProvider.id: unstable,");
    });

    describe("with a Composition", () => {
      const credentials = [
        {
          name: "login",
          source: "Secret",
          secretRef: { namespace: "a", name: "login" },
        },
      ];

      it("sends the server the same request as render, and the module the input as its config", async () => {
        const server = await serve((request) => buckets(request));
        write("given.yaml", xr("a/b", { does: "given" }));
        write(
          "composition.yaml",
          unedited(["own", "theirs", { input: OWN_INPUT, credentials }]),
        );
        const more = "--function-credentials login.yaml --context-values a=1";
        await run(
          `render given.yaml composition.yaml --target 127.0.0.1:${server.port} ${more}`,
        );

        const { stdout } = await compare(
          `${server.url} old.wasm --xrs given.yaml --composition composition.yaml --new-manifest granted.yaml ${more}`,
        );

        const [rendered, ...compared] = server.requests;
        expect(rendered?.input).toEqual(OWN_INPUT);
        expect(compared.length).toBeGreaterThan(1);
        for (const request of compared) expect(request).toEqual(rendered);
        expect(stdout).toContain("kind:Sizes size:large");
      });

      it.each([
        { name: "config", input: { config: OWN_INPUT }, want: OWN_INPUT },
        {
          name: "configFrom",
          input: { configFrom: "spec.sizes" },
          want: OWN_INPUT,
        },
        { name: "no config", input: {}, want: undefined },
      ])(
        "sends the server the input of a switched step with $name",
        async ({ input, want }) => {
          const server = await serve((request) => buckets(request));
          write("composition.yaml", composition({ own: input }));

          const { code, stderr } = await compare(
            `old.wasm ${server.url} ${XRS}`,
          );

          expect(code, stderr).toBe(0);
          expect(server.requests).not.toEqual([]);
          for (const request of server.requests)
            expect(request.input).toEqual(want);
        },
      );

      it("compares every step that calls the function, after running the earlier ones", async () => {
        const server = await serve((request) =>
          buckets(request, request.input ? { size: "large" } : {}),
        );
        write(
          "composition.yaml",
          unedited(
            ["first", "theirs"],
            ["second", "theirs", { input: OWN_INPUT }],
            ["ready", "auto-ready"],
          ),
        );

        const unnamed = await compare(`${server.url} old.wasm ${XRS}`);
        const all = await compare(
          `${server.url} old.wasm ${XRS} --function theirs`,
        );
        const one = await compare(`${server.url} old.wasm ${XRS} --step first`);

        expect(unnamed.code).toBe(2);
        expect(unnamed.stderr).toContain(
          'choose "theirs", "auto-ready" with --function',
        );
        expect(all.lines.slice(0, 2)).toEqual([
          "XBucket/a/b (step first) | the same",
          "XBucket/a/b (step second) | changes 1 of 3 resources",
        ]);
        const second = server.requests.find(({ input }) => input !== undefined);
        expect(second?.desired?.resources).toHaveProperty("bucket");
        expect(one.code).toBe(0);
        expect(one.stdout).toContain(
          'the step "second" calls the same function, and was not compared',
        );
      });

      it("compares the XRs of every Composition that calls the function", async () => {
        const server = await serve((request) => buckets(request));
        for (const [kind, name] of [
          ["XA", "theirs"],
          ["XB", "theirs"],
          ["XC", "other"],
        ] as const) {
          const one = unedited([`compose-${kind}`, name]);
          one.spec.compositeTypeRef.kind = kind;
          write(`apis/${kind}/composition.yaml`, {
            ...one,
            metadata: { name: kind.toLowerCase() },
          });
          write(`xrs/${kind}.yaml`, { ...xr("a/b"), kind });
        }

        const { code, lines } = await compare(
          `${server.url} old.wasm --xrs xrs --composition apis --function theirs`,
        );

        expect(lines).toEqual([
          "XA/a/b | the same",
          "XB/a/b | the same",
          'note: skipped because their Composition has no step that calls "theirs": XC/a/b',
          "2 of 2 the same",
        ]);
        expect(code).toBe(0);
      });

      it("supplies the resources that the server requires", async () => {
        const settings = { apiVersion: "v1", kind: "ConfigMap" };
        const match = { case: "matchName", value: "settings" } as const;
        const requirements = {
          resources: { settings: { ...settings, match } },
        };
        const server = await serve((request) => {
          const data =
            request.requiredResources["settings"]?.items[0]?.resource?.["data"];
          return {
            requirements,
            ...(data && buckets(request, { settings: data })),
          };
        });
        write("settings.yaml", {
          ...settings,
          metadata: { name: "settings" },
          data: { a: "b" },
        });
        write("require.yaml", xr("a/b", { does: "require" }));
        write("composition.yaml", unedited(["own", "theirs"]));
        const args = `${server.url} old.wasm --xrs require.yaml --composition composition.yaml`;

        expect(await compare(args)).toMatchObject({
          code: 2,
          stdout: expect.stringContaining('"settings" (v1 ConfigMap settings)'),
          stderr: expect.stringContaining(
            "--required-resources:\nkubectl get configmap --all-namespaces --output yaml\n",
          ),
        });
        expect((await compare(`${args} -e settings.yaml`)).code).toBe(0);
        expect(server.requests.at(-1)?.requiredResources).toHaveProperty(
          "settings",
        );
      });

      it("needs the step's credentials, and does not print them", async () => {
        const server = await serve((request) =>
          fatal(
            `cannot log in with hunter2-of-the-step (${Object.keys(request.credentials).join()})`,
          ),
        );
        write("composition.yaml", unedited(["own", "theirs", { credentials }]));

        const without = await compare(`old.wasm ${server.url} ${XRS}`);
        const given = await compare(
          `old.wasm ${server.url} ${XRS} --old-manifest granted.yaml --function-credentials login.yaml`,
        );

        expect(without.code).toBe(2);
        expect(without.stdout).toContain("needs credentials.login");
        expect(given.stdout).toContain(
          "fails: cannot log in with (redacted) (login)",
        );
      });

      const secret = "hunter2-of-the-step";
      const requiring = (value) => {
        const match = { case: "matchName", value };
        const key = { apiVersion: "v1", kind: "Secret", namespace: "a", match };
        return { requirements: { resources: { key } } };
      };
      const copying = (request) => buckets(request, { region: [secret] });

      it.each([
        ["a list", "own", { credentials }, copying],
        ["a selector", "own", { credentials }, () => requiring(secret)],
        ["a selector", "earlier", { credentials }, () => requiring(secret)],
        ["an error", "earlier", { credentials }, () => fatal(secret)],
        [
          "a field, from a required Secret,",
          "own",
          {},
          (request) => ({ ...requiring("login"), ...copying(request) }),
        ],
      ])("redacts a secret in %s of the %s step", async (...row) => {
        const [, step, fields, script] = row;
        const { url } = await serve(script);
        const steps = [[step, "theirs", fields]];
        if (step !== "own") steps.push(["own", "theirs"]);
        write("composition.yaml", unedited(...steps));
        const manifest =
          step === "own" && "credentials" in fields
            ? "--new-manifest granted.yaml"
            : "";

        const { stderr, stdout } = await compare(
          `${url} old.wasm ${XRS} --step own -e login.yaml ${manifest}`,
        );

        expect(stdout).toMatch(/\((?:secret|redacted)\)/u);
        expect(stdout + stderr).not.toContain(secret);
      });
    });

    it("replays a recording without the pull credential, and finds a dependency on a redacted value", async () => {
      const server = await serve((request) => {
        const { length = 0 } =
          request.observed?.resources["db"]?.connectionDetails["password"] ??
          {};
        return buckets(request, length > 20 ? { length } : {});
      });
      const oci = { ref: "example.org/buckets:v1", credentials: "pull" };
      record(
        "recorded.jsonl",
        {
          name: "a/plain",
          input: { config: OWN_INPUT, module: { type: "OCI", oci } },
          request: { credentials: { pull: { credentialData: {} } } },
        },
        {
          name: "a/secret",
          observed: {
            db: { connectionDetails: { password: REDACTED_BASE64 } },
          },
          leftOut: ["observed.resources.db.connectionDetails"],
        },
      );

      const { lines } = await compare(
        `${server.url} old.wasm --requests recorded.jsonl`,
      );

      expect(lines[1]).toBe("XBucket/a/plain | the same");
      expect(lines[0]).toContain(
        "needs observed.resources.db.connectionDetails",
      );
      expect(server.requests[0]?.input).toEqual(OWN_INPUT);
      expect(server.requests[0]?.credentials).toEqual({});
    });

    it("reads a directory of plain requests, and reports those that it cannot use", async () => {
      const server = await serve((request) => buckets(request));
      write("plain/own.json", requestOf({}, { input: OWN_INPUT }));
      write("plain/redacted.json", requestOf({ key: "(left out)" }));
      write("plain/truncated.json", '{"observed":');
      write(
        "plain/warmup.json",
        requestOf(
          {},
          { input: inputOf({ module: undefined, config: OWN_INPUT }) },
        ),
      );
      write("plain/xr.json", xr("a/b"));

      const { code, lines } = await compare(
        `${server.url} old.wasm --requests plain`,
      );

      expect(lines).toEqual([
        expect.stringMatching(/^plain\/redacted.json .* --allow-redacted$/u),
        expect.stringMatching(/^plain\/truncated.json .* expected JSON/u),
        expect.stringMatching(/^plain\/xr.json .* of kind "XBucket"$/u),
        "plain/own.json | the same",
        "plain/warmup.json | the same",
        "2 of 5 the same, 3 could not be compared",
      ]);
      expect(code).toBe(2);
      expect(server.requests.at(0)?.input).toEqual(OWN_INPUT);
      expect(server.requests.at(-1)?.input).toEqual(OWN_INPUT);
    });

    it.each([
      { restarts: true, want: "| the same" },
      {
        restarts: false,
        want: "has not restarted since it closed the connection during crash/1.json",
      },
    ])(
      "names the request that crashes the server (restarts: $restarts)",
      async ({ restarts, want }) => {
        let restarted: Promise<{ close(): Promise<void> } | null> | undefined;
        const server = await serve((request) => {
          restarted = server
            .close()
            .then(() =>
              restarts
                ? serveFunction((next) => buckets(next), "v1", server.port)
                : null,
            );
          return buckets(request);
        });
        onTestFinished(async () => (await restarted)?.close());
        write("crash/1.json", requestOf());
        write("crash/2.json", requestOf());

        const { code, lines } = await compare(
          `${server.url} old.wasm --requests crash`,
        );

        expect(lines[0]).toMatch(/^crash\/1.json .* probably crashed/u);
        expect(lines[1]).toContain(want);
        expect(code).toBe(2);
      },
    );

    it("prints one error for a server that uses TLS, is not running or is not a function", async () => {
      const tls = createTlsServer().listen(0, "127.0.0.1");
      await once(tls, "listening");
      const url = `grpc://127.0.0.1:${(tls.address() as AddressInfo).port}`;
      const other = await serve(() => ({
        code: status.UNIMPLEMENTED,
        details: "",
      }));
      const refusal = async (args: string) => {
        const { code, stderr, stdout } = await compare(
          `${args} old.wasm --requests request.json`,
        );
        expect({ code, stdout }).toEqual({ code: 2, stdout: "" });
        return stderr;
      };
      const cannotConnect = `module compare: <old>: cannot connect to ${url}: expected a function's server that was started with --insecure, because TLS is not supported (see docs/migration.md#a-server-without-the-insecure-flag)\n`;

      expect(await refusal(url)).toBe(cannotConnect);
      await once(tls.close(), "close");
      expect(await refusal(url)).toContain("nothing listens on 127.0.0.1:");
      expect(await refusal(other.url)).toContain("does not serve RunFunction");
      for (const address of ["grpc://127.0.0.1", "127.0.0.1:9443"])
        expect(await refusal(address)).toContain("expected grpc://host:port");
      expect(await refusal(`--old-manifest m.yaml ${url}`)).toContain(
        "a server has no manifest",
      );
    });
  },
);
