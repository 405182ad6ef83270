/** Series of distinct images and failed pulls, which fill the loader's caches. */
import { gzipSync } from "node:zlib";

import {
  gnuLongName,
  tar,
  type WrittenEntry,
} from "../../../test/loader/oci/tar-writer.js";
import { digestOf } from "../../registry.js";
import type { Json } from "../../request.js";
import { json, LOGIN, type SweepRegistry } from "../registry.js";
import { distinctSeries } from "./distinct.js";
import { plainModule } from "./guest.js";
import type { Series } from "./series.js";
import { stepRequest } from "./step.js";

const MAX_LAYERS = 128;
/** The loader caches 1,000 failures, and 2,000 images. */
const CACHED_FAILURES = 1_000;
/** This many would exceed the allowance if each kept its text. */
const PADDED_IMAGES = 500;
const TAR_IMAGES = 500;

/**
 * Fills an OCI manifest. One character outside Latin-1 doubles the size of the decoded text, and any
 * substring that is kept can keep all of it.
 */
function padding(index: number): string {
  return `\u4e16${index}`.padEnd(250_000, "x");
}

export function imageSeries(registry: SweepRegistry): Series[] {
  return [
    ...tarSeries(registry),
    ...ociManifestSeries(registry),
    ...pullSeries(registry),
  ];
}

function tarSeries(registry: SweepRegistry): Series[] {
  const tarLayer = (...entries: WrittenEntry[]) =>
    registry.layer(
      "application/vnd.oci.image.layer.v1.tar+gzip",
      gzipSync(tar(...entries)),
    );
  const withLongNames = (index: number) =>
    tarLayer(
      ...Array.from({ length: 15 }, (_, at) => [
        gnuLongName(`\u4e16${index}-${at}`.padEnd(65_000, "x")),
        { name: "x" },
      ]).flat(),
    );
  return [
    distinctSeries({
      name: "images: one tar layer with long names",
      count: 150,
      request: (index) =>
        imageRequest(registry, registry.imageWith([withLongNames(index)])),
      response: /fn\.wasm/u,
    }),
    distinctSeries({
      name: "images: many tar layers with long names",
      count: 4,
      request: (index) =>
        imageRequest(
          registry,
          registry.imageWith(
            new Array<Json>(MAX_LAYERS).fill(withLongNames(index)),
          ),
        ),
      response: /fn\.wasm/u,
    }),
    distinctSeries({
      name: "images: many tar layers, then a missing digest",
      count: TAR_IMAGES + 1,
      request(index) {
        // The error for a missing digest searches the cached images for it.
        if (index === TAR_IMAGES)
          return refRequest(missingRef(registry, "team-a/hook", index));
        const lower = new Array<Json>(MAX_LAYERS - 1).fill(
          tarLayer({ name: "x" }),
        );
        const top = tarLayer({
          name: "fn.wasm",
          data: `not a module ${index}`,
        });
        return imageRequest(registry, registry.imageWith([...lower, top]));
      },
      response: /WebAssembly/u,
    }),
  ];
}

function ociManifestSeries(registry: SweepRegistry): Series[] {
  return [
    distinctSeries({
      name: "images: large annotations",
      count: PADDED_IMAGES,
      async request(index) {
        const image = await runnableImage(registry);
        return imageRequest(registry, {
          ...image,
          annotations: { note: padding(index) },
        });
      },
    }),
    distinctSeries({
      name: "images: refused for a long media type",
      count: PADDED_IMAGES,
      request: (index) =>
        imageRequest(registry, {
          ...registry.imageWith([]),
          mediaType: padding(index),
        }),
      response: /media ?type/iu,
    }),
  ];
}

function pullSeries(registry: SweepRegistry): Series[] {
  registry.script("failing/", ({ path }) => ({
    status: 404,
    headers: { "content-type": "application/json" },
    body: json({
      errors: [
        {
          code: "MANIFEST_UNKNOWN",
          message: `\u4e16${path}`.padEnd(60_000, "x"),
        },
      ],
    }),
  }));
  return [
    distinctSeries({
      name: "pulls: failures with long messages",
      count: CACHED_FAILURES,
      request: (index) =>
        refRequest(missingRef(registry, `failing/${index}`, index)),
      response: /404/u,
    }),
    distinctSeries({
      name: "pulls: large pull Secrets",
      count: 150,
      async request(index) {
        const ref = registry.publish(
          "private/hook",
          json(await runnableImage(registry)),
        );
        const pullSecret = json({
          auths: { [registry.host]: LOGIN },
          note: padding(index).repeat(4),
        });
        return stepRequest({
          step: "tenant",
          module: { ref, credentials: "pull" },
          pullSecret,
        });
      },
    }),
  ];
}

async function runnableImage(
  registry: SweepRegistry,
): Promise<Record<string, Json>> {
  return registry.imageWith([
    registry.layer("application/wasm", await plainModule()),
  ]);
}

function missingRef(
  { host }: SweepRegistry,
  repository: string,
  index: number,
): string {
  return `${host}/${repository}@${digestOf(json(index))}`;
}

function imageRequest(registry: SweepRegistry, image: Json): Buffer {
  return refRequest(registry.publishUntilNext("team-a/hook", json(image)));
}

function refRequest(ref: string): Buffer {
  return stepRequest({ step: "restricted", module: { ref } });
}
