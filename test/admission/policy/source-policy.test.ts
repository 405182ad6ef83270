import { describe, expect, it } from "vitest";

import type { AuthorizationRequest } from "../../../src/admission/cedar/actions.js";
import { AdmissionError } from "../../../src/admission/index.js";
import { authorizeChosenSource } from "../../../src/admission/policy/source-policy.js";
import type { ModuleSource } from "../../../src/common/ports.js";
import { fakeLayer } from "./fixtures.js";

type RemoteSource = Exclude<ModuleSource, { type: "Path" }>;

const digest = `sha256:${"a".repeat(64)}` as const;

const oci = (credentials: string | null = null): RemoteSource => ({
  type: "OCI",
  ref: {
    registry: "index.docker.io",
    repository: "someone/else",
    tag: null,
    digest,
    location: "index.docker.io/someone/else",
    text: `index.docker.io/someone/else@${digest}`,
  },
  expectedDigest: null,
  credentials,
});

const url = (path: string) => ({
  href: `https://files.example.com${path}?sig=hunter2`,
  location: `https://files.example.com${path}`,
});

const http = (manifest: boolean): RemoteSource => ({
  type: "HTTP",
  url: url("/fn.wasm"),
  digest,
  manifest: manifest ? { url: url("/wasmfn.yaml"), digest } : null,
});

async function authorize(
  source: RemoteSource,
  permits: (request: AuthorizationRequest) => boolean,
): Promise<{
  requests: AuthorizationRequest[];
  error: AdmissionError | undefined;
}> {
  const layer = fakeLayer(permits);
  const outcome = await authorizeChosenSource(
    source,
    "status.module",
    layer,
  ).then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  if (outcome !== undefined) expect(outcome).toBeInstanceOf(AdmissionError);
  return {
    requests: layer.requests,
    error: outcome as AdmissionError | undefined,
  };
}

const pull = (location: string): AuthorizationRequest => ({
  action: "pullModule",
  location,
});
const repository = "index.docker.io/someone/else";
const spend: AuthorizationRequest = {
  action: "spendCredential",
  credential: "registry",
  repository,
};
const messagePrefix =
  "cannot resolve module: module.from: status.module of the composite resource names";

describe("admission/policy/source-policy", () => {
  it.each([
    { name: "an OCI source", source: oci(), requests: [pull(repository)] },
    {
      name: "an OCI source with a credential",
      source: oci("registry"),
      requests: [pull(repository), spend],
    },
    {
      name: "an HTTP source",
      source: http(false),
      requests: [pull("https://files.example.com/fn.wasm")],
    },
    {
      name: "an HTTP source with a manifest",
      source: http(true),
      requests: [
        pull("https://files.example.com/fn.wasm"),
        pull("https://files.example.com/wasmfn.yaml"),
      ],
    },
  ] satisfies {
    name: string;
    source: RemoteSource;
    requests: AuthorizationRequest[];
  }[])(
    "evaluates every location and credential of $name, in canonical form",
    async ({ source, requests }) => {
      const result = await authorize(source, () => true);

      expect(result).toEqual({ requests, error: undefined });
    },
  );

  const pullRefusal = (location: string) =>
    `${messagePrefix} ${location}, which the compositionPolicy does not permit (pullModule)`;

  it.each([
    {
      name: "a ref",
      source: oci("registry"),
      refused: pull(repository),
      requests: 1,
      code: "pull-refused",
      message: pullRefusal('ref "index.docker.io/someone/else"'),
    },
    {
      name: "a url",
      source: http(true),
      refused: pull("https://files.example.com/fn.wasm"),
      requests: 1,
      code: "pull-refused",
      message: pullRefusal('url "https://files.example.com/fn.wasm"'),
    },
    {
      name: "a manifestURL",
      source: http(true),
      refused: pull("https://files.example.com/wasmfn.yaml"),
      requests: 2,
      code: "pull-refused",
      message: pullRefusal(
        'manifestURL "https://files.example.com/wasmfn.yaml"',
      ),
    },
    {
      name: "a credential",
      source: oci("registry"),
      refused: spend,
      requests: 2,
      code: "spend-refused",
      message: `${messagePrefix} credentials "registry", which the compositionPolicy does not permit (spendCredential) for "index.docker.io/someone/else": a module chosen by the composite resource cannot spend a step credential (the registry host would be its author's) unless the compositionPolicy permits it for that repository; otherwise pull it with the runtime's Docker config or anonymously`,
    },
  ])(
    "refuses $name that the policy denies, and stops evaluating",
    async (row) => {
      const { requests, error } = await authorize(
        row.source,
        (request) => JSON.stringify(request) !== JSON.stringify(row.refused),
      );

      expect(error?.code).toBe(row.code);
      expect(error?.message).toBe(row.message);
      expect(requests).toHaveLength(row.requests);
    },
  );
});
