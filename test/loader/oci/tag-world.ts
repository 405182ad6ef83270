import { readdirSync, readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import path from "node:path";
import { onTestFinished } from "vitest";
import {
  LoaderError,
  type LoaderOptions,
  type PullContext,
} from "../../../src/loader/index.js";
import type {
  Digest,
  RequestScope,
  Warning,
} from "../../../src/common/ports.js";
import type { PublishedModule } from "../../support/harness/registry/registry-content.js";
import type {
  ScriptedResponse,
  Reaction,
  RegistryRequest,
} from "../../support/harness/registry/registry-exchange.js";
import {
  type ScriptedRegistry,
  startScriptedRegistry,
} from "../../support/harness/registry/scripted-registry.js";
import {
  createTestLoader,
  openScope,
  tagged,
  type TestLoader,
} from "../loading.js";
import { tempDir } from "../../support/harness/workspace.js";

/** The result of a complete load. */
export interface Loaded {
  readonly manifestDigest: Digest | null;
  readonly warning: string | null;
  /** The content of the module file. */
  readonly content: string;
}

/** Options of {@link TagLoader.load}. By default, it loads anonymously and accepts any digest. */
export interface LoadOptions {
  readonly expectedDigest?: Digest;
  readonly scope?: RequestScope;
  /** The user name of the step credential to pull with. */
  readonly user?: string;
}

/** A test loader with a helper for complete loads. */
export interface TagLoader extends TestLoader {
  /**
   * Resolves the reference and reads the module.
   * @param ref defaults to {@link TagWorld.ref}
   */
  load(options?: LoadOptions, ref?: string): Promise<Loaded>;
}

/**
 * A test fixture: a registry, a cache directory and loaders that use them. Cleaned up after the
 * test.
 */
export interface TagWorld {
  readonly registry: ScriptedRegistry;
  readonly cacheDir: string;
  /** Tag v1 of the repository that {@link TagWorld.publish} publishes to. */
  readonly ref: string;
  /** Publishes a module with this content under the tag v1. */
  publish(content: string): PublishedModule;
  open(options?: Partial<LoaderOptions>): TagLoader;
  /** The requests so far, without the repository: `GET manifests/v1`. */
  requests(): string[];
  /** The content of every cache file, by relative path. */
  cached(): Record<string, string>;
}

export const NOWHERE: Digest = `sha256:${"0".repeat(64)}`;

/** @param tls passed to {@link startScriptedRegistry} */
export async function openTagWorld(tls?: {
  key: string;
  cert: string;
}): Promise<TagWorld> {
  const cacheDir = tempDir();
  const registry = await startScriptedRegistry(
    tls === undefined ? {} : { tls },
  );
  const loaders: TestLoader[] = [];
  onTestFinished(async () => {
    for (const { loader } of loaders) await loader.close();
    await registry.stop();
  });
  const ref = `${registry.authority}/a/b:v1`;

  return {
    registry,
    cacheDir,
    ref,
    publish: (content) =>
      registry.addModule("a/b", { wasm: Buffer.from(content), tag: "v1" }),
    open(options) {
      const opened = createTestLoader({ cacheDir, ...options });
      loaders.push(opened);
      return {
        ...opened,
        async load({ expectedDigest = null, scope, user } = {}, from = ref) {
          const found = await opened.loader.resolve(
            tagged(from, {
              expectedDigest,
              credentials: user === undefined ? null : "pull",
            }),
            user === undefined ? anonymous : authenticatedAs(user),
            scope ?? openScope(),
          );
          const file = await found.module.locate();
          return {
            manifestDigest: found.imageDigest,
            warning: reportWarning(found.warning),
            content: await readFile(file.filePath, "utf8"),
          };
        },
      };
    },
    requests: () =>
      registry.requests.map(
        ({ method, path: requestPath }) =>
          `${method} ${requestPath.slice("/v2/a/b/".length)}`,
      ),
    cached: () =>
      Object.fromEntries(
        readdirSync(cacheDir, { recursive: true, withFileTypes: true })
          .filter((entry) => entry.isFile())
          .map(({ parentPath, name }) => path.join(parentPath, name))
          .map((file) => [
            path.relative(cacheDir, file),
            readFileSync(file, "latin1"),
          ]),
      ),
  };
}

/** A fixture whose cache already holds the tag's module, with a freshly started loader. */
export interface WarmWorld {
  readonly world: TagWorld;
  readonly digest: Digest;
  readonly loader: TagLoader;
}

/** The cached module's content is `one`. */
export async function openWarmWorld(): Promise<WarmWorld> {
  const world = await openTagWorld();
  const { manifestDigest: digest } = world.publish("one");
  await world.open().load();
  return { world, digest, loader: world.open() };
}

/** Overrides the registry's responses for the tag v1. */
export function interceptTag(
  { registry }: TagWorld,
  react: (request: RegistryRequest) => Reaction | Promise<Reaction>,
): void {
  registry.intercept((request) =>
    request.path.endsWith("/manifests/v1") ? react(request) : "pass",
  );
}

/** A response whose Retry-After exceeds the deadline, so that it is not retried. */
export function status(code: number): ScriptedResponse {
  return { status: code, headers: { "retry-after": "60" } };
}

/** Awaits a load that must fail, and returns its LoaderError. */
export async function refusalOf(work: Promise<unknown>): Promise<LoaderError> {
  const outcome = await work.then(
    (value) => ({ value }),
    (thrown: unknown) => ({ thrown }),
  );
  if ("thrown" in outcome && outcome.thrown instanceof LoaderError)
    return outcome.thrown;
  throw new Error("expected a LoaderError", {
    cause: "thrown" in outcome ? outcome.thrown : outcome.value,
  });
}

/** Blocks callers until the test opens it. */
export interface Gate {
  /** Waits until the gate is open. */
  pass(): Promise<void>;
  /** Resolves when the first caller waits at the gate. */
  readonly reached: Promise<void>;
  open(): void;
}

export function createGate(): Gate {
  let open = (): void => undefined;
  let reach = (): void => undefined;
  const opened = new Promise<void>((resolve) => (open = resolve));
  const reached = new Promise<void>((resolve) => (reach = resolve));
  return {
    pass() {
      reach();
      return opened;
    },
    reached,
    open: () => open(),
  };
}

const anonymous: PullContext = {
  credentialOf: () => null,
  redirectPolicy: null,
};

function authenticatedAs(user: string): PullContext {
  const data = new Map([
    ["username", Buffer.from(user)],
    ["password", Buffer.from("hunter2")],
  ]);
  return { credentialOf: () => data, redirectPolicy: null };
}

/** Returns the warning's text and marks it as reported, as sending a function response would. */
function reportWarning(warning: Warning | null): string | null {
  warning?.markReported();
  return warning?.text ?? null;
}
