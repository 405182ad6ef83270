/** Runs the commands of "Pods keep restarting" with a fake kubectl. */
import { execFileSync } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import type { JsonObject } from "@bufbuild/protobuf";
import { beforeAll, describe, expect, it, vi } from "vitest";
import { parseAllDocuments } from "yaml";

import { readableEntry } from "../../src/function/log/readable-log.js";
import { requestBytes } from "../function/fixtures.js";
import { workload } from "../support/canned-module.js";
import { codeBlock } from "../support/code-blocks.js";
import { HOUR_MS } from "../support/engine.js";
import { assembleText, guest } from "../support/guests.js";
import { connectFunction } from "../support/harness/client.js";
import { startFunction } from "../support/harness/server.js";
import { tempDir } from "../support/harness/workspace.js";
import { readLogLine } from "../support/log-lines.js";

const FORGED = "\n00:00:00.000 DEBUG call started xr=App/forged call=99\n";

/** A command of the manual, without the indentation of its list item. */
function command(text: string): string {
  const block = codeBlock("docs/troubleshooting.md", "sh", text);
  return block.replaceAll(/^ {3}/gmu, "");
}

function bash(script: string, input = ""): string {
  return execFileSync("bash", ["-c", `sleep() { :; }\n${script}`], {
    input,
    encoding: "utf8",
  });
}

describe("docs/troubleshooting.md: find the XR", () => {
  const KUBECTL = `kubectl() { if [ "$1" = logs ]; then cat; else echo pod/one; fi; }`;
  const log: string[] = [];

  function openCalls(lines: readonly string[]): unknown[] {
    const output = bash(
      `${KUBECTL}\n${command("--previous")}`,
      lines.join("\n"),
    );
    const [, ...printed] = output.trimEnd().split("\n");
    return printed.map((line) => readLogLine(line)?.["xr"]).sort();
  }

  function forger(): Promise<Uint8Array> {
    const line = Buffer.from(JSON.stringify({ msg: FORGED }));
    return assembleText(`(module
      (import "wasmfn" "log" (func $log (param i32 i32 i32)))
      (memory (export "memory") 1)
      (data (i32.const 0) "${line.toString("hex").replace(/../gu, "\\$&")}")
      (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
      (func (export "wasmfn_run") (param i32 i32) (result i64)
        (call $log (i32.const 0) (i32.const 0) (i32.const ${line.length}))
        (i64.const 0)))`);
  }

  beforeAll(async () => {
    const moduleDir = tempDir();
    for (const [name, module] of Object.entries({
      hello: guest("v1/hello"),
      abort: guest("v1/abort"),
      sleep: workload({ ms: HOUR_MS }),
      forger: forger(),
    }))
      await writeFile(join(moduleDir, `${name}.wasm`), await module);
    const server = await startFunction({
      moduleDir,
      cacheDir: tempDir(),
      flags: ["--debug", "--module-timeout", "1h"],
      onLine: (line) => log.push(line),
    });
    const client = connectFunction(server.address);
    let calls = 0;

    /** Resolves once the server has logged the call's start, without waiting for the response. */
    async function start(xr: string, module: string, fields: JsonObject = {}) {
      const [kind = "", namespace = "", name = ""] = xr.split("/");
      const resource = { kind, metadata: { namespace, name } };
      const request = requestBytes({
        meta: { tag: "same-tag" },
        input: {
          apiVersion: "wasm.fn.crossplane.io/v1",
          kind: "Input",
          module: { type: "Path", path: `${module}.wasm` },
          ...fields,
        },
        observed: { composite: { resource } },
      });
      const cancellation = new AbortController();
      client
        .call(Buffer.from(request), {
          deadlineMs: HOUR_MS,
          signal: cancellation.signal,
        })
        .catch(() => undefined);
      await logged("call started", ++calls);
      return cancellation;
    }
    const logged = (message: string, times: number) =>
      vi.waitUntil(() => server.count(message) === times, { timeout: 60_000 });

    try {
      await start("App/a/succeeded", "hello");
      await start("App/a/refused", "hello", { unknown: true });
      await start("App/a/failed", "abort");
      await start("App/a/logs", "forger");
      await start(`App/a/${FORGED}`, "hello");
      await start("App/a/cached", "hello", { responseCache: { maxAge: "1h" } });
      await logged("call ended", 6);
      await start("App/a/cached", "hello", { responseCache: { maxAge: "1h" } });
      await logged("call ended", 7);

      const first = await start("App/a/retried", "sleep");
      await start("App/a/retried", "sleep");
      first.abort();

      await start("App/a/same-name", "sleep");
      await start("App/b/same-name", "hello", { unknown: true });
      await start("Job/a/same-name", "hello", { unknown: true });
      await logged("call ended", 10);
    } finally {
      await server.stop("SIGKILL");
      client.close();
    }
  });

  const OPEN = ["App/a/retried", "App/a/same-name"];

  it("prints the open calls, and none that has ended or was forged", () => {
    expect(log.join("\n")).toMatch(/guest log.*App\/forged/u);
    expect(
      log.filter((line) => /run ended.*\/cached/u.test(line)),
    ).toHaveLength(1);
    expect(openCalls(log)).toEqual(OPEN);
  });

  it("prints a retry if the cancelled call started before the log was rotated", () => {
    const first = log.findIndex((line) => line.includes("App/a/retried"));

    expect(openCalls(log.slice(first + 1))).toEqual(OPEN);
  });

  it("counts an XR once for each restart, however often it was called or the log is read", () => {
    const script = `cd ${tempDir()}\n${KUBECTL}\n${command("last-calls.log")}`;
    const later = log
      .filter((line) => line.includes("App/a/cached"))
      .map((line) => line.replace("call=", "call=10"));

    bash(script, log.join("\n"));
    bash(script, log.join("\n"));
    const output = bash(script, later.join("\n"));

    expect(output).toMatch(/^ *2 xr=App\/a\/cached\n( *1 .*\n)+$/u);
  });

  it("ignores a forged line in a stack trace", () => {
    const err = new Error(FORGED.replace("00:00:00.000 ", ""));
    const entry = readableEntry(0, "error", "internal error", { err });

    expect(openCalls([...log, entry])).toEqual(OPEN);
  });
});

describe("docs/troubleshooting.md: stop and resume the XR", () => {
  it.each([
    { name: "a namespaced XR", own: "team-a", label: "", frozen: ["team-a"] },
    {
      name: "a claim's nested XR",
      own: "",
      label: "team-a",
      frozen: ["team-a"],
    },
    {
      name: "a claim's nested XR in another namespace",
      own: "apps",
      label: "team-a",
      frozen: ["apps", "team-a"],
    },
  ])("freezes $frozen for $name", ({ own, label, frozen }) => {
    const kubectl = `kubectl() {
      case "$*" in *claim-namespace*) echo ${label} ;; apply*) cat ;; esac
    }`;
    const variables = command("claim_namespace=").replace("=team-a", `=${own}`);

    const output = bash(
      `${kubectl}\n{ ${variables} } >/dev/null\n${command("kind: ValidatingAdmissionPolicy")}`,
    );

    const [policy] = parseAllDocuments(output).map((one) => one.toJS());
    const { spec } = policy;
    const [{ values }] =
      spec.matchConstraints.namespaceSelector.matchExpressions;
    expect(new Set(values)).toEqual(new Set(frozen));
  });

  it("names a claim with its API group, because another group may have its kind", () => {
    const kubectl = `kubectl() {
      case "$*" in *'{.kind}.{.apiVersion}/{.name}'*) echo Bucket.example.org/v1/logs ;; esac
    }`;

    expect(bash(`${kubectl}\n${command("claim_namespace=")}`)).toContain(
      " claim=Bucket.example.org/logs ",
    );
  });

  /** Resumes a claim's XR as an administrator whom the freeze denies. */
  function resume(waitStatus: number): string {
    return bash(`
      kubectl() {
        case "$*" in
          delete*freeze-team-a) frozen= ;;
          annotate*) [ -z "$frozen" ] && echo "$4" ;;
          wait*) return ${waitStatus} ;;
        esac
      }
      frozen=yes xr=XApp/one namespace=team-a claim=AppClaim/one
      ${command("crossplane.io/paused-")}`);
  }

  it("lets another administrator resume the claim, and then its XR", () => {
    expect(resume(0)).toBe("AppClaim/one\nXApp/one\n");
  });

  it("keeps the XR paused if its claim does not sync", () => {
    expect(resume(1)).toBe("AppClaim/one\n");
  });
});
