import { describe, expect, it } from "vitest";

import { AdmissionError } from "../../../src/admission/index.js";
import { runtimeCompatibility } from "../../../src/admission/manifest/compatibility.js";
import type { JsonValue } from "../../../src/util/formats/json.js";
import {
  checkAbi,
  checkRuntimeAndConfig,
} from "../../../src/admission/manifest/compatibility-checks.js";
import { manifestOf } from "../policy/fixtures.js";

const MODULE = "Path greeter.wasm";

function refusal(act: () => void): AdmissionError | undefined {
  try {
    act();
  } catch (thrown) {
    expect(thrown).toBeInstanceOf(AdmissionError);
    return thrown as AdmissionError;
  }
  return undefined;
}

/** A config can be large, so it must not be read when the manifest has no schema. */
const unread = () => {
  throw new Error("config was read unnecessarily");
};

describe("admission/manifest/compatibility-checks runtime and config", () => {
  it("accepts a manifest without minRuntime or schema", () => {
    expect(
      refusal(() => {
        checkRuntimeAndConfig(manifestOf(), MODULE, unread);
      }),
    ).toBeUndefined();
  });

  it("accepts the current runtime version and refuses a newer minRuntime", () => {
    const needing = (minRuntime: string) =>
      refusal(() => {
        checkRuntimeAndConfig(manifestOf({}, { minRuntime }), MODULE, unread);
      });

    expect(needing(runtimeCompatibility)).toBeUndefined();
    expect(needing("99.0.0")).toMatchObject({
      code: "runtime-too-old",
      message: `module Path greeter.wasm requires runtime v99.0.0 or newer, this is v${runtimeCompatibility}`,
    });
  });

  it("returns the schema's warnings for a valid config", () => {
    const configSchema = {
      check: () => null,
      warnings: () => ['/homepage: does not match format "uri"'],
    };

    expect(
      checkRuntimeAndConfig(
        manifestOf({}, { configSchema }),
        MODULE,
        () => ({}),
      ),
    ).toEqual([
      'module Path greeter.wasm: config/homepage: does not match format "uri"',
    ]);
  });

  it("validates config against the schema, treating an absent config as {}", () => {
    const seen: JsonValue[] = [];
    const configSchema = {
      warnings: () => [],
      check(config: JsonValue) {
        seen.push(config);
        return seen.length === 1 ? null : "/greeting: got number, want string";
      },
    };
    const check = (config: JsonValue | undefined) =>
      refusal(() => {
        checkRuntimeAndConfig(
          manifestOf({}, { configSchema }),
          MODULE,
          () => config,
        );
      });

    expect(check(undefined)).toBeUndefined();
    expect(check({ greeting: 1 })).toMatchObject({
      code: "config-invalid",
      message:
        "module Path greeter.wasm: config does not match the module's schema: /greeting: got number, want string",
    });
    expect(seen).toEqual([{}, { greeting: 1 }]);
  });
});

describe("admission/manifest/compatibility-checks checkAbi", () => {
  it("accepts only the declared ABI version", () => {
    const check = (abi: 1 | 2) =>
      refusal(() => {
        checkAbi(manifestOf({}, { abi: 2 }), MODULE, abi);
      });

    expect(check(2)).toBeUndefined();
    expect(check(1)).toMatchObject({
      code: "abi-mismatch",
      message:
        "module Path greeter.wasm: its manifest declares abi 2, but its binary is of abi 1",
    });
  });
});
