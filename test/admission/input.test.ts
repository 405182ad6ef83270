import { describe, expect, it } from "vitest";
import {
  AdmissionError,
  type AdmissionErrorCode,
} from "../../src/admission/error.js";
import {
  admitInput,
  type AdmittedInput,
  type InputCeilings,
} from "../../src/admission/input.js";
import type { JsonObject, JsonValue } from "../../src/util/formats/json.js";
import { sourceParsers } from "../support/source-parsers.js";

const CEILINGS: InputCeilings = {
  timeoutMs: 30_000,
  timeoutText: "30s",
  memoryBytes: 512 * 1024 * 1024,
  memoryText: "512Mi",
  moduleDirSet: true,
  allowUnpinnedTags: false,
};
const PATH_MODULE = { type: "Path", path: "greeter.wasm" };
const DIGEST = `sha256:${"0123456789abcdef".repeat(4)}` as const;
const OTHER_DIGEST = `sha256:${"f".repeat(64)}`;
const PINNED = `ghcr.io/example/greeter:v1@${DIGEST}`;
const URL = "https://example.com/a.wasm";
const POLICY = "permit (principal, action, resource);";

describe("admission/input", () => {
  it("admits a minimal Input, with the operator's ceilings as limits", () => {
    expect(admit(input({ module: PATH_MODULE }))).toEqual({
      limitSources: {
        timeout: "--module-timeout",
        memory: "--module-memory-limit",
      },
      apiVersion: "wasm.fn.crossplane.io/v1",
      deprecated: false,
      module: {
        kind: "static",
        source: { type: "Path", path: "greeter.wasm", manifestPath: null },
      },
      compositionPolicy: null,
      limits: { timeoutMs: 30_000, memoryBytes: 536870912, concurrency: null },
      responseCache: null,
      configFrom: null,
    });
  });

  it("admits a Path Input with metadata, policy, limits and config", () => {
    const full = input({
      metadata: { name: "greeter", annotations: { a: "b" } },
      module: { ...PATH_MODULE, manifestPath: "wasmfn.yaml" },
      compositionPolicy: POLICY,
      limits: { timeout: "1.5s", memory: "128Mi", concurrency: 3 },
      config: { anything: [1, null, { goes: true }] },
    });

    expect(admit(full)).toMatchObject({
      module: {
        source: {
          type: "Path",
          path: "greeter.wasm",
          manifestPath: "wasmfn.yaml",
        },
      },
      compositionPolicy: POLICY,
      limits: { timeoutMs: 1500, memoryBytes: 134217728, concurrency: 3 },
    });
  });

  it("admits v1beta1 and marks it as deprecated", () => {
    const old = input({
      apiVersion: "wasm.fn.crossplane.io/v1beta1",
      module: PATH_MODULE,
    });

    expect(admit(old)).toMatchObject({
      apiVersion: "wasm.fn.crossplane.io/v1beta1",
      deprecated: true,
    });
  });

  describe("static sources", () => {
    const GREETER = {
      registry: "ghcr.io",
      repository: "example/greeter",
      location: "ghcr.io/example/greeter",
    };

    it.each([
      {
        name: "a pinned reference",
        module: oci({ ref: PINNED }),
        want: {
          type: "OCI",
          ref: { ...GREETER, tag: "v1", digest: DIGEST, text: PINNED },
          expectedDigest: null,
          credentials: null,
        },
      },
      {
        name: "a non-canonical reference",
        module: oci({ ref: `GHCR.io.:443/example/greeter@${DIGEST}` }),
        want: {
          type: "OCI",
          ref: {
            ...GREETER,
            tag: null,
            digest: DIGEST,
            text: `ghcr.io/example/greeter@${DIGEST}`,
          },
          expectedDigest: null,
          credentials: null,
        },
      },
      {
        name: "a pinned reference with the same expectedDigest",
        module: oci({ ref: PINNED, expectedDigest: DIGEST }),
        want: {
          type: "OCI",
          ref: { ...GREETER, tag: "v1", digest: DIGEST, text: PINNED },
          expectedDigest: DIGEST,
          credentials: null,
        },
      },
      {
        name: "a tag with expectedDigest and credentials",
        module: oci({
          ref: "ghcr.io/example/greeter:v1",
          expectedDigest: DIGEST,
          credentials: "My_Registry.pull-1",
        }),
        want: {
          type: "OCI",
          ref: {
            ...GREETER,
            tag: "v1",
            digest: null,
            text: "ghcr.io/example/greeter:v1",
          },
          expectedDigest: DIGEST,
          credentials: "My_Registry.pull-1",
        },
      },
      {
        name: "a URL",
        module: http({ url: "https://EXAMPLE.com/x/../a.wasm?sig=hunter2" }),
        want: {
          type: "HTTP",
          url: { href: `${URL}?sig=hunter2`, location: URL },
          digest: DIGEST,
          manifest: null,
        },
      },
      {
        name: "a URL with a manifestURL",
        module: http({
          manifestURL: "https://example.com/wasmfn.yaml",
          manifestDigest: OTHER_DIGEST,
        }),
        want: {
          type: "HTTP",
          url: { href: URL, location: URL },
          digest: DIGEST,
          manifest: {
            url: {
              href: "https://example.com/wasmfn.yaml",
              location: "https://example.com/wasmfn.yaml",
            },
            digest: OTHER_DIGEST,
          },
        },
      },
    ])("admits $name without --module-dir", ({ module, want }) => {
      const ceilings = { ...CEILINGS, moduleDirSet: false };

      expect(admit(input({ module }), ceilings).module).toEqual({
        kind: "static",
        source: want,
      });
    });
  });

  describe("module.from", () => {
    it.each([
      {
        name: "an OCI module",
        module: { type: "OCI", from: "status.module" },
        want: { type: "OCI", path: ["status", "module"] },
      },
      {
        name: "an HTTP module that may be unset",
        module: { type: "HTTP", from: 'spec["a.b"].c[0]', allowEmpty: true },
        want: {
          type: "HTTP",
          path: ["spec", "a.b", "c", 0],
          pathText: 'spec["a.b"].c[0]',
          allowEmpty: true,
        },
      },
      {
        name: "a Path module with the Input's manifest",
        module: {
          type: "Path",
          from: "status.module",
          manifestPath: "wasmfn.yaml",
        },
        want: {
          type: "Path",
          path: ["status", "module"],
          manifestPath: "wasmfn.yaml",
        },
      },
    ])("admits module.from for $name", ({ module, want }) => {
      const admitted = admit(input({ module, compositionPolicy: POLICY }));

      expect(admitted.module).toEqual({
        kind: "from",
        pathText: "status.module",
        allowEmpty: false,
        manifestPath: null,
        ...want,
      });
    });

    it("admits module.from for a Path module without a compositionPolicy", () => {
      const module = { type: "Path", from: "status.module" };

      expect(admit(input({ module }))).toMatchObject({
        module: { kind: "from" },
        compositionPolicy: null,
      });
    });
  });

  it("admits an unpinned tag with --allow-unpinned-tags", () => {
    const ceilings = { ...CEILINGS, allowUnpinnedTags: true };
    const module = oci({ ref: "ghcr.io/example/greeter:v1" });

    expect(admit(input({ module }), ceilings).module).toMatchObject({
      source: { ref: { tag: "v1", digest: null }, expectedDigest: null },
    });
  });

  it("treats allowEmpty: false like an absent field", () => {
    const module = { ...PATH_MODULE, allowEmpty: false };

    expect(admit(input({ module }))).toEqual(
      admit(input({ module: PATH_MODULE })),
    );
  });

  it("strips a byte order mark from the compositionPolicy", () => {
    const compositionPolicy = `\ufeff${POLICY}`;

    expect(
      admit(input({ module: PATH_MODULE, compositionPolicy })),
    ).toMatchObject({ compositionPolicy: POLICY });
  });

  it("admits a 1 MiB compositionPolicy", () => {
    const compositionPolicy = "é".repeat(512 * 1024);

    expect(
      admit(input({ module: PATH_MODULE, compositionPolicy })),
    ).toMatchObject({ compositionPolicy });
  });

  describe("null fields", () => {
    describe.each(["compositionPolicy", "profile"])("a null %s", (name) => {
      const module = { type: "Path", from: "spec.module" };
      const refusal = expect.objectContaining({
        code: "input-invalid",
        field: [name],
        message: expect.stringMatching(
          `^${name} is null: .* or omit the field$`,
        ),
      });

      it.each([
        { module: PATH_MODULE },
        { module },
        { module: PATH_MODULE, apiVersion: "wasm.fn.crossplane.io/v1beta1" },
      ])("is refused in %j", (fields) => {
        expect(() => admit(input({ ...fields, [name]: null }))).toThrow(
          refusal,
        );
      });

      it("is refused if the operator enforces a profile", () => {
        expect(() =>
          admit(input({ module, [name]: null }), {
            ...CEILINGS,
            moduleFromProfile: "restricted",
          }),
        ).toThrow(refusal);
      });
    });

    it.each([
      { name: "limits", fields: { limits: null } },
      {
        name: "each limit",
        fields: { limits: { timeout: null, memory: null, concurrency: null } },
      },
      { name: "config and metadata", fields: { config: null, metadata: null } },
      { name: "a field inside config", fields: { config: { a: null } } },
      {
        name: "the unused source fields",
        fields: { module: { ...PATH_MODULE, oci: null, http: null } },
      },
      {
        name: "every optional module field",
        fields: {
          module: {
            ...PATH_MODULE,
            from: null,
            allowEmpty: null,
            manifestPath: null,
          },
        },
      },
    ] satisfies { name: string; fields: JsonObject }[])(
      "treats null as absent for $name",
      ({ fields }) => {
        const admitted = admit(input({ module: PATH_MODULE, ...fields }));

        expect(admitted).toEqual(admit(input({ module: PATH_MODULE })));
      },
    );

    it.each([
      {
        name: "oci",
        module: oci({ expectedDigest: null, credentials: null }),
        same: oci({}),
      },
      {
        name: "http",
        module: http({ manifestURL: null, manifestDigest: null }),
        same: http({}),
      },
      {
        name: "module.oci (blank strings too)",
        module: oci({ credentials: "" }),
        same: oci({}),
      },
      {
        name: "module.http (blank strings too)",
        module: http({ manifestURL: " ", manifestDigest: "" }),
        same: http({}),
      },
      {
        name: "a Path source (blank strings too)",
        module: { ...PATH_MODULE, manifestPath: "" },
        same: PATH_MODULE,
      },
      {
        name: "module.from",
        module: {
          type: "Path",
          from: "status.module",
          path: null,
          allowEmpty: null,
        },
        same: { type: "Path", from: "status.module" },
      },
    ])(
      "treats null as absent for the optional fields of $name",
      ({ module, same }) => {
        expect(admit(input({ module }))).toEqual(
          admit(input({ module: same })),
        );
      },
    );
  });

  describe("limits.memory", () => {
    const WRONG_TYPE =
      'limits.memory: expected a Kubernetes quantity such as "128Mi" or an integer number of bytes, got ';

    it.each([
      { memory: "128Mi", want: 134217728 },
      { memory: "0.5Gi", want: 536870912 },
      { memory: "512Mi", want: 536870912, reason: "the ceiling itself" },
      { memory: "1e3", want: 1000 },
      { memory: "1E3", want: 1000 },
      { memory: "500M", want: 500_000_000 },
      { memory: ".5Gi", want: 536870912 },
      { memory: "5.", want: 5 },
      { memory: "100m", want: 1 },
      { memory: 134217728, want: 134217728 },
      { memory: 1, want: 1 },
    ])("reads $memory", ({ memory, want }) => {
      expect(limitsOf({ memory }).memoryBytes).toBe(want);
    });

    it.each([
      ["1Gi", "1Gi"],
      ["+1Gi", "+1Gi"],
      ["1E", "1E"],
      ["536870912.1", "536870912.1"],
      [536870913, "536870913"],
      [1e300, "1e+300"],
    ])("refuses %j as above the ceiling", (memory, shown) => {
      expect(
        refusal(input({ module: PATH_MODULE, limits: { memory } })),
      ).toEqual({
        code: "limit-exceeded",
        message: `limits.memory ${shown} exceeds the runtime's --module-memory-limit of 512Mi`,
      });
    });

    it.each([
      ["128mi", /^limits\.memory: "128mi" .* unknown suffix "mi"/],
      ["128MiB", /^limits\.memory: "128MiB" .* unknown suffix "MiB"/],
      [" 128Mi", /^limits\.memory: " 128Mi" .* expected digits first/],
      ["1 Gi", /^limits\.memory: "1 Gi" .* unknown suffix " Gi"/],
      ["", /^limits\.memory: "" .* expected digits first/],
      ["0", 'limits.memory: expected more than 0, got "0"'],
      ["-1Mi", 'limits.memory: expected more than 0, got "-1Mi"'],
      [0, "limits.memory: expected more than 0, got 0"],
      [-1, "limits.memory: expected more than 0, got -1"],
      [1.5, `${WRONG_TYPE}1.5`],
      [true, `${WRONG_TYPE}true`],
      [NaN, `${WRONG_TYPE}NaN`],
      [Infinity, `${WRONG_TYPE}Infinity`],
      [["1Mi"], `${WRONG_TYPE}a list`],
      [{}, `${WRONG_TYPE}an object`],
    ] satisfies [JsonValue, string | RegExp][])(
      "refuses the value %o",
      (memory, want) => {
        const { code, message } = refusal(
          input({ module: PATH_MODULE, limits: { memory } }),
        );

        expect(code).toBe("input-invalid");
        expect(message).toMatch(want);
      },
    );
  });

  describe("limits.timeout", () => {
    it.each([
      { timeout: "5s", want: 5000 },
      { timeout: "1.5s", want: 1500 },
      { timeout: "30s", want: 30_000, reason: "the ceiling itself" },
      { timeout: "1s1s", want: 2000 },
      { timeout: "1us", want: 1, reason: "rounded up, never to 0" },
      { timeout: "1\u00b5s", want: 1 },
      { timeout: "1\u03bcs", want: 1 },
      { timeout: "1000001ns", want: 2 },
    ])("reads $timeout", ({ timeout, want }) => {
      expect(limitsOf({ timeout }).timeoutMs).toBe(want);
    });

    it("reads 1h30m under a higher ceiling", () => {
      const ceilings = { ...CEILINGS, timeoutMs: 7_200_000, timeoutText: "2h" };
      const admitted = admit(
        input({ module: PATH_MODULE, limits: { timeout: "1h30m" } }),
        ceilings,
      );

      expect(admitted.limits.timeoutMs).toBe(5_400_000);
    });

    it.each(["1h30m", "30s1ns", "9223372036s"])(
      "refuses %j as above the ceiling",
      (timeout) => {
        expect(
          refusal(input({ module: PATH_MODULE, limits: { timeout } })),
        ).toEqual({
          code: "limit-exceeded",
          message: `limits.timeout ${timeout} exceeds the runtime's --module-timeout of 30s`,
        });
      },
    );

    it.each([
      ["1d", /^limits\.timeout: "1d" .* unknown unit "d"/],
      ["5", /^limits\.timeout: "5" .* missing unit/],
      ["0", 'limits.timeout: expected more than 0, got "0"'],
      ["-5s", 'limits.timeout: expected more than 0, got "-5s"'],
      ["9223372037s", /^limits\.timeout: "9223372037s" .* 292 years/],
      [5, 'limits.timeout: expected a Go duration such as "5s", got 5'],
      [false, /^limits\.timeout: .* Go duration .* got false$/],
    ] satisfies [JsonValue, string | RegExp][])(
      "refuses the value %o",
      (timeout, want) => {
        const { code, message } = refusal(
          input({ module: PATH_MODULE, limits: { timeout } }),
        );

        expect(code).toBe("input-invalid");
        expect(message).toMatch(want);
      },
    );
  });

  it.each([
    { concurrency: 0, got: "0" },
    { concurrency: -1, got: "-1" },
    { concurrency: 1.5, got: "1.5" },
    { concurrency: NaN, got: "NaN" },
    { concurrency: Infinity, got: "more" },
    { concurrency: 2 ** 53, got: "more" },
    // This value rounds to a different double, which the message must not print.
    { concurrency: JSON.parse("9007199254740993") as number, got: "more" },
    { concurrency: true, got: "true" },
    { concurrency: {}, got: "an object" },
    { concurrency: "3", got: '"3"' },
  ] satisfies { concurrency: JsonValue; got: string }[])(
    "refuses limits.concurrency $concurrency",
    ({ concurrency, got }) => {
      expect(
        refusal(input({ module: PATH_MODULE, limits: { concurrency } })),
      ).toEqual({
        code: "input-invalid",
        message: `limits.concurrency: expected an integer from 1 to 9007199254740991, got ${got}`,
      });
    },
  );

  describe("URLs in error messages", () => {
    const SECRET = "https://u:hunter2@h/x?sig=hunter2";

    it.each([
      { name: "in a URL in module", module: SECRET },
      { name: "in a URL in module.type", module: { type: SECRET } },
      { name: "in a URL in module.oci", module: { type: "OCI", oci: SECRET } },
      { name: "in a URL in module.oci.ref", module: oci({ ref: SECRET }) },
      { name: "in a URL in credentials", module: oci({ credentials: SECRET }) },
      {
        name: "in credentials of the form user:password",
        module: oci({ credentials: "u:hunter2" }),
      },
      {
        name: "in a URL in module.http",
        module: { type: "HTTP", http: SECRET },
      },
      { name: "in a URL in module.http.url", module: http({ url: SECRET }) },
      {
        name: "in a URL in module.http.digest",
        module: http({ digest: SECRET }),
      },
      {
        name: "in a URL in module.from",
        module: { type: "HTTP", from: SECRET },
      },
      {
        name: "in a URL in module.allowEmpty",
        module: { type: "Path", from: "spec.a", allowEmpty: SECRET },
      },
      {
        name: "in a URL used as a field name of module",
        module: { type: "OCI", [SECRET]: 1 },
      },
      {
        name: "in a URL used as a field name of module.http",
        module: http({ [SECRET]: 1 }),
      },
    ] satisfies { name: string; module: JsonValue }[])(
      "does not echo a password $name",
      ({ module }) => {
        const { message } = refusal(
          input({ module, compositionPolicy: POLICY }),
        );

        expect(message).toMatch(/^[^\n]{1,250}$/);
        expect(message).not.toMatch(/u:|hunter2|sig/);
      },
    );

    it("echoes a URL given as a wrongly typed value outside module", () => {
      expect(
        refusal(input({ module: PATH_MODULE, limits: SECRET })).message,
      ).toContain(SECRET);
    });
  });

  describe("invalid Inputs", () => {
    // Compared exactly, to show that no part of the URL is echoed.
    const GOT_URL = "expected spec.… or status.…, got a URL";

    it.each([
      {
        name: "an empty object",
        object: {},
        code: "input-version",
        want: "apiVersion: expected wasm.fn.crossplane.io/v1 or wasm.fn.crossplane.io/v1beta1, got none",
      },
      {
        name: "an unsupported apiVersion",
        object: input({ apiVersion: "wasm.fn.crossplane.io/v2" }),
        code: "input-version",
        want: 'apiVersion: expected wasm.fn.crossplane.io/v1 or wasm.fn.crossplane.io/v1beta1, got "wasm.fn.crossplane.io/v2"',
      },
      {
        name: "an unsupported kind",
        object: input({ kind: "Inputs" }),
        code: "input-version",
        want: 'kind: expected Input, got "Inputs"',
      },
      {
        name: "a module that is a string",
        object: input({ module: "greeter.wasm" }),
        code: "input-invalid",
        want: "module: expected an object, got a string",
      },
      {
        name: "config that is a string",
        object: input({ module: PATH_MODULE, config: "a: 1" }),
        code: "input-invalid",
        want: 'config: expected an object, got "a: 1"',
      },
      {
        name: "a misspelled compositionPolicy",
        object: input({ module: PATH_MODULE, compositonPolicy: "permit(…)" }),
        code: "field-unknown",
        want: "unknown field compositonPolicy, did you mean compositionPolicy",
      },
      {
        name: "a misspelled limit",
        object: input({ module: PATH_MODULE, limits: { timout: "5s" } }),
        code: "field-unknown",
        want: "unknown field limits.timout, did you mean limits.timeout",
      },
      {
        name: "a field in the wrong case",
        object: input({ module: { ...PATH_MODULE, Path: "b.wasm" } }),
        code: "field-unknown",
        want: "unknown field module.Path, did you mean module.path",
      },
      {
        name: "an unknown field with no close match",
        object: input({
          module: { type: "OCI", oci: { ref: "a", insecure: true } },
        }),
        code: "field-unknown",
        want: "unknown field module.oci.insecure, expected one of ref, expectedDigest, credentials",
      },
      {
        name: "an unknown field of http",
        object: input({
          module: { type: "HTTP", http: { URL: "a", digest: DIGEST } },
        }),
        code: "field-unknown",
        want: "unknown field module.http.URL, did you mean module.http.url",
      },
      {
        name: "a field named __proto__",
        object: JSON.parse(
          '{"apiVersion":"wasm.fn.crossplane.io/v1","kind":"Input","__proto__":{"module":{}}}',
        ) as JsonObject,
        code: "field-unknown",
        want: "unknown field __proto__, expected one of apiVersion, kind, metadata, module, compositionPolicy, limits, env, responseCache, ttl, config, configFrom, profile, namePrefix",
      },
      {
        name: "an unknown field with a hostile name",
        object: input({ module: { ...PATH_MODULE, "a\n\u202eb": 1 } }),
        code: "field-unknown",
        want: "unknown field in module (its name is not a valid field name), expected one of type, oci, http, path, from, allowEmpty, manifestPath",
      },
      {
        name: "an unknown field with a space in its name",
        object: input({ module: PATH_MODULE, "limits ": {} }),
        code: "field-unknown",
        want: /^unknown field \(its name .*\), did you mean limits$/,
      },
      {
        name: "an unknown field whose name is too long to show",
        object: input({ module: PATH_MODULE, ["a".repeat(65)]: {} }),
        code: "field-unknown",
        want: /^unknown field \(its name [a-z ]+\), expected one of /,
      },
      {
        name: "an unknown field whose name is at the length limit for display",
        object: input({ module: PATH_MODULE, ["a".repeat(64)]: {} }),
        code: "field-unknown",
        want: /^unknown field a{64}, /,
      },
      {
        name: "the removed policy field",
        object: input({ module: PATH_MODULE, policy: "permit(…)" }),
        code: "field-removed",
        want: "the Input's policy field was removed: write the restriction as compositionPolicy",
      },
      {
        name: "the removed sandbox field",
        object: input({ module: PATH_MODULE, sandbox: {} }),
        code: "field-removed",
        want: "the Input's sandbox field was removed: a module asks for capabilities in its manifest's requires",
      },
      {
        name: "allowEmpty without module.from",
        object: input({ module: { ...PATH_MODULE, allowEmpty: true } }),
        code: "input-invalid",
        want: "module.allowEmpty is set but module.from is not",
      },
      {
        name: "a missing module.type",
        object: input({ module: { path: "a.wasm" } }),
        code: "input-invalid",
        want: "module.type is required, expected OCI, HTTP or Path",
      },
      {
        name: "a type in the wrong case",
        object: input({ module: { type: "path", path: "a.wasm" } }),
        code: "input-invalid",
        want: 'module.type: expected OCI, HTTP or Path, got "path"',
      },
      {
        name: "a type that is a URL",
        object: input({ module: { type: "https://u:hunter2@h/x" } }),
        code: "input-invalid",
        want: "module.type: expected OCI, HTTP or Path, got a string",
      },
      {
        name: "a type named like an Object.prototype property",
        object: input({ module: { type: "constructor", path: "a.wasm" } }),
        code: "input-invalid",
        want: 'module.type: expected OCI, HTTP or Path, got "constructor"',
      },
      {
        name: "a type without its source",
        object: input({ module: { type: "Path" } }),
        code: "input-invalid",
        want: "module.path or module.from is required with module.type Path",
      },
      {
        name: "a source that does not match module.type",
        object: input({ module: { type: "OCI", path: "a.wasm" } }),
        code: "input-invalid",
        want: "module.path is not allowed with module.type OCI, expected module.oci or module.from",
      },
      {
        name: "a path that is an object",
        object: input({ module: { type: "Path", path: {} } }),
        code: "input-invalid",
        want: "module.path: expected a string, got an object",
      },
      {
        name: "an empty path",
        object: input({ module: { type: "Path", path: "" } }),
        code: "input-invalid",
        want: "module.path is empty",
      },
      {
        name: "a path longer than 4096 characters",
        object: input({ module: { type: "Path", path: "a".repeat(4097) } }),
        code: "input-invalid",
        want: "module.path is 4097 characters long, expected at most 4096",
      },
      {
        name: "oci that is a string",
        object: input({ module: { type: "OCI", oci: "ghcr.io/a/b" } }),
        code: "input-invalid",
        want: "module.oci: expected an object, got a string",
      },
      {
        name: "a digest in upper case",
        object: input({ module: http({ digest: "sha256:AB" }) }),
        code: "input-invalid",
        want: /^module\.http\.digest: expected sha256:.* got "sha256:AB"$/,
      },
      {
        name: "a manifestURL without manifestDigest",
        object: input({ module: http({ manifestURL: URL }) }),
        code: "input-invalid",
        want: "module.http.manifestURL is set but module.http.manifestDigest is not",
      },
      {
        name: "a manifestDigest without manifestURL",
        object: input({ module: http({ manifestDigest: DIGEST }) }),
        code: "input-invalid",
        want: "module.http.manifestDigest is set but module.http.manifestURL is not",
      },
      {
        name: "a blank expectedDigest with an unpinned tag",
        object: input({
          module: oci({ ref: "a.example/b:v1", expectedDigest: "" }),
        }),
        code: "source-refused",
        want: /^module\.oci\.ref .*"a\.example\/b:v1" .* --allow-unpinned-tags: set module\.oci\.expectedDigest/,
      },
      {
        name: "an Input written for guestfn",
        object: input({ apiVersion: "guestfn.crossplane.io/v1" }),
        code: "input-version",
        want: `apiVersion: expected wasm.fn.crossplane.io/v1 or wasm.fn.crossplane.io/v1beta1, got "guestfn.crossplane.io/v1"; to migrate guestfn's Input, write apiVersion: wasm.fn.crossplane.io/v1, and configFrom: <path> in place of config: {from: <path>}; in place of config.allowEmpty, give that field default: {} in the XRD`,
      },
      {
        name: "a manifestURL over plain HTTP",
        object: input({
          module: http({
            manifestURL: "http://example.com/wasmfn.yaml",
            manifestDigest: DIGEST,
          }),
        }),
        code: "input-invalid",
        want: /^module\.http\.manifestURL: .* https for host "example\.com"$/,
      },
      {
        name: "a reference without tag and digest",
        object: input({ module: oci({ ref: "greeter" }) }),
        code: "input-invalid",
        want: 'module.oci.ref: "index.docker.io/library/greeter" has neither tag nor digest, expected registry/repository[:tag]@sha256:<64 hex digits>',
      },
      {
        name: "an unpinned tag",
        object: input({ module: oci({ ref: "ghcr.io/example/greeter:v1" }) }),
        code: "source-refused",
        want: 'module.oci.ref is refused: "ghcr.io/example/greeter:v1" has a tag and no digest, which needs the runtime\'s --allow-unpinned-tags: set module.oci.expectedDigest, or pin it as registry/repository[:tag]@sha256:<64 hex digits>',
      },
      {
        name: "an expectedDigest that differs from the reference's digest",
        object: input({ module: oci({ expectedDigest: OTHER_DIGEST }) }),
        code: "input-invalid",
        want: `module.oci.expectedDigest: expected "${DIGEST}", which module.oci.ref is pinned to, got "${OTHER_DIGEST}"`,
      },
      {
        name: "an expectedDigest on an HTTP source",
        object: input({ module: http({ expectedDigest: DIGEST }) }),
        code: "field-unknown",
        want: "unknown field module.http.expectedDigest, expected one of url, digest, manifestURL, manifestDigest",
      },
      {
        name: "credentials that are not a valid name",
        object: input({ module: oci({ credentials: "my registry" }) }),
        code: "input-invalid",
        want: 'module.oci.credentials: expected the name of a step credential (letters and digits, with "-", "_" or "." between them, at most 253), got an invalid name',
      },
      {
        name: "module.from together with a static source of the same type",
        object: input({ module: { ...PATH_MODULE, from: "status.module" } }),
        code: "input-invalid",
        want: "module.path and module.from are both set, expected one of them",
      },
      {
        name: "a module.from path outside spec and status",
        object: input({ module: { type: "Path", from: "metadata.labels.a" } }),
        code: "input-invalid",
        want: 'module.from: expected spec.… or status.…, got "metadata.labels.a"',
      },
      {
        name: "a configFrom that is a URL",
        object: input({
          module: PATH_MODULE,
          configFrom: "https://u:hunter2@h/x",
        }),
        code: "input-invalid",
        want: `configFrom: ${GOT_URL}`,
      },
      {
        name: "a module.from that is a URL",
        object: input({
          module: { type: "Path", from: "https://u:hunter2@h/x" },
        }),
        code: "input-invalid",
        want: `module.from: ${GOT_URL}`,
      },
      {
        name: "allowEmpty that is a string",
        object: input({
          module: { type: "Path", from: "spec.a", allowEmpty: "true" },
        }),
        code: "input-invalid",
        want: "module.allowEmpty: expected true or false, got a string",
      },
      {
        name: "manifestPath with OCI",
        object: input({ module: { ...oci({}), manifestPath: "wasmfn.yaml" } }),
        code: "input-invalid",
        want: "module.manifestPath is not allowed with module.type OCI, expected module.type Path",
      },
      {
        name: "a manifestPath that is a list, with module.from",
        object: input({
          module: { type: "Path", from: "spec.a", manifestPath: ["a"] },
        }),
        code: "input-invalid",
        want: "module.manifestPath: expected a string, got a list",
      },
      {
        name: "an empty compositionPolicy",
        object: input({ module: PATH_MODULE, compositionPolicy: "" }),
        code: "input-invalid",
        want: "compositionPolicy is empty: add rules or omit the field",
      },
      {
        name: "a blank compositionPolicy with an XR-chosen Path source",
        object: input({
          module: { type: "Path", from: "spec.a" },
          compositionPolicy: " \n\t",
        }),
        code: "input-invalid",
        want: /^compositionPolicy is empty/,
      },
      {
        name: "a compositionPolicy over 1 MiB",
        object: input({
          module: PATH_MODULE,
          compositionPolicy: `${"é".repeat(512 * 1024)}x`,
        }),
        code: "input-invalid",
        want: "compositionPolicy has 1048577 bytes, expected at most 1048576",
      },
    ] satisfies {
      name: string;
      object: JsonObject;
      code: AdmissionErrorCode;
      want: string | RegExp;
    }[])("refuses $name", ({ object, code, want }) => {
      expect(refusal(object)).toEqual({
        code,
        message:
          typeof want === "string"
            ? want
            : (expect.stringMatching(want) as unknown),
      });
    });
  });

  describe("missing compositionPolicy", () => {
    it.each([
      { name: "absent", type: "OCI", from: "status.module", more: {} },
      { name: "absent", type: "HTTP", from: "spec.module", more: {} },
      {
        name: "null",
        type: "OCI",
        from: 'spec["a.b"]',
        more: { compositionPolicy: null },
      },
      {
        name: "blank",
        type: "HTTP",
        from: "status.module",
        more: { compositionPolicy: " \n" },
      },
      {
        name: "absent, even with allowEmpty",
        type: "OCI",
        from: "status.module",
        more: { module: { allowEmpty: true } },
      },
    ] satisfies {
      name: string;
      type: string;
      from: string;
      more: JsonObject;
    }[])(
      "refuses an XR-chosen $type module when the compositionPolicy is $name",
      ({ type, from, more }) => {
        const module = { type, from, ...("module" in more ? more.module : {}) };

        expect(refusal(input({ ...more, module }))).toEqual({
          code: "policy-missing",
          message: `cannot resolve module: module.from: ${from} of the composite resource names a ${type} source, but the Input has no compositionPolicy: a module the composite resource chooses must be permitted by the compositionPolicy's pullModule rules, or its author could point the runtime at any host`,
        });
      },
    );
  });

  it.each([
    { name: "a Path module", field: "path", module: PATH_MODULE },
    {
      name: "a Path module with a manifestPath",
      field: "path",
      module: { ...PATH_MODULE, manifestPath: "wasmfn.yaml" },
    },
    {
      name: "an optional XR-chosen Path module",
      field: "from",
      module: { type: "Path", from: "spec.module", allowEmpty: true },
    },
  ])("refuses $name without --module-dir", ({ field, module }) => {
    const ceilings = { ...CEILINGS, moduleDirSet: false };

    expect(refusal(input({ module }), ceilings)).toEqual({
      code: "source-refused",
      message: `module.${field} is refused: the runtime has no --module-dir to load modules from`,
    });
  });

  it("ignores inherited properties", () => {
    const inheriting = Object.create(
      input({ module: PATH_MODULE }),
    ) as JsonObject;

    expect(refusal(inheriting).code).toBe("input-version");
  });

  it("reports the same unknown field regardless of field order", () => {
    const forwards = input({ module: PATH_MODULE, aaa: 1, zzz: 2 });
    const backwards = Object.fromEntries(Object.entries(forwards).reverse());

    expect(refusal(backwards)).toEqual(refusal(forwards));
  });

  it("keeps the error message short for a very long value", () => {
    const { message } = refusal(
      input({ module: { type: "\0".repeat(100_000), path: "a" } }),
    );

    expect(message.length).toBeLessThan(1000);
    expect(message).not.toContain("\0");
  });
});

function input(fields: JsonObject): JsonObject {
  return { apiVersion: "wasm.fn.crossplane.io/v1", kind: "Input", ...fields };
}

function oci(more: JsonObject): JsonObject {
  return { type: "OCI", oci: { ref: PINNED, ...more } };
}

function http(more: JsonObject): JsonObject {
  return { type: "HTTP", http: { url: URL, digest: DIGEST, ...more } };
}

function admit(object: JsonObject, ceilings = CEILINGS): AdmittedInput {
  return admitInput(object, ceilings, sourceParsers);
}

function limitsOf(limits: JsonObject) {
  return admit(input({ module: PATH_MODULE, limits })).limits;
}

/**
 * Returns the AdmissionError's code and message. Throws if the Input is admitted or another error
 * occurs.
 */
function refusal(
  object: JsonObject,
  ceilings = CEILINGS,
): { code: string; message: string } {
  try {
    admit(object, ceilings);
  } catch (error) {
    if (error instanceof AdmissionError)
      return { code: error.code, message: error.message };
    throw error;
  }
  throw new Error("admitted");
}
