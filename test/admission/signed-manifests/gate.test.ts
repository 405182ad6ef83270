import { describe, expect, it } from "vitest";

import type { Requirements } from "../../../src/admission/manifest/manifest.js";
import {
  createAuditLog,
  createGate,
} from "../../../src/admission/signed-manifests/gate.js";
import type { PresenceLookup } from "../../../src/admission/signed-manifests/host.js";
import type { ModuleSource } from "../../../src/common/ports.js";
import { recordingLogger } from "../../function/fixtures.js";
import { type Fields, read, wiki } from "./documents.js";

const source: ModuleSource = {
  type: "Path",
  path: "m.wasm",
  manifestPath: null,
};
const noRequirements: Requirements = {
  egress: [],
  privateTmp: false,
  env: [],
  credentials: [],
};

const withAuthority = (
  audience: string,
  operations: Fields,
): PresenceLookup => {
  const bindings = [{ id: "it", audience, operations }];
  const authority = { principal: "wiki", bindings };
  return { kind: "present", manifest: read({ ...wiki, authority }) };
};

function gateOf(lookup: PresenceLookup, isAudit = false) {
  const decided: string[] = [];
  const { lines, logger } = recordingLogger();
  const gate = createGate({
    presence: { coordinate: "example-org/prod", find: () => lookup },
    audit: isAudit
      ? createAuditLog({ nowMs: () => 0, monotonicMs: () => 0 })
      : null,
    onDecided: (decision) => decided.push(decision),
  });
  return {
    decided,
    lines,
    allows: (credential: string) =>
      gate.allows(source, {
        action: "spendCredential",
        credential,
        repository: null,
      }),
    admit: () => gate.admit(source, logger),
    authorise: (requires: Partial<Requirements>) =>
      gate.authorise(
        source,
        { ...noRequirements, ...requires },
        "Path m.wasm",
        logger,
      ),
  };
}

function refusal(work: () => void) {
  try {
    work();
    return null;
  } catch (thrown) {
    const { code, message } = thrown as { code: string; message: string };
    return { code, message };
  }
}

const absent = { kind: "absent", location: "path:m.wasm" } as const;

describe("admission/signed-manifests/gate", () => {
  it('limits "*" to the credentials that the signed manifest lists, except in audit mode', () => {
    const lookup = withAuthority("db", { headless: ["credential:spend"] });
    const { allows, authorise } = gateOf(lookup);

    authorise({ credentials: ["*"] });

    expect(["db", "admin"].filter(allows)).toEqual(["db"]);
    expect(gateOf(absent).allows("db")).toBe(false);
    expect(gateOf(lookup, true).allows("admin")).toBe(true);
  });

  it("admits a module that a signed manifest declares", () => {
    const { admit, decided } = gateOf(
      withAuthority("db", { headless: ["a:b"] }),
    );

    admit();

    expect(decided).toEqual(["present"]);
  });

  it.each([
    {
      name: "no signed manifest declares",
      lookup: absent,
      code: "module-absent",
      message:
        'module Path m.wasm is not present on host "example-org/prod": no signed module manifest declares path:m.wasm',
    },
    {
      name: "two signed manifests declare",
      lookup: {
        kind: "ambiguous",
        bindings: ["acme.prod.a", "acme.prod.b"],
      } as const,
      code: "module-ambiguous",
      message:
        'module Path m.wasm is declared by more than one signed module manifest on host "example-org/prod": acme.prod.a, acme.prod.b',
    },
  ])(
    "refuses a module that $name, or logs the refusal once in audit mode",
    ({ lookup, code, message }) => {
      const enforced = gateOf(lookup);
      expect(refusal(enforced.admit)).toEqual({ code, message });
      expect(enforced.decided).toEqual([code]);

      const audited = gateOf(lookup, true);
      audited.admit();
      audited.admit();
      expect(audited.decided).toEqual([code, code]);
      expect(audited.lines).toEqual([
        {
          level: "warn",
          message: "--signed-manifests=enforce would refuse this module",
          fields: { code, reason: message },
        },
      ]);
    },
  );

  const egress = {
    host: "api.example.com",
    methods: ["GET", "POST"],
    pathPrefix: "",
    scheme: "https",
    port: 443,
  } as const;
  const get = ["egress.http:get"];

  it.each([
    ["a credential", { credentials: ["cmdb"] }, "cmdb", ["credential:spend"]],
    [
      "an environment variable's credential",
      { env: [{ name: "A", credential: "cmdb", key: "k" }] },
      "cmdb",
      ["credential:spend"],
    ],
    [
      "a private /tmp",
      { privateTmp: true },
      "sandbox",
      ["filesystem.private_tmp:use"],
    ],
    [
      "egress",
      { egress: [egress] },
      "api.example.com",
      [...get, "egress.http:post"],
    ],
  ] as [string, Partial<Requirements>, string, string[]][])(
    "grants %s only if the signed manifest lists it as a headless operation for that audience",
    (_name, requires, audience, scopes) => {
      const outcomes = [
        withAuthority(audience, { headless: scopes }),
        withAuthority("other", { headless: scopes }),
        withAuthority(audience, { invoke: scopes, lookup: scopes }),
        withAuthority(audience, { headless: ["other:x"] }),
      ].map(
        (lookup) => refusal(() => gateOf(lookup).authorise(requires))?.code,
      );

      expect(outcomes).toEqual([
        undefined,
        ...Array<string>(3).fill("authority-refused"),
      ]);
    },
  );

  it("names the missing scope and audience in the refusal", () => {
    const { authorise } = gateOf(
      withAuthority("db", { headless: ["credential:spend"] }),
    );

    expect(refusal(() => authorise({ credentials: ["cmdb"] }))?.message).toBe(
      'module Path m.wasm requires credential "cmdb" (requires.credentials[0]), which its signed module manifest acme.local.wiki does not ask for: expected credential:spend for audience "cmdb"',
    );
  });

  it("requires a scope for each egress method", () => {
    const { authorise } = gateOf(
      withAuthority("api.example.com", { headless: get }),
    );

    expect(refusal(() => authorise({ egress: [egress] }))?.message).toContain(
      "expected egress.http:post",
    );
  });

  it("refuses a module withdrawn since admission, unless it requires nothing", () => {
    const { authorise, decided } = gateOf(absent);

    authorise({});
    expect(decided).toEqual([]);
    expect(refusal(() => authorise({ privateTmp: true }))?.code).toBe(
      "module-absent",
    );
  });
});
