import {
  createLoader,
  type Loader,
  type LoaderOptions,
} from "../../src/loader/index.js";
import type {
  Clock,
  Digest,
  ModuleSource,
  Parsed,
  RequestScope,
} from "../../src/common/ports.js";
import { RequestDemand } from "../../src/common/demand.js";
import { createRequestScope } from "../../src/common/request-scope.js";
import { sourceParsers } from "../support/source-parsers.js";
import { recordingLogger, recordingMetrics } from "../function/fixtures.js";

/** A loader with its recorded logs and metrics. */
export interface TestLoader {
  readonly loader: Loader;
  readonly lines: ReturnType<typeof recordingLogger>["lines"];
  readonly counted: readonly string[];
  /** Advances the loader's clocks. */
  advance(ms: number): void;
}

/** Creates a loader that uses the real network and disk, with clocks that can be advanced. */
export function createTestLoader(
  options: Partial<LoaderOptions> & Pick<LoaderOptions, "cacheDir">,
): TestLoader {
  let aheadMs = 0;
  const clock: Clock = {
    nowMs: () => Date.now() + aheadMs,
    monotonicMs: () => performance.now() + aheadMs,
  };
  const { logger, lines } = recordingLogger();
  const metrics = recordingMetrics();
  const loader = createLoader(
    {
      insecureHosts: [],
      registryCas: new Map(),
      tokenServers: new Map(),
      moduleDir: null,
      maxModuleBytes: 1024 * 1024,
      tags: { resolveIntervalMs: 0, maxStalenessMs: 3_600_000 },
      accessRecheckIntervalMs: 600_000,
      dockerConfigFile: null,
      env: {},
      ...options,
    },
    { clock, logger, metrics },
  );
  return {
    loader,
    lines,
    counted: metrics.counted,
    advance(ms) {
      aheadMs += ms;
    },
  };
}

export function openScope(tenant: string | null = null): RequestScope {
  const demand = tenant === null ? undefined : new RequestDemand(tenant);
  return createRequestScope({ deadlineAtMs: Infinity, demand });
}

type OciSource = Extract<ModuleSource, { type: "OCI" }>;

/** A source pinned to a digest. `location` may include a tag. */
export function pinned(location: string, digest: Digest): OciSource {
  return tagged(`${location}@${digest}`);
}

export function tagged(
  text: string,
  overrides: Partial<OciSource> = {},
): OciSource {
  return {
    type: "OCI",
    ref: parsed(sourceParsers.parseReference(text)),
    expectedDigest: null,
    credentials: null,
    ...overrides,
  };
}

function parsed<T>(result: Parsed<T>): T {
  if (result.kind === "ok") return result.value;
  throw new Error(result.message);
}

type HttpSource = Extract<ModuleSource, { type: "HTTP" }>;

/** An HTTP source, with an optional module manifest at any URL. */
export function atUrl(
  href: string,
  digest: Digest,
  manifest: { readonly href: string; readonly digest: Digest } | null = null,
): HttpSource {
  const urlOf = (text: string) => parsed(sourceParsers.parseHttpUrl(text));
  return {
    type: "HTTP",
    url: urlOf(href),
    digest,
    manifest:
      manifest === null
        ? null
        : {
            url: urlOf(manifest.href),
            digest: manifest.digest,
          },
  };
}
