/** Series of calls that wait for a registry or a run slot. */
import { readFile } from "node:fs/promises";

import { assembleText } from "../../../test/support/guests.js";
import type {
  Reaction,
  RegistryRequest,
} from "../../../test/support/harness/registry/registry-exchange.js";
import { digestOf } from "../../registry.js";
import { INDEX_TYPE, json, type SweepRegistry } from "../registry.js";
import { concurrentSeries } from "./concurrent.js";
import { plainModule } from "./guest.js";
import type { Series } from "./series.js";
import { denseConfig, secretAsText, type Spec } from "./specs.js";
import { type Step, stepRequest } from "./step.js";

interface Wait {
  readonly name: string;
  readonly step: Step;
  readonly count: number;
  readonly spec: () => Spec;
  /** Publishes the modules, and returns the reference for each call. */
  readonly publish: (
    registry: SweepRegistry,
  ) => Promise<(index: number) => string>;
}

/** The XRs are spread over this many kinds and tenants, so that no single share limits them. */
const GROUPS = 20;

const largeSpec = (): Spec => ({ ...denseConfig(), ...secretAsText() });

const WAITS: readonly Wait[] = [
  {
    name: "a silent registry",
    step: "pinned",
    count: 100,
    spec: largeSpec,
    publish: silentRegistry,
  },
  {
    name: "a silent registry",
    step: "restricted",
    count: 100,
    spec: largeSpec,
    publish: silentRegistry,
  },
  {
    name: "a large referrers list",
    step: "tenant",
    count: 40,
    spec: () => ({}),
    publish: largeReferrers,
  },
  {
    name: "a run slot",
    step: "pinned",
    count: 200,
    spec: largeSpec,
    publish: sleepingModule,
  },
  {
    name: "a run slot",
    step: "restricted",
    count: 200,
    spec: largeSpec,
    publish: sleepingModule,
  },
];

export function waitSeries(registry: SweepRegistry): Series[] {
  return WAITS.map(({ name, step, count, publish, ...wait }) =>
    concurrentSeries({
      name: `${step} step, waiting for ${name}`,
      count,
      pace: "in a burst",
      async prepare() {
        const spec = wait.spec();
        const refOf = await publish(registry);
        const control = { ref: registry.publishModule(await plainModule()) };
        return {
          controls: [stepRequest({ step, spec, module: control })],
          request: (index) =>
            stepRequest({
              step,
              spec,
              index,
              module: { ref: refOf(index) },
              kind: `App${index % GROUPS}`,
              namespace: `team-${index % GROUPS}`,
            }),
        };
      },
    }),
  );
}

async function sleepingModule(registry: SweepRegistry): Promise<() => string> {
  const source = new URL("../../guests/sleep.wat", import.meta.url);
  const text = await readFile(source, "utf8");
  // The module's own two pages are too small for the request.
  const ref = registry.publishModule(
    await assembleText(text.replace('"memory") 2', '"memory") 32')),
  );
  return () => ref;
}

function silentRegistry(registry: SweepRegistry): Promise<() => string> {
  registry.script("silent/", () => "hang");
  return Promise.resolve(
    () => `${registry.host}/silent/hook@${digestOf(json(null))}`,
  );
}

/** The server reads ten pages of up to 1 MiB. The last one never arrives. */
const REFERRERS_PAGES = 9;
const REFERRERS_PER_PAGE = 100;
const ANNOTATIONS_PER_REFERRER = 1_000;

function largeReferrers(
  registry: SweepRegistry,
): Promise<(index: number) => string> {
  const pages = Array.from({ length: REFERRERS_PAGES }, (_, page) =>
    referrersPage(page),
  );
  registry.script(
    "signed/listed/",
    ({ path, query }: RegistryRequest): Reaction => {
      if (!path.includes("/referrers/")) return "pass";
      const page = Number(query.get("page"));
      const body = pages[page];
      if (body === undefined) return "hang";
      const link = `<${path}?page=${page + 1}>; rel="next"`;
      return {
        status: 200,
        headers: { "content-type": INDEX_TYPE, link },
        body,
      };
    },
  );
  const image = json(registry.imageOf(null));
  return Promise.resolve((index) =>
    registry.publish(`signed/listed/${index}`, image),
  );
}

function referrersPage(page: number): Buffer {
  const annotations = Object.fromEntries(
    Array.from({ length: ANNOTATIONS_PER_REFERRER }, (_, at) => [
      `k${at.toString(36)}`,
      "",
    ]),
  );
  const manifests = Array.from({ length: REFERRERS_PER_PAGE }, (_, at) => ({
    digest: digestOf(json([page, at])),
    annotations,
  }));
  return json({ schemaVersion: 2, mediaType: INDEX_TYPE, manifests });
}
