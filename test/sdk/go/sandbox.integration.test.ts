/** Code that works in a pod, in a Go function that handles every error. The cases are in `test/guests/go-sandbox`. */
import { readFile } from "node:fs/promises";
import { join } from "node:path";

import { beforeAll, describe, expect, it } from "vitest";

import { noMetrics } from "../../../src/runtime/noop.js";
import { messages, startEngine } from "../../support/engine.js";
import { buildSandboxGuest } from "../../support/go-project.js";
import { missingTool } from "../../support/tools.js";

const variables = (values = {}) =>
  Object.entries(values).map(([name, value]) => ({ name, value }));

describe.skipIf(missingTool("go"))("a Go module", () => {
  let engine;
  let lease;
  let misses = 0;

  beforeAll(async () => {
    const snapshotMissed = () => void (misses += 1);
    engine = await startEngine({ metrics: { ...noMetrics, snapshotMissed } });
    const file = await buildSandboxGuest(join(engine.moduleDir, "guest"));
    lease = await engine.load(await readFile(file));
    await engine.engine.snapshotsSettled();
    return () => engine.close();
  }, 900_000);

  /** Runs a case with the step's `env`. Every HTTP request gets the response "eu us". */
  async function call(request, env = {}, { secrets, privateTmp } = {}) {
    const missesBefore = misses;
    let denied = "";
    let requests = 0;
    const response = await engine.run(lease, {
      request: Buffer.from(request),
      stepEnv: variables(env),
      env: variables(secrets),
      privateTmp,
      egress: {
        send() {
          requests += 1;
          const body = Buffer.from("eu us");
          return Promise.resolve({
            kind: "response",
            status: 200,
            headers: [],
            body,
          });
        },
      },
      onDenials(denials) {
        denied = denials
          .map(({ feature, reason }) => `${feature}: ${reason}`)
          .join("\n");
      },
    });
    const [result] = messages(response);
    return { result, denied, requests, usedSnapshot: misses === missesBefore };
  }

  /** Runs a case before and after the step has its snapshot, and requires the same outcome. */
  async function callTwice(...args) {
    const { result, denied } = await call(...args);
    await engine.engine.snapshotsSettled();
    const second = await call(...args);
    expect(second).toMatchObject({ result, denied });
    return second;
  }

  it.each([
    ["dial tcp", /^sockets: .*connection.*cases\.go:\d+/u],
    ["dial udp", /^sockets: /u],
    ["sendto", /^sockets: /u],
    ["lookup db.example.org", /^sockets: .*hostname/u],
    ["exec helm", /^processes: /u],
    ["output /bin/helm", /^processes: /u],
    ["spawn /bin/helm", /^processes: /u],
    ["pipe", /^processes: .*pipes/u],
    ["plugin a.so", /^apis: .*plugin/u],
    ["verify", /^apis: .*CA certificates/u],
    ["temp", /^files: .*no \/tmp/u],
    ["tempdir", /^files: .*no \/tmp/u],
    ["write cache.json", /^files: .*outside \/tmp/u],
    ["mkdir /cache/a", /^files: .*outside \/tmp/u],
    ["mkdir /home/nonroot/a", /^files: .*outside \/tmp/u],
    ["chown /tmp/a", /^files: .*owner/u],
    ["read /dev/urandom", /^files: .*devices/u],
    [
      "read /var/run/secrets/azure/tokens/token",
      /^files: .*identity tokens.*docs\/migration-recipes\.md/u,
    ],
    ["exists /var/run/secrets/kubernetes.io/serviceaccount", /^kubernetes: /u],
    ["getenv KUBERNETES_SERVICE_HOST", /^kubernetes: /u],
    ["tls", /^http: .*ServerName/u],
    ["proxy proxy.example.org", /^http: .*proxy/u],
  ])("reports one denial for `%s`", async (request, want) => {
    const { denied } = await call(request);

    expect(denied.split("\n")).toEqual([expect.stringMatching(want)]);
  });

  it.each([
    ["TOKEN_FILE", "/identity/token", "read $TOKEN_FILE", "files"],
    ["CONFIG_DIR", "/etc/app/", "read $CONFIG_DIR/a.yaml", "files"],
    ["CONFIG", "./app.yaml", "read $CONFIG", "files"],
    ["TMPDIR", "/scratch", "temp", "files"],
    ["TZ", "/zones/office", "zone", "env"],
  ])(
    "names %s, but not its value, if it cannot be applied",
    async (name, value, request, feature) => {
      const { denied } = await call(
        request,
        {},
        { secrets: { [name]: value } },
      );

      expect(denied).toContain(`${feature}: ${name} `);
      expect(denied).not.toContain(value);
    },
  );

  it.each([
    ["probe", "<nil>"],
    ["listen localhost:6060", "<nil>"],
    ["temp", "<nil>"],
    ["mkdir /tmp/a/b", "<nil>"],
    ["get", "eu us"],
    ["proxy proxy.example.org:3128", "eu us"],
    ["zone", "Sat:18:00"],
  ])(
    "runs `%s` with a pod's variables and no denial",
    async (request, result) => {
      const env = {
        GODEBUG: "http2client=0",
        GOMEMLIMIT: "900MiB",
        HOME: "/home/nonroot",
        HTTPS_PROXY: "http://proxy.example.org:3128",
        SSL_CERT_FILE: "/certs/ca.pem",
        TZ: "Asia/Tokyo",
      };

      expect(await callTwice(request, env, { privateTmp: true })).toMatchObject(
        { result, denied: "" },
      );
    },
  );

  it.each([
    ["home", {}, "/home/nonroot"],
    ["home", { HOME: "/app" }, "/app"],
    ["home", { STARTUP: "early cache" }, "/home/nonroot"],
    ["getenv TLS_SERVER_CERTS_DIR", {}, "/tls/server"],
    ["getenv TLS_SERVER_CERTS_DIR", { TLS_SERVER_CERTS_DIR: "" }, ""],
    [
      "environ",
      { PATH: "/bin" },
      "[PATH=/bin HOME=/home/nonroot TLS_SERVER_CERTS_DIR=/tls/server]",
    ],
    ["probe", {}, "<nil>"],
  ])(
    "runs `%s` with the default variables and %j",
    async (request, env, result) => {
      expect(await callTwice(request, env)).toMatchObject({
        result,
        denied: "",
        usedSnapshot: true,
      });
    },
  );

  it.each([
    [":/usr/share/zoneinfo/Asia/Tokyo", "Sat:18:00"],
    [":/etc/localtime", "Sun:03:00"],
    ["Nowhere/Unknown", "Sun:03:00"],
  ])("applies TZ=%s as a container does", async (TZ, result) => {
    expect(await call("zone", {}, { secrets: { TZ } })).toMatchObject({
      result,
      denied: "",
    });
  });

  describe("with a file that only the pod may have", () => {
    const OWN_READ =
      /^files: .*none of the pod's files.*\(at example\.com\/fn\/\S+\.go:\d+\)$/u;

    it.each([
      "read",
      "exists",
      "os.Open",
      "os.Lstat",
      "os.ReadDir",
      "os.OpenRoot",
      "fs.ReadFile",
      "fs.WalkDir",
      "ioutil",
      "Glob",
      "WalkDir",
      "text/template",
      "html/template",
      "FuncMap",
      "zip",
      "keypair",
      "http.Dir",
      "syscall",
      "package",
      "goroutine",
    ])("denies the function's own access with `%s`", async (api) => {
      for (const path of ["/etc/hunter2", "hunter2", ".", "/tmp/../etc"])
        for (const privateTmp of [false, true]) {
          const { denied } = await call(`${api} ${path}`, {}, { privateTmp });

          expect(denied, path).toMatch(OWN_READ);
          expect(denied).not.toContain("hunter2");
        }
    });

    it.each([
      { STARTUP: "early read" },
      { STARTUP: "read /etc/function/region" },
      { MAIN: "read /etc/function/region" },
    ])("denies every call after %j", async (env) => {
      expect(await callTwice("kept", env)).toMatchObject({
        denied: expect.stringMatching(OWN_READ),
        usedSnapshot: true,
      });
    });

    it.each([
      ["library /etc/function/region", {}],
      ["library settings.txt", {}],
      ["embedded wasmfn.yaml", {}],
      ["embedded missing.yaml", {}],
      ["location Nowhere/Unknown", {}],
      ["mime .yaml", {}],
      ["remove /run/function.sock", {}],
      ["LookPath /usr/bin/helm", {}],
      ["read /tmp/cache.json", {}],
      ["WalkDir /tmp", {}],
      ["read /proc/self/statm", {}],
      ["read /sys/fs/cgroup/memory.max", {}],
      ["read /home/nonroot/.config/a", {}],
      ["read /app/.config/a", { HOME: "/app" }],
      ["keypair /tls/server/tls.crt", {}],
      ["exists /certs", { TLS_SERVER_CERTS_DIR: "/certs/" }],
    ])("does not deny `%s` with %j", async (request, env) => {
      for (const privateTmp of [false, true]) {
        const { result, denied } = await call(request, env, { privateTmp });

        expect(result).not.toBe("unknown");
        expect(denied).toBe("");
      }
    });

    it.each([
      ["read /home/nonroot2", {}],
      ["read /etc/a", { HOME: "/", TLS_SERVER_CERTS_DIR: "" }],
    ])("denies `%s` with %j", async (request, env) => {
      expect((await call(request, env)).denied).toMatch(OWN_READ);
    });
  });

  describe("with a goroutine that begins at startup", () => {
    it.each([
      ["finishes its HTTP request", "get", "eu us", 1],
      ["does not keep repeating a polled request", "poll", "eu us", 2],
      ["fires its short timers", "sleep 100ms", "awake", 0],
      ["does not fire a late timer", "sleep 1h", "nothing", 0],
      ["does not wait for signals", "signals", "stopped", 0],
    ])("%s", async (_, STARTUP, result, requests) => {
      expect(await callTwice("kept", { STARTUP })).toMatchObject({
        result,
        requests,
        denied: "",
        usedSnapshot: requests === 0,
      });
    });

    it.each([
      ["exec helm", /^processes: /u],
      ["early write", /^files: /u],
      ["spin", /^threads: .*never blocks/u],
    ])("reports `%s` in every call", async (STARTUP, want) => {
      expect((await callTwice("kept", { STARTUP })).denied).toMatch(want);
    });
  });

  describe("with grants", () => {
    const grants = { secrets: { TOKEN: "hunter2" }, privateTmp: true };

    it.each([
      [{ STARTUP: "getenv TOKEN" }, "kept", "hunter2"],
      [
        { STARTUP: "environ" },
        "kept",
        expect.stringContaining("TOKEN=hunter2"),
      ],
      [{ STARTUP: "unset TOKEN" }, "getenv TOKEN", ""],
      [{ STARTUP: "exists tmp" }, "kept", "true"],
      [{ STARTUP: "temp" }, "kept", "<nil>"],
      [{ WARM_UP: "getenv TOKEN" }, "kept", "nothing"],
      [{ WARM_UP: "exists /tmp" }, "kept", "nothing"],
    ])("skips the snapshot after %j", async (env, request, result) => {
      expect(await callTwice(request, env, grants)).toMatchObject({
        result,
        denied: "",
        usedSnapshot: false,
      });
    });

    it("skips the snapshot if a library read the variable before the adapter was initialized", async () => {
      const secrets = { EARLY: "hunter2" };

      expect((await call("early", {}, { secrets })).result).toBe("hunter2");
      expect(await call("early")).toMatchObject({
        result: "",
        usedSnapshot: true,
      });
    });

    it("keeps the snapshot if startup read only other variables and files", async () => {
      expect(
        await callTwice("getenv TOKEN", { STARTUP: "probe" }, grants),
      ).toMatchObject({ result: "hunter2", usedSnapshot: true });
    });

    it.each(["getenv REQUESTED", "environ"])(
      "keeps the snapshot if main runs `%s`, and applies a rotated secret",
      async (MAIN) => {
        for (const REQUESTED of ["hunter2-old", "hunter2-new"]) {
          const args = ["kept", { MAIN }, { secrets: { REQUESTED } }];
          expect((await call(...args)).result).toContain(REQUESTED);
          await engine.engine.snapshotsSettled();
          expect(await call(...args)).toMatchObject({
            result: expect.stringContaining(REQUESTED),
            usedSnapshot: true,
          });
        }
        expect((await call("kept", { MAIN })).result).not.toContain("hunter2");
      },
    );

    it("finishes the background work of a paused main before the call", async () => {
      const env = { MAIN: "getenv REQUESTED", STARTUP: "sleep 100ms" };

      expect((await callTwice("kept", env, grants)).result).toBe("awake");
    });

    it.each([
      ["MAIN", null],
      ["STARTUP", expect.stringContaining("before its snapshot")],
    ])("predicts the snapshot if %s reads a secret", async (when, reason) => {
      const request = {
        stepEnv: variables({ [when]: "getenv REQUESTED" }),
        env: variables({ REQUESTED: "hunter2" }),
        privateTmp: false,
      };

      expect(await engine.engine.whyNoSnapshot(lease, request)).toEqual(reason);
    });

    it("drops only the warm-up if that read a variable which the manifest requests", async () => {
      const env = { WARM_UP: "getenv REQUESTED" };
      const secrets = { REQUESTED: "hunter2" };

      expect(await callTwice("kept", env, { secrets })).toMatchObject({
        result: "nothing",
        usedSnapshot: true,
      });
    });
  });
});
