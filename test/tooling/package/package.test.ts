import path from "node:path";
import { Ajv } from "ajv";
import { parse } from "yaml";
import { describe, expect, it } from "vitest";

import { flags } from "../../../src/config/flags.js";
import { NATIVE_FILES } from "../../../scripts/lib/xpkg/app-files.mjs";
import {
  packageStream,
  readDocuments,
} from "../../../scripts/lib/xpkg/package-stream.mjs";
import { NODE_FLAGS } from "../../../scripts/lib/xpkg/runtime-image.mjs";
import { committedFiles, root, textOf } from "../../support/committed-files.js";
import { deploymentRuntimeConfigSchema } from "./deployment-runtime-config.js";
import { type Instruction, readDockerfile, type Stage } from "./dockerfile.js";

const MANIFEST = JSON.parse(textOf("package.json")) as {
  readonly name: string;
  readonly license: string;
  readonly files: readonly string[];
};

describe("package/", () => {
  it("contains one valid Function for Compositions and Operations, and the Input's CRD", () => {
    const stream = packageStream(path.join(root, "package"));

    const [meta, ...others] = readDocuments(stream, "package.yaml");
    expect(meta).toMatchObject({
      apiVersion: "meta.pkg.crossplane.io/v1",
      kind: "Function",
      metadata: {
        name: MANIFEST.name,
        annotations: { "meta.crossplane.io/license": MANIFEST.license },
      },
      spec: {
        crossplane: { version: ">=v1.17.0-0" },
        capabilities: ["composition", "operation"],
      },
    });
    expect(others).toEqual([
      parse(textOf("package/input/wasm.fn.crossplane.io_inputs.yaml")),
    ]);
  });
});

/** These tests parse the Dockerfile without building it, because Docker may be unavailable. */
describe("Dockerfile", () => {
  const stages = readDockerfile(textOf("Dockerfile"));
  const [native, build, runtime] = stages;

  it("builds the native code from the lock file, under the file names that the program loads", () => {
    const text = argumentsOf(native, "RUN").join(" && ");

    expect(argumentsOf(native, "COPY")).toEqual(["native native"]);
    expect(text).toContain(
      "cargo auditable build --release --locked --workspace",
    );
    expect(argumentsOf(build, "COPY")).toContain("/out build/native");
    for (const name of NATIVE_FILES)
      expect(text.split(" ")).toContain(path.basename(name));
  });

  it("installs from the lock file without install scripts, and omits development dependencies", () => {
    const commands = argumentsOf(build, "RUN")
      .flatMap((text) => text.split("&&"))
      .map((text) => text.trim());
    const installs = commands.filter((text) => text.startsWith("npm "));

    expect(installs).toEqual([
      "npm ci --ignore-scripts",
      "npm ci --ignore-scripts --omit=dev",
    ]);
  });

  it("copies every file that package.json lists", () => {
    const copied = instructions(build, "COPY")
      .filter(({ flags: given }) => given.length === 0)
      .flatMap(sources);
    const moved = argumentsOf(build, "RUN").join(" ");

    const built = ["dist", ...NATIVE_FILES];
    for (const name of MANIFEST.files.filter((each) => !built.includes(each)))
      expect(copied).toContain(name);
    expect(copied).toEqual(expect.arrayContaining(["package.json", "LICENSE"]));
    expect(moved).toContain("mv /src/dist /src/node_modules .");
  });

  it("takes the commit just before it bundles, so that a new commit reuses the native build", () => {
    const steps = build.instructions.map(({ name, rest }) => `${name} ${rest}`);

    const next = steps[steps.indexOf("ARG FUNCTION_WASM_COMMIT") + 1];

    expect(next).toMatch(/^RUN node scripts\/bundle\.mjs /u);
    expect(argumentsOf(native, "ARG")).toEqual([]);
  });

  it("has no RUN in the final stage, so that it needs no shell", () => {
    const names = runtime?.instructions.map(({ name }) => name);

    expect(names).not.toContain("RUN");
  });

  it("uses an exec-form ENTRYPOINT and a numeric non-root user", () => {
    const [entrypoint = ""] = argumentsOf(runtime, "ENTRYPOINT");
    const [user = ""] = argumentsOf(runtime, "USER");

    expect(JSON.parse(entrypoint)).toEqual([
      "/nodejs/bin/node",
      ...NODE_FLAGS,
      "/app/dist/main.js",
    ]);
    const ids = user.split(":").map(Number);
    expect(ids).toHaveLength(2);
    expect(ids.every((id) => Number.isInteger(id) && id > 0)).toBe(true);
    expect(argumentsOf(runtime, "WORKDIR")).toEqual(["/app"]);
    expect(argumentsOf(runtime, "ENV")).toEqual([
      "NODE_ENV=production",
      "UV_THREADPOOL_SIZE=16",
    ]);
  });

  it("exposes the program's default ports", () => {
    const defaults = ["address", "metrics-address", "health-address"].map(
      (name) => flags.find((flag) => flag.name === name)?.default?.slice(1),
    );

    expect(argumentsOf(runtime, "EXPOSE")[0]?.split(" ")).toEqual(defaults);
  });

  it("takes no secrets through ARG, ENV or mounts", () => {
    const all = stages.flatMap((stage) => stage.instructions);
    const variables = all
      .filter(({ name }) => name === "ARG" || name === "ENV")
      .map(({ rest }) => rest.split("=")[0]);

    expect(variables).toEqual([
      "CARGO_TARGET_DIR",
      "FUNCTION_WASM_COMMIT",
      "NODE_ENV",
      "UV_THREADPOOL_SIZE",
    ]);
    expect(all.flatMap(({ flags: given }) => given)).toEqual([
      "--from=native",
      "--from=build",
    ]);
  });

  it("has a .dockerignore that allows exactly the files that it copies", () => {
    const lines = textOf(".dockerignore")
      .split("\n")
      .filter((line) => line !== "" && !line.startsWith("#"));
    const copied = stages
      .flatMap((stage) => instructions(stage, "COPY"))
      .filter(({ flags: given }) => given.length === 0)
      .flatMap(sources);
    const files = committedFiles();

    expect(lines[0]).toBe("*");
    const admitted = lines.filter((line) => line.startsWith("!"));
    expect(new Set(admitted.map((line) => line.slice(1)))).toEqual(
      new Set(copied),
    );
    for (const name of copied)
      expect(
        files.some((file) => file === name || file.startsWith(`${name}/`)),
      ).toBe(true);
  });
});

describe("examples/package/deployment-runtime-config.yaml", () => {
  const config = parse(
    textOf("examples/package/deployment-runtime-config.yaml"),
  );
  const deployment = config.spec.deploymentTemplate.spec;
  const pod = deployment.template.spec;
  const [container] = pod.containers;
  const validate = new Ajv({ allowUnionTypes: true }).compile(
    deploymentRuntimeConfigSchema,
  );

  it("has every required field and no unknown field", () => {
    validate(config);

    expect(validate.errors).toBeNull();
  });

  it("configures only Crossplane's package-runtime container", () => {
    expect(pod.containers.map(({ name }) => name)).toEqual(["package-runtime"]);
    expect(deployment.selector).toEqual({});
  });

  it("passes only existing flags, and sets no environment variables", () => {
    const names = container?.args.map((arg) => arg.split("=")[0]?.slice(2));
    const known: string[] = flags.map(({ name }) => name);

    expect(names).toContain("cache-dir");
    for (const name of names ?? []) expect(known).toContain(name);
    expect(container?.env).toBeUndefined();
  });

  it("has a read-only root, and a bounded volume for the cache", () => {
    const cacheDir = valueOf("cache-dir");
    const mount = container?.volumeMounts.find(
      ({ mountPath }) => mountPath === cacheDir,
    );
    const volume = pod.volumes.find(({ name }) => name === mount?.name);

    expect(container?.securityContext).toEqual({
      allowPrivilegeEscalation: false,
      privileged: false,
      readOnlyRootFilesystem: true,
      runAsNonRoot: true,
      runAsUser: 2000,
      runAsGroup: 2000,
      capabilities: { drop: ["ALL"] },
    });
    expect(mount?.readOnly).toBeUndefined();
    expect(volume?.emptyDir?.sizeLimit).toBe("6Gi");
    expect(Number(valueOf("max-cache-size")) * 2 ** 20).toBeLessThan(2 ** 32);
    expect(Number(valueOf("max-cache-size"))).toBeGreaterThan(0);
  });

  it("mounts the policy at the path in --sandbox-policy-file", () => {
    const dir = path.dirname(valueOf("sandbox-policy-file"));
    const mount = container?.volumeMounts.find(
      ({ mountPath }) => mountPath === dir,
    );
    const volume = pod.volumes.find(({ name }) => name === mount?.name);

    expect(mount?.readOnly).toBe(true);
    expect(volume?.configMap?.name).toBe("function-wasm-policy");
    expect(textOf("docs/install.md")).toContain(
      "create configmap function-wasm-policy",
    );
  });

  it("probes the default health port, and has memory limits", () => {
    const port = Number(
      flags.find(({ name }) => name === "health-address")?.default?.slice(1),
    );

    expect(container?.readinessProbe.httpGet).toEqual({
      path: "/readyz",
      port,
    });
    expect(container?.livenessProbe.httpGet).toEqual({ path: "/livez", port });
    expect(container?.resources.limits).toMatchObject({ memory: "4Gi" });
  });

  it("is referenced by the example Function", () => {
    expect(parse(textOf("examples/package/function.yaml"))).toMatchObject({
      apiVersion: "pkg.crossplane.io/v1",
      kind: "Function",
      metadata: { name: MANIFEST.name },
      spec: {
        runtimeConfigRef: {
          apiVersion: config.apiVersion,
          kind: config.kind,
          name: config.metadata.name,
        },
      },
    });
  });

  function valueOf(name: string): string {
    const arg = container?.args.find((each) => each.startsWith(`--${name}=`));
    return arg?.slice(name.length + 3) ?? "";
  }
});

describe("docs/install.md and docs/contributing/releasing.md", () => {
  it.each(["install", "contributing/releasing"])(
    "docs/%s.md mentions only files that exist",
    (name) => {
      const text = textOf(`docs/${name}.md`);
      const named = [
        ...text.matchAll(/\b(?:examples\/package|scripts)\/[\w./-]+\w/g),
      ].map(([file]) => file);

      expect(named.length).toBeGreaterThan(2);
      const files = committedFiles();
      expect(named.filter((file) => !files.includes(file))).toEqual([]);
    },
  );
});

describe("docs/install.md", () => {
  it("passes kubectl only paths that exist in a clone", () => {
    const named = [
      ...textOf("docs/install.md").matchAll(/ (?:--from-file|-f) (\S+)/g),
    ].map(([, file]) => file);

    expect(named.length).toBeGreaterThan(2);
    const files = committedFiles();
    expect(named.filter((file) => !files.includes(file ?? ""))).toEqual([]);
  });
});

function instructions(stage: Stage | undefined, name: string): Instruction[] {
  return (stage?.instructions ?? []).filter((each) => each.name === name);
}

function argumentsOf(stage: Stage | undefined, name: string): string[] {
  return instructions(stage, name).map(({ rest }) => rest);
}

/** The source paths of a COPY instruction. */
function sources({ rest }: Instruction): string[] {
  return rest.split(" ").slice(0, -1);
}
