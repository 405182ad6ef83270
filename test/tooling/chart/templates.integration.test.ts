import { execFile } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { Ajv } from "ajv";
import { describe, expect, it } from "vitest";
import { parse } from "yaml";

import { committedFiles, root, textOf } from "../../support/committed-files.js";
import { deploymentRuntimeConfigSchema } from "../package/deployment-runtime-config.js";
import { missingTool } from "../../support/tools.js";
import {
  CHART,
  helm,
  PACKAGE,
  parseManifests,
  render,
  template,
} from "./helm.js";
import { tempDir } from "../../support/harness/workspace.js";

const SELECTOR = { matchLabels: { "pkg.crossplane.io/function": "wasm" } };

describe.skipIf(missingTool("helm"))("chart: templates", () => {
  it("renders the Function, its runtime config and the policy deterministically", () => {
    const { objects, pod } = render();

    expect(objects.map(({ kind }) => kind).sort()).toEqual([
      "ConfigMap",
      "DeploymentRuntimeConfig",
      "Function",
      "Service",
    ]);
    expect(pod.volumes).toContainEqual({
      name: "artifact-key",
      emptyDir: { medium: "Memory", sizeLimit: "1Mi" },
    });
    expect(template({ package: PACKAGE })).toBe(template({ package: PACKAGE }));
    expect(
      helm(["lint", "--strict", CHART, `--set=package=${PACKAGE}`]),
    ).toContain("0 chart(s) failed");
  });

  it("passes moduleFromProfile to the runtime, and refuses an unknown profile", () => {
    const argsOf = (values: object) =>
      render(values).pod.containers[0].args.join(" ");

    expect(argsOf({})).not.toContain("--module-from-profile");
    expect(argsOf({ moduleFromProfile: "restricted" })).toContain(
      "--module-from-profile=restricted",
    );
    expect(() => render({ moduleFromProfile: "baseline" })).toThrow(
      /moduleFromProfile/u,
    );
  });

  it("passes ownRepositories, which is empty by default", () => {
    const ownRepositories = ["ghcr.io/acme/functions", "registry:5000"];
    const flagsOf = (values) =>
      render(values).pod.containers[0].args.filter((arg) =>
        arg.startsWith("--own-repository"),
      );

    expect(flagsOf({})).toEqual([]);
    expect(flagsOf({ ownRepositories })).toEqual(
      ownRepositories.map((one) => `--own-repository=${one}`),
    );
    for (const wrong of ["acme/functions", "ghcr.io/acme/*", "ghcr.io/fn:v1"])
      expect(() => render({ ownRepositories: [wrong] })).toThrow(
        /ownRepositories/u,
      );
  });

  it.each([
    { values: {}, isOn: false },
    { values: { moduleFromProfile: "restricted" }, isOn: true },
    {
      values: { moduleFromProfile: "restricted", admissionPolicy: null },
      isOn: true,
    },
    {
      values: {
        moduleFromProfile: "restricted",
        admissionPolicy: { enabled: null },
      },
      isOn: true,
    },
    {
      values: {
        moduleFromProfile: "restricted",
        admissionPolicy: { enabled: false },
      },
      isOn: false,
    },
    { values: { admissionPolicy: { enabled: true } }, isOn: true },
  ])(
    "renders the admission policy ($isOn) with $values",
    ({ values, isOn }) => {
      const { objects } = render(values);

      expect(
        objects.filter(({ kind }) => kind.startsWith("ValidatingAdmission")),
      ).toHaveLength(isOn ? 2 : 0);
    },
  );

  it("binds the admission policy to the selected namespaces", () => {
    const namespaceSelector = { matchLabels: { tenant: "true" } };

    const { find } = render({
      name: "wasm",
      admissionPolicy: { enabled: true, namespaceSelector },
    });

    expect(find("ValidatingAdmissionPolicy").metadata.name).toBe("wasm");
    expect(find("ValidatingAdmissionPolicyBinding").spec).toEqual({
      policyName: "wasm",
      validationActions: ["Deny"],
      matchResources: { namespaceSelector },
    });
  });

  it("sends only the covered kinds to the admission policy", () => {
    const rulesOf = (kinds?: string[]) =>
      render({ admissionPolicy: { enabled: true, kinds } })
        .find("ValidatingAdmissionPolicy")
        .spec.matchConstraints.resourceRules.map(
          ({ apiGroups, resources }) => `${apiGroups}: ${resources}`,
        );

    expect(rulesOf()).toEqual([": configmaps,configmaps/status"]);
    expect(rulesOf(["core/Endpoints", "example.org/Policy"])).toEqual([
      ": endpoints,endpoints/status",
      "example.org: *,*/status",
    ]);
  });

  it("names a chart value in every refusal of the admission policy", () => {
    const { validations } = render({ admissionPolicy: { enabled: true } }).find(
      "ValidatingAdmissionPolicy",
    ).spec;

    for (const { message } of validations)
      expect(message).toContain("admissionPolicy.kinds");
  });

  it("prints the covered kinds after an installation", () => {
    const notesOf = (values: object) =>
      helm(
        ["install", "test", CHART, "--dry-run=client", "--values=-"],
        JSON.stringify({ package: PACKAGE, ...values }),
      ).split("NOTES:")[1];
    const kinds = ["core/ConfigMap", "example.org/*"];

    expect(notesOf({ admissionPolicy: { enabled: true, kinds } })).toContain(
      "admissionPolicy.kinds: core/ConfigMap, example.org/*",
    );
    expect(notesOf({})).not.toContain("admissionPolicy");
  });

  it.each(["docs/install.md", "charts/function-wasm/README.md"])(
    "installs with the command in %s, and prints a command that waits for this release's pods",
    (page) => {
      const [, command = ""] =
        /^helm (install function-wasm .*)$/mu.exec(
          textOf(page).replaceAll("\\\n", ""),
        ) ?? [];
      const args = command
        .split(/ +/u)
        .map((word) => (word === "charts/function-wasm" ? CHART : word));

      const output = helm([...args, "--dry-run=client"]);

      const [manifests, notes] = output.split("NOTES:");
      const [, checksum] = /checksum\/spec: "(\w+)"/u.exec(manifests);
      expect(notes).toContain(
        `checksum/spec}=${checksum}' &&\n  kubectl rollout status`,
      );
    },
  );

  it("accepts the example values of the chart's README", () => {
    const [, values = ""] =
      /```yaml\n(.*?)```/su.exec(textOf("charts/function-wasm/README.md")) ??
      [];

    const kinds = render(parse(values)).objects.map(({ kind }) => kind);

    expect(kinds).toEqual(
      expect.arrayContaining(["PodMonitor", "PodDisruptionBudget"]),
    );
  });

  it("skips dependency resolution only on request, so that dependsOn keeps working", () => {
    const skips = (values: object) =>
      render(values).find("Function").spec.skipDependencyResolution;

    expect(skips({ name: "wasm" })).toBeUndefined();
    expect(skips({ skipDependencyResolution: true })).toBe(true);
  });

  it("selects the Function's pods for monitoring, the NetworkPolicy and the PodDisruptionBudget", () => {
    const enabled = { enabled: true };

    const { find } = render({
      name: "wasm",
      monitoring: enabled,
      networkPolicy: enabled,
      podDisruptionBudget: enabled,
    });

    expect(find("PodMonitor").spec.selector).toEqual(SELECTOR);
    expect(find("NetworkPolicy").spec.podSelector).toEqual(SELECTOR);
    expect(find("PodDisruptionBudget").spec).toEqual({
      maxUnavailable: 1,
      selector: SELECTOR,
    });
  });

  it("closes the metrics port when metricsFrom is empty", () => {
    const { find } = render({
      networkPolicy: { enabled: true, metricsFrom: [] },
    });

    expect(find("NetworkPolicy").spec.ingress).toMatchObject([
      { ports: [{ port: 9443 }] },
      { ports: [{ port: 9444 }] },
    ]);
  });

  it("finds peers through its own headless Service, and opens their port to replicas only", () => {
    const { find, pod } = render({
      name: "wasm",
      networkPolicy: { enabled: true },
    });

    expect(pod.containers[0].args).toEqual(
      expect.arrayContaining([
        "--peer-address=:9444",
        "--peers=wasm-peers.crossplane-system.svc:9444",
      ]),
    );
    expect(find("Service")).toMatchObject({
      metadata: { name: "wasm-peers", namespace: "crossplane-system" },
      spec: { clusterIP: "None", selector: SELECTOR.matchLabels },
    });
    const { egress, ingress } = find("NetworkPolicy").spec;
    const [replicas, ports] = [[{ podSelector: SELECTOR }], [{ port: 9444 }]];
    expect(ingress).toContainEqual({ from: replicas, ports });
    expect(egress).toContainEqual({ to: replicas, ports });
  });

  it.each(["a.b", "a".repeat(63)])(
    "gives the Service of %s a valid name",
    (name) => {
      expect(render({ name }).find("Service").metadata.name).toMatch(
        /^[a-z0-9-]{1,57}-peers$/u,
      );
    },
  );

  it.each([
    [{ peers: { enabled: false } }, "peers.enabled is false"],
    [
      {
        cache: { persistence: { existingClaim: "a", artifactKeySecret: "b" } },
      },
      "the cache is persistent",
    ],
  ])("configures no peers when $1", (values) => {
    const networkPolicy = { enabled: true };

    expect(
      template({ package: PACKAGE, networkPolicy, ...values }),
    ).not.toMatch(/--peer|9444|tls-server-certs/u);
  });

  it("enables peers when the release lacks the peers value, as with --reuse-values", () => {
    expect(template({ package: PACKAGE, peers: null })).toContain("--peers=");
  });

  it("creates an annotated ServiceAccount and runs the pods with it", () => {
    const annotations = {
      "eks.amazonaws.com/role-arn": "arn:aws:iam::123456789012:role/a",
    };

    const { find, pod } = render({ serviceAccount: { annotations } });

    expect(find("ServiceAccount").metadata).toMatchObject({
      name: pod.serviceAccountName,
      annotations,
    });
  });

  it("restarts the pods for changed files, but not for a changed policy", () => {
    const config = (values: object) =>
      render(values).find("DeploymentRuntimeConfig");

    expect(config({ policy: "// other" })).toEqual(config({}));
    expect(config({ files: { a: "1" } })).not.toEqual(
      config({ files: { a: "2" } }),
    );
  });

  it("passes values through verbatim, without interpreting them as YAML or templates", () => {
    const text = '  a: "b"\r\n---\n{{ fail "x" }}\n\tü';

    const { objects, pod } = render({
      policy: text,
      args: [text],
      files: { a: text },
    });

    expect(objects.flatMap(({ data = {} }) => Object.values(data))).toEqual([
      text,
      "# No keys.\n",
      text,
    ]);
    expect(pod.containers[0].args.at(-1)).toBe(text);
  });

  it.each([
    [{ replicaz: 1 }, "replicaz", "an unknown top-level key"],
    [
      { signatures: { publicKey: "x" } },
      "publicKey",
      "an unknown key in signatures",
    ],
    [
      { signatures: { publicKeys: "" } },
      "publicKeys",
      "an empty signatures.publicKeys",
    ],
    [
      { signatures: { requireForAll: true } },
      "publicKeys",
      "signatures.requireForAll but no public keys",
    ],
    [{ recording: { enable: true } }, "enable", "an unknown key in recording"],
    [
      { resources: { limits: { memroy: "1Gi" } } },
      "memroy",
      "an unknown key in resources.limits",
    ],
    [
      { cache: { persistence: { existingClaim: "cache" } } },
      "artifactKeySecret",
      "a persistent cache but no artifactKeySecret",
    ],
    [
      { signedManifests: { mode: "enforce" } },
      "hostCoordinate",
      "enforced signed manifests but no hostCoordinate",
    ],
    [
      { credentialHelper: { name: "gcr" } },
      "registries",
      "a credential helper but no registries",
    ],
    [
      { signatures: { publicKeys: null } },
      "publicKeys",
      "a null signatures.publicKeys",
    ],
    [
      { podSecurityContext: { runAsUsr: 1 } },
      "runAsUsr",
      "an unknown key in podSecurityContext",
    ],
    [
      { serviceAccount: { create: false } },
      "serviceAccount.name is required",
      "serviceAccount.create set to false but no name",
    ],
    [
      { admissionPolicy: { kinds: ["configmaps"] } },
      "admissionPolicy",
      "a plural in admissionPolicy.kinds",
    ],
    [
      { admissionPolicy: { kinds: ["v1/Secret"] } },
      "admissionPolicy",
      "an apiVersion in admissionPolicy.kinds",
    ],
    [
      { admissionPolicy: { kinds: [] } },
      "admissionPolicy",
      "an empty admissionPolicy.kinds",
    ],
    [{ policy: null }, "policy", "a null policy"],
    [{ package: "" }, "package is required", "an empty package"],
    [
      { compiledCode: { publicKeys: "-----BEGIN PRIVATE KEY-----" } },
      "compiledCode.publicKeys: found a private key",
      "a private key in compiledCode.publicKeys",
    ],
  ])("rejects values with $2", (values, want) => {
    expect(() => render(values)).toThrow(want);
  });

  describe("a value that is stored in a ConfigMap", () => {
    function renderWithFile(value: string, bytes: Buffer): string {
      const file = join(tempDir(), "value");
      writeFileSync(file, bytes);
      const values = [
        `--set=package=${PACKAGE}`,
        `--set-file=${value}=${file}`,
      ];
      return helm(["template", "test", CHART, ...values]);
    }

    it.each([
      ["files.a", "a DER certificate", "308203e17f"],
      ["files.a", "a module", "0061736d01000000"],
      ["files.a", "Latin-1 text", "636166e9"],
      ["files.a", "a control character that YAML forbids", "617f62"],
      ["policy", "UTF-16 text", "fffe2f002f00"],
      ["signatures.publicKeys", "a DER key", "305930138648ce3d"],
      ["signatures.trustedRoot", "a gzip file", "1f8b0800"],
      ["compiledCode.publicKeys", "a DER key", "302a3005d77f"],
    ])("is refused if %s is %s", (value, _, hex) => {
      expect(() => renderWithFile(value, Buffer.from(hex, "hex"))).toThrow(
        `${value}: found binary data`,
      );
    });

    it("is kept unchanged if it is UTF-8 text", () => {
      const text = "café 😀 \ufffd <&>\t\u001b[0m\r\n";

      const { objects } = parseManifests(
        renderWithFile("files.a", Buffer.from(text)),
      );

      expect(objects.map(({ data }) => data)).toContainEqual({ a: text });
    });
  });

  it("accepts the values in the manual, and renders valid runtime configs from them", () => {
    const validate = new Ajv({ allowUnionTypes: true }).compile(
      deploymentRuntimeConfigSchema,
    );
    const blocks = committedFiles()
      .filter((file) => file.startsWith("docs/") && file.endsWith(".md"))
      .flatMap((file) => [
        ...textOf(file).matchAll(
          /^( *)```yaml\n *# values\.yaml\n(.*?)^\1```/gmsu,
        ),
      ]);

    expect(blocks.length).toBeGreaterThan(5);
    for (const [, , yaml = ""] of blocks) {
      validate(render(parse(yaml)).find("DeploymentRuntimeConfig"));
      expect(validate.errors, yaml).toBeNull();
    }
  });

  it("generates the manifests in examples/package: run `npm run examples`", async () => {
    const dir = tempDir();

    await promisify(execFile)(
      process.execPath,
      ["--import", "tsx", "scripts/chart-examples.ts", dir],
      { cwd: root },
    );

    expect(readdirSync(dir)).toHaveLength(4);
    for (const file of readdirSync(dir))
      expect(textOf(`examples/package/${file}`)).toBe(
        readFileSync(join(dir, file), "utf8"),
      );
  });

  it("packages the chart with the release's version and Function package reference", async () => {
    const dir = tempDir();
    const { version } = JSON.parse(textOf("package.json"));
    const runbookBaseUrl = "https://git.example.org/function-wasm/blob/v1";

    await promisify(execFile)(
      process.execPath,
      [
        "scripts/build-chart.mjs",
        "--package",
        PACKAGE,
        "--runbook-base-url",
        runbookBaseUrl,
        "--output",
        dir,
      ],
      { cwd: root },
    );

    expect(
      template(
        { monitoring: { enabled: true } },
        join(dir, `function-wasm-${version}.tgz`),
      ),
    ).toBe(
      template({
        package: PACKAGE,
        monitoring: { enabled: true, runbookBaseUrl },
      }).replaceAll("function-wasm-0.0.0", `function-wasm-${version}`),
    );
  });
});
