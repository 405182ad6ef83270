import { fromBinary } from "@bufbuild/protobuf";
import { describe, expect, it } from "vitest";

import { EngineError } from "../../src/engine/index.js";
import type { CallOutcome } from "../../src/function/run-function.js";
import {
  RunFunctionResponseSchema,
  Severity,
} from "../../src/gen/run_function_pb.js";
import {
  LoaderError,
  type Loader,
  type PullContext,
} from "../../src/loader/index.js";
import type { ModuleSource, RedirectPolicy } from "../../src/common/ports.js";
import {
  fakeEngine,
  fakeLoader,
  greeterInput,
  openScope,
  pipelineAround,
  recordingLogger,
  requestBytes,
  responseBytes,
  testAdmission,
  withoutDebug,
} from "./fixtures.js";

const okResponse = responseBytes({ meta: { tag: "own" } });
const okEngine = () => fakeEngine(() => Promise.resolve(okResponse));

function bytesOf(outcome: CallOutcome): Uint8Array {
  if (outcome.kind !== "response") throw new Error(`got ${outcome.kind}`);
  return outcome.bytes;
}

function decode(outcome: CallOutcome) {
  return fromBinary(RunFunctionResponseSchema, bytesOf(outcome));
}

/** A {@link fakeLoader} whose result has these fields overridden. */
function loaderWith(
  found: Partial<Awaited<ReturnType<Loader["resolve"]>>>,
): Loader {
  const loader = fakeLoader();
  return {
    ...loader,
    async resolve(...args) {
      return { ...(await loader.resolve(...args)), ...found };
    },
  };
}

/** A loader that records the source and pull context of each call. */
function recordingLoader() {
  const loader = fakeLoader();
  const calls: { source: ModuleSource; context: PullContext }[] = [];
  return {
    ...loader,
    calls,
    resolve(...args: Parameters<Loader["resolve"]>) {
      const [source, context] = args;
      calls.push({ source, context });
      return loader.resolve(...args);
    },
  };
}

describe("function/run-function loader results", () => {
  const text = "ghcr.io/a/b:v1: no response; using sha256:0";
  let deliveredCount = 0;
  const warning = {
    text,
    markReported() {
      deliveredCount += 1;
    },
  };

  it("marks the loader's warning as delivered only when a response includes it", async () => {
    const loader = loaderWith({ warning });
    const trap = new EngineError("run-trap", "it trapped");
    const failing = fakeEngine(() => Promise.reject(trap));
    deliveredCount = 0;

    await pipelineAround(failing, { loader })(requestBytes(), openScope());
    expect(deliveredCount).toBe(0);
    await pipelineAround(okEngine(), { loader })(requestBytes(), openScope());

    expect(deliveredCount).toBe(1);
  });

  it("appends the loader's warning after the module's results and changes nothing else", async () => {
    const own = responseBytes({
      meta: { tag: "own" },
      desired: { resources: { kept: { ready: 1 } } },
      results: [{ severity: Severity.NORMAL, message: "greeted" }],
    });
    const engine = fakeEngine(() => Promise.resolve(own));
    const run = pipelineAround(engine, { loader: loaderWith({ warning }) });

    const outcome = await run(requestBytes(), openScope());

    expect(bytesOf(outcome).subarray(0, own.length)).toEqual(Buffer.from(own));
    expect(decode(outcome)).toMatchObject({
      meta: { tag: "own" },
      desired: { resources: { kept: { ready: 1 } } },
      results: [
        { severity: Severity.NORMAL, message: "greeted" },
        { severity: Severity.WARNING, message: text },
      ],
    });
  });

  it("adds the tag and --ttl to a response without meta when there is a warning", async () => {
    const engine = fakeEngine(() => Promise.resolve(new Uint8Array()));
    const run = pipelineAround(engine, { loader: loaderWith({ warning }) });

    const { meta, results } = decode(await run(requestBytes(), openScope()));

    expect(meta).toMatchObject({ tag: "a-tag", ttl: { seconds: 60n } });
    expect(results).toMatchObject([{ message: text }]);
  });

  const none = { seconds: 0n, nanos: 0 };
  const refusal = new LoaderError(
    "access-unproven",
    "cannot resolve module: module OCI ghcr.io/a/b:v1: it is in the cache",
    { detail: "which credential it was" },
  );

  it.each([
    {
      name: "resolving the module",
      loader: {
        ...fakeLoader(),
        resolve: () => Promise.reject(refusal),
      },
      engine: okEngine(),
    },
    {
      name: "reading the module manifest",
      loader: loaderWith({ readModuleManifest: () => Promise.reject(refusal) }),
      engine: okEngine(),
    },
    {
      name: "loading the module's bytes",
      loader: loaderWith({ warning }),
      engine: { ...okEngine(), load: () => Promise.reject(refusal) },
    },
  ])(
    "returns a loader error from $name as a fatal result with TTL 0",
    async ({ loader, engine }) => {
      const { logger, lines } = recordingLogger();
      const run = pipelineAround(engine, { loader, logger });

      const response = decode(await run(requestBytes(), openScope()));

      expect(response.results).toMatchObject([
        { severity: Severity.FATAL, message: refusal.message },
      ]);
      expect(response.results).toHaveLength(1);
      expect(response.meta).toMatchObject({ tag: "a-tag", ttl: none });
      expect(withoutDebug(lines)).toMatchObject([
        {
          level: "warn",
          message: "request failed",
          fields: {
            code: "access-unproven",
            reason: refusal.message,
            detail: "which credential it was",
          },
        },
      ]);
    },
  );
});

describe("function/run-function pull context", () => {
  const pulledWith = (credentials: string) => ({
    ...greeterInput,
    module: {
      type: "OCI",
      oci: {
        ref: `registry.example.com/fn@sha256:${"a".repeat(64)}`,
        credentials,
      },
    },
  });

  it("provides only the step credential that the source names", async () => {
    const loader = recordingLoader();
    const run = pipelineAround(okEngine(), { loader });
    const data = (key: string, value: string) => ({
      source: {
        case: "credentialData" as const,
        value: { data: { [key]: Buffer.from(value) } },
      },
    });
    const request = (password: string) =>
      requestBytes({
        input: pulledWith("pull"),
        credentials: {
          pull: data("password", password),
          other: data("token", "hunter2-other"),
        },
      });

    await run(request("hunter2-first"), openScope());
    await run(request("hunter2-second"), openScope());

    const read = (name: string) =>
      loader.calls.map(({ context }) => {
        const found = context.credentialOf(name);
        return (
          found &&
          Array.from(found, ([key, value]) => [
            key,
            Buffer.from(value).toString(),
          ])
        );
      });
    expect(read("pull")).toEqual([
      [["password", "hunter2-first"]],
      [["password", "hunter2-second"]],
    ]);
    expect(read("other")).toEqual([null, null]);
    expect(read("gone")).toEqual([null, null]);
    expect(read("")).toEqual([null, null]);
  });

  it("distinguishes an empty credential from a missing one", async () => {
    const loader = recordingLoader();
    const run = pipelineAround(okEngine(), { loader });
    const source = { case: "credentialData", value: {} } as const;

    await run(
      requestBytes({
        input: pulledWith("empty"),
        credentials: { empty: { source } },
      }),
      openScope(),
    );

    expect(loader.calls[0]?.context.credentialOf("empty")).toEqual(new Map());
  });

  const digest = `sha256:${"a".repeat(64)}`;
  const ref = `ghcr.io/a/b@${digest}`;
  const http = { url: "https://files.example.com/m.wasm", digest };

  it.each([
    {
      name: "sets no redirect policy for a Path from the Input",
      module: { type: "Path", path: "m.wasm" },
    },
    {
      name: "sets no redirect policy for an OCI reference from the Input",
      module: { type: "OCI", oci: { ref } },
    },
    {
      name: "sets no redirect policy for a URL from the Input",
      module: { type: "HTTP", http },
    },
    {
      name: "sets no redirect policy for a Path that the XR chose",
      module: { type: "Path", from: "spec.module" },
      chosen: "m.wasm",
    },
    {
      name: "sets no redirect policy for an OCI reference that the XR chose",
      module: { type: "OCI", from: "spec.module" },
      chosen: { ref },
    },
    {
      name: "sets a redirect policy for a URL that the XR chose",
      module: { type: "HTTP", from: "spec.module" },
      chosen: http,
      hasRedirectPolicy: true,
    },
  ])("$name", async ({ module, chosen, hasRedirectPolicy = false }) => {
    const loader = recordingLoader();
    const run = pipelineAround(okEngine(), { loader });
    const resource = { kind: "XApp", spec: { module: chosen ?? null } };

    const outcome = await run(
      requestBytes({
        observed: { composite: { resource } },
        input: { ...greeterInput, module, compositionPolicy: "composition" },
      }),
      openScope(),
    );

    expect(bytesOf(outcome)).toEqual(okResponse);
    expect(loader.calls).toMatchObject([{ source: { type: module.type } }]);
    expect(loader.calls[0]?.context.redirectPolicy !== null).toBe(
      hasRedirectPolicy,
    );
  });

  it("passes admission's redirect policy to the loader unchanged", async () => {
    const admission = testAdmission();
    const redirectPolicy: RedirectPolicy = {
      key: "a key",
      admit: () => Promise.resolve(),
    };
    const loader = recordingLoader();
    const run = pipelineAround(okEngine(), {
      loader,
      admission: {
        ...admission,
        async chooseSource(...args) {
          const choice = await admission.chooseSource(...args);
          return choice.kind === "empty"
            ? choice
            : { ...choice, redirectPolicy };
        },
      },
    });

    await run(requestBytes(), openScope());

    expect(loader.calls[0]?.context.redirectPolicy).toBe(redirectPolicy);
  });
});
