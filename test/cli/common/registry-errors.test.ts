import { describe, expect, it } from "vitest";

import { withShortRegistryErrors } from "../../../src/cli/common/registry-errors.js";
import { LoaderError } from "../../../src/loader/index.js";
import { sourceParsers } from "../../support/source-parsers.js";

const DIGEST = `sha256:${"0".repeat(64)}`;

describe("cli/common/registry-errors", () => {
  it.each([
    {
      name: "a registry timeout",
      message: "cannot push reg.test/a/b:v1: reg.test: no response within 30 s",
      want: "cannot push reg.test/a/b:v1: no response within 30 s",
    },
    {
      name: "an HTTP error from a repository",
      message: "cannot push reg.test/a/b:v1: reg.test/a/b: HTTP 403 Forbidden",
      want: "cannot push reg.test/a/b:v1: HTTP 403 Forbidden",
    },
    {
      name: "an error whose reason starts with the registry name",
      message: "cannot push reg.test/a/b:v1: reg.test refused the credential",
      want: "cannot push reg.test/a/b:v1: the registry refused the credential",
    },
    {
      name: "an error from a redirected upload",
      message:
        "cannot push reg.test/a/b:v1: reg.test/a/b redirected to up.test: connection refused (ECONNREFUSED)",
      want: "cannot push reg.test/a/b:v1: the registry redirected to up.test: connection refused (ECONNREFUSED)",
    },
    {
      name: "an error for a reference with a resolved digest",
      message: `cannot resolve module: module OCI reg.test/a/b:v1@${DIGEST}: reg.test: the response stalled`,
      want: `cannot resolve module: module OCI reg.test/a/b:v1@${DIGEST}: the response stalled`,
    },
    {
      name: "an error from a registry with a port",
      text: "reg.test:5000/a/b",
      message: "cannot push reg.test:5000/a/b: reg.test:5000: TLS failed",
      want: "cannot push reg.test:5000/a/b: TLS failed",
    },
    {
      name: "an error whose URL omits the default port",
      text: "reg:443/a/b:v1",
      message: "cannot push reg:443/a/b:v1: reg: no such host (ENOTFOUND)",
      want: "cannot push reg:443/a/b:v1: no such host (ENOTFOUND)",
    },
    {
      name: "an error from another server",
      message: "cannot push reg.test/a/b:v1: auth.reg.test: no such host",
      want: "cannot push reg.test/a/b:v1: auth.reg.test: no such host",
    },
    {
      name: "an error from a server whose name starts with the registry name",
      message: "cannot push reg.test/a/b:v1: reg.test.evil: no such host",
      want: "cannot push reg.test/a/b:v1: reg.test.evil: no such host",
    },
    {
      name: "a message without a reference",
      message: "the client was closed",
      want: "the client was closed",
    },
  ])(
    "names the registry at most once in $name",
    async ({ message, text, want }) => {
      const error = new LoaderError("registry-unreachable", message, {
        detail: "for the log",
      });

      const failed = withShortRegistryErrors(
        reference(text ?? "reg.test/a/b:v1"),
        () => Promise.reject(error),
      );

      await expect(failed).rejects.toMatchObject({
        name: "LoaderError",
        code: "registry-unreachable",
        detail: "for the log",
        message: want,
      });
    },
  );

  it("passes through results and errors that are not LoaderErrors", async () => {
    const ref = reference("reg.test/a/b:v1");
    const bug = new Error("reg.test/a/b:v1: reg.test: a fault");

    expect(await withShortRegistryErrors(ref, () => Promise.resolve(1))).toBe(
      1,
    );
    await expect(
      withShortRegistryErrors(ref, () => Promise.reject(bug)),
    ).rejects.toBe(bug);
  });
});

function reference(text: string) {
  const parsed = sourceParsers.parseReference(text);
  if (parsed.kind === "ok") return parsed.value;
  throw new Error(parsed.message);
}
