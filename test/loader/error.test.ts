import { describe, expect, it } from "vitest";
import { LoaderError, withModulePrefix } from "../../src/loader/error.js";

async function thrownBy(work: () => Promise<unknown>): Promise<unknown> {
  return await withModulePrefix("OCI h.test/a", work).then(
    () => "nothing",
    (thrown: unknown) => thrown,
  );
}

describe("loader/error withModulePrefix", () => {
  it("returns the result of successful work", async () => {
    expect(await withModulePrefix("OCI x", () => Promise.resolve(7))).toBe(7);
  });

  it("prefixes the message with the module and keeps the code, cause and detail", async () => {
    const cause = new Error("ECONNRESET");
    const thrown = await thrownBy(() =>
      Promise.reject(
        new LoaderError("registry-unreachable", "h.test: it broke", {
          cause,
          detail: "for the log",
        }),
      ),
    );

    expect(thrown).toBeInstanceOf(LoaderError);
    expect(thrown).toMatchObject({
      code: "registry-unreachable",
      message: "cannot resolve module: module OCI h.test/a: h.test: it broke",
      cause,
      detail: "for the log",
    });
  });

  it("uses the original error as the cause if it has no cause of its own", async () => {
    const reason = new LoaderError("module-empty", "it has no bytes");

    const thrown = await thrownBy(() => Promise.reject(reason));

    expect(thrown).toMatchObject({ cause: reason, detail: undefined });
  });

  it.each([
    { name: "an unexpected error", error: new TypeError("x is undefined") },
    // For example a redirect policy error, whose message is already complete.
    { name: "an error from another package", error: new Error("pull-refused") },
  ])("rethrows $name unchanged", async ({ error }) => {
    expect(await thrownBy(() => Promise.reject(error))).toBe(error);
  });
});
