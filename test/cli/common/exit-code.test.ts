import { describe, expect, it } from "vitest";

import { AdmissionError } from "../../../src/admission/index.js";
import { FileError } from "../../../src/cli/files/error.js";
import { exitCodeOf } from "../../../src/cli/common/exit-code.js";
import { ConfigError } from "../../../src/config/config.js";
import {
  EngineError,
  type EngineErrorCode,
} from "../../../src/engine/index.js";
import {
  LoaderError,
  type LoaderErrorCode,
} from "../../../src/loader/index.js";

const engine = (code: EngineErrorCode) => new EngineError(code, "");
const loader = (code: LoaderErrorCode) => new LoaderError(code, "");

describe("cli/common/exit-code", () => {
  it.each([
    new AdmissionError("manifest-invalid", ""),
    new AdmissionError("abi-mismatch", ""),
    engine("module-invalid"),
    engine("compile-failed"),
    loader("artifact-invalid"),
    loader("module-empty"),
    loader("module-too-large"),
  ])("returns exit code 1 for $name with the code $code", (error) => {
    expect(exitCodeOf(error)).toBe(1);
  });

  it.each([
    engine("load-failed"),
    engine("module-changed"),
    loader("registry-unreachable"),
    loader("registry-auth-failed"),
    loader("module-not-found"),
    loader("digest-mismatch"),
    new ConfigError("flag-invalid", ""),
    new FileError("file-invalid", ""),
    new Error(""),
  ])("returns exit code 2 for $name with the code $code", (error) => {
    expect(exitCodeOf(error)).toBe(2);
  });
});
