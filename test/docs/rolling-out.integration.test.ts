import { readdirSync, readFileSync } from "node:fs";
import { extname } from "node:path";

import { create, toBinary } from "@bufbuild/protobuf";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { stringify } from "yaml";

import { startFunction } from "../support/harness/server.js";
import { RunFunctionRequestSchema } from "../../src/gen/run_function_pb.js";
import { patternOf, textOf } from "../support/committed-files.js";
import {
  haveDockerRegistry,
  startDockerRegistry,
} from "../support/harness/registry/docker-registry.js";
import { xrdJson } from "../cli/render/fixtures.js";
import { missingTool } from "../support/tools.js";
import { useWorkspace } from "../support/harness/workspace.js";
import {
  NOT_FOR_C,
  TMP_FOR_ALL,
  TMP_MANIFEST,
  composition,
  inputOf,
  withBuckets,
  xr,
} from "../support/buckets.js";
import { cannedModule, desiring } from "../support/canned-module.js";
import { codeBlock } from "../support/code-blocks.js";
import { connectFunction } from "../support/harness/client.js";

const XRS = [
  xr("team-c/invoices", { region: "" }),
  xr("team-a/logs"),
  xr("team-b/pictures", { does: "versioning" }),
];

/** A fake kubectl that treats a local server as the pod. */
const KUBECTL = `#!/bin/sh
case $1 in
  exec) shift 7; exec function-wasm "$1" "$2" "pod$3" ;;
  get) case "$2 $5" in
    pods*) echo pod/one ;;
    "xbuckets yaml") cat pod/xrs.yaml ;;
    "xbuckets jsonpath"*) printf '%s\\n' 'Secret v1' 'Bucket s3.example.org/v1' 'Secret v1' ;;
    xbuckets* | compositionrevisions*) ;;
    secrets* | "Bucket.v1.s3.example.org,Secret "*) echo '{"apiVersion": "v1", "kind": "List", "items": []}' ;;
    *) exit 1 ;;
  esac ;;
  logs) cat pod/log ;;
esac
`;

/** Output that the page omits or shortens. */
const REFUSAL = `recorded.jsonl: XBucket/team-c/invoices: refused [operator-refused]: module OCI …/acme/buckets:v1@sha256:… requires a private /tmp …
not checked: what each module returns (use render)
2 admitted, 1 refused, 0 warnings`;
const EXPLANATION = `request   XBucket/team-c/invoices, recorded at … as ok
source    OCI …/acme/buckets:v1@sha256:…, named by the Input
          module sha256:…
fence     none: the Composition's author chose the module
manifest  buckets 1.0.0 requires
          a private /tmp (requires.filesystem.privateTmp)
            operator policy: granted by rule tmp-for-all
cache     hit: compiled code was on disk
limits    timeout 30s memory 512Mi
used      time … ms of 30000 ms, memory … MiB of 512 MiB
time      input … ms, source … ms, resolve … ms, grant … ms, load … ms, run … ms, answer … ms
outcome   ok`;

/** The guide, with the sections of other pages that make and replay a recording. */
function procedure(): string {
  const section = (page: string, heading: string) =>
    textOf(page)
      .split(/^## /mu)
      .find((text) => text.startsWith(`${heading}\n`));
  const [compare, release] = textOf("docs/rolling-out.md").split("\n## 3. ");
  return [
    // This section has a test of its own.
    compare.split("\n### XRs in the repository")[0],
    section("docs/module-compare.md", "From a recording"),
    release,
    section("docs/troubleshooting.md", "Debug one request"),
  ].join("\n");
}

describe.skipIf(!haveDockerRegistry() || missingTool("go"))(
  "docs/rolling-out.md",
  () => {
    const { at, build, run, sh, write } = withBuckets(useWorkspace());

    it("runs the documented commands against a recording server and a registry", async () => {
      const registry = await startDockerRegistry();
      onTestFinished(() => registry.stop());
      write("out/wasmfn.yaml", TMP_MANIFEST);
      await build("out/buckets.wasm", 1);
      const pushed = await run(
        `module push out/buckets.wasm ${registry.authority}/acme/buckets:v1`,
      );
      await build("out/buckets.wasm", 2);
      const module = {
        type: "OCI",
        oci: { ref: /127\S+@sha256:\w+/u.exec(pushed.stdout)?.[0] },
      };
      write(
        "composition.yaml",
        stringify(composition({ buckets: { module } })),
      );
      const text = { type: "string" };
      write(
        "xrd.yaml",
        xrdJson(
          { spec: { properties: { does: text, region: text } } },
          { names: { kind: "XBucket" } },
        ),
      );
      write("crds/xrd.yaml", readFileSync(at("xrd.yaml")));
      await sh(`git init --quiet && git add composition.yaml
        git -c user.name=test -c user.email=test@example.org commit --quiet --message first
        git update-ref refs/remotes/origin/main HEAD`);
      write("policy.cedar", TMP_FOR_ALL);
      write("stricter.cedar", NOT_FOR_C);
      write("bin/kubectl", KUBECTL, 0o755);
      write(
        "pod/xrs.yaml",
        stringify({ apiVersion: "v1", kind: "List", items: XRS }),
      );
      const recordDir = at("pod/cache/recorded");
      const server = await startFunction({
        moduleDir: at("pod"),
        cacheDir: at("pod/cache/modules"),
        flags: [
          "--record-dir",
          recordDir,
          "--sandbox-policy-file",
          at("policy.cedar"),
        ],
      });
      const client = connectFunction(server.address);
      onTestFinished(async () => {
        client.close();
        await server.stop();
      });
      const reconcile = (resource: ReturnType<typeof xr>) => {
        const request = create(RunFunctionRequestSchema, {
          observed: { composite: { resource } },
          input: inputOf({ module }),
        });
        return client.call(toBinary(RunFunctionRequestSchema, request));
      };
      for (const one of XRS) await reconcile(one);
      await expect
        .poll(() => readdirSync(recordDir).map((name) => extname(name)), {
          timeout: 60_000,
        })
        .toEqual(XRS.map(() => ".json"));

      const page = procedure()
        .replaceAll("ghcr.io", registry.authority)
        .replaceAll("\\\n", "");
      const codes: unknown[] = [];
      const outputs: string[] = [];
      for (const [, language, text = ""] of page.matchAll(
        /```(\w+)\n(.*?)```/gsu,
      )) {
        if (language === "yaml" || language === "mermaid") continue;
        if (language !== "sh") {
          expect(outputs.at(-1)).toMatch(patternOf(text));
          continue;
        }
        // The export's commands share a variable.
        const isExport = text.includes("kinds=");
        for (const line of isExport
          ? [`set -e; ${text}`]
          : text.trim().split("\n")) {
          // The cluster test runs these, with the edits that they commit.
          if (/^git (?!show)/u.test(line)) continue;
          const [, key, value] =
            /^kubectl annotate .* (\S+)=(\S+)$/u.exec(line) ?? [];
          if (key !== undefined) {
            await reconcile(
              xr("team-c/invoices", {}, { annotations: { [key]: value } }),
            );
            write("pod/log", await server.logged("request explained"));
          }
          const { code, stdout, stderr } = await sh(line);
          codes.push(code);
          outputs.push(stdout + stderr);
        }
      }

      expect(codes).toEqual([
        0, 1, 1, 0, 0, 0, 1, 0, 1, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0,
      ]);
      // Both gates test the creation of the three XRs too.
      expect(outputs.join("").match(/^### \d of 6 the same/gmu)).toHaveLength(
        2,
      );
      expect(outputs.join("")).toMatch(patternOf(REFUSAL));
      expect(outputs.join("")).toMatch(patternOf(EXPLANATION));
    }, 600_000);
  },
);

describe("the job for a repository with XRs", () => {
  const { sh, write } = useWorkspace();
  const fileOf = (spec = {}) =>
    stringify(xr("team-a/logs", spec, { uid: undefined }));

  beforeAll(async () => {
    const main = { apiVersion: "v1", kind: "ConfigMap", name: "logs-main" };
    const { name, ...type } = main;
    const annotations = { "crossplane.io/composition-resource-name": "main" };
    const metadata = { name, namespace: "team-a", annotations };
    write(
      "old.wasm",
      await cannedModule({}, { when: "versioning", then: desiring({}) }),
    );
    write("composition.yaml", stringify(composition({ buckets: {} })));
    const text = { type: "string" };
    const xrd = xrdJson(
      { spec: { properties: { does: text, region: text } } },
      { names: { kind: "XBucket" } },
    );
    write("xrd.yaml", xrd);
    write("crds/xrd.yaml", xrd);
    write("policy.cedar", "");
    write("apps/logs.yaml", fileOf({ does: "versioning" }));
    write(
      "apps/settings.yaml",
      stringify({ ...type, metadata: { name: "settings" } }),
    );
    await sh(`git init --quiet && git add apps composition.yaml
      git -c user.name=test -c user.email=test@example.org commit --quiet --message first
      git update-ref refs/remotes/origin/main HEAD`);
    const crossplane = { resourceRefs: [main] };
    write(
      "xrs.yaml",
      stringify(xr("team-a/logs", { does: "versioning", crossplane })),
    );
    write("observed.json", { ...type, metadata });
    write("secrets.json", { apiVersion: "v1", kind: "List", items: [] });
    write(
      "bin/kubectl",
      `#!/bin/sh\nfor file in "$2"/*.yaml; do echo ---; cat "$file"; done\n`,
      0o755,
    );
  });

  it.each(["--xrs xrs.yaml apps/", "kubectl kustomize"])(
    "with %s stops a removed field and a deleted file",
    async (text) => {
      const job = () =>
        sh(
          `set -e; export TMPDIR=$PWD\n${codeBlock("docs/rolling-out.md", "sh", text)}`,
        );
      const loss = { code: 1, stdout: expect.stringMatching(/main.*removed/u) };

      write("apps/logs.yaml", fileOf({ does: "versioning" }));
      expect(await job()).toMatchObject({ code: 0 });
      write("apps/logs.yaml", fileOf());
      expect(await job()).toMatchObject(loss);
      await sh("rm apps/logs.yaml");
      expect(await job()).toMatchObject(loss);
    },
  );
});
