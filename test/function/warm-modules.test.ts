import { describe, expect, it } from "vitest";

import type { Engine, ModuleLease } from "../../src/engine/index.js";
import { EngineError } from "../../src/engine/index.js";
import { warmModules } from "../../src/function/warm-modules.js";
import { LoaderError, type Loader } from "../../src/loader/index.js";
import type {
  Clock,
  ModuleHandle,
  ModuleSource,
  RequestScope,
  SignatureRequirement,
} from "../../src/common/ports.js";
import { moduleFile } from "../engine/fixtures.js";
import { fakeEngine, fakeLoader, recordingLogger } from "./fixtures.js";

function source(path: string): ModuleSource {
  return { type: "Path", path, manifestPath: null };
}

/**
 * A fake loader and engine that resolve every source by its path and record their calls in
 * `events`.
 */
function setUp(
  overrides: {
    readonly resolve?: (path: string) => Promise<ModuleHandle>;
    readonly load?: (module: ModuleHandle) => Promise<void>;
    readonly signature?: SignatureRequirement;
  } = {},
) {
  const events: string[] = [];
  const scopes: RequestScope[] = [];
  const contexts: Parameters<Loader["resolve"]>[1][] = [];
  let atMs = 1_000;
  const clock: Clock = { nowMs: () => 0, monotonicMs: () => atMs };
  const { logger, lines } = recordingLogger();
  const find = (path: string): Promise<ModuleHandle> =>
    Promise.resolve(moduleFile(1, { description: `Path ${path}` }));
  const loader: Loader = {
    ...fakeLoader(),
    async resolve(requested, context, scope) {
      const path = requested.type === "Path" ? requested.path : "";
      events.push(`resolve ${path}`);
      contexts.push(context);
      scopes.push(scope);
      const module = await (overrides.resolve ?? find)(path);
      return {
        module,
        imageDigest: null,
        warning: null,
        readModuleManifest: () =>
          Promise.reject(new Error("the manifest must not be read")),
      };
    },
  };
  const engine: Engine = {
    ...fakeEngine(() => Promise.reject(new Error("the module must not run"))),
    async load(module, scope) {
      const { description, digest } = module;
      events.push(`load ${description}`);
      scopes.push(scope);
      await overrides.load?.(module);
      atMs += 250.4;
      const release = () => events.push(`release ${description}`);
      return { digest, description, abi: 1, release } satisfies ModuleLease;
    },
  };
  const admission = {
    admitPreload: () =>
      Promise.resolve({
        redirectPolicy: null,
        signature: overrides.signature ?? null,
      }),
  };
  return {
    events,
    scopes,
    contexts,
    lines,
    advance: (ms: number) => (atMs += ms),
    warm: (...paths: readonly string[]) =>
      warmModules(
        paths.map(source),
        { admission, loader, engine },
        clock,
        logger,
      ),
  };
}

describe("function/warm-modules", () => {
  it("loads each module and releases its lease", async () => {
    const { warm, events, lines } = setUp();

    await warm("a.wasm", "b.wasm");

    for (const name of ["a.wasm", "b.wasm"])
      expect(events.filter((event) => event.endsWith(name))).toEqual([
        `resolve ${name}`,
        `load Path ${name}`,
        `release Path ${name}`,
      ]);
    expect(lines).toMatchObject(
      ["a.wasm", "b.wasm"].map((path) => ({
        level: "info",
        message: "module is warm",
        fields: { module: `Path ${path}` },
      })),
    );
  });

  it("resolves modules without step credentials or a redirect policy", async () => {
    const { warm, contexts } = setUp();

    await warm("a.wasm");

    expect(contexts[0]?.credentialOf("any")).toBeNull();
    expect(contexts[0]?.redirectPolicy).toBeNull();
  });

  it("applies the operator's signature requirement", async () => {
    const signature = {
      key: "k",
      location: "l",
      trusts: () => Promise.resolve(false),
    };
    const { warm, contexts } = setUp({ signature });

    await warm("a.wasm");

    expect(contexts[0]?.signature).toBe(signature);
  });

  it("allows 10 minutes to resolve a module and 1 hour to load it", async () => {
    const { warm, scopes, advance } = setUp({
      load: () => {
        advance(600_000);
        return Promise.resolve();
      },
    });

    await warm("a.wasm", "b.wasm");

    expect(scopes.map(({ deadlineAtMs }) => deadlineAtMs)).toEqual([
      601_000, 601_000, 3_601_000, 3_601_000,
    ]);
  });

  it("logs each module that fails to load, and continues with the others", async () => {
    const { warm, events, lines } = setUp({
      resolve: (path) =>
        path === "gone.wasm"
          ? Promise.reject(
              new LoaderError("module-not-found", "module Path gone.wasm: no"),
            )
          : Promise.resolve(moduleFile(1, { description: `Path ${path}` })),
      load: ({ description }) =>
        description === "Path bad.wasm"
          ? Promise.reject(
              new EngineError("module-invalid", "module Path bad.wasm: none"),
            )
          : Promise.resolve(),
    });

    await warm("gone.wasm", "bad.wasm", "good.wasm");

    expect(events).toContain("release Path good.wasm");
    const message = "cannot load a module of --warm-modules";
    expect(lines).toMatchObject([
      {
        level: "warn",
        message,
        fields: { reason: "module Path gone.wasm: no" },
      },
      {
        level: "warn",
        message,
        fields: { reason: "module Path bad.wasm: none" },
      },
      { level: "info", message: "module is warm" },
    ]);
  });

  it("does nothing for an empty list", async () => {
    const { warm, events, lines } = setUp();

    await warm();

    expect({ events, lines }).toEqual({ events: [], lines: [] });
  });
});
