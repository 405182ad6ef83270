import { describe, expect, it } from "vitest";
import {
  compositeFromJson,
  type CompositeResource,
} from "../../src/admission/composite.js";
import { AdmissionError } from "../../src/admission/error.js";
import { admitInput } from "../../src/admission/input.js";
import type { JsonObject, JsonValue } from "../../src/util/formats/json.js";
import type { FromChoice } from "../../src/admission/module-choice.js";
import { readModuleFrom } from "../../src/admission/module-from.js";
import { sourceParsers } from "../support/source-parsers.js";

const DIGEST = `sha256:${"0123456789abcdef".repeat(4)}`;
const PINNED = `ghcr.io/example/greeter:v1@${DIGEST}`;
const URL = "https://example.com/a.wasm";
const CEILINGS = {
  timeoutMs: 30_000,
  timeoutText: "30s",
  memoryBytes: 1024,
  memoryText: "1Ki",
  moduleDirSet: true,
  allowUnpinnedTags: false,
};

const FIELD = "module.from: status.module of the composite resource";
const NOT_OCI = `${FIELD} is not a {ref, credentials} object: `;
const NOT_HTTP = `${FIELD} is not a {url, digest} object: `;
const INVALID_NAME = "unknown field (its name is not a valid field name)";

describe("admission/module-from", () => {
  describe("valid sources", () => {
    it.each([
      {
        name: "a pinned reference",
        type: "OCI",
        module: { ref: PINNED },
        want: {
          type: "OCI",
          ref: { location: "ghcr.io/example/greeter", text: PINNED },
          expectedDigest: null,
          credentials: null,
        },
      },
      {
        name: "a non-canonical reference with credentials",
        type: "OCI",
        module: { ref: `docker.io/x@${DIGEST}`, credentials: "registry" },
        want: {
          type: "OCI",
          ref: { location: "index.docker.io/library/x" },
          credentials: "registry",
        },
      },
      {
        name: "a reference with null credentials",
        type: "OCI",
        module: { ref: PINNED, credentials: null },
        want: { type: "OCI", credentials: null },
      },
      {
        name: "a reference with the empty credentials of an XRD default",
        type: "OCI",
        module: { ref: PINNED, credentials: "" },
        want: { type: "OCI", credentials: null },
      },
      {
        name: "a URL",
        type: "HTTP",
        module: { url: `${URL}?sig=hunter2`, digest: DIGEST },
        want: {
          type: "HTTP",
          url: { href: `${URL}?sig=hunter2`, location: URL },
          digest: DIGEST,
          manifest: null,
        },
      },
      {
        name: "a URL with a manifestURL",
        type: "HTTP",
        module: {
          url: URL,
          digest: DIGEST,
          manifestURL: "https://example.com/allowed/%2e%2e/wasmfn.yaml",
          manifestDigest: DIGEST,
        },
        want: {
          manifest: {
            url: { location: "https://example.com/wasmfn.yaml" },
            digest: DIGEST,
          },
        },
      },
      {
        name: "a path",
        type: "Path",
        module: "greeter.wasm",
        want: { type: "Path", path: "greeter.wasm", manifestPath: null },
      },
    ])("reads $name", ({ type, module, want }) => {
      const result = read(choose(type), { status: { module } });

      expect(result).toMatchObject({ kind: "source", source: want });
    });

    it("reads a path, with the manifestPath from the Input", () => {
      const choice = choose("Path", { manifestPath: "wasmfn.yaml" });

      expect(read(choice, { status: { module: "a.wasm" } })).toEqual({
        kind: "source",
        source: { type: "Path", path: "a.wasm", manifestPath: "wasmfn.yaml" },
      });
    });

    it("reads a key with dots and an element of a list", () => {
      const choice = choose("Path", { from: 'spec["a.b"].list[1]' });

      expect(
        read(choice, { spec: { "a.b": { list: ["0.wasm", "1.wasm"] } } }),
      ).toMatchObject({ source: { path: "1.wasm" } });
    });

    it("reads an unpinned tag with --allow-unpinned-tags", () => {
      const ceilings = { ...CEILINGS, allowUnpinnedTags: true };
      const xr = compositeFromJson({
        status: { module: { ref: "ghcr.io/example/greeter:v1" } },
      });

      expect(
        readModuleFrom(choose("OCI"), xr, sourceParsers, ceilings),
      ).toMatchObject({ source: { ref: { tag: "v1", digest: null } } });
    });
  });

  describe("an unset field", () => {
    const NO_FIELD =
      "module.from: cannot read status.module from the composite resource: module: no such field";
    const NO_ROOT =
      "module.from: cannot read status.module from the composite resource: status: no such field";

    it.each([
      { name: "absent", xr: { status: {} }, want: NO_FIELD },
      {
        name: "null",
        xr: { status: { module: null } },
        want: "module.from: cannot read status.module from the composite resource: module: is null",
      },
      { name: "below an absent parent", xr: {}, want: NO_ROOT },
      { name: "below null", xr: { status: null }, want: NO_FIELD },
      { name: "below a string", xr: { status: "ready" }, want: NO_FIELD },
      { name: "below a list", xr: { status: ["module"] }, want: NO_FIELD },
      {
        name: "absent in the middle of a long path",
        from: "spec.tenant.module",
        xr: { spec: {} },
        want: "module.from: cannot read spec.tenant.module from the composite resource: tenant: no such field",
      },
      {
        name: "below an absent key with dots",
        from: 'spec["a.b"].c',
        xr: { spec: { a: { b: {} } } },
        want: 'module.from: cannot read spec["a.b"].c from the composite resource: "a.b": no such field',
      },
      {
        name: "beyond the end of a list",
        from: "spec.list[3]",
        xr: { spec: { list: [0, 1, 2] } },
        want: "module.from: cannot read spec.list[3] from the composite resource: [3]: no such element",
      },
      {
        name: "null in a list",
        from: "spec.list[0]",
        xr: { spec: { list: [null] } },
        want: "module.from: cannot read spec.list[0] from the composite resource: [0]: is null",
      },
      {
        name: "an index into an object",
        from: "spec.list[0]",
        xr: { spec: { list: { 0: "a.wasm" } } },
        want: "module.from: cannot read spec.list[0] from the composite resource: [0]: no such element",
      },
      {
        name: "named like an inherited property",
        from: "spec.constructor.name",
        xr: { spec: {} },
        want: "module.from: cannot read spec.constructor.name from the composite resource: constructor: no such field",
      },
      {
        name: "named __proto__",
        from: "spec.__proto__",
        xr: { spec: {} },
        want: "module.from: cannot read spec.__proto__ from the composite resource: __proto__: no such field",
      },
      {
        name: 'named "length" on a list',
        from: "spec.list.length",
        xr: { spec: { list: [] } },
        want: "module.from: cannot read spec.list.length from the composite resource: length: no such field",
      },
    ] satisfies {
      name: string;
      from?: string;
      xr: JsonObject;
      want: string;
    }[])(
      "refuses a field that is $name, or runs no module with allowEmpty",
      ({ xr, want, ...rest }) => {
        const from = "from" in rest ? rest.from : "status.module";

        expect(refusal(choose("Path", { from }), xr)).toEqual({
          code: "from-unset",
          message: want,
        });
        expect(read(choose("Path", { from, allowEmpty: true }), xr)).toEqual({
          kind: "empty",
        });
      },
    );

    it.each([
      {
        type: "OCI",
        module: {},
        want: `${NOT_OCI}ref is required`,
      },
      {
        type: "OCI",
        module: { ref: null },
        want: `${NOT_OCI}ref is required`,
      },
      {
        type: "OCI",
        module: { ref: "", credentials: null },
        want: `${NOT_OCI}ref is empty`,
      },
      {
        type: "HTTP",
        module: "",
        want: `${NOT_HTTP}expected an object, got a string`,
      },
      { type: "Path", module: "", want: `${FIELD}: the path is empty` },
      {
        type: "Path",
        module: {},
        want: `${FIELD} is not a string: got an object`,
      },
    ])(
      "refuses the empty $type source $module, or runs no module with allowEmpty",
      ({ type, module, want }) => {
        const xr = { status: { module } };

        expect(refusal(choose(type), xr)).toEqual({
          code: "from-invalid",
          message: want,
        });
        expect(read(choose(type, { allowEmpty: true }), xr)).toEqual({
          kind: "empty",
        });
      },
    );

    it.each([
      { name: "an empty list", module: [] },
      { name: "a blank string", module: " " },
      { name: "false", module: false },
      {
        name: "a partly filled object",
        module: { ref: "", credentials: "registry" },
      },
    ])(
      "does not treat $name as unset, and refuses it even with allowEmpty",
      ({ module }) => {
        const choice = choose("OCI", { allowEmpty: true });

        expect(refusal(choice, { status: { module } })).toMatchObject({
          code: "from-invalid",
        });
      },
    );

    it.each([
      { type: "OCI", field: "module.oci" },
      { type: "HTTP", field: "module.http" },
      { type: "Path", field: "module.path" },
    ])(
      "is refused for $type in an Operation, which has no XR, even with allowEmpty",
      ({ type, field }) => {
        const choice = choose(type, { allowEmpty: true });

        expect(refusalOf(choice, compositeFromJson(undefined))).toEqual({
          code: "from-unset",
          message: `module.from: cannot read status.module from the composite resource: an Operation has no XR; use ${field}`,
        });
      },
    );
  });

  describe("invalid sources", () => {
    it.each([
      {
        name: "an OCI source that is a string",
        type: "OCI",
        module: PINNED,
        want: `${NOT_OCI}expected an object, got a string`,
      },
      {
        name: "an OCI source that is a list",
        type: "OCI",
        module: [],
        want: `${NOT_OCI}expected an object, got a list`,
      },
      {
        name: "a ref that is a number",
        type: "OCI",
        module: { ref: 7 },
        want: `${NOT_OCI}ref: expected a string, got 7`,
      },
      {
        name: "credentials that are a list",
        type: "OCI",
        module: { ref: PINNED, credentials: ["registry"] },
        want: `${NOT_OCI}credentials: expected a string, got a list`,
      },
      {
        name: "a misspelled credentials field",
        type: "OCI",
        module: { ref: PINNED, credential: "registry" },
        want: `${NOT_OCI}unknown field credential, did you mean credentials`,
      },
      {
        name: "an expectedDigest from the XR",
        type: "OCI",
        module: { ref: PINNED, expectedDigest: DIGEST },
        want: `${NOT_OCI}unknown field expectedDigest, which is read from the Input only`,
      },
      {
        name: "a null expectedDigest from the XR",
        type: "OCI",
        module: { ref: PINNED, expectedDigest: null },
        want: /status\.module .* unknown field expectedDigest, .* Input only$/,
      },
      {
        name: "a compositionPolicy from the XR",
        type: "OCI",
        module: { ref: PINNED, compositionPolicy: "permit(…)" },
        want: `${NOT_OCI}unknown field compositionPolicy, expected one of ref, credentials`,
      },
      {
        name: "a field name with a bidirectional override",
        type: "OCI",
        module: { ref: PINNED, "\u202ea": 1 },
        want: `${NOT_OCI}${INVALID_NAME}, expected one of ref, credentials`,
      },
      {
        name: "a ref with a password",
        type: "OCI",
        module: { ref: `user:hunter2@ghcr.io/x@${DIGEST}` },
        want: `${FIELD}: ref: a reference must not contain a user name, a password or more than one "@", expected registry/repository[:tag]@sha256:<64 hex digits>`,
      },
      {
        name: "a ref without a tag or digest",
        type: "OCI",
        module: { ref: "greeter" },
        want: /status\.module .*: ref: "index\.docker\.io\/library\/greeter" .* neither tag nor digest/,
      },
      {
        name: "an invalid credential name",
        type: "OCI",
        module: { ref: PINNED, credentials: "a b" },
        want: /status\.module .*: credentials: .* got an invalid name$/,
      },
      {
        name: "an HTTP source that is a string",
        type: "HTTP",
        module: "https://u:hunter2@h/x?sig=hunter2",
        want: `${NOT_HTTP}expected an object, got a string`,
      },
      {
        name: "a URL used as a field name",
        type: "HTTP",
        module: { "https://u:hunter2@h/x?sig=hunter2": DIGEST },
        want: `${NOT_HTTP}${INVALID_NAME}, expected one of url, digest, manifestURL, manifestDigest`,
      },
      {
        name: "an HTTP source without a digest",
        type: "HTTP",
        module: { url: URL },
        want: `${NOT_HTTP}digest is required`,
      },
      {
        name: "an HTTP source without a url",
        type: "HTTP",
        module: { digest: DIGEST },
        want: `${NOT_HTTP}url is required`,
      },
      {
        name: "a manifestPath in an HTTP source",
        type: "HTTP",
        module: { url: URL, digest: DIGEST, manifestPath: "wasmfn.yaml" },
        want: `${NOT_HTTP}unknown field manifestPath, expected one of url, digest, manifestURL, manifestDigest`,
      },
      {
        name: "a manifestURL without a manifestDigest",
        type: "HTTP",
        module: { url: URL, digest: DIGEST, manifestURL: URL },
        want: `${NOT_HTTP}manifestURL is set but manifestDigest is not`,
      },
      {
        name: "a plain HTTP URL",
        type: "HTTP",
        module: { url: "http://example.com/a.wasm", digest: DIGEST },
        want: /status\.module .*: url: .* https for host "example\.com"$/,
      },
      {
        name: "a digest with an unsupported algorithm",
        type: "HTTP",
        module: { url: URL, digest: "sha512:ab" },
        want: /status\.module .*: digest: .*"sha512" is not supported/,
      },
      {
        name: "a Path source that is an object",
        type: "Path",
        module: { path: "a.wasm" },
        want: `${FIELD} is not a string: got an object`,
      },
      {
        name: "a Path source that is a boolean",
        type: "Path",
        module: false,
        want: `${FIELD} is not a string: got false`,
      },
      {
        name: "a path longer than 4096 characters",
        type: "Path",
        module: "a".repeat(4097),
        want: `${FIELD}: the path is 4097 characters long, expected at most 4096`,
      },
    ] satisfies {
      name: string;
      type: string;
      module: JsonValue;
      want: string | RegExp;
    }[])(
      "refuses $name, with or without allowEmpty",
      ({ type, module, want }) => {
        const xr = { status: { module } };
        const refused = {
          code: "from-invalid",
          message:
            typeof want === "string"
              ? want
              : (expect.stringMatching(want) as unknown),
        };

        expect(refusal(choose(type), xr)).toEqual(refused);
        expect(refusal(choose(type, { allowEmpty: true }), xr)).toEqual(
          refused,
        );
      },
    );

    it("refuses an unpinned tag, without suggesting expectedDigest to the XR's author", () => {
      const xr = { status: { module: { ref: "ghcr.io/example/greeter:v1" } } };

      const { code, message } = refusal(choose("OCI"), xr);

      expect(code).toBe("source-refused");
      expect(message).toMatch(
        /status\.module .*: ref .*"ghcr\.io\/example\/greeter:v1" .* --allow-unpinned-tags: pin it/,
      );
      expect(message).not.toContain("expectedDigest");
    });

    it("rethrows an unexpected parser error unwrapped", () => {
      const broken = new TypeError("broken");
      const parsers = {
        ...sourceParsers,
        parseReference: () => {
          throw broken;
        },
      };
      const xr = compositeFromJson({ status: { module: { ref: PINNED } } });

      expect(() =>
        readModuleFrom(choose("OCI"), xr, parsers, CEILINGS),
      ).toThrow(broken);
    });
  });

  it("reports the same unknown field regardless of field order", () => {
    const module = { ref: PINNED, zzz: 1, aaa: 1 };
    const backwards = Object.fromEntries(Object.entries(module).reverse());

    const { message } = refusal(choose("OCI"), { status: { module } });

    expect(message).toContain("unknown field aaa");
    expect(refusal(choose("OCI"), { status: { module: backwards } })).toEqual({
      code: "from-invalid",
      message,
    });
  });
});

/** Admits an Input with `module.from` and returns its module choice. */
function choose(type: string, more: JsonObject = {}): FromChoice {
  const input = {
    apiVersion: "wasm.fn.crossplane.io/v1",
    kind: "Input",
    compositionPolicy: "permit (principal, action, resource);",
    module: { type, from: "status.module", ...more },
  };
  const { module } = admitInput(input, CEILINGS, sourceParsers);
  if (module.kind === "from") return module;
  throw new Error("expected a module.from choice");
}

function read(choice: FromChoice, xr: JsonObject) {
  return readModuleFrom(choice, compositeFromJson(xr), sourceParsers, CEILINGS);
}

function refusal(choice: FromChoice, xr: JsonObject) {
  return refusalOf(choice, compositeFromJson(xr));
}

/**
 * Returns the AdmissionError's code and message. Throws if the source is valid or another error
 * occurs.
 */
function refusalOf(
  choice: FromChoice,
  xr: CompositeResource,
): { code: string; message: string } {
  try {
    readModuleFrom(choice, xr, sourceParsers, CEILINGS);
  } catch (error) {
    if (error instanceof AdmissionError)
      return { code: error.code, message: error.message };
    throw error;
  }
  throw new Error("read");
}
