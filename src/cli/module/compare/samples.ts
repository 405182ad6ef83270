import type { JsonObject } from "@bufbuild/protobuf";

import { escaped, listed } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";
import { namingFlag } from "../../files/naming-flag.js";
import {
  firstOfEach,
  ofModule,
  onlyOf,
  readRecordings,
  type Recording,
} from "../../files/recorded-requests.js";
import type { Version } from "./versions.js";

/** A request that both modules are asked. */
export interface Sample {
  /** Of its composite resource. */
  readonly name: string;
  /** Where it was read. */
  readonly where: string;
  /** In protojson. */
  readonly request: JsonObject;
  readonly atUnixMs: number;
  /** Paths into `request` whose values are not those of the cluster. */
  readonly leftOut: readonly string[];
  /** What came of it in the cluster; null = it was made here. */
  readonly outcome: Recording["outcome"] | null;
}

/** What modules are compared on. */
export interface Samples {
  /** In order of name. */
  readonly samples: readonly Sample[];
  /** What might have been one more. */
  readonly unusable: readonly {
    readonly name: string;
    readonly reason: string;
  }[];
  /** What a reader must know of all of them, a line each. */
  readonly remarks: readonly string[];
}

/** The options that choose among requests. */
export interface SampleChoice {
  readonly module?: string;
  readonly only?: readonly string[];
}

/**
 * The newest recorded request of each composite resource that ran the old module.
 * @throws FileError file-unreadable, file-invalid also when there is none
 */
export async function recordedSamples(
  locations: readonly string[],
  old: Version,
  { module, only = [] }: SampleChoice,
): Promise<Samples> {
  const { requests, unreadable } = await namingFlag("--requests", () =>
    readRecordings(locations),
  );
  const { digest } = old.found.module;
  const ranOld = (one: Recording) => one.module.digest === digest;
  const chosen = firstOfEach(
    module === undefined ? requests.filter(ranOld) : ofModule(requests, module),
  );
  if (chosen.length === 0) {
    const modules = requests.map(
      ({ module: ran }) => `${escaped(ran.location, 1_000)} (${ran.digest})`,
    );
    throw new FileError(
      "file-invalid",
      `--requests: no recorded request ran ${old.name} (${digest}), they ran ${listed(modules, 50)}: give one of these as <old>, or choose its requests with --module <location>`,
    );
  }
  const isAll = only.length === 0;
  return {
    samples: onlyOf(chosen, only).map((one) => ({
      ...one,
      atUnixMs: Date.parse(one.time),
    })),
    unusable: isAll
      ? unreadable.map(({ reason, where }) => ({ name: where, reason }))
      : [],
    remarks: isAll ? ofOtherVersions(requests, chosen) : [],
  };
}

/** Whoever reads "all the same" must know who was not asked. */
function ofOtherVersions(
  all: readonly Recording[],
  chosen: readonly Recording[],
): string[] {
  const names = new Set(chosen.map(({ name }) => name));
  const locations = new Set(chosen.map(({ module }) => module.location));
  const others = all
    .filter(
      ({ module, name }) => locations.has(module.location) && !names.has(name),
    )
    .map(({ name }) => name);
  return others.length === 0
    ? []
    : [
        `passed over, for they ran another version of the module (--module takes them, too): ${listed(others, 3)}`,
      ];
}
